//! The numbers of the headline table: what they are called there, which way is better, and which metric they are.
//!
//! How a metric is computed stands in the list of `tally_history`, from which expectations take it too.

use serde::{Deserialize, Serialize};
use tally_history::Function::{self, Max, Median, Value};
use tally_history::{Metric as Measured, Window};
use tally_platform_history::{ScaleUp, Stage};

use crate::run_report::TrialReport;

/// What a number counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Unit {
    /// Nanoseconds.
    Nanoseconds,
    /// Sets times seconds.
    SetSeconds,
    /// A share from 0 to 1.
    Share,
    /// A plain count.
    Count,
}

/// A number of the headline table.
#[derive(Debug)]
pub(crate) struct Metric {
    /// Stable name in JSON.
    pub(crate) key: &'static str,
    /// For people, short.
    pub(crate) name: &'static str,
    pub(crate) unit: Unit,
    pub(crate) lower_is_better: bool,
    pub(crate) of: fn(&TrialReport) -> Option<f64>,
}

impl Metric {
    /// True if arms are compared by their ratio, otherwise by their difference.
    pub(crate) const fn is_relative(&self) -> bool {
        matches!(self.unit, Unit::Nanoseconds | Unit::SetSeconds)
    }
}

/// The metrics of every trial. The verdict begins with the first.
pub(crate) const METRICS: [Metric; 3] = [
    Metric {
        key: "latency_p99",
        name: "p99 latency",
        unit: Unit::Nanoseconds,
        lower_is_better: true,
        of: |trial| trial.summary.decided(Function::P99, Measured::Latency),
    },
    Metric {
        key: "latency_p50",
        name: "p50 latency",
        unit: Unit::Nanoseconds,
        lower_is_better: true,
        of: |trial| trial.summary.decided(Median, Measured::Latency),
    },
    Metric {
        key: "success_rate",
        name: "answered",
        unit: Unit::Share,
        lower_is_better: false,
        of: |trial| trial.summary.number(Value, Measured::SuccessRate, ""),
    },
];

/// The metrics of Tally's platform.
pub(crate) const PLATFORM_METRICS: [Metric; 5] = [
    Metric {
        key: "set_seconds",
        name: "worker-set seconds",
        unit: Unit::SetSeconds,
        lower_is_better: true,
        of: |trial| {
            scaling(trial).number(
                Value,
                tally_platform_history::metric::SET_SECONDS,
                &[measured(trial)?],
            )
        },
    },
    Metric {
        key: "reaction",
        name: "onset to first answer",
        unit: Unit::Nanoseconds,
        lower_is_better: true,
        of: |trial| middle(trial, Measured::ScaleUpDelay, measured(trial)?),
    },
    Metric {
        key: "backlog",
        name: "time with a backlog",
        unit: Unit::Nanoseconds,
        lower_is_better: true,
        of: time_with_backlog,
    },
    Metric {
        key: "deepest_queue",
        name: "most tasks waiting",
        unit: Unit::Count,
        lower_is_better: true,
        of: |trial| {
            scaling(trial).number(
                Max,
                tally_platform_history::metric::QUEUE_DEPTH,
                &[Window::ALWAYS],
            )
        },
    },
    Metric {
        key: "turns",
        name: "changes of direction",
        unit: Unit::Count,
        lower_is_better: true,
        of: |trial| scaling(trial).number(Value, Measured::ScaleFlaps, &[Window::ALWAYS]),
    },
];

/// The metrics of trials with faults. The first is only for Tally's platform: a service does not report detecting a fault.
pub(crate) const FAULT_METRICS: [Metric; 3] = [
    Metric {
        key: "time_to_detect",
        name: "time to detect",
        unit: Unit::Nanoseconds,
        lower_is_better: true,
        of: |trial| {
            trial
                .summary
                .number(Max, tally_platform_history::metric::TIME_TO_DETECT, "")
        },
    },
    Metric {
        key: "time_to_recover",
        name: "time to recover",
        unit: Unit::Nanoseconds,
        lower_is_better: true,
        of: |trial| trial.summary.number(Max, Measured::TimeToRecover, ""),
    },
    Metric {
        key: "answer_gap",
        name: "longest gap in responses",
        unit: Unit::Nanoseconds,
        lower_is_better: true,
        of: |trial| trial.summary.number(Max, Measured::AnswerGap, ""),
    },
];

fn measured(trial: &TrialReport) -> Option<Window> {
    trial.summary.window("")?.spans.first().copied()
}

/// The scaling data of a trial.
pub(super) fn scaling(trial: &TrialReport) -> tally_platform_history::PlatformScaling {
    let end = trial.summary.seconds.len() as u64 * 1_000_000_000;
    tally_platform_history::PlatformScaling::new(
        trial.samples.clone(),
        tally_platform_history::scale_ups_of(&trial.summary),
        &trial.events,
        None,
        end,
    )
}

/// The median over the scale-ups of a window whose end was seen; none if there were none.
pub(super) fn middle(trial: &TrialReport, metric: Measured, window: Window) -> Option<f64> {
    let times = match &trial.workload {
        Some(workload) => workload.scaling(&trial.summary).durations(metric, &[window]),
        None => scaling(trial).durations(metric, &[window]),
    };
    let times = times.into_iter().flatten();
    super::statistics::median(&times.map(|nanos| nanos as f64).collect::<Vec<f64>>())
}

/// How long in the measure phase at least one layer was overloaded. None without an overload: arms that had none are not
/// compared by it.
fn time_with_backlog(trial: &TrialReport) -> Option<f64> {
    let window = measured(trial)?;
    let overload = |one: &ScaleUp| {
        Some((
            one.at(Stage::OverThreshold)?,
            one.at(Stage::BacklogDrained).unwrap_or(window.to),
        ))
    };
    let mut overloads: Vec<(u64, u64)> = tally_platform_history::scale_ups_of(&trial.summary)
        .iter()
        .filter_map(overload)
        .collect();
    overloads.sort_unstable();
    let (mut total, mut counted_until) = (0, window.from);
    for (from, to) in overloads {
        let to = to.min(window.to);
        total += to.saturating_sub(from.max(counted_until));
        counted_until = counted_until.max(to);
    }
    (total > 0).then_some(total as f64)
}

/// Sets of all layers that take tasks or start.
pub(crate) fn sets(sample: &tally_platform_history::LayerSample) -> f64 {
    sample.sets()
}

/// The scale-ups that began in the measure phase.
pub(crate) fn scale_ups(trial: &TrialReport) -> impl Iterator<Item = ScaleUp> {
    let window = measured(trial).unwrap_or(Window::ALWAYS);
    let all = tally_platform_history::scale_ups_of(&trial.summary).into_iter();
    all.filter(move |scale_up| window.contains(scale_up.begin()))
}
