//! The extension points of the experiment file format.
//!
//! Other crates register kinds of fault, protocols and at most one plug-in in a [`Format`], which the parser is then
//! given.

use std::fmt::Debug;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tally_core::KindInfo;

use crate::diagnose::Diagnostics;
use crate::fault_family::{self, FaultEntry};
use crate::fault_target::FaultTarget;
use crate::keys::{Addition, Reader, Word};
use crate::schedule::Payload;
use crate::scheme::{Environment, Scheme};
use crate::{ClosedLoad, ComposeReader, Experiment, Extension, Load, Metric, Service};
use tally_base::Cause;

/// Why a stored experiment is not one of this format.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    /// The fault of this name is of a kind that this build lacks.
    #[error("the fault `{0}` is of an unknown kind")]
    UnknownFault(String),
    /// The plug-in cannot read its part.
    #[error(transparent)]
    Plugin(Cause),
}

/// The experiment files that a build of Tally understands. The default has no kinds of fault and no plug-in, so every
/// file needs a `[target]`.
#[derive(Clone, Debug, Default)]
pub struct Format {
    /// The plug-in that reads files without `[target]`.
    pub(crate) plugin: Option<&'static dyn Plugin>,
    /// Keys that other crates add.
    pub(crate) additions: Vec<Addition>,
    /// The protocols outside the HTTP family.
    pub(crate) schemes: Vec<Scheme>,
    /// The variables that `url` may name.
    pub(crate) environment: Option<Environment>,
    /// The reader of Compose files, and the directory that their paths are relative to.
    pub(crate) compose: Option<(ComposeReader, PathBuf)>,
    pub(crate) faults: Vec<FaultEntry>,
}

impl Format {
    /// Allows these protocols in `[target]`.
    pub fn with_schemes(self, schemes: Vec<Scheme>) -> Self {
        Self { schemes, ..self }
    }

    /// Lets the `url` of a database come from the environment. It decides how the file is read, so it cannot wait for the run.
    pub fn with_environment(self, lookup: Environment) -> Self {
        Self {
            environment: Some(lookup),
            ..self
        }
    }

    /// Allows `compose` in an experiment in `folder`. That file decides which nodes there are, so it cannot wait for the run.
    pub fn with_compose(self, read: ComposeReader, folder: &Path) -> Self {
        Self {
            compose: Some((read, folder.to_owned())),
            ..self
        }
    }

    /// Adds kinds of fault and their keys.
    pub fn with_faults(mut self, families: &[FaultEntry]) -> Self {
        self.faults.extend(families);
        self.additions.extend(fault_family::additions(&self.faults));
        self
    }

    /// Every kind of fault.
    pub fn fault_kinds(&self) -> impl Iterator<Item = KindInfo> + Clone {
        self.faults.iter().flat_map(|family| family.kinds).copied()
    }

    /// The target of faults: `service`, or the plug-in's system if there is none.
    pub(crate) fn fault_target<'a>(&self, service: Option<&'a Service>) -> Option<&'a dyn FaultTarget> {
        match service {
            Some(service) => Some(service.fault_target()),
            None => Some(self.plugin?.fault_target()),
        }
    }

    /// Adds a plug-in with its keys and its kinds of fault.
    pub fn with_plugin(mut self, plugin: &'static dyn Plugin) -> Self {
        self.additions.extend(plugin.keys());
        self.plugin = Some(plugin);
        self.with_faults(plugin.fault_kinds())
    }

    /// See [`Plugin::pitfalls`].
    pub fn plugin_pitfalls(&self, experiment: &Experiment) -> Vec<String> {
        self.plugin
            .map_or_else(Vec::new, |plugin| plugin.pitfalls(experiment))
    }

    /// The metrics that expectations can use, in the order of the manual.
    pub fn metrics(&self) -> Vec<Metric> {
        Metric::all(self.plugin.map_or(&[], |plugin| plugin.metrics()))
    }

    /// The names and texts of the templates for `tally init`, simplest first. Each is a valid experiment.
    pub fn templates(&self) -> Vec<(&'static str, &'static str)> {
        let mut templates = vec![("service", include_str!("../templates/service.toml"))];
        templates.extend(self.plugin.iter().flat_map(|plugin| plugin.templates()));
        templates
    }

    /// The same experiment with another seed.
    pub fn with_seed(&self, experiment: &Experiment, seed: u64) -> Experiment {
        let mut reseeded = Experiment {
            seed,
            ..experiment.clone()
        };
        if let Some(plugin) = self.plugin {
            plugin.derive_settings(&mut reseeded);
        }
        reseeded
    }

    /// Prepares an experiment that was read from JSON for a run: restores the actions of its faults, and checks the plug-in's fields.
    ///
    /// # Errors
    /// If they cannot be decoded.
    pub fn restore(&self, experiment: &mut Experiment) -> Result<(), RestoreError> {
        for fault in &mut experiment.faults {
            let kind = self
                .faults
                .iter()
                .find_map(|family| (family.restore)(fault.kind.stored()));
            fault.kind = kind.ok_or_else(|| RestoreError::UnknownFault(fault.name.clone()))?;
        }
        self.plugin.map_or(Ok(()), |plugin| {
            plugin.check_stored(experiment).map_err(RestoreError::Plugin)
        })
    }
}

