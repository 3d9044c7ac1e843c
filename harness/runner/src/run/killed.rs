//! The report of a run whose process was killed or whose disk was full, from what it had recorded.

use tally_config::{Experiment, Plan};
use tally_history::{FaultRecord, Result, RunReader, Timeline, TrialReader, read_history};
use tally_output::Exit;
use tally_reports::RunReport;
use tally_trial::TrialResult;
use tally_trial::plan_of;

use super::assess::assess;
use super::conclusion::{Trials, assemble};

/// Builds the report of an unfinished run. The verdict is never a pass, and a failure only if the record proves it.
///
/// # Errors
/// If a file of the run is missing or damaged.
pub fn report_killed(run: &RunReader) -> Result<RunReport> {
    let experiment: Experiment = run.resolved()?;
    let mut trials = Trials {
        judgements: Vec::new(),
        problems: Vec::new(),
        kept_data_directories: Vec::new(),
        exit: Exit::Inconclusive,
    };

    for trial in run.trials()? {
        let plan = plan_of(run, &trial)?;
        let result = TrialResult {
            faults: recorded_faults(&trial, &experiment, &plan)?,
            was_killed: true,
            ..TrialResult::default()
        };
        let stop = None;
        let interrupted = true;
        let judgement = assess(
            &crate::registry().history,
            &experiment,
            &plan,
            trial.number(),
            trial.directory(),
            result,
            stop,
            interrupted,
        )?;
        trials.exit = trials.exit.worse(judgement.exit());
        trials.judgements.push(judgement);
    }

    let mut report = assemble(
        &experiment,
        &run.plan()?,
        &run.id(),
        run.directory(),
        trials,
        &run.record().target,
    );
    let cause = match run.write_failure() {
        Some(failure) => format!("This run was not fully recorded, because {failure}"),
        None => "Tally was killed during this run".to_owned(),
    };
    report.sentence = format!("{cause}; this is what it had recorded. {}", report.sentence);
    Ok(report)
}

/// The fault log, or else the faults that had ended, with the recoveries that the history shows.
fn recorded_faults(trial: &TrialReader, experiment: &Experiment, plan: &Plan) -> Result<Vec<FaultRecord>> {
    let (logged, _) = trial.faults()?;
    let mut ended = trial.ended_faults()?;
    if logged.len() >= ended.len() {
        return Ok(logged);
    }

    let mut timeline = Timeline::new(trial.contract()?.unwrap_or_default(), experiment.promises(plan));
    read_history(
        &trial.history_path(),
        crate::registry().history.plugins(),
        |line| timeline.add(line),
    )?;
    ended.sort_by_key(|fault| fault.planned);
    timeline.record_recoveries(&mut ended);
    Ok(ended)
}
