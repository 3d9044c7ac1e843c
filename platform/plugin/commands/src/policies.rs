//! `tally sim FILE... --policies a,b`: compares policies on the same arrivals in virtual time, in one report.
//!
//! The policies are autoscaling policies. Each runs on every case with every seed. Every experiment gives one case for
//! each point.

use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::time::Instant;

use serde_json::json;
use tally_base::Cause;
use tally_config::{Experiment, Plan};
use tally_core::Silent;
use tally_history::write_documents;
use tally_model::{PlatformConfig, Pools, Scaler};
use tally_platform_config::PlatformExperiment;
use tally_platform_reports::{
    Curves, PolicyArm, PolicyCase, PolicyComparison, PolicyRun, policies_html, policies_text,
};
use tally_platform_target::Functions;
use tally_platform_target::simulate::{PolicyResult, Scenario};
use tally_simulated::Costs;

use crate::threads::run_parallel;
use tally_output::{CommandError, Exit, Output, Progress};
use tally_runner::run::Interrupt;

/// The page of a comparison of policies.
const PAGE: &str = "policies.html";
/// The width of the text report, in columns.
const TEXT_WIDTH: usize = 130;

/// One experiment at one point of a sweep, once per seed.
pub(super) struct Case {
    /// Name of the experiment, and the point of the sweep.
    name: String,
    /// One for each seed; never empty.
    experiments: Vec<Experiment>,
}

impl Case {
    /// `point` has the values that were changed.
    pub(super) fn new(point: &[(String, String)], experiments: Vec<Experiment>) -> Self {
        let name = experiments.first().map_or("", |first| first.name.as_str());
        let point = point.iter().map(|(key, value)| format!(" {key}={value}"));
        Self {
            name: std::iter::once(name.to_owned()).chain(point).collect(),
            experiments,
        }
    }
}

/// What is compared, and how.
pub(super) struct PolicyPlan {
    pub(super) cases: Vec<Case>,
    pub(super) policies: Vec<Scaler>,
    /// The command line that reproduces the comparison.
    pub(super) reproduction_command: String,
}

/// The simulation's assumed costs and its number of threads.
#[derive(Clone, Copy, Debug)]
pub(super) struct SimulationOptions {
    pub(super) costs: Costs,
    pub(super) threads: usize,
}

/// Runs every policy on every case and writes the comparison.
pub(super) fn run(
    plan: &PolicyPlan,
    options: SimulationOptions,
    runs_dir: &Path,
    output: &Output,
) -> Result<Exit, CommandError> {
    let mut experiments = plan.cases.iter().flat_map(|case| &case.experiments);
    let refusal = experiments.find_map(|experiment| {
        let mut policies = plan.policies.iter();
        policies.find_map(|policy| experiment.platform().why_unsupported(*policy))
    });
    if let Some(problem) = refusal {
        return Err(CommandError::refusal(
            problem,
            "leave out that policy, or `pools` and `slots`",
        ));
    }

    let started = Instant::now();
    let interrupt = Interrupt::listen();

    let mut problems = Vec::new();
    let mut cases = Vec::new();
    let mut progress = output.progress();
    let mut usage = ResourceUsage::default();
    for (index, case) in plan.cases.iter().enumerate() {
        let label = format!("{} of {}: {}", index + 1, plan.cases.len(), case.name);
        match simulate_case(&plan.policies, options, case, interrupt, &mut progress, &label) {
            Ok((result, case_usage)) => {
                cases.push(result);
                usage.add(&case_usage);
            }
            Err(problem) => problems.push(problem),
        }
        if let Some(exit) = interrupt.exit() {
            output.note("interrupted: nothing is compared");
            return Ok(exit);
        }
        progress.step(&label);
    }
    drop(progress);

    CommandError::if_any(problems)?;

    let comparison = PolicyComparison {
        schema_version: 1,
        cases,
        effort: usage.describe(started.elapsed().as_secs_f64(), options.threads),
        repro: plan.reproduction_command.clone(),
    };
    output.line(&policies_text(&comparison, TEXT_WIDTH, output.is_colored()));

    let page = write_comparison(&comparison, runs_dir).map_err(CommandError::environment)?;
    output.line(&format!("comparison: {}", page.display()));

    // A policy may be slow, but must not lose requests. An unanswered request is lost unless it is overdue,
    // which means that the platform was still working on it.
    let [unanswered, wrong, ..] = comparison.error_counts();
    let arms = comparison.cases.iter().flat_map(|case| &case.arms);
    let overdue: u64 = arms.flat_map(|arm| &arm.runs).map(|run| run.overdue).sum();
    let exit = if unanswered > overdue || wrong > 0 {
        Exit::Unsafe
    } else if overdue > 0 {
        Exit::Fail
    } else {
        Exit::Pass
    };
    output.document(&json!({ "exit_code": exit.code(), "page": page, "comparison": comparison }));
    Ok(exit)
}

/// The resources that a comparison used.
#[derive(Default)]
struct ResourceUsage {
    runs: usize,
    events: u64,
    simulated_seconds: f64,
    /// Real time, summed over all threads.
    wall_seconds: f64,
}

impl ResourceUsage {
    fn of(results: &[PolicyResult]) -> Self {
        Self {
            runs: results.len(),
            events: results.iter().map(|result| result.events).sum(),
            simulated_seconds: results.iter().map(|result| result.simulated_seconds).sum(),
            wall_seconds: results.iter().map(|result| result.wall_seconds).sum(),
        }
    }

    fn add(&mut self, other: &Self) {
        self.runs += other.runs;
        self.events += other.events;
        self.simulated_seconds += other.simulated_seconds;
        self.wall_seconds += other.wall_seconds;
    }

