//! Checks that a running platform has the settings of the experiment, because its results are recorded under these.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use serde::Deserialize;
use serde_json::Value;
use tally_local::{State, StateFile};
use tally_model::{Operation, PlatformConfig};
use tally_trial::TrialError;

use super::gateway::Client;

/// Timeout for reading the platform's settings.
const SETTINGS_TIMEOUT: Duration = Duration::from_secs(2);

/// The platform that `tally up` started, if it has these settings.
///
/// # Errors
/// If none runs, or one with other settings.
pub fn attached(wanted: &PlatformConfig) -> Result<State, TrialError> {
    let state = StateFile::locate()
        .read()
        .map_err(|error| TrialError::Environment(error.to_string()))?;
    let state =
        state.ok_or_else(|| TrialError::Setup("no platform runs; `tally up` starts one".to_owned()))?;
    check_settings_match(state.http, wanted).map_err(TrialError::Refused)?;
    Ok(state)
}

/// The `--set` overrides that make experiments match the shared pool of a plain `tally up`. They are returned only if
/// such a platform runs, and every experiment that differs from it has the default pools and slots. `scaler` is not
/// among them: a stated one stays, and the default follows `pools`.
pub fn changes_for_shared_pool(wanted: &[&PlatformConfig]) -> Vec<(String, String)> {
    let state = StateFile::locate().read().ok().flatten();
    let Some(running) = state.and_then(|state| running_config(state.http).ok()) else {
        return Vec::new();
    };

    let pool_of = |config: &PlatformConfig| (config.pools, config.slots);
    let shared = pool_of(&PlatformConfig::shared_pool());
    let default = pool_of(&PlatformConfig::default());
    let differing: Vec<_> = wanted.iter().filter(|config| pool_of(config) != shared).collect();
    let all_can_adapt = differing.iter().all(|config| {
        pool_of(config) == default
            && [running.scaler, PlatformConfig::default().scaler].contains(&config.scaler)
    });
    if pool_of(&running) != shared || differing.is_empty() || !all_can_adapt {
        return Vec::new();
    }
    vec![
        ("platform.pools".to_owned(), running.pools.to_string()),
        ("platform.slots".to_owned(), running.slots.to_string()),
    ]
}

/// The settings in the response to `GET /v1/status`.
#[derive(Deserialize)]
struct ReportedSettings {
    config: PlatformConfig,
}

fn running_config(http: SocketAddr) -> Result<PlatformConfig, String> {
    let reply = Client::new(http, SETTINGS_TIMEOUT)
        .status()
        .map_err(|error| error.to_string())?;
    // Two steps, because only valid JSON that lacks a setting calls for a restart of the platform.
    let status: Value = serde_json::from_slice(&reply.body).map_err(|error| error.to_string())?;
    let reported: ReportedSettings = serde_json::from_value(status).map_err(|error| {
        format!(
            "the running platform does not report all of its settings ({error}): start it again with this program \
             (`tally down`, `tally up`), or leave out --attach"
        )
    })?;
    Ok(reported.config)
}

/// Refuses a platform with other settings.
///
/// # Errors
/// The settings that differ, with both values and a remedy.
fn check_settings_match(http: SocketAddr, wanted: &PlatformConfig) -> Result<(), String> {
    let differing = differences(&running_config(http)?, wanted);
    if differing.is_empty() {
        return Ok(());
    }
    Err(format!(
        "the platform that runs has other settings than the experiment:\n  {}\n  leave out --attach, and one with these settings is \
         started; or start it with `tally up EXPERIMENT`, which takes them from the file; or choose them by --set platform.NAME=VALUE",
        differing.join("\n  ")
    ))
}

/// One line per setting that differs. The seed may differ.
fn differences(running: &PlatformConfig, wanted: &PlatformConfig) -> Vec<String> {
    let (running, wanted) = (effective_settings(running), effective_settings(wanted));
    let names: BTreeSet<&String> = running.keys().chain(wanted.keys()).collect();
    let value_of = |values: &BTreeMap<String, String>, name: &String| {
        values.get(name).cloned().unwrap_or_else(|| "none".into())
    };
    let differing = names
        .into_iter()
        .filter(|name| running.get(*name) != wanted.get(*name));
    differing
        .map(|name| {
            format!(
                "{name}: {} runs, the experiment asks for {}",
                value_of(&running, name),
                value_of(&wanted, name)
            )
        })
        .collect()
}

/// Every setting that has an effect, by its name in experiment files.
fn effective_settings(config: &PlatformConfig) -> BTreeMap<String, String> {
    let effective = PlatformConfig {
        seed: 0,
        stated_timeouts: Vec::new(),
        replicas: config.replicas_per_set(),
        leader: config.leader_change(),
        ..config.clone()
    };
    // Going through the serialized form compares a new setting without a list of fields to maintain.
    let mut value = serde_json::to_value(&effective).unwrap_or_default();
    value["scaler"] = effective.scaler.to_string().into();
    // These are not serialized if they have their defaults.
    value["breakable"] = effective.breakable.into();
    value["pools"] = effective.pools.name().into();
    value["slots"] = effective.slots.into();
    // Service times are serialized as a list, but experiment files name them by operation.
    let work: serde_json::Map<String, Value> = Operation::ALL
        .iter()
        .map(|operation| {
            (
                operation.name().to_owned(),
                value["work"][operation.index()].clone(),
            )
        })
        .collect();
    value["work"] = Value::Object(work);
    let mut settings = BTreeMap::new();
    flatten_settings("", &value, &mut settings);
    settings
}

