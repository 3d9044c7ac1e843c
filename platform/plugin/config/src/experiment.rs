//! The platform's settings within an experiment.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::LazyLock;

use serde::{Deserialize, Serialize};
use tally_config::{Experiment, Extension};
use tally_model::{PlatformConfig, Scaler};
use tally_request::Template;

/// The platform's fields in `resolved.json`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Settings {
    #[serde(default)]
    pub(crate) platform: PlatformConfig,
    /// The scaling policies that `tally sim` compares.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) policies: Vec<Scaler>,
    /// The path of each function's module, by function name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) functions: BTreeMap<String, PathBuf>,
    /// How those functions are deployed that the file gives as a table with a `path`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) function_options: BTreeMap<String, FunctionOptions>,
}

/// What `tally deploy` takes as flags.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct FunctionOptions {
    /// Whether the function serves HTTP. Expressions cannot call it then.
    pub http: bool,
    /// Its environment.
    pub variables: Vec<Variable>,
}

/// An environment variable of a function.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Variable {
    pub name: String,
    /// Its value, which may name variables of Tally's own environment. It is never stored, so a stored experiment has none.
    #[serde(skip)]
    pub value: Option<Template>,
}

/// The fallback to defaults hides no error: `Format::restore` has already refused settings that cannot be decoded.
fn settings(experiment: &Experiment) -> &Settings {
    static DEFAULT: LazyLock<Settings> = LazyLock::new(Settings::default);
    experiment.extension().get().unwrap_or_else(|_| &*DEFAULT)
}

/// Access to the platform's settings. For an experiment on a service they are the defaults, and have no effect.
pub trait PlatformExperiment {
    /// The configuration of the platform.
    fn platform(&self) -> &PlatformConfig;

    /// The policies that `tally sim` compares; empty if the experiment uses only its own.
    fn policies(&self) -> &[Scaler];

    /// The module of each function that the file declares.
    fn functions(&self) -> &BTreeMap<String, PathBuf>;

    /// How a function is deployed; none if the file gives only its path.
    fn function_options(&self, name: &str) -> Option<&FunctionOptions>;

    /// Whether a function is deployed for HTTP.
    fn serves_http(&self, name: &str) -> bool {
        self.function_options(name).is_some_and(|options| options.http)
    }

    /// Changes the configuration of the platform.
    fn edit_platform(&mut self, edit: impl FnOnce(&mut PlatformConfig));
}

impl PlatformExperiment for Experiment {
    fn platform(&self) -> &PlatformConfig {
        &settings(self).platform
    }

    fn policies(&self) -> &[Scaler] {
        &settings(self).policies
    }

    fn functions(&self) -> &BTreeMap<String, PathBuf> {
        &settings(self).functions
    }

    fn function_options(&self, name: &str) -> Option<&FunctionOptions> {
        settings(self).function_options.get(name)
    }

    fn edit_platform(&mut self, edit: impl FnOnce(&mut PlatformConfig)) {
        let mut settings = settings(self).clone();
        edit(&mut settings.platform);
        *self.extension_mut() = Extension::new(settings);
    }
}