    fn describe(&self, seconds: f64, threads: usize) -> String {
        format!(
            "{} runs, {:.0} s of virtual time in {seconds:.1} s on {threads} thread(s): {:.0} times real time per thread, {:.2} million events per thread-second.",
            self.runs,
            self.simulated_seconds,
            self.simulated_seconds / self.wall_seconds.max(1e-9),
            self.events as f64 / self.wall_seconds.max(1e-9) / 1e6
        )
    }
}

/// Every policy on every seed of a case.
fn simulate_case(
    policies: &[Scaler],
    options: SimulationOptions,
    case: &Case,
    interrupt: Interrupt,
    progress: &mut Progress,
    label: &str,
) -> Result<(PolicyCase, ResourceUsage), CommandError> {
    let modules = tally_platform_target::Modules::default();
    let scenario = |experiment: &Experiment| {
        let oracle = Functions::of(experiment, &modules)?.oracle(&Silent(|| 0, || interrupt.is_set()));
        let plan = Plan::expand(experiment, tally_platform_config::format());
        Ok(Scenario::new(plan, oracle?))
    };
    let scenarios: Result<Vec<Scenario>, Cause> = case.experiments.iter().map(scenario).collect();
    let scenarios = scenarios.map_err(CommandError::bad_input)?;
    let seed_count = scenarios.len();
    let total = policies.len() * seed_count;

    let mut results: Vec<Option<Result<PolicyResult, String>>> = (0..total).map(|_| None).collect();
    run_parallel(
        options.threads,
        total as u64,
        |job| {
            // Jobs are numbered by policy first, then by seed.
            let policy = policies[job as usize / seed_count];
            let seed_index = job as usize % seed_count;
            let platform = PlatformConfig {
                scaler: policy,
                ..case.experiments[seed_index].platform().clone()
            };
            let result = scenarios[seed_index].simulate(&platform, options.costs);
            result.map_err(|problem| format!("{} with {policy}: {problem}", case.name))
        },
        |job, result| {
            results[job as usize] = Some(result);
            let done = results.iter().flatten().count();
            progress.tick(&format!("{label}: {done} of {total} runs"));
            if interrupt.is_set() {
                ControlFlow::Break(())
            } else {
                ControlFlow::Continue(())
            }
        },
    );

    let interrupted = || Err("interrupted".to_owned());
    let results = results
        .into_iter()
        .map(|result| result.unwrap_or_else(interrupted));
    let results: Vec<PolicyResult> = results.collect::<Result<_, _>>().map_err(CommandError::setup)?;

    // Results under another load than the planned one cannot be compared.
    if let Some(reason) = results.iter().find_map(|result| result.invalid_reason.as_ref()) {
        return Err(CommandError::inconclusive(format!(
            "{}: cannot tell: {reason}",
            case.name
        )));
    }

    let arms = policies.iter().zip(results.chunks(seed_count.max(1)));
    let compared = PolicyCase {
        name: case.name.clone(),
        title: case
            .experiments
            .first()
            .map_or_else(String::new, |first| first.title.clone()),
        setting: case
            .experiments
            .first()
            .map_or_else(String::new, describe_setting),
        arms: arms
            .map(|(policy, runs)| policy_arm(*policy, &case.experiments, runs))
            .collect(),
    };
    Ok((compared, ResourceUsage::of(&results)))
}

fn policy_arm(policy: Scaler, experiments: &[Experiment], runs: &[PolicyResult]) -> PolicyArm {
    let run = |(experiment, result): (&Experiment, &PolicyResult)| PolicyRun {
        seed: experiment.seed,
        scores: result.scores,
        unanswered: result.unanswered,
        overdue: result.overdue,
        wrong: result.wrong,
        refused: result.refused,
        failed: result.failed,
    };
    let steps_in_seconds = |curve: &tally_platform_history::elasticity::StepCurve| {
        let steps = curve.steps();
        steps.map(|(at, sets)| (at as f64 / 1e9, sets)).collect()
    };
    PolicyArm {
        policy: policy.to_string(),
        runs: experiments.iter().zip(runs).map(run).collect(),
        curves: runs.first().map_or_else(Curves::default, |first| Curves {
            supply: steps_in_seconds(&first.supply),
            demand: steps_in_seconds(&first.demand),
        }),
    }
}

/// What the experiment asks of a policy, in words.
fn describe_setting(experiment: &Experiment) -> String {
    let platform = experiment.platform();
    let start = platform.scaling.start_delay;
    let start = start.map_or_else(String::new, |delay| format!(", sets take {delay:?} to start"));
    let pools = match (platform.pools, platform.slots) {
        (Pools::PerOperation, 1) => String::new(),
        (pools, slots) => format!(" (pools = {pools}, slots = {slots})"),
    };
    format!(
        "Objective {:?} for 95 % of the tasks of each 5 s, {} to {} sets per layer{pools}{start}",
        platform.scaling.objective, platform.bounds.min, platform.bounds.max
    )
}

fn write_comparison(comparison: &PolicyComparison, runs_dir: &Path) -> Result<PathBuf, Cause> {
    let page = policies_html(comparison)?;
    let json = serde_json::to_string_pretty(comparison)?;
    let text = policies_text(comparison, TEXT_WIDTH, false);
    let directory = tally_history::comparison_directory(runs_dir, "policies")?;
    let documents = [
        (PAGE, page),
        ("comparison.json", json + "\n"),
        ("summary.txt", text),
    ];
    write_documents(&directory, &documents)?;
    Ok(directory.join(PAGE))
}
