//! Reads back the writes with an unknown outcome, for a check with `atomic`. Each may be complete or absent, but nothing between.

use std::cell::Cell;
use std::collections::BTreeMap;

use tally_clients::{Exchange, Failure};
use tally_history::{Found, ReadBack, Transcript, TrialTime};
use tally_request::Values;
use tally_trial::TrialError;

use super::control::UNWRITTEN_NUMBER;
use super::{Pace, Pass, Reader, Round};
use crate::empty_reply::Empty;
use crate::outcome::{self, decoded, describe, operands};
use crate::requests::RequestPosition;
use crate::scenario::read_back as scenario;

/// The replies for two items that were never written. They show what absence looks like, such as a count of 0, and which parts
/// depend on the key.
type UnwrittenReplies = [Option<Exchange>; 2];

impl Reader<'_> {
    /// Reads back the interrupted writes of one load. `acknowledged` is the index of any acknowledged write of that load,
    /// and serves as the pattern for the items that were never written.
    pub(super) fn read_interrupted(&self, pass: &Pass<'_>, acknowledged: u32) -> Result<(), TrialError> {
        let pattern = self.recorder.acked(acknowledged);
        let writes = self.recorder.interrupted(pattern.position.load);
        if writes.is_empty() {
            return Ok(());
        }
        let unwritten = |n| self.read_unwritten(pass.check, acknowledged, n);
        let unwritten_replies = [unwritten(UNWRITTEN_NUMBER)?, unwritten(UNWRITTEN_NUMBER - 1)?];
        if !pass.check.on_all_nodes {
            return self.settle_interrupted(pass, None, writes, &unwritten_replies);
        }
        self.remaining_nodes().try_for_each(|node| {
            self.settle_interrupted(pass, Some(node), writes.clone(), &unwritten_replies)
        })
    }

    /// Reads the writes in rounds and records the final read of each. A write is settled once it is complete (`Kept`)
    /// or absent (`Gone`); a partial write has the check's `within` to become so. Reading stops early if no response
    /// has been conclusive for the timeout of the pass.
    fn settle_interrupted(
        &self,
        pass: &Pass<'_>,
        node: Option<u16>,
        mut unsettled: Vec<RequestPosition>,
        unwritten_replies: &UnwrittenReplies,
    ) -> Result<(), TrialError> {
        let loads = self.loads;
        let request = &pass.check.request;
        let total = unsettled.len();
        let mut last_conclusive_at = TrialTime(self.transport.now());
        let has_timed_out = Cell::new(false);
        let settled_count = Cell::new(0);
        let deadline = last_conclusive_at + pass.check.within;
        let report_progress = || (pass.progress)(settled_count.get(), total);
        let mut inconclusive_reads = BTreeMap::new();

        self.in_rounds(&report_progress, || {
            let mut still_unsettled = Vec::new();
            self.transport.send(
                unsettled.len(),
                &|index, bytes| loads.values(unsettled[index], |values| request.write(values, bytes)),
                Pace { node, ..Pace::ALONE },
                &mut |exchange| {
                    let position = unsettled[exchange.sent.n as usize];
                    // A read that was cut off says less than the one before it.
                    let is_cut_off = exchange.sent.failure == Some(Failure::Stopped);
                    let record = match inconclusive_reads.remove(&position.n) {
                        Some(previous) if is_cut_off => previous,
                        _ => scenario::with_credentials_masked(loads, position, || {
                            self.interrupted_record(pass, position, exchange, unwritten_replies)
                        }),
                    };

                    let is_settled = if record.found == Found::Unknown {
                        has_timed_out
                            .set(TrialTime(self.transport.now()) >= last_conclusive_at + pass.timeout);
                        has_timed_out.get()
                    } else {
                        last_conclusive_at = record.at;
                        matches!(record.found, Found::Kept | Found::Gone) || record.sent >= Some(deadline)
                    };
                    if is_settled {
                        settled_count.set(settled_count.get() + 1);
                        self.recorder
                            .writer
                            .write(|writer| writer.read_back(ReadBack { node, ..record }));
                    } else {
                        if record.found == Found::Unknown {
                            inconclusive_reads.insert(position.n, record);
                        }
                        still_unsettled.push(position);
                    }
                },
                &|| {
                    report_progress();
                    has_timed_out.get() || self.cx.is_cancelled()
                },
            )?;

            unsettled = still_unsettled;
            Ok(if unsettled.is_empty() || has_timed_out.get() {
                Round::Done
            } else {
                Round::Wait { deadline: deadline.0 }
            })
        })
    }

    /// The history's record of one read. It has the request and response as evidence unless the write is complete or
    /// absent.
    fn interrupted_record(
        &self,
        pass: &Pass<'_>,
        position: RequestPosition,
        exchange: &Exchange,
        unwritten_replies: &UnwrittenReplies,
    ) -> ReadBack {
        self.loads.values(position, |values| {
            let (finding, why) = Self::judge_interrupted(pass, exchange, values, unwritten_replies);
            let mut record = ReadBack {
                n: position.n.into(),
                load: position.load,
                check: pass.check_index,
                sent: exchange.sent.sent_ns.map(TrialTime),
                at: TrialTime(exchange.sent.last_byte_ns),
                found: finding,
                interrupted: true,
                ..ReadBack::default()
            };
            if !matches!(finding, Found::Kept | Found::Gone) {
                record.detail = format!("`{}`: {why}", pass.check.name);
                record.write = Some(self.loads.as_sent(position));
                record.transcript = Some(Transcript {
                    request: pass.check.request.transcript(values),
                    response: describe(exchange, &pass.check.request),
                });
            }
            record
        })
    }

    /// Returns whether the write is complete (`Kept`), absent (`Gone`) or partial (`Changed`), and the reason. It is
    /// absent only if every value that the check reads is the same as for an item that was never written.
    fn judge_interrupted(
        pass: &Pass<'_>,
        exchange: &Exchange,
        values: &Values<'_>,
        unwritten_replies: &UnwrittenReplies,
    ) -> (Found, String) {
        let check = pass.check;
        let (finding, why) = outcome::found(check, exchange, values, None);
        let is_nothing = |exchange| Empty::of(&check.request, exchange) == Some(Empty::Nothing);
        if !matches!(finding, Found::Gone | Found::Changed) || is_nothing(exchange) {
            return (finding, why);
        }
        // Where a missing item gets a 404 or no rows, anything else exists.
        if unwritten_replies.iter().flatten().any(is_nothing) {
            return (Found::Changed, why);
        }

        let operands_if_success = |exchange: Option<&Exchange>| {
            let exchange = exchange?;
            let is_success = decoded(check, exchange, |view| Some(view.status().is_success()))?;
            if is_success {
                operands(check, exchange)
            } else {
                None
            }
        };
        let [first_unwritten, second_unwritten] = unwritten_replies;
        let replies = [
            Some(exchange),
            first_unwritten.as_ref(),
            second_unwritten.as_ref(),
        ];
        let finding = match replies.map(operands_if_success) {
            [Some(actual), Some(first), Some(second)] => {
                compare_with_missing(&actual, [&first, &second], values.n)
            }
            _ => Found::Unknown,
        };

        let doubt = if finding == Found::Unknown {
            ", which may be how the service reports a missing item"
        } else {
            ""
        };
        (finding, why + doubt)
    }
}

/// Compares the values that the check read for write `n` with those for two items that were never written. A
/// difference proves a partial write only if the value is the same for both of those items and does not contain
/// their key.
fn compare_with_missing(actual: &[String], [first, second]: [&[String]; 2], n: u64) -> Found {
    let unwritten_key = UNWRITTEN_NUMBER.to_string();
    let mut finding = Found::Gone;
    for ((actual, first), second) in actual.iter().zip(first).zip(second) {
        let expected_if_absent = first.replace(&unwritten_key, &n.to_string());
        if *actual != expected_if_absent {
            if first == second && !first.contains(&unwritten_key) {
                return Found::Changed;
            }
            finding = Found::Unknown;
        }
    }
    finding
}
