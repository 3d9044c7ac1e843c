//! The metrics that an evaluation adds to those of a comparison.
//!
//! These metrics need a run's settings or files, or appear only there.

pub(crate) mod burst;
pub(crate) mod critical_path;
pub(crate) mod lost_node;

use std::collections::BTreeMap;

use tally_history::{Function, Metric, RunReader, TrialReader, TrialTime, Window, window_name};
use tally_model::{Outcome, PlatformConfig};
use tally_platform_history::{
    HistoryLine, KIND_TARGET, LayerSample, Operation, PlatformHistory, PlatformScaling,
};
use tally_reports::{Arm, ComparedMetric, ComparedRun, Comparison, MetricResult, Text, TrialReport, Unit};

use crate::arms::has_live_hpa_on_cpu;
use crate::metrics::{events, scaling};
use crate::settings::StoredSettings;

/// The time without calls after which a function counts as quiet, in nanoseconds. Knative removes its
/// last pod after that long.
const QUIET_TIME: u64 = 60_000_000_000;

const REQUESTED_CPU: &str = "requested_cpu";

type ComputeFigure = fn(&ComparedRun, &TrialReport) -> Option<f64>;

/// Each metric: its key in JSON, its name in tables, its unit, and how it is computed.
const FIGURES: [(&str, &str, Unit, ComputeFigure); 8] = [
    ("pod_seconds", "pod-seconds", Unit::SetSeconds, pod_seconds),
    (
        REQUESTED_CPU,
        "requested CPU, core-seconds",
        Unit::SetSeconds,
        requested_cpu,
    ),
    (
        "requested_memory",
        "requested memory, GiB-seconds",
        Unit::SetSeconds,
        requested_memory,
    ),
    ("final_pods", "pods at the end", Unit::Count, final_pods),
    ("cpu_seconds", "CPU-seconds", Unit::SetSeconds, cpu_seconds),
    (
        "first_reaction",
        "time to the first answer of a new worker",
        Unit::Nanoseconds,
        first_reaction,
    ),
    ("longest_wait", "longest wait", Unit::Nanoseconds, longest_wait),
    (
        "quiet_p99",
        "p99 latency after a quiet minute",
        Unit::Nanoseconds,
        quiet_p99,
    ),
];

/// The metrics that have a meaning only in some topics.
const FIGURES_ON_REQUEST: [(&str, &str, Unit, ComputeFigure); 10] = [
    (
        "pod_time_per_answer",
        "pod time for an answer",
        Unit::Nanoseconds,
        pod_time_per_answer,
    ),
    (
        lost_node::ACCEPTED_WAIT,
        "longest wait of an accepted request",
        Unit::Nanoseconds,
        lost_node::accepted_wait,
    ),
    (
        lost_node::NEW_WAIT,
        "longest wait of a new request",
        Unit::Nanoseconds,
        lost_node::new_wait,
    ),
    (
        lost_node::IN_FLIGHT,
        "accepted requests that the kill caught",
        Unit::Count,
        lost_node::in_flight,
    ),
    (
        "warm_pods",
        "pods before the burst",
        Unit::Count,
        burst::warm_pods,
    ),
    (
        "until_ordered",
        "scaling reaction until pods are ordered",
        Unit::Nanoseconds,
        burst::until_ordered,
    ),
    (
        "until_serving",
        "scaling reaction until a new pod serves",
        Unit::Nanoseconds,
        burst::until_serving,
    ),
    (
        "until_released",
        "scaling reaction until they are released",
        Unit::Nanoseconds,
        burst::until_released,
    ),
    (
        "critical_path_p99",
        "p99 critical path",
        Unit::Nanoseconds,
        critical_path::length_p99,
    ),
    (
        "beyond_critical_path_p99",
        "p99 latency beyond the critical path",
        Unit::Nanoseconds,
        critical_path::excess_p99,
    ),
];

/// The costs, the first reaction and the longest waits of arms whose runs have one trial each, in the order of their pairs,
/// and the further metrics that `keys` name.
pub fn evaluation_metrics(arms: &[Arm], keys: &[&str]) -> Vec<MetricResult> {
    let requested = FIGURES_ON_REQUEST
        .into_iter()
        .filter(|(key, ..)| keys.contains(key));
    FIGURES
        .into_iter()
        .chain(requested)
        .map(|(key, name, unit, compute)| {
            let value_of_run = |run: &ComparedRun| {
                let valid_trial = run
                    .report
                    .trials
                    .first()
                    .filter(|trial| trial.validity().is_valid())?;
                compute(run, valid_trial)
            };
            let values = arms.iter().map(|arm| {
                let is_known = key != REQUESTED_CPU || !has_live_hpa_on_cpu(arm);
                let values = arm.runs.iter().map(|run| value_of_run(run).filter(|_| is_known));
                values.collect()
            });
            compare_paired(key, name, unit, values.collect())
        })
        .collect()
}

