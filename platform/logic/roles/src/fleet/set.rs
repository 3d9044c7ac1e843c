//! The life cycle of one worker set in the fleet controller.
//!
//! A set becomes ready when it is founded. It is fenced while an essential member is missing or hangs.
//!
//! Each member fills a position (see `place.rs`). The epoch of the set's record grows whenever a member joins.
//!
//! A set of `pbft` that loses more than f replicas has lost what it agreed on. It keeps its survivors, and is founded
//! again in a later epoch, in which all begin with an empty state.

use std::time::Duration;

use tally_model::{Epoch, Instant, Member, NodeId, Observation, PodPhase, SetId, SetRecord, SetState, Step};

use super::SetConfig;
use super::election::draw_leader;
use super::pass::ReconcileContext;
use super::place::{Incarnations, MemberSlot};
use super::{Led, incarnations_key, lock_holder, lock_key, next_set_number_key, record_key};

/// How long the pods that restore service start alone. A start takes up to about 2 s, and one that is stuck must not hold
/// back the others until its `start_timeout`.
const HEAD_START: Duration = Duration::from_secs(3);
/// Members that fail together are reported one by one. So for this long after a lost quorum, more losses are expected.
const REPORTS_SPREAD: Duration = Duration::from_millis(200);

/// How far the deletion of a set has got.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum DeletionStage {
    /// Not being deleted yet. If the set is draining, it has waited for its last tasks since this time.
    NotStarted(Instant),
    /// Its pods are being deleted.
    Pods,
    /// Its record is being deleted.
    Record,
}

/// The fleet's state of one set.
#[derive(Debug)]
pub(super) struct Set {
    record: SetRecord,
    slots: Vec<MemberSlot>,
    deletion: DeletionStage,
    /// Record or incarnations changed since they were last written.
    dirty: bool,
    /// The newest epoch and state that were observed in the store.
    last_observed: (Epoch, SetState),
    /// When this process saw it lose its quorum, until it is founded again.
    quorum_lost_at: Option<Instant>,
    /// Its worker or leader seems to hang, so it is to get no tasks.
    pub(super) is_unready: bool,
}

impl Set {
    /// A new set in epoch 1 without members.
    pub(super) fn new(id: SetId, now: Instant, set_config: &SetConfig) -> Self {
        let epoch = Epoch(1);
        let incarnations = Incarnations {
            worker: 0,
            replicas: vec![0; usize::from(set_config.replicas)],
        };
        Self {
            record: SetRecord {
                id,
                epoch,
                state: SetState::Starting,
                founded: None,
                leader: if set_config.draws_leader {
                    draw_leader(set_config.seed, id, epoch, set_config.replicas, None)
                } else {
                    0
                },
                worker: None,
                replicas: Vec::new(),
                created: now,
                ready: None,
            },
            slots: incarnations.slots(id, set_config.has_worker),
            deletion: DeletionStage::NotStarted(now),
            dirty: true,
            last_observed: (Epoch(0), SetState::Starting),
            quorum_lost_at: None,
            is_unready: false,
        }
    }

    /// Takes over a set of an earlier process. A member whose pod does not exist gets a new incarnation, because the pod may have
    /// come and gone in between.
    pub(super) fn adopt(
        record: SetRecord,
        incarnations: Option<Incarnations>,
        now: Instant,
        set_config: &SetConfig,
        cx: &ReconcileContext<'_>,
    ) -> Self {
        let mut slot_incarnations = incarnations.clone().unwrap_or_else(|| Incarnations {
            worker: 0,
            replicas: vec![0; usize::from(set_config.replicas)],
        });
        if slot_incarnations.replicas.len() < record.replicas.len() {
            slot_incarnations.replicas.resize(record.replicas.len(), 0);
        }

        let mut set = Self {
            slots: slot_incarnations.slots(record.id, set_config.has_worker),
            deletion: DeletionStage::NotStarted(now),
            dirty: false,
            last_observed: (record.epoch, record.state),
            quorum_lost_at: None,
            is_unready: false,
            record,
        };

        for index in 0..set.slots.len() {
            let slot = &set.slots[index];
            let recorded_incarnation = set.member(slot.node).map_or(0, |member| member.incarnation);
            let incarnation = slot.incarnation.max(recorded_incarnation);
            set.slots[index].incarnation = incarnation;
            if !set.is_up(index) && cx.pods.pod(set.slots[index].node, incarnation).is_none() {
                set.slots[index].vacate();
            }
        }

        set.dirty = incarnations != Some(Incarnations::from_slots(&set.slots));
        set
    }

