//! A summary of finished experiments: a line for each, and a file for CI systems.

use std::path::Path;

use tally_reports::{ClaimSubject, JunitFound, JunitSuite, RunReport, junit};

use tally_output::{CommandError, Exit, Output};
use tally_runner::run::{Finished, worst};
use tally_secrets::gate::{self, Content};

/// A finished experiment with its name.
#[derive(Debug)]
pub struct Entry {
    /// The name of the experiment.
    pub name: String,
    /// How long it took.
    pub seconds: f64,
    /// Its result.
    pub finished: Finished,
}

impl Entry {
    /// An entry for an experiment that was refused and never ran.
    pub(super) fn refused(name: &str) -> Self {
        Self {
            name: name.to_owned(),
            seconds: 0.0,
            finished: Finished {
                exit: Exit::BadInput,
                directory: None,
                report: None,
            },
        }
    }

    /// `PASS   burst   5 of 5 expectations held   runs/burst/.../report.html`.
    pub fn line(&self) -> String {
        let Finished { exit, report, .. } = &self.finished;
        let explanation = report.as_ref().map_or_else(
            || "nothing was recorded".to_owned(),
            |report| reason(*exit, report),
        );
        let page = self
            .finished
            .page()
            .map_or_else(String::new, |page| format!("  {}", page.display()));
        format!("{:<13} {:<20} {explanation}{page}", exit.word(), self.name)
    }
}

/// The first expectation that did not hold, or how many did, or the first sentence of what happened.
fn reason(exit: Exit, report: &RunReport) -> String {
    let expectations = &report.expectations;
    let held = expectations
        .iter()
        .filter(|expectation| expectation.held == Some(true))
        .count();
    let message = match (exit, worst(&report.claims)) {
        (Exit::Fail, Some(claim)) if claim.subject == ClaimSubject::Expectation => {
            format!("{}: {}", claim.name, claim.text)
        }
        (Exit::Pass, _) if expectations.is_empty() => "no violation, and no expectation".to_owned(),
        (Exit::Pass, _) => format!("{held} of {} expectations held", expectations.len()),
        _ => {
            let sentence = report.sentence.as_str();
            let end = sentence.find(". ").unwrap_or(sentence.len());
            sentence[..end].trim_end_matches('.').to_owned()
        }
    };
    tally_reports::sanitize(&message)
}

/// Prints a run on one screen, or with `-v` in full.
pub(crate) fn print(report: &RunReport, output: &Output) {
    let mut options = tally_runner::registry()
        .report_options()
        .color(output.is_colored());
    options.width = options
        .width
        .min(tally_output::terminal_width().unwrap_or(usize::MAX));
    if output.is_verbose() {
        return output.line(&tally_reports::text(report, options));
    }
    output.line(&tally_reports::screen(report, options));
    match &report.data[..] {
        [] => {}
        [only] => output.line(&format!("data:   {only}")),
        [first, others @ ..] => output.line(&format!("data:   {first}, and {} more", others.len())),
    }
    if !report.trials.is_empty() {
        output.line(&format!("more:   tally report -v {}", report.run_id));
    }
}

/// The lines of all experiments, if there are several and they were not printed one by one.
pub(super) fn print_table(entries: &[Entry], output: &Output) {
    if entries.len() > 1 && !output.is_quiet() {
        output.line("");
        for entry in entries {
            output.line(&entry.line());
        }
    }
}

/// Writes the verdicts for CI systems.
pub(super) fn write_junit(file: &Path, entries: &[Entry]) -> Result<(), CommandError> {
    let suites: Vec<JunitSuite<'_>> = entries
        .iter()
        .map(|entry| JunitSuite {
            name: &entry.name,
            verdict: entry.finished.exit.word(),
            passed: entry.finished.exit == Exit::Pass,
            seconds: entry.seconds,
            results: entry
                .finished
                .report
                .as_ref()
                .map_or(JunitFound::Nothing, JunitFound::Run),
        })
        .collect();
    write_suites(file, &suites)
}

/// Writes suites of any kind as JUnit XML.
pub(super) fn write_suites(file: &Path, suites: &[JunitSuite<'_>]) -> Result<(), CommandError> {
    let text =
        junit(suites).map_err(|error| CommandError::bug(error).context("the JUnit file was not made"))?;
    gate::write_file(file, Content::Markup, text).map_err(|error| CommandError::unwritable(file, error))
}
