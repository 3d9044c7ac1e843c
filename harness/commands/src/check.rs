//! `tally check RUN...`: checks stored histories again with the current checker and the options of the run.
//!
//! Checking yields claims, which together decide the verdict. A gap in the record rules out a pass.

mod history;

use std::path::Path;
use std::time::Duration;

use clap::Args;
use serde::Deserialize;
use serde_json::{Value, json};
use tally_checkers::{AuditLimit, CheckReport, Options, Safety};
use tally_history::{Document, RunReader, RunStatus, describe_changes};

use crate::global::Global;
use tally_output::{CommandError, Exit, Output};
use tally_reports::{Claim, ClaimState, ClaimSubject, Reason, RunReport};
use tally_runner::run::{Extent, check_options, excuse_interference, recheck, verdict};
use tally_trial::plan_of;

const NAMING_HELP: &str =
    "runs are named `latest`, `burst/latest`, or by their path; a history in a file needs --model";

/// The flags of `tally check`.
#[derive(Debug, Args)]
pub(crate) struct Check {
    /// Runs: `latest`, `burst/latest`, a path, or an id. With --model: files.
    #[arg(default_value = "latest")]
    pub(crate) runs: Vec<String>,
    /// Verify every certificate of a platform run, not a sample.
    #[arg(long)]
    pub(crate) audit_all: bool,
    /// How long the search of one history may take before the result is "cannot tell". Default: 1m.
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    time_limit: Option<Duration>,
    /// How much memory that search may use. Default: 1GiB.
    #[arg(long, value_name = "SIZE", value_parser = parse_size)]
    memory_limit: Option<u64>,
    #[command(flatten)]
    pub(crate) history: history::HistoryFlags,
}

fn parse_duration(text: &str) -> Result<Duration, &'static str> {
    tally_condition::duration(text).ok_or("expected a duration such as 90s or 10m")
}

fn parse_size(text: &str) -> Result<u64, &'static str> {
    tally_condition::size(text).ok_or("expected a size such as 512MiB or 4GiB")
}

impl Check {
    fn with_limits(&self, options: Options) -> Options {
        Options {
            time_limit: self.time_limit.unwrap_or(options.time_limit),
            memory_limit: self
                .memory_limit
                .map_or(options.memory_limit, |bytes| bytes as usize),
            ..options
        }
    }
}

/// Checks every trial of every run again.
pub(crate) fn run(args: &Check, global: &Global, output: &Output) -> Result<Exit, CommandError> {
    if let Some(model) = args.history.model()? {
        let options = args.with_limits(Options::default());
        return history::run(&args.runs, model, &args.history, &options, output);
    }

    let mut exit = Exit::Pass;
    let mut reports = Vec::new();
    for run_name in &args.runs {
        let checked = RunReader::open(&global.runs_dir, run_name)
            .map_err(|error| CommandError::refusal(error, NAMING_HELP))
            .and_then(|run| check_run(&run, args, output));
        match checked {
            Ok((run_exit, report)) => {
                exit = exit.worse(run_exit);
                reports.push(report);
            }
            Err(error) => exit = exit.worse(output.report(error)),
        }
    }

    output.document(&json!({ "exit_code": exit.code(), "runs": reports }));
    Ok(exit)
}

