//! The system under test, and the results of a trial.

use std::path::PathBuf;
use std::sync::Arc;

use tally_clients::Report;
use tally_config::{Experiment, Plan};
use tally_history::{FaultRecord, RunWriter, TrialWriter};

use crate::{Stage, TrialError};

/// A system under test. It sends load only where the user allows it; for services `harness/targets/service/src/address.rs` sees to that.
pub trait System {
    /// Starts or finds the system, plays the trial, and leaves everything as it was before.
    fn play(&self, trial: &Trial<'_>, stage: &dyn Stage) -> Ended;
}

/// One trial of an experiment.
#[derive(Clone, Copy, Debug)]
pub struct Trial<'a> {
    /// The trial number, from 1.
    pub number: u32,
    /// The experiment to play.
    pub experiment: &'a Experiment,
    /// The experiment expanded into timed requests and faults.
    pub plan: &'a Arc<Plan>,
    /// The run that records the trial.
    pub run: &'a RunWriter,
}

impl Trial<'_> {
    /// Begins the record of the trial.
    ///
    /// # Errors
    /// If it cannot be written.
    pub fn record(&self) -> Result<TrialWriter, TrialError> {
        let writer = self.run.trial(self.number)?;
        // The first trial has the plan of the run.
        if self.number > 1 {
            writer.plan(&**self.plan)?;
        }
        Ok(writer)
    }

    /// The run's id in a form that can be embedded in other names.
    pub fn tag(&self) -> String {
        tag_of(&self.run.id())
    }

    /// A folder of this trial, beside its record.
    pub fn folder(&self, name: &str) -> PathBuf {
        self.run.directory().join(format!("{name}-{:04}", self.number))
    }
}

/// A run's id with its slash replaced, so that it can be embedded in other names.
pub fn tag_of(id: &str) -> String {
    id.replace('/', "-")
}

/// How a trial ended.
#[derive(Debug)]
pub struct Ended {
    /// The trial's result, or why there is none.
    pub played: Result<TrialResult, TrialError>,
    /// What could not be stopped, removed or put back.
    pub left: Result<(), String>,
}

impl From<TrialError> for Ended {
    /// A trial that failed before anything was started.
    fn from(problem: TrialError) -> Self {
        Self {
            played: Err(problem),
            left: Ok(()),
        }
    }
}

/// The results of a trial, apart from its record on disk.
#[derive(Debug, Default)]
pub struct TrialResult {
    /// The ledgers of its faults.
    pub faults: Vec<FaultRecord>,
    /// One report per run of the generator.
    pub lanes: Vec<LaneReport>,
    /// Peak memory use.
    pub memory: Memory,
    /// Whether a closed load used up its planned requests before its time was over, in cases that `lanes` do not show.
    pub ran_dry: bool,
    /// Agents whose record is incomplete, each with the reason.
    pub lost: Vec<String>,
    /// Answers that were dropped on their way because the harness read them too slowly.
    pub dropped: u64,
    /// Programs that exited by themselves or did not come back after a fault, with their last lines.
    pub crashes: Vec<String>,
}

/// What one run of the generator reports.
#[derive(Debug)]
pub struct LaneReport {
    /// Which agent sent it, if agents do.
    pub agent: Option<u32>,
    /// Whether its requests had fixed due times.
    pub open: bool,
    /// See [`Report`].
    pub report: Report,
}

/// Memory use in bytes; 0 if it could not be measured.
#[derive(Clone, Copy, Debug, Default)]
pub struct Memory {
    /// The memory of the control plane's process.
    pub control_plane: u64,
    /// The memory of the largest other process under test.
    pub member: u64,
    /// The memory of the harness.
    pub harness: u64,
}

impl LaneReport {
    /// Warnings, each with its remedy, about what Tally itself did to the figures of `lanes`.
    pub fn warnings(lanes: &[Self]) -> Vec<(String, String)> {
        let mut warnings = Vec::new();
        let throttled: u64 = lanes.iter().map(|lane| lane.report.throttled).sum();
        if throttled > 0 {
            warnings.push((
                format!("`max_rate` held back {throttled} request(s), so the service may be able to do more than this trial shows"),
                "raise `max_rate` in [safety]".to_owned(),
            ));
        }
        // A lane that was late as well voids the trial, which says more.
        let on_time = |lane: &&Self| lane.open && lane.report.is_valid(std::time::Duration::ZERO);
        let crowded = lanes.iter().filter(on_time).find(|lane| lane.report.is_crowded());
        if let Some(Self { report, .. }) = crowded {
            warnings.push((
                format!(
                    "for {:.1} s Tally used so much CPU beside the service that it cannot tell how much of the latency it caused",
                    report.crowded.as_secs_f64()
                ),
                "lower the rate, or run Tally and the service on different machines".to_owned(),
            ));
        }
        warnings
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    /// An open load that took the service's CPU for more than a moment is reported; a closed one is meant to.
    #[test]
    fn a_crowded_open_load_is_warned_of() {
        for (open, crowded_ms, warnings) in [(true, 100, 0), (true, 900, 1), (false, 900, 0)] {
            let report = Report {
                crowded: Duration::from_millis(crowded_ms),
                elapsed: Duration::from_secs(5),
                ..Report::default()
            };
            let lane = LaneReport {
                agent: None,
                open,
                report,
            };
            assert_eq!(LaneReport::warnings(&[lane]).len(), warnings);
        }
    }
}
