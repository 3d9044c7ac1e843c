//! The fleet, the report's cluster service: creates the desired sets, replaces members, deletes drained sets. Each
//! member runs in a pod.
//!
//! It is the only writer of `sets/` and of its own keys under `fleet/`. It works like a Kubernetes controller: after every
//! event it compares the desired state (`scale/`, `repair/`, `drained/`) with the actual state (records and pods) and
//! takes the next step. Everything it needs is in the store, so it may die at any moment, and the next one goes on.
//! Numbers that must not be used twice, those of sets and the incarnations of members, are stored before they are used.

mod backoff;
mod election;
mod keys;
mod pass;
mod place;
mod pods;
mod set;
mod snapshot;
mod store_writer;

use std::collections::BTreeMap;
use std::time::Duration;

use tally_consensus::mutant::{self, Mutant};
use tally_model::{
    Bounds, Change, Deadline, Instant, Layer, LeaderChange, Machine, NodeId, Observation, PlatformConfig,
    Protocol, Service, SetId, SetState, Step,
};

use crate::port::{PortCommand, PortEvent};
use backoff::RequeueTimer;
use keys::{incarnations_key, next_set_number_key, parse_repair_incarnation};
use pass::ReconcileContext;
use pods::{PodCache, PodTransition};
use set::Set;
use snapshot::Snapshot;
use store_writer::StoreWriter;

pub use election::draw_leader;
pub use keys::{
    DRAINED_PREFIX, FLEET_PREFIX, LEADER_PREFIX, Led, REPAIR_PREFIX, SCALE_PREFIX, SETS_PREFIX, ScaleTarget,
    UNREADY_KEY, Unready, drained_key, leader_key, lock_holder, lock_key, parse_lock_key, record_key,
    repair_key, scale_key,
};

/// The events that a [`Fleet`] handles.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// Responses to writes and pod calls; the watches of keys and pods.
    Port(PortEvent),
    /// The response to [`Command::Describe`].
    Described {
        /// The member that was asked.
        node: NodeId,
        incarnation: u32,
        /// The address that was called.
        address: String,
        /// Its public key as hexadecimal digits; an error if it did not answer in time.
        result: Result<String, ()>,
    },
}

/// The commands that a [`Fleet`] issues.
#[derive(Clone, Debug, PartialEq)]
pub enum Command {
    /// Writes, watches, pod and service calls.
    Port(PortCommand),
    /// Ask a running pod for its identity, until it answers or the driver gives up; answered by [`Event::Described`].
    Describe {
        /// The member to ask.
        node: NodeId,
        incarnation: u32,
        /// Host and port of its gRPC server.
        address: String,
    },
    /// Record an observation.
    Observe(Observation),
}

/// The settings for sets.
#[derive(Clone, Debug)]
struct SetConfig {
    seed: u64,
    /// The most sets of a layer.
    max_sets: u32,
    replicas: u8,
    has_worker: bool,
    /// Whether the fleet draws the leader (`collect`); otherwise the replicas elect one.
    draws_leader: bool,
    /// Whether a new leader is drawn when one is replaced; otherwise its successor leads.
    redraws_leader: bool,
    /// Whether a leader must hold the lock of its set.
    uses_leader_lock: bool,
    /// How many replicas may be missing while a set takes tasks.
    max_faulty: usize,
    /// Whether the replicas agree on a history, which is lost with their quorum (`pbft`).
    has_shared_state: bool,
    /// See [`PlatformConfig::falls_back`].
    falls_back: bool,
    start_timeout: Duration,
    drain_timeout: Duration,
    pod_config: String,
}

#[derive(Clone, Copy, Debug)]
struct ReplaceRequest {
    /// The version of the request's key in the store.
    version: u64,
    incarnation: u32,
}

/// The state machine. It first wakes at once to open its watches, and acts once it has read what exists.
#[derive(Debug)]
pub struct Fleet {
    set_config: SetConfig,
    /// The layers of the platform, with the fewest sets of each.
    min_sets: BTreeMap<Layer, u32>,
    /// See [`PlatformConfig::initial_layers`].
    initial_layers: Vec<Layer>,
    has_opened_watches: bool,
    /// The initial state of store and pods, while it is still being read.
    snapshot: Option<Snapshot>,
    target_set_counts: BTreeMap<Layer, u32>,
    /// The next set number, by layer; the first is 1.
    next_set_numbers: BTreeMap<Layer, u32>,
    sets: BTreeMap<SetId, Set>,
    repairs: BTreeMap<NodeId, ReplaceRequest>,
    /// The sets that have no tasks left, each with the version of its `drained/` key.
    drained: BTreeMap<SetId, u64>,
    /// For each set: the version of its `leader/` key, and the leader that its worker reported there.
    reported_leaders: BTreeMap<SetId, (u64, Led)>,
    unready_member: Option<Unready>,
    store: StoreWriter,
    pods: PodCache,
    requeue: RequeueTimer,
}

