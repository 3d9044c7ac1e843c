//! Converts the times of the platform's own observations to those of the trial.

use tally_model::{Instant, Observation};

/// Every observation, in order; `zero` is the start of the trial by the wall clock, in nanoseconds.
pub(super) fn in_trial_time(mut observations: Vec<Observation>, zero: u64) -> Vec<Observation> {
    for observation in &mut observations {
        observation.at = Instant::from_nanos(observation.at.as_nanos().saturating_sub(zero));
    }
    observations.sort_by_key(|observation| observation.at);
    observations
}
