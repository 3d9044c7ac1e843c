//! `tally run FILE... --against ARM,...`, or of a file with [compare]: the same experiment on several arms, side by side.
//!
//! `experiments` is indexed by arm and then by pair.

use std::time::Instant;

use serde_json::{Value, json};
use tally_config::{Experiment, Plan};
use tally_history::Gate;
use tally_reports::{Comparison, JunitFound, JunitSuite};

use super::{Run, RunPlugin};
use crate::summary::write_suites;
use crate::validate::{in_arm, load, load_live};
use tally_output::{CommandError, Exit, Output};
use tally_runner::comparison::{Arm, ComparisonPlan, conclude, run_comparison};
use tally_runner::run::{Interrupt, Settings, seed};

/// Up to how many trials of each arm an undecided gate adds. On a busy machine, that decides 98 % of the comparisons in which an
/// arm is a tenth away from the limit.
const DEFAULT_MAX_TRIALS: u32 = 30;

/// Runs every file on every arm.
pub(super) fn run(plans: &[ComparisonPlan], settings: &Settings, args: &Run, output: &Output) -> Exit {
    let interrupt = Interrupt::listen();
    let mut exit = Exit::Pass;
    let mut compared = Vec::new();
    for plan in plans {
        let remark = if plan.gates.is_empty() {
            "  (a difference between arms does not change the verdict)"
        } else {
            ""
        };
        let result = compare(plan, settings, args.fail_fast, interrupt, output);
        output.line(&format!(
            "{}  exit {}{remark}",
            result.exit.word(),
            result.exit.code()
        ));
        exit = exit.worse(result.exit);
        compared.push(result);
        if interrupt.is_set() || (args.fail_fast && exit != Exit::Pass) {
            break;
        }
    }
    if let Some(file) = &args.junit {
        let suites: Vec<JunitSuite<'_>> = compared.iter().flat_map(Compared::suites).collect();
        if let Err(error) = write_suites(file, &suites) {
            exit = exit.worse(output.report(error));
        }
    }
    let documents: Vec<Value> = compared.iter().map(Compared::document).collect();
    output.document(&json!({ "exit_code": exit.code(), "comparisons": documents }));
    exit
}

/// A file that was run on every arm.
struct Compared {
    /// The name of the JUnit suite of each arm: `EXPERIMENT: ARM`.
    names: Vec<String>,
    exit: Exit,
    seconds: f64,
    directory: Option<std::path::PathBuf>,
    /// None if nothing could be compared.
    comparison: Option<Comparison>,
}

impl Compared {
    fn document(&self) -> Value {
        json!({
            "exit_code": self.exit.code(), "verdict": self.exit.word(),
            "directory": self.directory, "comparison": self.comparison,
        })
    }

    fn suites(&self) -> Vec<JunitSuite<'_>> {
        if let Some(comparison) = &self.comparison {
            return JunitSuite::of_arms(comparison, &self.names, self.seconds);
        }
        let empty_suite = |name| JunitSuite {
            name,
            verdict: self.exit.word(),
            passed: false,
            seconds: 0.0,
            results: JunitFound::Nothing,
        };
        self.names.iter().map(|name| empty_suite(name)).collect()
    }
}

/// Runs one file on every arm and compares them.
fn compare(
    plan: &ComparisonPlan,
    settings: &Settings,
    fail_fast: bool,
    interrupt: Interrupt,
    output: &Output,
) -> Compared {
    let started = Instant::now();
    let trials = run_comparison(plan, settings, fail_fast, interrupt, output);
    let (comparison_exit, comparison) = match &trials.directory {
        Some(directory) => conclude(&settings.runs_dir, directory, &plan.gates, trials.exit, output),
        None => (Exit::Environment, None),
    };
    let name = plan.first_experiment().map_or("", |first| first.name.as_str());
    Compared {
        names: plan
            .arms
            .iter()
            .map(|arm| format!("{name}: {}", arm.label))
            .collect(),
        // Without a comparison, the verdict of the trials explains why there is none.
        exit: if comparison.is_some() || trials.exit == Exit::Pass {
            comparison_exit
        } else {
            trials.exit
        },
        seconds: started.elapsed().as_secs_f64(),
        directory: trials.directory,
        comparison,
    }
}

