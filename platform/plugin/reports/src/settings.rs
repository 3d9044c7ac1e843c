//! A typed view of a run's `resolved.json`, the stored experiment with all its settings.
//!
//! The file may come from an older release, so each field is decoded on its own: a missing or unreadable field is empty
//! and does not affect the others. The tests read real experiments, so renaming a key makes them fail.

use std::time::Duration;

use serde::de::{DeserializeOwned, IgnoredAny};
use serde::{Deserialize, Deserializer};
use serde_json::Value;
use tally_model::{Layer, PlatformConfig, Protocol};

/// `threshold`, `fixed-4`: the name that experiment files use for a scaler in `resolved.json`.
pub fn scaler_name(value: &Value) -> String {
    match value {
        Value::String(name) => name.clone(),
        // A scaler with a parameter is stored as `{"fixed": 4}`.
        Value::Object(fields) => match fields.iter().next() {
            Some((name, Value::Number(number))) => format!("{name}-{number}"),
            Some((name, _)) => name.clone(),
            None => "unknown".into(),
        },
        _ => "unknown".into(),
    }
}

/// The settings that the platform's reports read.
#[derive(Debug)]
pub(crate) struct StoredSettings {
    /// Whether the run tested a user's service. The platform's settings are stored even then, but have no effect.
    pub(crate) is_service: bool,
    /// The planned faults, in the order of the experiment file.
    pub(crate) fault_names: Vec<String>,
    /// When the first load that is a burst rises and falls, from the start of the measure phase.
    pub(crate) burst: Option<[Duration; 2]>,
    /// The name of the scaling policy: `threshold`, `fixed-4`.
    pub(crate) scaler: String,
    pub(crate) protocol: Option<Protocol>,
    /// Replicas per worker set.
    pub(crate) replicas: Option<u64>,
    /// Indexed by [`Layer::index`].
    service_times: Vec<Option<ServiceTime>>,
    platform: Value,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct StoredExperiment {
    service: Option<IgnoredAny>,
    #[serde(deserialize_with = "or_default")]
    faults: Vec<PlannedFault>,
    #[serde(deserialize_with = "or_default")]
    loads: Vec<PlannedLoad>,
    /// Kept whole, because settings that this release does not know are compared too.
    platform: Value,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct StoredPlatform {
    /// May be a scaler that this release no longer has; see [`scaler_name`].
    scaler: Value,
    #[serde(deserialize_with = "or_default")]
    protocol: Option<String>,
    #[serde(deserialize_with = "or_default")]
    replicas: Option<u64>,
    #[serde(deserialize_with = "or_default")]
    work: Vec<Option<ServiceTime>>,
}

#[derive(Debug, Deserialize)]
struct PlannedFault {
    name: String,
}

#[derive(Debug, Deserialize)]
struct PlannedLoad {
    pattern: PlannedPattern,
}

#[derive(Debug, Deserialize)]
#[serde(tag = "pattern", rename_all = "lowercase")]
enum PlannedPattern {
    Burst {
        at: Duration,
        length: Duration,
    },
    #[serde(other)]
    Other,
}

#[derive(Debug, Deserialize)]
struct ServiceTime {
    mean: Duration,
}

/// Decodes a field, or returns its default if it is stored in a form that this release cannot read.
fn or_default<'de, D: Deserializer<'de>, T: DeserializeOwned + Default>(field: D) -> Result<T, D::Error> {
    Ok(T::deserialize(Value::deserialize(field)?).unwrap_or_default())
}

impl StoredSettings {
    pub(crate) fn decode(resolved: &Value) -> Self {
        let experiment = StoredExperiment::deserialize(resolved).unwrap_or_default();
        let platform = StoredPlatform::deserialize(&experiment.platform).unwrap_or_default();
        Self {
            is_service: experiment.service.is_some(),
            fault_names: experiment.faults.into_iter().map(|fault| fault.name).collect(),
            burst: experiment.loads.iter().find_map(|load| match load.pattern {
                PlannedPattern::Burst { at, length } => Some([at, at.saturating_add(length)]),
                PlannedPattern::Other => None,
            }),
            scaler: scaler_name(&platform.scaler),
            protocol: platform.protocol.as_deref().and_then(Protocol::from_name),
            replicas: platform.replicas,
            service_times: platform.work,
            platform: experiment.platform,
        }
    }

    /// The mean simulated service time of a layer's operation, if it has one.
    pub(crate) fn mean_service_time(&self, layer: Layer) -> Option<Duration> {
        Some(self.service_times.get(layer.index())?.as_ref()?.mean)
    }

    /// The whole configuration of the platform; none if this release cannot decode it.
    pub(crate) fn platform_config(&self) -> Option<PlatformConfig> {
        PlatformConfig::deserialize(&self.platform).ok()
    }

    /// Whether all settings of the platform are equal, including those that this release does not know.
    pub(crate) fn has_same_platform(&self, other: &Self) -> bool {
        self.platform == other.platform
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use tally_reports::{Sections as _, check_comparable};

    use super::*;
    use crate::Platform;

    fn resolve(tables: &str) -> Value {
        let text =
            format!("version = 1\nname = 'x'\nphases = {{ measure = '20s', drain = '40s' }}\n{tables}");
        serde_json::to_value(tally_config::parse(&text, tally_platform_config::format()).unwrap()).unwrap()
    }

    #[test]
    fn every_field_is_found_in_a_real_experiment() {
        let mut resolved = resolve(
            "[platform]\nprotocol = 'pbft'\nreplicas = 4\nscaler = 'fixed-2'\nwork = { mean = '5ms' }\n\
             [[load]]\nname = 'a'\nrate = '50/s'\nexpr = { kind = 'flat' }\n\
             [[fault]]\nname = 'crash'\nkind = 'kill'\nrole = 'worker'\nat = '5s'\nfor = '5s'\n",
        );
        let settings = StoredSettings::decode(&resolved);
        assert!(!settings.is_service);
        assert_eq!(settings.fault_names, ["crash"]);
        assert_eq!(settings.scaler, "fixed-2");
        assert_eq!(settings.protocol, Some(Protocol::Pbft));
        assert_eq!(settings.replicas, Some(4));
        assert_eq!(
            settings.mean_service_time(Layer::Add),
            Some(Duration::from_millis(5))
        );
        assert_eq!(settings.platform_config().unwrap().protocol, Protocol::Pbft);

        // The fairness check names settings by path. `functions` is stored only if there are any.
        Platform.normalize_settings(&mut resolved, None);
        let subject = Platform.subject();
        let paths = [
            subject.shared_settings,
            subject.varying_settings,
            subject.ignored_settings,
        ]
        .concat();
        for path in paths.into_iter().filter(|path| *path != "platform.functions") {
            let pointer = format!("/{}", path.replace('.', "/"));
            assert!(resolved.pointer(&pointer).is_some(), "{path}");
        }
    }

    #[test]
    fn the_settings_of_a_real_service_are_recognized() {
        let [old, new] = ["1", "2"].map(|value| {
            resolve(&format!(
                "[target]\ncommand = ['./orders', '{{{{ port }}}}']\nenvironment = {{ WORK = '{value}' }}\n\
                 [[load]]\nname = 'a'\nrate = '50/s'\nrequest = 'GET /'\n"
            ))
        });
        assert!(StoredSettings::decode(&old).is_service);

        let differing = check_comparable(&[("old", vec![&old]), ("new", vec![&new])], &[]).unwrap();
        assert!(
            differing
                .iter()
                .any(|setting| setting.name == "target.environment.WORK"),
            "{differing:?}"
        );
    }

    #[test]
    fn an_unreadable_field_does_not_hide_the_others() {
        let resolved = json!({ "platform": { "scaler": "retired", "replicas": 7, "work": 1 } });
        let settings = StoredSettings::decode(&resolved);
        assert_eq!(settings.scaler, "retired");
        assert_eq!(settings.replicas, Some(7));
        assert_eq!(settings.mean_service_time(Layer::Add), None);
    }
}
