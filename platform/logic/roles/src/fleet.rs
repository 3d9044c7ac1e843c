//! The cluster service: makes the sets that are wanted, replaces members, deletes drained sets.
//!
//! It is the only writer of `sets/` and of its own keys under `fleet/`. It works like a Kubernetes controller: after every
//! event it compares what should be (`scale/`, `repair/`, `drained/`) with what is (records and pods) and takes the next
//! step. Everything it needs is in the store, so it may die at any moment, and the next one goes on. Numbers that must not
//! be used twice, those of sets and the incarnations of members, are stored before they are used.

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
    Bounds, Change, Deadline, Instant, LeaderChange, Machine, NodeId, Observation, Operation, PlatformConfig,
    Protocol, Service, SetId, SetState, Step,
};

use crate::port::{PortCommand, PortEvent};
use backoff::Alarm;
use keys::{incarnation_in, next_key, places_key};
use pass::Pass;
use pods::{PodBook, Turn};
use set::Set;
use snapshot::Snapshot;
use store_writer::StoreWriter;

pub use election::draw_leader;
pub use keys::{
    DRAINED_PREFIX, FLEET_PREFIX, LEADER_PREFIX, Led, REPAIR_PREFIX, SCALE_PREFIX, SETS_PREFIX, ScaleTarget,
    drained_key, leader_key, lock_holder, lock_key, lock_of, record_key, repair_key, scale_key,
};

/// The events that a [`Fleet`] handles.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// Answers to writes and pod calls; the watches of keys and pods.
    Port(PortEvent),
    /// The answer to [`Command::Describe`].
    Described {
        /// The member that was asked.
        node: NodeId,
        /// Its incarnation.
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
        /// Its incarnation.
        incarnation: u32,
        /// Host and port of its gRPC server.
        address: String,
    },
    /// Record an observation.
    Observe(Observation),
}

/// The settings for sets.
#[derive(Clone, Debug)]
struct Plan {
    seed: u64,
    bounds: Bounds,
    replicas: u8,
    /// Whether the fleet draws the leader (`collect`); otherwise the replicas elect one.
    draws: bool,
    /// Whether a new leader is drawn when one is replaced; otherwise its successor leads.
    redraws: bool,
    /// Whether a leader must hold the lock of its set.
    locks: bool,
    /// How many replicas may be missing while a set takes tasks.
    masked: usize,
    start_timeout: Duration,
    drain_timeout: Duration,
    pod_config: String,
}

/// A request to replace a member.
#[derive(Clone, Copy, Debug)]
struct ReplaceRequest {
    version: u64,
    incarnation: u32,
}

/// The state machine. It first wakes at once to open its watches, and acts once it has read what exists.
#[derive(Debug)]
pub struct Fleet {
    plan: Plan,
    started: bool,
    /// The initial state of store and pods, while it is still being read.
    snapshot: Option<Snapshot>,
    targets: [Option<u32>; 4],
    /// The next set number, by operation.
    next: [u32; 4],
    sets: BTreeMap<SetId, Set>,
    repairs: BTreeMap<NodeId, ReplaceRequest>,
    drained: BTreeMap<SetId, u64>,
    leaders: BTreeMap<SetId, (u64, Led)>,
    store: StoreWriter,
    pods: PodBook,
    alarm: Alarm,
}

impl Fleet {
    /// With the settings of `config`; `pod_config` is the JSON that every pod gets.
    pub fn new(config: &PlatformConfig, pod_config: String) -> Self {
        let Bounds { min, max } = config.bounds;
        Self {
            plan: Plan {
                seed: config.seed,
                bounds: Bounds {
                    min,
                    max: if mutant::is(Mutant::NoCap) {
                        64
                    } else {
                        max.max(min)
                    },
                },
                replicas: config.replicas_per_set(),
                draws: config.protocol == Protocol::Collect,
                redraws: config.leader_change() == Some(LeaderChange::Election),
                locks: config.leader_lock && config.protocol == Protocol::Collect,
                masked: match config.protocol {
                    Protocol::Pbft | Protocol::Vote => usize::from(config.faulty()),
                    Protocol::Collect | Protocol::None => 0,
                },
                start_timeout: config.timing.start_timeout,
                drain_timeout: config.timing.drain_timeout,
                pod_config,
            },
            started: false,
            snapshot: Some(Snapshot::default()),
            targets: [None; 4],
            next: [1; 4],
            sets: BTreeMap::new(),
            repairs: BTreeMap::new(),
            drained: BTreeMap::new(),
            leaders: BTreeMap::new(),
            store: StoreWriter::default(),
            pods: PodBook::default(),
            alarm: Alarm::default(),
        }
    }

