//! Tells reads that failed for a while, or only in a burst, from reads that keep failing.
//!
//! A [failed read](super::failed_reads) is repeated, so every write is found in the end even if half of all replies are damaged. If
//! more reads failed than the default budget allows, Tally therefore looks for a [streak](super::steady) without a failure, one read
//! at a time. The last attempt goes into the history, where it is held to the budget of its load.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use tally_base::nanos;
use tally_history::{DEFAULT_ERROR_BUDGET, Found, ReadBack, Transcript, TrialTime};
use tally_trial::TrialError;

use super::evidence::Evidence;
use super::failed_reads::{FailedReads, has_failed, may_be_denial};
use super::judge::objection;
use super::pending::Pending;
use super::settle::MAX_DENIALS_IN_A_ROW;
use super::steady::{MIN_STREAK, streak_length};
use super::{Pace, Pass, Reader, Round, Writes};
use crate::outcome::describe;
use crate::scenario::read_back as scenario;

/// The longest pause between two reads of a streak.
const MAX_PAUSE: Duration = Duration::from_millis(250);
/// An attempt that has outlasted the timeout of its pass ends with so many failures, since each may be a long wait.
const ENOUGH_FAILURES: usize = 3;

/// What an attempt at a streak has met.
struct Attempt {
    /// How many reads showed their write.
    answered: usize,
    failed: FailedReads,
    /// It ended with replies that an expired session may explain.
    is_interrupted: bool,
}

impl Reader<'_> {
    /// If too many reads of the pass failed, seeks a streak among the writes that were `found`, until the pass times out once more.
    pub(super) fn confirm_reads_work(&self, pass: &Pass<'_>, found: &Writes) -> Result<(), TrialError> {
        let FailedReads {
            count, mut writes, ..
        } = pass.failed_reads.take();
        let reads = count + found.count();
        if found.count() == 0 || count as f64 <= DEFAULT_ERROR_BUDGET * reads as f64 {
            return Ok(());
        }
        // The cause may lie with certain items.
        writes.keep_common(found);
        let writes = if writes.count() > 0 { &writes } else { found };
        let length = streak_length(count, reads);
        let writes = Vec::from_iter(writes.newest_first().take(length));
        let writes = Vec::from_iter(writes.iter().copied().cycle().take(length));

        let deadline = self.transport.now() + nanos(pass.timeout);
        let (mut pause, mut streak, mut is_stuck) = (Duration::ZERO, 0, false);
        self.in_rounds(&|| (pass.progress)(found.count(), found.count()), || {
            let is_last = self.transport.now() >= deadline;
            let Attempt {
                answered,
                failed,
                is_interrupted,
            } = self.attempt_streak(pass, &writes[streak..], pause, is_last)?;
            streak += answered;
            scenario::log_in_again(self.loads, self.transport, self.cx)?;
            // An expired session only interrupts a streak, unless a new login is of no use.
            let was_stuck = std::mem::replace(&mut is_stuck, answered == 0);
            let is_short = streak < if is_last { MIN_STREAK } else { length };
            if failed.count == 0 && is_interrupted && is_short && !(was_stuck && is_stuck) {
                return Ok(Round::Again);
            }
            if failed.count > 0 && !is_last {
                // The service may limit the rate, but it has served that of the writes.
                pause = self.mean_interval(found).min(MAX_PAUSE);
                (streak, is_stuck) = (0, false);
                scenario::age_sessions(self.loads);
                return Ok(Round::Wait { deadline });
            }
            if streak + failed.count > 0 {
                let line = self.streak_line(pass, writes[0], streak, &failed);
                self.recorder.writer.write(|writer| writer.read_back(line));
            }
            Ok(Round::Done)
        })
    }

    /// Reads `writes` one at a time. Only the last attempt goes on after a failure, to measure their share.
    fn attempt_streak(
        &self,
        pass: &Pass<'_>,
        writes: &[u32],
        think: Duration,
        is_last: bool,
    ) -> Result<Attempt, TrialError> {
        let (answered, doubted_in_a_row) = (Cell::new(0), Cell::new(0));
        let failed = RefCell::new(FailedReads::default());
        let end = self.transport.now() + nanos(pass.timeout);
        let pace = Pace {
            readers: 1,
            node: None,
            think,
        };
        self.read_paced_until(pass, writes, pace, |write, exchange| {
            let (subject, failed) = (self.subject(pass.check, write), &mut *failed.borrow_mut());
            let evidence = Evidence::new(&subject, exchange, pass.empty_reply.missing());
            let found = evidence.judge().found;
            let is_absent = found != Found::Unknown && !evidence.holds_for_any();
            let is_objected = objection(pass, &subject, exchange, found, is_absent).is_some();
            if has_failed(pass, &evidence, exchange) {
                let is_doubted = may_be_denial(pass, &subject, exchange, true);
                failed.add(write, exchange, is_doubted);
                doubted_in_a_row.update(|count| count + u32::from(is_doubted));
            } else if is_objected || found.is_miss() {
                // An expired session may hide the item, and with it any damage.
                doubted_in_a_row.update(|count| count + 1);
            } else if found == Found::Kept {
                answered.update(|count| count + 1);
                doubted_in_a_row.set(0);
                // An expired session does not come back.
                failed.confirm(|write, _| self.subject(pass.check, write).item.user == subject.item.user);
            }
            let is_sample = answered.get() >= MIN_STREAK || failed.count >= ENOUGH_FAILURES;
            (failed.count > 0 && !is_last)
                || (is_sample && exchange.sent.last_byte_ns >= end)
                || doubted_in_a_row.get() >= MAX_DENIALS_IN_A_ROW
        })?;
        Ok(Attempt {
            answered: answered.get(),
            failed: failed.into_inner(),
            is_interrupted: doubted_in_a_row.get() > 0,
        })
    }

    /// The mean time between the acknowledgements of `writes`.
    fn mean_interval(&self, writes: &Writes) -> Duration {
        let mut times = writes
            .newest_first()
            .map(|write| self.recorder.acked(write).acked_at);
        let span =
            (times.next().zip(times.next_back())).map_or(u64::MAX, |(last, first)| last.abs_diff(first));
        Duration::from_nanos(span / writes.count() as u64)
    }

    /// The line of the history for an attempt. It shows the latest failure, or else names `first`, with which the attempt began.
    fn streak_line(&self, pass: &Pass<'_>, first: u32, answered: usize, failed: &FailedReads) -> ReadBack {
        let check = pass.check;
        let write = failed.latest.as_ref().map_or(first, |(write, _)| *write);
        let position = self.recorder.acked(write).position;
        let transcript = failed.latest.as_ref().map(|(_, exchange)| {
            let pending = Pending {
                write,
                ..Pending::default()
            };
            scenario::with_credentials_masked(self.loads, position, || Transcript {
                request: pending.with_values(self.loads, self.recorder, check, |values| {
                    check.request.transcript(values)
                }),
                response: describe(exchange, &check.request),
            })
        });
        ReadBack {
            n: u64::from(position.n),
            load: pass.load,
            check: pass.check_index,
            at: TrialTime(self.transport.now()),
            found: if failed.count > 0 {
                Found::Unknown
            } else {
                Found::Kept
            },
            streak: (answered + failed.count) as u32,
            server_errors: failed.count as u32,
            transcript,
            ..ReadBack::default()
        }
    }
}
