//! The result of a comparison in a few sentences that can be read on their own.

use super::fairness::TARGET_FACT;
use crate::arm::Arm;
use crate::comparison::{ArmResult, Comparison, Pairing};
use crate::metric::{Difference, METRICS, MetricResult, NOISE, Significance, missing_pairs};
use crate::unit::{self, list};

/// The positions of the two latencies in `METRICS`.
const P99_INDEX: usize = 0;
const P50_INDEX: usize = 1;
/// With up to this many arms, each gets its own sentence.
const MAX_NAMED_ARMS: usize = 4;

/// The title of a comparison: that of the experiment of the `first` arm, and the `labels` of its arms.
pub fn title(first: &Arm, labels: &[impl AsRef<str>]) -> String {
    let (title, name) = first
        .runs
        .first()
        .map_or(("", ""), |run| (&run.report.title, &run.report.name));
    let subject = if title.is_empty() { name } else { title };
    // A title may be a question.
    let separator = if subject.ends_with('?') { "" } else { ":" };
    if title_lists_labels(labels.len()) {
        format!("{subject}{separator} {}", list(labels))
    } else {
        format!("{subject}{separator} {} arms", labels.len())
    }
}

/// Whether the [`title`] of a comparison of this many arms lists their labels. Otherwise it only counts them.
pub const fn title_lists_labels(arm_count: usize) -> bool {
    arm_count <= MAX_NAMED_ARMS
}

/// What to know before trusting the numbers.
pub(super) fn notes(comparison: &Comparison, interleaved: bool) -> Vec<String> {
    let mut notes = Vec::new();
    for arm in &comparison.arms {
        note_trials(arm, &mut notes);
    }

    notes.extend(too_few_trials_note(comparison));
    if comparison.pairing == Pairing::Unpaired {
        notes.push("The trials are not paired, so any change in the machine between the arms appears as a difference.".into());
    } else if !interleaved && comparison.environment.iter().all(|fact| fact.name != TARGET_FACT) {
        notes.push("The trials are paired by plan, but the arms were not interleaved, so any change in the machine between them appears as a difference.".into());
    }

    if !comparison.environment.is_empty() {
        let names: Vec<String> = comparison
            .environment
            .iter()
            .map(|fact| fact.name.clone())
            .collect();
        notes.push(format!("The arms' environments differ in {}.", list(&names)));
    }
    notes
}

/// Notes the trials of `arm` that are invalid or did not pass.
fn note_trials(arm: &ArmResult, notes: &mut Vec<String>) {
    let invalid = arm.trials.iter().filter(|trial| !trial.valid).count();
    if invalid > 0 {
        let reasons: std::collections::BTreeSet<&str> = arm
            .trials
            .iter()
            .filter_map(|trial| trial.void.as_deref())
            .collect();
        let reasons = Vec::from_iter(reasons).join("; ");
        notes.push(format!(
            "{invalid} of {} trials of {} are invalid ({reasons}): their timings are left out, but their violations count.",
            arm.trials.len(),
            arm.label
        ));
    }

    let failed_verdicts: Vec<String> = arm
        .trials
        .iter()
        .filter(|trial| !trial.passed())
        .map(|trial| trial.verdict.clone())
        .collect();
    if !failed_verdicts.is_empty() {
        let mut distinct_verdicts = failed_verdicts.clone();
        distinct_verdicts.sort();
        distinct_verdicts.dedup();
        notes.push(format!(
            "{} of {} trials of {} did not pass: {}.",
            failed_verdicts.len(),
            arm.trials.len(),
            arm.label,
            distinct_verdicts.join(", ")
        ));
    }
}

fn too_few_trials_note(comparison: &Comparison) -> Option<String> {
    let valid_trials = |arm: &ArmResult| arm.trials.iter().filter(|trial| trial.valid).count();
    let fewest_valid = comparison.arms.iter().map(valid_trials).min().unwrap_or(0);
    let mut differences = comparison
        .numbers
        .iter()
        .flat_map(|metric| &metric.differences)
        .flatten();
    let has_interval = differences.any(|difference| difference.interval.is_some());
    // An invalid trial removes its whole pair. The first metric is a latency, which every valid trial has.
    let latencies = comparison
        .numbers
        .iter()
        .take(1)
        .flat_map(|metric| metric.differences.iter().flatten());
    let compared_trials = latencies
        .map(|difference| difference.trials)
        .min()
        .unwrap_or(fewest_valid)
        .min(fewest_valid);
    match (fewest_valid, missing_pairs(compared_trials)) {
        (0, _) => Some("An arm has no valid trial, so its timings cannot be compared.".into()),
        (1, _) => Some("One trial, no interval: this is a single observation.".into()),
        (_, more) if more > 0 && !has_interval => Some(format!(
            "{compared_trials} trials, no interval: a 95 % interval needs {}, so run {more} more.",
            compared_trials + more
        )),
        _ => None,
    }
}

