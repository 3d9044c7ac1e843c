//! What the recorded statuses of an autoscaler say about the whole trial.

use std::collections::BTreeSet;

use super::{HpaCondition, WorkloadFact, WorkloadLine};
use crate::time::TrialTime;

/// The distinct messages of the conditions that `is_wanted` selects.
pub(super) fn messages(
    lines: &[WorkloadLine],
    is_wanted: impl Fn(&HpaCondition) -> bool,
) -> BTreeSet<String> {
    let conditions = lines.iter().flat_map(|line| match &line.fact {
        WorkloadFact::Status { conditions, .. } => conditions.as_slice(),
        _ => &[],
    });
    let wanted = conditions.filter(|condition| is_wanted(condition));
    wanted.map(|condition| condition.message.clone()).collect()
}

/// The ready pods times the ratio of metric to target, at each reading: the HPA's own formula, before rounding and bounds.
///
/// A reading is left out if the ready pods changed since the previous reading, because it may describe the old pods.
pub(super) fn demand(lines: &[WorkloadLine]) -> Vec<(TrialTime, f64)> {
    let mut ready_pods: Option<u32> = None;
    let mut changed_since_reading = false;
    let mut demand = Vec::new();
    for line in lines {
        match line.fact {
            WorkloadFact::Size { ready, .. } => {
                changed_since_reading |= ready_pods.is_some_and(|before| before != ready);
                ready_pods = Some(ready);
            }
            WorkloadFact::Status {
                pressure: Some(pressure),
                ..
            } => {
                if !changed_since_reading && let Some(ready_pods) = ready_pods {
                    demand.push((line.time(), pressure * f64::from(ready_pods)));
                }
                changed_since_reading = false;
            }
            _ => {}
        }
    }
    demand
}