    fn start(&mut self, out: &mut Vec<Command>) {
        if std::mem::replace(&mut self.started, true) {
            return;
        }
        let prefixes = [
            SETS_PREFIX,
            FLEET_PREFIX,
            SCALE_PREFIX,
            REPAIR_PREFIX,
            DRAINED_PREFIX,
            LEADER_PREFIX,
        ];
        let watches = prefixes.map(|prefix| PortCommand::Watch {
            prefix: prefix.to_owned(),
        });
        let services = Operation::ALL.map(|operation| {
            PortCommand::CreateService(Service {
                name: operation.name().to_owned(),
                operation,
                endpoints: Vec::new(),
            })
        });
        let commands = watches
            .into_iter()
            .chain([PortCommand::WatchPods])
            .chain(services);
        out.extend(commands.map(Command::Port));
    }

    fn port(&mut self, now: Instant, event: PortEvent, out: &mut Vec<Command>) {
        match event {
            PortEvent::Changed(prefix, changes) => self.changed(&prefix, changes),
            PortEvent::Pods(pods) => {
                if let Some(snapshot) = &mut self.snapshot {
                    snapshot.pods_seen();
                }
                let adopting = self.snapshot.is_some();
                for pod in pods {
                    let (node, kept) = (pod.node, adopting || self.keeps(pod.node, pod.incarnation));
                    if self.pods.saw(pod, kept) == Turn::Gone {
                        out.push(Command::Observe(
                            Observation::new(now, Step::PodGone).with_node(node),
                        ));
                    }
                }
            }
            PortEvent::PodCreated(name, answer) => {
                if let Some(node) = self.pods.created(now, &name, answer) {
                    out.push(Command::Observe(
                        Observation::new(now, Step::CallAccepted).with_node(node),
                    ));
                }
            }
            PortEvent::PodDeleted(name, answer) => self.pods.deleted(now, &name, answer),
            event => {
                if let Some((key, version)) = self.store.answered(now, &event) {
                    self.erased(&key, version);
                }
            }
        }
    }

    fn changed(&mut self, prefix: &str, changes: Vec<Change>) {
        match prefix {
            SCALE_PREFIX => self.targets_changed(&changes),
            REPAIR_PREFIX => changes.iter().for_each(|change| self.repair_changed(change)),
            DRAINED_PREFIX => changes.iter().for_each(|change| self.drained_changed(change)),
            LEADER_PREFIX => changes.iter().for_each(|change| self.leader_changed(change)),
            // Nobody else writes the other keys, so they are read once.
            _ => {}
        }
        if let Some(snapshot) = &mut self.snapshot {
            snapshot.read(prefix, changes, &mut self.store);
        }
    }

    fn targets_changed(&mut self, changes: &[Change]) {
        for change in changes {
            let name = change.key.strip_prefix(SCALE_PREFIX);
            let value = change.value.as_ref();
            let target = value.and_then(|v| serde_json::from_str::<ScaleTarget>(&v.value).ok());
            // A target that is deleted or cannot be read changes nothing.
            if let (Some(operation), Some(target)) = (name.and_then(Operation::from_name), target) {
                self.targets[operation.index()] = Some(target.wanted);
            }
        }
    }

