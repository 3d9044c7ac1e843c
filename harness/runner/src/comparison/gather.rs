//! Finds stored runs and comparisons by name and sorts them into arms.

use std::collections::BTreeMap;
use std::path::Path;

use serde_json::Value;
use tally_history::{ArmTrial, ComparisonReader, RunReader};
use tally_reports::{Arm, ComparedRun};

/// A problem with one of the runs.
#[derive(Debug, thiserror::Error)]
#[error("{wanted}: {problem}")]
pub struct Missing {
    /// What was asked for.
    pub wanted: String,
    /// Why it cannot be compared.
    pub problem: String,
}

/// Stored runs, grouped into arms.
#[derive(Debug)]
pub struct Gathered {
    /// The arms, in the order in which they were named.
    pub arms: Vec<Arm>,
    /// True if all runs come from one comparison whose trials alternated.
    pub interleaved: bool,
    /// Trials of a comparison without results.
    pub left_out: Vec<Missing>,
}

/// One run, with its label if it was given one.
struct LabelledRun {
    label: Option<String>,
    run: ComparedRun,
}

/// Reads all runs and comparisons in `wanted`, each with or without `LABEL=` before it. Runs with the same label, or
/// without one and with the same settings, are trials of one arm; if all runs are the same, each is an arm.
///
/// # Errors
/// The names that are not runs with results.
pub fn gather(root: &Path, wanted: &[String]) -> Result<Gathered, Vec<Missing>> {
    let mut found = Vec::new();
    let mut problems = Vec::new();
    let mut left_out = Vec::new();
    let is_only_name = wanted.len() == 1;
    let mut interleaved = is_only_name;
    for text in wanted {
        // A `=` in an existing path does not mark a label.
        let (label, name) = match text.split_once('=') {
            Some((label, name)) if !label.is_empty() && !Path::new(text).exists() => (Some(label), name),
            _ => (None, text.as_str()),
        };
        match find(root, name, is_only_name) {
            Ok(Stored::Comparison(comparison)) => {
                // With `order = "blocked"`, pair numbers restart for each arm.
                interleaved &= comparison.record().trials.is_sorted_by_key(|trial| trial.pair);
                found.extend(runs_of_comparison(&comparison, label, &mut left_out));
            }
            Ok(Stored::Run(run)) => {
                interleaved = false;
                let label = label.map(str::to_owned);
                found.push(LabelledRun { label, run: *run });
            }
            Err(problem) => problems.push(Missing {
                wanted: text.clone(),
                problem,
            }),
        }
    }
    if problems.is_empty() {
        Ok(Gathered {
            arms: group_into_arms(found),
            interleaved,
            left_out,
        })
    } else {
        Err(problems)
    }
}

/// What a name stands for.
enum Stored {
    Comparison(Box<ComparisonReader>),
    Run(Box<ComparedRun>),
}

/// Finds one name. A single name is a comparison if there is one, because one run cannot be compared; among several it is a
/// run if there is one.
fn find(root: &Path, name: &str, is_only_name: bool) -> Result<Stored, String> {
    let open_comparison = || ComparisonReader::open(root, name).map_err(|error| error.to_string());
    if is_only_name && let Some(found) = open_comparison()? {
        return Ok(Stored::Comparison(Box::new(found)));
    }
    match read_run(root, name) {
        Ok(run) => Ok(Stored::Run(Box::new(run))),
        Err(problem) => {
            let found = open_comparison()?.ok_or(problem)?;
            Ok(Stored::Comparison(Box::new(found)))
        }
    }
}

fn read_run(root: &Path, name: &str) -> Result<ComparedRun, String> {
    let run = RunReader::open(root, name).map_err(|error| error.to_string())?;
    ComparedRun::read(&run.id(), &run, &crate::registry().reports).map_err(|error| error.to_string())
}

