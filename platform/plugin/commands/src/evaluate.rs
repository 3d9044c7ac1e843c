//! `tally evaluate`: the platform beside its Kubernetes baselines, as one report.

use std::collections::BTreeSet;
use std::path::Path;

use crate::evaluation::{
    ALL, Remaining, Schedule, Topic, check_output_dir, format_estimate, lost_node, select, venue_of,
    write_report_files,
};
use serde_json::{Value, json};
use tally_output::{CommandError, Exit, Output};
use tally_platform_reports::{Evaluation, EvaluationSection, Venue, evaluation_summary};
use tally_platform_target::Location;
use tally_platform_target::deploy::{Arm, Bundle, ClusterTarget};
use tally_runner::run::{Interrupt, Settings};

use crate::args::Evaluate;
use crate::launcher::Platform;
use crate::on_cluster::{cleanup_hint, install_for_runs, selected_cluster};
use tally_commands::Global;

/// Runs the trials that are still missing, then writes the report.
pub(crate) fn run(
    bundle: Bundle,
    args: &Evaluate,
    global: &Global,
    output: &Output,
) -> Result<Exit, CommandError> {
    let target = Location::from_name(&args.target).unwrap_or(Location::Sim);
    let selected = select(&args.only);
    lost_node::check_selection(&selected, target)?;
    let (topics, unavailable): (Vec<&Topic>, Vec<&Topic>) = selected
        .into_iter()
        .partition(|topic| topic.arms(venue_of(target)).is_some());
    // A topic that cannot run here is skipped, unless the user asked for it by name.
    if let Some(topic) = unavailable.first()
        && args.only.iter().any(|name| name == topic.name)
    {
        return Err(CommandError::refusal(
            format!("the topic `{}` needs a cluster", topic.name),
            "add --target kind",
        ));
    }

    let mut schedule =
        Schedule::new(&topics, target, args.trials, &global.runs_dir).map_err(CommandError::bug)?;
    let remaining = schedule.remaining();
    print_plan(&remaining, &schedule, output);
    if args.dry_run {
        let topic_json = |progress: &Remaining| {
            json!({
                "name": progress.topic, "arms": progress.arms, "trials": progress.trials,
                "done": progress.finished_trials, "seconds": progress.estimated_time.as_secs(),
            })
        };
        output.document(
            &json!({ "dry_run": true, "topics": remaining.iter().map(topic_json).collect::<Value>() }),
        );
        return Ok(Exit::Pass);
    }
    let output_dir = &out_flag(args).unwrap_or(schedule.root()).to_owned();
    check_output_dir(&topics, venue_of(target), output_dir)?;
    std::fs::create_dir_all(output_dir).map_err(|error| {
        CommandError::environment(error)
            .context(output_dir.display())
            .with_help("choose another place with --out")
    })?;

    let cluster = prepare_cluster(bundle, args, &mut schedule, output)?;

    // This launches the trials. `Arm::Own` is only a default: each arm gets a copy with its own value from `for_arm`.
    let platform = Platform {
        cluster: cluster.clone().map(|cluster| (cluster, Arm::Own)),
        ..Platform::at(target)
    };
    let settings = Settings {
        // Flags such as `--context` are not in the experiment file, but are needed to repeat a trial.
        changes: args.cluster.flags(),
        ..platform.into_settings(&global.runs_dir)
    };
    let (exit, sections) = schedule.run(&settings, output_dir, Interrupt::listen(), output);
    if let Some(cluster) = &cluster {
        output.note(&cleanup_hint(cluster));
    }
    let Some(sections) = sections else {
        output.note("No report was written. The same command continues with the trials that are missing.");
        output.document(&json!({ "exit_code": exit.code(), "page": null }));
        return Ok(exit);
    };
    let evaluation = Evaluation {
        venue: venue_of(target),
        command: reproduction_command(args),
        sections,
    };
    Ok(write_report(&evaluation, output_dir, exit, output))
}

