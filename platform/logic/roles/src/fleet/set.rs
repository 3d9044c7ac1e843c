//! One worker set from its creation to its end.

use tally_model::{Epoch, Instant, Member, NodeId, Observation, PodPhase, SetId, SetRecord, SetState, Step};

use super::Plan;
use super::election::draw_leader;
use super::pass::Pass;
use super::place::{Incarnations, Place};
use super::{Led, lock_holder, lock_key, next_key, places_key, record_key};

/// How far the deletion of a set has got.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum DeletionStage {
    /// Not being deleted yet. If the set is draining, it has waited for its last tasks since this time.
    No(Instant),
    /// Its pods are being deleted.
    Pods,
    /// Its record is being deleted.
    Record,
}

/// The fleet's state of one set.
#[derive(Debug)]
pub(super) struct Set {
    record: SetRecord,
    places: Vec<Place>,
    going: DeletionStage,
    /// Record or incarnations changed since they were last written.
    dirty: bool,
    /// The newest epoch and state that were observed in the store.
    announced: (Epoch, SetState),
}

impl Set {
    /// A new set in epoch 1 without members.
    pub(super) fn new(id: SetId, now: Instant, plan: &Plan) -> Self {
        let epoch = Epoch(1);
        let incarnations = Incarnations {
            worker: 0,
            replicas: vec![0; usize::from(plan.replicas)],
        };
        Self {
            record: SetRecord {
                id,
                epoch,
                state: SetState::Starting,
                founded: None,
                leader: if plan.draws {
                    draw_leader(plan.seed, id, epoch, plan.replicas, None)
                } else {
                    0
                },
                worker: None,
                replicas: Vec::new(),
                created: now,
                ready: None,
            },
            places: incarnations.places(id),
            going: DeletionStage::No(now),
            dirty: true,
            announced: (Epoch(0), SetState::Starting),
        }
    }

    /// Takes over a set of an earlier process. A member whose pod does not exist gets a new incarnation, because the pod may have
    /// come and gone in between.
    pub(super) fn adopt(
        record: SetRecord,
        incarnations: Option<Incarnations>,
        now: Instant,
        plan: &Plan,
        pass: &Pass<'_>,
    ) -> Self {
        let mut all = incarnations.clone().unwrap_or_else(|| Incarnations {
            worker: 0,
            replicas: vec![0; usize::from(plan.replicas)],
        });
        if all.replicas.len() < record.replicas.len() {
            all.replicas.resize(record.replicas.len(), 0);
        }
        let mut set = Self {
            places: all.places(record.id),
            going: DeletionStage::No(now),
            dirty: false,
            announced: (record.epoch, record.state),
            record,
        };
        for index in 0..set.places.len() {
            let place = &set.places[index];
            let newest = set.member(place.node).map_or(0, |member| member.incarnation);
            let incarnation = place.incarnation.max(newest);
            set.places[index].incarnation = incarnation;
            if !set.is_up(index) && pass.pods.pod(set.places[index].node, incarnation).is_none() {
                set.places[index].vacate();
            }
        }
        set.dirty = incarnations != Some(Incarnations::of(&set.places));
        set
    }

    pub(super) const fn state(&self) -> SetState {
        self.record.state
    }

    /// True if the pod is a member of this set.
    pub(super) fn keeps(&self, node: NodeId, incarnation: u32) -> bool {
        let mut places = self.places.iter();
        matches!(self.going, DeletionStage::No(_))
            && places.any(|place| place.node == node && place.incarnation == incarnation)
    }

    /// True once the record is deleted permanently.
    pub(super) fn is_over(&self, pass: &Pass<'_>) -> bool {
        let id = self.record.id;
        self.going == DeletionStage::Record
            && pass.store.settled(&record_key(id))
            && pass.store.settled(&lock_key(id))
    }

    fn member(&self, node: NodeId) -> Option<&Member> {
        self.record.members().find(|member| member.node == node)
    }

    fn is_up(&self, index: usize) -> bool {
        let place = &self.places[index];
        self.member(place.node)
            .is_some_and(|member| member.incarnation == place.incarnation)
    }

