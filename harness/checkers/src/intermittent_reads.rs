//! Notices read-backs that work only now and then.
//!
//! A read-back is repeated until it is conclusive, so it finds every write even if most reads fail. If the load itself does not
//! read, nothing else shows such an outage.

use tally_history::{Found, ReadBack};

/// How often errors must return after a conclusive read. Fewer relapses may be a single outage that has ended.
const MIN_RELAPSES: u64 = 3;
/// This many conclusive reads in a row show that the errors have ended.
const RECOVERED_READS: usize = 20;
/// The read-back comes in a burst, which may cause some errors in a healthy service.
const MIN_ERROR_SHARE: f64 = 0.2;

/// A read that showed whether its write is there. Reads are ordered by the arrival of their responses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct ConclusiveRead {
    at: u64,
    /// Whether server errors came between the previous conclusive read and this one.
    follows_errors: bool,
}

/// The server errors among the final read-backs, which may be added in any order.
#[derive(Debug, Default)]
pub(crate) struct IntermittentReads {
    errors: u64,
    conclusive: u64,
    /// The runs of errors that a conclusive read has ended.
    error_runs: u64,
    earliest: Option<ConclusiveRead>,
    /// The last [`RECOVERED_READS`] reads, oldest first.
    latest: Vec<ConclusiveRead>,
}

impl IntermittentReads {
    pub(crate) fn add(&mut self, read: &ReadBack) {
        if read.early || read.control || read.found == Found::Unknown {
            return;
        }
        let added = ConclusiveRead {
            at: read.at,
            follows_errors: read.server_errors > 0,
        };
        self.errors += u64::from(read.server_errors);
        self.error_runs += u64::from(added.follows_errors);
        self.conclusive += 1;
        self.earliest = Some(self.earliest.map_or(added, |earliest| earliest.min(added)));

        let position = self.latest.partition_point(|other| *other <= added);
        self.latest.insert(position, added);
        if self.latest.len() > RECOVERED_READS {
            self.latest.remove(0);
        }
    }

    /// Returns the number of server errors and the number of all reads, if the errors kept returning until the end and
    /// their share exceeds `error_budget`.
    pub(crate) fn unrecovered(&self, error_budget: f64) -> Option<(u64, u64)> {
        let reads = self.errors + self.conclusive;
        let is_frequent = self.errors as f64 > reads as f64 * MIN_ERROR_SHARE.max(error_budget);
        // A relapse is a run of errors between two conclusive reads.
        let relapses = self.error_runs - u64::from(self.earliest?.follows_errors);
        // Errors before the oldest of the latest reads do not interrupt them.
        let has_recent_errors = self.latest.iter().skip(1).any(|read| read.follows_errors);
        if is_frequent && relapses >= MIN_RELAPSES && has_recent_errors {
            Some((self.errors, reads))
        } else {
            None
        }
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
        let mut reads = IntermittentReads::default();
        for (at, server_errors) in lines {
            reads.add(&ReadBack {
                at,
                server_errors,
                found: Found::Kept,
                ..ReadBack::default()
            });
        }
        reads.unrecovered(error_budget)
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
