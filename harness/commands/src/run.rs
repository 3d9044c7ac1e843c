//! `tally run EXPERIMENT...`: reads and validates all experiments, and then runs each by itself or as a comparison.
//!
//! Throughout this file, a `(String, Experiment)` is an experiment with its TOML source.

mod against;
mod once;

use std::path::{Path, PathBuf};
use std::time::Instant;

use clap::Args;
use serde_json::json;
use tally_config::Experiment;

use crate::global::Global;
use crate::launcher::Services;
use crate::overwrite::{self, Kind};
use crate::summary::{Entry, print_table, write_junit};
use crate::validate::{load, validate_files};
use tally_agents::{AGENTS_MAX, Agents};
use tally_output::{CommandError, Exit, Output};
use tally_runner::comparison::{Arm, ComparisonPlan};
use tally_runner::run::Launcher as _;
use tally_runner::run::{Interrupt, Settings, execute, set_flags};

/// The flags that mean nothing beside `--once` and `--find-rate`.
const FULL_RUN_FLAGS: [&str; 9] = [
    "against",
    "fail_if",
    "max_trials",
    "trials",
    "dry_run",
    "agents",
    "in_cluster",
    "fail_fast",
    "junit",
];

/// The flags of `tally run`.
#[derive(Clone, Debug, Args)]
pub struct Run {
    /// Experiment files, or names from the catalog such as `burst`.
    #[arg(required = true, value_name = "EXPERIMENT")]
    pub(crate) files: Vec<PathBuf>,
    /// Random seed; overrides the file's.
    #[arg(long)]
    pub(crate) seed: Option<u64>,
    /// Compare with these arms, such as `old=./orders-1.4,new=./orders-1.5`; see `tally help run`.
    ///
    /// The first arm is the baseline. For a service, an arm is `LABEL=PROGRAM` or `KEY=VALUE`. For the platform, it is a scaler such as
    /// `hpa` or `fixed-4`, a setting such as `protocol=none`, `whole` (expressions are not split) or `sim` (virtual time); `+` combines
    /// several. On a cluster there are also `hpa-cpu`, `hpa-queue` and `kubelet`.
    #[arg(long, value_name = "ARM,...", value_delimiter = ',')]
    pub(crate) against: Vec<String>,
    /// Pass a comparison only if no arm differs from the first by this much, and add trials until that is decided: `p99 > +10%`. May be repeated.
    #[arg(long, value_name = "GATE", value_parser = tally_config::parse_gate, conflicts_with = "no_compare")]
    pub(crate) fail_if: Vec<tally_history::Gate>,
    /// Up to how many trials of each arm an undecided gate adds. Default: 30.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=1_000), conflicts_with = "no_compare")]
    pub(crate) max_trials: Option<u32>,
    /// Ignore the file's [compare] table.
    #[arg(long, conflicts_with = "against")]
    pub(crate) no_compare: bool,
    /// Number of trials per arm; overrides the file's.
    #[arg(long)]
    pub(crate) trials: Option<u32>,
    /// Override a value of the file: `--set phases.measure=1m`.
    #[arg(long = "set", value_name = "KEY=VALUE")]
    pub(crate) set: Vec<String>,
    /// Only validate the experiment, and print its timeline and all that it would touch.
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Send one iteration of each load, without faults, and print every request, response, capture and check.
    #[arg(long, conflicts_with_all = FULL_RUN_FLAGS, conflicts_with = "find_rate")]
    pub(crate) once: bool,
    /// Search for the highest rate of requests or iterations at which the expectations hold.
    #[arg(long, conflicts_with_all = FULL_RUN_FLAGS)]
    pub(crate) find_rate: bool,
    /// Send the load from N processes, each with an equal share of the plan.
    #[arg(long, value_name = "N")]
    pub(crate) agents: Option<u32>,
    /// Send the load from Jobs in the cluster; --agents sets their number.
    #[arg(long, help_heading = "On a cluster")]
    pub(crate) in_cluster: bool,
    /// Keep the data directories of the programs even if the run passes.
    #[arg(long, conflicts_with = "dry_run")]
    pub(crate) keep_data: bool,
    /// Serve live figures to Prometheus; a port alone is on loopback.
    #[arg(long, value_name = "[IP:]PORT", value_parser = crate::metrics::address, conflicts_with = "dry_run")]
    pub(crate) metrics: Option<std::net::SocketAddr>,
    /// Stop after the first experiment that does not pass.
    #[arg(long)]
    pub(crate) fail_fast: bool,
    /// Write the verdicts as JUnit XML, for CI systems; a comparison has one suite per arm.
    #[arg(long, value_name = "FILE", conflicts_with = "dry_run")]
    pub(crate) junit: Option<PathBuf>,
}