    pub(super) const fn state(&self) -> SetState {
        self.record.state
    }

    /// True if the pod is a member of this set.
    pub(super) fn owns_pod(&self, node: NodeId, incarnation: u32) -> bool {
        let mut slots = self.slots.iter();
        matches!(self.deletion, DeletionStage::NotStarted(_))
            && slots.any(|slot| slot.node == node && slot.incarnation == incarnation)
    }

    /// True once the record is deleted permanently.
    pub(super) fn is_deleted(&self, cx: &ReconcileContext<'_>) -> bool {
        let id = self.record.id;
        self.deletion == DeletionStage::Record
            && cx.store.is_synced(&record_key(id))
            && cx.store.is_synced(&lock_key(id))
    }

    fn member(&self, node: NodeId) -> Option<&Member> {
        self.record.members().find(|member| member.node == node)
    }

    /// Whether the current incarnation of a position has joined the record.
    fn is_up(&self, index: usize) -> bool {
        let slot = &self.slots[index];
        self.member(slot.node)
            .is_some_and(|member| member.incarnation == slot.incarnation)
    }

    /// Handles a request to replace one incarnation of a member. Returns true if the request can be deleted, because it
    /// is fulfilled or does not apply, and false while the replacement is starting.
    pub(super) fn repair(&mut self, node: NodeId, incarnation: u32, max_faulty: usize) -> bool {
        let Some(index) = self.slots.iter().position(|slot| slot.node == node) else {
            return true;
        };
        if self.record.state == SetState::Draining || self.slots[index].incarnation < incarnation {
            return true;
        }
        if self.slots[index].incarnation > incarnation {
            // The replacement has already begun.
            return self.is_up(index);
        }
        self.slots[index].vacate();
        if self.record.state == SetState::Ready && !self.is_available(max_faulty) {
            self.record.state = SetState::Fenced;
        }
        self.dirty = true;
        false
    }

    const fn is_founded(&self) -> bool {
        self.record.founded.is_some()
    }

    /// Replicas that are not up.
    fn missing_replica_count(&self) -> usize {
        (0..self.slots.len())
            .filter(|&index| matches!(self.slots[index].node, NodeId::Replica(..)) && !self.is_up(index))
            .count()
    }

    /// Whether it takes tasks: all members are up, or it is founded and no more replicas are missing than the
    /// protocol tolerates.
    fn is_available(&self, max_faulty: usize) -> bool {
        let are_all_up = (0..self.slots.len()).all(|index| self.is_up(index));
        let worker = self
            .slots
            .iter()
            .position(|slot| matches!(slot.node, NodeId::Worker(_)));
        let are_losses_tolerated = self.is_founded()
            && worker.is_none_or(|index| self.is_up(index))
            && self.missing_replica_count() <= max_faulty;
        are_all_up || are_losses_tolerated
    }

    /// Adopts the leader that the replicas elected.
    pub(super) fn set_leader(&mut self, led: Led) {
        // One of the positions is the worker's.
        let is_replica_index = usize::from(led.leader) < self.slots.len().saturating_sub(1);
        if is_replica_index && led.epoch == self.record.epoch && led.leader != self.record.leader {
            self.record.leader = led.leader;
            self.dirty = true;
        }
    }

    /// Stops taking new tasks; the set is deleted when it has none left.
    pub(super) fn drain(&mut self, cx: &mut ReconcileContext<'_>) {
        self.record.state = SetState::Draining;
        self.deletion = DeletionStage::NotStarted(cx.now);
        self.dirty = true;
        cx.observe(Observation::new(cx.now, Step::DrainStarted).with_set(self.record.id));
    }

    /// Handles a pod's response to `Describe`. `identity` is its address and public key, if it answered.
    pub(super) fn on_described(
        &mut self,
        node: NodeId,
        incarnation: u32,
        identity: Option<(String, String)>,
        set_config: &SetConfig,
        cx: &mut ReconcileContext<'_>,
    ) {
        let Some(index) = self.slots.iter().position(|slot| slot.node == node) else {
            return;
        };
        let is_running = cx
            .pods
            .pod(node, incarnation)
            .is_some_and(|pod| pod.phase == PodPhase::Running);
        let has_identified_itself =
            self.slots[index].on_described(cx.now, incarnation, is_running && identity.is_some());
        if !has_identified_itself || self.record.state == SetState::Draining {
            return;
        }
        let Some((address, public_key)) = identity else {
            return;
        };

        self.record.epoch = Epoch(self.record.epoch.0.saturating_add(1));
        let needs_election = set_config.redraws_leader
            && matches!(node, NodeId::Replica(_, index) if index == self.record.leader);
        // Only a replaced leader causes an election; the first holder of the position is not in the record yet.
        if needs_election && self.member(node).is_some() {
            let id = self.record.id;
            let epoch = self.record.epoch;
            let failed = self.record.leader;
            // One of the positions is the worker's.
            let replicas = (self.slots.len() - 1) as u8;
            self.record.leader = draw_leader(set_config.seed, id, epoch, replicas, Some(failed));
        }

        self.add_to_record(Member {
            node,
            incarnation,
            address,
            public_key,
        });
        self.dirty = true;
        cx.observe(Observation::new(cx.now, Step::PodReady).with_node(node));
    }

