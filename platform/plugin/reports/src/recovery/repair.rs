//! When a set could agree again after a fault, and when each victim was replaced, from the platform's observations.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tally_history::{FaultRecord, RecordedKind, TrialTime, Window};
use tally_model::{NodeId, Observation, PlatformConfig, Protocol, SetId, Step};
use tally_platform_history::PlatformFault as _;
use tally_platform_history::observed_at;
use tally_reports::TrialReport;

use crate::metrics::events;

/// The repairs of a trial with a fixed number of sets. Times are in nanoseconds, and nothing after `until` counts.
pub(super) struct Repairs<'a> {
    pub(super) config: &'a PlatformConfig,
    pub(super) trial: &'a TrialReport,
    /// Whether the pods are a Deployment's.
    pub(super) is_by_kubelet: bool,
}

impl Repairs<'_> {
    /// From a kill until the victims' PBFT set, or the one in its place, can order tasks; 0 if it always could.
    pub(super) fn time_to_quorum(&self, fault: &FaultRecord, until: TrialTime) -> Option<u64> {
        if self.config.protocol != Protocol::Pbft || fault.recorded_kind() != RecordedKind::Kill {
            return None;
        }
        let tolerated = usize::from(self.config.max_faulty());
        time_to_quorum(
            &victims(fault),
            fault.hits_leader(),
            tolerated,
            since(fault, until)?,
            events(self.trial),
        )
    }

    /// From the fault until its last victim is replaced.
    pub(super) fn time_to_redundancy(&self, fault: &FaultRecord, until: TrialTime) -> Option<u64> {
        let span = since(fault, until)?;
        // The kubelet holds back a second restart, which a pod meets only because the trial's kills are seconds apart.
        let is_held_back = |victim: &NodeId| {
            let mut kills = self
                .trial
                .faults
                .iter()
                .filter(|other| other.recorded_kind() == RecordedKind::Kill);
            self.is_by_kubelet
                && kills.any(|other| other.planned < fault.planned && victims(other).contains(victim))
        };
        let counted = victims(fault).into_iter().filter(|victim| !is_held_back(victim));
        let times =
            counted.map(|victim| time_to_replace(self.config.protocol, victim, span, events(self.trial)));
        times.collect::<Option<Vec<u64>>>()?.into_iter().max()
    }
}

/// For each victim of each fault, the time in which it was dead, hung or lied.
pub(crate) fn downtimes(protocol: Protocol, trial: &TrialReport) -> Vec<Window> {
    let mut downtimes = Vec::new();
    for fault in &trial.faults {
        let Some(mut span) = since(fault, TrialTime::NEVER) else {
            continue;
        };
        if fault.recorded_kind() != RecordedKind::Kill {
            span.to = span.from + fault.duration;
        }
        downtimes.extend(victims(fault).into_iter().map(|victim| {
            Window {
                to: time_to_replace(protocol, victim, span, events(trial))
                    .map_or(span.to, |time| span.from + Duration::from_nanos(time)),
                ..span
            }
        }));
    }
    downtimes
}

fn victims(fault: &FaultRecord) -> Vec<NodeId> {
    fault.targets().filter_map(|name| name.parse().ok()).collect()
}

fn since(fault: &FaultRecord, to: TrialTime) -> Option<Window> {
    Some(Window {
        from: fault.effective.as_ref()?.at,
        to,
    })
}

fn within(span: Window, events: &[Observation]) -> impl Iterator<Item = &Observation> {
    events
        .iter()
        .filter(move |event| span.contains(observed_at(event)))
}

/// The time until a set that did not exist before takes tasks in the layer of `lost`. A new set is ready only when it is complete.
fn time_to_new_set(lost: SetId, span: Window, events: &[Observation]) -> Option<u64> {
    let earlier = events.iter().filter(|event| observed_at(event) < span.from);
    let known: BTreeSet<SetId> = earlier.filter_map(|event| event.set).chain([lost]).collect();
    let is_new = |set: SetId| set.layer == lost.layer && !known.contains(&set);
    let ready =
        within(span, events).find(|event| event.step == Step::SetReady && event.set.is_some_and(is_new))?;
    Some(observed_at(ready).nanos_since(span.from))
}

