//! A set in memory: one event queue in virtual time, a network that loses, delays, duplicates and reorders by seed, and
//! invariants that are checked after every step.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tally_consensus::pbft::{Client, Replica, Settings};
use tally_consensus::{Client as _, ClientEvent, Message, Outgoing, Replica as _};
use tally_model::{Instant, NodeId, PlatformConfig, SetRecord};

use crate::fixtures::{WORKER, config, first_record, identity, item, node, with_replaced};
use crate::invariants::Invariants;
use crate::rng::Rng;

/// One running instance of a replica. A twin has the index and the keys of another instance.
#[derive(Debug)]
pub struct Instance {
    pub index: u8,
    pub replica: Replica,
    pub up: bool,
    /// Whether it is correct: it has no twin, and its messages are not tampered with.
    pub correct: bool,
}

/// What the network does to messages.
#[derive(Clone, Debug)]
pub struct NetworkConditions {
    /// Shortest and longest delay, in microseconds.
    pub delay: (u64, u64),
    /// Messages lost, in a thousand.
    pub lost: u64,
    /// Duplicated, in a thousand.
    pub duplicated: u64,
    /// Much delayed, in a thousand, up to a second.
    pub late: u64,
}

impl NetworkConditions {
    pub const RELIABLE: Self = Self {
        delay: (100, 200),
        lost: 0,
        duplicated: 0,
        late: 0,
    };
}

/// What an adversary makes of a message from an instance (number) to a node: the messages that are sent instead.
pub type Adversary = Box<dyn FnMut(usize, NodeId, &Message) -> Option<Vec<Message>>>;

pub struct World {
    pub seed: u64,
    pub now: Instant,
    pub config: PlatformConfig,
    pub settings: Settings,
    pub record: SetRecord,
    pub instances: Vec<Instance>,
    pub client: Client,
    pub reported: Vec<ClientEvent>,
    pub conditions: NetworkConditions,
    /// Pairs (from, to) whose messages are dropped.
    pub cut: BTreeSet<(NodeId, NodeId)>,
    pub adversary: Option<Adversary>,
    pub sent: u64,
    pub rng: Rng,
    in_flight: BTreeMap<(Instant, u64), (NodeId, usize, Message)>,
    number: u64,
    pub submitted: u128,
    invariants: Invariants,
}

/// The address of the client in the event queue; instances have their number.
const CLIENT: usize = usize::MAX;

impl World {
    pub fn new(config: PlatformConfig, settings: Settings, seed: u64) -> Self {
        let record = first_record(&config);
        let instances = (0..config.replicas)
            .map(|index| Instance {
                index,
                replica: Replica::with_settings(identity(&config, node(index), 0), settings),
                up: true,
                correct: true,
            })
            .collect();
        let mut world = Self {
            seed,
            now: Instant::ZERO,
            client: Client::new(identity(&config, WORKER, 0)),
            instances,
            reported: Vec::new(),
            conditions: NetworkConditions::RELIABLE,
            cut: BTreeSet::new(),
            adversary: None,
            sent: 0,
            rng: Rng(seed),
            in_flight: BTreeMap::new(),
            number: 0,
            submitted: 0,
            invariants: Invariants::all(&config, settings, &record),
            record: record.clone(),
            config,
            settings,
        };
        world.announce(&record);
        world
    }

    /// n replicas in suite `modern`, with production sizes.
    pub fn full(n: u8, seed: u64) -> Self {
        let config = config(tally_model::Suite::Modern, n);
        let settings = Settings::of(&config);
        Self::new(config, settings, seed)
    }

    /// n replicas in suite `modern`, with small sizes.
    pub fn small(n: u8, seed: u64) -> Self {
        let config = config(tally_model::Suite::Modern, n);
        let settings = crate::fixtures::small(&config);
        Self::new(config, settings, seed)
    }