/// The result. `cost` is the key of the metric that is stated beside the latency.
pub(super) fn sentences(comparison: &Comparison, cost: Option<&str>) -> Vec<String> {
    let cost = cost.and_then(|key| comparison.metric(key));
    let mut sentences = Vec::new();
    if comparison.arms.len() <= MAX_NAMED_ARMS {
        for arm in 1..comparison.arms.len() {
            sentences.extend(latency_sentence(comparison, arm));
            sentences.extend(cost.and_then(|cost| cost_sentence(comparison, cost, arm)));
        }
    } else {
        sentences.extend(best_arms_sentence(comparison, cost));
    }
    let low_rates = low_success_rates(comparison);
    if !low_rates.is_empty() {
        sentences.push(format!(
            "Not all requests succeeded; the success rate was {}.",
            list(&low_rates)
        ));
    }
    sentences.push(safety_sentence(comparison));
    sentences
}

/// The arms with a success rate below 99 %, each with its rate.
fn low_success_rates(comparison: &Comparison) -> Vec<String> {
    let shares = comparison
        .metric("success_rate")
        .into_iter()
        .flat_map(|metric| &metric.arms);
    let low_rates = shares.zip(&comparison.arms).filter_map(|(share, arm)| {
        let share = share.median.filter(|share| *share < 0.99)?;
        Some(format!("{} % on {}", unit::digits(share * 100.0), arm.label))
    });
    low_rates.collect()
}

/// Latency is measured on responses, which stand for all requests only if nearly all got one.
fn latency_qualifier(comparison: &Comparison) -> &'static str {
    if low_success_rates(comparison).is_empty() {
        ""
    } else {
        " of the successful requests"
    }
}

fn latency_sentence(comparison: &Comparison, arm: usize) -> Option<String> {
    // Reports p99, unless it has no value or only p50 shows a difference.
    let has_values = |metric: &&MetricResult| metric.arms.iter().any(|estimate| estimate.median.is_some());
    let differs = |metric: &MetricResult| {
        let difference = metric.differences[arm].as_ref();
        difference.is_some_and(|found| matches!(found.verdict, Significance::Better | Significance::Worse))
    };
    let p50_metric = comparison.metric(METRICS[P50_INDEX].key)?;
    let (metric, percentile) = match comparison.metric(METRICS[P99_INDEX].key).filter(has_values) {
        Some(metric) if differs(metric) || !differs(p50_metric) => (metric, "p99"),
        _ => (p50_metric, "p50"),
    };
    let (base, label) = (&comparison.arms.first()?.label, &comparison.arms[arm].label);
    let shown = |arm: usize| Some(unit::nanos(metric.arms[arm].median? as u64));
    let Some(arm_value) = shown(arm) else {
        return Some(format!("{label} {}.", missing_latency_reason(comparison, arm)));
    };
    let start = format!(
        "{percentile}{}: {label} {arm_value}, {base}",
        latency_qualifier(comparison)
    );
    let Some(baseline_value) = shown(0) else {
        return Some(format!("{start} {}.", missing_latency_reason(comparison, 0)));
    };
    Some(format!(
        "{start} {baseline_value}{}",
        difference_clause(comparison, metric, arm, Quantity::Latency)
    ))
}

/// Why an arm has no latency to report.
fn missing_latency_reason(comparison: &Comparison, arm: usize) -> &'static str {
    let success_rate = comparison
        .metric("success_rate")
        .and_then(|metric| metric.arms[arm].median);
    if comparison.arms[arm].trials.iter().all(|trial| !trial.valid) {
        "has no valid trial"
    } else if success_rate.is_some_and(|share| share > 0.0) {
        "had too few successful requests"
    } else if success_rate.is_none() {
        "had no request in the measure phase"
    } else {
        "had no successful request"
    }
}

fn cost_sentence(comparison: &Comparison, metric: &MetricResult, arm: usize) -> Option<String> {
    let (arm_value, baseline_value) = (metric.arms[arm].median?, metric.arms[0].median?);
    Some(format!(
        "Cost in {}: {} {}, {} {}{}",
        metric.name,
        comparison.arms[arm].label,
        unit::digits(arm_value),
        comparison.arms[0].label,
        unit::digits(baseline_value),
        difference_clause(comparison, metric, arm, Quantity::Cost)
    ))
}

/// What a sentence compares.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Quantity {
    Latency,
    Cost,
}

/// The end of a sentence that gave two medians: ` (new is 4.6 times faster, 95 % interval 4 to 5.3).`
fn difference_clause(
    comparison: &Comparison,
    metric: &MetricResult,
    arm: usize,
    quantity: Quantity,
) -> String {
    let Some(difference) = metric.differences[arm].as_ref() else {
        return ".".into();
    };
    if difference.verdict == Significance::NoDifferenceShown {
        return format!(" ({}).", difference.undecided_text());
    }
    let medians = metric.arms[arm].median.zip(metric.arms[0].median);
    // A reader may divide the two medians. If that gives another ratio than the estimate, the sentence says why.
    let disagrees_with_medians = medians.is_some_and(|(arm_value, baseline_value)| {
        (arm_value / baseline_value / (1.0 + difference.estimate) - 1.0).abs() > NOISE
    });
    let basis = match comparison.pairing {
        _ if !disagrees_with_medians => "",
        Pairing::Paired => "; estimated pair by pair, not from these medians",
        Pairing::Unpaired => "; estimated trial against trial, not from these medians",
    };
    let label = &comparison.arms[arm].label;
    let verb = if quantity == Quantity::Latency {
        "is"
    } else {
        "uses"
    };
    format!(
        " ({label} {verb} {}{basis}).",
        describe_difference(difference, quantity)
    )
}

