//! Reads and writes histories in the formats of the Jepsen test framework: EDN, JSON, and (for reading) its log lines.
//!
//! A history is a list of events. A process begins an operation with an `invoke` event, and completes it with `ok`,
//! `fail` or `info` (outcome unknown).

mod edn;
mod events;
mod export;
mod limits;
mod origin;

use std::collections::BTreeMap;

use serde_json::Value;

pub use self::events::ParseError;
use self::events::{Event, Events, Type};
pub use self::export::{Format, write};
pub use self::origin::{Origin, Reservation};
use crate::AnyModel;
use crate::function::Returns;
use crate::history::{Entry, History, Outcome};

/// With this many, the operations take over 1 GiB.
const MAX_EVENTS: i64 = 32_000_000;

/// The points on which checkers read a register's history differently.
#[derive(Clone, Debug, Default)]
pub struct Conventions {
    /// What each register holds at first.
    pub initial: Value,
    /// A read of `nil` says nothing, instead of saying that the register is empty.
    pub nil_is_unknown: bool,
    /// Every failed compare-and-set says that the register held another value.
    pub failed_cas_is_mismatch: bool,
}

/// A history from a file.
///
/// As in Jepsen, the order of its events counts, so starts and ends are positions in the file. In Tally's own exports they are
/// times, which a lease needs.
#[derive(Debug)]
pub struct Imported {
    /// The operations of clients.
    pub history: History,
    /// The position and the function of each event of the nemesis.
    pub nemesis: Vec<(i64, String)>,
    /// For an export of Tally.
    pub origin: Option<Origin>,
    /// The `:time` of each position; empty unless every event has one and they advance.
    times: Vec<u64>,
}

impl Imported {
    /// Whether [`Self::time`] gives nanoseconds, not positions.
    pub fn has_times(&self) -> bool {
        self.origin.is_some() || !self.times.is_empty()
    }

    /// The `:time` of a start or an end, if there is one.
    pub fn time(&self, position: u64) -> u64 {
        self.times.get(position as usize).copied().unwrap_or(position)
    }
}

/// Reads a history in any of the three formats. If all values are pairs, they are the `[key value]` of `jepsen.independent`.
///
/// # Errors
/// The first event that is malformed, exceeds a limit or does not fit `model`.
pub fn read(text: &str, model: AnyModel, conventions: &Conventions) -> Result<Imported, ParseError> {
    let read = |has_pairs| Reader::read(text, model, conventions, has_pairs);
    if model.kind().has_transactions {
        return read(false)?;
    }
    // Try `[key value]` pairs first, then plain values. If both fail, report the attempt that got further.
    let error_with_pairs = match read(true)? {
        Ok(imported) => return Ok(imported),
        Err(error) => error,
    };
    read(false)?.map_err(|plain_error| {
        let is_further =
            (error_with_pairs.line, error_with_pairs.column) > (plain_error.line, plain_error.column);
        if is_further { error_with_pairs } else { plain_error }
    })
}

const NO_PAIR: &str = "the value is not a `[key value]` pair like others in this file";

fn is_read(event: &Event) -> bool {
    matches!(event.function.as_str(), "read" | "get")
}

/// An operation that has not completed.
struct Invocation {
    /// Its time in an export of Tally, and otherwise the same as `position`.
    start: i64,
    /// The number of its event in the file, from 0.
    position: i64,
    event: Event,
    /// A read that was invoked with `nil` among pairs. As in `jepsen.independent`, it belongs to the key of its completion.
    lacks_key: bool,
}

struct Reader<'a> {
    conventions: &'a Conventions,
    /// Whether values are read as `[key value]` pairs.
    has_pairs: bool,
    imported: Imported,
    /// The operation that each process has invoked and not yet completed.
    open: BTreeMap<u64, Invocation>,
    /// How many events have been read.
    position: i64,
    /// The indices of the operations that have an explicit `final?`.
    with_explicit_final: Vec<usize>,
}

impl<'a> Reader<'a> {
    /// The outer error is a syntax error, which is final. The inner error says that an event does not fit, so the
    /// caller may try again with the opposite `has_pairs`.
    fn read(
        text: &str,
        model: AnyModel,
        conventions: &'a Conventions,
        has_pairs: bool,
    ) -> Result<Result<Imported, ParseError>, ParseError> {
        let mut history = History::new(model);
        history.initial = history.symbols.intern(&conventions.initial);
        let imported = Imported {
            history,
            nemesis: Vec::new(),
            origin: None,
            times: Vec::new(),
        };
        let mut reader = Self {
            conventions,
            has_pairs,
            imported,
            open: BTreeMap::new(),
            position: 0,
            with_explicit_final: Vec::new(),
        };
        for event in Events::new(text) {
            let event = event?;
            let offset = event.offset;
            if let Err(message) = reader.observe(event) {
                return Ok(Err(ParseError::at(text, offset, message)));
            }
        }
        Ok(reader.finish(text))
    }

    fn finish(mut self, text: &str) -> Result<Imported, ParseError> {
        for invocation in std::mem::take(&mut self.open).into_values() {
            let offset = invocation.event.offset;
            self.push(invocation, i64::MAX, Outcome::Unknown)
                .map_err(|message| ParseError::at(text, offset, message))?;
        }
        let Imported { history, times, .. } = &mut self.imported;
        if history.operations.is_empty() {
            return Err(ParseError::at(
                text,
                0,
                "the file has no operations of clients".to_owned(),
            ));
        }
        let all_have_times = times.len() as i64 == self.position;
        let times_advance = times.is_sorted() && times.first() != times.last();
        if !all_have_times || !times_advance {
            times.clear();
        }
        history.keep_last_final(&self.with_explicit_final);
        history.sort();
        Ok(self.imported)
    }