/// What a plug-in decides in `tally run`, from the flags that it added.
pub trait RunPlugin {
    /// Why an experiment cannot run with these flags. It is asked about every experiment, also those of a service.
    fn refusals(&self, experiment: &Experiment, agents: Option<Agents>, output: &Output)
    -> Vec<CommandError>;

    /// Builds the arms in `names` for the plug-in's experiment `own`. Unless `is_complete`, the unchanged experiment is an arm
    /// too. The returned boolean says whether the file's `[live]` table applies to all arms.
    ///
    /// # Errors
    /// Everything that is wrong with the names.
    fn arms(
        &self,
        names: &[String],
        is_complete: bool,
        own: &Experiment,
        output: &Output,
    ) -> Result<(Vec<Arm>, bool), CommandError>;

    /// Further changes, as for `--set`, that these experiments need in order to describe where they will run.
    fn changes(
        &self,
        experiments: &[(String, Experiment)],
        overrides: &[(String, String)],
        output: &Output,
    ) -> Vec<(String, String)>;

    /// The launcher for a dry run, for which nothing is prepared.
    fn preview(&self) -> std::sync::Arc<dyn tally_runner::run::Launcher>;

    /// Prepares what all trials share, and sets the launcher in `settings`.
    ///
    /// # Errors
    /// Why that failed; then no trial runs.
    fn prepare(&self, settings: &mut Settings, output: &Output) -> Result<(), CommandError>;

    /// Called after the last trial.
    fn finish(&self, output: &Output);
}

/// Runs every experiment, in order.
///
/// # Errors
/// Why none was run.
pub fn run(
    args: &Run,
    plugin: Option<&dyn RunPlugin>,
    global: &Global,
    output: &Output,
) -> Result<Exit, CommandError> {
    if let Some(file) = &args.junit {
        overwrite::check(file, Kind::Junit)?;
    }
    let mut overrides = overrides(args)?;
    let agents = (args.agents.is_some() || args.in_cluster).then(|| Agents {
        count: args.agents.unwrap_or(1),
        in_cluster: args.in_cluster,
    });
    let (experiments, comparisons) = match read_experiments(args, &mut overrides, agents, plugin, output) {
        Ok(read) => read,
        Err(error) => {
            // Otherwise the file of an earlier run could be taken for this one's result.
            let refused = |file: &PathBuf| Entry::refused(&file.display().to_string());
            let entries: Vec<Entry> = args.files.iter().map(refused).collect();
            let unwritten = args
                .junit
                .as_ref()
                .and_then(|file| write_junit(file, &entries).err());
            return Err(CommandError::Several(
                [error].into_iter().chain(unwritten).collect(),
            ));
        }
    };

    let metrics = crate::metrics::serve(args.metrics, output)?;
    let mut settings = Settings {
        keep_data: args.keep_data,
        metrics,
        agents,
        changes: set_flags(&overrides),
        ..Settings::new(&global.runs_dir, &Services)
    };
    if args.dry_run {
        settings.plugin_launcher = plugin.map(RunPlugin::preview);
        return Ok(if comparisons.is_empty() {
            print_dry_run(&experiments, &settings, output)
        } else {
            against::print_dry_run(&comparisons, &settings, output)
        });
    }
    // Some modes run only a part of an experiment, and store all of it.
    if args.once || args.find_rate {
        for (_, experiment) in &experiments {
            tally_load::register_secrets(experiment, &settings.runs_dir);
        }
    }
    match &experiments[..] {
        [experiment] if args.once => return once::run(experiment, &settings, output),
        [(source, experiment)] if args.find_rate => {
            return crate::find_rate::run(source, experiment, &overrides, &settings, output);
        }
        _ => {}
    }
    if let Some(plugin) = plugin {
        plugin.prepare(&mut settings, output)?;
    }
    let exit = if comparisons.is_empty() {
        run_all(
            &experiments,
            &settings,
            args.fail_fast,
            args.junit.as_deref(),
            output,
        )
    } else {
        against::run(&comparisons, &settings, args, output)
    };
    if let Some(plugin) = plugin {
        plugin.finish(output);
    }
    Ok(exit)
}

