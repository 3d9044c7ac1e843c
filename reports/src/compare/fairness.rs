//! Which settings must be equal in a comparison, which may differ, and which did.
//!
//! Comparing arms is unfair if, for example, their faults differ. Each run's `resolved.json` is flattened into paths
//! and values, such as `phases.drain` and `9 s`. It is walked as plain JSON so that every setting is compared,
//! including those of plug-ins and of other releases.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use crate::arm::{Arm, ComparedRun};
use crate::comparison::Differing;
use crate::plugin::{Plugins, Subject};

/// The name under which a run's target appears among the facts of its environment.
pub(super) const TARGET_FACT: &str = "target";

/// Settings that must be equal on all arms, by their path in `resolved.json`. The workload is compared by its fingerprint.
const MUST_BE_EQUAL: [&str; 2] = ["phases", "faults"];
/// Settings that say nothing about the system under test.
const IGNORED: [&str; 7] = [
    "name",
    "title",
    "seed",
    "trials",
    "loads",
    "expectations",
    "compare",
];

/// Why arms are not compared.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("these runs cannot be compared: {}", .problems.join("; "))]
pub struct NotComparable {
    /// Every reason, each with the field and its values.
    pub problems: Vec<String>,
}

/// Returns the settings that differ between arms and are allowed to. Each arm is given as its label and the settings
/// (`resolved.json`) of its runs.
///
/// # Errors
/// Every field that must be equal and is not.
pub fn check_comparable(
    arms: &[(&str, Vec<&Value>)],
    plugins: Plugins<'_>,
) -> Result<Vec<Differing>, NotComparable> {
    let leaves = |settings: &&Value| normalized_leaves(settings, None, plugins);
    let per_arm = arms
        .iter()
        .map(|(label, runs)| (*label, group_by_path(runs.iter().map(leaves))));
    allowed_differences(per_arm, plugins)
}

/// Like [`check_comparable`], for stored runs.
pub(super) fn differing_settings(
    arms: &[Arm],
    plugins: Plugins<'_>,
) -> Result<Vec<Differing>, NotComparable> {
    let per_arm = arms.iter().map(|arm| {
        let runs = arm
            .runs
            .iter()
            .map(|run| normalized_leaves(&run.settings, Some(arm), plugins));
        (arm.label.as_str(), group_by_path(runs))
    });
    allowed_differences(per_arm, plugins)
}

fn normalized_leaves(settings: &Value, arm: Option<&Arm>, plugins: Plugins<'_>) -> Vec<(String, String)> {
    let mut settings = settings.clone();
    for plugin in plugins {
        plugin.normalize_settings(&mut settings, arm);
    }
    flatten(&settings)
}

/// Every value that the runs of an arm have, by path.
type ValuesByPath = BTreeMap<String, BTreeSet<String>>;

