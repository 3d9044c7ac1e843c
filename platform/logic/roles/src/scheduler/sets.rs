//! The scheduler's view of the worker sets: which can take tasks, which is least loaded, and the keys that verify their
//! results.
//!
//! A set that let a task time out gets no tasks for a while, unless the same holds for all others. A worker that is
//! blamed for an invalid answer gets none at all (see `Set::is_quarantined`).

mod fallback;

use std::collections::{BTreeMap, BTreeSet};

use tally_consensus::mutant::{self, Mutant};
use tally_consensus::{CertificateError, SignedResult, Verifier};
use tally_model::function::Version;
use tally_model::{Change, Instant, Layer, NodeId, PlatformConfig, Precondition, SetId, SetRecord, SetState};

use super::flight::{Placement, TaskTracker};
use super::room::{Cost, Route, max_tasks};
use super::turns::TaskClass;
use super::{Command, Scheduler};
use crate::admin::RERAISE_INTERVAL;
use crate::fleet::{Led, Unready, leader_key};
use crate::packet::{Packet, TaskDone};
use crate::port::PortCommand;
use fallback::Fallback;

/// For how many task timeouts a silent set is avoided. It is then tried again, so that it either answers or is replaced.
const AVOIDED_TIMEOUTS: u32 = 2;

#[derive(Debug)]
struct Set {
    record: SetRecord,
    /// The members whose connections are up.
    connected: BTreeSet<NodeId>,
    /// The replicas whose connections are broken.
    lost_replicas: BTreeSet<NodeId>,
    /// The members whose replacement was requested and is not up yet.
    reported_faulty: BTreeSet<NodeId>,
    fallback: Fallback,
    avoided_until: Instant,
    has_answered: bool,
    is_reported_drained: bool,
    /// The incarnation of the worker that was last blamed for a wrong answer, and when.
    blamed: Option<(u32, Instant)>,
    /// The versions, as text, of the modules that its members are still compiling.
    compiling: Vec<String>,
}

impl Set {
    /// Whether its worker is connected or, if it has none, a quorum of its replicas.
    fn is_reachable(&self, config: &PlatformConfig) -> bool {
        if config.protocol.has_worker() {
            self.connected.contains(&NodeId::Worker(self.record.id))
        } else {
            self.connected.len() > usize::from(config.max_faulty())
        }
    }

    /// Whether a task of `class` would wait here for a compiler.
    fn is_compiling(&self, class: &TaskClass) -> bool {
        // A function is `NAME@VERSION`.
        matches!(class, TaskClass::Function(function) if self.compiling.iter().any(|version| function.ends_with(version)))
    }

    /// True while its worker is blamed for a wrong answer: it gets no tasks until it is replaced or the blame expires.
    fn is_quarantined(&self, now: Instant) -> bool {
        let current_incarnation = self.record.worker.as_ref().map(|worker| worker.incarnation);
        self.blamed.is_some_and(|(blamed, at)| {
            current_incarnation == Some(blamed) && now.since(at) < RERAISE_INTERVAL
        })
    }
}

#[derive(Debug)]
pub(super) struct Sets {
    config: PlatformConfig,
    verifier: Verifier,
    by_id: BTreeMap<SetId, Set>,
    /// The worker or leader that seems to hang; known only with the fallback.
    unready: Option<Unready>,
}

impl Sets {
    pub(super) fn new(config: &PlatformConfig, cluster: [u8; 16]) -> Self {
        Self {
            config: config.clone(),
            verifier: Verifier::new(cluster, config.clone()),
            by_id: BTreeMap::new(),
            unready: None,
        }
    }

    pub(super) fn record(&self, set: SetId) -> Option<&SetRecord> {
        self.by_id.get(&set).map(|set| &set.record)
    }

    pub(super) fn records(&self) -> impl Iterator<Item = &SetRecord> {
        self.by_id.values().map(|set| &set.record)
    }

    pub(super) const fn verifier(&self) -> &Verifier {
        &self.verifier
    }

    /// Notes that the replacement of a member is being requested.
    pub(super) fn mark_faulty(&mut self, node: NodeId, incarnation: u32) {
        if let Some(set) = node.set().and_then(|id| self.by_id.get_mut(&id))
            && set
                .record
                .members()
                .any(|member| member.node == node && member.incarnation == incarnation)
        {
            set.reported_faulty.insert(node);
        }
    }

