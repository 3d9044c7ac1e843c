//! Writes a history as Jepsen would have recorded it.

use std::collections::BTreeSet;
use std::io::{self, Write};

use serde_json::Value;

use super::origin::{FUNCTION, Origin, Reservation};
use crate::history::{Action, History, MicroOp, Operation, Outcome};
use crate::symbol::Symbol;

/// The syntax of an exported history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// One map per line.
    Edn,
    /// An array with one object per line.
    Json,
}

/// An event to write, with the index of its operation or nemesis entry. The order of the variants breaks ties: at
/// equal times, invocations come first, so that such operations are concurrent.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Event {
    Origin,
    Invocation(usize),
    Completion(usize),
    Nemesis(usize),
}

/// Writes the [`Origin`] of `history`, its operations, and the times and functions of the `nemesis`. With several keys, values are
/// `[key value]` pairs.
///
/// # Errors
/// If `out` fails.
pub fn write(
    history: &History,
    nemesis: &[(i64, String)],
    doubt: Option<Reservation>,
    format: Format,
    out: &mut dyn Write,
) -> io::Result<()> {
    let ops = &history.operations;

    let events = events_in_order(ops, nemesis);

    let model = history.model;
    let origin = serde_json::to_value(Origin { model, doubt })?;
    let writer = Writer {
        history,
        format,
        has_pairs: ops.iter().any(|op| op.key != ops[0].key),
    };
    let mut processes = Processes::new(history);
    let (open, separator, close) = if format == Format::Json {
        ("[", ",\n", "]")
    } else {
        ("", "\n", "")
    };

    write!(out, "{open}")?;
    for (index, (time, event)) in events.into_iter().enumerate() {
        let mut fields = vec![("index", index.to_string()), ("time", time.to_string())];
        match event {
            Event::Origin => {
                let names = [("type", "info"), ("process", "nemesis"), ("f", FUNCTION)];
                fields.extend(names.map(|(field, name)| (field, writer.keyword(name))));
                fields.push(("value", writer.data(&origin)));
            }
            Event::Invocation(at) => fields.extend(writer.fields(&ops[at], processes.invoke(at), None)),
            Event::Completion(at) => {
                fields.extend(writer.fields(&ops[at], processes.complete(at), Some(ops[at].outcome)));
            }
            Event::Nemesis(at) => {
                let names = [("type", "info"), ("process", "nemesis"), ("f", &nemesis[at].1)];
                fields.extend(names.map(|(field, name)| (field, writer.keyword(name))));
            }
        }
        write!(
            out,
            "{}{}",
            if index > 0 { separator } else { "" },
            writer.map(fields)
        )?;
    }
    writeln!(out, "{close}")
}

/// All events with their times. The origin comes first, and the others follow in the order of time.
fn events_in_order(ops: &[Operation], nemesis: &[(i64, String)]) -> Vec<(i64, Event)> {
    let mut events: Vec<_> = nemesis
        .iter()
        .enumerate()
        .map(|(at, (time, _))| (*time, Event::Nemesis(at)))
        .collect();
    for (at, op) in ops.iter().enumerate() {
        // An unknown outcome has no end time. Its `info` event leaves it open wherever that event stands.
        let end = if op.outcome == Outcome::Unknown {
            op.start
        } else {
            op.end
        };
        events.extend([(op.start, Event::Invocation(at)), (end, Event::Completion(at))]);
    }
    events.sort_unstable();
    events.insert(0, (0, Event::Origin));
    events
}

/// Gives each operation a process. A process has one operation at a time, and none after an unknown outcome, except that the
/// client of a lock keeps its number, by which other checkers know the holder.
struct Processes<'a> {
    history: &'a History,
    /// The process of each operation, by the operation's index.
    of_operation: Vec<u64>,
    /// The clients of a lock that have an open operation under their own number.
    busy_holders: BTreeSet<u64>,
    /// The processes that can be reused.
    idle: BTreeSet<u64>,
    next_process: u64,
}

/// The client of an operation, if the model has holders, as a lock does.
fn holder(history: &History, op: &Operation) -> Option<u64> {
    if history.model.kind().has_holders {
        op.client
    } else {
        None
    }
}

impl<'a> Processes<'a> {
    fn new(history: &'a History) -> Self {
        let holders = history.operations.iter().filter_map(|op| holder(history, op));
        Self {
            history,
            of_operation: vec![0; history.operations.len()],
            busy_holders: BTreeSet::new(),
            idle: BTreeSet::new(),
            next_process: holders.max().map_or(0, |last| last.wrapping_add(1)),
        }
    }

    fn invoke(&mut self, at: usize) -> u64 {
        let process = if let Some(client) = holder(self.history, &self.history.operations[at])
            && self.busy_holders.insert(client)
        {
            client
        } else if let Some(idle) = self.idle.pop_first() {
            idle
        } else {
            let unused = self.next_process;
            self.next_process = unused.wrapping_add(1);
            unused
        };
        self.of_operation[at] = process;
        process
    }

