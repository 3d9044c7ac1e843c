//! Compares several arms: their results, how certain the differences are, and whether the arms can be compared at all.
//!
//! The trial is the unit: requests of one trial are not independent, so every number is computed per trial and arms are compared
//! over trials. The first arm is what the others are compared with.

mod calibration;
mod expected;
mod fairness;
mod headline;
mod input;
mod number;
mod reaction;
mod sentence;
mod statistics;
mod table;
mod workload;

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use tally_history::SCHEMA_VERSION;

pub use calibration::{Calibration, CalibrationError};
pub use expected::{Expected, Outcome};
pub(crate) use fairness::duration;
pub use fairness::{Differing, Unfair, fair};
pub use headline::Unit;
use headline::{FAULT_METRICS, PLATFORM_METRICS};
pub(crate) use headline::{METRICS, sets};
pub(crate) use input::Entry;
pub use input::{ComparedRun, Contestant, scaler_name};
pub use number::{Difference, Estimate, Number, Verdict};
pub(crate) use number::{NOISE, Values, estimate, missing};
pub use reaction::{Part, Reached, Reaction};
pub(crate) use sentence::{list, safety};
pub use statistics::{Interval, median, median_interval};
pub(crate) use table::{DifferenceRow, difference_rows};
use workload::WORKLOAD_METRICS;

/// A comparison, as `results.json` has it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Comparison {
    /// `tally_history::SCHEMA_VERSION`.
    pub schema_version: u32,
    /// Name of the experiment.
    pub name: String,
    /// For people; says so if an autoscaler of Kubernetes is a model here.
    pub title: String,
    /// What was found, in plain sentences.
    pub sentences: Vec<String>,
    /// Whether services of the user's own are compared, which have neither worker sets nor layers.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub of_service: bool,
    /// How trials belong together: `paired` or `unpaired`.
    pub pairing: Pairing,
    /// The arms; the first is what the others are compared with.
    pub arms: Vec<Arm>,
    /// The experiment's expectations, with their result on each arm.
    #[serde(default)]
    pub expectations: Vec<Expected>,
    /// The headline table.
    pub numbers: Vec<Number>,
    /// Settings that differ between the arms: what is compared.
    pub settings: Vec<Differing>,
    /// Simulated arms compared with their real counterparts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub calibrations: Vec<Calibration>,
    /// Facts of machine and program that differ.
    pub environment: Vec<Differing>,
    /// What to know before believing the numbers.
    pub notes: Vec<String>,
}

/// How the trials of different arms belong together.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Pairing {
    /// Trials of one pair had the same plan, and each plan was played once on each arm (or in turns).
    Paired,
    /// Trials do not belong together.
    Unpaired,
}

/// One arm.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Arm {
    /// Its name.
    pub label: String,
    /// The policy that drove it, or the Kubernetes object that did: `hpa-cpu`, `hpa-queue`, `kubelet`.
    pub scaler: String,
    /// Its trials that are compared.
    pub trials: Vec<TrialLine>,
    /// Answers that were lost, wrong, doubled or in conflict, over all trials; none if a trial was not checked.
    pub unsafe_answers: Option<u64>,
    /// Accepted requests, over all trials.
    pub accepted: u64,
    /// Nine stages of its scale-ups, over all trials.
    pub reaction: Reaction,
}

/// One trial that is compared.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrialLine {
    /// Its run.
    pub run: String,
    /// The page of that run, as a link from the folder of the comparison; none if it was not written to a folder.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub page: Option<String>,
    /// Its seed.
    pub seed: u64,
    /// Its plan.
    pub plan: String,
    /// The verdict of its run.
    pub verdict: String,
    /// Whether the trial counts; if not, none of its numbers is compared.
    pub valid: bool,
    /// Why the trial does not count.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub void: Option<String>,
}