    /// Gives a set record to every member that is up.
    pub fn announce(&mut self, record: &SetRecord) {
        self.record = record.clone();
        self.invariants.learn(record);
        for number in 0..self.instances.len() {
            self.announce_to(number, record);
        }
        let mut events = Vec::new();
        self.client.configure(self.now, record, &mut events).unwrap();
        self.on_client_events(events);
    }

    /// Gives a set record to one instance, if it is up.
    pub fn announce_to(&mut self, number: usize, record: &SetRecord) {
        self.invariants.learn(record);
        let (now, instance) = (self.now, &mut self.instances[number]);
        if instance.up {
            let mut out = Vec::new();
            instance.replica.configure(now, record, &mut out).unwrap();
            self.route(number, out);
        }
    }

    /// Replaces a replica by a new incarnation, in a new epoch.
    pub fn replace(&mut self, index: u8) {
        let record = with_replaced(&self.config, &self.record, node(index));
        self.restart(index, record.replicas[usize::from(index)].incarnation);
        self.announce(&record);
    }

    /// Starts a new incarnation of a replica, which the others do not know yet.
    pub fn restart(&mut self, index: u8, incarnation: u32) {
        let number = self.number_of(index);
        self.instances[number] = Instance {
            index,
            replica: Replica::with_settings(identity(&self.config, node(index), incarnation), self.settings),
            up: true,
            correct: true,
        };
        self.invariants.replaced(number);
    }

    /// Puts a new worker in place of the old one.
    pub fn new_worker(&mut self, record: &SetRecord) {
        let incarnation = record.worker.as_ref().unwrap().incarnation;
        self.client = Client::new(identity(&self.config, WORKER, incarnation));
        self.announce(record);
    }

    fn number_of(&self, index: u8) -> usize {
        self.instances
            .iter()
            .position(|instance| instance.index == index)
            .unwrap()
    }

    pub fn crash(&mut self, index: u8) {
        for instance in &mut self.instances {
            if instance.index == index {
                instance.up = false;
            }
        }
    }

    /// Runs a second instance of a replica under the same identity (Twins, Bano et al. 2021); both are faulty from now
    /// on.
    pub fn twin(&mut self, index: u8) {
        let number = self.number_of(index);
        self.instances[number].correct = false;
        let mut replica = Replica::with_settings(identity(&self.config, node(index), 0), self.settings);
        let mut out = Vec::new();
        replica.configure(self.now, &self.record, &mut out).unwrap();
        self.instances.push(Instance {
            index,
            replica,
            up: true,
            correct: false,
        });
    }

    /// Cuts the nodes in `group` off from all others, both ways.
    pub fn isolate(&mut self, group: &[NodeId]) {
        let all: Vec<NodeId> = (0..self.config.replicas).map(node).chain([WORKER]).collect();
        for inside in &all {
            for outside in &all {
                if group.contains(inside) && !group.contains(outside) {
                    self.cut.insert((*inside, *outside));
                    self.cut.insert((*outside, *inside));
                }
            }
        }
    }

    pub fn heal(&mut self) {
        self.cut.clear();
        self.adversary = None;
        self.conditions = NetworkConditions::RELIABLE;
    }

    pub fn submit(&mut self, count: u128) {
        for _ in 0..count {
            self.submitted += 1;
            let mut events = Vec::new();
            self.client.submit(self.now, item(self.submitted), &mut events);
            self.client.wake(self.now, &mut events);
            self.on_client_events(events);
        }
    }

