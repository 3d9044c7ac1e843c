//! Reads a stored plan. It lists up to 100,000 requests, so its parser is compiled here: the crates that need it are optimised little.

use tally_config::Plan;
use tally_history::{Result, RunReader, TrialReader};

/// The plan of a trial: its own, or that of the run.
///
/// # Errors
/// If it cannot be read.
pub fn plan_of(run: &RunReader, trial: &TrialReader) -> Result<Plan> {
    trial.plan()?.map_or_else(|| run.plan(), Ok)
}
