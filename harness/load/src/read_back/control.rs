//! The negative control of a read-back check: reads an item that was never written, which the check has to miss.
//!
//! A check that finds every write proves nothing if it would find anything, as `status == 200` does on a service that
//! answers 200 for every id. So a control with the result `Found::Kept` has failed. If no unused key can be made up,
//! the check is evaluated on the empty reply of the protocol instead.

use std::ops::Range;

use tally_clients::Exchange;
use tally_history::{Found, ReadBack, Transcript, TrialTime};
use tally_request::{Cell, Name, Values};
use tally_trial::TrialError;

use super::{Pass, Reader, Round, Subject};
use crate::empty_reply::Empty;
use crate::outcome::{describe, found};
use crate::requests::sample_replies::{holds_only_if_absent, passes};
use crate::requests::{BoundLoad, ReadBackCheck};
use crate::scenario::read_back as scenario;

/// The request number (`{{ n }}`) of the item that was never written: the largest value of a 32-bit column, which a
/// load reaches only after a day at 25,000 requests per second.
pub(super) const UNWRITTEN_NUMBER: u64 = i32::MAX as u64;
/// How many characters at the end of a random id are changed.
const CHANGED_SUFFIX_CHARS: usize = 8;
/// How often the control is sent if the service is busy or silent.
const CONTROL_ATTEMPTS: usize = 3;

/// What an empty reply that passes the check means.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum EmptyReply {
    /// The control has yet to show it.
    Undecided,
    /// The write is kept: the check demands absence, or the service reports a missing item in another way.
    Kept,
    /// The write is missing, if the reply is of this kind.
    Missing(Empty),
}

impl EmptyReply {
    /// The kind of reply that means "missing", if the control has shown one.
    pub(super) const fn missing(self) -> Option<Empty> {
        match self {
            Self::Missing(kind) => Some(kind),
            Self::Undecided | Self::Kept => None,
        }
    }
}