    fn add_to_record(&mut self, member: Member) {
        if matches!(member.node, NodeId::Worker(_)) {
            self.record.worker = Some(member);
            return;
        }
        let replicas = &mut self.record.replicas;
        match replicas.binary_search_by_key(&member.node, |member| member.node) {
            Ok(index) => replicas[index] = member,
            Err(index) => replicas.insert(index, member),
        }
    }

    /// Takes one step towards the desired state.
    pub(super) fn reconcile(
        &mut self,
        is_drained: bool,
        set_config: &SetConfig,
        cx: &mut ReconcileContext<'_>,
    ) {
        if self.record.state == SetState::Draining {
            self.advance_deletion(is_drained, set_config, cx);
        } else {
            self.fill_slots(set_config, cx);
        }
        if self.try_acquire_leader_lock(set_config, cx) {
            self.persist(cx);
            self.observe_stored_changes(cx);
        }
    }

    /// Whether the record may be written: if leader locks are used, the new leader must hold the lock first.
    fn try_acquire_leader_lock(&self, set_config: &SetConfig, cx: &mut ReconcileContext<'_>) -> bool {
        let id = self.record.id;
        let leader = self.member(NodeId::Replica(id, self.record.leader));
        let needs_lock = set_config.uses_leader_lock && self.dirty && self.deletion != DeletionStage::Record;
        match leader {
            Some(leader) if needs_lock => {
                let key = lock_key(id);
                let holder = lock_holder(leader);
                // A write of the record that names the current leader may still be in flight. Until it is confirmed, the
                // lock may be requested only for the holder that it was already requested for.
                let may_change = cx.store.is_synced(&record_key(id));
                (may_change || cx.store.wants(&key, &holder)) && cx.store.request_lock(key, holder)
            }
            _ => true,
        }
    }

    /// Takes the next step for each member that is not up.
    fn fill_slots(&mut self, set_config: &SetConfig, cx: &mut ReconcileContext<'_>) {
        if set_config.has_shared_state
            && self.is_founded()
            && self.missing_replica_count() > set_config.max_faulty
        {
            self.dissolve(cx.now);
        }

        let id = self.record.id;
        let incomplete = (0..self.slots.len()).any(|index| !self.is_up(index));
        // A pod is created only when its number, record and incarnation are stored, so that a restarted fleet knows of it.
        let may_create = incomplete
            && !self.dirty
            && cx.store.exists(&record_key(id))
            && cx.store.is_synced(&incarnations_key(id))
            && cx.store.is_synced(&next_set_number_key(id.layer));
        let first_to_start = self.first_to_start(set_config, cx);

        for index in 0..self.slots.len() {
            let up = self.is_up(index);
            let may_create = may_create && (first_to_start.is_empty() || first_to_start.contains(&index));
            let slot = &mut self.slots[index];
            if !up {
                let has_new_incarnation =
                    slot.fill(may_create, &set_config.pod_config, set_config.start_timeout, cx);
                self.dirty |= has_new_incarnation;
            } else if self.record.state == SetState::Starting {
                let pod = cx.pods.pod(slot.node, slot.incarnation);
                // The admin does not probe sets that are starting, so dead members are noticed here.
                if pod.is_none_or(|pod| pod.phase == PodPhase::Gone) {
                    slot.vacate();
                    self.dirty = true;
                }
            }
        }

        self.update_state(set_config, cx.now);
    }

    /// Ends a founding that has lost its quorum. The epoch is raised, so that none belongs to two foundings even if the fleet
    /// dies before it has stored the incarnations, and its successor finds all members up.
    const fn dissolve(&mut self, now: Instant) {
        self.record.founded = None;
        self.record.epoch = Epoch(self.record.epoch.0.saturating_add(1));
        // The primary of the first view.
        self.record.leader = 0;
        self.quorum_lost_at = Some(now);
        self.dirty = true;
    }

