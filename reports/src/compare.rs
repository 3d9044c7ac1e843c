//! Compares arms: their results, how certain the differences are, and whether the arms can be compared at all.
//!
//! The trial is the unit: requests of one trial are not independent, so every metric is computed per trial and arms are
//! compared over trials. Only plans that ran on every arm are compared.

mod fairness;
mod gate;
mod sentence;

use std::collections::BTreeSet;

use tally_history::{Document, Extra, RunReader, SCHEMA_VERSION, describe_changes};

use crate::arm::{Arm, ArmTrials, ComparedRun, ComparedTrial};
use crate::comparison::{ArmResult, Comparison, ExpectationOutcome, ExpectationResults, Pairing, TrialLine};
use crate::metric::{self, ComparedMetric, FAULT_METRICS, METRICS, MetricResult, Values, WORKLOAD_METRICS};
use crate::plugin::{Plugins, Sections, Subject};
use crate::run_report::{Correctness, RunReport, TrialReport};
use crate::service::{plugin_for, sections_of};
pub use fairness::{NotComparable, check_comparable};
pub use sentence::{safety_sentence, title, title_lists_labels};

/// For each arm, the trials that are compared.
type TrialsByArm<'a> = Vec<Vec<ComparedTrial<'a>>>;

impl ComparedRun {
    /// Reads a run that has its results.
    ///
    /// # Errors
    /// If a file is missing (the run crashed, or was not judged) or damaged.
    pub fn read(id: &str, run: &RunReader, plugins: Plugins<'_>) -> tally_history::Result<Self> {
        let mut report: RunReport = run.document(Document::Results)?;
        report.attach(run, plugins)?;
        let record = run.record();
        Ok(Self {
            id: id.to_owned(),
            seed: record.seed,
            plan: record.plan.clone(),
            target: record.target.clone(),
            settings: run.resolved()?,
            environment: run.environment()?,
            report,
            directory: run.directory().to_owned(),
            page: None,
            changed_files: describe_changes(&run.changed()?),
        })
    }
}

impl Comparison {
    /// Compares arms, each with at least one run. If they were `interleaved`, the nth trials of one plan are a pair.
    ///
    /// # Errors
    /// Names every field that must be equal on all arms and is not.
    pub fn of(arms: &[Arm], interleaved: bool, plugins: Plugins<'_>) -> Result<Self, NotComparable> {
        let subject = sections_of_arms(arms, plugins).subject();
        // Both checks run even if one fails, so that the error names every problem.
        let (settings, (trials_by_arm, notes)) = match (
            fairness::differing_settings(arms, plugins),
            trials_with_shared_plans(arms, subject),
        ) {
            (Ok(settings), Ok(shared_trials)) => (settings, shared_trials),
            (settings, shared_trials) => {
                let problems = settings.err().into_iter().flat_map(|error| error.problems);
                let problems = problems.chain(shared_trials.err()).collect();
                return Err(NotComparable { problems });
            }
        };

        let pair_key = |entry: &ComparedTrial<'_>| (entry.seed(), entry.plan().to_owned(), entry.repetition);
        let pair_keys = |trials: &Vec<ComparedTrial<'_>>| -> Vec<_> { trials.iter().map(pair_key).collect() };
        let has_same_keys = trials_by_arm
            .iter()
            .all(|trials| pair_keys(trials) == pair_keys(&trials_by_arm[0]));
        // If a plan ran several times, only the order of the runs can pair its runs across arms.
        let has_repeated_plan = trials_by_arm.iter().any(|trials| {
            let plans: BTreeSet<&str> = trials.iter().map(ComparedTrial::plan).collect();
            plans.len() < trials.len()
        });
        let paired = has_same_keys && (interleaved || !has_repeated_plan);

        let labels: Vec<&str> = arms.iter().map(|arm| arm.label.as_str()).collect();
        let runs = || arms.iter().flat_map(|arm| &arm.runs);
        let change_notes =
            runs().filter_map(|run| Some(format!("{}: {}.", run.id, run.changed_files.as_ref()?)));
        let result = |(arm, trials): (&Arm, &Vec<_>)| arm_result(arm, trials, subject);
        let mut comparison = Self {
            schema_version: SCHEMA_VERSION,
            name: runs().next().map_or_default(|run| run.report.name.clone()),
            title: title(&arms[0], &labels),
            verdict: None,
            sentences: Vec::new(),
            of_service: plugin_for(plugins, all_trials(arms)).is_none(),
            pairing: if paired {
                Pairing::Paired
            } else {
                Pairing::Unpaired
            },
            arms: arms.iter().zip(&trials_by_arm).map(result).collect(),
            expectations: expectations(arms, &trials_by_arm),
            gates: Vec::new(),
            numbers: compare_metrics(&trials_by_arm, paired, subject),
            settings,
            environment: fairness::differing_environment(arms),
            notes: change_notes.chain(notes).collect(),
            extra: Extra::default(),
        };

        let valid = only_valid(arms, trials_by_arm);
        for plugin in plugins {
            plugin.complete_comparison(&mut comparison, &valid);
        }
        comparison.notes.extend(sentence::notes(&comparison, interleaved));
        comparison.sentences = sentence::sentences(&comparison, subject.cost_metric);
        Ok(comparison)
    }
}

