//! What this build of Tally is made of.

use std::sync::OnceLock;

/// What plug-ins add to the harness.
#[derive(Debug, Default)]
pub struct Registry {
    /// The checkers, and the plug-ins of the history.
    pub history: tally_checkers::Registry,
    /// The tables and keys of experiment files.
    pub format: tally_config::Format,
    /// The plug-ins of reports.
    pub reports: Vec<&'static dyn tally_reports::Sections>,
    /// Checks the files that an experiment names for a plug-in's system.
    pub check_files: Option<fn(&tally_config::Experiment) -> Result<(), tally_base::Cause>>,
}

static REGISTRY: OnceLock<Registry> = OnceLock::new();

impl Registry {
    /// The default options of reports, with these plug-ins.
    pub fn report_options(&self) -> tally_reports::Options<'_> {
        tally_reports::Options::new(&self.reports)
    }

    /// Makes this the registry of the process. Only the first call has an effect.
    pub fn install(self) {
        let _ = REGISTRY.set(self);
    }
}

/// The registry of this process; one without plug-ins if none was installed.
pub fn registry() -> &'static Registry {
    REGISTRY.get_or_init(Registry::default)
}
