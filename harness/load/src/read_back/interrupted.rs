//! Reads back the writes with an unknown outcome, for a check with `atomic`. Each may be complete or absent, but nothing between.

use std::cell::Cell;
use std::collections::BTreeMap;

use tally_clients::{Exchange, Failure};
use tally_history::{Found, ReadBack, Transcript};
use tally_request::Values;
use tally_trial::TrialError;

use super::control::UNWRITTEN;
use super::{Pace, Pass, Reader, Round};
use crate::empty_reply::Empty;
use crate::outcome::{decoded, describe, found, operands};
use crate::requests::RequestPosition;
use crate::scenario::read_back as scenario;

/// The replies for two items that were never written. They show what absence looks like, such as a count of 0, and which parts
/// depend on the key.
type Absent = [Option<Exchange>; 2];

impl Reader<'_> {
    /// Reads back the interrupted writes of one load. `acknowledged` is the index of any acknowledged write of that load,
    /// and serves as the pattern for the items that were never written.
    pub(super) fn read_interrupted(&self, pass: &Pass<'_>, acknowledged: u32) -> Result<(), TrialError> {
        let writes = self
            .recorder
            .interrupted(self.recorder.acked(acknowledged).0.position.load);
        if writes.is_empty() {
            return Ok(());
        }
        let unwritten = |n| self.read_unwritten(pass.check, acknowledged, n);
        let absent = [unwritten(UNWRITTEN)?, unwritten(UNWRITTEN - 1)?];
        if !pass.check.on_all_nodes {
            return self.settle_interrupted(pass, None, writes, &absent);
        }
        self.remaining_nodes()
            .try_for_each(|node| self.settle_interrupted(pass, Some(node), writes.clone(), &absent))
    }

    /// Records one read of each write. A partial write gets `within` to become complete.
    fn settle_interrupted(
        &self,
        pass: &Pass<'_>,
        node: Option<u16>,
        mut open: Vec<RequestPosition>,
        absent: &Absent,
    ) -> Result<(), TrialError> {
        let loads = self.loads;
        let request = &pass.check.request;
        let total = open.len();
        let mut last_conclusive_at = self.transport.now();
        let is_silent = Cell::new(false);
        let settled = Cell::new(0);
        let deadline = last_conclusive_at + pass.check.within.as_nanos() as u64;
        let tick = || (pass.progress)(settled.get(), total);
        let mut inconclusive_reads = BTreeMap::new();

        self.in_rounds(&tick, || {
            let mut still_open = Vec::new();
            self.transport.send(
                open.len(),
                &|index, bytes| loads.values(open[index], |values| request.write(values, bytes)),
                Pace { node, ..Pace::ALONE },
                &mut |exchange| {
                    let position = open[exchange.sent.n as usize];
                    // A read that was cut off says less than the one before it.
                    let is_cut_off = exchange.sent.failure == Some(Failure::Stopped);
                    let line = match inconclusive_reads.remove(&position.n) {
                        Some(previous) if is_cut_off => previous,
                        _ => scenario::masked(loads, position, || {
                            self.line_of(pass, position, exchange, absent)
                        }),
                    };

                    let is_settled = if line.found == Found::Unknown {
                        is_silent
                            .set(self.transport.now() >= last_conclusive_at + pass.timeout.as_nanos() as u64);
                        is_silent.get()
                    } else {
                        last_conclusive_at = line.at;
                        matches!(line.found, Found::Kept | Found::Gone) || line.sent >= Some(deadline)
                    };
                    if is_settled {
                        settled.set(settled.get() + 1);
                        self.recorder
                            .writer
                            .write(|writer| writer.read_back(ReadBack { node, ..line }));
                    } else {
                        if line.found == Found::Unknown {
                            inconclusive_reads.insert(position.n, line);
                        }
                        still_open.push(position);
                    }
                },
                &|| {
                    tick();
                    is_silent.get() || self.cx.is_cancelled()
                },
            )?;

            open = still_open;
            Ok(if open.is_empty() || is_silent.get() {
                Round::Done
            } else {
                Round::Wait { deadline }
            })
        })
    }

    fn line_of(
        &self,
        pass: &Pass<'_>,
        position: RequestPosition,
        exchange: &Exchange,
        absent: &Absent,
    ) -> ReadBack {
        self.loads.values(position, |values| {
            let (found, why) = self.judge_interrupted(pass, exchange, values, absent);
            let mut line = ReadBack {
                n: position.n.into(),
                check: pass.index,
                sent: exchange.sent.sent_ns,
                at: exchange.sent.last_byte_ns,
                found,
                interrupted: true,
                ..ReadBack::default()
            };
            if !matches!(found, Found::Kept | Found::Gone) {
                line.detail = format!("`{}`: {why}", pass.check.name);
                line.write = Some(self.loads.as_sent(position));
                line.transcript = Some(Transcript {
                    request: pass.check.request.transcript(values),
                    response: describe(exchange, &pass.check.request),
                });
            }
            line
        })
    }

    /// A write is absent only if all that the check reads of it is as for an item that was never written.
    fn judge_interrupted(
        &self,
        pass: &Pass<'_>,
        exchange: &Exchange,
        values: &Values<'_>,
        absent: &Absent,
    ) -> (Found, String) {
        let check = pass.check;
        let (found, why) = found(self.loads, check, exchange, values, None);
        let is_nothing = |exchange| Empty::of(&check.request, exchange) == Some(Empty::Nothing);
        if !matches!(found, Found::Gone | Found::Changed) || is_nothing(exchange) {
            return (found, why);
        }
        // Where a missing item gets a 404 or no rows, anything else exists.
        if absent.iter().flatten().any(is_nothing) {
            return (Found::Changed, why);
        }

        let compared = |exchange: Option<&Exchange>| {
            let exchange = exchange?;
            let is_success = decoded(check, exchange, |view| Some(view.status().is_success()))?;
            is_success.then(|| operands(check, exchange))?
        };
        let found = match [Some(exchange), absent[0].as_ref(), absent[1].as_ref()].map(compared) {
            [Some(own), Some(first), Some(second)] => compare_with_missing(&own, [&first, &second], values.n),
            _ => Found::Unknown,
        };

        let doubt = if found == Found::Unknown {
            ", which may be how the service reports a missing item"
        } else {
            ""
        };
        (found, why + doubt)
    }
}

/// Compares the operands for write `n` with those for a missing item. One that varies, or quotes the key, proves nothing.
fn compare_with_missing(own: &[String], [first, second]: [&[String]; 2], n: u64) -> Found {
    let unwritten = UNWRITTEN.to_string();
    let mut found = Found::Gone;
    for ((own, first), second) in own.iter().zip(first).zip(second) {
        if *own != first.replace(&unwritten, &n.to_string()) {
            if first == second && !first.contains(&unwritten) {
                return Found::Changed;
            }
            found = Found::Unknown;
        }
    }
    found
}