    fn repair_changed(&mut self, change: &Change) {
        let node = change
            .key
            .strip_prefix(REPAIR_PREFIX)
            .and_then(|n| n.parse().ok());
        match (node, &change.value) {
            (Some(node), Some(value)) => {
                let (version, incarnation) = (value.version, incarnation_in(&value.value));
                match incarnation {
                    Some(incarnation) => {
                        self.repairs.insert(node, ReplaceRequest { version, incarnation });
                    }
                    None => self.store.erase(change.key.clone(), version),
                }
            }
            (Some(node), None) => {
                self.repairs.remove(&node);
            }
            (None, Some(value)) => self.store.erase(change.key.clone(), value.version),
            (None, None) => {}
        }
    }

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
            (None, Some(value)) => self.store.erase(change.key.clone(), value.version),
            (None, None) => {}
        }
    }

    fn leader_changed(&mut self, change: &Change) {
        let id = change
            .key
            .strip_prefix(LEADER_PREFIX)
            .and_then(|id| id.parse().ok());
        let Some(value) = &change.value else {
            id.map(|id| self.leaders.remove(&id));
            return;
        };
        match (id, serde_json::from_str(&value.value)) {
            (Some(id), Ok(led)) => {
                self.leaders.insert(id, (value.version, led));
            }
            _ => self.store.erase(change.key.clone(), value.version),
        }
    }

    /// Forgets a key of another role that was deleted, unless a newer one exists.
    fn erased(&mut self, key: &str, version: u64) {
        self.repairs
            .retain(|&node, requested| requested.version != version || repair_key(node) != key);
        self.drained
            .retain(|&id, &mut seen| seen != version || drained_key(id) != key);
        self.leaders
            .retain(|&id, &mut (seen, _)| seen != version || leader_key(id) != key);
    }

    fn keeps(&self, node: NodeId, incarnation: u32) -> bool {
        let set = node.set().and_then(|id| self.sets.get(&id));
        set.is_some_and(|set| set.keeps(node, incarnation))
    }

    /// Compares and acts. Twice, because one step may allow another.
    fn reconcile(&mut self, now: Instant, out: &mut Vec<Command>) {
        self.adopt(now, out);
        if self.snapshot.is_some() {
            return;
        }
        for _ in 0..2 {
            self.alarm = Alarm::default();
            self.match_targets(now, out);
            self.answer_requests();
            self.drive_sets(now, out);
            self.sweep(now, out);
        }
    }

    /// Splits the borrow of the fleet: the context of a pass, and the sets with what they read.
    fn lend<'a>(&'a mut self, now: Instant, out: &'a mut Vec<Command>) -> (Pass<'a>, Parts<'a>) {
        let pass = Pass {
            now,
            store: &mut self.store,
            pods: &mut self.pods,
            alarm: &mut self.alarm,
            out,
        };
        let parts = Parts {
            plan: &self.plan,
            sets: &mut self.sets,
            drained: &self.drained,
        };
        (pass, parts)
    }

    /// Takes over the sets of an earlier process, once everything has been read.
    fn adopt(&mut self, now: Instant, out: &mut Vec<Command>) {
        let Some(mut snapshot) = self.snapshot.take_if(|snapshot| snapshot.is_complete()) else {
            return;
        };
        for (node, _) in self.pods.occupants() {
            node.set().into_iter().for_each(|id| snapshot.number_used(id));
        }
        self.next = snapshot.next;
        for operation in Operation::ALL {
            self.note_next(operation);
        }
        let (pass, parts) = self.lend(now, out);
        for &id in snapshot
            .locks
            .iter()
            .filter(|id| !snapshot.records.contains_key(id))
        {
            pass.store.write(lock_key(id), None);
        }
        for (id, record) in snapshot.records {
            let incarnations = snapshot.incarnations.remove(&id);
            let set = Set::adopt(record, incarnations, now, parts.plan, &pass);
            parts.sets.insert(id, set);
        }
        for id in snapshot.incarnations.into_keys() {
            pass.store.write(places_key(id), None);
        }
    }

    fn note_next(&mut self, operation: Operation) {
        let number = self.next[operation.index()].to_string();
        self.store.write(next_key(operation), Some(number));
    }

    /// Creates sets that are wanted, drains the newest that are not.
    fn match_targets(&mut self, now: Instant, out: &mut Vec<Command>) {
        for operation in Operation::ALL {
            let Some(target) = self.targets[operation.index()] else {
                continue;
            };
            let bounds = self.plan.bounds;
            let wanted = target.clamp(bounds.min, bounds.max) as usize;
            let all = self.sets.iter().filter(|(id, _)| id.operation == operation);
            let total = all.clone().count();
            let active: Vec<SetId> = all
                .filter(|(_, set)| set.state() != SetState::Draining)
                .map(|(&id, _)| id)
                .collect();
            // Draining sets still hold pods; together they never exceed twice the maximum.
            let room = (bounds.max as usize * 2).saturating_sub(total);
            for _ in active.len()..wanted.min(active.len() + room) {
                self.create(operation, now);
            }
            let (mut pass, parts) = self.lend(now, out);
            for id in active.iter().rev().take(active.len().saturating_sub(wanted)) {
                if let Some(set) = parts.sets.get_mut(id) {
                    set.drain(&mut pass);
                }
            }
        }
    }

    fn create(&mut self, operation: Operation, now: Instant) {
        let next = &mut self.next[operation.index()];
        let id = SetId {
            operation,
            number: *next,
        };
        *next = next.saturating_add(1);
        self.note_next(operation);
        self.sets.insert(id, Set::new(id, now, &self.plan));
    }

    /// Passes the scheduler's requests on to their sets, and deletes those that are done or outdated.
    fn answer_requests(&mut self) {
        for (&node, requested) in &self.repairs {
            let set = node.set().and_then(|id| self.sets.get_mut(&id));
            if set.is_none_or(|set| set.repair(node, requested.incarnation, self.plan.masked)) {
                self.store.erase(repair_key(node), requested.version);
            }
        }
        for (&id, &version) in &self.drained {
            let set = self.sets.get(&id);
            if set.is_none_or(|set| set.state() != SetState::Draining) {
                self.store.erase(drained_key(id), version);
            }
        }
        for (&id, &(version, led)) in &self.leaders {
            if let Some(set) = self.sets.get_mut(&id) {
                set.led_by(led);
            }
            self.store.erase(leader_key(id), version);
        }
    }

    fn drive_sets(&mut self, now: Instant, out: &mut Vec<Command>) {
        let (mut pass, parts) = self.lend(now, out);
        for (id, set) in parts.sets.iter_mut() {
            set.drive(parts.drained.contains_key(id), parts.plan, &mut pass);
        }
        parts.sets.retain(|&id, set| {
            let over = set.is_over(&pass);
            if over {
                pass.store.write(places_key(id), None);
                pass.observe(Observation::new(now, Step::SetDeleted).with_set(id));
            }
            !over
        });
    }

    /// Deletes pods that are no member of a set, and sends pending writes.
    fn sweep(&mut self, now: Instant, out: &mut Vec<Command>) {
        let sets = &self.sets;
        let kept = |node: NodeId, incarnation| {
            let set = node.set().and_then(|id| sets.get(&id));
            set.is_some_and(|set| set.keeps(node, incarnation))
        };
        let mut commands = Vec::new();
        self.pods.sweep(now, kept, &mut self.alarm, &mut commands);
        self.store.pump(now, &mut self.alarm, &mut commands);
        out.extend(commands.into_iter().map(Command::Port));
    }

    /// Handles a pod's answer to `Describe`.
    fn described(
        &mut self,
        now: Instant,
        node: NodeId,
        incarnation: u32,
        who: Option<(String, String)>,
        out: &mut Vec<Command>,
    ) {
        let (mut pass, parts) = self.lend(now, out);
        if let Some(set) = node.set().and_then(|id| parts.sets.get_mut(&id)) {
            set.described(node, incarnation, who, parts.plan, &mut pass);
        }
    }
}

impl Machine for Fleet {
    type Event = Event;
    type Command = Command;

    fn handle(&mut self, now: Instant, event: Event, out: &mut Vec<Command>) {
        self.start(out);
        match event {
            Event::Port(event) => self.port(now, event, out),
            Event::Described {
                node,
                incarnation,
                address,
                result,
            } => {
                let who = result.ok().map(|public_key| (address, public_key));
                self.described(now, node, incarnation, who, out);
            }
        }
        self.reconcile(now, out);
    }

    fn wake(&mut self, now: Instant, out: &mut Vec<Command>) {
        self.start(out);
        self.reconcile(now, out);
    }

    fn deadline(&self) -> Option<Deadline> {
        if self.started {
            return self.alarm.deadline();
        }
        Some(Deadline {
            at: Instant::ZERO,
            reason: "start",
        })
    }
}

/// What a pass reads, and the sets it changes.
struct Parts<'a> {
    plan: &'a Plan,
    sets: &'a mut BTreeMap<SetId, Set>,
    drained: &'a BTreeMap<SetId, u64>,
}
