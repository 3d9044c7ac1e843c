//! `tally run EXPERIMENT...`.

use std::path::Path;
use std::time::Instant;

use serde_json::json;
use tally_config::Experiment;

use super::changes::changes;
use super::closing::{Entry, table, write_junit};
use super::fit::must_fit;
use super::validate::load;
use crate::args::{Global, Run};
use tally_agents::{AGENTS_MAX, Agents};
use tally_output::{Exit, Output};
use tally_platform_target::Target;
use tally_runner::run::{Interrupt, Settings, play};

/// Runs every experiment, in order.
pub(crate) fn run(args: &Run, global: &Global, output: &Output) -> Exit {
    let Some(target) = Target::from_name(&args.target) else {
        let help = "there are `local`, `sim`, `kind` and `kube`";
        output.error(&format!("target `{}` is not there", args.target), Some(help));
        return Exit::BadInput;
    };
    let Some(overrides) = overrides(args, output) else {
        return Exit::BadInput;
    };
    // All files are read before the first is played, so that an error in the last is reported at once.
    let mut experiments = Vec::new();
    let mut exit = Exit::Pass;
    for file in &args.files {
        match load(file, &overrides, output) {
            Ok(loaded) => experiments.push(loaded),
            Err(worse) => exit = exit.worse(worse),
        }
    }
    let read = experiments.iter().map(|(_, experiment)| experiment);
    if let Err(worse) = must_fit(read, target, true, output) {
        exit = exit.worse(worse);
    }
    let agents = agents(args, target, &experiments).unwrap_or_else(|(problem, help)| {
        output.error(&problem, Some(help));
        exit = exit.worse(Exit::BadInput);
        None
    });
    if args.attach && experiments.iter().any(|(_, one)| one.service.is_some()) {
        output.error(
            "--attach is for Tally's platform, and a file tests a service of your own",
            Some("leave it out"),
        );
        exit = exit.worse(Exit::BadInput);
    }
    let compares = match compares(args, &experiments) {
        Ok(compares) => compares,
        Err((problem, help)) => {
            output.error(problem, Some(help));
            exit = exit.worse(Exit::BadInput);
            false
        }
    };
    for (_, experiment) in experiments.iter().filter(|(_, one)| !one.policies.is_empty()) {
        let policy = experiment.platform.scaler;
        output.note(&format!(
            "{}: `{policy}` drives; the `policies` of [platform] are compared by `tally sim`",
            experiment.name
        ));
    }
    if exit != Exit::Pass {
        // Otherwise the file of an earlier run could be taken for this one's result.
        let refused = |file: &std::path::PathBuf| Entry::refused(&file.display().to_string());
        if let Some(junit) = &args.junit {
            let entries: Vec<Entry> = args.files.iter().map(refused).collect();
            exit = exit.worse(write_junit(junit, &entries, output));
        }
        return exit;
    }
    if compares {
        return super::against::run(args, agents, &overrides, global, output);
    }
    if args.dry_run {
        for (_, experiment) in &experiments {
            output.line(&explain_one_arm(experiment));
        }
        output.document(&json!({ "dry_run": true, "experiments": experiments.len() }));
        return Exit::Pass;
    }
    let mut settings = Settings {
        attach: args.attach,
        keep_data: args.keep_data,
        target,
        agents,
        changes: changes(args, &overrides),
        ..Settings::new(&global.runs_dir)
    };
    if matches!(target, Target::Kind | Target::Kube)
        && let Err(exit) = super::on_cluster::prepare(args, &mut settings, output)
    {
        return exit;
    }
    let exit = play_all(
        &experiments,
        &settings,
        args.fail_fast,
        args.junit.as_deref(),
        output,
    );
    super::on_cluster::after_run(&settings, output);
    exit
}

