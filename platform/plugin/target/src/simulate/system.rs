//! The platform in virtual time as a system under test.

use std::path::Path;

use crate::{Functions, Modules};
use tally_core::Context as _;
use tally_platform_config::PlatformExperiment;
use tally_platform_history::PlatformWriter as _;
use tally_simulated::Costs;
use tally_trial::{Ended, System, Trial, TrialError, TrialResult};

use tally_runner::run::{Interrupt, Watch};

use super::calibration::Calibration;
use super::trial::{Setup, run_trial};

/// Tally's own platform in virtual time.
pub struct Simulated<'a> {
    /// Those without a calibration.
    pub costs: Costs,
    /// The directory that may hold a calibration.
    pub runs_dir: Option<&'a Path>,
    /// The code of the experiment's functions.
    pub modules: &'a Modules,
    /// Set once the user has interrupted the run.
    pub interrupt: Interrupt,
    /// Tells whether the trial has to be stopped.
    pub watch: &'a Watch<'a>,
}

impl std::fmt::Debug for Simulated<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Simulated").finish_non_exhaustive()
    }
}

impl System for Simulated<'_> {
    fn run(&self, trial: &Trial<'_>) -> Ended {
        self.simulate(trial).into()
    }
}

impl Simulated<'_> {
    fn simulate(&self, trial: &Trial<'_>) -> Result<TrialResult, TrialError> {
        let platform = trial.experiment.platform();
        // With the key `cpus` (`processors` here), the experiment describes a cluster instead of this machine.
        let calibration = match self.runs_dir {
            Some(directory) if platform.scaling.processors.is_none() => {
                Calibration::load(directory).map_err(|error| TrialError::Refused(error.to_string()))?
            }
            _ => None,
        };
        let functions = Functions::of(trial.experiment, self.modules)?;
        let oracle = functions.oracle(trial)?;
        let writer = trial.create_record()?;
        if oracle.has_calls() {
            writer.oracle(&oracle)?;
        }

        let setup = Setup {
            number: trial.number,
            plan: trial.plan,
            promises: trial.experiment.promises(trial.plan),
            platform,
            loaded_layers: tally_platform_config::layers_in_use(trial.experiment),
            shadow_policies: &[],
            tag: trial.tag(),
            is_interrupted: &|| self.interrupt.is_set(),
            watch: self.watch,
            costs: calibration
                .as_ref()
                .map_or(self.costs, |calibration| calibration.costs.apply_to(self.costs)),
            calibration: calibration.as_ref(),
            on_event_line: None,
        };
        // `with_progress` takes an `FnMut`, which can move `setup` and `writer` only out of options.
        // The error is a placeholder that remains only if the closure is never called.
        let mut result = Err(TrialError::Panicked("the simulation"));
        let mut writer = Some(writer);
        let mut setup = Some(setup);
        trial.runner.with_progress(&mut |progress| {
            if let (Some(setup), Some(writer)) = (setup.take(), writer.take()) {
                result = run_trial(setup, writer, progress);
            }
        });
        let (faults, facts) = result?;
        trial.step(&facts.summary_line());
        Ok(TrialResult {
            faults,
            ran_dry: facts.ran_dry,
            ..TrialResult::default()
        })
    }
}
