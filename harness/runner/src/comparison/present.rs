//! Writes a comparison as text, page and JSON.

use std::path::{Component, Path, PathBuf};

use serde::Serialize;
use tally_history::{Gate, HistoryError, write_documents};
use tally_reports::{
    Arm, Comparison, ComparisonVerdict, Document, Format, NotComparable, RecoveryComparison, comparison_html,
    comparison_text, to_html, to_text,
};

use super::gather::{Gathered, Missing, gather};
use crate::registry;
use tally_output::{CommandError, Exit, Output};

/// The file name of a comparison's HTML page.
pub const PAGE: &str = "comparison.html";

/// Why the documents of a comparison were not written.
#[derive(Debug, thiserror::Error)]
pub enum DocumentError {
    /// Some trials have no results.
    #[error("{}", .0.iter().map(Missing::to_string).collect::<Vec<_>>().join("; "))]
    Missing(Vec<Missing>),
    /// The arms differ in more than what is compared.
    #[error(transparent)]
    NotComparable(#[from] NotComparable),
    /// The page cannot be made.
    #[error(transparent)]
    Render(#[from] tally_reports::Error),
    /// The results cannot be turned into JSON.
    #[error(transparent)]
    Json(#[from] serde_json::Error),
    /// A file cannot be written.
    #[error(transparent)]
    Write(#[from] HistoryError),
}

/// Compares the runs, prints the result as text or in `format`, and writes page, text and JSON into `directory`.
/// `trials` is the worst verdict of the trials, if they have just run.
///
/// # Errors
/// If nothing can be compared. Later problems are printed, and are part of the exit code.
pub fn present(
    mut gathered: Gathered,
    directory: &Path,
    gates: &[Gate],
    trials: Option<Exit>,
    format: Option<&Format>,
    output: &Output,
) -> Result<(Exit, Comparison), CommandError> {
    note_left_out(&gathered, output);
    if gathered.arms.len() < 2 {
        let help = "name two runs or more; runs with the same settings are trials of one arm unless they have labels: a=RUN b=RUN";
        return Err(CommandError::refusal("there is only one arm to compare", help));
    }

    link_runs(&mut gathered.arms, directory);
    let note = "Nothing was compared: arms must share workload, phases, faults, bounds, replicas, service times and limits. `tally compare --recovery` puts different systems side by side.";
    let compared = Comparison::of(&gathered.arms, gathered.interleaved, &registry().reports);
    let mut comparison = compared.map_err(|unfair| {
        let error = |problem| CommandError::inconclusive(problem).context("not comparable");
        CommandError::Several(unfair.problems.into_iter().map(error).collect()).with_note(note)
    })?;
    comparison.apply_gates(gates, &gathered.arms, &registry().reports);
    let verdict = super::decision::verdict(&comparison, trials);
    comparison.verdict = verdict.map(|exit| ComparisonVerdict {
        word: exit.word().to_owned(),
        exit_code: exit.code(),
    });

    let options = registry().report_options().color(output.is_colored());
    let custom_renderer = format.and_then(|format| format.render_comparison);
    match custom_renderer.map(|render| render(&comparison, &gathered.arms, options)) {
        None => output.line(&comparison_text(&comparison, &gathered.arms, options)),
        Some(Ok(text)) => output.line(&text),
        Some(Err(error)) => return Ok((output.report(CommandError::bug(error)), comparison)),
    }

    let exit = match store_documents(&comparison, &gathered.arms, directory) {
        Ok(page) => {
            let location_line = format!("comparison: {}", page.display());
            match custom_renderer {
                None => output.line(&location_line),
                // Keeps the line out of the formatted output, which another program may read.
                Some(_) => output.note(&location_line),
            }
            Exit::Pass
        }
        Err(error) => output.report(CommandError::environment(error)),
    };

    Ok((verdict.map_or(exit, |verdict| verdict.worse(exit)), comparison))
}

/// Prints the document that `write` writes, and stores it in `directory` as `page_name`, as text, and as the JSON of `results`.
pub fn publish(
    title: &str,
    page_name: &str,
    results: &impl Serialize,
    write: impl Fn(&mut Document),
    directory: &Path,
    output: &Output,
) -> Exit {
    let options = registry().report_options();
    output.line(&to_text(options.color(output.is_colored()), &write));
    let store = || -> Result<(), DocumentError> {
        let json = serde_json::to_string_pretty(results)? + "\n";
        let documents = [
            (page_name, to_html(title, &write)?),
            ("results.json", json),
            ("summary.txt", to_text(options, &write)),
        ];
        Ok(write_documents(directory, &documents)?)
    };
    if let Err(error) = store() {
        return output.report(CommandError::environment(error));
    }
    output.line(&format!("report: {}", directory.join(page_name).display()));
    Exit::Pass
}

/// Like [`present`], for the recovery of systems that share neither load nor settings.
pub fn present_recovery(
    mut gathered: Gathered,
    directory: &Path,
    output: &Output,
) -> (Exit, Option<RecoveryComparison>) {
    note_left_out(&gathered, output);
    link_runs(&mut gathered.arms, directory);
    let comparison = RecoveryComparison::of(&gathered.arms);
    if comparison.faults.is_empty() {
        let help = "leave out --recovery to compare their latency";
        return (
            output.report(CommandError::refusal("none of these runs has a fault", help)),
            None,
        );
    }
    let exit = publish(
        &comparison.title,
        PAGE,
        &comparison,
        |doc| comparison.write(doc),
        directory,
        output,
    );
    (exit, Some(comparison))
}

fn note_left_out(gathered: &Gathered, output: &Output) {
    for missing in &gathered.left_out {
        output.note(&format!("left out: {missing}"));
    }
}

fn link_runs(arms: &mut [Arm], directory: &Path) {
    for run in arms.iter_mut().flat_map(|arm| &mut arm.runs) {
        run.page = link(directory, &run.directory.join("report.html"));
    }
}

/// Like [`conclude`], but prints nothing.
///
/// # Errors
/// Unless every trial can be read and the files written.
pub fn write_comparison(root: &Path, directory: &Path) -> Result<(Comparison, Vec<Arm>), DocumentError> {
    let mut gathered = gather(root, &[directory.display().to_string()]).map_err(DocumentError::Missing)?;
    if !gathered.left_out.is_empty() {
        return Err(DocumentError::Missing(gathered.left_out));
    }
    link_runs(&mut gathered.arms, directory);
    let comparison = Comparison::of(&gathered.arms, gathered.interleaved, &registry().reports)?;
    store_documents(&comparison, &gathered.arms, directory)?;
    Ok((comparison, gathered.arms))
}

/// Stores the page, the JSON and the text, and returns the path of the page.
fn store_documents(
    comparison: &Comparison,
    arms: &[Arm],
    directory: &Path,
) -> Result<PathBuf, DocumentError> {
    let options = registry().report_options();
    let page = comparison_html(comparison, arms, options)?;
    let json = serde_json::to_string_pretty(comparison)?;
    let text = comparison_text(comparison, arms, options);
    let documents = [(PAGE, page), ("results.json", json + "\n"), ("summary.txt", text)];
    write_documents(directory, &documents)?;
    Ok(directory.join(PAGE))
}

/// The relative link from a folder to a file; none if the file does not exist.
pub fn link(from: &Path, file: &Path) -> Option<String> {
    let (from, file) = (from.canonicalize().ok()?, file.canonicalize().ok()?);
    let component_pairs = from.components().zip(file.components());
    let common_depth = component_pairs.take_while(|(one, other)| one == other).count();
    let up = from.components().skip(common_depth).map(|_| "..".to_owned());
    let down = file.components().skip(common_depth).map(|part| match part {
        Component::Normal(name) => percent_encode(name.as_encoded_bytes()),
        other => other.as_os_str().to_string_lossy().into_owned(),
    });
    Some(up.chain(down).collect::<Vec<_>>().join("/"))
}

/// A name as a part of a URL's path (RFC 3986, section 2.1).
fn percent_encode(name: &[u8]) -> String {
    let encode = |byte: &u8| {
        if byte.is_ascii_alphanumeric() || b"-._~".contains(byte) {
            char::from(*byte).to_string()
        } else {
            format!("%{byte:02X}")
        }
    };
    name.iter().map(encode).collect()
}

/// Compares the trials of one comparison and writes the result into its directory. `trials` is their worst verdict.
pub fn conclude(
    root: &Path,
    directory: &Path,
    gates: &[Gate],
    trials: Exit,
    output: &Output,
) -> (Exit, Option<Comparison>) {
    let name = directory.display().to_string();
    let presented = match gather(root, &[name]) {
        Ok(gathered) if gathered.arms.is_empty() => {
            output.note("no trial has results, so there is nothing to compare");
            return (Exit::Inconclusive, None);
        }
        Ok(gathered) => present(gathered, directory, gates, Some(trials), None, output),
        Err(missing) => Err(CommandError::Several(
            missing.into_iter().map(CommandError::environment).collect(),
        )),
    };
    match presented {
        Ok((exit, comparison)) => (exit, Some(comparison)),
        Err(error) => (output.report(error), None),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A page links to files in other folders, whatever these are called, and to none that are not there.
    #[test]
    fn a_link_leads_from_a_folder_to_a_file() {
        let root = tempfile::tempdir().unwrap();
        let place = |name: &str| {
            let folder = root.path().join(name);
            std::fs::create_dir_all(&folder).unwrap();
            std::fs::write(folder.join("report.html"), "").unwrap();
            folder
        };
        let (one, inside, beside) = (place("one"), place("one/hpa/a"), place("of mine #1/b"));
        let to = |folder: &Path| link(&one, &folder.join("report.html"));
        assert_eq!(to(&inside).as_deref(), Some("hpa/a/report.html"));
        assert_eq!(to(&beside).as_deref(), Some("../of%20mine%20%231/b/report.html"));
        assert_eq!(to(&root.path().join("nowhere")), None);
    }
}
