//! What the reads after the load show of an outage.
//!
//! A read-back is repeated until it is conclusive, and the history has the number of its errors but not their times. So
//! the read-backs of a load are a group that is counted as a whole, under the error budget of that load. They come in a
//! burst, which may cause errors in a healthy service, so the reads that were then sent one at a time decide.

use std::collections::BTreeMap;

use crate::contract::Contract;
use crate::op::{Cause, RequestRecord};
use crate::promises::DEFAULT_ERROR_BUDGET;
use crate::read_back::{Found, ReadBack};
use crate::time::TrialTime;

/// Fewer runs of errors may be a single outage that has ended.
const MIN_ERROR_RUNS: u64 = 4;

#[derive(Debug, Default)]
pub(super) struct Reads {
    pub(super) by_load: BTreeMap<u16, ReadGroup>,
    /// When the last response of a working service arrived, to a read or to any other request.
    pub(super) last_served: Option<TrialTime>,
    /// When the last one was sent that was not served. A timeout says nothing about any later time.
    pub(super) last_unserved: TrialTime,
    /// The same without refused connections.
    pub(super) last_unrefused: TrialTime,
}

impl Reads {
    pub(super) fn add(&mut self, read: &ReadBack, contract: &Contract) {
        if read.streak == 0 {
            self.add_attempt(read.outage, read.sent.unwrap_or(read.at), read.at);
        }
        // Older lines do not name their load, and count for the first that has a read-back.
        let first = contract.loads.iter().position(|load| !load.read_backs.is_empty());
        let load = read.load.max(first.unwrap_or(0) as u16);
        self.by_load.entry(load).or_default().add(read);
    }

    pub(super) fn add_request(&mut self, RequestRecord { done, .. }: &RequestRecord) {
        let outage = done.outage_cause();
        let end = done.timing.done.or(outage.and(done.timing.gave_up));
        if let Some((sent, end)) = done.timing.sent.zip(end).filter(|_| !done.elsewhere) {
            self.add_attempt(outage, sent, end);
        }
    }

    /// `outage` is why the request was not served, or none if it was.
    fn add_attempt(&mut self, outage: Option<Cause>, sent: TrialTime, end: TrialTime) {
        match outage {
            None => self.last_served = self.last_served.max(Some(end)),
            Some(Cause::Refused) => self.last_unserved = self.last_unserved.max(sent),
            Some(_) => {
                self.last_unserved = self.last_unserved.max(sent);
                self.last_unrefused = self.last_unrefused.max(sent);
            }
        }
    }
}

/// The final read-backs of one load, which may be added in any order.
#[derive(Debug, Default)]
pub(super) struct ReadGroup {
    pub(super) errors: u64,
    pub(super) conclusive: u64,
    /// The recorded reads that got an error instead of an answer.
    pub(super) unanswered: u64,
    /// When the first and the last read with an error were recorded.
    pub(super) failing: Option<(TrialTime, TrialTime)>,
    /// The last read that was given up for server errors.
    pub(super) unreadable: Option<ReadBack>,
    /// The runs of errors that a conclusive read has ended.
    error_runs: u64,
    /// The [streak](ReadBack::streak) with the highest share of failures.
    pub(super) streak: Option<ReadBack>,
}

impl ReadGroup {
    fn add(&mut self, read: &ReadBack) {
        if read.early || read.control {
            return;
        }
        let (at, follows_errors) = (read.at, read.server_errors > 0);
        if follows_errors || read.unreadable || read.outage.is_some() {
            let (first, last) = self.failing.unwrap_or((at, at));
            self.failing = Some((first.min(at), last.max(at)));
        }
        if read.streak > 0 {
            let rank = |read: &ReadBack| {
                (
                    u64::from(read.server_errors) * 1_000_000 / u64::from(read.streak),
                    read.at,
                )
            };
            if self.streak.as_ref().map(rank) < Some(rank(read)) {
                self.streak = Some(read.clone());
            }
            return;
        }
        let order = |read: &ReadBack| (read.sent, read.n);
        if read.unreadable && self.unreadable.as_ref().map(order) < Some(order(read)) {
            self.unreadable = Some(read.clone());
        }
        if read.found == Found::Unknown {
            self.unanswered += u64::from(read.outage.is_some());
            return;
        }

        self.errors += u64::from(read.server_errors);
        self.error_runs += u64::from(follows_errors);
        self.conclusive += 1;
    }

    /// How many reads failed, and of how many, if that exceeds `error_budget` and was not seen to end. Without a streak, as in
    /// older trials, the burst itself is all that there is to judge.
    pub(super) fn lasting_errors(&self, error_budget: f64) -> Option<(u64, u64)> {
        let (errors, reads) = match &self.streak {
            Some(line) => (u64::from(line.server_errors), u64::from(line.streak)),
            None if self.error_runs >= MIN_ERROR_RUNS => (self.errors, self.errors + self.conclusive),
            None => return None,
        };
        (errors as f64 > reads as f64 * error_budget.max(DEFAULT_ERROR_BUDGET)).then_some((errors, reads))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each of `burst` is a conclusive read that came after so many server errors. Each of `streaks` is a number of failures among 100.
    fn lasting(burst: &[u32], streaks: &[u32], error_budget: f64) -> Option<(u64, u64)> {
        let lines =
            (burst.iter().map(|errors| (*errors, 0))).chain(streaks.iter().map(|errors| (*errors, 100)));
        let mut reads = ReadGroup::default();
        for (server_errors, streak) in lines {
            reads.add(&ReadBack {
                server_errors,
                streak,
                ..ReadBack::default()
            });
        }
        reads.lasting_errors(error_budget)
    }

    #[test]
    fn the_worst_streak_decides_whatever_the_burst_met() {
        assert_eq!(lasting(&[1; 10], &[0], 0.0), None);
        assert_eq!(lasting(&[1; 10], &[1], 0.0), None);
        assert_eq!(lasting(&[0; 10], &[0, 2], 0.0), Some((2, 100)));
        assert_eq!(lasting(&[0; 10], &[2, 0], 0.0), Some((2, 100)));
        assert_eq!(lasting(&[0; 10], &[40], 0.5), None);
    }

    #[test]
    fn without_a_streak_errors_count_if_they_kept_returning() {
        assert_eq!(lasting(&[1; 10], &[], 0.0), Some((10, 20)));
        assert_eq!(lasting(&[1; 10], &[], 0.5), None);
        assert_eq!(lasting(&[50, 0, 30, 0], &[], 0.0), None);
    }
}
