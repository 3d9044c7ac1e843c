//! What `latest` means to commands that read stored results: the newest run or comparison.

use std::path::Path;

use tally_history::{ComparisonReader, RunReader};

use tally_output::Output;

/// What `compare` takes if nothing is named: the newest comparison, or the newest run and the one of the same experiment before it.
///
/// # Errors
/// A message, if there is nothing to compare.
pub(super) fn default_compare_arguments(root: &Path) -> Result<Vec<String>, String> {
    if let Some(comparison) = newer_comparison(root, "latest") {
        return Ok(vec![comparison.directory().display().to_string()]);
    }
    let newest =
        RunReader::open(root, "latest").map_err(|_| "there are no runs to compare yet".to_owned())?;
    let id = newest.id();
    let name = newest.record().name.clone();
    let started = newest.record().started;
    // What cannot be read is skipped.
    let entries = std::fs::read_dir(root.join(&name))
        .into_iter()
        .flatten()
        .flatten();
    // `latest` is a link to one of the others.
    let folders = entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
    let runs = folders.filter_map(|entry| {
        let run = RunReader::open(root, &format!("{name}/{}", entry.file_name().to_string_lossy())).ok()?;
        Some((run.record().started, run.id()))
    });
    // A run without results cannot be compared.
    let has_results = |(_, id): &(u64, String)| root.join(id).join("results.json").exists();
    let previous = runs
        .filter(|(run_started, _)| *run_started < started)
        .filter(has_results)
        .max();
    match previous {
        Some((_, before)) => Ok(vec![format!("before={before}"), format!("now={id}")]),
        None => Err(format!(
            "{id} is the only run of `{name}`, and a comparison needs two"
        )),
    }
}

/// The comparison of this name, if it is newer than the run of the same name.
fn newer_comparison(root: &Path, name: &str) -> Option<ComparisonReader> {
    // Only a bare name or `NAME/latest` is ambiguous. Any other path names exactly one run or comparison.
    if name.contains('/') && !name.ends_with("/latest") {
        return None;
    }
    let comparison = ComparisonReader::open(root, name).ok().flatten()?;
    let run = RunReader::open(root, name).ok();
    let is_newer = run.is_none_or(|run| run.record().started < comparison.record().started);
    is_newer.then_some(comparison)
}

/// Resolves the arguments of a command that takes runs. A name whose newest result is a comparison expands to all of its
/// runs.
pub(super) fn resolve_runs(root: &Path, wanted: &[String], output: &Output) -> Vec<String> {
    let mut runs = Vec::new();
    for name in wanted {
        let Some(comparison) = newer_comparison(root, name) else {
            runs.push(name.clone());
            continue;
        };
        let trials = comparison.record().trials.iter();
        let directories: Vec<String> = trials
            .filter_map(|trial| comparison.run_directory(trial))
            .map(|directory| directory.display().to_string())
            .collect();
        output.note(&format!(
            "`{name}` is the comparison {}: these are its {} run(s)",
            comparison.directory().display(),
            directories.len()
        ));
        runs.extend(directories);
    }
    runs
}

/// Resolves the arguments of `tally compare`. A name such as `latest` can mean both a run and a comparison, and the newer
/// is taken. A `LABEL=` prefix is kept.
pub(super) fn resolve_compare_arguments(root: &Path, wanted: &[String], output: &Output) -> Vec<String> {
    let resolve = |argument: &String| {
        let (label_prefix, name) = match argument.split_once('=') {
            // An existing path may itself contain `=`.
            Some((label, name)) if !Path::new(argument).exists() => (format!("{label}="), name),
            _ => (String::new(), argument.as_str()),
        };
        if let Some(comparison) = newer_comparison(root, name) {
            return format!("{label_prefix}{}", comparison.directory().display());
        }
        let older_comparison = ComparisonReader::open(root, name).ok().flatten();
        match (RunReader::open(root, name), older_comparison) {
            (Ok(run), Some(older_comparison)) if wanted.len() == 1 => {
                output.note(&format!(
                    "`{name}` is the run {}, which is the newest; the comparison before it is {}",
                    run.id(),
                    older_comparison.directory().display()
                ));
                format!("{label_prefix}{}", run.directory().display())
            }
            _ => argument.clone(),
        }
    };
    wanted.iter().map(resolve).collect()
}