    /// The sets of a layer whose tasks are better off elsewhere, each with the route that those took.
    fn stranded(&self, now: Instant, layer: Layer) -> Vec<(SetId, Route)> {
        let has_alternative = self.available(now, layer).next().is_some();
        let is_stranded = |set: &Set| match set.record.state {
            _ if self.uses_fallback(now, set) => true,
            // It may recover, so it keeps its tasks while no other set can take them.
            SetState::Fenced => has_alternative && !mutant::is(Mutant::NoReroute),
            // The fleet never repairs a draining set.
            SetState::Draining => {
                let is_intact = set.lost_replicas.is_empty() && set.reported_faulty.is_empty();
                !is_intact && !mutant::is(Mutant::DrainLostSet)
            }
            SetState::Starting | SetState::Ready => false,
        };
        let mut stranded = Vec::new();
        for (&id, set) in self.by_id.range(SetId::all_of(layer)) {
            if is_stranded(set) {
                stranded.push((id, Route::Normal));
            }
            if self.config.falls_back() && !self.can_vote_unordered(set) {
                stranded.push((id, Route::Fallback));
            }
        }
        stranded
    }

    /// How a set takes tasks now, if it does.
    fn route(&self, now: Instant, set: &Set) -> Option<Route> {
        if self.uses_fallback(now, set) {
            return Some(Route::Fallback);
        }
        let is_ready = set.record.state == SetState::Ready && set.is_reachable(&self.config);
        (is_ready && !set.is_quarantined(now)).then_some(Route::Normal)
    }

    /// The sets that take tasks. One that let a task expire takes none while another responds.
    fn available(&self, now: Instant, layer: Layer) -> impl Iterator<Item = (&Set, Route)> {
        let sets = self.by_id.range(SetId::all_of(layer));
        let ready = sets.filter_map(move |(_, set)| Some((set, self.route(now, set)?)));

        let are_all_avoided = ready.clone().all(|(set, _)| now < set.avoided_until);
        ready.filter(move |(set, _)| are_all_avoided || now >= set.avoided_until)
    }

    /// Whether tasks of a layer may have to wait for a worker that was blamed, until it is replaced or trusted again.
    pub(super) fn any_quarantined(&self, now: Instant, layer: Layer) -> bool {
        let mut sets = self.by_id.range(SetId::all_of(layer));
        sets.any(|(_, set)| set.is_quarantined(now))
    }

    /// How many more tasks the sets of a layer can take.
    pub(super) fn room(&self, now: Instant, layer: Layer, tasks: &TaskTracker) -> usize {
        let tasks_per_set = max_tasks(&self.config, layer);
        self.available(now, layer)
            .map(|(set, _)| tasks_per_set.saturating_sub(tasks.in_flight_at(set.record.id)))
            .sum()
    }

    /// The set with the fewest tasks in flight that has room for one more of `class`. One that has lost a replica
    /// comes later: it may be changing its leader, and has no vote to spare. One that cannot order comes last. One that is
    /// still compiling the function gets none of its calls, unless all are.
    pub(super) fn least_loaded(
        &self,
        now: Instant,
        layer: Layer,
        tasks: &TaskTracker,
        class: &TaskClass,
        cost: Cost,
    ) -> Option<Placement> {
        let are_all_compiling = || self.available(now, layer).all(|(set, _)| set.is_compiling(class));
        self.available(now, layer)
            .filter(|(set, _)| !set.is_compiling(class) || are_all_compiling())
            .filter(|(set, route)| {
                let load = tasks.load_of(set.record.id);
                load.is_none_or(|load| load.has_room(&self.config, class, cost, *route))
            })
            .min_by_key(|(set, route)| {
                let has_lost_replica = !set.lost_replicas.is_empty();
                (
                    *route,
                    has_lost_replica,
                    tasks.in_flight_at(set.record.id),
                    set.record.id,
                )
            })
            .map(|(set, route)| Placement {
                set: set.record.id,
                route,
                cost,
            })
    }

    pub(super) fn is_compiling(&self, id: SetId) -> bool {
        self.by_id.get(&id).is_some_and(|set| !set.compiling.is_empty())
    }

    pub(super) fn set_compiling(&mut self, id: SetId, versions: &[Version]) {
        if let Some(set) = self.by_id.get_mut(&id) {
            set.compiling = versions.iter().map(ToString::to_string).collect();
        }
    }

    /// Verifies the certificate of an answer; the error describes the defect.
    pub(super) fn verify(&mut self, id: SetId, done: &TaskDone) -> Result<(), String> {
        if self.config.replicas_per_set() == 0 || mutant::is(Mutant::TrustWorkers) {
            return Ok(());
        }
        let bytes = done.certificate.as_ref().ok_or("there is no certificate")?;
        let verified = self.verifier.verify(id, &done.job, &done.outcome, bytes);
        verified.map(|_| ()).map_err(|error| error.to_string())
    }

