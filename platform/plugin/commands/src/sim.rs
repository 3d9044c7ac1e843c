//! `tally sim [FILE...]`: runs the platform in a deterministic simulation with virtual time.
//!
//! With files, it runs those experiments or compares scaling policies on them. Without files, it runs a swarm.
//! `--twins` runs every scenario of twins.

use std::path::Path;
use std::time::Duration;

use tally_config::Experiment;
use tally_model::Protocol;
use tally_platform_config::PlatformExperiment;
use tally_simulated::Costs;

use crate::args::Sim;
use crate::launcher::Platform;
use crate::policies::{self, SimulationOptions};
use crate::swarm::{Swarm, run_all_twins, run_swarm};
use crate::sweep::PolicyChoice;
use crate::unsupported;
use tally_commands::Global;
use tally_commands::load;
use tally_commands::run::{parse_overrides, run_all, states_key};
use tally_output::{CommandError, Exit, Output};
use tally_platform_target::Location;
use tally_runner::run::{Settings, set_flags};

/// The default number of seeds in a swarm.
const DEFAULT_SEEDS: u64 = 100;
/// The hint that lists the valid protocols.
const PROTOCOLS_HELP: &str = "there are none, pbft, direct, vote and collect";

/// Runs every experiment once per seed, or a swarm, or twins.
pub(crate) fn run(args: &Sim, global: &Global, output: &Output) -> Result<Exit, CommandError> {
    #[cfg(feature = "mutants")]
    if let Some(name) = &args.mutant {
        let Some(mutant) = tally_consensus::mutant::Mutant::from_name(name) else {
            return Err(CommandError::refusal(
                format!("`{name}` is not a mutant"),
                "platform/logic/consensus/src/mutant.rs lists them",
            ));
        };
        crate::threads::plant(mutant);
    }
    if args.calibrate {
        return crate::calibrate::run(args, cores() as u32, global, output);
    }
    let jobs = args.jobs.unwrap_or_else(cores);
    let (exit, document) = if let Some(rounds) = args.twins {
        run_all_twins(rounds, jobs, output)
    } else if args.files.is_empty() {
        run_swarm(&swarm_options(args, jobs)?, output)
    } else {
        return simulate_experiments(args, global, output);
    };
    output.document(&document);
    Ok(exit)
}

/// Reads a list of protocols.
pub(super) fn parse_protocols(names: &[String]) -> Result<Vec<Protocol>, CommandError> {
    let parse = |name: &String| {
        Protocol::from_name(name.trim())
            .ok_or_else(|| CommandError::refusal(format!("`{name}` is not a protocol"), PROTOCOLS_HELP))
    };
    names.iter().map(parse).collect()
}

fn swarm_options(args: &Sim, jobs: usize) -> Result<Swarm, CommandError> {
    let seeds = match (args.seeds, args.seed) {
        (Some(seeds), _) => seeds,
        (None, Some(_)) => 1,
        (None, None) => DEFAULT_SEEDS,
    };
    Ok(Swarm {
        first_seed: args.seed.unwrap_or(0),
        seed_count: seeds,
        time_limit: args
            .minutes
            .map(|minutes| Duration::from_secs_f64(minutes * 60.0)),
        threads: jobs,
        protocols: parse_protocols(&args.protocols)?,
        shrink: args.shrink,
        prints_coverage: args.coverage,
        prints_events: args.trace,
    })
}

