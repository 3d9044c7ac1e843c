//! `tally replay RUN` and `tally replay --seed N`: repeat a simulation, print one line per event, and compare the trace
//! with the recorded one.
//!
//! Equal traces show that the run was repeated exactly.

use std::sync::Arc;

use serde_json::json;
use tally_config::{Experiment, Plan};
use tally_history::{Environment, HistoryError, RunReader, RunStart, RunWriter};
use tally_platform_config::PlatformExperiment;
use tally_platform_history::PlatformReader as _;
use tally_simulated::Costs;
use tally_simulated::swarm::{self, SwarmCase};

use crate::args::Replay;
use crate::sim::{PROTOCOLS_HELP, parse_protocols};
use crate::simulate::{Facts, Setup, run_trial};
use tally_commands::Global;
use tally_output::{Exit, Output};
use tally_runner::run::{Watch, plan_of};
use tally_trial::tag_of;

/// What was run, its trace, and the expected trace.
struct Replayed {
    label: String,
    trace: String,
    expected: String,
    violation: Option<String>,
}

/// Replays the simulation, prints every event, and compares the traces.
pub(crate) fn run(args: &Replay, global: &Global, output: &Output) -> Exit {
    let replayed = match (&args.run, args.seed) {
        (Some(run), _) => replay_trial(run, args.trial, global, output),
        (None, Some(seed)) => replay_seed(seed, args, output),
        (None, None) => Err((Exit::BadInput, "name a run or a seed".to_owned(), None)),
    };
    let replayed = match replayed {
        Ok(replayed) => replayed,
        Err((exit, problem, help)) => {
            output.error(&problem, help);
            return exit;
        }
    };
    let traces_match = replayed.trace == replayed.expected;
    if let Some(violation) = &replayed.violation {
        output.line(&format!("{} violates {violation}", replayed.label));
    }
    if traces_match {
        output.line(&format!(
            "{}: trace {}, as recorded",
            replayed.label, replayed.trace
        ));
    } else {
        let problem = format!(
            "{} gives trace {}, recorded was {}",
            replayed.label, replayed.trace, replayed.expected
        );
        let help = "another version of the program runs another run; take the one that recorded it";
        output.error(&problem, Some(help));
    }
    let exit = if traces_match { Exit::Pass } else { Exit::Fail };
    output.document(&json!({
        "exit_code": exit.code(), "trace": replayed.trace, "expected": replayed.expected, "violation": replayed.violation,
    }));
    exit
}

/// The exit code, the problem, and its remedy.
type ReplayError = (Exit, String, Option<&'static str>);

fn replay_trial(
    run: &str,
    trial_number: u32,
    global: &Global,
    output: &Output,
) -> Result<Replayed, ReplayError> {
    let hint = "runs are named `latest`, `burst/latest`, or by their path";
    let run = RunReader::open(&global.runs_dir, run)
        .map_err(|error| (Exit::BadInput, error.to_string(), Some(hint)))?;
    if run.record().target != "sim" {
        let problem = format!(
            "{} ran on `{}`: only a run in virtual time can be replayed",
            run.id(),
            run.record().target
        );
        return Err((Exit::BadInput, problem, Some("tally run FILE --target sim")));
    }

    let unreadable = |error: HistoryError| (Exit::BadInput, error.to_string(), None);
    let trials = run.trials().map_err(unreadable)?;
    let recorded_trial = trials
        .iter()
        .find(|trial| trial.number() == trial_number)
        .ok_or_else(|| {
            (
                Exit::BadInput,
                format!("{} has no trial {trial_number}", run.id()),
                Some("choose one with --trial"),
            )
        })?;
    let facts: Facts = recorded_trial.simulation().map_err(unreadable)?;
    let recorded_plan: Plan = plan_of(&run, recorded_trial).map_err(unreadable)?;

    let mut stored = run.resolved().map_err(unreadable)?;
    tally_platform_config::format()
        .restore(&mut stored)
        .map_err(|error| {
            (
                Exit::BadInput,
                format!("resolved.json cannot be read: {error}"),
                None,
            )
        })?;
    let experiment = tally_platform_config::format().with_seed(&stored, recorded_plan.seed);

    let replayed = rerun(&run, &experiment, &recorded_plan, trial_number, &facts, output)
        .map_err(|problem| (Exit::Setup, problem, None))?;
    Ok(Replayed {
        label: format!("{} trial {trial_number}", run.id()),
        trace: replayed.trace,
        expected: facts.trace,
        violation: None,
    })
}

/// Runs the same trial again, recording into a temporary directory.
fn rerun(
    run: &RunReader,
    experiment: &Experiment,
    recorded_plan: &Plan,
    trial_number: u32,
    facts: &Facts,
    output: &Output,
) -> Result<Facts, String> {
    let to_message = |error: &dyn std::fmt::Display| error.to_string();
    let plan = Arc::new(Plan::expand(experiment, tally_platform_config::format()));
    if plan.fingerprint != recorded_plan.fingerprint {
        return Err("this version of the program makes another plan of the experiment".to_owned());
    }

    let scratch = tempfile::tempdir().map_err(|error| to_message(&error))?;
    let start = RunStart {
        seed: experiment.seed,
        plan: &plan.fingerprint,
        target: "sim",
        command: &run.record().command,
        experiment: &run.experiment().map_err(|error| to_message(&error))?,
    };
    let environment = Environment::observe("replay");
    let writer = RunWriter::create(
        scratch.path(),
        &experiment.name,
        start,
        experiment,
        &*plan,
        environment,
    )
    .map_err(|error| to_message(&error))?
    .with_plugins(tally_runner::registry().history.plugins());
    let trial = writer.trial(trial_number).map_err(|error| to_message(&error))?;

    let watch = Watch::new(experiment, &plan, trial.directory());
    let costs = Costs {
        pod_start: facts.pod_start,
        ..Costs::default()
    };
    let setup = Setup {
        number: trial_number,
        plan: &plan,
        promises: experiment.promises(&plan),
        platform: experiment.platform(),
        loaded_layers: tally_platform_config::layers_in_use(experiment),
        shadow_policies: &[],
        tag: tag_of(&run.id()),
        is_interrupted: &|| false,
        watch: &watch,
        costs: facts.machine.map_or(costs, |machine| machine.apply_to(costs)),
        calibration: None,
        on_event_line: Some(&|line| output.line(line)),
    };
    let (_, facts) = run_trial(setup, trial, &mut output.progress()).map_err(|error| to_message(&error))?;
    Ok(facts)
}

fn replay_seed(seed: u64, args: &Replay, output: &Output) -> Result<Replayed, ReplayError> {
    let protocols = parse_protocols(&args.protocols)
        .map_err(|problem| (Exit::BadInput, problem, Some(PROTOCOLS_HELP)))?;
    let case = SwarmCase::new(seed, &protocols);
    let keep_event_lines = true;
    let report = swarm::run(
        &case,
        tally_platform_history::reference::evaluate,
        keep_event_lines,
    );
    for line in &report.trace_lines {
        output.line(line);
    }
    // A seed has no record, so without `--expect` it is compared with a second run.
    let expected = match &args.expect {
        Some(expected) => expected.clone(),
        None => swarm::run(&case, tally_platform_history::reference::evaluate, false).trace_hash,
    };
    Ok(Replayed {
        label: format!("seed {seed}"),
        trace: report.trace_hash,
        expected,
        violation: report.violation.map(|violation| violation.to_string()),
    })
}