    /// Verifies the signature on one replica's result.
    pub(super) fn verify_vote(
        &mut self,
        id: SetId,
        done: &TaskDone,
    ) -> Result<SignedResult, CertificateError> {
        let bytes = done.certificate.as_ref().ok_or(CertificateError::Malformed)?;
        self.verifier.verify_vote(id, &done.job, &done.outcome, bytes)
    }

    /// Quarantines a set for a wrong answer, and returns its worker's incarnation; none if it is already quarantined.
    /// A worker that outlasts its quarantine can be blamed again, because the fault event may have been lost.
    pub(super) fn blame(&mut self, now: Instant, id: SetId) -> Option<u32> {
        let set = self.by_id.get_mut(&id)?;
        let incarnation = set.record.worker.as_ref()?.incarnation;
        if set.is_quarantined(now) {
            return None;
        }
        set.blamed = Some((incarnation, now));
        Some(incarnation)
    }

    /// Notes that a set has answered. Returns true the first time.
    pub(super) fn mark_answered(&mut self, id: SetId) -> bool {
        self.by_id
            .get_mut(&id)
            .is_some_and(|set| !std::mem::replace(&mut set.has_answered, true))
    }

    /// Marks a set without tasks as drained, if it is draining. Returns true if this call marked it.
    pub(super) fn mark_drained(&mut self, id: SetId) -> bool {
        self.by_id.get_mut(&id).is_some_and(|set| {
            set.record.state == SetState::Draining && !std::mem::replace(&mut set.is_reported_drained, true)
        })
    }

    /// Whether a set has finished its last task, so that its members are being stopped.
    pub(super) fn is_retired(&self, id: SetId) -> bool {
        self.by_id.get(&id).is_none_or(|set| set.is_reported_drained)
    }

    pub(super) fn set_reachable(&mut self, node: NodeId, is_reachable: bool) {
        let Some(set) = node.set().and_then(|id| self.by_id.get_mut(&id)) else {
            return;
        };

        if matches!(node, NodeId::Worker(_)) {
            set.fallback.is_worker_lost = !is_reachable;
        }
        if is_reachable {
            set.connected.insert(node);
            set.lost_replicas.remove(&node);
        } else {
            set.connected.remove(&node);
            if matches!(node, NodeId::Replica(..)) {
                set.lost_replicas.insert(node);
            }
        }
    }

    pub(super) fn is_reachable(&self, id: SetId) -> bool {
        self.by_id
            .get(&id)
            .is_some_and(|set| set.is_reachable(&self.config))
    }

    /// Avoids a set at which a task has expired.
    pub(super) fn avoid(&mut self, now: Instant, id: SetId) {
        if let Some(set) = self.by_id.get_mut(&id) {
            set.avoided_until = now + self.config.timing_of(id.layer).task_timeout * AVOIDED_TIMEOUTS;
        }
    }

    /// Stops avoiding a set that has answered.
    pub(super) fn stop_avoiding(&mut self, id: SetId) {
        if let Some(set) = self.by_id.get_mut(&id) {
            set.avoided_until = Instant::ZERO;
        }
    }

    /// Stores a record; returns the nodes whose address changed or was removed, and whether the worker was replaced.
    fn update(&mut self, record: SetRecord) -> Update {
        // If the record has no usable keys, all certificates of the set are refused, which is reported.
        let _ignored = self.verifier.learn(&record);
        // A new set starts without members, so that the comparison below finds all of them new.
        let set = self.by_id.entry(record.id).or_insert_with(|| Set {
            record: SetRecord {
                worker: None,
                replicas: Vec::new(),
                ..record.clone()
            },
            connected: BTreeSet::new(),
            lost_replicas: BTreeSet::new(),
            reported_faulty: BTreeSet::new(),
            fallback: Fallback::default(),
            avoided_until: Instant::ZERO,
            has_answered: false,
            is_reported_drained: false,
            blamed: None,
            compiling: Vec::new(),
        });

        let update = Update::between(&set.record, &record);
        if update.worker_changed {
            set.has_answered = false;
            set.avoided_until = Instant::ZERO;
        }
        for node in update.new_routes.iter().map(|(node, _)| node).chain(&update.gone) {
            set.connected.remove(node);
            set.reported_faulty.remove(node);
        }

        set.record = record;
        update
    }