fn simulate_experiments(args: &Sim, global: &Global, output: &Output) -> Result<Exit, CommandError> {
    let costs = assumed_costs(args)?;
    let policy_choice = PolicyChoice::read(args)?;
    let mut overrides = parse_overrides(&args.set)?;
    if let Some(minutes) = args.minutes {
        overrides.push(("phases.measure".to_owned(), format!("{}s", minutes * 60.0)));
    }

    // All files are read before the first is run, so that an error in the last is reported at once.
    let mut loaded_by_point = Vec::new();
    let mut exit = Exit::Pass;
    for file in &args.files {
        for point in policy_choice.points() {
            let changes: Vec<_> = overrides.iter().chain(point).cloned().collect();
            match load_once_per_seed(file, &changes, args, output) {
                Ok(loaded) => loaded_by_point.push((point, loaded)),
                Err(error) => exit = exit.worse(output.report(error)),
            }
        }
    }
    if exit != Exit::Pass {
        return Ok(exit);
    }

    let all = loaded_by_point.iter().flat_map(|(_, loaded)| loaded);
    unsupported::check_for_simulation(all.map(|(_, experiment)| experiment))?;

    let cases: Vec<_> = loaded_by_point
        .iter()
        .map(|(point, loaded)| {
            (
                *point,
                for_scoring(loaded, &[overrides.as_slice(), point.as_slice()].concat()),
            )
        })
        .collect();
    if let Some(plan) = policy_choice.plan(&cases, args)? {
        let threads = args.jobs.unwrap_or_else(cores);
        return policies::run(
            &plan,
            SimulationOptions { costs, threads },
            &global.runs_dir,
            output,
        );
    }

    let experiments: Vec<_> = loaded_by_point
        .into_iter()
        .flat_map(|(_, loaded)| loaded)
        .collect();
    let settings = Settings {
        changes: set_flags(&overrides),
        ..Platform {
            costs,
            ..Platform::at(Location::Sim)
        }
        .into_settings(&global.runs_dir)
    };
    if args.jobs.is_some() {
        let help = "leave it out: files are run one after the other; swarms and comparisons of policies have threads";
        return Err(CommandError::refusal("--jobs has no effect here", help));
    }
    let fail_fast = false;
    Ok(run_all(&experiments, &settings, fail_fast, None, output))
}

/// The experiments as a comparison of policies runs them. A set has one slot unless `slots` is stated, because several
/// policies, the reference bounds among them, cannot size larger ones.
fn for_scoring(loaded: &[(String, Experiment)], overrides: &[(String, String)]) -> Vec<Experiment> {
    let adapt = |(text, experiment): &(String, Experiment)| {
        let mut experiment = experiment.clone();
        if experiment.platform().slots > 1 && !states_key(text, overrides, "platform", "slots") {
            experiment.edit_platform(|platform| platform.slots = 1);
        }
        experiment
    };
    loaded.iter().map(adapt).collect()
}

fn cores() -> usize {
    std::thread::available_parallelism().map_or(1, std::num::NonZero::get)
}

/// The durations that the simulation assumes, with the pod start time from `--start-delay`.
fn assumed_costs(args: &Sim) -> Result<Costs, CommandError> {
    let mut costs = Costs::default();
    if let Some(delay) = &args.start_delay {
        costs.pod_start = tally_config::parse_duration(delay).ok_or_else(|| {
            CommandError::refusal(
                format!("`--start-delay {delay}` is not a duration"),
                "write 60ms or 2s",
            )
        })?;
    }
    Ok(costs)
}

/// One file, once per seed.
fn load_once_per_seed(
    file: &Path,
    overrides: &[(String, String)],
    args: &Sim,
    output: &Output,
) -> Result<Vec<(String, Experiment)>, CommandError> {
    let first_seed = match args.seed {
        Some(seed) => seed,
        None => {
            let (_, experiment) = load(file, overrides, output)?;
            experiment.seed
        }
    };
    let load_seed = |index: u64| {
        let seed = ("seed".to_owned(), first_seed.wrapping_add(index).to_string());
        let with_seed: Vec<_> = overrides.iter().cloned().chain([seed]).collect();
        let (source, mut experiment) = load(file, &with_seed, output)?;
        // `--start-delay` is already in the costs, which apply once the file's own delay is cleared. A delay from
        // `--set` wins over both.
        if args.start_delay.is_some() && overrides.iter().all(|(key, _)| key != "platform.start_delay") {
            experiment.edit_platform(|platform| platform.scaling.start_delay = None);
        }
        Ok((source, experiment))
    };
    (0..args.seeds.unwrap_or(1).max(1)).map(load_seed).collect()
}
