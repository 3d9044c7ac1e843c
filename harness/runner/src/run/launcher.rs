//! The interface through which the runner starts a target, so that it depends on no particular kind of target.

use std::fmt::Debug;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tally_base::Cause;
use tally_config::{Experiment, Plan, Service, Touch};
use tally_trial::{AgentHosts, System, Trial, TrialError};

use super::interrupt::Interrupt;
use super::watch::Watch;

/// Provides the targets of one kind of experiment. The commands supply the launcher for services, and each
/// plug-in supplies its own.
pub trait Launcher: Debug + Send + Sync {
    /// Where the experiment runs, as its record says: `local`, `kube`.
    fn location(&self, experiment: &Experiment) -> &'static str;

    /// Refuses an experiment before its run folder is created.
    ///
    /// # Errors
    /// Why it cannot run here.
    fn check(&self, _experiment: &Experiment) -> Result<(), TrialError> {
        Ok(())
    }

    /// Checks an experiment against the files that it names, without starting anything.
    ///
    /// # Errors
    /// What is wrong with the input, or what this machine lacks.
    fn check_inputs(&self, _experiment: &Experiment, _plan: &Plan) -> Result<(), TrialError> {
        Ok(())
    }

    /// Registers the secrets of an experiment and of what it names, before anything is stored in `runs` or shown. Returns the
    /// variables that stand for literal credentials in the stored copy of the experiment.
    fn register_secrets(&self, experiment: &Experiment, runs: &Path) -> Vec<String> {
        tally_load::register_secrets(experiment, runs)
    }

    /// Whether this file of a service may hold secrets, so that a run must keep no copy of it.
    fn may_hold_secrets(&self, _service: &Service, _file: &Path) -> bool {
        false
    }

    /// What a run touches beyond what its experiment shows.
    fn touches(&self, _experiment: &Experiment) -> Vec<Touch> {
        Vec::new()
    }

    /// The target of one trial.
    fn target<'a>(&'a self, launch: Launch<'a>) -> Box<dyn System + 'a>;

    /// Starts pods for `count` load agents, for a target that is not on a cluster itself.
    ///
    /// # Errors
    /// Why they did not start.
    fn agent_hosts(&self, _trial: &Trial<'_>, _count: u32, _limit: Duration) -> Result<AgentHosts, Cause> {
        Err("no service is tested".into())
    }

    /// The flags of `tally run` that select this launcher again.
    fn flags(&self, _experiment: &Experiment) -> Vec<String> {
        Vec::new()
    }

    /// The launcher for one arm of a comparison, if it differs.
    fn for_arm(&self, _label: &str, _is_simulated: bool) -> Option<Arc<dyn Launcher>> {
        None
    }
}

/// What a launcher gets for one trial.
#[derive(Clone, Copy, Debug)]
pub struct Launch<'a> {
    /// The experiment, with the seed of this trial.
    pub experiment: &'a Experiment,
    /// Whether the user has interrupted the run.
    pub interrupt: Interrupt,
    /// Evaluates `abort` and `before` expectations, for a target that keeps its own time.
    pub watch: &'a Watch<'a>,
}
