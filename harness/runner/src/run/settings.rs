//! How and where an experiment is played.

use std::path::{Path, PathBuf};

use tally_agents::Agents;
use tally_config::Experiment;
use tally_platform_target::Target;
use tally_platform_target::deploy::{Arm, ClusterTarget};
use tally_simulated::Costs;

/// How to run.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Where runs are recorded.
    pub runs_dir: PathBuf,
    /// The command line, for the record.
    pub command: Vec<String>,
    /// The flags of the command line that change the experiment file.
    pub changes: Vec<String>,
    /// Use the platform that `up` started.
    pub attach: bool,
    /// Keep the programs' data directories even after a pass.
    pub keep_data: bool,
    /// Where it runs.
    pub target: Target,
    /// The load agents; none if this process sends.
    pub agents: Option<Agents>,
    /// What things cost in virtual time.
    pub costs: Costs,
    /// The cluster of `kind` and `kube`, and the objects that make the workers there.
    pub cluster: Option<(ClusterTarget, Arm)>,
}

impl Settings {
    /// Settings for a run on this machine, recorded under `runs_dir`, with the command line of this process.
    pub fn new(runs_dir: &Path) -> Self {
        Self {
            runs_dir: runs_dir.to_owned(),
            command: std::env::args_os()
                .map(|word| word.to_string_lossy().into_owned())
                .collect(),
            changes: Vec::new(),
            attach: false,
            keep_data: false,
            target: Target::Local,
            agents: None,
            costs: Costs::default(),
            cluster: None,
        }
    }

    /// Where an experiment runs, for its record; a workload always runs on its cluster.
    pub(super) fn target_of(&self, experiment: &Experiment) -> &'static str {
        let service = experiment.service.as_ref();
        let is_workload = service.is_some_and(|service| service.workload.is_some());
        if is_workload { Target::Kube } else { self.target }.name()
    }
}
