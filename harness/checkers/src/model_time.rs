//! Converts the instants of a trial to and from those of `tally_consistency`, which are signed nanoseconds.

use tally_history::TrialTime;

pub(crate) const fn model_time(at: TrialTime) -> i64 {
    at.0 as i64
}

pub(crate) const fn trial_time(at: i64) -> TrialTime {
    TrialTime(at as u64)
}