impl Fleet {
    /// With the settings of `config`; `pod_config` is the JSON that every pod gets.
    pub fn new(config: &PlatformConfig, pod_config: String) -> Self {
        let Bounds { min, max } = config.bounds;
        Self {
            set_config: SetConfig {
                seed: config.seed,
                max_sets: if mutant::is(Mutant::NoCap) {
                    64
                } else {
                    max.max(min)
                },
                replicas: config.replicas_per_set(),
                has_worker: config.protocol.has_worker(),
                draws_leader: config.protocol == Protocol::Collect,
                redraws_leader: config.leader_change() == Some(LeaderChange::Election),
                uses_leader_lock: config.leader_lock && config.protocol == Protocol::Collect,
                max_faulty: match config.protocol {
                    Protocol::Pbft | Protocol::Vote | Protocol::Direct => usize::from(config.max_faulty()),
                    Protocol::Collect | Protocol::None => 0,
                },
                has_shared_state: config.protocol == Protocol::Pbft,
                falls_back: config.falls_back(),
                start_timeout: config.timing.start_timeout,
                drain_timeout: config.timing.drain_timeout,
                pod_config,
            },
            min_sets: config
                .layers()
                .into_iter()
                .map(|layer| (layer, config.min_sets(layer)))
                .collect(),
            initial_layers: config.initial_layers(),
            has_opened_watches: false,
            snapshot: Some(Snapshot::default()),
            target_set_counts: BTreeMap::new(),
            next_set_numbers: BTreeMap::new(),
            sets: BTreeMap::new(),
            repairs: BTreeMap::new(),
            drained: BTreeMap::new(),
            reported_leaders: BTreeMap::new(),
            unready_member: None,
            store: StoreWriter::default(),
            pods: PodCache::default(),
            requeue: RequeueTimer::default(),
        }
    }

    fn open_watches_once(&mut self, out: &mut Vec<Command>) {
        if std::mem::replace(&mut self.has_opened_watches, true) {
            return;
        }

        let prefixes = [
            SETS_PREFIX,
            FLEET_PREFIX,
            SCALE_PREFIX,
            REPAIR_PREFIX,
            DRAINED_PREFIX,
            LEADER_PREFIX,
            UNREADY_KEY,
        ];
        let watches = prefixes.map(|prefix| PortCommand::Watch {
            prefix: prefix.to_owned(),
        });
        let services = self.initial_layers.iter().map(|&layer| {
            PortCommand::CreateService(Service {
                name: layer.to_string(),
                operation: layer,
                endpoints: Vec::new(),
            })
        });

        let commands = watches
            .into_iter()
            .chain([PortCommand::WatchPods])
            .chain(services);
        out.extend(commands.map(Command::Port));
    }

    fn on_port_event(&mut self, now: Instant, event: PortEvent, out: &mut Vec<Command>) {
        match event {
            PortEvent::Changed(prefix, changes) => self.on_keys_changed(&prefix, changes),
            PortEvent::Pods(pods) => {
                if let Some(snapshot) = &mut self.snapshot {
                    snapshot.mark_pods_read();
                }
                let is_reading_snapshot = self.snapshot.is_some();
                for pod in pods {
                    let node = pod.node;
                    // Until the stored sets are adopted, any pod may turn out to belong to one.
                    let owned = is_reading_snapshot || self.owns_pod(pod.node, pod.incarnation);
                    if self.pods.on_watch_event(pod, owned) == PodTransition::Gone {
                        out.push(Command::Observe(
                            Observation::new(now, Step::PodGone).with_node(node),
                        ));
                    }
                }
            }
            PortEvent::PodCreated(name, result) => {
                if let Some(node) = self.pods.on_created(now, &name, result) {
                    out.push(Command::Observe(
                        Observation::new(now, Step::CallAccepted).with_node(node),
                    ));
                }
            }
            PortEvent::PodDeleted(name, result) => self.pods.on_deleted(now, &name, result),
            event => {
                if let Some((key, version)) = self.store.on_response(now, &event) {
                    self.on_key_deleted(&key, version);
                }
            }
        }
    }