/// The key of `[platform]` for a dotted path in the serialized settings. A setting without a key is described instead.
fn name_in_experiment(path: &str) -> String {
    let parts: Vec<&str> = path.split('.').collect();
    match parts.as_slice() {
        ["corruptible"] => "support for `corrupt` faults".to_owned(),
        ["breakable"] => "support for network faults".to_owned(),
        ["function_layers"] => "functions with their own pools".to_owned(),
        ["scaling", "program"] => "the program of `scaler`".to_owned(),
        ["scaling", "interval"] => "scale_interval".to_owned(),
        ["scaling", "processors"] => "cpus".to_owned(),
        ["timing" | "bounds" | "scaling" | "limits", key @ ..] => key.join("."),
        [table @ .., "distribution"] => format!("{}.dist", table.join(".")),
        [table @ .., "processor"] => format!("{}.cpu", table.join(".")),
        _ => path.to_owned(),
    }
}

/// Adds each setting in `value` to `settings`, under its dotted name. A duration counts as one setting.
fn flatten_settings(path: &str, value: &Value, settings: &mut BTreeMap<String, String>) {
    let name = || name_in_experiment(path);
    match value {
        Value::Null => {}
        Value::Object(fields) => match serde_json::from_value::<Duration>(value.clone()) {
            Ok(duration) => {
                settings.insert(name(), format!("{duration:?}"));
            }
            Err(_) => {
                for (key, value) in fields {
                    let path = if path.is_empty() {
                        key.clone()
                    } else {
                        format!("{path}.{key}")
                    };
                    flatten_settings(&path, value, settings);
                }
            }
        },
        Value::String(text) => {
            settings.insert(name(), text.clone());
        }
        other => {
            settings.insert(name(), other.to_string());
        }
    }
}

#[cfg(test)]
mod tests {
    use tally_model::{Bounds, Dispatch, Protocol, Scaler, Work, WorkDistribution, WorkKind};

    use super::*;

    /// All settings that differ are reported at once, each with both values.
    #[test]
    fn every_setting_that_differs_is_named_with_both_values() {
        let running = PlatformConfig::default();
        assert!(differences(&running, &running).is_empty());
        let mut wanted = PlatformConfig {
            dispatch: Dispatch::Report,
            scaler: Scaler::Fixed(3),
            bounds: Bounds { min: 2, max: 8 },
            ..running.clone()
        };
        wanted.timing.task_timeout = Duration::from_millis(1500);
        wanted.scaling.objective = Duration::from_secs(1);
        wanted.limits.pending = 7;
        wanted.work[0] = Some(Work {
            kind: WorkKind::Delay,
            mean: Duration::from_millis(20),
            distribution: WorkDistribution::Fixed,
            replicas: false,
            processor: 0,
        });
        assert_eq!(
            differences(&running, &wanted),
            [
                "dispatch: event runs, the experiment asks for report",
                "min: 1 runs, the experiment asks for 2",
                "objective: 500ms runs, the experiment asks for 1s",
                "pending: 20000 runs, the experiment asks for 7",
                "scaler: threshold runs, the experiment asks for fixed-3",
                "task_timeout: 5s runs, the experiment asks for 1.5s",
                "work.add.cpu: none runs, the experiment asks for 0",
                "work.add.dist: none runs, the experiment asks for fixed",
                "work.add.kind: none runs, the experiment asks for delay",
                "work.add.mean: none runs, the experiment asks for 20ms",
                "work.add.replicas: none runs, the experiment asks for false",
            ]
        );
    }

    /// Settings without effect are not compared: the seed, and the size of sets without replicas.
    #[test]
    fn settings_without_effect_may_differ() {
        let plain = |seed, replicas| PlatformConfig {
            seed,
            replicas,
            protocol: Protocol::None,
            ..PlatformConfig::default()
        };
        assert!(differences(&plain(1, 0), &plain(7, 4)).is_empty());
        let certified = PlatformConfig::default();
        let larger = PlatformConfig {
            replicas: 7,
            ..certified.clone()
        };
        assert_eq!(
            differences(&certified, &larger),
            ["replicas: 4 runs, the experiment asks for 7"]
        );
    }

    #[test]
    fn internal_names_are_not_shown() {
        let mut wanted = PlatformConfig {
            corruptible: true,
            breakable: true,
            ..PlatformConfig::default()
        };
        wanted.scaling.processors = Some(2);
        assert_eq!(
            differences(&PlatformConfig::default(), &wanted),
            [
                "cpus: none runs, the experiment asks for 2",
                "support for `corrupt` faults: false runs, the experiment asks for true",
                "support for network faults: false runs, the experiment asks for true",
            ]
        );
    }
}