    fn complete(&mut self, at: usize) -> u64 {
        let process = self.of_operation[at];
        let is_holder = self.busy_holders.remove(&process);
        if !is_holder && self.history.operations[at].outcome != Outcome::Unknown {
            self.idle.insert(process);
        }
        process
    }
}

struct Writer<'a> {
    history: &'a History,
    format: Format,
    /// Whether values are written as `[key value]` pairs.
    has_pairs: bool,
}

impl Writer<'_> {
    fn keyword(&self, name: &str) -> String {
        match self.format {
            // An EDN keyword cannot begin with a digit.
            Format::Edn if name.parse::<u64>().is_ok() => name.to_owned(),
            Format::Edn => format!(":{name}"),
            Format::Json => Value::from(name).to_string(),
        }
    }

    fn symbol(&self, symbol: Symbol) -> String {
        self.data(&self.history.symbols.value(symbol))
    }

    /// Formats a value. Strings and numbers are written as JSON, which is valid EDN too.
    fn data(&self, value: &Value) -> String {
        match value {
            Value::Null if self.format == Format::Edn => "nil".to_owned(),
            Value::Object(entries) => self.map(
                entries
                    .iter()
                    .map(|(name, value)| (name.as_str(), self.data(value))),
            ),
            _ => value.to_string(),
        }
    }

    fn map<'n>(&self, entries: impl IntoIterator<Item = (&'n str, String)>) -> String {
        let colon = if self.format == Format::Json { ":" } else { "" };
        let entries = entries
            .into_iter()
            .map(|(name, value)| format!("{}{colon} {value}", self.keyword(name)));
        format!("{{{}}}", entries.collect::<Vec<_>>().join(", "))
    }

    fn list(&self, items: impl IntoIterator<Item = String>) -> String {
        format!(
            "[{}]",
            Vec::from_iter(items).join(if self.format == Format::Edn { " " } else { ", " })
        )
    }

    /// The fields of the completion of `op`, or of its invocation if there is no `outcome`.
    fn fields(&self, op: &Operation, process: u64, outcome: Option<Outcome>) -> Vec<(&'static str, String)> {
        let found_queue_empty =
            outcome == Some(Outcome::Ok) && matches!(op.action, Action::Dequeue(Symbol::NIL));
        let (kind, error) = match outcome {
            None => ("invoke", None),
            Some(_) if found_queue_empty => ("fail", Some("empty")),
            Some(Outcome::Ok) => ("ok", None),
            Some(Outcome::Fail | Outcome::Mismatch) => ("fail", op.is_declined.then_some("mismatch")),
            Some(Outcome::Unknown) => ("info", None),
        };
        let value = self.value(op, kind == "ok");
        let mut fields = vec![
            ("type", self.keyword(kind)),
            ("process", process.to_string()),
            ("f", self.keyword(op.function())),
            (
                "value",
                if self.has_pairs {
                    self.list([self.symbol(op.key), value])
                } else {
                    value
                },
            ),
        ];
        let client = holder(self.history, op).filter(|client| *client != process);
        fields.extend(client.map(|client| ("tally/client", client.to_string())));
        fields.extend(error.map(|error| ("error", self.keyword(error))));
        // Where the last read would count as final by default, `false` is written too.
        if op.is_final || (self.history.model.kind().is_last_read_final && !op.is_write()) {
            fields.push(("final?", op.is_final.to_string()));
        }
        fields
    }

    fn value(&self, op: &Operation, has_result: bool) -> String {
        let symbol = |symbol: &Symbol| self.symbol(*symbol);
        let result = |list: &[Symbol]| {
            if has_result {
                self.list(list.iter().map(symbol))
            } else {
                symbol(&Symbol::NIL)
            }
        };
        match &op.action {
            Action::Write(value) | Action::Concat(value) | Action::Add(value) | Action::Enqueue(value) => {
                symbol(value)
            }
            Action::Cas(expected, new) => self.list([expected, new].map(symbol)),
            Action::Read(value) | Action::Dequeue(value) if has_result => symbol(value),
            Action::ReadSet(list) | Action::Drain(list) => result(list),
            Action::Acquire(Some(token)) if has_result => token.to_string(),
            Action::Transaction(steps) => self.list(steps.iter().map(|step| match step {
                MicroOp::Append(key, element) => {
                    self.list([self.keyword("append"), symbol(key), symbol(element)])
                }
                MicroOp::Read(key, list) => self.list([self.keyword("r"), symbol(key), result(list)]),
            })),
            Action::Numeric(numeric) if numeric.is_write || has_result => {
                self.data(&self.history.model.encode(numeric))
            }
            _ => symbol(&Symbol::NIL),
        }
    }
}