    /// Replaces a member. True when that is done or outdated, false while it is under way.
    pub(super) fn repair(&mut self, node: NodeId, incarnation: u32, masked: usize) -> bool {
        let Some(index) = self.places.iter().position(|place| place.node == node) else {
            return true;
        };
        if self.record.state == SetState::Draining || self.places[index].incarnation < incarnation {
            return true;
        }
        if self.places[index].incarnation > incarnation {
            return self.is_up(index);
        }
        self.places[index].vacate();
        if self.record.state == SetState::Ready && !self.serves(masked) {
            self.record.state = SetState::Fenced;
        }
        self.dirty = true;
        false
    }

    /// Replicas that are not up.
    fn missing(&self) -> usize {
        (0..self.places.len())
            .filter(|&index| matches!(self.places[index].node, NodeId::Replica(..)) && !self.is_up(index))
            .count()
    }

    /// Whether it takes tasks: all members are up, or it was complete once and no more replicas are missing than the
    /// protocol tolerates.
    fn serves(&self, masked: usize) -> bool {
        let all = (0..self.places.len()).all(|index| self.is_up(index));
        let worker = self
            .places
            .iter()
            .position(|place| matches!(place.node, NodeId::Worker(_)));
        let masks = self.record.founded.is_some()
            && worker.is_some_and(|index| self.is_up(index))
            && self.missing() <= masked;
        all || masks
    }

    /// Adopts the leader that the replicas elected.
    pub(super) fn led_by(&mut self, led: Led) {
        let known = usize::from(led.leader) < self.places.len().saturating_sub(1);
        if known && led.epoch == self.record.epoch && led.leader != self.record.leader {
            self.record.leader = led.leader;
            self.dirty = true;
        }
    }

    /// Stops taking new tasks; the set is deleted when it has none left.
    pub(super) fn drain(&mut self, pass: &mut Pass<'_>) {
        self.record.state = SetState::Draining;
        self.going = DeletionStage::No(pass.now);
        self.dirty = true;
        pass.observe(Observation::new(pass.now, Step::DrainStarted).with_set(self.record.id));
    }

    /// Handles a pod's answer to `Describe`.
    pub(super) fn described(
        &mut self,
        node: NodeId,
        incarnation: u32,
        who: Option<(String, String)>,
        plan: &Plan,
        pass: &mut Pass<'_>,
    ) {
        let Some(index) = self.places.iter().position(|place| place.node == node) else {
            return;
        };
        let alive = pass
            .pods
            .pod(node, incarnation)
            .is_some_and(|pod| pod.phase == PodPhase::Running);
        let known = self.places[index].described(pass.now, incarnation, alive && who.is_some());
        let Some((address, public_key)) = who.filter(|_| known && self.record.state != SetState::Draining)
        else {
            return;
        };
        self.record.epoch = Epoch(self.record.epoch.0.saturating_add(1));
        let led = plan.redraws && matches!(node, NodeId::Replica(_, index) if index == self.record.leader);
        if led && self.member(node).is_some() {
            let (id, epoch, failed) = (self.record.id, self.record.epoch, self.record.leader);
            let replicas = (self.places.len() - 1) as u8;
            self.record.leader = draw_leader(plan.seed, id, epoch, replicas, Some(failed));
        }
        self.join(Member {
            node,
            incarnation,
            address,
            public_key,
        });
        self.dirty = true;
        pass.observe(Observation::new(pass.now, Step::PodReady).with_node(node));
    }