/// Reads the experiment once per arm and pair, so that all problems are reported before anything runs.
pub(super) fn plan(
    file: &std::path::Path,
    args: &Run,
    overrides: &[(String, String)],
    plugin: Option<&dyn RunPlugin>,
    output: &Output,
) -> Result<ComparisonPlan, CommandError> {
    let (mut source, mut original) = load(file, overrides, output)?;
    crate::compare::check_gates(&args.fail_if, &original.load_names())?;

    let declared_arms = original.compare.as_ref().map(|compare| compare.arms.as_slice());
    // `--against` replaces the arms of the file.
    let arms_from_file = if args.against.is_empty() {
        declared_arms
    } else {
        None
    };
    // Several arms in the file are the whole comparison; otherwise the plug-in adds the unchanged experiment.
    let is_complete = arms_from_file.is_some_and(|arms| arms.len() > 1);
    let names = arms_from_file.unwrap_or(&args.against);
    let (arms, uses_live_table) = match plugin {
        Some(plugin) if original.service().is_none() => plugin.arms(names, is_complete, &original, output)?,
        _ => {
            let mut arms = Arm::parse_all(names, &original, &|text| Arm::of_service(text, &original))
                .map_err(CommandError::Several)?;
            // Two named programs are compared with each other; a single one with the program of the file.
            if arms.len() < 2 {
                arms.push(Arm::unchanged("file".to_owned()));
            }
            (arms, false)
        }
    };

    let load = if uses_live_table { load_live } else { load };
    if uses_live_table {
        let without_live_table = original;
        (source, original) = load(file, overrides, output)?;
        if original != without_live_table {
            let file = file.display();
            output.note(&format!(
                "an arm is a live HorizontalPodAutoscaler, so [live] of {file} applies to every arm"
            ));
        }
    }

    let of_file = original.compare.as_ref();
    let file_gates = of_file.iter().flat_map(|compare| &compare.fail_if);
    let gates: Vec<Gate> = file_gates.chain(&args.fail_if).cloned().collect();
    let budget = args.max_trials.or_else(|| of_file?.max_trials);
    let spare_pairs = match budget {
        Some(_) if gates.is_empty() => {
            return Err(CommandError::refusal(
                "only a gate adds trials, and there is none",
                "add one with --fail-if, or set --trials",
            ));
        }
        _ if gates.is_empty() => 0,
        budget => budget
            .unwrap_or(DEFAULT_MAX_TRIALS)
            .saturating_sub(original.trials),
    };

    let mut experiments = Vec::new();
    for arm in &arms {
        let mut pairs = Vec::new();
        for pair in 0..original.trials.max(1) + spare_pairs {
            let mut trial_overrides = overrides.to_vec();
            trial_overrides.extend(arm.changes.iter().cloned());
            trial_overrides.push(("seed".to_owned(), seed(original.seed, pair).to_string()));
            trial_overrides.push(("trials".to_owned(), "1".to_owned()));
            // An arm's trials differ only in their seed, so its files are checked once.
            let loaded = load(file, &trial_overrides, output).and_then(|loaded| match pair {
                0 => crate::validate::validate_files(file, loaded),
                _ => Ok(loaded),
            });
            let (_, experiment) = loaded.map_err(in_arm(&arm.label))?;
            pairs.push(experiment);
        }
        experiments.push(pairs);
    }

    if let [only] = &arms[..] {
        let problem = format!("`{}` is the only arm, so there is nothing to compare", only.label);
        return Err(CommandError::refusal(
            problem,
            "name one with --against that differs from the file's own settings",
        ));
    }
    must_be_fair(&arms, &experiments)?;
    if !args.dry_run {
        must_start_alike(&arms, &experiments, args, output)?;
    }

    Ok(ComparisonPlan {
        source,
        arms,
        experiments,
        gates,
        spare_pairs,
    })
}