/// The verdict of a run, with its JSON report.
fn check_run(run: &RunReader, args: &Check, output: &Output) -> Result<(Exit, Value), CommandError> {
    let stored_trials = run.trials().map_err(CommandError::environment)?;
    if stored_trials.is_empty() {
        return Err(CommandError::refusal(
            format!("{} has no trial to check", run.id()),
            NAMING_HELP,
        ));
    }
    let status = run.record().status;
    let mut gaps = record_gaps(run, stored_trials.len());
    let changed = run.changed().map_err(CommandError::environment)?;
    // A run that has not finished has no results, and edited ones prove nothing.
    let mut results: Option<RunReport> = run.document(Document::Results).ok();
    if changed.iter().any(|file| file == Path::new("results.json")) {
        results = None;
    }
    let mut claims = Vec::new();
    let mut trials = Vec::new();
    for trial in stored_trials {
        let mut options = match plan_of(run, &trial) {
            Ok(plan) => check_options(&plan),
            Err(error) => {
                gaps.push(format!(
                    "missing requests cannot be detected without the plan: {error}"
                ));
                Options::default()
            }
        };
        if args.audit_all {
            options.audit = AuditLimit::All;
        }
        let mut report = tally_runner::registry()
            .history
            .check(&trial, &args.with_limits(options))
            .map_err(CommandError::environment)?;
        let first_claim = claims.len();
        let mut rechecked = recheck(&mut report, extent(status), results.as_ref(), trial.number());
        let interference =
            excuse_interference(&trial, &mut rechecked, &mut []).map_err(CommandError::environment)?;
        for claim in rechecked {
            claims.push(Claim {
                trial: trial.number(),
                ..claim
            });
        }

        print_findings(&report, run, trial.number(), output);
        if let Some(doubt) = interference
            && (doubt.is_untested || report.safety >= Safety::Broken)
        {
            output.line(&format!("  cannot tell: {}", doubt.cause));
        }
        for doubt in report.doubts() {
            output.line(&format!("  cannot tell: {}", doubt.cause));
        }
        for claim in &claims[first_claim..] {
            if claim.state == ClaimState::Unknown(Reason::BusyMachine) {
                output.line(&format!("  cannot tell: {}", claim.text));
            }
        }
        if report.gaps.unrecorded > 0 {
            let missing = report.gaps.unrecorded;
            output.line(&format!("  {missing} planned request(s) have no line"));
        }
        if report.requests == 0 {
            gaps.push(format!(
                "trial {} has no request, so nothing was checked",
                trial.number()
            ));
        }
        trials.push(report);
    }
    if let Some(results) = &results {
        print_unchecked_claims(results, run, output);
    }
    // Every edited file is mentioned below, but only an edit to a file that the checker reads affects the verdict.
    let evidence_edits = if changed.iter().any(|file| is_evidence(file)) {
        describe_changes(&changed)
    } else {
        None
    };
    for gap in gaps.iter().chain(&evidence_edits) {
        claims.push(Claim::new(
            ClaimSubject::Trial,
            ClaimState::Unknown(Reason::RecordIncomplete),
            gap,
        ));
    }
    for gap in gaps.iter().chain(&describe_changes(&changed)) {
        output.line(&format!("{}: {gap}", run.id()));
    }
    // A run that is still in progress will write its own `check.json`.
    if status != RunStatus::Running {
        run.write_json(Document::Check, &trials)
            .map_err(CommandError::environment)?;
    }
    Ok((
        verdict(&claims),
        json!({ "run": run.id(), "status": status, "gaps": gaps, "changed": changed, "trials": trials, "claims": claims }),
    ))
}

/// Prints the counts of trial `number`, and its violations with their evidence.
fn print_findings(report: &CheckReport, run: &RunReader, number: u32, output: &Output) {
    let line = tally_runner::run::check_line(report);
    output.line(&format!("{} trial {number}: {line}", run.id()));
    for violation in tally_runner::run::violations(report) {
        output.line(&format!("  {violation}"));
        for step in &violation.evidence {
            output.line(&format!("    {step}"));
        }
    }
}

/// Names what else kept the run from passing, so that nobody takes a clean history for a run that passed.
fn print_unchecked_claims(results: &RunReport, run: &RunReader, output: &Output) {
    let unmet = |claim: &&Claim| claim.subject != ClaimSubject::Checker && claim.state != ClaimState::Held;
    for claim in results.claims.iter().filter(unmet) {
        let (id, text) = (run.id(), &claim.text);
        output.line(&format!(
            "{id}: the run did not pass, for a reason that no checker judges: {text}"
        ));
    }
}

/// Whether the checker reads this file of a run.
fn is_evidence(file: &Path) -> bool {
    let inputs = ["plan.json", "run.json", "resolved.json"].map(Path::new);
    file.starts_with("trials") || inputs.contains(&file)
}

/// The part of `resolved.json` that is needed here. The rest differs between releases.
#[derive(Deserialize)]
struct Resolved {
    trials: u64,
}

/// Why parts of a run cannot be checked, even if the rest is correct.
fn record_gaps(run: &RunReader, stored_trials: usize) -> Vec<String> {
    let mut gaps = Vec::new();
    match run.record().status {
        RunStatus::Complete => {}
        RunStatus::Running => gaps.push("it is still running: check it again when it is over".to_owned()),
        RunStatus::Interrupted => gaps.push("it was interrupted, so its record is incomplete".to_owned()),
        RunStatus::Crashed => {
            let cause = run.write_failure().unwrap_or("its harness was killed");
            gaps.push(format!("{cause}, so what it had not yet written is missing"));
        }
    }
    let planned = run.resolved::<Resolved>().ok().map(|resolved| resolved.trials);
    if let Some(planned) = planned.filter(|planned| *planned > stored_trials as u64) {
        gaps.push(format!("{stored_trials} of its {planned} trials have a record"));
    }
    gaps
}

const fn extent(status: RunStatus) -> Extent {
    match status {
        RunStatus::Complete => Extent::Whole,
        RunStatus::Interrupted => Extent::Stopped,
        RunStatus::Running | RunStatus::Crashed => Extent::Cut,
    }
}
