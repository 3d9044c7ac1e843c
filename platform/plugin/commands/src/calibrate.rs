//! `tally sim --calibrate`: fits the simulation's costs to this machine, and measures the error that remains.
//!
//! Experiments run on real processes with several seeds. Half of the runs train the fit, and the other half are held
//! out to test it.

use std::path::PathBuf;
use std::sync::Arc;

use serde_json::json;
use tally_commands::run::parse_overrides;
use tally_commands::{Global, load};
use tally_config::{Experiment, Plan};
use tally_output::{CommandError, Exit, Output};
use tally_platform_config::PlatformExperiment;
use tally_platform_target::Location;
use tally_platform_target::simulate::{Calibration, Measured, StartError};
use tally_reports::unit;
use tally_runner::run::{Interrupt, Settings, execute, set_flags};

use crate::args::Sim;
use crate::fit::{fit, predict};
use crate::launcher::Platform;
use crate::unsupported;

const DEFAULT_EXPERIMENTS: [&str; 3] = ["burst", "dependent", "chaos-leader"];
const DEFAULT_SEEDS: u64 = 3;
const MAX_SEEDS: u64 = 100;
/// The relative error up to which a calibration passes.
const TOLERANCE: f64 = 0.25;

/// Measures, fits and stores.
pub(crate) fn run(args: &Sim, cpus: u32, global: &Global, output: &Output) -> Result<Exit, CommandError> {
    let overrides = parse_overrides(&args.set)?;
    let experiments = read_experiments(args, &overrides, output)?;
    let settings = Settings {
        changes: set_flags(&overrides),
        ..Platform::at(Location::Local).into_settings(&global.runs_dir.join("calibration"))
    };

    let interrupt = Interrupt::listen();
    let mut training = Vec::new();
    let mut held_out = Vec::new();
    for trials in &experiments {
        let [training_runs, held_out_runs] = measure(trials, &settings, interrupt, output)?;
        training.extend(training_runs);
        held_out.extend(held_out_runs);
    }

    let failure = |error: StartError| CommandError::environment(error);
    let mut progress = output.progress();
    let mut candidates_tried = 0;
    let costs = fit(cpus, |costs| {
        if interrupt.is_set() {
            return Err(CommandError::Stopped {
                exit: Exit::Interrupted,
                message: "interrupted; no calibration was stored".to_owned(),
            });
        }
        candidates_tried += 1;
        progress.tick(&format!(
            "fitting the costs: candidate {candidates_tried}, of usually about 60"
        ));
        predict(&training, costs).map_err(failure)
    });
    drop(progress);

    let costs = costs?;
    let calibration = Calibration {
        schema_version: Calibration::VERSION,
        costs,
        predictions: predict(&held_out, costs).map_err(failure)?,
    };
    let path = calibration
        .store(&global.runs_dir)
        .map_err(CommandError::environment)?;

    for prediction in &calibration.predictions {
        output.line(&format!(
            "{} {}: simulated {}, measured {}, ratio {:.2}",
            prediction.experiment,
            prediction.percentile,
            unit::nanos(prediction.simulated as u64),
            unit::nanos(prediction.measured as u64),
            prediction.ratio()
        ));
    }

    let is_within_tolerance = calibration
        .predictions
        .iter()
        .all(|prediction| (prediction.ratio() - 1.0).abs() <= TOLERANCE);
    let (exit, quantifier) = if is_within_tolerance {
        (Exit::Pass, "all")
    } else {
        (Exit::Fail, "not all")
    };
    output.line(&format!(
        "{}  {quantifier} latencies are within {:.0} % on seeds that were not fitted",
        exit.word(),
        TOLERANCE * 100.0
    ));

    output.line(&format!(
        "Simulations now use {}; remove it to return to the built-in costs.",
        path.display()
    ));
    output.document(&json!({ "exit_code": exit.code(), "file": path, "calibration": calibration }));
    Ok(exit)
}

/// The source and settings of every trial, by experiment.
fn read_experiments(
    args: &Sim,
    overrides: &[(String, String)],
    output: &Output,
) -> Result<Vec<Vec<(String, Experiment)>>, CommandError> {
    let seeds = args.seeds.unwrap_or(DEFAULT_SEEDS);
    if seeds > MAX_SEEDS {
        return Err(CommandError::refusal(
            format!("--calibrate takes at most {MAX_SEEDS} seeds"),
            "each seed is two runs in real time",
        ));
    }
    let defaults = DEFAULT_EXPERIMENTS.map(PathBuf::from);
    let files = if args.files.is_empty() {
        &defaults[..]
    } else {
        &args.files
    };
    let load_trials = |file: &PathBuf| {
        let (_, experiment) = load(file, overrides, output)?;
        unsupported::check_for_simulation([&experiment])?;
        if let Some(refusal) = unsupported::refusals(&experiment, Location::Local)
            .into_iter()
            .next()
        {
            return Err(refusal
                .context(&experiment.name)
                .with_help("--calibrate also runs it on local processes"));
        }
        let load_trial = |index| {
            let single_trial = [("seed", experiment.seed.wrapping_add(index)), ("trials", 1)]
                .map(|(key, value)| (key.to_owned(), value.to_string()));
            load(file, &[overrides, &single_trial].concat(), output)
        };
        // `seeds` trials to train the fit, and as many to test it.
        (0..seeds * 2).map(load_trial).collect()
    };
    files.iter().map(load_trials).collect()
}

/// Runs the trials of one experiment. The valid ones go alternately to the fit and to its test.
fn measure(
    trials: &[(String, Experiment)],
    settings: &Settings,
    interrupt: Interrupt,
    output: &Output,
) -> Result<[Vec<Measured>; 2], CommandError> {
    let mut training: Vec<Measured> = Vec::new();
    let mut held_out: Vec<Measured> = Vec::new();
    for (number, (source, experiment)) in (1..).zip(trials) {
        output.note(&format!(
            "{}: local run {number} of {}",
            experiment.name,
            trials.len()
        ));
        let finished = execute(source, experiment, settings, interrupt, output);
        if !matches!(finished.exit, Exit::Pass | Exit::Fail | Exit::Inconclusive) {
            tally_commands::run::print_finished(&finished, output);
            return Err(CommandError::Reported(finished.exit));
        }
        // The empty name selects the window `always`.
        let latency = finished
            .report
            .as_ref()
            .and_then(|report| Some(report.valid_trials().first()?.summary.window("")?.latency));
        if let Some(latency) = latency.filter(|latency| latency.count > 0) {
            let half = if training.len() > held_out.len() {
                &mut held_out
            } else {
                &mut training
            };
            half.push(Measured {
                experiment: experiment.name.clone(),
                plan: Arc::new(Plan::expand(experiment, tally_platform_config::format())),
                platform: experiment.platform().clone(),
                loaded_layers: tally_platform_config::layers_in_use(experiment),
                latency,
            });
        }
    }
    if held_out.is_empty() {
        return Err(CommandError::inconclusive(
            "fewer than two local runs were valid, so nothing was calibrated",
        )
        .with_help("run it on an idle machine, or with more --seeds"));
    }
    Ok([training, held_out])
}