/// Refuses arms whose workloads would begin with different numbers of pods.
fn must_start_alike(
    arms: &[Arm],
    experiments: &[Vec<Experiment>],
    args: &Run,
    output: &Output,
) -> Result<(), CommandError> {
    let mut initial_pods = Vec::new();
    for (arm, pairs) in arms.iter().zip(experiments) {
        let pods = crate::workload::check(&pairs[0], args.in_cluster, output).map_err(in_arm(&arm.label))?;
        initial_pods.extend(pods.map(|pods| (&arm.label, pods)));
    }

    if let Some(&(first, first_pods)) = initial_pods.first()
        && let Some((other, pods)) = initial_pods.iter().find(|(_, pods)| *pods != first_pods)
    {
        return Err(CommandError::refusal(
            format!(
                "`{first}` would begin with {first_pods} pod(s) and `{other}` with {pods}, so no trial would count"
            ),
            "give all arms the same minimum; to see what another one gives, run each by itself",
        ));
    }
    Ok(())
}

/// Refuses arms whose results could not be compared, before anything is run.
fn must_be_fair(arms: &[Arm], experiments: &[Vec<Experiment>]) -> Result<(), CommandError> {
    let settings: Vec<Value> = experiments
        .iter()
        .map(|pairs| serde_json::to_value(pairs.first()).unwrap_or_default())
        .collect();
    let labelled: Vec<(&str, Vec<&Value>)> = arms
        .iter()
        .zip(&settings)
        .map(|(arm, settings)| (arm.label.as_str(), vec![settings]))
        .collect();
    let Err(unfair) = tally_reports::check_comparable(&labelled, &tally_runner::registry().reports) else {
        return must_send_same_requests(arms, experiments);
    };
    let help = "arms share everything but what is compared: scaler, protocol, suite, dispatch; change it for all with --set";
    let refusal = |problem| CommandError::refusal(problem, help).context("not comparable");
    Err(CommandError::Several(
        unfair.problems.into_iter().map(refusal).collect(),
    ))
}

/// Refuses arms of a service whose loads differ: the comparison is between services, not between loads.
fn must_send_same_requests(arms: &[Arm], experiments: &[Vec<Experiment>]) -> Result<(), CommandError> {
    let first_trials = experiments.iter().filter_map(|pairs| pairs.first());
    let plan_fingerprint = |experiment: &Experiment| {
        experiment
            .service()
            .is_some()
            .then(|| Plan::expand(experiment, &tally_runner::registry().format).fingerprint)
    };
    let fingerprints: Vec<Option<String>> = first_trials.map(plan_fingerprint).collect();
    let Some(other) = fingerprints.iter().position(|plan| *plan != fingerprints[0]) else {
        return Ok(());
    };
    let (baseline, other) = (&arms[0].label, &arms[other].label);
    Err(CommandError::refusal(
        format!("not comparable: `{baseline}` and `{other}` get different requests"),
        "arms share their loads; change these for all at the top of the file",
    ))
}

/// Prints what each comparison would do and touch, and the order of its trials.
pub(super) fn print_dry_run(plans: &[ComparisonPlan], settings: &Settings, output: &Output) -> Exit {
    let mut documents = Vec::new();
    for plan in plans {
        let Some(first) = plan.experiments.first().and_then(|pairs| pairs.first()) else {
            continue;
        };
        output.line(&super::explain_one_arm(first));
        let footprint = plan.footprint(settings);
        output.line(&footprint.to_string());
        let labels: Vec<&str> = plan.arms.iter().map(|arm| arm.label.as_str()).collect();
        output.line(&format!(
            "{} arms: {}. The trials run in this order:",
            labels.len(),
            labels.join(", ")
        ));
        let mut order = Vec::new();
        for slot in plan.slots() {
            // `slot.pair` counts from 1.
            let seed = plan.experiments[slot.arm][slot.pair as usize - 1].seed;
            output.line(&format!(
                "  trial {}, seed {seed}: {}",
                slot.pair, labels[slot.arm]
            ));
            order.push(json!({ "arm": labels[slot.arm], "trial": slot.pair, "seed": seed }));
        }
        if plan.spare_pairs > 0 {
            output.line(&format!(
                "While a gate is undecided, up to {} more trials of each arm follow.",
                plan.spare_pairs
            ));
        }
        documents.push(json!({ "name": first.name, "arms": labels, "order": order, "spare_trials": plan.spare_pairs, "footprint": footprint }));
    }
    output.document(&json!({ "dry_run": true, "comparisons": documents }));
    Exit::Pass
}
