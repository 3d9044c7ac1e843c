//! `tally replay RUN` and `tally replay --seed N`: repeat a simulation, print one line per event, and compare the trace
//! with the recorded one.
//!
//! Equal traces show that the run was repeated exactly.

use std::sync::Arc;

use serde_json::json;
use tally_base::Cause;
use tally_config::{Experiment, Plan};
use tally_history::{Environment, RunReader, RunStart, RunWriter};
use tally_platform_config::PlatformExperiment;
use tally_platform_history::PlatformReader as _;
use tally_platform_target::simulate::{Facts, Setup, run_trial};
use tally_simulated::Costs;
use tally_simulated::swarm::{self, SwarmCase};

use crate::args::Replay;
use crate::sim::parse_protocols;
use tally_commands::Global;
use tally_output::{CommandError, Exit, Output};
use tally_runner::run::Watch;
use tally_trial::plan_of;
use tally_trial::tag_of;

/// What was run, its trace, and the expected trace.
struct Replayed {
    label: String,
    trace: String,
    expected: String,
    violation: Option<String>,
}

/// Replays the simulation, prints every event, and compares the traces.
pub(crate) fn run(args: &Replay, global: &Global, output: &Output) -> Result<Exit, CommandError> {
    let replayed = match (&args.run, args.seed) {
        (Some(run), _) => replay_trial(run, args.trial, global, output)?,
        (None, Some(seed)) => replay_seed(seed, args, output)?,
        (None, None) => return Err(CommandError::bad_input("name a run or a seed")),
    };
    if let Some(violation) = &replayed.violation {
        output.line(&format!("{} violates {violation}", replayed.label));
    }
    let exit = if replayed.trace == replayed.expected {
        output.line(&format!(
            "{}: trace {}, as recorded",
            replayed.label, replayed.trace
        ));
        Exit::Pass
    } else {
        let problem = format!(
            "{} gives trace {}, recorded was {}",
            replayed.label, replayed.trace, replayed.expected
        );
        let help = "another version of the program runs another run; take the one that recorded it";
        output.report(CommandError::failed(problem).with_help(help))
    };
    output.document(&json!({
        "exit_code": exit.code(), "trace": replayed.trace, "expected": replayed.expected, "violation": replayed.violation,
    }));
    Ok(exit)
}

fn replay_trial(
    run: &str,
    trial_number: u32,
    global: &Global,
    output: &Output,
) -> Result<Replayed, CommandError> {
    let hint = "runs are named `latest`, `burst/latest`, or by their path";
    let run = RunReader::open(&global.runs_dir, run).map_err(|error| CommandError::refusal(error, hint))?;
    if run.record().target != "sim" {
        let problem = format!(
            "{} ran on `{}`: only a run in virtual time can be replayed",
            run.id(),
            run.record().target
        );
        return Err(CommandError::refusal(problem, "tally run FILE --target sim"));
    }

    let trials = run.trials().map_err(CommandError::bad_input)?;
    let recorded_trial = trials
        .iter()
        .find(|trial| trial.number() == trial_number)
        .ok_or_else(|| {
            CommandError::refusal(
                format!("{} has no trial {trial_number}", run.id()),
                "choose one with --trial",
            )
        })?;
    let facts: Facts = recorded_trial.simulation().map_err(CommandError::bad_input)?;
    let recorded_plan: Plan = plan_of(&run, recorded_trial).map_err(CommandError::bad_input)?;

    let mut stored = run.resolved().map_err(CommandError::bad_input)?;
    tally_platform_config::format()
        .restore(&mut stored)
        .map_err(|error| CommandError::bad_input(error).context("resolved.json cannot be read"))?;
    let experiment = tally_platform_config::format().with_seed(&stored, recorded_plan.seed);

    let replayed = rerun(&run, &experiment, &recorded_plan, trial_number, &facts, output)
        .map_err(CommandError::setup)?;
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
) -> Result<Facts, Cause> {
    let plan = Arc::new(Plan::expand(experiment, tally_platform_config::format()));
    if plan.fingerprint != recorded_plan.fingerprint {
        return Err("this version of the program makes another plan of the experiment".into());
    }

    let scratch = tempfile::tempdir()?;
    let start = RunStart {
        seed: experiment.seed,
        plan: &plan.fingerprint,
        target: "sim",
        command: &run.record().command,
        experiment: &run.experiment()?,
    };
    let environment = Environment::observe("replay");
    let writer = RunWriter::create(
        scratch.path(),
        &experiment.name,
        start,
        experiment,
        &*plan,
        environment,
    )?
    .with_plugins(tally_runner::registry().history.plugins());
    let trial = writer.trial(trial_number)?;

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
    let (_, facts) = run_trial(setup, trial, &mut output.progress())?;
    Ok(facts)
}

fn replay_seed(seed: u64, args: &Replay, output: &Output) -> Result<Replayed, CommandError> {
    let protocols = parse_protocols(&args.protocols)?;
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
