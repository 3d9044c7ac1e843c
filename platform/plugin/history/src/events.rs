//! Extracts view changes and scaling decisions from the platform's event log.

use std::collections::{BTreeMap, BTreeSet};

use tally_history::{TrialTime, reversals};
use tally_model::{HoldReason, Layer, Observation, SetId, Step};

/// When `event` happened. It must be in trial time, as the events of a trial's record are.
pub const fn observed_at(event: &Observation) -> TrialTime {
    TrialTime(event.at.as_nanos())
}

/// When sets changed their view: the first replica of a set that enters a view counts, and the view an epoch opens with does not.
pub(crate) fn view_changes(events: &[Observation]) -> Vec<u64> {
    // (set, epoch) -> view -> when the first replica entered it, in nanoseconds.
    let mut entered: BTreeMap<(SetId, &str), BTreeMap<u64, u64>> = BTreeMap::new();
    for event in events.iter().filter(|event| event.step == Step::ViewEntered) {
        // In these events, `value` is the view and `note` is the epoch.
        if let (Some(set), Some(view), Some(epoch)) = (event.set, event.value, event.note.as_deref()) {
            let at = event.at.as_nanos();
            let earliest = entered
                .entry((set, epoch))
                .or_default()
                .entry(view as u64)
                .or_insert(at);
            *earliest = at.min(*earliest);
        }
    }
    let mut changes: Vec<u64> = entered
        .values()
        .flat_map(|views| views.values().skip(1).copied())
        .collect();
    changes.sort_unstable();
    changes
}

/// The times at which any layer's policy changed direction; none if the platform reported no events at all.
pub(crate) fn policy_reversals(events: &[Observation]) -> Option<Vec<TrialTime>> {
    let decisions_of = |layer: Layer| {
        let decisions = events
            .iter()
            .filter(move |event| event.step == Step::Decision && event.operation == Some(layer));
        decisions.filter_map(|event| Some((observed_at(event), event.value?)))
    };
    let layers: BTreeSet<Layer> = events.iter().filter_map(|event| event.operation).collect();
    let all = layers
        .into_iter()
        .flat_map(|layer| reversals(decisions_of(layer)));
    (!events.is_empty()).then(|| all.collect())
}

/// The distinct reasons why the scaling policy made no decision, over all layers.
pub(crate) fn reasons_for_holding(events: &[Observation]) -> BTreeSet<&str> {
    let held = events.iter().filter(|event| event.step == Step::DecisionHeld);
    held.filter_map(|event| event.note.as_deref())
        .map(HoldReason::text_in)
        .collect()
}

#[cfg(test)]
mod tests {
    use tally_model::{Instant, NodeId};

    use super::*;

    /// A view counts once however many replicas enter it, and the first of an epoch not at all.
    #[test]
    fn a_view_change_is_timed_by_the_first_replica_to_enter() {
        let set = SetId {
            layer: Layer::Add,
            number: 1,
        };
        let entered = |at, index, epoch: u32, view: u32| {
            Observation::new(Instant::from_nanos(at), Step::ViewEntered)
                .with_node(NodeId::Replica(set, index))
                .with_value(f64::from(view))
                .with_note(epoch.to_string())
        };
        let events = [
            entered(1, 0, 6, 0),
            entered(2, 1, 6, 0),
            entered(9, 2, 6, 1),
            entered(8, 1, 6, 1),
            entered(20, 1, 7, 1),
            entered(30, 2, 7, 3),
        ];
        assert_eq!(view_changes(&events), [8, 30]);
    }
}
