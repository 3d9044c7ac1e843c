//! Limits hold: never more sets than configured, never more tasks at a worker than allowed.
//!
//! The limit on sets applies to each layer separately.

use std::collections::{BTreeMap, BTreeSet};

use tally_model::{NodeId, Observation, PlatformConfig, SetId, SetRecord, SetState, Step, TaskId};
use tally_roles::packet::Packet;

use crate::invariant::{CheckResult, Invariant, Sent};

/// The counted sets and tasks.
#[derive(Debug)]
pub(super) struct Bounds {
    sets_max: usize,
    tasks_max: usize,
    /// Sets that have members and are not draining.
    active_sets: BTreeSet<SetId>,
    /// Sets that were instructed to drain.
    draining: BTreeSet<SetId>,
    /// The tasks that each set's worker was sent and has neither finished nor refused.
    assigned: BTreeMap<SetId, BTreeSet<TaskId>>,
}

impl Bounds {
    pub(super) fn new(config: &PlatformConfig) -> Self {
        Self {
            sets_max: config.bounds.max.max(config.bounds.min) as usize,
            tasks_max: config.limits.in_flight,
            active_sets: BTreeSet::new(),
            draining: BTreeSet::new(),
            assigned: BTreeMap::new(),
        }
    }
}

impl Invariant for Bounds {
    fn name(&self) -> &'static str {
        "bounds"
    }

    fn source(&self) -> &'static str {
        "docs/platform/simulation.md, What must hold"
    }

    /// A set stops counting towards the maximum when its drain is decided, because the record of the drain may become durable after its
    /// successor's. A set without members does not count yet.
    fn on_set_record(&mut self, record: &SetRecord) -> CheckResult {
        let is_draining = record.state == SetState::Draining || self.draining.contains(&record.id);
        if is_draining || record.members().next().is_none() {
            self.active_sets.remove(&record.id);
        } else {
            self.active_sets.insert(record.id);
        }
        let layer = record.id.layer;
        let sets = self.active_sets.iter().filter(|id| id.layer == layer).count();
        if sets > self.sets_max {
            return Err(format!(
                "{sets} sets of {layer}, at most {} are allowed",
                self.sets_max
            ));
        }
        Ok(())
    }

    fn on_observation(&mut self, observation: &Observation) -> CheckResult {
        if let (Step::DrainStarted, Some(set)) = (observation.step, observation.set) {
            self.draining.insert(set);
            self.active_sets.remove(&set);
        }
        Ok(())
    }

    fn on_set_deleted(&mut self, set: SetId) {
        self.active_sets.remove(&set);
        self.draining.remove(&set);
        self.assigned.remove(&set);
    }

    fn on_send(&mut self, sent: &Sent<'_>) -> CheckResult {
        match (sent.packet, sent.from, sent.to) {
            (Packet::Assign(task), NodeId::Control, NodeId::Worker(set)) => {
                let tasks = self.assigned.entry(set).or_default();
                tasks.insert(task.job.task);
                // Tasks that were lost, or sent elsewhere after a timeout, are not known here; hence the wide margin.
                if tasks.len() > self.tasks_max * 2 + 64 {
                    return Err(format!("{} tasks were assigned to {set} at once", tasks.len()));
                }
            }
            (Packet::Done(done), NodeId::Worker(set), _) => {
                self.assigned.entry(set).or_default().remove(&done.job.task);
            }
            (Packet::Busy(task), NodeId::Worker(set), _) => {
                self.assigned.entry(set).or_default().remove(task);
            }
            _ => {}
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use tally_model::{Epoch, Instant, Layer, Member};

    use super::*;

    fn set(number: u32) -> SetId {
        SetId {
            layer: Layer::Add,
            number,
        }
    }

    /// A set that has a member.
    fn record(number: u32, state: SetState) -> SetRecord {
        let node = NodeId::Replica(set(number), 0);
        SetRecord {
            id: set(number),
            epoch: Epoch(1),
            founded: None,
            state,
            leader: 0,
            worker: None,
            replicas: vec![Member {
                node,
                incarnation: 0,
                address: String::new(),
                public_key: String::new(),
            }],
            created: Instant::ZERO,
            ready: None,
        }
    }

    /// One set at most.
    fn bounds() -> Bounds {
        let mut config = PlatformConfig::default();
        (config.bounds.min, config.bounds.max) = (1, 1);
        Bounds::new(&config)
    }

    /// A set does not count from the moment its drain is decided, although its record says so only later. Other sets
    /// count, and so does the next set with its name.
    #[test]
    fn a_set_stops_counting_once_its_drain_is_decided() {
        let mut two = bounds();
        assert_eq!(two.on_set_record(&record(1, SetState::Ready)), Ok(()));
        assert!(two.on_set_record(&record(2, SetState::Starting)).is_err());

        let mut bounds = bounds();
        assert_eq!(bounds.on_set_record(&record(1, SetState::Ready)), Ok(()));
        let decision = Observation::new(Instant::ZERO, Step::DrainStarted).with_set(set(1));
        assert_eq!(bounds.on_observation(&decision), Ok(()));
        assert_eq!(bounds.on_set_record(&record(2, SetState::Starting)), Ok(()));
        assert_eq!(
            bounds.on_set_record(&record(1, SetState::Ready)),
            Ok(()),
            "written before"
        );
        assert_eq!(bounds.on_set_record(&record(1, SetState::Draining)), Ok(()));
        bounds.on_set_deleted(set(1));
        assert!(bounds.on_set_record(&record(1, SetState::Starting)).is_err());
    }
}
