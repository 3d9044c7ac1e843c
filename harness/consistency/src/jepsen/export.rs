//! Writes a history as Jepsen would have recorded it.

use std::collections::BTreeSet;
use std::io::{self, Write};

use clojure_reader::edn::Edn;
use serde_json::Value;

use crate::history::{Action, History, MicroOp, Operation, Outcome};
use crate::model::Model;
use crate::symbol::Symbol;

/// The syntax of an exported history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// One map per line.
    Edn,
    /// An array with one object per line.
    Json,
}

/// At equal times, invocations come first: such operations are concurrent.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Moment {
    Invocation(usize),
    Completion(usize),
    Nemesis(usize),
}

/// Writes `history`, and the times and functions of the `nemesis`. With several keys, values are `[key value]` pairs.
///
/// # Errors
/// If `out` fails.
pub fn write(
    history: &History,
    nemesis: &[(i64, String)],
    format: Format,
    out: &mut dyn Write,
) -> io::Result<()> {
    let ops = &history.operations;
    let mut moments: Vec<_> = nemesis
        .iter()
        .enumerate()
        .map(|(at, (time, _))| (*time, Moment::Nemesis(at)))
        .collect();
    for (at, op) in ops.iter().enumerate() {
        let end = if op.outcome == Outcome::Unknown {
            op.start
        } else {
            op.end
        };
        moments.extend([(op.start, Moment::Invocation(at)), (end, Moment::Completion(at))]);
    }
    moments.sort_unstable();
    let writer = Writer {
        history,
        format,
        has_pairs: ops.iter().any(|op| op.key != ops[0].key),
    };
    // A process has one operation at a time, and none after an unknown outcome.
    let (mut processes, mut idle, mut unused) = (vec![0; ops.len()], BTreeSet::new(), 0..);
    let (open, separator, close) = if format == Format::Json {
        ("[", ",\n", "]")
    } else {
        ("", "\n", "")
    };
    write!(out, "{open}")?;
    for (index, (time, moment)) in moments.into_iter().enumerate() {
        let mut fields = vec![("index", index.to_string()), ("time", time.to_string())];
        match moment {
            Moment::Invocation(at) => {
                let owner = ops[at]
                    .client
                    .filter(|_| matches!(history.model, Model::Lock { .. }));
                processes[at] = owner
                    .or_else(|| idle.pop_first())
                    .or_else(|| unused.next())
                    .unwrap_or_default();
                fields.extend(writer.fields(&ops[at], processes[at], None));
            }
            Moment::Completion(at) => {
                idle.extend((ops[at].outcome != Outcome::Unknown).then_some(processes[at]));
                fields.extend(writer.fields(&ops[at], processes[at], Some(ops[at].outcome)));
            }
            Moment::Nemesis(at) => {
                let names = [("type", "info"), ("process", "nemesis"), ("f", &nemesis[at].1)];
                fields.extend(names.map(|(field, name)| (field, writer.keyword(name))));
            }
        }
        let colon = if format == Format::Json { ":" } else { "" };
        let fields: Vec<_> = fields
            .iter()
            .map(|(name, value)| format!("{}{colon} {value}", writer.keyword(name)))
            .collect();
        write!(
            out,
            "{}{{{}}}",
            if index > 0 { separator } else { "" },
            fields.join(", ")
        )?;
    }
    writeln!(out, "{close}")
}

struct Writer<'a> {
    history: &'a History,
    format: Format,
    has_pairs: bool,
}

impl Writer<'_> {
    fn keyword(&self, name: &str) -> String {
        match self.format {
            Format::Edn => format!(":{name}"),
            Format::Json => Value::from(name).to_string(),
        }
    }

    fn symbol(&self, symbol: Symbol) -> String {
        match (self.format, self.history.symbols.value(symbol)) {
            (Format::Edn, Value::Null) => "nil".to_owned(),
            (Format::Edn, Value::String(text)) => Edn::Str(text.into()).to_string(),
            (_, value) => value.to_string(),
        }
    }

    fn list(&self, items: impl IntoIterator<Item = String>) -> String {
        format!(
            "[{}]",
            Vec::from_iter(items).join(if self.format == Format::Edn { " " } else { ", " })
        )
    }

    /// Those of the invocation if there is no `outcome`.
    fn fields(&self, op: &Operation, process: u64, outcome: Option<Outcome>) -> Vec<(&'static str, String)> {
        let is_empty = outcome == Some(Outcome::Ok) && matches!(op.action, Action::Dequeue(Symbol::NIL));
        let (kind, error) = match outcome {
            None => ("invoke", None),
            Some(_) if is_empty => ("fail", Some("empty")),
            Some(Outcome::Ok) => ("ok", None),
            Some(Outcome::Fail) => ("fail", None),
            Some(Outcome::Mismatch) => ("fail", Some("mismatch")),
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
        fields.extend(error.map(|error| ("error", self.keyword(error))));
        fields.extend(
            (op.is_final || matches!(op.action, Action::ReadSet(_)))
                .then(|| ("final?", op.is_final.to_string())),
        );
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
            _ => symbol(&Symbol::NIL),
        }
    }
}