    /// The positions that give the fallback its f+1 replicas after a lost quorum; empty if no position has to wait for
    /// another. Pods that start together slow each other down.
    fn first_to_start(&self, set_config: &SetConfig, cx: &mut ReconcileContext<'_>) -> Vec<usize> {
        let Some(lost_at) = self.quorum_lost_at.filter(|_| set_config.falls_back) else {
            return Vec::new();
        };
        let (up, mut missing): (Vec<usize>, Vec<usize>) = (0..self.slots.len())
            .filter(|&index| matches!(self.slots[index].node, NodeId::Replica(..)))
            .partition(|&index| self.is_up(index));
        let are_all_reported =
            cx.requeue
                .is_due_or_schedule(cx.now, lost_at + REPORTS_SPREAD, "all losses are reported");
        let needed = (set_config.max_faulty + 1)
            .saturating_sub(up.len())
            .max(usize::from(!are_all_reported));
        if needed == 0
            || cx
                .requeue
                .is_due_or_schedule(cx.now, lost_at + HEAD_START, "end of a head start")
        {
            return Vec::new();
        }

        // Those that are starting already will be up first.
        let starting = cx.pods.occupants();
        missing.sort_by_key(|&index| {
            let slot = &self.slots[index];
            !starting.contains(&(slot.node, slot.incarnation))
        });
        missing.truncate(needed);
        missing
    }

    /// Makes the set ready once it is available, and fences a ready set that no longer is.
    fn update_state(&mut self, set_config: &SetConfig, now: Instant) {
        let state = if self.is_available(set_config.max_faulty) && !self.is_unready {
            SetState::Ready
        } else if self.record.state == SetState::Ready {
            SetState::Fenced
        } else {
            self.record.state
        };
        if state != self.record.state {
            self.record.state = state;
            self.dirty = true;
            if state == SetState::Ready {
                self.record.ready.get_or_insert(now);
                self.record.founded.get_or_insert(self.record.epoch);
                self.quorum_lost_at = None;
            }
        }
    }

    /// Takes the next step in deleting a draining set: waits for its tasks, deletes its pods, then deletes its record.
    fn advance_deletion(&mut self, is_drained: bool, set_config: &SetConfig, cx: &mut ReconcileContext<'_>) {
        let id = self.record.id;
        if let DeletionStage::NotStarted(since) = self.deletion {
            // A set that was never ready has no tasks to wait for.
            let deadline = since + set_config.drain_timeout;
            if is_drained
                || self.record.ready.is_none()
                || cx.requeue.is_due_or_schedule(cx.now, deadline, "drain timeout")
            {
                self.deletion = DeletionStage::Pods;
            }
        }
        // The record is deleted only once the next number is stored, so that no number is used twice.
        let may_delete_record =
            !cx.pods.has_pods_of(id) && cx.store.is_synced(&next_set_number_key(id.layer));
        if self.deletion == DeletionStage::Pods && may_delete_record {
            self.deletion = DeletionStage::Record;
            cx.store.write(record_key(id), None);
            cx.store.write(lock_key(id), None);
        }
    }

    fn persist(&mut self, cx: &mut ReconcileContext<'_>) {
        if self.deletion == DeletionStage::Record || !self.dirty {
            return;
        }
        self.dirty = false;
        let record = serde_json::to_string(&self.record);
        let slots = serde_json::to_string(&Incarnations::from_slots(&self.slots));
        if let (Ok(record), Ok(slots)) = (record, slots) {
            cx.store.write(record_key(self.record.id), Some(record));
            cx.store.write(incarnations_key(self.record.id), Some(slots));
        }
    }

    /// Reports changes once they are stored.
    fn observe_stored_changes(&mut self, cx: &mut ReconcileContext<'_>) {
        let current = (self.record.epoch, self.record.state);
        if self.deletion == DeletionStage::Record
            || self.last_observed == current
            || !cx.store.is_synced(&record_key(self.record.id))
        {
            return;
        }

        let (previous_epoch, previous_state) = std::mem::replace(&mut self.last_observed, current);
        let id = self.record.id;
        if self.record.epoch > previous_epoch {
            let value = f64::from(self.record.epoch.0);
            cx.observe(
                Observation::new(cx.now, Step::EpochChanged)
                    .with_set(id)
                    .with_value(value),
            );
        }
        if self.record.state == SetState::Ready && previous_state != SetState::Ready {
            cx.observe(Observation::new(cx.now, Step::SetReady).with_set(id));
        }
    }
}
