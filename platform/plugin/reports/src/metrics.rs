//! The platform's own metrics in a comparison.

use tally_history::Function::{Max, Value};
use tally_history::{Metric, TrialTime, Window};
use tally_model::Observation;
use tally_platform_history::metric::{QUEUE_DEPTH, SET_SECONDS, TIME_TO_DETECT};
use tally_platform_history::{PlatformScaling, scale_ups_of};
use tally_reports::{ComparedMetric, TrialReport, Unit, median};

pub(crate) const SCALING: [ComparedMetric; 5] = [
    ComparedMetric::new("set_seconds", "worker-set seconds", Unit::SetSeconds, |trial| {
        scaling(trial).number(Value, SET_SECONDS, &[trial.measure_phase()?])
    }),
    ComparedMetric::new(
        "reaction",
        "onset to first answer",
        Unit::Nanoseconds,
        scale_up_delay,
    ),
    ComparedMetric::new(
        "backlog",
        "time with a backlog",
        Unit::Nanoseconds,
        time_with_backlog,
    ),
    ComparedMetric::new("deepest_queue", "max queue depth", Unit::Count, |trial| {
        scaling(trial).number(Max, QUEUE_DEPTH, &[Window::ALWAYS])
    }),
    ComparedMetric::new("turns", "changes of direction", Unit::Count, |trial| {
        scaling(trial).number(Value, Metric::ScaleFlaps, &[Window::ALWAYS])
    }),
];

pub(crate) const FAULTS: [ComparedMetric; 1] = [ComparedMetric::new(
    "time_to_detect",
    "time to detect",
    Unit::Nanoseconds,
    |trial| trial.summary.number(Max, TIME_TO_DETECT, ""),
)];

/// The contents of `events.jsonl`, if they were attached.
pub(crate) fn events(trial: &TrialReport) -> &[Observation] {
    trial
        .attachment
        .get::<Vec<Observation>>()
        .map_or(&[], Vec::as_slice)
}

pub(crate) fn scaling(trial: &TrialReport) -> PlatformScaling {
    PlatformScaling::of(&trial.summary, &trial.samples, events(trial))
}

/// The median over the scale-ups of the measure phase whose end was observed.
fn scale_up_delay(trial: &TrialReport) -> Option<f64> {
    let times = scaling(trial).durations(Metric::ScaleUpDelay, &[trial.measure_phase()?]);
    median(
        &times
            .into_iter()
            .flatten()
            .map(|nanos| nanos as f64)
            .collect::<Vec<f64>>(),
    )
}

/// How long in the measure phase at least one overloaded layer had queued tasks. None if that never
/// happened, so that such arms are not compared by this metric.
fn time_with_backlog(trial: &TrialReport) -> Option<f64> {
    let window = trial.measure_phase()?;
    let scaling = scaling(trial);
    let mut backlogs: Vec<(TrialTime, TrialTime)> = scale_ups_of(&trial.summary)
        .iter()
        .flat_map(|scale_up| scaling.backlogs_of(scale_up, window.to))
        .map(|period| (period.from, period.to))
        .collect();
    backlogs.sort_unstable();
    // Backlogs of several layers can overlap, and that time counts once.
    let (mut total, mut counted_until) = (0, window.from);
    for (from, to) in backlogs {
        let to = to.min(window.to);
        total += to.nanos_since(from.max(counted_until));
        counted_until = counted_until.max(to);
    }
    (total > 0).then_some(total as f64)
}