/// Prints what each experiment would do and touch.
fn print_dry_run(experiments: &[(String, Experiment)], settings: &Settings, output: &Output) -> Exit {
    let mut total_footprint = tally_config::Footprint::default();
    for (_, experiment) in experiments {
        let footprint = settings.footprint(experiment);
        output.line(&explain_one_arm(experiment));
        output.line(&footprint.to_string());
        total_footprint.extend(footprint);
    }

    output.document(
        &json!({ "dry_run": true, "experiments": experiments.len(), "footprint": total_footprint }),
    );
    Exit::Pass
}

/// Reads and checks all files and their arms before the first one runs, so that an error in the last is reported at once.
/// The plug-in's changes are added to `overrides`.
fn read_experiments(
    args: &Run,
    overrides: &mut Vec<(String, String)>,
    agents: Option<Agents>,
    plugin: Option<&dyn RunPlugin>,
    output: &Output,
) -> Result<(Vec<(String, Experiment)>, Vec<ComparisonPlan>), CommandError> {
    let mut experiments = Vec::new();
    let mut exit = Exit::Pass;
    for file in &args.files {
        // A run checks its input files when it starts, so a single experiment needs no check in advance.
        let loaded = load(file, overrides, output).and_then(|loaded| {
            if args.dry_run || args.files.len() > 1 {
                validate_files(file, loaded)
            } else {
                Ok(loaded)
            }
        });
        match loaded {
            Ok(loaded) => experiments.push(loaded),
            Err(error) => exit = exit.worse(output.report(error)),
        }
    }

    let mut refusals = Vec::new();
    if let Some(agents) = agents {
        refusals.extend(refuse_agents(agents, &experiments));
    }
    if let Some(plugin) = plugin {
        for (_, experiment) in &experiments {
            refusals.extend(plugin.refusals(experiment, agents, output));
        }
    }
    let is_comparison = wants_comparison(args, &experiments).unwrap_or_else(|refusal| {
        refusals.push(refusal);
        false
    });

    // Several experiments may be refused for the same flag.
    refusals.dedup_by(|one, other| one.to_string() == other.to_string() && one.help() == other.help());
    for refusal in refusals {
        exit = exit.worse(output.report(refusal));
    }
    if exit != Exit::Pass {
        return Err(CommandError::Reported(exit));
    }

    let changes = plugin.map_or_else(Vec::new, |plugin| plugin.changes(&experiments, overrides, output));
    if !changes.is_empty() {
        overrides.retain(|(key, _)| changes.iter().all(|(changed, _)| changed != key));
        overrides.extend(changes);
        let changed = args.files.iter().map(|file| load(file, overrides, output));
        experiments = changed.collect::<Result<_, _>>()?;
    }

    let mut comparisons = Vec::new();
    if is_comparison {
        for file in &args.files {
            comparisons.push(against::plan(file, args, overrides, plugin, output)?);
        }
    }
    Ok((experiments, comparisons))
}

/// Whether the text of an experiment or an override states `table.key`, instead of leaving it to its default.
pub fn states_key(text: &str, overrides: &[(String, String)], table: &str, key: &str) -> bool {
    let file = text.parse::<toml::Table>().unwrap_or_default();
    file.get(table).and_then(|keys| keys.get(key)).is_some()
        || overrides
            .iter()
            .any(|(path, _)| path.split_once('.') == Some((table, key)))
}

/// Why these agents cannot send the load.
fn refuse_agents(agents: Agents, experiments: &[(String, Experiment)]) -> Option<CommandError> {
    if !(1..=AGENTS_MAX).contains(&agents.count) {
        return Some(CommandError::refusal(
            format!("--agents {}: there can be 1 to {AGENTS_MAX}", agents.count),
            "a single agent sends tens of thousands of requests a second",
        ));
    }
    experiments
        .iter()
        .find_map(|(_, experiment)| tally_load::refuse_agents(experiment, agents))
        .map(|(problem, help)| CommandError::refusal(problem, help))
}