/// The directory that the user gave with `--out`.
fn out_flag(args: &Evaluate) -> Option<&Path> {
    args.into.as_deref()
}

/// Installs what the missing trials need; none if they need no cluster.
fn prepare_cluster(
    bundle: Bundle,
    args: &Evaluate,
    schedule: &mut Schedule,
    output: &Output,
) -> Result<Option<ClusterTarget>, CommandError> {
    let remaining = schedule.remaining();
    let unfinished = remaining
        .iter()
        .filter(|progress| progress.finished_trials < progress.trials && progress.venue == Venue::Cluster);
    let arms = unfinished.flat_map(|progress| {
        progress
            .arms
            .iter()
            .map(|label| (progress.topic, Arm::of_label(label)))
    });
    // A cluster without resource metrics can run the other topics, so that ends only an evaluation that names its topics.
    let (optional, required): (Vec<_>, Vec<_>) =
        arms.partition(|(_, arm)| *arm == Arm::HpaCpuSized && args.only.iter().all(|name| name == ALL));
    let required: Vec<Arm> = required.into_iter().map(|(_, arm)| arm).collect();
    if required.is_empty() {
        return Ok(None);
    }

    if required.contains(&Arm::HighlyAvailable) {
        let cluster = selected_cluster(bundle, &args.target, &args.cluster)?;
        lost_node::check_cluster(&cluster, &reproduction_command(args))?;
    }
    let cluster = install_for_runs(bundle, &args.target, &args.cluster, &required, output)?;
    for (topic, arm) in optional {
        let prepared = arm.prepare(&cluster, &tally_trial::Foreground::new(output.progress()));
        if let Err(problem) = prepared {
            output.note(&format!("The topic `{topic}` is left out: {problem}"));
            schedule.skip(topic);
        }
    }
    Ok(Some(cluster))
}

/// Prints what will run and how long it will take.
fn print_plan(remaining: &[Remaining], schedule: &Schedule, output: &Output) {
    for progress in remaining {
        let arms = progress.arms.join(", ");
        output.line(&format!(
            "{}: {} of {} trials to run ({arms})",
            progress.topic,
            progress.trials - progress.finished_trials,
            progress.trials
        ));
    }
    let root = schedule.root().display();
    output.line(&if remaining.iter().all(|progress| progress.finished_trials == progress.trials) {
        format!("All trials are in {root} already; remove it to measure again.")
    } else {
        let time = format_estimate(remaining.iter().map(|progress| progress.estimated_time).sum());
        format!("This takes {time}. Trials are saved in {root}, so the same command resumes after an interruption.")
    });
}

fn write_report(evaluation: &Evaluation, output_dir: &Path, exit: Exit, output: &Output) -> Exit {
    output.line(&format!("\n{}", evaluation_summary(evaluation)));
    if evaluation.venue == Venue::Simulation {
        output.line("Virtual time, with modelled baselines. To measure: tally evaluate --target kind");
    }
    let page = match write_report_files(evaluation, output_dir) {
        Ok(page) => page,
        // The verdict of the trials may outrank this error.
        Err(cause) => return exit.worse(output.report(CommandError::environment(cause))),
    };
    output.line(&format!(
        "report: {} (Markdown: README.md beside it)",
        page.display()
    ));
    for section in &evaluation.sections {
        let trials = section.arms.first().map_or(0, |arm| arm.runs.len());
        for line in explain_inconclusive(section.name, trials, &inconclusive_trials(section)) {
            output.line(&line);
        }
    }
    // The "lies" are the wrong results that some topics make a worker return. A baseline has no replicas to
    // mask them, so they are expected there and do not affect the exit code.
    let expected = if evaluation.sections.iter().any(EvaluationSection::loses_node) {
        "the outage of the baseline"
    } else {
        "the lies of a baseline"
    };
    output.line(&format!(
        "{}  exit {}  (that of the worst trial, not counting {expected})",
        exit.word(),
        exit.code()
    ));
    // `recoveries` compares each later arm with the baseline.
    let topics = evaluation.sections.iter().map(|section| {
        json!({
            "name": section.name,
            "comparison": section.comparison,
            "recoveries": section.recoveries,
        })
    });
    output.document(&json!({ "exit_code": exit.code(), "page": page, "topics": topics.collect::<Value>() }));
    exit
}