fn all_trials(arms: &[Arm]) -> impl Iterator<Item = &TrialReport> + Clone {
    let runs = arms.iter().flat_map(|arm| &arm.runs);
    runs.flat_map(|run| &run.report.trials)
}

/// The sections for the system that `arms` tested.
pub(crate) fn sections_of_arms<'a>(arms: &[Arm], plugins: Plugins<'a>) -> &'a dyn Sections {
    sections_of(plugins, all_trials(arms))
}

/// The trials of every arm whose timings are compared.
pub fn valid_trials<'a>(arms: &'a [Arm], plugins: Plugins<'_>) -> Vec<ArmTrials<'a>> {
    let common = trials_with_shared_plans(arms, sections_of_arms(arms, plugins).subject());
    let (trials_by_arm, _notes) = common.unwrap_or_default();
    only_valid(arms, trials_by_arm)
}

fn only_valid<'a>(arms: &'a [Arm], trials_by_arm: TrialsByArm<'a>) -> Vec<ArmTrials<'a>> {
    let valid = |(arm, mut trials): (&'a Arm, Vec<ComparedTrial<'a>>)| {
        trials.retain(ComparedTrial::is_valid);
        ArmTrials { arm, trials }
    };
    arms.iter().zip(trials_by_arm).map(valid).collect()
}

fn compare_metrics(trials_by_arm: &TrialsByArm<'_>, paired: bool, subject: &Subject) -> Vec<MetricResult> {
    let trials = || trials_by_arm.iter().flatten().map(|entry| entry.trial);
    let mut metrics: Vec<&ComparedMetric> = METRICS.iter().chain(subject.metrics).collect();
    if trials().all(|trial| !trial.summary.programs.is_empty()) {
        metrics.extend(&metric::PROGRAM_METRICS);
    }
    if trials().all(|trial| trial.workload.is_some()) {
        metrics.extend(&WORKLOAD_METRICS);
    }
    if trials().any(|trial| !trial.summary.faults.is_empty()) {
        metrics.extend(subject.fault_metrics.iter().chain(&FAULT_METRICS));
    }
    if trials()
        .flat_map(|trial| &trial.summary.cluster)
        .any(|cluster| !cluster.failovers.is_empty())
    {
        metrics.extend(&metric::FAILOVER_METRICS);
    }
    let values = |metric: &&ComparedMetric| -> Values {
        // An invalid trial has no value.
        let value = |entry: &ComparedTrial<'_>| {
            (metric.value_of)(entry.trial).filter(|value| entry.is_valid() && value.is_finite())
        };
        trials_by_arm
            .iter()
            .map(|trials| trials.iter().map(value).collect())
            .collect()
    };
    let values_by_metric: Vec<Values> = metrics.iter().map(values).collect();
    // The more metrics are compared, the likelier one differs by chance, so each result takes their number into account.
    let families = metric::family_sizes(&values_by_metric);
    let result = |(metric, values)| MetricResult::of(metric, values, paired, &families);
    metrics.into_iter().zip(values_by_metric).map(result).collect()
}