/// The median on an arm. If only some trials have a value, it says so: the others may be the slow ones.
pub(crate) fn show_median(metric: &MetricResult, arm: usize) -> String {
    let values = &metric.arms[arm].values;
    let median = metric.show_median(arm);
    match values.iter().flatten().count() {
        observed if observed == 0 || observed == values.len() => median,
        observed => format!("{median} (in {observed} of {} trials)", values.len()),
    }
}

/// A table row of an arm beside the first, with `prefix` before the metric's name; none if neither has a value.
pub(crate) fn difference_row(prefix: &str, metric: &MetricResult, arm: usize) -> Option<Vec<Text>> {
    let mut row = Comparison::difference_row(metric, arm)?;
    let cells = [
        format!("{prefix}{}", metric.name),
        show_median(metric, 0),
        show_median(metric, arm),
    ];
    row.splice(..cells.len(), cells.map(Text::from));
    Some(row)
}

/// The files of a run's only trial.
pub(crate) fn trial_files(run: &ComparedRun) -> Option<TrialReader> {
    let run = RunReader::open(&run.directory, &run.directory.display().to_string()).ok()?;
    run.trials().ok()?.into_iter().next()
}

/// The requests of a run's only trial.
pub(crate) fn requests(run: &ComparedRun) -> Option<Vec<Operation>> {
    let (lines, _) = PlatformHistory::lines(&trial_files(run)?).ok()?;
    let requests = lines.into_iter().filter_map(|line| match line {
        HistoryLine::Op(request) => Some(request),
        _ => None,
    });
    Some(requests.collect())
}

/// When a request got a value or an arithmetic error.
pub(crate) fn answered_at(request: &Operation) -> Option<u64> {
    match request.outcome.as_ref()? {
        Outcome::Error(failure) if !failure.is_deterministic() => None,
        _ => request.done,
    }
}

fn p99(mut values: Vec<u64>) -> Option<f64> {
    values.sort_unstable();
    let rank = (values.len() * 99).div_ceil(100);
    Some(values[rank.checked_sub(1)?] as f64)
}

/// Compares the values of each arm with those of the first, trial by trial.
pub(crate) fn compare_paired(
    key: &'static str,
    name: &'static str,
    unit: Unit,
    values_per_arm: Vec<Vec<Option<f64>>>,
) -> MetricResult {
    // The values are already known, so the metric needs no function that reads them from a trial.
    let metric = ComparedMetric::new(key, name, unit, |_| None);
    let is_paired = true;
    MetricResult::of(&metric, values_per_arm, is_paired, &[])
}

/// States a metric whose first arm is the baseline, and whose second is the platform.
pub(crate) fn metric_sentence(situation: &str, metric: &MetricResult, baseline: &str) -> String {
    format!(
        "{situation}, the {} was {} on Tally's platform and {} with {baseline}.",
        metric.name,
        show_median(metric, 1),
        show_median(metric, 0)
    )
}

pub(crate) fn platform_config(run: &ComparedRun) -> Option<PlatformConfig> {
    StoredSettings::decode(&run.settings).platform_config()
}

/// The pods' time in the measure phase, in nanoseconds for each answer that arrived in it. At full load it is the inverse of
/// a pod's capacity.
fn pod_time_per_answer(run: &ComparedRun, trial: &TrialReport) -> Option<f64> {
    let (measure, requests) = (trial.measure_phase()?, requests(run)?);
    let answered = requests.iter().filter_map(answered_at);
    let answers = answered.filter(|at| measure.contains(TrialTime(*at))).count();
    (answers > 0).then_some(pod_seconds(run, trial)? * 1e9 / answers as f64)
}