/// A trial of which Tally could not tell whether it passed.
struct InconclusiveTrial<'a> {
    arm: &'a str,
    seed: u64,
    /// The summary of its run, which gives the reason.
    sentence: &'a str,
    directory: &'a Path,
}

fn inconclusive_trials(section: &EvaluationSection) -> Vec<InconclusiveTrial<'_>> {
    let runs = section
        .arms
        .iter()
        .flat_map(|arm| arm.runs.iter().map(move |run| (arm, run)));
    runs.filter(|(_, run)| run.report.exit_code == Exit::Inconclusive.code())
        .map(|(arm, run)| InconclusiveTrial {
            arm: &arm.label,
            seed: run.seed,
            sentence: &run.report.sentence,
            directory: &run.directory,
        })
        .collect()
}

/// Why trials of a topic were inconclusive, and how to make up for them. Each arm has had `trials_per_arm`.
fn explain_inconclusive(topic: &str, trials_per_arm: usize, trials: &[InconclusiveTrial<'_>]) -> Vec<String> {
    let mut lines = Vec::new();
    for trial in trials {
        lines.push(format!(
            "{topic}: the trial of {} with seed {} is inconclusive. {}",
            trial.arm, trial.seed, trial.sentence
        ));
        lines.push(format!("  its report is in {}", trial.directory.display()));
    }
    // The trials of a pair share their seed, and one more pair makes up for all of them.
    let pairs: BTreeSet<u64> = trials.iter().map(|trial| trial.seed).collect();
    if !pairs.is_empty() {
        lines.push(format!(
            "  A busy machine is a common cause. To add trials, run the command on an idle one with `--trials {}`, and \
             `--only {topic}` as its only topic. Finished trials stay, and so does their exit code.",
            trials_per_arm + pairs.len()
        ));
    }
    lines
}

/// The command that repeats this report.
fn reproduction_command(args: &Evaluate) -> String {
    let mut command = "tally evaluate".to_owned();
    if args.target != Location::Sim.name() {
        command.push_str(&format!(" --target {}", args.target));
    }
    if let Some(trials) = args.trials {
        command.push_str(&format!(" --trials {trials}"));
    }
    // Write `--only a --only b`, because the report would not put a command with `a,b` in backticks. A later evaluation
    // looks for the command in backticks to recognize README.md as a report that it may overwrite.
    for topic in &args.only {
        command.push_str(&format!(" --only {topic}"));
    }
    // `--out` is left out if its path needs quoting, or is absolute and so means nothing on another machine.
    let is_shell_safe = |c: char| c.is_ascii_alphanumeric() || "/-_.".contains(c);
    let output_dir = out_flag(args)
        .filter(|output_dir| output_dir.is_relative())
        .and_then(|output_dir| output_dir.to_str());
    if let Some(output_dir) = output_dir.filter(|output_dir| output_dir.chars().all(is_shell_safe)) {
        command.push_str(&format!(" --out {output_dir}"));
    }
    command
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_inconclusive_trial_is_named_with_its_reason_and_a_remedy() {
        assert!(explain_inconclusive("quorum", 6, &[]).is_empty());

        let trials = [("kubelet", 4), ("pbft", 4), ("pbft", 5)].map(|(arm, seed)| InconclusiveTrial {
            arm,
            seed,
            sentence: "No kill was confirmed.",
            directory: Path::new("runs/a"),
        });
        let text = explain_inconclusive("quorum", 6, &trials).join("\n");
        for part in [
            "quorum: the trial of pbft with seed 5 is inconclusive. No kill was confirmed.",
            "runs/a",
            "`--trials 8`",
            "`--only quorum`",
        ] {
            assert!(text.contains(part), "{part}: {text}");
        }
    }
}