/// The agents that the flags ask for; none if this process sends the load.
fn agents(
    args: &Run,
    target: Target,
    experiments: &[(String, Experiment)],
) -> Result<Option<Agents>, (String, &'static str)> {
    let (count, in_cluster) = (args.agents.unwrap_or(1), args.in_cluster);
    if args.agents.is_none() && !in_cluster {
        return Ok(None);
    }
    if !(1..=AGENTS_MAX).contains(&count) {
        return Err((
            format!("--agents {count}: there can be 1 to {AGENTS_MAX}"),
            "a single agent sends tens of thousands of requests a second",
        ));
    }
    if target == Target::Sim {
        return Err((
            "agents send to a platform that really runs, and the target is `sim`".to_owned(),
            "leave out --agents and --in-cluster, or choose --target local or kind",
        ));
    }
    let is_here = |one: &Experiment| match &one.service {
        Some(service) => service.workload.is_none(),
        None => target == Target::Local,
    };
    match experiments.iter().find(|(_, one)| in_cluster && is_here(one)) {
        Some((_, one)) => Err((
            format!(
                "--in-cluster needs a cluster, and `{}` is not played on one",
                one.name
            ),
            "name a `workload`, or add --target kind for the platform; --agents N alone sends from N processes of this machine",
        )),
        None => Ok(Some(Agents { count, in_cluster })),
    }
}

/// Whether to compare arms, by a flag or because the files ask for it.
fn compares(args: &Run, experiments: &[(String, Experiment)]) -> Result<bool, (&'static str, &'static str)> {
    let arms = experiments.iter().filter(|(_, one)| one.compare.is_some());
    match arms.count() {
        _ if !args.against.is_empty() => Ok(true),
        0 => Ok(false),
        _ if args.no_compare => Ok(false),
        some if some < experiments.len() => Err((
            "some of these files have arms in [compare], and others have none",
            "run those with [compare] by themselves, or play none of their arms with --no-compare",
        )),
        _ => Ok(true),
    }
}

/// Plays experiments one after the other; the exit code is that of the worst. `junit` has only those that were played
/// before an interruption.
pub(crate) fn play_all(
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
        let finished = play(source, experiment, settings, interrupt, output);
        exit = exit.worse(finished.exit);
        let entry = Entry {
            name: experiment.name.clone(),
            seconds: started.elapsed().as_secs_f64(),
            finished,
        };
        if output.is_quiet() {
            output.line(&entry.line());
        } else {
            show(&entry.finished, output);
        }
        let stop = interrupt.is_set() || (fail_fast && entry.finished.exit != Exit::Pass);
        entries.push(entry);
        if stop {
            break;
        }
    }
    table(&entries, output);
    if let Some(file) = junit {
        exit = exit.worse(write_junit(file, &entries, output));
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
pub(crate) fn show(finished: &tally_runner::run::Finished, output: &Output) {
    if let Some(report) = &finished.report {
        output.line(&tally_reports::text(report, 110, output.is_colored()));
    }
    if let Some(directory) = &finished.directory {
        output.line(&format!("report: {}", directory.join("report.html").display()));
    }
}

fn overrides(args: &Run, output: &Output) -> Option<Vec<(String, String)>> {
    let mut overrides = pairs(&args.set, output)?;
    overrides.extend(args.seed.map(|seed| ("seed".to_owned(), seed.to_string())));
    overrides.extend(
        args.trials
            .map(|trials| ("trials".to_owned(), trials.to_string())),
    );
    Some(overrides)
}

/// The keys and values of `--set`. Prints an error and returns none if a pair has no `=`.
pub(crate) fn pairs(set: &[String], output: &Output) -> Option<Vec<(String, String)>> {
    let mut pairs = Vec::new();
    for pair in set {
        let Some((key, value)) = pair.split_once('=') else {
            output.error(
                &format!("--set {pair} has no `=`"),
                Some("write --set platform.replicas=7"),
            );
            return None;
        };
        pairs.push((key.trim().to_owned(), value.trim().to_owned()));
    }
    Some(pairs)
}

/// Explains an experiment without its `[compare]`, which flags may have overridden.
pub(super) fn explain_one_arm(experiment: &Experiment) -> String {
    let mut alone = experiment.clone();
    alone.compare = None;
    tally_config::explain(&alone)
}
