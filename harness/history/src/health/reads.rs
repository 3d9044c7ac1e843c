//! What the reads after the load show of an outage.
//!
//! A read-back is repeated until it is conclusive, and the history has the number of its errors but not their times. So
//! the read-backs of a load are a group that is counted as a whole, under the error budget of that load.

use std::collections::BTreeMap;

use crate::contract::Contract;
use crate::op::{Cause, RequestRecord};
use crate::read_back::{Found, ReadBack};
use crate::time::TrialTime;

/// How often errors must return after a conclusive read. Fewer relapses may be a single outage that has ended.
const MIN_RELAPSES: u64 = 3;
/// This many conclusive reads in a row show that the errors have ended.
const RECOVERED_READS: usize = 20;
/// The read-back comes in a burst, which may cause some errors in a healthy service.
const MIN_ERROR_SHARE: f64 = 0.2;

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
        self.add_attempt(
            read.outage,
            TrialTime(read.sent.unwrap_or(read.at)),
            TrialTime(read.at),
        );
        // Older lines do not name their load, and count for the first that has a read-back.
        let first = contract.loads.iter().position(|load| !load.read_backs.is_empty());
        let load = read.load.max(first.unwrap_or(0) as u16);
        self.by_load.entry(load).or_default().add(read);
    }

    pub(super) fn add_request(&mut self, RequestRecord { done, .. }: &RequestRecord) {
        let outage = done.outage_cause();
        let end = done.timing.done.or(outage.and(done.timing.gave_up));
        if let Some((sent, end)) = done.timing.sent.zip(end).filter(|_| !done.elsewhere) {
            self.add_attempt(outage, TrialTime(sent), TrialTime(end));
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
    /// The time of the first conclusive read, and whether it followed errors.
    earliest: Option<(TrialTime, bool)>,
    /// The same for the last [`RECOVERED_READS`], oldest first.
    latest: Vec<(TrialTime, bool)>,
}

impl ReadGroup {
    fn add(&mut self, read: &ReadBack) {
        if read.early || read.control {
            return;
        }
        let added @ (at, follows_errors) = (TrialTime(read.at), read.server_errors > 0);
        if follows_errors || read.unreadable || read.outage.is_some() {
            let (first, last) = self.failing.unwrap_or((at, at));
            self.failing = Some((first.min(at), last.max(at)));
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
        self.earliest = Some(self.earliest.unwrap_or(added).min(added));
        let position = self.latest.partition_point(|other| *other <= added);
        self.latest.insert(position, added);
        if self.latest.len() > RECOVERED_READS {
            self.latest.remove(0);
        }
    }

    /// Whether server errors kept returning until the end, and their share exceeds `error_budget`.
    pub(super) fn is_intermittent(&self, error_budget: f64) -> bool {
        let allowed = (self.errors + self.conclusive) as f64 * MIN_ERROR_SHARE.max(error_budget);
        // A relapse is a run of errors between two conclusive reads.
        let relapses = self.error_runs - u64::from(matches!(self.earliest, Some((_, true))));
        // Errors before the oldest of the latest reads do not interrupt them.
        let has_recent_errors = self
            .latest
            .iter()
            .skip(1)
            .any(|(_, follows_errors)| *follows_errors);
        self.errors as f64 > allowed && relapses >= MIN_RELAPSES && has_recent_errors
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each number is a conclusive read that came after so many server errors.
    fn unrecovered(errors: &[&[u32]], error_budget: f64) -> Option<(u64, u64)> {
        judge((0..).zip(errors.concat()), error_budget)
    }

    /// Each pair is the time of a conclusive read, and the number of server errors before it.
    fn judge(lines: impl Iterator<Item = (u64, u32)>, error_budget: f64) -> Option<(u64, u64)> {
        let mut reads = ReadGroup::default();
        for (at, server_errors) in lines {
            reads.add(&ReadBack {
                at,
                server_errors,
                found: Found::Kept,
                ..ReadBack::default()
            });
        }
        reads
            .is_intermittent(error_budget)
            .then_some((reads.errors, reads.errors + reads.conclusive))
    }

    #[test]
    fn the_order_of_recording_does_not_change_the_result() {
        for (errors, expected) in [
            ([vec![1; 10], vec![0; 18]].concat(), Some((10, 38))),
            ([vec![1; 10], vec![0; 19]].concat(), None),
            (vec![0, 1, 1, 1], Some((3, 7))),
            (vec![1, 1, 1, 0], None),
        ] {
            let mut lines: Vec<(u64, u32)> = (0..).zip(errors).collect();
            for _ in 0..lines.len() {
                lines.rotate_left(1);
                assert_eq!(judge(lines.iter().copied(), 0.0), expected, "{lines:?}");
                assert_eq!(judge(lines.iter().copied().rev(), 0.0), expected, "{lines:?}");
            }
        }
    }

    #[test]
    fn frequent_errors_count_unless_they_were_seen_to_end_or_are_within_the_budget() {
        assert_eq!(unrecovered(&[&[1; 10]], 0.0), Some((10, 20)));
        assert_eq!(unrecovered(&[&[1; 10], &[0; 18]], 0.0), Some((10, 38)));
        assert_eq!(unrecovered(&[&[1; 10], &[0; 19]], 0.0), None);
        assert_eq!(unrecovered(&[&[1; 10]], 0.5), None);
        assert_eq!(unrecovered(&[&[0; 40], &[1; 5]], 0.0), None);
        assert_eq!(unrecovered(&[&[50, 0, 30, 0]], 0.0), None);
    }
}