    fn remove(&mut self, id: SetId) -> Vec<NodeId> {
        self.verifier.forget(id);
        self.by_id.remove(&id).map_or(Vec::new(), |set| {
            set.record.members().map(|member| member.node).collect()
        })
    }
}

/// What a new record changed.
#[derive(Debug)]
struct Update {
    gone: Vec<NodeId>,
    /// The members that are new, replaced or at another address, each with its address.
    new_routes: Vec<(NodeId, String)>,
    worker_changed: bool,
    epoch_changed: bool,
}

impl Update {
    fn between(old: &SetRecord, new: &SetRecord) -> Self {
        let before: BTreeMap<NodeId, (u32, &str)> = old
            .members()
            .map(|member| (member.node, (member.incarnation, member.address.as_str())))
            .collect();
        let after: BTreeSet<NodeId> = new.members().map(|member| member.node).collect();
        let new_routes: Vec<(NodeId, String)> = new
            .members()
            .filter(|member| before.get(&member.node) != Some(&(member.incarnation, member.address.as_str())))
            .map(|member| (member.node, member.address.clone()))
            .collect();
        let worker = NodeId::Worker(new.id);
        let worker_changed = new_routes.iter().any(|(node, _)| *node == worker)
            || (old.worker.is_some() && new.worker.is_none());
        let gone = before.into_keys().filter(|node| !after.contains(node)).collect();
        Self {
            gone,
            new_routes,
            worker_changed,
            epoch_changed: old.epoch != new.epoch,
        }
    }
}

impl Scheduler {
    pub(super) fn on_sets_changed(&mut self, now: Instant, changes: Vec<Change>, out: &mut Vec<Command>) {
        for change in changes {
            let Some(name) = change.key.strip_prefix("sets/") else {
                continue;
            };
            match change.value {
                Some(value) => {
                    if let Ok(record) = serde_json::from_str::<SetRecord>(&value.value) {
                        self.on_set_changed(now, record, out);
                    }
                }
                None => {
                    if let Ok(id) = name.parse() {
                        self.on_set_gone(now, id, out);
                    }
                }
            }
        }
    }

    fn on_set_changed(&mut self, now: Instant, record: SetRecord, out: &mut Vec<Command>) {
        let id = record.id;
        let update = self.sets.update(record.clone());

        for node in update.gone {
            out.push(Command::Route { node, address: None });
        }
        for (node, address) in update.new_routes {
            out.push(Command::Route {
                node,
                address: Some(address),
            });
        }

        for member in record.members() {
            out.push(Command::Send {
                to: member.node,
                packet: Packet::Configure(record.clone()),
            });
            if update.epoch_changed {
                self.resend_tasks(member.node, out);
            }
        }

        if update.epoch_changed {
            self.queries.reset(id);
        }
        self.schedule_queries(now);

        if update.worker_changed {
            self.tasks.requeue_all(id, Route::Normal);
        }
        self.move_stranded_tasks(now, id.layer, out);
        self.report_if_drained(id, out);
        self.dispatch(now, id.layer, out);
    }

    /// Takes the tasks back from the sets that may never answer, without waiting for their timeout.
    pub(super) fn move_stranded_tasks(&mut self, now: Instant, layer: Layer, out: &mut Vec<Command>) {
        for (set, route) in self.sets.stranded(now, layer) {
            if self.tasks.requeue_all(set, route) > 0 {
                self.on_capacity_freed(now, set, out);
            }
        }
    }

    /// A worker reported the leader of its replicas; the fleet writes it into the record.
    pub(super) fn on_leader_reported(&mut self, from: NodeId, led: Led, out: &mut Vec<Command>) {
        let NodeId::Worker(set) = from else { return };
        let known = self.sets.record(set);
        if known.is_none_or(|record| record.epoch != led.epoch || record.leader == led.leader) {
            return;
        }
        if let Ok(value) = serde_json::to_string(&led) {
            let token = self.new_token();
            out.push(Command::Port(PortCommand::Put {
                token,
                key: leader_key(set),
                value,
                when: Precondition::Any,
            }));
        }
    }

    fn on_set_gone(&mut self, now: Instant, id: SetId, out: &mut Vec<Command>) {
        for node in self.sets.remove(id) {
            out.push(Command::Route { node, address: None });
        }
        self.silence.reset(id);
        self.queries.reset(id);
        self.votes.remove(&id);
        self.tasks.requeue_all(id, Route::Normal);
        self.tasks.requeue_all(id, Route::Fallback);
        self.on_capacity_freed(now, id, out);
    }
}
