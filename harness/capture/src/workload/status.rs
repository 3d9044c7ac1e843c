//! What the recorded statuses of an autoscaler say about the whole trial.

use std::collections::BTreeSet;

use super::reaction::since;
use super::{HpaCondition, WorkloadFact, WorkloadLine};

/// The distinct messages of the conditions that `is_wanted` selects.
pub(super) fn messages(
    lines: &[WorkloadLine],
    is_wanted: impl Fn(&HpaCondition) -> bool,
) -> BTreeSet<String> {
    let conditions = lines.iter().flat_map(|line| match &line.fact {
        WorkloadFact::Look { conditions, .. } => conditions.as_slice(),
        _ => &[],
    });
    let wanted = conditions.filter(|one| is_wanted(one));
    wanted.map(|one| one.message.clone()).collect()
}

/// The ready pods times the ratio of metric to target, at each reading: the HPA's own formula, before rounding and bounds.
pub(super) fn demand(lines: &[WorkloadLine]) -> Vec<(u64, f64)> {
    let (mut pods, mut demand) = (0, Vec::new());
    for line in lines {
        match line.fact {
            WorkloadFact::Size { ready, .. } => pods = ready,
            WorkloadFact::Look {
                pressure: Some(pressure),
                ..
            } => demand.push((since(line.at), pressure * f64::from(pods))),
            _ => {}
        }
    }
    demand
}