impl Comparison {
    /// Compares arms, each with at least one run. `interleaved` says that they were played in turns, so that the nth trials of one
    /// plan belong together.
    ///
    /// # Errors
    /// If the arms differ in what must be equal, each field by name.
    pub fn of(contestants: &[Contestant], interleaved: bool) -> Result<Self, Unfair> {
        let settings = fairness::settings(contestants);
        let (entries, notes) = common(contestants);
        let (settings, entries) = match (settings, entries) {
            (Ok(settings), Ok(entries)) => (settings, entries),
            (settings, entries) => {
                let problems = settings.err().into_iter().chain(entries.err());
                return Err(Unfair {
                    problems: problems.flat_map(|unfair| unfair.problems).collect(),
                });
            }
        };
        let place = |entry: &Entry<'_>| (entry.seed(), entry.plan().to_owned(), entry.nth);
        let places = |trials: &Vec<Entry<'_>>| -> Vec<_> { trials.iter().map(place).collect() };
        let equal = entries.iter().all(|trials| places(trials) == places(&entries[0]));
        // If a plan was played several times, only the order of play can pair its runs across arms.
        let repeated = entries.iter().any(|trials| {
            let plans: BTreeSet<&str> = trials.iter().map(Entry::plan).collect();
            plans.len() < trials.len()
        });
        let paired = equal && (interleaved || !repeated);
        let faulty = |entry: &Entry<'_>| !entry.trial.summary.faults.is_empty();
        let of_service = entries.iter().flatten().all(|entry| entry.trial.is_of_service());
        let of_platform: &[_] = if of_service { &[] } else { &PLATFORM_METRICS };
        let has_pods = entries
            .iter()
            .flatten()
            .all(|entry| entry.trial.workload.is_some());
        let of_workload: &[_] = if has_pods { &WORKLOAD_METRICS } else { &[] };
        let of_faults: &[_] = if entries.iter().flatten().any(faulty) {
            &FAULT_METRICS[usize::from(of_service)..]
        } else {
            &[]
        };
        let metrics = METRICS
            .iter()
            .chain(of_platform)
            .chain(of_workload)
            .chain(of_faults);
        let values = |metric| -> Values { entries.iter().map(|trials| values(trials, metric)).collect() };
        let all: Vec<Values> = metrics.clone().map(values).collect();
        let families = number::families(&all);
        let number = |(metric, values)| Number::of(metric, values, paired, &families);
        let numbers: Vec<Number> = metrics.zip(all).map(number).collect();
        let arms: Vec<Arm> = contestants
            .iter()
            .zip(&entries)
            .map(|(contestant, trials)| arm(contestant, trials))
            .collect();
        let first = contestants.first().and_then(|first| first.runs.first());
        let name = first.map_or_else(String::new, |run| run.report.name.clone());
        let mut comparison = Self {
            schema_version: SCHEMA_VERSION,
            title: sentence::title(
                first.map_or("", |run| run.report.title.as_str()),
                &name,
                contestants,
            ),
            name,
            sentences: Vec::new(),
            of_service,
            pairing: if paired {
                Pairing::Paired
            } else {
                Pairing::Unpaired
            },
            arms,
            expectations: expected::expected(contestants, &entries),
            numbers,
            settings,
            calibrations: calibration::calibrations(contestants, &entries),
            environment: fairness::environment(contestants),
            notes,
        };
        let runs = contestants.iter().flat_map(|arm| &arm.runs);
        let changed = runs.filter_map(|run| Some(format!("{}: {}.", run.id, run.changed.as_ref()?)));
        comparison.notes.splice(0..0, changed);
        comparison.notes.extend(sentence::notes(&comparison, interleaved));
        comparison.sentences = sentence::sentences(&comparison);
        Ok(comparison)
    }
}

/// A void trial has no value.
fn values(trials: &[Entry<'_>], metric: &headline::Metric) -> Vec<Option<f64>> {
    let value = |entry: &Entry<'_>| {
        let value = entry.counts().then(|| (metric.of)(entry.trial)).flatten();
        value.filter(|value| value.is_finite())
    };
    trials.iter().map(value).collect()
}