    fn observe(&mut self, mut event: Event) -> Result<(), String> {
        let position = self.position;
        if position == MAX_EVENTS {
            return Err(format!("the file has more than {MAX_EVENTS} events"));
        }
        self.position += 1;

        if let Some(origin) = Origin::from_event(&event) {
            if position > 0 {
                return Err("the export of a run begins here; check each in a file of its own".to_owned());
            }
            self.imported.origin = Some(origin?);
            return Ok(());
        }

        let now = if self.imported.origin.is_some() {
            let time = event.time.and_then(|time| i64::try_from(time).ok());
            time.ok_or("in the export of a run, every event needs its `time`")?
        } else {
            self.imported.times.extend(event.time);
            position
        };
        let Some(process) = event.process else {
            self.imported.nemesis.push((now, event.function));
            return Ok(());
        };

        let lacks_key = self.split_key_and_value(&mut event)?;
        let found_queue_empty = event.function == "dequeue" && event.error.as_deref() == Some("empty");
        let is_mismatch =
            self.conventions.failed_cas_is_mismatch || event.error.as_deref() == Some("mismatch");
        let outcome = match event.kind {
            Type::Invoke => {
                let invocation = Invocation {
                    start: now,
                    position,
                    event,
                    lacks_key,
                };
                if self.open.insert(process, invocation).is_some() {
                    return Err(format!(
                        "process {process} has not completed its previous operation"
                    ));
                }
                return Ok(());
            }
            Type::Ok => Outcome::Ok,
            // Jepsen records a dequeue from an empty queue as a failure. Here it is a successful read of nothing.
            Type::Fail if found_queue_empty => {
                event.value = Value::Null;
                Outcome::Ok
            }
            Type::Fail if is_mismatch => Outcome::Mismatch,
            Type::Fail => Outcome::Fail,
            Type::Info => Outcome::Unknown,
        };

        let open = self.open.remove(&process);
        let mut invocation = open
            .filter(|open| open.event.function == event.function && open.start <= now)
            .ok_or_else(|| format!("process {process} completes an operation that it has not invoked"))?;
        if outcome == Outcome::Ok {
            invocation.complete(event, self.imported.history.model)?;
        }
        self.push(invocation, now, outcome)
    }

    /// Splits `[key value]`. Returns whether the event has `nil` instead.
    fn split_key_and_value(&self, event: &mut Event) -> Result<bool, String> {
        let is_invocation = matches!(event.kind, Type::Invoke);
        if !self.has_pairs {
            // Read as one register that holds pairs, a correct history would look wrong.
            let names_key = matches!(event.value.as_array().map(Vec::as_slice), Some([_, Value::Null]));

            let read = self.imported.history.model.kind().function("read");
            let has_one_value = read.is_some_and(|read| read.returns == Returns::Value);
            if names_key && has_one_value && is_invocation && is_read(event) && event.key.is_null() {
                return Err("this read names a key, but other values are not `[key value]` pairs".to_owned());
            }
            return Ok(false);
        }
        // The values of these completions are never used, so they may have any form.
        if matches!(event.kind, Type::Fail | Type::Info) {
            return Ok(false);
        }
        if !event.key.is_null() {
            return Err(NO_PAIR.to_owned());
        }
        if event.value.is_null() && (is_read(event) || !is_invocation) {
            return Ok(true);
        }
        match event.value.take().as_array_mut().map(Vec::as_mut_slice) {
            Some([key, value]) => (event.key, event.value) = (key.take(), value.take()),
            _ => return Err(NO_PAIR.to_owned()),
        }
        Ok(false)
    }

    fn push(&mut self, invocation: Invocation, end: i64, outcome: Outcome) -> Result<(), String> {
        // A read without a key or a result says nothing.
        if invocation.lacks_key {
            return Ok(());
        }
        let Imported { history, origin, .. } = &mut self.imported;
        let event = invocation.event;
        let is_uninformative = self.conventions.nil_is_unknown && event.value.is_null() && is_read(&event);
        let may_be_final = history.model.kind().is_last_read_final;
        if event.is_final.is_some() {
            self.with_explicit_final.push(history.operations.len());
        }
        history
            .push(&Entry {
                id: event.index.unwrap_or(invocation.position as u64),
                client: event.client.or(event.process),
                start: invocation.start,
                end,
                outcome: if is_uninformative { Outcome::Fail } else { outcome },
                function: &event.function,
                key: event.key,
                value: event.value,
                // Tally's exports mark their final reads. In other files, `keep_last_final` picks them later.
                is_final: event.is_final.unwrap_or(may_be_final && origin.is_none()),
            })
            .map_err(|error| error.to_string())
    }
}

impl Invocation {
    /// Copies the result, the key and `final?` from the successful `completion`, where the invocation cannot know
    /// them.
    fn complete(&mut self, completion: Event, model: AnyModel) -> Result<(), String> {
        // If the supposed key is a list, the value is more likely a set of two elements than a `[key value]` pair.
        if self.lacks_key && (completion.key.is_null() || completion.key.is_array()) {
            return Err(NO_PAIR.to_owned());
        }
        self.lacks_key = false;
        let event = &mut self.event;
        let has_result = match model.kind().function(&event.function) {
            Some(function) => function.returns != Returns::Nothing,
            // Files may use names that the model does not declare, such as `get`. Of those, these two are writes.
            None => !matches!(event.function.as_str(), "put" | "append"),
        };
        if has_result || event.value.is_null() {
            event.value = completion.value;
        }
        if event.key.is_null() {
            event.key = completion.key;
        }
        event.is_final = completion.is_final.or(event.is_final);
        Ok(())
    }
}
