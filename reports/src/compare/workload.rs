//! Numbers of the headline table that only a workload on Kubernetes has.

use tally_history::{Function, Metric as Measured, Window};

use super::Entry;
use super::headline::{Metric, Unit, middle};

const WHOLE: &[Window] = &[Window::ALWAYS];

/// What its pods cost, and how soon more of them helped.
pub(crate) const WORKLOAD_METRICS: [Metric; 4] = [
    Metric {
        key: "pod_seconds",
        name: "pod-seconds",
        unit: Unit::SetSeconds,
        lower_is_better: true,
        of: |trial| {
            trial.workload.as_ref()?.scaling(&trial.summary).number(
                Function::Value,
                Measured::PodSeconds,
                WHOLE,
            )
        },
    },
    Metric {
        key: "rise_to_decision",
        name: "load to decision",
        unit: Unit::Nanoseconds,
        lower_is_better: true,
        of: |trial| middle(trial, Measured::ScaleDecisionDelay, Window::ALWAYS),
    },
    Metric {
        key: "rise_to_ready",
        name: "load to a new pod",
        unit: Unit::Nanoseconds,
        lower_is_better: true,
        of: |trial| middle(trial, Measured::ScaleUpDelay, Window::ALWAYS),
    },
    Metric {
        key: "flaps",
        name: "changes of direction",
        unit: Unit::Count,
        lower_is_better: true,
        of: |trial| {
            trial.workload.as_ref()?.scaling(&trial.summary).number(
                Function::Value,
                Measured::ScaleFlaps,
                WHOLE,
            )
        },
    },
];

/// Voids each trial that began with other ready pods than the first arm's trial of the same plan: the difference would be that of the start.
pub(super) fn mark_unequal_starts(arms: &mut [Vec<Entry<'_>>]) {
    let Some((first, others)) = arms.split_first_mut() else {
        return;
    };
    for entry in others.iter_mut().flatten() {
        let partner = first
            .iter()
            .find(|partner| (partner.asked(), partner.nth) == (entry.asked(), entry.nth));
        if let (Some(own), Some(other)) = (entry.first_pods(), partner.and_then(Entry::first_pods)) {
            entry.unequal_start = (own != other).then_some([own, other]);
        }
    }
}