/// Whether to compare arms, by a flag or because the files ask for it.
fn wants_comparison(args: &Run, experiments: &[(String, Experiment)]) -> Result<bool, CommandError> {
    if args.once || args.find_rate {
        if args.files.len() > 1 {
            return Err(CommandError::refusal(
                "--once and --find-rate take one experiment",
                "run them one by one",
            ));
        }
        return Ok(false);
    }
    if !args.against.is_empty() {
        return Ok(true);
    }

    let files_with_arms = experiments
        .iter()
        .filter(|(_, experiment)| experiment.compare.is_some())
        .count();
    if files_with_arms == 0 && (!args.fail_if.is_empty() || args.max_trials.is_some()) {
        return Err(CommandError::refusal(
            "--fail-if and --max-trials need arms to compare",
            "name them with --against; a limit for one run is an [[expect]]",
        ));
    }
    if files_with_arms == 0 || args.no_compare {
        return Ok(false);
    }
    if files_with_arms < experiments.len() {
        return Err(CommandError::refusal(
            "some of these files have arms in [compare], and others have none",
            "run those with [compare] by themselves, or run none of their arms with --no-compare",
        ));
    }
    Ok(true)
}

/// Runs experiments one after the other; the exit code is that of the worst. `junit` has only those that were run
/// before an interruption.
pub fn run_all(
    experiments: &[(String, Experiment)],
    settings: &Settings,
    fail_fast: bool,
    junit: Option<&Path>,
    output: &Output,
) -> Exit {
    let interrupt = Interrupt::listen();
    let mut exit = Exit::Pass;
    let mut entries: Vec<Entry> = Vec::new();
    for (source, experiment) in experiments {
        let started = Instant::now();
        let finished = execute(source, experiment, settings, interrupt, output);
        exit = exit.worse(finished.exit);
        let entry = Entry {
            name: experiment.name.clone(),
            seconds: started.elapsed().as_secs_f64(),
            finished,
        };

        if output.is_quiet() {
            output.line(&entry.line());
        } else {
            print_finished(&entry.finished, output);
        }

        let stop = interrupt.is_set() || (fail_fast && entry.finished.exit != Exit::Pass);
        entries.push(entry);
        if stop {
            break;
        }
    }

    print_table(&entries, output);
    if let Some(file) = junit
        && let Err(error) = write_junit(file, &entries)
    {
        exit = exit.worse(output.report(error));
    }

    let documents: Vec<_> = entries
        .iter()
        .map(|Entry { finished, .. }| {
            json!({
                "exit_code": finished.exit.code(), "verdict": finished.exit.word(),
                "directory": finished.directory, "report": finished.report,
            })
        })
        .collect();
    output.document(&json!({ "exit_code": exit.code(), "experiments": documents }));
    exit
}

/// Prints the summary of a finished experiment.
pub fn print_finished(finished: &tally_runner::run::Finished, output: &Output) {
    if let Some(report) = &finished.report {
        crate::summary::print(report, output);
    }
    if let Some(page) = finished.page() {
        output.line(&format!("report: {}", page.display()));
    }
}

fn overrides(args: &Run) -> Result<Vec<(String, String)>, CommandError> {
    let mut overrides = parse_overrides(&args.set)?;
    overrides.extend(args.seed.map(|seed| ("seed".to_owned(), seed.to_string())));
    overrides.extend(
        args.trials
            .map(|trials| ("trials".to_owned(), trials.to_string())),
    );
    Ok(overrides)
}

/// The keys and values of `--set`.
///
/// # Errors
/// If a pair has no `=`.
pub fn parse_overrides(set: &[String]) -> Result<Vec<(String, String)>, CommandError> {
    let parse = |pair: &String| match pair.split_once('=') {
        Some((key, value)) => Ok((key.trim().to_owned(), value.trim().to_owned())),
        None => Err(CommandError::refusal(
            format!("--set {pair} has no `=`"),
            "write --set platform.replicas=7",
        )),
    };
    set.iter().map(parse).collect()
}

/// Explains an experiment without its `[compare]`, which flags may have overridden.
fn explain_one_arm(experiment: &Experiment) -> String {
    Services.register_secrets(experiment, Path::new(""));
    let mut alone = experiment.clone();
    alone.compare = None;
    tally_config::explain(&alone, &tally_runner::registry().format)
}