/// `4.6 times faster, 95 % interval 4 to 5.3`, `6 % more in the only trial`.
fn describe_difference(difference: &Difference, quantity: Quantity) -> String {
    let (lower_word, higher_word) = match quantity {
        Quantity::Latency => ("faster", "slower"),
        Quantity::Cost => ("less", "more"),
    };
    let is_lower = difference.estimate < 0.0;
    // Both ways as a factor above one: half the time is twice as fast.
    let factor = |change: f64| {
        if is_lower {
            1.0 / (1.0 + change)
        } else {
            1.0 + change
        }
    };
    let shows_factor = factor(difference.estimate) >= 1.5 && quantity == Quantity::Latency;
    let show = |change: f64| {
        unit::digits(if shows_factor {
            factor(change)
        } else {
            (change * 100.0).abs()
        })
    };
    let (estimate_unit, interval_unit) = if shows_factor { ("times", "") } else { ("%", " %") };
    let estimate = match difference.interval {
        None if difference.estimate.abs() <= NOISE => "the same, within 2 %,".to_owned(),
        _ => format!(
            "{} {estimate_unit} {}",
            show(difference.estimate),
            if is_lower { lower_word } else { higher_word }
        ),
    };
    match (difference.interval, difference.trials) {
        (Some(interval), _) => {
            let (near, far) = if is_lower {
                (interval.high, interval.low)
            } else {
                (interval.low, interval.high)
            };
            format!(
                "{estimate}, 95 % interval {} to {}{interval_unit}",
                show(near),
                show(far)
            )
        }
        (None, 1) => format!("{estimate} in the only trial"),
        (None, trials) => format!("{estimate} in {trials} trials, too few for an interval"),
    }
}

/// For many arms: names the best by the first metric and the best by cost.
fn best_arms_sentence(comparison: &Comparison, cost: Option<&MetricResult>) -> Option<String> {
    let lowest_median = |metric: &MetricResult| {
        let medians = metric
            .arms
            .iter()
            .enumerate()
            .filter_map(|(arm, estimate)| Some((arm, estimate.median?)));
        medians.min_by(|a, b| a.1.total_cmp(&b.1))
    };
    let (fastest, latency) = lowest_median(comparison.metric(METRICS[P99_INDEX].key)?)?;
    let label = |arm: usize| &comparison.arms[arm].label;
    let mut sentence = format!(
        "Of {} arms, {} had the lowest p99{}, {}",
        comparison.arms.len(),
        label(fastest),
        latency_qualifier(comparison),
        unit::nanos(latency as u64)
    );
    if let Some(metric) = cost
        && let Some((cheapest, cost)) = lowest_median(metric)
    {
        sentence.push_str(&format!(
            "; {} used the fewest {}, {}",
            label(cheapest),
            metric.name,
            unit::digits(cost)
        ));
    }
    sentence.push_str(&format!(". Differences are against {}.", label(0)));
    Some(sentence)
}

/// One sentence on whether any trial lost or corrupted a request.
pub fn safety_sentence(comparison: &Comparison) -> String {
    let trials: usize = comparison.arms.iter().map(|arm| arm.trials.len()).sum();
    let accepted: u64 = comparison.arms.iter().map(|arm| arm.accepted).sum();
    let unsafe_arms: Vec<String> = comparison
        .arms
        .iter()
        .filter_map(|arm| Some((arm, arm.unsafe_answers.filter(|count| *count > 0)?)))
        .map(|(arm, count)| format!("{} on {}", unit::count(count), arm.label))
        .collect();
    let has_unchecked_arm = comparison.arms.iter().any(|arm| arm.unsafe_answers.is_none());
    if !unsafe_arms.is_empty() {
        format!(
            "Requests were lost, wrong, duplicated or conflicting: {}.",
            list(&unsafe_arms)
        )
    } else if comparison.arms.iter().all(|arm| arm.unsafe_answers.is_none()) {
        format!("{} requests succeeded.", unit::count(accepted))
    } else if has_unchecked_arm {
        format!(
            "{} requests succeeded, but not every trial checked for lost writes.",
            unit::count(accepted)
        )
    } else if accepted == 0 {
        "No request was accepted, so there was nothing to check.".into()
    } else if trials == comparison.arms.len() {
        format!(
            "Nothing was lost, wrong, duplicated or conflicting among {} accepted requests.",
            unit::count(accepted)
        )
    } else {
        format!(
            "Nothing was lost, wrong, duplicated or conflicting among {} accepted requests of {trials} trials.",
            unit::count(accepted)
        )
    }
}