    fn on_keys_changed(&mut self, prefix: &str, changes: Vec<Change>) {
        match prefix {
            SCALE_PREFIX => self.targets_changed(&changes),
            REPAIR_PREFIX => changes.iter().for_each(|change| self.repair_changed(change)),
            DRAINED_PREFIX => changes.iter().for_each(|change| self.drained_changed(change)),
            LEADER_PREFIX => changes.iter().for_each(|change| self.leader_changed(change)),
            UNREADY_KEY => {
                if let Some(change) = changes.last() {
                    self.unready_member = change
                        .value
                        .as_ref()
                        .and_then(|stored| serde_json::from_str(&stored.value).ok());
                }
            }
            // Nobody else writes the other keys, so they are read once.
            _ => {}
        }
        if let Some(snapshot) = &mut self.snapshot {
            snapshot.add_changes(prefix, changes, &mut self.store);
        }
    }

    fn targets_changed(&mut self, changes: &[Change]) {
        for change in changes {
            let name = change.key.strip_prefix(SCALE_PREFIX);
            let value = change.value.as_ref();
            let target = value.and_then(|stored| serde_json::from_str::<ScaleTarget>(&stored.value).ok());
            // A target that is deleted or cannot be read changes nothing.
            if let (Some(layer), Some(target)) = (name.and_then(Layer::from_name), target) {
                self.target_set_counts.insert(layer, target.wanted);
            }
        }
    }

    /// Tracks a `repair/` key. A key whose name or value cannot be parsed is deleted.
    fn repair_changed(&mut self, change: &Change) {
        let node = change
            .key
            .strip_prefix(REPAIR_PREFIX)
            .and_then(|n| n.parse().ok());
        match (node, &change.value) {
            (Some(node), Some(value)) => {
                let version = value.version;
                let incarnation = parse_repair_incarnation(&value.value);
                match incarnation {
                    Some(incarnation) => {
                        self.repairs.insert(node, ReplaceRequest { version, incarnation });
                    }
                    None => self.store.delete_version(change.key.clone(), version),
                }
            }
            (Some(node), None) => {
                self.repairs.remove(&node);
            }
            (None, Some(value)) => self.store.delete_version(change.key.clone(), value.version),
            (None, None) => {}
        }
    }

    /// Tracks a `drained/` key. A key that names no set is deleted.
    fn drained_changed(&mut self, change: &Change) {
        let id = change
            .key
            .strip_prefix(DRAINED_PREFIX)
            .and_then(|id| id.parse().ok());
        match (id, &change.value) {
            (Some(id), Some(value)) => {
                self.drained.insert(id, value.version);
            }
            (Some(id), None) => {
                self.drained.remove(&id);
            }
            (None, Some(value)) => self.store.delete_version(change.key.clone(), value.version),
            (None, None) => {}
        }
    }

    /// Tracks a `leader/` key. A key whose name or value cannot be parsed is deleted.
    fn leader_changed(&mut self, change: &Change) {
        let id = change
            .key
            .strip_prefix(LEADER_PREFIX)
            .and_then(|id| id.parse().ok());
        let Some(value) = &change.value else {
            if let Some(id) = id {
                self.reported_leaders.remove(&id);
            }
            return;
        };
        match (id, serde_json::from_str(&value.value)) {
            (Some(id), Ok(led)) => {
                self.reported_leaders.insert(id, (value.version, led));
            }
            _ => self.store.delete_version(change.key.clone(), value.version),
        }
    }

    /// Forgets a scheduler's request once its key is deleted, unless the key was written again since `version`.
    fn on_key_deleted(&mut self, key: &str, version: u64) {
        self.repairs
            .retain(|&node, request| request.version != version || repair_key(node) != key);
        self.drained
            .retain(|&id, &mut known_version| known_version != version || drained_key(id) != key);
        self.reported_leaders
            .retain(|&id, &mut (known_version, _)| known_version != version || leader_key(id) != key);
    }

    fn owns_pod(&self, node: NodeId, incarnation: u32) -> bool {
        let set = node.set().and_then(|id| self.sets.get(&id));
        set.is_some_and(|set| set.owns_pod(node, incarnation))
    }

