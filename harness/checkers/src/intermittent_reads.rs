//! Notices read-backs that work only now and then.
//!
//! A read-back is repeated until it is conclusive, so it finds every write even if most reads fail. If the load itself does not
//! read, nothing else shows such an outage.

use tally_history::{Found, ReadBack};

/// Fewer runs of errors may be one outage, which the last reads saw end.
const MIN_RELAPSES: u64 = 3;
/// This many conclusive reads in a row show that the errors have ended.
const RECOVERED_READS: u64 = 20;
/// The read-back comes in a burst, which may cause some errors in a healthy service.
const MIN_ERROR_SHARE: f64 = 0.2;

/// The server errors among the final read-backs.
#[derive(Debug, Default)]
pub(crate) struct IntermittentReads {
    errors: u64,
    conclusive: u64,
    /// The runs of errors that came between conclusive reads.
    relapses: u64,
    /// The conclusive reads since the last error.
    streak: u64,
}

impl IntermittentReads {
    pub(crate) fn add(&mut self, read: &ReadBack) {
        if read.early || read.control || read.found == Found::Unknown {
            return;
        }
        if read.server_errors > 0 {
            self.errors += u64::from(read.server_errors);
            self.relapses += u64::from(self.conclusive > 0);
            self.streak = 0;
        }
        self.conclusive += 1;
        self.streak += 1;
    }

    /// How many of how many reads got a server error, if that went on to the end, at a share beyond `error_budget`.
    pub(crate) fn unrecovered(&self, error_budget: f64) -> Option<(u64, u64)> {
        let reads = self.errors + self.conclusive;
        let is_frequent = self.errors as f64 > reads as f64 * MIN_ERROR_SHARE.max(error_budget);
        if is_frequent && self.relapses >= MIN_RELAPSES && self.streak < RECOVERED_READS {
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
        let mut reads = IntermittentReads::default();
        for server_errors in errors.concat() {
            reads.add(&ReadBack {
                server_errors,
                found: Found::Kept,
                ..ReadBack::default()
            });
        }
        reads.unrecovered(error_budget)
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
