//! Tells writes that appeared late from reads that sometimes miss.
//!
//! A write that is read again and again is found sooner or later, even if a replica never gets it, or a cache returns another
//! item now and then. Lateness ends, and those do not. So the late writes count as found only after a streak without a miss,
//! so long that the share of misses which the pass has met would have shown ten times.

use std::cell::{Cell, RefCell};

use tally_base::nanos;
use tally_clients::Exchange;
use tally_history::{Doubt, Found};
use tally_trial::TrialError;

use super::evidence::Evidence;
use super::judge::objection;
use super::pending::Pending;
use super::settle::{MAX_DOUBTED_MISSES, was_tried};
use super::{Pace, Pass, Reader, Round, Writes, familiar};
use crate::outcome::describe;
use crate::scenario::read_back as scenario;

pub(super) const MIN_STREAK: usize = 64;
const MAX_STREAK: usize = 10_000;

/// The length of the streak if `late` of `found` writes were missed at first. It is at most twice the pass, unless that is short.
pub(super) fn streak_length(late: usize, found: usize) -> usize {
    (10 * found / late).min(2 * found).clamp(MIN_STREAK, MAX_STREAK)
}

impl Reader<'_> {
    /// Notes a doubt if writes that were `found` after a miss are still missed at times when the check's `within` has passed again.
    pub(super) fn confirm_late_writes(&self, pass: &Pass<'_>, found: &Writes) -> Result<(), TrialError> {
        let is_late = |write: &u32| self.recorder.acked(*write).first_missed_at.is_some();
        let late: Vec<u32> = found.newest_first().filter(is_late).take(MAX_STREAK).collect();
        if late.is_empty() {
            return Ok(());
        }
        let writes: Vec<u32> = (late.iter().copied().cycle())
            .take(streak_length(late.len(), found.count()))
            .collect();
        let deadline = self.transport.now() + nanos(pass.check.within);
        let mut has_logged_in = false;
        self.in_rounds(&|| (pass.progress)(found.count(), found.count()), || {
            let is_last_round = self.transport.now() >= deadline;
            let (miss, has_failures) = self.first_miss(pass, &writes)?;
            // Reads that an expired session may have spoiled are repeated once.
            let was_spoiled = scenario::log_in_again(self.loads, self.transport, self.cx)? || has_failures;
            if miss.is_none() && was_spoiled && !std::mem::replace(&mut has_logged_in, true) {
                return Ok(Round::Again);
            }
            if miss.is_some() && !is_last_round {
                scenario::age_sessions(self.loads);
                has_logged_in = false;
                return Ok(Round::Wait { deadline });
            }
            self.note_doubt(miss.map(|reply| unsteady_doubt(pass, &reply)));
            Ok(Round::Done)
        })
    }

    /// Reads `writes` until one is missed, and returns that reply in words, and whether any read showed nothing.
    fn first_miss(&self, pass: &Pass<'_>, writes: &[u32]) -> Result<(Option<String>, bool), TrialError> {
        let has_failures = Cell::new(false);
        let (miss, doubted) = (RefCell::new(None), RefCell::new(Vec::new()));
        let note = |write: u32, exchange: &Exchange| {
            let subject = self.subject(pass.check, write);
            let evidence = Evidence::new(&subject, exchange, pass.empty_reply.missing());
            let found = evidence.judge().found;
            has_failures.update(|earlier| earlier || found == Found::Unknown);
            let is_absent = found != Found::Unknown && !evidence.holds_for_any();
            let is_doubted = objection(pass, &subject, exchange, found, is_absent).is_some();
            if !found.is_miss() || (is_absent && familiar::strange_field(pass.check, exchange).is_some()) {
                return miss.borrow().is_some();
            }
            if !is_doubted {
                let reply = || tally_secrets::mask(&describe(exchange, &pass.check.request)).into_owned();
                let reply = scenario::with_credentials_masked(self.loads, subject.write.position, reply);
                miss.borrow_mut().get_or_insert(reply);
            } else if doubted.borrow().len() < MAX_DOUBTED_MISSES {
                doubted.borrow_mut().push((write, exchange.clone()));
            }
            miss.borrow().is_some()
        };
        self.read_once_until(pass, writes, note)?;
        // A miss counts after all if the same session has found other items since.
        for (write, exchange) in doubted.take() {
            if self.subject(pass.check, write).was_session_valid(&exchange) && note(write, &exchange) {
                break;
            }
        }
        Ok((miss.into_inner(), has_failures.get()))
    }

    /// Reads each of `writes` once, outside the history, until `is_enough` holds for a response. Returns whether it did.
    pub(super) fn read_once_until(
        &self,
        pass: &Pass<'_>,
        writes: &[u32],
        is_enough: impl Fn(u32, &Exchange) -> bool,
    ) -> Result<bool, TrialError> {
        self.read_paced_until(pass, writes, Pace::ALONE, is_enough)
    }

    /// [`Self::read_once_until`] at another `pace`.
    pub(super) fn read_paced_until(
        &self,
        pass: &Pass<'_>,
        writes: &[u32],
        pace: Pace,
        is_enough: impl Fn(u32, &Exchange) -> bool,
    ) -> Result<bool, TrialError> {
        let (loads, recorder, check) = (self.loads, self.recorder, pass.check);
        let has_enough = Cell::new(false);
        if !writes.is_empty() {
            self.transport.send(
                writes.len(),
                &|index, bytes| {
                    let pending = Pending {
                        write: writes[index],
                        ..Pending::default()
                    };
                    pending.with_values(loads, recorder, check, |values| {
                        check.request.write(values, bytes);
                    });
                },
                pace,
                &mut |exchange| {
                    if was_tried(exchange) && is_enough(writes[exchange.sent.n as usize], exchange) {
                        has_enough.set(true);
                    }
                },
                &|| has_enough.get() || self.cx.is_cancelled(),
            )?;
        }
        Ok(has_enough.get())
    }
}

fn unsteady_doubt(pass: &Pass<'_>, reply: &str) -> Doubt {
    Doubt::new(
        format!(
            "the check `{}` finds some writes in one read and misses them in a later one ({reply}), so they were not merely late",
            pass.check.name
        ),
        "look for a replica or a cache that lacks them or returns another item; if it only lags, raise `within`",
    )
}
