//! What `latest` means to commands that read stored results: the newest run or comparison.

use std::path::Path;

use tally_history::{ComparisonReader, RunReader};

use tally_output::Output;

/// What `compare` takes if nothing is named: the newest comparison, or the newest run and the one of the same experiment before it.
///
/// # Errors
/// A message, if there is nothing to compare.
pub(super) fn to_compare(root: &Path) -> Result<Vec<String>, String> {
    if let Some(comparison) = newer_comparison(root, "latest") {
        return Ok(vec![comparison.directory().display().to_string()]);
    }
    let newest =
        RunReader::open(root, "latest").map_err(|_| "there are no runs to compare yet".to_owned())?;
    let (id, name, started) = (newest.id(), newest.record().name.clone(), newest.record().started);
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
    match runs
        .filter(|(earlier, _)| *earlier < started)
        .filter(has_results)
        .max()
    {
        Some((_, before)) => Ok(vec![format!("before={before}"), format!("now={id}")]),
        None => Err(format!(
            "{id} is the only run of `{name}`, and a comparison needs two"
        )),
    }
}

/// The comparison of this name, if it is newer than the run of the same name.
fn newer_comparison(root: &Path, name: &str) -> Option<ComparisonReader> {
    // Anything else is the path of one run or one comparison.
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
pub(super) fn runs(root: &Path, wanted: &[String], output: &Output) -> Vec<String> {
    let mut runs = Vec::new();
    for name in wanted {
        let Some(comparison) = newer_comparison(root, name) else {
            runs.push(name.clone());
            continue;
        };
        let trials = comparison.record().trials.iter();
        let found: Vec<String> = trials
            .filter_map(|trial| comparison.run(trial))
            .map(|place| place.display().to_string())
            .collect();
        output.note(&format!(
            "`{name}` is the comparison {}: these are its {} run(s)",
            comparison.directory().display(),
            found.len()
        ));
        runs.extend(found);
    }
    runs
}

/// Resolves the arguments of `tally compare`. A name such as `latest` can mean both a run and a comparison, and the newer
/// is taken. A `LABEL=` prefix is kept.
pub(super) fn compared(root: &Path, wanted: &[String], output: &Output) -> Vec<String> {
    let resolve = |text: &String| {
        let (label, name) = match text.split_once('=') {
            Some((label, name)) if !Path::new(text).exists() => (format!("{label}="), name),
            _ => (String::new(), text.as_str()),
        };
        if let Some(comparison) = newer_comparison(root, name) {
            return format!("{label}{}", comparison.directory().display());
        }
        let older = ComparisonReader::open(root, name).ok().flatten();
        match (RunReader::open(root, name), older) {
            (Ok(run), Some(older)) if wanted.len() == 1 => {
                output.note(&format!(
                    "`{name}` is the run {}, which is the newest; the comparison before it is {}",
                    run.id(),
                    older.directory().display()
                ));
                format!("{label}{}", run.directory().display())
            }
            _ => text.clone(),
        }
    };
    wanted.iter().map(resolve).collect()
}
