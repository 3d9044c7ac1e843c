//! Ends an experiment: computes the verdict of all trials, writes the report and seals the run directory.

use std::path::{Path, PathBuf};

use tally_checkers::CheckReport;
use tally_config::{Experiment, Plan};
use tally_history::{Document, RunReader, RunStatus, RunWriter, SCHEMA_VERSION, window_name};
use tally_reports::{Claim, Reason, RunReport, TrialReport, Warning, WarningCode};
use tally_secrets::gate::Content;

use super::assess::Judgement;
use super::failure::not_recorded;
use super::nagle::held_back;
use super::report_data::{environment_lines, keep_worse_result, not_run};
use super::repro;
use super::sentence::sentence;
use super::settings::Settings;
use super::unready::failed_at_first;
use tally_output::{CommandError, Exit, Output};

/// The outcomes of all trials of a run.
pub(super) struct Trials {
    /// The trials that finished.
    pub(super) judgements: Vec<Judgement>,
    /// The number of each trial that did not finish, with the reason.
    pub(super) problems: Vec<(u32, String)>,
    pub(super) kept_data_directories: Vec<String>,
    /// The combined exit code.
    pub(super) exit: Exit,
}

/// Writes the results of the trials and closes the run.
pub(super) fn conclude(
    experiment: &Experiment,
    plan: &Plan,
    run: RunWriter,
    results: Trials,
    settings: &Settings,
    output: &Output,
) -> Finished {
    let mut exit = results.exit;
    let directory = run.directory().to_owned();

    let checks: Vec<&CheckReport> = results
        .judgements
        .iter()
        .map(|judgement| &judgement.check)
        .collect();
    // After a write fails, the later ones are skipped, and the error is reported at the end.
    let written = run.write_json(Document::Check, &checks);
    let target = settings.launcher(experiment).location(experiment);
    let mut report = masked(assemble(experiment, plan, &run.id(), &directory, results, target));

    let text = tally_reports::text(&report, crate::registry().report_options());
    // `--once` prints its exchanges and keeps at most the logs, so nobody would open its page.
    let mut loads = experiment
        .service()
        .into_iter()
        .flat_map(|service| &service.loads);
    let has_page = !loads.any(|load| load.is_traced);
    let page = has_page.then(|| tally_reports::html(&report, crate::registry().report_options()));
    let written = written
        .and_then(|()| run.write_json(Document::Results, &report))
        .and_then(|()| run.write_text(Document::Summary, &text));
    let written = match page {
        None => written,
        Some(Ok(page)) => written.and_then(|()| run.write_text(Document::Report, &page)),
        Some(Err(error)) => {
            let _verdict_stands = output.report(CommandError::bug(error).context("the page was not made"));
            written
        }
    };

    let status = if matches!(exit, Exit::Interrupted | Exit::Terminated) {
        RunStatus::Interrupted
    } else {
        RunStatus::Complete
    };
    let finished = written.and_then(|()| run.finish(status, &exit.word().to_lowercase(), exit.code()));
    if let Err(error) = finished {
        RunWriter::mark_unfinished(&directory, &error);
        // The page that the first hint names may be missing. It can be made once there is room.
        report.next = vec![format!("tally report {}", report.run_id)];
        exit = exit.worse(output.report(not_recorded("the run was not fully recorded", error)));
    }

    Finished {
        exit,
        directory: Some(directory),
        report: Some(report),
    }
}

/// The report without secrets. Masking its text and page afterwards would miss those that were wrapped, cut or escaped.
fn masked(report: RunReport) -> RunReport {
    if !tally_secrets::any_registered() {
        return report;
    }
    let masked = serde_json::to_vec(&report)
        .ok()
        .and_then(|json| serde_json::from_slice(&Content::Json.mask(&json)).ok());
    let Some(mut masked): Option<RunReport> = masked else {
        return report;
    };
    // These are not serialised, and were read from masked files.
    for (trial, original) in masked.trials.iter_mut().zip(report.trials) {
        trial.samples = original.samples;
        trial.attachment = original.attachment;
    }
    masked
}

