//! How and where an experiment runs.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use tally_agents::Agents;
use tally_config::{Experiment, Footprint};

use super::launcher::Launcher;

/// The options of a run that are not in the experiment file.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Where runs are recorded.
    pub runs_dir: PathBuf,
    /// The command line, for the record.
    pub command: Vec<String>,
    /// The flags of the command line that change the experiment file.
    pub changes: Vec<String>,
    /// Keep the programs' data directories even after a pass.
    pub keep_data: bool,
    /// Serves the figures of the running trial.
    pub metrics: Option<crate::metrics::Exporter>,
    /// The load agents; `None` if this process sends the load itself.
    pub agents: Option<Agents>,
    /// Launches the experiments that have a `[target]`.
    pub service_launcher: &'static dyn Launcher,
    /// Launches the experiments of a plug-in.
    pub plugin_launcher: Option<Arc<dyn Launcher>>,
}

impl Settings {
    /// Default settings, with runs recorded under `runs_dir` and the command line of this process.
    pub fn new(runs_dir: &Path, services: &'static dyn Launcher) -> Self {
        Self {
            runs_dir: runs_dir.to_owned(),
            command: std::env::args_os()
                .map(|word| word.to_string_lossy().into_owned())
                .collect(),
            changes: Vec::new(),
            keep_data: false,
            metrics: None,
            agents: None,
            service_launcher: services,
            plugin_launcher: None,
        }
    }

    /// Everything that a run of `experiment` touches and that does not belong to Tally.
    pub fn footprint(&self, experiment: &Experiment) -> Footprint {
        let mut footprint = Footprint::of(experiment, self.agents.is_some_and(|agents| agents.in_cluster));
        footprint.extend(self.launcher(experiment).touches(experiment));
        footprint
    }

    pub(crate) fn launcher(&self, experiment: &Experiment) -> &dyn Launcher {
        match &self.plugin_launcher {
            Some(plugin) if experiment.service().is_none() => plugin.as_ref(),
            _ => self.service_launcher,
        }
    }
}
