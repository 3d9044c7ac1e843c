//! An experiment, with its target, its phases and its safety limits.

use std::time::Duration;

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::value::RawValue;
use tally_workloads::Rate;

use crate::keys::{DAY, Kind, defaults};
use crate::{Compare, Expectation, Extension, Fault, Load, Service, keys};

/// An experiment: a target, loads, faults and expectations.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct Experiment {
    /// `[A-Za-z0-9][A-Za-z0-9-]{0,39}`, not `latest` or `comparisons`; it names a directory.
    pub name: String,
    /// The display title; the name if none was given.
    pub title: String,
    /// The seed of everything random.
    pub seed: u64,
    /// How long each phase lasts.
    pub phases: Phases,
    /// The number of trials; at least 1.
    pub trials: u32,
    /// What is tested.
    #[serde(flatten)]
    pub target: Target,
    /// The loads; there is at least one. Those of [`Experiment::requested_service`] come first.
    pub loads: Vec<Load>,
    /// The faults, in the order of the file.
    pub faults: Vec<Fault>,
    /// The expectations, in the order of the file.
    pub expectations: Vec<Expectation>,
    /// The variants (arms) to compare, if the experiment is a comparison.
    pub compare: Option<Compare>,
    /// The safety limits.
    pub safety: Safety,
}

impl Serialize for Experiment {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        // With `remote = "Self"`, the derived code is an inherent function of the same name.
        Self::serialize(self, serializer)
    }
}

/// Supports only JSON. The derived code is large and generic, so every crate that reads an experiment would compile it
/// again. Passing the raw JSON text to a non-generic function compiles it only once, in this crate.
impl<'de> Deserialize<'de> for Experiment {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let json = Box::<RawValue>::deserialize(deserializer)?;
        decode_experiment(json.get()).map_err(serde::de::Error::custom)
    }
}

fn decode_experiment(json: &str) -> serde_json::Result<Experiment> {
    Experiment::deserialize(&mut serde_json::Deserializer::from_str(json))
}

/// The system under test.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(from = "StoredTarget", into = "StoredTarget")]
pub enum Target {
    /// A user's service. The extension has no effect; it holds the plug-in's fields, which `resolved.json` always has.
    Service(Box<Service>, Extension),
    /// The plug-in's own system, with the settings that the plug-in read.
    Plugin(Extension),
    /// The same, if some loads send it HTTP requests. They are described like those to a service without a URL.
    PluginOverHttp(Box<Service>, Extension),
}

/// A target in `resolved.json`.
#[derive(Serialize, Deserialize)]
struct StoredTarget {
    #[serde(flatten)]
    extension: Extension,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    service: Option<Box<Service>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    http: Option<Box<Service>>,
}

impl From<StoredTarget> for Target {
    fn from(stored: StoredTarget) -> Self {
        match (stored.service, stored.http) {
            (Some(service), _) => Self::Service(service, stored.extension),
            (None, Some(http)) => Self::PluginOverHttp(http, stored.extension),
            (None, None) => Self::Plugin(stored.extension),
        }
    }
}

impl From<Target> for StoredTarget {
    fn from(target: Target) -> Self {
        let (service, http, extension) = match target {
            Target::Service(service, extension) => (Some(service), None, extension),
            Target::Plugin(extension) => (None, None, extension),
            Target::PluginOverHttp(http, extension) => (None, Some(http), extension),
        };
        Self {
            extension,
            service,
            http,
        }
    }
}

impl Experiment {
    /// The service, if the target is one.
    pub fn service(&self) -> Option<&Service> {
        match &self.target {
            Target::Service(service, _) => Some(service),
            Target::Plugin(_) | Target::PluginOverHttp(..) => None,
        }
    }

    /// See [`Experiment::service`].
    pub fn service_mut(&mut self) -> Option<&mut Service> {
        match &mut self.target {
            Target::Service(service, _) => Some(service),
            Target::Plugin(_) | Target::PluginOverHttp(..) => None,
        }
    }

    /// What loads send `request`s to: the user's service, or the HTTP interface of the plug-in's system.
    pub fn requested_service(&self) -> Option<&Service> {
        match &self.target {
            Target::Service(service, _) | Target::PluginOverHttp(service, _) => Some(service),
            Target::Plugin(_) => None,
        }
    }

    /// See [`Experiment::requested_service`].
    pub fn requested_service_mut(&mut self) -> Option<&mut Service> {
        match &mut self.target {
            Target::Service(service, _) | Target::PluginOverHttp(service, _) => Some(service),
            Target::Plugin(_) => None,
        }
    }

    /// The HTTP requests to the plug-in's system, if any load sends some.
    pub fn plugin_requests(&self) -> Option<&Service> {
        match &self.target {
            Target::PluginOverHttp(service, _) => Some(service),
            Target::Service(..) | Target::Plugin(_) => None,
        }
    }

    /// The plug-in's settings.
    pub const fn extension(&self) -> &Extension {
        let (Target::Service(_, extension)
        | Target::Plugin(extension)
        | Target::PluginOverHttp(_, extension)) = &self.target;
        extension
    }

    /// See [`Experiment::extension`].
    pub const fn extension_mut(&mut self) -> &mut Extension {
        let (Target::Service(_, extension)
        | Target::Plugin(extension)
        | Target::PluginOverHttp(_, extension)) = &mut self.target;
        extension
    }
}

keys! {
    /// The three consecutive phases of a trial.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
    pub struct Phases in "`phases`" {
        /// Load without faults; not measured.
        warmup: Duration = Kind::duration(0, DAY), default "0s";
        /// Load with faults; measured.
        measure: Duration = Kind::duration(100, DAY);
        /// Time for outstanding responses; no new requests are sent.
        drain: Duration = Kind::duration(0, DAY), default "10s";
    }

    /// The safety limits of an experiment.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
    pub struct Safety in "[safety]" {
        /// The maximum duration of a fault.
        max_fault: Duration = Kind::duration(1, DAY), default "60s";
        /// The maximum request rate to your service, counting all loads, retries, redirects and the read-back.
        #[serde(default = "default_max_rate")]
        max_rate: Rate, default "20000/s";
    }
}

impl Phases {
    /// The length of all three phases together.
    pub fn total(&self) -> Duration {
        self.warmup
            .saturating_add(self.measure)
            .saturating_add(self.drain)
    }
}

fn default_max_rate() -> Rate {
    defaults::<Safety>().max_rate
}