/// A system that Tally can test in place of a user's service: its keys, its requests and its explanations.
pub trait Plugin: Debug + Sync {
    /// The name of its top-level table, which is also what messages call it.
    fn name(&self) -> &'static str;

    /// The keys that it adds to the tables of the file.
    fn keys(&self) -> Vec<Addition>;

    /// The metrics that it adds.
    fn metrics(&self) -> &'static [Metric];

    /// Its own kinds of fault.
    fn fault_kinds(&self) -> &'static [FaultEntry];

    /// Its system as a target of faults.
    fn fault_target(&self) -> &'static dyn FaultTarget;

    /// Reads its top-level keys. For a service, it refuses them and returns its defaults.
    fn read_target(&self, file: &Reader, is_service: bool, diagnostics: &mut Diagnostics) -> Extension;

    /// How long its system may take to respond to an HTTP request. None if it serves none with these `settings`, so that
    /// no load may have a `request`.
    fn http_timeout(&self, _settings: &Extension) -> Option<Duration> {
        None
    }

    /// Reads its keys of a `[[load]]`. For a load of requests (`is_service`), it refuses them and returns its defaults.
    fn read_load(&self, load: &Reader, is_service: bool, diagnostics: &mut Diagnostics) -> Option<Extension>;

    /// Updates the settings that follow from the rest of the experiment, such as its seed.
    fn derive_settings(&self, experiment: &mut Experiment);

    /// Checks an experiment on its system as a whole. `loads` and `faults` are the tables they were read from.
    fn validate(
        &self,
        experiment: &Experiment,
        phases: &Reader,
        loads: &[Reader],
        faults: &[Reader],
        diagnostics: &mut Diagnostics,
    );

    /// Checks its fields of an experiment that was read from JSON.
    ///
    /// # Errors
    /// If its fields cannot be decoded.
    fn check_stored(&self, experiment: &Experiment) -> Result<(), Cause>;

    /// Returns a generator for an open-loop load, which is called with the due time of each request in order.
    fn payloads(&self, experiment: &Experiment, load: &Load) -> Box<dyn FnMut(u64) -> Payload>;

    /// The endless requests of one user of a closed-loop load.
    fn user_payloads(&self, load: &ClosedLoad, user: u32) -> Box<dyn Iterator<Item = Payload>>;

    /// Warnings about what is valid in its keys, but may not do what the author expects.
    fn pitfalls(&self, _experiment: &Experiment) -> Vec<String> {
        Vec::new()
    }

    /// Describes an experiment on its system.
    fn explain(&self, experiment: &Experiment) -> Explanation;

    /// Headings in `tally explain` for the values of its keys, by the path of the key.
    fn topics(&self) -> &'static [(&'static str, &'static str)];

    /// Its error codes.
    fn codes(&self) -> Vec<Word>;

    /// The names and texts of its templates.
    fn templates(&self) -> &'static [(&'static str, &'static str)];
}

/// The parts of an experiment's explanation that depend on its target.
#[derive(Debug, Default)]
pub struct Explanation {
    /// The section about the target, with its heading.
    pub target_section: String,
    /// What each load sends.
    pub loads: Vec<String>,
    /// The maximum number of requests of a closed-loop load.
    pub max_closed_requests: u64,
    /// What would make a run on this target inconclusive.
    pub inconclusive_reasons: Vec<String>,
}