/// The number of workers, replicas and spares, integrated over the measure phase.
pub(crate) fn pod_seconds(run: &ComparedRun, trial: &TrialReport) -> Option<f64> {
    let members = platform_config(run)?.members_per_set();
    let measure = trial.measure_phase()?;
    let samples = trial.samples.iter().map(LayerSample::of).collect();

    let scaling = PlatformScaling::new(samples, Vec::new(), events(trial), Some(members), measure.to);
    scaling.number(Function::Value, Metric::PodSeconds, &[measure])
}

fn requested_cpu(run: &ComparedRun, trial: &TrialReport) -> Option<f64> {
    Some(
        pod_seconds(run, trial)? * f64::from(platform_config(run)?.member_resource_requests().cpu_millis)
            / 1_000.0,
    )
}

fn requested_memory(run: &ComparedRun, trial: &TrialReport) -> Option<f64> {
    Some(
        pod_seconds(run, trial)? * f64::from(platform_config(run)?.member_resource_requests().memory_mib)
            / 1_024.0,
    )
}

/// The pods in the last sample of the measure phase. This shows whether an arm has shrunk again, and so has paid its
/// whole cost.
fn final_pods(run: &ComparedRun, trial: &TrialReport) -> Option<f64> {
    let end = trial.measure_phase()?.to;
    let last = trial.samples.iter().rfind(|sample| sample.at <= end)?;
    Some(LayerSample::of(last).total_sets() * f64::from(platform_config(run)?.members_per_set()))
}

/// The CPU time of the whole trial. On a kind cluster, all CPU time of the machine counts, except Tally's own.
fn cpu_seconds(run: &ComparedRun, trial: &TrialReport) -> Option<f64> {
    let nanos = if run.target == KIND_TARGET {
        trial.host?.other_cpu
    } else {
        let mut cumulative_times = trial.samples.iter().filter_map(LayerSample::cpu_time);
        let first = cumulative_times.next()?;
        cumulative_times.next_back()?.checked_sub(first)?
    };
    Some(nanos as f64 / 1e9)
}

/// The delay of the first scale-up. Later scale-ups correct a layer that is already growing, and say little about
/// the reaction to a surge.
fn first_reaction(_: &ComparedRun, trial: &TrialReport) -> Option<f64> {
    let delays = scaling(trial).durations(Metric::ScaleUpDelay, &[trial.measure_phase()?]);
    delays.first().copied().flatten().map(|nanos| nanos as f64)
}

fn longest_wait(_: &ComparedRun, trial: &TrialReport) -> Option<f64> {
    let latency = &trial.summary.window(window_name::ALWAYS)?.latency;
    (latency.count > 0).then_some(latency.max as f64)
}

/// The p99 latency of calls to a function that was idle for [`QUIET_TIME`]. It assumes one load for each synthetic
/// function, and is none if there are no such functions.
fn quiet_p99(run: &ComparedRun, trial: &TrialReport) -> Option<f64> {
    if platform_config(run)?.functions.is_empty() {
        return None;
    }
    p99(quiet_latencies(requests(run)?, trial.measure_phase()?))
}

/// The latencies of the measured requests that were the first of their load, or the first for [`QUIET_TIME`]. One that
/// was never answered waits until the end of the phase.
fn quiet_latencies(mut requests: Vec<Operation>, measure: Window) -> Vec<u64> {
    requests.sort_by_key(|request| request.intended);
    let mut last_due = BTreeMap::new();
    let mut latencies = Vec::new();
    for request in requests {
        let previous = last_due.insert(request.load, request.intended);
        let is_after_quiet = previous.is_none_or(|previous| request.intended - previous >= QUIET_TIME);
        if is_after_quiet && measure.contains(TrialTime(request.intended)) {
            latencies.push(
                request
                    .done
                    .unwrap_or(measure.to.0)
                    .saturating_sub(request.intended),
            );
        }
    }
    latencies
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_first_call_of_a_function_in_a_minute_follows_a_quiet_time() {
        const SECOND: u64 = 1_000_000_000;
        let calls = [
            (0, 1, 1),
            (0, 20, 2),
            (1, 21, 3),
            (0, 79, 4),
            (0, 139, 5),
            (1, 22, 6),
        ];
        let requests = calls.map(|(load, second, latency)| Operation {
            done: Some(second * SECOND + latency),
            ..Operation::planned(0, load, "f(1)", second * SECOND)
        });
        let measure = Window {
            from: TrialTime::from_secs(10),
            to: TrialTime::from_secs(200),
        };
        assert_eq!(quiet_latencies(requests.into(), measure), [3, 5]);
    }
}