/// The report of the run `id`, which is stored at `run_directory`.
pub(super) fn assemble(
    experiment: &Experiment,
    plan: &Plan,
    id: &str,
    run_directory: &Path,
    results: Trials,
    target: &str,
) -> RunReport {
    let exit = results.exit;

    let warnings = run_warnings(experiment, &results);
    let mut expectations: Vec<tally_reports::ExpectationLine> = Vec::new();
    let mut claims = Vec::new();
    let own = experiment
        .expectations
        .iter()
        .filter(|expectation| !expectation.is_default);
    let own_count = own.count();

    for judgement in &results.judgements {
        let trial = judgement.report.number;
        claims.extend(judgement.claims.iter().map(|claim| Claim {
            trial,
            ..claim.clone()
        }));
        for (index, judged) in judgement.expectations.iter().enumerate() {
            // Trials may leave out different defaults, so only the file's own expectations keep their index.
            let mut candidates = expectations.iter_mut().skip(index.min(own_count));
            match candidates.find(|line| (&line.text, &line.when) == (&judged.text, &judged.when)) {
                Some(line) => keep_worse_result(line, judged),
                None => expectations.push(judged.clone()),
            }
        }
    }
    if results.judgements.is_empty() {
        expectations = experiment.expectations.iter().map(not_run).collect();
    }

    let problem = results.problems.first().map(|(_, problem)| problem.as_str());
    let sentence = sentence(exit, &results.judgements, problem);
    let trials: Vec<TrialReport> = results
        .judgements
        .into_iter()
        .map(|judgement| judgement.report)
        .collect();

    let directory = run_directory.display().to_string();
    let environment = RunReader::open(run_directory, &directory)
        .ok()
        .and_then(|reader| reader.environment().ok())
        .map_or_else(Vec::new, |environment| environment_lines(&environment));
    let mut next = vec![format!("open {directory}/report.html")];
    // A run without trials has nothing to check.
    if !trials.is_empty() {
        next.push(format!("tally check {id}"));
    }

    RunReport {
        schema_version: SCHEMA_VERSION,
        name: experiment.name.clone(),
        title: experiment.title.clone(),
        run_id: id.to_owned(),
        seed: experiment.seed,
        target: target.into(),
        plan: plan.fingerprint.clone(),
        verdict: exit.word().to_owned(),
        exit_code: exit.code(),
        sentence,
        claims,
        expectations,
        trials,
        warnings,
        environment,
        data: results.kept_data_directories,
        next,
        repro: repro::command(run_directory),
    }
}

/// The warnings of all trials, beginning with the trials that have no result.
fn run_warnings(experiment: &Experiment, results: &Trials) -> Vec<Warning> {
    let mut warnings = Vec::new();
    for (number, problem) in &results.problems {
        warnings.push(Warning {
            code: WarningCode::NotPlayed,
            kind: Reason::Stopped,
            text: format!("trial {number} has no result: {problem}"),
            remedy: String::new(),
        });
    }
    for judgement in &results.judgements {
        for warning in &judgement.warnings {
            let text = format!("trial {}: {}", judgement.report.number, warning.text);
            warnings.push(Warning {
                text,
                ..warning.clone()
            });
        }
    }

    let mut trials = results.judgements.iter();
    warnings.extend(trials.find_map(|judgement| failed_at_first(experiment, &judgement.report)));
    // Added last, because the warning about Nagle's algorithm never explains the verdict.
    let mut synchronous = results
        .judgements
        .iter()
        .filter(|judgement| !judgement.check.is_asynchronous);
    warnings.extend(
        synchronous.find_map(|judgement| held_back(judgement.report.summary.window(window_name::STEADY)?)),
    );
    warnings
}

/// A finished experiment.
#[derive(Debug)]
pub struct Finished {
    /// The verdict.
    pub exit: Exit,
    /// The folder of the run; none if it could not be made.
    pub directory: Option<PathBuf>,
    /// What was measured; none if nothing was.
    pub report: Option<RunReport>,
}

impl Finished {
    /// The page of the run, if it was written.
    pub fn page(&self) -> Option<PathBuf> {
        let page = self.directory.as_ref()?.join(Document::Report.file_name());
        page.is_file().then_some(page)
    }

    pub(super) const fn without_run(exit: Exit) -> Self {
        Self {
            exit,
            directory: None,
            report: None,
        }
    }
}
