//! The fleet's cache of the cluster's pods, with the create and delete calls that are in flight or wait for a retry.
//!
//! Every pod that is not a current member of a worker set is deleted.

use std::collections::BTreeMap;

use tally_model::{Instant, NodeId, Pod, PodPhase, PodSpec, SetId};

use super::backoff::{Backoff, RequeueTimer, postpone};
use crate::port::{PortCommand, PortError};

/// A call that is retried until it succeeds.
#[derive(Clone, Copy, Debug, Default)]
struct Attempt {
    in_flight: bool,
    backoff: Backoff,
}

impl Attempt {
    /// Marks the call as in flight and returns true, unless it is in flight already or its backoff has not passed.
    fn try_start(&mut self, now: Instant, requeue: &mut RequeueTimer, reason: &'static str) -> bool {
        if self.in_flight || !requeue.is_due_or_schedule(now, self.backoff.next_attempt_at(), reason) {
            return false;
        }
        self.in_flight = true;
        true
    }
}

/// One pod, by name.
#[derive(Debug)]
struct CachedPod {
    node: NodeId,
    incarnation: u32,
    /// Its last reported state; none before the first report and after its deletion.
    pod: Option<Pod>,
    create_call: Option<Attempt>,
    delete_call: Option<Attempt>,
}

/// The effect of a change of a pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PodTransition {
    /// No relevant change.
    Unchanged,
    /// Its process is gone.
    Gone,
}

/// The known pods by name, and the pending calls about them.
#[derive(Debug, Default)]
pub(super) struct PodCache {
    by_name: BTreeMap<String, CachedPod>,
}

impl PodCache {
    /// The pod of a member, if it is known.
    pub(super) fn pod(&self, node: NodeId, incarnation: u32) -> Option<&Pod> {
        self.by_name
            .values()
            .filter(|cached| cached.node == node && cached.incarnation == incarnation)
            .find_map(|cached| cached.pod.as_ref())
    }

    /// Member and incarnation of every pod that exists, or may exist because a call is in flight.
    pub(super) fn occupants(&self) -> Vec<(NodeId, u32)> {
        self.by_name
            .values()
            .map(|cached| (cached.node, cached.incarnation))
            .collect()
    }

    /// True if a pod of the set exists or may come to exist.
    pub(super) fn has_pods_of(&self, set: SetId) -> bool {
        self.by_name.values().any(|cached| cached.node.set() == Some(set))
    }

    /// Creates a pod that does not exist yet. Called again and again until it does.
    pub(super) fn create(
        &mut self,
        now: Instant,
        spec: PodSpec,
        requeue: &mut RequeueTimer,
    ) -> Option<PortCommand> {
        let cached = self.by_name.entry(spec.name()).or_insert_with(|| CachedPod {
            node: spec.node,
            incarnation: spec.incarnation,
            pod: None,
            create_call: None,
            delete_call: None,
        });
        let attempt = cached.create_call.get_or_insert_default();
        let start = attempt.try_start(now, requeue, "create a pod again");
        start.then_some(PortCommand::CreatePod(spec))
    }

    /// Deletes every pod that is not `owned`: not a current member of a set.
    pub(super) fn delete_unowned(
        &mut self,
        now: Instant,
        owned: impl Fn(NodeId, u32) -> bool,
        requeue: &mut RequeueTimer,
        out: &mut Vec<PortCommand>,
    ) {
        for (name, cached) in &mut self.by_name {
            if owned(cached.node, cached.incarnation) {
                continue;
            }
            // A creation in flight may still produce the pod; one that waits for a retry is dropped.
            cached.create_call.take_if(|create| !create.in_flight);
            if cached.pod.is_none() {
                continue;
            }
            let attempt = cached.delete_call.get_or_insert_default();
            if attempt.try_start(now, requeue, "delete a pod again") {
                out.push(PortCommand::DeletePod(name.clone()));
            }
        }

        self.by_name.retain(|_, cached| {
            cached.pod.is_some() || cached.create_call.is_some() || cached.delete_call.is_some()
        });
    }

    /// Handles a change that the watch reports. A pod that is gone is remembered only if it is `owned` or was known.
    pub(super) fn on_watch_event(&mut self, pod: Pod, owned: bool) -> PodTransition {
        let is_gone = pod.phase == PodPhase::Gone;
        if is_gone && !owned && !self.by_name.contains_key(&pod.name) {
            return PodTransition::Unchanged;
        }

        let cached = self.by_name.entry(pod.name.clone()).or_insert_with(|| CachedPod {
            node: pod.node,
            incarnation: pod.incarnation,
            pod: None,
            create_call: None,
            delete_call: None,
        });
        let was_alive = cached
            .pod
            .as_ref()
            .is_some_and(|known| known.phase != PodPhase::Gone);
        cached.pod = Some(pod);
        if is_gone && was_alive {
            PodTransition::Gone
        } else {
            PodTransition::Unchanged
        }
    }

    /// Handles the result of a creation; returns the member if the call was accepted.
    pub(super) fn on_created(
        &mut self,
        now: Instant,
        name: &str,
        result: Result<Pod, PortError>,
    ) -> Option<NodeId> {
        let cached = self.by_name.get_mut(name)?;
        match result {
            Ok(pod) => {
                cached.create_call = None;
                // If the watch was faster, it has the newer state.
                cached.pod.get_or_insert(pod);
                Some(cached.node)
            }
            Err(error) => {
                let attempt = cached.create_call.get_or_insert_default();
                attempt.in_flight = false;
                postpone(&mut attempt.backoff, now, &error);
                None
            }
        }
    }

    pub(super) fn on_deleted(&mut self, now: Instant, name: &str, result: Result<(), PortError>) {
        let Some(cached) = self.by_name.get_mut(name) else {
            return;
        };
        match result {
            Ok(()) => {
                cached.pod = None;
                cached.delete_call = None;
            }
            Err(error) => {
                let attempt = cached.delete_call.get_or_insert_default();
                attempt.in_flight = false;
                postpone(&mut attempt.backoff, now, &error);
            }
        }
    }
}