/// For each arm, the trials whose plan and number all other arms have too, in the same order; and notes on those left out.
fn common(contestants: &[Contestant]) -> (Result<Vec<Vec<Entry<'_>>>, Unfair>, Vec<String>) {
    let all: Vec<Vec<Entry<'_>>> = contestants.iter().map(Contestant::entries).collect();
    let plans = |entries: &Vec<Entry<'_>>| -> BTreeSet<(u64, String)> {
        entries
            .iter()
            .map(|entry| (entry.seed(), entry.plan().to_owned()))
            .collect()
    };
    let mut shared = all.first().map(plans).unwrap_or_default();
    for entries in all.iter().skip(1) {
        shared = shared.intersection(&plans(entries)).cloned().collect();
    }
    if shared.is_empty() {
        let shown = contestants.iter().zip(&all).map(|(arm, entries)| {
            let plans: BTreeSet<&str> = entries.iter().map(|entry| short(entry.plan())).collect();
            let plans: Vec<&str> = plans.into_iter().take(4).collect();
            format!(
                "{} on {}",
                if plans.is_empty() {
                    "none".to_owned()
                } else {
                    plans.join(" / ")
                },
                arm.label
            )
        });
        let shown: Vec<String> = shown.collect();
        let problem = format!(
            "no workload fingerprint (`plan`) is common to all arms: {}",
            shown.join(", ")
        );
        return (
            Err(Unfair {
                problems: vec![problem],
            }),
            Vec::new(),
        );
    }
    let (mut kept, mut notes) = (Vec::new(), Vec::new());
    for (contestant, entries) in contestants.iter().zip(all) {
        let before = entries.len();
        let alike = contestant.played() - before;
        if alike > 0 {
            notes.push(format!(
                "{alike} of {} trials of {} were drawn like another one (virtual time, the same seed) and tell nothing new: each draw counts once.",
                contestant.played(),
                contestant.label
            ));
        }
        let mut entries: Vec<Entry<'_>> = entries
            .into_iter()
            .filter(|entry| shared.contains(&(entry.seed(), entry.plan().to_owned())))
            .collect();
        if entries.len() < before {
            notes.push(format!(
                "{} of {before} trials of {} are left out: not every arm has their plan.",
                before - entries.len(),
                contestant.label
            ));
        }
        entries.sort_by(|a, b| (a.asked(), a.nth).cmp(&(b.asked(), b.nth)));
        kept.push(entries);
    }
    workload::mark_unequal_starts(&mut kept);
    (Ok(kept), notes)
}

/// The first letters of a fingerprint.
pub(crate) fn short(plan: &str) -> &str {
    plan.get(..12).unwrap_or(plan)
}

/// The trials of every arm whose times are compared.
pub(crate) fn compared(contestants: &[Contestant]) -> Vec<Vec<Entry<'_>>> {
    let mut arms = common(contestants).0.unwrap_or_default();
    for trials in &mut arms {
        trials.retain(Entry::counts);
    }
    arms
}

fn arm(contestant: &Contestant, trials: &[Entry<'_>]) -> Arm {
    let found = || trials.iter().filter_map(|entry| entry.trial.correctness.as_ref());
    // Without a read-back, it is unknown whether a service kept its data.
    let known = || found().filter(|found| !found.is_of_service() || found.reads > 0);
    let broken = known().map(crate::Correctness::not_kept);
    Arm {
        label: contestant.label.clone(),
        scaler: contestant.scaler(),
        trials: trials
            .iter()
            .map(|entry| TrialLine {
                run: entry.run.id.clone(),
                page: entry.run.page.clone(),
                seed: entry.seed(),
                plan: entry.plan().to_owned(),
                verdict: entry.run.report.verdict.clone(),
                valid: entry.counts(),
                void: entry.void(),
            })
            .collect(),
        unsafe_answers: (known().count() == trials.len()).then(|| broken.sum()),
        accepted: found().map(|found| found.accepted).sum(),
        reaction: Reaction::of(
            trials
                .iter()
                .filter(|entry| entry.counts())
                .map(|entry| entry.trial),
        ),
    }
}
