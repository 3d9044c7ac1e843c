//! Continues the newest stored comparison of an experiment, so that no finished trial is run twice.

use std::path::Path;

use tally_history::{ArmTrial, ComparisonReader, ComparisonWriter, Document, RunReader, RunStatus};
use tally_output::{Exit, Output};
use tally_reports::RunReport;

use super::decision::exit_of;
use super::execute::{ComparisonPlan, ComparisonRun, arm_records, create_record, run_rest};
use crate::run::{Interrupt, Settings};

/// The newest comparison below `root`, if it has the same file and arms as `plan`.
fn matching_comparison(plan: &ComparisonPlan, root: &Path) -> Option<ComparisonReader> {
    let found = ComparisonReader::open(root, &format!("{}/latest", plan.first_experiment()?.name)).ok()??;
    let source = std::fs::read(found.directory().join("experiment.toml")).ok()?;
    (source == plan.source.as_bytes() && found.record().arms == arm_records(plan)).then_some(found)
}

/// The trials that ran to their end. One that failed or was inconclusive stays: repeating it would select for good results.
fn trials_to_keep(stored: &ComparisonReader) -> Vec<ArmTrial> {
    let has_results = |trial: &ArmTrial| {
        let directory = stored.run_directory(trial)?;
        let run = RunReader::open(&directory, &directory.display().to_string()).ok()?;
        let report: RunReport = run.document(Document::Results).ok()?;
        Some(!report.trials.is_empty())
    };
    let is_finished = |trial: &&ArmTrial| {
        !matches!(exit_of(trial), Exit::Interrupted | Exit::Terminated) && has_results(trial) == Some(true)
    };
    stored
        .record()
        .trials
        .iter()
        .filter(is_finished)
        .cloned()
        .collect()
}

/// How many trials of `plan` are finished below `root`.
pub fn count_finished_trials(plan: &ComparisonPlan, root: &Path) -> usize {
    let finished = matching_comparison(plan, root).map_or_default(|stored| trials_to_keep(&stored));
    finished
        .iter()
        .filter(|trial| trial.pair <= plan.pair_count())
        .count()
}

/// Runs the trials that are not finished yet.
pub fn resume_all(
    plan: &ComparisonPlan,
    settings: &Settings,
    interrupt: Interrupt,
    output: &Output,
) -> ComparisonRun {
    let writer = match matching_comparison(plan, &settings.runs_dir) {
        None => create_record(plan, settings),
        Some(stored) if stored.record().status == RunStatus::Running => Err(format!(
            "process {} is still writing {}",
            stored.record().writer.0,
            stored.directory().display()
        )
        .into()),
        Some(stored) => {
            let kept = trials_to_keep(&stored);
            ComparisonWriter::resume(stored, kept, plan.pair_count()).map_err(Into::into)
        }
    };
    let fail_fast = false;
    run_rest(writer, plan, settings, fail_fast, interrupt, output)
}