fn allowed_differences<'a>(
    arms: impl Iterator<Item = (&'a str, ValuesByPath)>,
    plugins: Plugins<'_>,
) -> Result<Vec<Differing>, NotComparable> {
    let (labels, per_arm): (Vec<&str>, Vec<ValuesByPath>) = arms.unzip();
    let with_plugin_paths =
        |built_in: &[&'static str], paths_of: fn(&Subject) -> &'static [&'static str]| -> Vec<&str> {
            let added = plugins.iter().flat_map(|plugin| paths_of(plugin.subject()));
            built_in.iter().chain(added).copied().collect()
        };
    let must_be_equal = with_plugin_paths(&MUST_BE_EQUAL, |subject| subject.shared_settings);
    let may_vary = with_plugin_paths(&[], |subject| subject.varying_settings);
    let ignored = with_plugin_paths(&IGNORED, |subject| subject.ignored_settings);
    let (mut differing, mut problems) = (Vec::new(), Vec::new());
    for setting in differences(&per_arm) {
        // Arms may differ in the role that a fault hits: that compares the cost of losing a leader with that of losing a worker.
        // Its path is `faults.<index>.role`.
        let is_fault_role = setting
            .name
            .strip_prefix("faults.")
            .is_some_and(|rest| rest.split('.').skip(1).eq(["role"]));
        if is_under(&setting.name, &must_be_equal) && !is_under(&setting.name, &may_vary) && !is_fault_role {
            let named = labels.iter().zip(&setting.values);
            let values: Vec<String> = named
                .map(|(label, value)| format!("{value} on {label}"))
                .collect();
            problems.push(format!("`{}` differs: {}", setting.name, values.join(", ")));
        } else if !is_under(&setting.name, &ignored) {
            differing.push(setting);
        }
    }
    if problems.is_empty() {
        Ok(differing)
    } else {
        Err(NotComparable { problems })
    }
}

pub(super) fn differing_environment(arms: &[Arm]) -> Vec<Differing> {
    let facts = |run: &ComparedRun| {
        let mut facts = flatten(&serde_json::to_value(&run.environment).unwrap_or_default());
        // The load average differs between any two runs.
        facts.retain(|(name, _)| !name.starts_with("load_") && name != "schema_version");
        facts.push((TARGET_FACT.to_owned(), run.target.clone()));
        facts
    };
    let per_arm: Vec<_> = arms
        .iter()
        .map(|arm| group_by_path(arm.runs.iter().map(facts)))
        .collect();
    differences(&per_arm)
}

/// Whether the path `name` is one of `prefixes`, or lies below one.
fn is_under(name: &str, prefixes: &[&str]) -> bool {
    let below = |prefix: &&str| {
        name.strip_prefix(*prefix)
            .is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
    };
    prefixes.iter().any(below)
}

fn group_by_path(all: impl Iterator<Item = Vec<(String, String)>>) -> ValuesByPath {
    let mut gathered = ValuesByPath::new();
    for (name, value) in all.flatten() {
        gathered.entry(name).or_default().insert(value);
    }
    gathered
}

fn differences(per_arm: &[ValuesByPath]) -> Vec<Differing> {
    let names: BTreeSet<&String> = per_arm.iter().flat_map(BTreeMap::keys).collect();
    let row = |name: &String| {
        let value = |arm: &ValuesByPath| match arm.get(name) {
            Some(values) => values.iter().cloned().collect::<Vec<_>>().join(" / "),
            None => "none".to_owned(),
        };
        let values: Vec<String> = per_arm.iter().map(value).collect();
        let differs_between_arms = values.iter().any(|value| *value != values[0]);
        let differs_within_an_arm = per_arm
            .iter()
            .filter_map(|arm| arm.get(name))
            .any(|values| values.len() > 1);
        (differs_between_arms || differs_within_an_arm).then(|| Differing {
            name: name.clone(),
            values,
        })
    };
    names.into_iter().filter_map(row).collect()
}

/// Every leaf with its path; a duration is one leaf, such as `9 s`.
fn flatten(value: &Value) -> Vec<(String, String)> {
    let mut leaves = Vec::new();
    collect_leaves(value, String::new(), &mut leaves);
    leaves
}

/// Adds the leaves of `value` under the paths that users know from experiment files: programs, environment variables
/// and headers go by name, not by index.
fn collect_leaves(value: &Value, path: String, leaves: &mut Vec<(String, String)>) {
    let child_path = |key: &str| {
        if path.is_empty() {
            key.to_owned()
        } else {
            format!("{path}.{key}")
        }
    };

    match value {
        Value::Object(fields) => {
            if let Some(nanos) = duration_nanos(value) {
                leaves.push((path, crate::unit::nanos(nanos)));
                return;
            }
            for (key, value) in fields {
                // What `resolved.json` calls `service` is `target` in an experiment file.
                let key = if path.is_empty() && key == "service" {
                    "target"
                } else {
                    key
                };
                collect_leaves(value, child_path(key), leaves);
            }
        }
        Value::Array(programs) if path == "target.programs" => {
            for program in programs {
                let program_path = match program["name"].as_str() {
                    Some("service") | None => "target".to_owned(),
                    Some(name) => format!("program.{name}"),
                };
                collect_leaves(program, program_path, leaves);
            }
        }
        Value::Array(pairs) if path.ends_with(".environment") || path == "target.headers" => {
            for pair in pairs {
                let name = pair[0].as_str().unwrap_or_default();
                collect_leaves(&pair[1], child_path(name), leaves);
            }
        }
        Value::Array(items) => {
            for (index, value) in items.iter().enumerate() {
                collect_leaves(value, child_path(&index.to_string()), leaves);
            }
        }
        Value::Null => {}
        Value::String(text) => leaves.push((path, text.clone())),
        other => leaves.push((path, other.to_string())),
    }
}

/// A `std::time::Duration` as serde writes it, in nanoseconds.
fn duration_nanos(value: &Value) -> Option<u64> {
    let fields = value.as_object().filter(|fields| fields.len() == 2)?;
    let secs = fields.get("secs")?.as_u64()?;
    let nanos = fields.get("nanos")?.as_u64()?;
    secs.checked_mul(1_000_000_000)?.checked_add(nanos)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_setting_differs_only_if_runs_have_different_values() {
        let [division, sum] = ["a / b", "a + b"].map(|text| json!({ "faults": [{ "command": text }] }));
        let equal = [("old", vec![&division]), ("new", vec![&division])];
        assert_eq!(check_comparable(&equal, &[]), Ok(Vec::new()));

        let mixed = [("old", vec![&division, &sum]), ("new", vec![&division, &sum])];
        assert!(check_comparable(&mixed, &[]).is_err());
    }
}