    /// Advances time until `done` is true, for at most `limit`; returns whether it became true.
    pub fn run_until(&mut self, limit: Duration, done: impl Fn(&Self) -> bool) -> bool {
        let end = self.now + limit;
        while !done(self) {
            let arrival = self.in_flight.first_key_value().map(|((at, _), _)| *at);
            let deadline = self
                .instances
                .iter()
                .filter(|instance| instance.up)
                .filter_map(|instance| instance.replica.deadline())
                .chain(self.client.deadline())
                .map(|deadline| deadline.at)
                .min();
            let Some(next) = arrival.into_iter().chain(deadline).min().filter(|at| *at <= end) else {
                self.now = end;
                return done(self);
            };
            self.now = self.now.max(next);
            if arrival == Some(next) {
                if let Some((_, (from, to, message))) = self.in_flight.pop_first() {
                    self.deliver(from, to, message);
                }
            } else {
                self.wake();
            }
        }
        true
    }

    pub fn run(&mut self, millis: u64) {
        self.run_until(Duration::from_millis(millis), |_| false);
    }

    fn wake(&mut self) {
        let now = self.now;
        for number in 0..self.instances.len() {
            let instance = &mut self.instances[number];
            if instance.up
                && instance
                    .replica
                    .deadline()
                    .is_some_and(|deadline| deadline.at <= now)
            {
                let mut out = Vec::new();
                instance.replica.wake(now, &mut out);
                self.route(number, out);
            }
        }
        if self.client.deadline().is_some_and(|deadline| deadline.at <= now) {
            let mut events = Vec::new();
            self.client.wake(now, &mut events);
            self.on_client_events(events);
        }
    }

    /// Hands a message to an instance, or to the client.
    fn deliver(&mut self, from: NodeId, to: usize, message: Message) {
        if to == CLIENT {
            let mut events = Vec::new();
            self.client.handle(self.now, from, message, &mut events);
            self.on_client_events(events);
        } else if self.instances[to].up {
            let mut out = Vec::new();
            self.instances[to]
                .replica
                .handle(self.now, from, message, &mut out);
            self.route(to, out);
        }
    }

    /// Puts a forged message into the network.
    pub fn inject(&mut self, from: NodeId, to: u8, message: Message) {
        let number = self.number_of(to);
        self.deliver(from, number, message);
    }

    fn route(&mut self, number: usize, out: Vec<Outgoing>) {
        let instance = &self.instances[number];
        if let Err(violation) = self.invariants.step(number, instance, &out) {
            panic!("seed {}, replica {}: {violation}", self.seed, instance.index);
        }
        let from = node(instance.index);
        for Outgoing { to, message } in out {
            let sent = match &mut self.adversary {
                Some(adversary) => adversary(number, to, &message),
                None => None,
            };
            for message in sent.unwrap_or_else(|| vec![message]) {
                self.post(from, to, message);
            }
        }
    }

    fn post(&mut self, from: NodeId, to: NodeId, message: Message) {
        self.sent += 1;
        let NetworkConditions {
            delay,
            lost,
            duplicated,
            late,
        } = self.conditions;
        if self.cut.contains(&(from, to)) || self.rng.chance(lost) {
            return;
        }
        let receivers: Vec<usize> = match to {
            NodeId::Replica(_, index) => (0..self.instances.len())
                .filter(|number| self.instances[*number].index == index)
                .collect(),
            NodeId::Worker(_) => vec![CLIENT],
            NodeId::Control => Vec::new(),
        };
        for receiver in receivers {
            for _ in 0..=usize::from(self.rng.chance(duplicated)) {
                let mut micros = delay.0 + self.rng.below(delay.1 - delay.0 + 1);
                if self.rng.chance(late) {
                    micros += self.rng.below(1_000_000);
                }
                self.number += 1;
                let at = self.now + Duration::from_micros(micros);
                self.in_flight
                    .insert((at, self.number), (from, receiver, message.clone()));
            }
        }
    }

    fn on_client_events(&mut self, events: Vec<ClientEvent>) {
        for event in events {
            if let Err(violation) = self.invariants.on_client_event(&event) {
                panic!("seed {}: {violation}", self.seed);
            }
            match event {
                ClientEvent::Send(Outgoing { to, message }) => self.post(WORKER, to, message),
                other => self.reported.push(other),
            }
        }
    }
}