impl Reader<'_> {
    /// Runs the control with values like those of `write`, and records it.
    pub(super) fn run_control(&self, pass: &Pass<'_>, write: u32) -> Result<EmptyReply, TrialError> {
        let subject = self.subject(pass.check, write);
        let (check, write) = (pass.check, subject.write);
        let mut record = ReadBack {
            n: u64::from(write.position.n),
            check: pass.check_index,
            control: true,
            found: Found::Gone,
            ..ReadBack::default()
        };

        let (record, empty_reply) = scenario::with_credentials_masked(self.loads, write.position, || {
            self.with_unwritten_like(&subject, UNWRITTEN_NUMBER, |values, names_other_item| {
                let name = &check.name;
                if check.is_same_for_all_writes {
                    record.found = Found::Kept;
                    record.detail =
                        format!("the check `{name}` cannot see a loss: it is the same for every write");
                    return Ok((record, EmptyReply::Missing(Empty::Nothing)));
                }
                if demands_absence(subject.load, check, values) {
                    record.detail = format!("`{name}` demands that the item is absent");
                    return Ok((record, EmptyReply::Kept));
                }
                if !names_other_item {
                    return Ok(judge_empty_reply(check, values, record));
                }

                let reply = self.send_control(check, values)?;
                let judged = reply.map(|reply| Self::judge_control(check, values, &reply, record.clone()));
                let conclusive = judged.filter(|(judged, _)| judged.found != Found::Unknown);
                Ok::<_, TrialError>(conclusive.unwrap_or_else(|| judge_unanswered(check, values, record)))
            })
        })?;

        let record = ReadBack {
            at: TrialTime(self.transport.now()),
            ..record
        };
        self.recorder.writer.write(|writer| writer.read_back(record));
        Ok(empty_reply)
    }

    /// Reads an item like that of `write` with the unused number `n`. Unlike the control, this also makes up a key from `data`.
    pub(super) fn read_unwritten(
        &self,
        check: &ReadBackCheck,
        write: u32,
        n: u64,
    ) -> Result<Option<Exchange>, TrialError> {
        self.with_unwritten_like(&self.subject(check, write), n, |values, names_other_item| {
            if names_other_item {
                return self.send_control(check, values);
            }
            let unwritten_cell = |cell: &Cell| {
                let text = unwritten_id(cell.text()).unwrap_or_else(|| format!("{}unwritten", cell.text()));
                Cell::new(text, cell.kind())
            };
            let row: Vec<Cell> = values.row.iter().map(unwritten_cell).collect();
            let values = Values { row: &row, ..*values };
            let has_key = check
                .item_placeholders
                .iter()
                .any(|name| matches!(name, Name::Row(_)));
            if has_key && check.request.bound.check(&values).is_ok() {
                self.send_control(check, &values)
            } else {
                Ok(None)
            }
        })
    }

    /// [`Reader::with_unwritten_values`] with the values of a request of the load.
    fn with_unwritten_like<T>(
        &self,
        subject: &Subject<'_>,
        n: u64,
        use_values: impl FnOnce(&Values<'_>, bool) -> T,
    ) -> T {
        subject.with_values(|values| {
            self.with_unwritten_values((subject.load, subject.check), values, n, use_values)
        })
    }

    /// Makes up the values of an item that was never written: a copy of `values` with the number `n` and with unused ids.
    /// `use_values` gets that copy, and whether the check's request is then valid and names another item.
    pub(super) fn with_unwritten_values<T>(
        &self,
        (load, check): (&BoundLoad, &ReadBackCheck),
        values: &Values<'_>,
        n: u64,
        use_values: impl FnOnce(&Values<'_>, bool) -> T,
    ) -> T {
        let mut id = String::new();
        self.loads.write_id(n, &mut id);
        let variables = unwritten_variables((load, check), values, (&id, n));
        let has_other_key = |&key: &usize| variables.get(key) != values.variables.get(key);
        let names_other_item = check.key_variables.iter().any(has_other_key)
            || (check.item_placeholders.iter()).any(|name| matches!(name, Name::Id | Name::Number));
        let values = Values {
            id: &id,
            n,
            variables: &variables,
            ..*values
        };
        use_values(
            &values,
            names_other_item && check.request.bound.check(&values).is_ok(),
        )
    }

    /// Sends the control request, with retries; none if no response says anything about the item.
    fn send_control(
        &self,
        check: &ReadBackCheck,
        values: &Values<'_>,
    ) -> Result<Option<Exchange>, TrialError> {
        let mut request = Vec::new();
        check.request.write(values, &mut request);
        let mut conclusive_reply = None;
        let mut attempts = 0;
        self.in_rounds(&|| {}, || {
            attempts += 1;
            conclusive_reply = self.send_one(&request)?.filter(|reply| {
                let status = (reply.response.as_ref()).map(|response| check.request.status(response));
                status.is_some_and(|status| !status.leaves_existence_unknown())
            });
            Ok(if conclusive_reply.is_some() || attempts == CONTROL_ATTEMPTS {
                Round::Done
            } else {
                // A deadline in the past gives the shortest pause.
                Round::Wait { deadline: 0 }
            })
        })?;
        Ok(conclusive_reply)
    }

    /// Judges the reply for an item that was never written. Returns the completed record, and what an empty reply means
    /// for real writes. `Found::Kept` means that the control failed: the check found an item that does not exist.
    fn judge_control(
        check: &ReadBackCheck,
        values: &Values<'_>,
        exchange: &Exchange,
        mut record: ReadBack,
    ) -> (ReadBack, EmptyReply) {
        let empty = Empty::of(&check.request, exchange);
        let (request, response) = (
            check.request.transcript(values),
            describe(exchange, &check.request),
        );
        let (found, why) = found(check, exchange, values, empty);
        record.detail = match found {
            Found::Kept => format!(
                "the check `{}` cannot see a loss: it also passes for an item that was never written ({request} -> {response})",
                check.name
            ),
            _ => format!("`{}`: {why}", check.name),
        };
        record.found = found;
        record.sent = exchange.sent.sent_ns.map(TrialTime);
        record.transcript = Some(Transcript { request, response });
        (record, empty.map_or(EmptyReply::Kept, EmptyReply::Missing))
    }
}

/// The variables of an iteration with this `id` and `n` that never ran, made from the `real` values of one that did.
///
/// They relate to each other as real ones do. Otherwise the check would seek something else than it asks for, and miss an item
/// although it passes for any reply that repeats the key.
fn unwritten_variables(
    (load, check): (&BoundLoad, &ReadBackCheck),
    real: &Values<'_>,
    (id, n): (&str, u64),
) -> Vec<Cell> {
    let mut variables = real.variables.to_vec();
    let Some(scenario) = &load.scenario else {
        return variables;
    };
    let make_up = |variables: &mut [Cell], index: usize| {
        let cell = &real.variables[index];
        if variables[index] == *cell
            && let Some(text) = unwritten_id(cell.text())
        {
            variables[index] = Cell::new(text, cell.kind());
        }
    };
    let derive = |variables: &mut Vec<Cell>| {
        // Of several assignments to a variable, the one counts that gives its real value.
        let assignments = scenario.iteration_assignments();
        for assignment in assignments.filter(|it| it.value(real) == real.variables[it.variable]) {
            let value = assignment.value(&Values {
                id,
                n,
                variables,
                ..*real
            });
            if value != real.variables[assignment.variable] {
                variables[assignment.variable] = value;
            }
        }
    };

    for &source in &check.key_sources {
        make_up(&mut variables, source);
    }
    derive(&mut variables);
    for &key in &check.key_variables {
        make_up(&mut variables, key);
    }
    derive(&mut variables);
    variables
}

/// Whether the check verifies a deletion, so that an item that was never written rightly passes it.
pub(super) fn demands_absence(load: &BoundLoad, check: &ReadBackCheck, values: &Values<'_>) -> bool {
    if !load.is_single_write() {
        return false;
    }
    // The check failed for an item that existed before the load, and has never passed for a reply with content.
    let removes_old_items = {
        let observed = check.observed();
        observed.fails_for_old_item && !observed.has_seen_content
    };
    (removes_old_items && passes(check, values, None)) || holds_only_if_absent(check, values)
}

/// Judges a control that got no conclusive reply. The check is then trusted only if it has missed an item before,
/// counts items, or fails for a successful reply without content.
fn judge_unanswered(check: &ReadBackCheck, values: &Values<'_>, record: ReadBack) -> (ReadBack, EmptyReply) {
    let has_seen_absence = check.observed().has_seen_absence;
    if has_seen_absence || check.count.is_some() || !passes(check, values, Some("{}")) {
        return judge_empty_reply(check, values, record);
    }

    let record = ReadBack {
        found: Found::Kept,
        detail: format!(
            "the check `{}` was not seen to detect a loss: it passes for a reply without content, and no reply said that an item which was never written is missing",
            check.name
        ),
        ..record
    };
    (record, EmptyReply::Missing(Empty::Nothing))
}

/// Judges the control without a reply from the service, by evaluating the check on the protocol's empty reply.
fn judge_empty_reply(
    check: &ReadBackCheck,
    values: &Values<'_>,
    mut record: ReadBack,
) -> (ReadBack, EmptyReply) {
    // In HTTP and gRPC the status says that an item is missing, whatever the check says.
    let has_commands = !check.request.bound.commands().is_empty();
    if has_commands && check.count.is_none() && passes(check, values, None) {
        record.found = Found::Kept;
        record.detail = format!(
            "the check `{}` cannot see a loss: it also passes for an empty reply",
            check.name
        );
    } else {
        record.detail = format!("`{}`: an empty reply is a miss", check.name);
    }
    (record, EmptyReply::Missing(Empty::Nothing))
}

/// Where the last run of letters and digits of `id` is, such as the `12` of `/notes/12/`.
fn last_word(id: &str) -> Range<usize> {
    let end = id.trim_end_matches(|c: char| !c.is_ascii_alphanumeric()).len();
    let start = id[..end]
        .trim_end_matches(|c: char| c.is_ascii_alphanumeric())
        .len();
    start..end
}

/// The number at the end of `id`, if it is taken as serial: it has up to nine digits, and so is below [`UNWRITTEN_NUMBER`].
fn serial_number(id: &str) -> Option<u32> {
    let word = &id[last_word(id)];
    word.parse().ok().filter(|_| word.len() < 10)
}

/// An id of the same form as `id` that the service has not assigned: a serial number becomes a huge one, and a random id gets another
/// end. None if it is too short for either.
fn unwritten_id(id: &str) -> Option<String> {
    let Range { start, end } = last_word(id);
    let word = &id[start..end];
    let other = if serial_number(id).is_some() {
        UNWRITTEN_NUMBER.to_string()
    } else {
        let (head, tail) = word.split_at(word.len().checked_sub(CHANGED_SUFFIX_CHARS)?);
        // Each character stays in its class, so that hexadecimal stays hexadecimal. A class is its first
        // character and its size. Characters move by half the size: `0` becomes `5`, and `a` becomes `d`.
        let classes = [(b'0', 10), (b'a', 6), (b'g', 20), (b'A', 6), (b'G', 20)];
        let rotated = tail.bytes().filter_map(|byte| {
            let (first, size) = classes
                .into_iter()
                .find(|(first, size)| (*first..first + size).contains(&byte))?;
            Some(char::from(first + (byte - first + size / 2) % size))
        });
        head.chars().chain(rotated).collect()
    };
    Some(format!("{}{other}{}", &id[..start], &id[end..]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unwritten_id_has_the_form_of_a_real_one() {
        for (id, expected) in [
            ("12", Some("2147483647")),
            ("/notes/12/", Some("/notes/2147483647/")),
            ("0b5e-4f0c1a2b3c9f", Some("0b5e-4f0c6d7e8f4c")),
            ("1700000000123", Some("1700055555678")),
            ("aZ3", None),
            ("", None),
        ] {
            assert_eq!(unwritten_id(id).as_deref(), expected, "{id}");
        }
    }
}