fn time_to_quorum(
    victims: &[NodeId],
    is_leader: bool,
    tolerated: usize,
    span: Window,
    events: &[Observation],
) -> Option<u64> {
    let first = *victims.first()?;
    if matches!(first, NodeId::Worker(_)) {
        return time_to_replace(Protocol::Pbft, first, span, events);
    }
    if victims.len() > tolerated {
        let is_ready_again = |event: &&Observation| event.step == Step::SetReady && event.set == first.set();
        let repaired = within(span, events).find(is_ready_again);
        return repaired
            .map(|event| observed_at(event).nanos_since(span.from))
            .or_else(|| time_to_new_set(first.set()?, span, events));
    }
    if !is_leader {
        return Some(0);
    }
    let mut replicas_by_view: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
    let mut entered =
        within(span, events).filter(|event| event.step == Step::ViewEntered && event.set == first.set());
    let quorum = entered.find(|event| {
        let replicas = replicas_by_view
            .entry(event.value.map(|view| view as u64))
            .or_default();
        replicas.insert(event.node);
        replicas.len() > 2 * tolerated
    })?;
    Some(observed_at(quorum).nanos_since(span.from))
}

/// The time until a member is replaced in its set, or a replica's whole set by a new one.
fn time_to_replace(protocol: Protocol, victim: NodeId, span: Window, events: &[Observation]) -> Option<u64> {
    time_to_rejoin(protocol, victim, span, events).or_else(|| match victim {
        NodeId::Replica(set, _) => time_to_new_set(set, span, events),
        NodeId::Worker(_) | NodeId::Control => None,
    })
}

/// From the start of `span` until a new process takes part in place of `victim`: a worker's set takes tasks, or a replica has
/// entered a view or, without views, an epoch. A victim that merely resumes was not repaired.
fn time_to_rejoin(protocol: Protocol, victim: NodeId, span: Window, events: &[Observation]) -> Option<u64> {
    let mut remaining_events = within(span, events);
    // Skips to the start of the replacement, so that only later events can count.
    remaining_events.find(|event| {
        event.node == Some(victim) && matches!(event.step, Step::PodStarted | Step::RoleStarted)
    })?;
    let restored = remaining_events.find(|event| match victim {
        NodeId::Replica(..) if protocol == Protocol::Pbft => {
            event.step == Step::ViewEntered && event.node == Some(victim)
        }
        NodeId::Replica(set, _) => event.step == Step::EpochChanged && event.set == Some(set),
        NodeId::Worker(_) | NodeId::Control => event.step == Step::SetReady && event.set == victim.set(),
    })?;
    Some(observed_at(restored).nanos_since(span.from))
}

#[cfg(test)]
mod tests {
    use tally_model::Instant;

    use super::*;

    const SPAN: Window = Window {
        from: TrialTime(100),
        to: TrialTime(200),
    };

    #[test]
    fn a_quorum_needs_three_replicas_in_a_view_or_a_new_set() {
        let events = [
            (0, Step::SetReady, "add-2/worker"),
            (101, Step::ViewEntered, "add-1/replica-1"),
            (102, Step::ViewEntered, "add-1/replica-2"),
            (103, Step::ViewEntered, "add-1/replica-2"),
            (104, Step::ViewEntered, "add-2/replica-3"),
            (105, Step::ViewEntered, "add-1/replica-3"),
            (110, Step::SetReady, "add-2/worker"),
            (130, Step::SetReady, "add-3/worker"),
        ]
        .map(|(at, step, node)| {
            Observation::new(Instant::from_nanos(at), step).with_node(node.parse().unwrap())
        });
        let victims = ["add-1/replica-0", "add-1/replica-1"].map(|name| name.parse().unwrap());
        assert_eq!(time_to_quorum(&victims[..1], false, 1, SPAN, &events), Some(0));
        assert_eq!(time_to_quorum(&victims[..1], true, 1, SPAN, &events), Some(5));
        assert_eq!(time_to_quorum(&victims, false, 1, SPAN, &events), Some(30));
        assert_eq!(time_to_quorum(&victims, false, 1, SPAN, &events[..7]), None);
        let repaired = Observation::new(Instant::from_nanos(120), Step::SetReady).with_node(victims[0]);
        assert_eq!(time_to_quorum(&victims, false, 1, SPAN, &[repaired]), Some(20));
        assert_eq!(
            time_to_replace(Protocol::Pbft, victims[0], SPAN, &events),
            Some(30)
        );
    }

    #[test]
    fn redundancy_needs_a_new_process_that_takes_part() {
        let time = |victim: &str, steps: &[Step]| {
            let victim = victim.parse().unwrap();
            let events: Vec<_> = (101..)
                .zip(steps)
                .map(|(at, step)| Observation::new(Instant::from_nanos(at), *step).with_node(victim))
                .collect();
            time_to_replace(Protocol::Pbft, victim, SPAN, &events)
        };
        let steps = [
            Step::PodStarted,
            Step::PodReady,
            Step::SetReady,
            Step::ViewEntered,
        ];
        assert_eq!(time("add-1/worker", &steps), Some(3));
        assert_eq!(time("add-1/replica-0", &steps), Some(4));
        assert_eq!(time("add-1/worker", &steps[1..]), None);
    }
}