    fn join(&mut self, member: Member) {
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
    pub(super) fn drive(&mut self, drained: bool, plan: &Plan, pass: &mut Pass<'_>) {
        if self.record.state == SetState::Draining {
            self.leave(drained, plan, pass);
        } else {
            self.fill(plan, pass);
        }
        if self.is_locked(plan, pass) {
            self.persist(pass);
            self.announce(pass);
        }
    }

    /// Whether the record may be written: if leader locks are used, the new leader must hold the lock first.
    fn is_locked(&self, plan: &Plan, pass: &mut Pass<'_>) -> bool {
        let id = self.record.id;
        let leads = self.member(NodeId::Replica(id, self.record.leader));
        match leads.filter(|_| plan.locks && self.dirty && self.going != DeletionStage::Record) {
            Some(leader) => {
                let (key, holder) = (lock_key(id), lock_holder(leader));
                // A write of the record that names the current leader may still be under way.
                let may_change = pass.store.settled(&record_key(id));
                (may_change || pass.store.wants(&key, &holder)) && pass.store.lock(key, holder)
            }
            None => true,
        }
    }

    fn fill(&mut self, plan: &Plan, pass: &mut Pass<'_>) {
        let id = self.record.id;
        let lacks = (0..self.places.len()).any(|index| !self.is_up(index));
        // A pod is created only when its number, record and incarnation are stored, so that a restarted fleet knows of it.
        let may_create = lacks
            && !self.dirty
            && pass.store.exists(&record_key(id))
            && pass.store.settled(&places_key(id))
            && pass.store.settled(&next_key(id.operation));
        for index in 0..self.places.len() {
            let (up, place) = (self.is_up(index), &mut self.places[index]);
            if !up {
                self.dirty |= place.fill(may_create, &plan.pod_config, plan.start_timeout, pass);
            } else if self.record.state == SetState::Starting {
                let pod = pass.pods.pod(place.node, place.incarnation);
                // The admin does not probe sets that are starting, so dead members are noticed here.
                if pod.is_none_or(|pod| pod.phase == PodPhase::Gone) {
                    place.vacate();
                    self.dirty = true;
                }
            }
        }
        if plan.masked > 0 && self.record.founded.is_some() && self.missing() > plan.masked {
            // More members are gone than the protocol tolerates, and with them what the set agreed on. Another set takes
            // over its tasks.
            self.drain(pass);
            return;
        }
        let state = if self.serves(plan.masked) {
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
                self.record.ready.get_or_insert(pass.now);
                self.record.founded.get_or_insert(self.record.epoch);
            }
        }
    }

    fn leave(&mut self, drained: bool, plan: &Plan, pass: &mut Pass<'_>) {
        let id = self.record.id;
        if let DeletionStage::No(since) = self.going {
            // A set that was never ready has no tasks to wait for.
            let late = since + plan.drain_timeout;
            if drained || self.record.ready.is_none() || pass.alarm.due(pass.now, late, "drain timeout") {
                self.going = DeletionStage::Pods;
            }
        }
        // The record is deleted only once the next number is stored, so that no number is used twice.
        let may_forget = !pass.pods.any_of(id) && pass.store.settled(&next_key(id.operation));
        if self.going == DeletionStage::Pods && may_forget {
            self.going = DeletionStage::Record;
            pass.store.write(record_key(id), None);
            pass.store.write(lock_key(id), None);
        }
    }

    fn persist(&mut self, pass: &mut Pass<'_>) {
        if self.going == DeletionStage::Record || !std::mem::take(&mut self.dirty) {
            return;
        }
        let (record, places) = (
            serde_json::to_string(&self.record),
            serde_json::to_string(&Incarnations::of(&self.places)),
        );
        if let (Ok(record), Ok(places)) = (record, places) {
            pass.store.write(record_key(self.record.id), Some(record));
            pass.store.write(places_key(self.record.id), Some(places));
        }
    }

    /// Reports changes once they are stored.
    fn announce(&mut self, pass: &mut Pass<'_>) {
        let current = (self.record.epoch, self.record.state);
        if self.going == DeletionStage::Record
            || self.announced == current
            || !pass.store.settled(&record_key(self.record.id))
        {
            return;
        }
        let (epoch, state) = std::mem::replace(&mut self.announced, current);
        let id = self.record.id;
        if self.record.epoch > epoch {
            let value = f64::from(self.record.epoch.0);
            pass.observe(
                Observation::new(pass.now, Step::EpochChanged)
                    .with_set(id)
                    .with_value(value),
            );
        }
        if self.record.state == SetState::Ready && state != SetState::Ready {
            pass.observe(Observation::new(pass.now, Step::SetReady).with_set(id));
        }
    }
}