    /// Reconciles desired and actual state, in two passes, because one step may enable another.
    fn reconcile(&mut self, now: Instant, out: &mut Vec<Command>) {
        self.adopt_existing_sets(now, out);
        if self.snapshot.is_some() {
            return;
        }
        for _ in 0..2 {
            self.requeue = RequeueTimer::default();
            self.scale_to_targets(now, out);
            self.process_requests();
            self.reconcile_sets(now, out);
            self.delete_orphans_and_flush(now, out);
        }
    }

    /// Splits the borrow of the fleet: the context of a pass, and the sets with what they read.
    fn split_borrow<'a>(
        &'a mut self,
        now: Instant,
        out: &'a mut Vec<Command>,
    ) -> (ReconcileContext<'a>, BorrowedSets<'a>) {
        let cx = ReconcileContext {
            now,
            store: &mut self.store,
            pods: &mut self.pods,
            requeue: &mut self.requeue,
            out,
        };
        let borrowed = BorrowedSets {
            set_config: &self.set_config,
            sets: &mut self.sets,
            drained: &self.drained,
        };
        (cx, borrowed)
    }

    /// Takes over the sets of an earlier process, once everything has been read.
    fn adopt_existing_sets(&mut self, now: Instant, out: &mut Vec<Command>) {
        let Some(mut snapshot) = self.snapshot.take_if(|snapshot| snapshot.is_complete()) else {
            return;
        };

        for (node, _) in self.pods.occupants() {
            if let Some(id) = node.set() {
                snapshot.mark_number_used(id);
            }
        }
        self.next_set_numbers = snapshot.next_set_numbers;
        for &layer in &self.initial_layers {
            self.next_set_numbers.entry(layer).or_insert(1);
        }
        for (&layer, number) in &self.next_set_numbers {
            self.store
                .write(next_set_number_key(layer), Some(number.to_string()));
        }

        let (cx, borrowed) = self.split_borrow(now, out);
        // A lock without a record is left over from a deleted set.
        for &id in snapshot
            .locks
            .iter()
            .filter(|id| !snapshot.records.contains_key(id))
        {
            cx.store.write(lock_key(id), None);
        }
        for (id, record) in snapshot.records {
            let incarnations = snapshot.incarnations.remove(&id);
            let set = Set::adopt(record, incarnations, now, borrowed.set_config, &cx);
            borrowed.sets.insert(id, set);
        }
        // The remaining incarnations belong to sets without a record.
        for id in snapshot.incarnations.into_keys() {
            cx.store.write(incarnations_key(id), None);
        }
    }

    /// Creates sets that are wanted, drains the newest that are not.
    fn scale_to_targets(&mut self, now: Instant, out: &mut Vec<Command>) {
        let max_sets = self.set_config.max_sets;
        let mut wanted_sets = BTreeMap::new();
        for (&layer, &min) in &self.min_sets {
            if let Some(&target) = self.target_set_counts.get(&layer) {
                wanted_sets.insert(layer, target.clamp(min, max_sets));
            }
        }
        // The store may hold sets of layers that are no longer configured. They would never get a task.
        let obsolete = self
            .sets
            .keys()
            .filter(|id| !self.min_sets.contains_key(&id.layer));
        wanted_sets.extend(obsolete.map(|id| (id.layer, 0)));

        for (layer, wanted) in wanted_sets {
            let wanted = wanted as usize;
            let all = self.sets.range(SetId::all_of(layer));
            let total = all.clone().count();
            let active: Vec<SetId> = all
                .filter(|(_, set)| set.state() != SetState::Draining)
                .map(|(&id, _)| id)
                .collect();

            // Draining sets still hold pods; together they never exceed twice the maximum.
            let room = (max_sets as usize * 2).saturating_sub(total);
            let missing = wanted.saturating_sub(active.len());
            for _ in 0..missing.min(room) {
                self.create_set(layer, now);
            }

            let (mut cx, borrowed) = self.split_borrow(now, out);
            let surplus = active.len().saturating_sub(wanted);
            for id in active.iter().rev().take(surplus) {
                if let Some(set) = borrowed.sets.get_mut(id) {
                    set.drain(&mut cx);
                }
            }
        }
    }

    fn create_set(&mut self, layer: Layer, now: Instant) {
        let next = self.next_set_numbers.entry(layer).or_insert(1);
        let id = SetId { layer, number: *next };
        *next = next.saturating_add(1);
        self.store
            .write(next_set_number_key(layer), Some(next.to_string()));
        self.sets.insert(id, Set::new(id, now, &self.set_config));
    }

    /// Passes the scheduler's requests on to their sets, and deletes those that are done or outdated.
    fn process_requests(&mut self) {
        for (&node, request) in &self.repairs {
            let set = node.set().and_then(|id| self.sets.get_mut(&id));
            let is_settled = match set {
                Some(set) => set.repair(node, request.incarnation, self.set_config.max_faulty),
                None => true,
            };
            if is_settled {
                self.store.delete_version(repair_key(node), request.version);
            }
        }
        for (&id, &version) in &self.drained {
            let set = self.sets.get(&id);
            if set.is_none_or(|set| set.state() != SetState::Draining) {
                self.store.delete_version(drained_key(id), version);
            }
        }
        for (&id, &(version, led)) in &self.reported_leaders {
            if let Some(set) = self.sets.get_mut(&id) {
                set.set_leader(led);
            }
            self.store.delete_version(leader_key(id), version);
        }
    }

    /// The set of the unready member, if another set can take over its tasks.
    fn set_to_fence(&self) -> Option<SetId> {
        let Unready { node, incarnation } = self.unready_member?;
        let id = node.set()?;
        let has_alternative = self
            .sets
            .iter()
            .any(|(other, set)| *other != id && other.layer == id.layer && set.state() == SetState::Ready);
        (has_alternative && self.owns_pod(node, incarnation)).then_some(id)
    }

    fn reconcile_sets(&mut self, now: Instant, out: &mut Vec<Command>) {
        let fenced = self.set_to_fence();
        let (mut cx, borrowed) = self.split_borrow(now, out);
        for (id, set) in borrowed.sets.iter_mut() {
            set.is_unready = fenced == Some(*id);
            set.reconcile(borrowed.drained.contains_key(id), borrowed.set_config, &mut cx);
        }
        borrowed.sets.retain(|&id, set| {
            let deleted = set.is_deleted(&cx);
            if deleted {
                cx.store.write(incarnations_key(id), None);
                cx.observe(Observation::new(now, Step::SetDeleted).with_set(id));
            }
            !deleted
        });
    }

    /// Deletes pods that are no member of a set, and sends pending writes.
    fn delete_orphans_and_flush(&mut self, now: Instant, out: &mut Vec<Command>) {
        let sets = &self.sets;
        let owned = |node: NodeId, incarnation| {
            let set = node.set().and_then(|id| sets.get(&id));
            set.is_some_and(|set| set.owns_pod(node, incarnation))
        };
        let mut commands = Vec::new();
        self.pods
            .delete_unowned(now, owned, &mut self.requeue, &mut commands);
        self.store.flush(now, &mut self.requeue, &mut commands);
        out.extend(commands.into_iter().map(Command::Port));
    }

    /// Handles a pod's response to `Describe`. `identity` is its address and public key, if it answered.
    fn on_described(
        &mut self,
        now: Instant,
        node: NodeId,
        incarnation: u32,
        identity: Option<(String, String)>,
        out: &mut Vec<Command>,
    ) {
        let (mut cx, borrowed) = self.split_borrow(now, out);
        if let Some(set) = node.set().and_then(|id| borrowed.sets.get_mut(&id)) {
            set.on_described(node, incarnation, identity, borrowed.set_config, &mut cx);
        }
    }
}

impl Machine for Fleet {
    type Event = Event;
    type Command = Command;

    fn handle(&mut self, now: Instant, event: Event, out: &mut Vec<Command>) {
        self.open_watches_once(out);
        match event {
            Event::Port(event) => self.on_port_event(now, event, out),
            Event::Described {
                node,
                incarnation,
                address,
                result,
            } => {
                let identity = result.ok().map(|public_key| (address, public_key));
                self.on_described(now, node, incarnation, identity, out);
            }
        }
        self.reconcile(now, out);
    }

    fn wake(&mut self, now: Instant, out: &mut Vec<Command>) {
        self.open_watches_once(out);
        self.reconcile(now, out);
    }

    fn deadline(&self) -> Option<Deadline> {
        if self.has_opened_watches {
            return self.requeue.deadline();
        }
        Some(Deadline {
            at: Instant::ZERO,
            reason: "start",
        })
    }
}

/// What a pass reads, and the sets it changes.
struct BorrowedSets<'a> {
    set_config: &'a SetConfig,
    sets: &'a mut BTreeMap<SetId, Set>,
    drained: &'a BTreeMap<SetId, u64>,
}
