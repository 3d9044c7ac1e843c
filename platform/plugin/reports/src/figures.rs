//! The metrics that an evaluation adds to those of a comparison.

use serde::Deserialize as _;
use tally_history::{Function, Metric};
use tally_model::PlatformConfig;
use tally_platform_history::{LayerSample, PlatformScaling};
use tally_reports::{Arm, ComparedMetric, ComparedRun, MetricResult, TrialReport, Unit};

use crate::metrics::{events, scaling};

type Figure = fn(&ComparedRun, &TrialReport) -> Option<f64>;

const FIGURES: [(&str, &str, Unit, Figure); 4] = [
    ("pod_seconds", "pod-seconds", Unit::SetSeconds, pod_seconds),
    ("cpu_seconds", "CPU-seconds", Unit::SetSeconds, cpu_seconds),
    (
        "first_reaction",
        "onset to first answer",
        Unit::Nanoseconds,
        first_reaction,
    ),
    ("longest_wait", "longest wait", Unit::Nanoseconds, longest_wait),
];

/// The costs, the first reaction and the longest wait of arms whose runs have one trial each, in the order of their pairs.
pub fn evaluation_metrics(arms: &[Arm]) -> [MetricResult; 4] {
    FIGURES.map(|(key, name, unit, figure)| {
        let of_run = |run: &ComparedRun| {
            figure(
                run,
                run.report
                    .trials
                    .first()
                    .filter(|trial| trial.validity().counts())?,
            )
        };
        let values = arms.iter().map(|arm| arm.runs.iter().map(of_run).collect());
        MetricResult::of(
            &ComparedMetric::new(key, name, unit, |_| None),
            values.collect(),
            true,
            &[],
        )
    })
}

/// Workers, replicas and spares over the measure phase.
pub(crate) fn pod_seconds(run: &ComparedRun, trial: &TrialReport) -> Option<f64> {
    let members = PlatformConfig::deserialize(&run.settings["platform"])
        .ok()?
        .members_per_set();
    let measure = trial.measure_phase()?;
    let samples = trial.samples.iter().map(LayerSample::of).collect();

    let scaling = PlatformScaling::new(samples, Vec::new(), events(trial), Some(members), measure.to);
    scaling.number(Function::Value, Metric::PodSeconds, &[measure])
}

/// Over the whole trial. A kind cluster is everything on its machine but Tally itself.
fn cpu_seconds(run: &ComparedRun, trial: &TrialReport) -> Option<f64> {
    let nanos = if run.target == "kind" {
        trial.host?.other_cpu
    } else {
        let mut times = trial.samples.iter().filter_map(LayerSample::cpu_time);
        let first = times.next()?;
        times.next_back()?.checked_sub(first)?
    };
    Some(nanos as f64 / 1e9)
}

/// Later scale-ups correct a layer that is already growing, and say little about the reaction to a surge.
fn first_reaction(_: &ComparedRun, trial: &TrialReport) -> Option<f64> {
    let delays = scaling(trial).durations(Metric::ScaleUpDelay, &[trial.measure_phase()?]);
    delays.first().copied().flatten().map(|nanos| nanos as f64)
}

fn longest_wait(_: &ComparedRun, trial: &TrialReport) -> Option<f64> {
    let latency = &trial.summary.window("always")?.latency;
    (latency.count > 0).then_some(latency.max as f64)
}
