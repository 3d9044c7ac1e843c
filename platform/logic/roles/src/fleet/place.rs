//! Fills one position of a set: creates a pod, waits until it runs, and asks it for its public key with a `Describe`
//! call.
//!
//! A position is a [`MemberSlot`] in the code, which has nothing to do with a slot for tasks, and a "place" in the
//! store's keys. A replacement takes the same position with the next incarnation.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tally_consensus::mutant::{self, Mutant};
use tally_model::{Instant, NodeId, Observation, PodPhase, PodSpec, SetId, Step};

use super::Command;
use super::backoff::Backoff;
use super::pass::ReconcileContext;

/// The incarnations of a set's members: the value of `fleet/places/<set>`, JSON. It is stored before a pod is created, so
/// that no incarnation is ever used twice.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Incarnations {
    pub(super) worker: u32,
    pub(super) replicas: Vec<u32>,
}

impl Incarnations {
    /// Every position with its incarnation.
    pub(super) fn slots(&self, set: SetId, has_worker: bool) -> Vec<MemberSlot> {
        let worker = has_worker.then_some((NodeId::Worker(set), self.worker));
        let replicas = self.replicas.iter().zip(0..=u8::MAX);
        worker
            .into_iter()
            .chain(replicas.map(|(&incarnation, index)| (NodeId::Replica(set, index), incarnation)))
            .map(|(node, incarnation)| MemberSlot::new(node, incarnation))
            .collect()
    }

    /// The reverse of [`Incarnations::slots`].
    pub(super) fn from_slots(slots: &[MemberSlot]) -> Self {
        let mut incarnations = Self::default();
        for slot in slots {
            match slot.node {
                NodeId::Replica(..) => incarnations.replicas.push(slot.incarnation),
                // The control plane never has a position.
                NodeId::Worker(_) | NodeId::Control => incarnations.worker = slot.incarnation,
            }
        }
        incarnations
    }
}

/// One member's position in a set, and the state of the pod that fills it.
#[derive(Debug)]
pub(super) struct MemberSlot {
    pub(super) node: NodeId,
    pub(super) incarnation: u32,
    /// Since when its pod is known to exist.
    pod_seen_at: Option<Instant>,
    was_seen_running: bool,
    /// A `Describe` call to the pod is in flight.
    is_describe_in_flight: bool,
    describe_backoff: Backoff,
    /// The delay before the next pod; it grows with every pod that never came up.
    create_backoff: Backoff,
}

impl MemberSlot {
    pub(super) fn new(node: NodeId, incarnation: u32) -> Self {
        Self {
            node,
            incarnation,
            pod_seen_at: None,
            was_seen_running: false,
            is_describe_in_flight: false,
            describe_backoff: Backoff::default(),
            create_backoff: Backoff::default(),
        }
    }

    /// Removes the member, so that it will be replaced.
    pub(super) fn vacate(&mut self) {
        if !mutant::is(Mutant::SameIncarnation) {
            self.incarnation = self.incarnation.saturating_add(1);
        }
        self.pod_seen_at = None;
        self.was_seen_running = false;
        self.is_describe_in_flight = false;
        self.describe_backoff = Backoff::default();
    }

    /// As `vacate`, after a pod that never came up: the next one has to wait.
    fn vacate_failed(&mut self, now: Instant) {
        self.create_backoff.record_failure(now);
        self.vacate();
    }

    /// Handles the result of `Describe`; true if this incarnation was being asked and identified itself.
    pub(super) fn on_described(
        &mut self,
        now: Instant,
        incarnation: u32,
        has_identified_itself: bool,
    ) -> bool {
        if incarnation != self.incarnation || !self.is_describe_in_flight {
            return false;
        }
        self.is_describe_in_flight = false;
        if has_identified_itself {
            self.create_backoff = Backoff::default();
        } else {
            self.describe_backoff.record_failure(now);
        }
        has_identified_itself
    }

    /// Takes the next step towards a running member. Returns true if the pod died or did not start in time: the position
    /// then has a new incarnation, which must be stored before another pod is created.
    pub(super) fn fill(
        &mut self,
        may_create: bool,
        config: &str,
        start_timeout: Duration,
        cx: &mut ReconcileContext<'_>,
    ) -> bool {
        let now = cx.now;
        let Some(pod) = cx.pods.pod(self.node, self.incarnation) else {
            if may_create
                && cx
                    .requeue
                    .is_due_or_schedule(now, self.create_backoff.next_attempt_at(), "refill a place")
            {
                let spec = PodSpec {
                    node: self.node,
                    incarnation: self.incarnation,
                    config: config.to_owned(),
                };
                let command = cx.pods.create(now, spec, cx.requeue);
                cx.out.extend(command.map(Command::Port));
            }
            return false;
        };

        let first_seen_at = *self.pod_seen_at.get_or_insert(now);
        let deadline = first_seen_at + start_timeout;
        if pod.phase == PodPhase::Gone || cx.requeue.is_due_or_schedule(now, deadline, "start timeout") {
            self.vacate_failed(now);
            return true;
        }

        if pod.phase == PodPhase::Running
            && let Some(address) = pod.address.clone()
        {
            self.request_identity(address, cx);
        }
        false
    }

    fn request_identity(&mut self, address: String, cx: &mut ReconcileContext<'_>) {
        if !self.was_seen_running {
            self.was_seen_running = true;
            cx.observe(Observation::new(cx.now, Step::PodStarted).with_node(self.node));
        }
        if self.is_describe_in_flight
            || !cx.requeue.is_due_or_schedule(
                cx.now,
                self.describe_backoff.next_attempt_at(),
                "describe again",
            )
        {
            return;
        }
        self.is_describe_in_flight = true;
        cx.out.push(Command::Describe {
            node: self.node,
            incarnation: self.incarnation,
            address,
        });
    }
}