/// The runs of a comparison by arm; if a label is given, it is put before each arm's name.
fn runs_of_comparison(
    comparison: &ComparisonReader,
    label: Option<&str>,
    left_out: &mut Vec<Missing>,
) -> Vec<LabelledRun> {
    let mut found = Vec::new();
    let record = comparison.record();
    // In the order of the arms, not in the order in which they ran.
    for (index, arm) in record.arms.iter().enumerate() {
        let name = label.map_or_else(|| arm.label.clone(), |label| format!("{label} {}", arm.label));
        let mut trials: Vec<_> = record.trials.iter().filter(|trial| trial.arm == index).collect();
        trials.sort_by_key(|trial| trial.pair);
        for trial in trials {
            match read_trial(comparison, trial) {
                Ok(run) if !run.report.trials.is_empty() => found.push(LabelledRun {
                    label: Some(name.clone()),
                    run,
                }),
                run => left_out.push(Missing {
                    wanted: format!("{name}, trial {}", trial.pair),
                    problem: run.err().unwrap_or_else(|| "nothing was measured".to_owned()),
                }),
            }
        }
    }
    found
}

fn read_trial(comparison: &ComparisonReader, trial: &ArmTrial) -> Result<ComparedRun, String> {
    let directory = comparison
        .run_directory(trial)
        .ok_or_else(|| "it has no run directory".to_owned())?;
    let run =
        RunReader::open(&directory, &directory.display().to_string()).map_err(|error| error.to_string())?;
    let id = trial
        .run
        .as_ref()
        .map_or_else(String::new, |path| path.display().to_string());
    ComparedRun::read(&id, &run, &crate::registry().reports).map_err(|error| error.to_string())
}

/// Groups runs with the same label into one arm.
fn group_into_arms(found: Vec<LabelledRun>) -> Vec<Arm> {
    let labels = labels(&found);
    let mut arms: Vec<Arm> = Vec::new();
    for (found, label) in found.into_iter().zip(labels) {
        match arms.iter_mut().find(|arm| arm.label == label) {
            Some(arm) => arm.runs.push(found.run),
            None => arms.push(Arm {
                label,
                runs: vec![found.run],
            }),
        }
    }
    arms
}

/// The label of each run: the given one, otherwise its default name. Runs with one name but different settings are
/// numbered, as in `orders` and `orders (2)`. If no run has a label and all have the same settings, their ids are used.
fn labels(found: &[LabelledRun]) -> Vec<String> {
    let settings_keys: Vec<String> = found.iter().map(|found| settings_key(&found.run)).collect();
    let all_runs_alike = found.iter().all(|found| found.label.is_none())
        && settings_keys
            .iter()
            .all(|settings_key| *settings_key == settings_keys[0]);
    if all_runs_alike {
        return found.iter().map(|found| found.run.id.clone()).collect();
    }
    let mut keys_by_name: BTreeMap<String, Vec<&String>> = BTreeMap::new();
    let mut labels = Vec::new();
    for (found, settings_key) in found.iter().zip(&settings_keys) {
        if let Some(label) = &found.label {
            labels.push(label.clone());
            continue;
        }
        let keys_of_name = keys_by_name.entry(default_label(&found.run)).or_default();
        let variant_index = keys_of_name.iter().position(|known| *known == settings_key);
        let variant_index = variant_index.unwrap_or_else(|| {
            keys_of_name.push(settings_key);
            keys_of_name.len() - 1
        });
        labels.push(match variant_index {
            0 => default_label(&found.run),
            variant_index => format!("{} ({})", default_label(&found.run), variant_index + 1),
        });
    }
    labels
}

/// The default label of a run: the one that a plug-in gives it, or the name of its experiment.
fn default_label(run: &ComparedRun) -> String {
    let mut plugins = crate::registry().reports.iter();
    let label = plugins.find_map(|plugin| plugin.default_label(run));
    label.unwrap_or_else(|| run.report.name.clone())
}

/// The settings that make two runs trials of one arm: those of a plug-in's system without the seed, or of the service.
fn settings_key(run: &ComparedRun) -> String {
    let service = &run.settings["service"];
    if !service.is_null() {
        return format!("{} {service}", run.target);
    }

    let mut plugins = crate::registry().reports.iter();
    let system = plugins.find_map(|plugin| run.settings.get(plugin.subject().name));
    // In a build without that plug-in, any setting may matter.
    let mut settings = system.unwrap_or(&run.settings).clone();
    if let Value::Object(fields) = &mut settings {
        fields.remove("seed");
    }
    format!("{} {settings}", run.target)
}