/// For each arm, the trials whose seed and plan all other arms have too, in the same order; and notes on those left out.
fn trials_with_shared_plans<'a>(
    arms: &'a [Arm],
    subject: &Subject,
) -> Result<(TrialsByArm<'a>, Vec<String>), String> {
    let trials_by_arm: TrialsByArm<'a> = arms.iter().map(|arm| arm.trials(subject.name)).collect();
    let plans = |trials: &Vec<ComparedTrial<'_>>| -> BTreeSet<(u64, String)> {
        trials
            .iter()
            .map(|entry| (entry.seed(), entry.plan().to_owned()))
            .collect()
    };

    let mut shared_plans = trials_by_arm.first().map_or_default(plans);
    for trials in trials_by_arm.iter().skip(1) {
        shared_plans = shared_plans.intersection(&plans(trials)).cloned().collect();
    }

    if shared_plans.is_empty() {
        let shown = arms.iter().zip(&trials_by_arm).map(|(arm, trials)| {
            let plans: BTreeSet<&str> = trials
                .iter()
                .map(|entry| short_fingerprint(entry.plan()))
                .collect();
            let plans: Vec<&str> = plans.into_iter().take(4).collect();
            let plans = if plans.is_empty() {
                "none".to_owned()
            } else {
                plans.join(" / ")
            };
            format!("{plans} on {}", arm.label)
        });
        let shown = shown.collect::<Vec<_>>().join(", ");
        return Err(format!(
            "no workload fingerprint (`plan`) is common to all arms: {shown}"
        ));
    }

    let mut kept = Vec::new();
    let mut notes = Vec::new();
    for (arm, trials) in arms.iter().zip(trials_by_arm) {
        let distinct_trials = trials.len();
        let repeated_trials = arm.trial_count() - distinct_trials;
        if repeated_trials > 0 {
            notes.push(format!(
                "{repeated_trials} of {} trials of {} repeat another one (same seed, in virtual time) and are left out.",
                arm.trial_count(),
                arm.label
            ));
        }

        let mut trials: Vec<ComparedTrial<'_>> = trials
            .into_iter()
            .filter(|entry| shared_plans.contains(&(entry.seed(), entry.plan().to_owned())))
            .collect();
        if trials.len() < distinct_trials {
            notes.push(format!(
                "{} of {distinct_trials} trials of {} are left out: not every arm has their plan.",
                distinct_trials - trials.len(),
                arm.label
            ));
        }
        trials.sort_by(|a, b| (a.seed_and_plan(), a.repetition).cmp(&(b.seed_and_plan(), b.repetition)));
        kept.push(trials);
    }

    mark_unequal_starts(&mut kept);
    Ok((kept, notes))
}

/// The first characters of a fingerprint.
pub(crate) fn short_fingerprint(plan: &str) -> &str {
    plan.get(..12).unwrap_or(plan)
}

/// Invalidates each trial that began with another number of ready pods than its partner in the baseline.
fn mark_unequal_starts(arms: &mut [Vec<ComparedTrial<'_>>]) {
    let Some((baseline, others)) = arms.split_first_mut() else {
        return;
    };
    for entry in others.iter_mut().flatten() {
        let partner = baseline.iter().find(|partner| {
            (partner.seed_and_plan(), partner.repetition) == (entry.seed_and_plan(), entry.repetition)
        });
        if let (Some(pods), Some(baseline_pods)) = (
            entry.initial_ready_pods(),
            partner.and_then(ComparedTrial::initial_ready_pods),
        ) {
            entry.unequal_start = (pods != baseline_pods).then_some([pods, baseline_pods]);
        }
    }
}

fn arm_result(arm: &Arm, trials: &[ComparedTrial<'_>], subject: &Subject) -> ArmResult {
    let checked = || trials.iter().filter_map(|entry| entry.trial.correctness.as_ref());
    // Where a loss shows only in a read-back, a trial with unread writes cannot claim that nothing was lost.
    let checked_for_loss = || {
        checked().filter(|correctness| {
            let has_read_all = correctness.reads > 0 && correctness.unread_note().is_none();
            !subject.needs_read_back || has_read_all || correctness.lost_or_corrupted() > 0
        })
    };
    let line = |entry: &ComparedTrial<'_>| TrialLine {
        run: entry.run.id.clone(),
        page: entry.run.page.clone(),
        seed: entry.seed(),
        plan: entry.plan().to_owned(),
        verdict: entry.run.report.verdict.clone(),
        valid: entry.is_valid(),
        void: entry.invalid_reason(),
    };
    ArmResult {
        label: arm.label.clone(),
        trials: trials.iter().map(line).collect(),
        unsafe_answers: (checked_for_loss().count() == trials.len())
            .then(|| checked_for_loss().map(Correctness::lost_or_corrupted).sum()),
        accepted: checked().map(|correctness| correctness.accepted).sum(),
        extra: Extra::default(),
    }
}

/// Every expectation of any run that is compared, in the order in which they first appear.
fn expectations(arms: &[Arm], trials_by_arm: &TrialsByArm<'_>) -> Vec<ExpectationResults> {
    let mut results_so_far: Vec<ExpectationResults> = Vec::new();
    for (arm_index, (arm, trials)) in arms.iter().zip(trials_by_arm).enumerate() {
        // A run with several trials evaluated them together.
        let is_compared = |run: &&ComparedRun| trials.iter().any(|entry| std::ptr::eq(entry.run, *run));
        for run in arm.runs.iter().filter(is_compared) {
            for line in &run.report.expectations {
                let known = results_so_far
                    .iter()
                    .position(|results| results.text == line.text && results.when == line.when);
                let position = known.unwrap_or(results_so_far.len());
                if known.is_none() {
                    results_so_far.push(ExpectationResults {
                        text: line.text.clone(),
                        when: line.when.clone(),
                        arms: vec![Vec::new(); arms.len()],
                    });
                }
                results_so_far[position].arms[arm_index].push(ExpectationOutcome {
                    run: run.id.clone(),
                    held: line.held,
                    shown: line.shown.clone(),
                });
            }
        }
    }
    results_so_far
}
