//! A small world in virtual time: autoscaler, fleet and admin over one model store, fake pods, and a stand-in for the
//! scheduler. Responses are delayed and reordered; calls can fail; the fleet can be killed at any command.

mod checks;
mod effects;
mod lives;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use tally_model::{
    Deadline, Instant, Layer, Machine, NodeId, Observation, PlatformConfig, Precondition, SetId, SetState,
};
use tally_roles::port::{PortCommand, PortEvent};
use tally_roles::{admin, autoscaler, fleet};
use tally_substrate::{Store, WatchId};

use crate::pods::FakePods;

/// How long a set works on a task.
const SERVICE: Duration = Duration::from_millis(100);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Role {
    Autoscaler,
    Fleet,
    Admin,
}

#[derive(Debug)]
enum WorldEvent {
    /// A call takes effect.
    Effect(Role, u32, PortCommand),
    /// An answer arrives.
    Port(Role, u32, PortEvent),
    Described(u32, fleet::Event),
    Probed(admin::Event),
    /// A watch may have changes to report.
    PollWatch(Role, u32, String, WatchId),
    PollPods(u32),
    PodRuns(String),
    Serve,
    Drained(SetId),
}

/// The three roles, the store and the pods, in virtual time.
#[derive(Debug)]
pub(crate) struct World {
    pub(crate) now: Instant,
    config: PlatformConfig,
    schedule: BTreeMap<(Instant, u64), WorldEvent>,
    sequence: u64,
    rng: ChaCha8Rng,
    pub(crate) store: Store,
    watches: Vec<(Role, u32, String, WatchId)>,
    pub(crate) pods: FakePods,
    pub(crate) depths: [u64; 4],
    autoscaler: autoscaler::Autoscaler,
    fleet: fleet::Fleet,
    admin: admin::Admin,
    generations: [u32; 3],
    /// No fleet runs until this time.
    fleet_up: Instant,
    /// Chance in percent that a call fails, with or without taking effect.
    pub(crate) error_percent: u32,
    /// Chance in percent that a pod dies while it starts.
    pub(crate) startup_crash_percent: u32,
    /// The fleet crashes instead of issuing the commands with these numbers.
    pub(crate) crash_at: BTreeSet<u64>,
    pub(crate) fleet_commands: u64,
    pub(crate) observations: Vec<Observation>,
    deleted: BTreeSet<SetId>,
    notified: BTreeSet<SetId>,
    wakes: u32,
}

impl World {
    pub(crate) fn new(config: &PlatformConfig, seed: u64) -> Self {
        let mut world = Self {
            now: Instant::from_nanos(1_000_000_000),
            config: config.clone(),
            schedule: BTreeMap::new(),
            sequence: 0,
            rng: ChaCha8Rng::seed_from_u64(seed),
            store: Store::new(),
            watches: Vec::new(),
            pods: FakePods::default(),
            depths: [0; 4],
            autoscaler: autoscaler::Autoscaler::new(config),
            fleet: fleet::Fleet::new(config, "{}".to_owned()),
            admin: admin::Admin::new(config),
            generations: [0; 3],
            fleet_up: Instant::ZERO,
            error_percent: 0,
            startup_crash_percent: 0,
            crash_at: BTreeSet::new(),
            fleet_commands: 0,
            observations: Vec::new(),
            deleted: BTreeSet::new(),
            notified: BTreeSet::new(),
            wakes: 0,
        };
        world.after(SERVICE, WorldEvent::Serve);
        world
    }

    fn after(&mut self, delay: Duration, scheduled: WorldEvent) {
        self.sequence += 1;
        self.schedule.insert((self.now + delay, self.sequence), scheduled);
    }

    fn latency(&mut self) -> Duration {
        Duration::from_micros(self.rng.random_range(50..3000))
    }

    pub(crate) fn chance(&mut self, percent: u32) -> bool {
        self.rng.random_range(0..100) < percent
    }

    pub(crate) fn pick(&mut self, below: usize) -> usize {
        self.rng.random_range(0..below)
    }

    const fn generation(&self, role: Role) -> u32 {
        self.generations[role as usize]
    }

    /// Enqueues tasks on a layer and tells the autoscaler, as the scheduler does.
    pub(crate) fn enqueue(&mut self, layer: Layer, count: u64) {
        self.depths[layer.index()] += count;
        let mut out = Vec::new();
        self.autoscaler
            .handle(self.now, autoscaler::Event::Enqueued { layer, count }, &mut out);
        self.execute_autoscaler(out);
    }

    /// The transport notices a broken stream.
    pub(crate) fn peer_lost(&mut self, node: NodeId) {
        let mut out = Vec::new();
        self.admin
            .handle(self.now, admin::Event::PeerLost { node }, &mut out);
        self.execute_admin(out);
    }

    pub(crate) fn run_for(&mut self, duration: Duration) {
        let end = self.now + duration;
        loop {
            let deadlines = [
                self.autoscaler.deadline(),
                self.fleet_deadline(),
                self.admin.deadline(),
            ];
            let wake = deadlines
                .into_iter()
                .flatten()
                .min()
                .map(|Deadline { at, .. }| at.max(self.now));
            let due = self.schedule.first_key_value().map(|((at, _), _)| *at);
            let next = wake.into_iter().chain(due).min().unwrap_or(end);
            if next > end {
                self.now = end;
                return;
            }
            if next > self.now {
                self.wakes = 0;
            }
            self.now = next;
            if due == Some(next) {
                let (_, scheduled) = self.schedule.pop_first().unwrap();
                self.process(scheduled);
            } else {
                self.wakes += 1;
                assert!(self.wakes < 1000, "a machine is woken for nothing: {deadlines:?}");
                self.wake();
            }
        }
    }

    fn fleet_deadline(&self) -> Option<Deadline> {
        let deadline = self.fleet.deadline()?;
        Some(Deadline {
            at: deadline.at.max(self.fleet_up),
            ..deadline
        })
    }

    fn wake(&mut self) {
        let now = self.now;
        let due = |deadline: Option<Deadline>| deadline.is_some_and(|deadline| deadline.at <= now);
        if due(self.autoscaler.deadline()) {
            let mut out = Vec::new();
            self.autoscaler.wake(now, &mut out);
            self.execute_autoscaler(out);
        }
        if due(self.fleet_deadline()) {
            let mut out = Vec::new();
            self.fleet.wake(now, &mut out);
            self.execute_fleet(out);
        }
        if due(self.admin.deadline()) {
            let mut out = Vec::new();
            self.admin.wake(now, &mut out);
            self.execute_admin(out);
        }
    }

    fn execute_autoscaler(&mut self, commands: Vec<autoscaler::Command>) {
        for command in commands {
            match command {
                autoscaler::Command::Port(command) => self.call(Role::Autoscaler, command),
                autoscaler::Command::Observe(observation) => self.observations.push(observation),
            }
        }
    }

    fn execute_admin(&mut self, commands: Vec<admin::Command>) {
        for command in commands {
            match command {
                admin::Command::Port(command) => self.call(Role::Admin, command),
                admin::Command::Observe(observation) => self.observations.push(observation),
                admin::Command::Probe {
                    node,
                    incarnation,
                    timeout,
                    ..
                } => {
                    let (delay, event) = match self.pods.health(node, incarnation) {
                        Some(ok) => {
                            let answer = admin::Event::Probed {
                                node,
                                incarnation,
                                ok,
                            };
                            (self.latency(), answer)
                        }
                        None => (timeout, admin::Event::Silent { node, incarnation }),
                    };
                    self.after(delay, WorldEvent::Probed(event));
                }
            }
        }
    }

    fn execute_fleet(&mut self, commands: Vec<fleet::Command>) {
        for command in commands {
            if !matches!(command, fleet::Command::Observe(_)) {
                self.fleet_commands += 1;
                if self.crash_at.remove(&self.fleet_commands) {
                    self.restart_fleet();
                    return;
                }
            }
            match command {
                fleet::Command::Port(command) => self.call(Role::Fleet, command),
                fleet::Command::Observe(observation) => self.observations.push(observation),
                fleet::Command::Describe {
                    node,
                    incarnation,
                    address,
                } => {
                    let ok = self.pods.is_healthy(node, incarnation);
                    let result = if ok {
                        Ok(format!("{incarnation:02x}"))
                    } else {
                        Err(())
                    };
                    let event = fleet::Event::Described {
                        node,
                        incarnation,
                        address,
                        result,
                    };
                    let delay = self.latency();
                    self.after(delay, WorldEvent::Described(self.generation(Role::Fleet), event));
                }
            }
        }
    }

    fn call(&mut self, role: Role, command: PortCommand) {
        let delay = self.latency();
        let generation = self.generation(role);
        self.after(delay, WorldEvent::Effect(role, generation, command));
    }

    fn respond(&mut self, role: Role, generation: u32, event: PortEvent) {
        let delay = self.latency();
        self.after(delay, WorldEvent::Port(role, generation, event));
    }

    fn process(&mut self, scheduled: WorldEvent) {
        let mut out = Vec::new();
        match scheduled {
            WorldEvent::Effect(role, generation, command) => self.effect(role, generation, command),
            WorldEvent::Port(role, generation, event) => self.deliver(role, generation, event),
            WorldEvent::Described(generation, event) => {
                if generation == self.generation(Role::Fleet) {
                    self.fleet.handle(self.now, event, &mut out);
                    self.execute_fleet(out);
                }
            }
            WorldEvent::Probed(event) => {
                let mut out = Vec::new();
                self.admin.handle(self.now, event, &mut out);
                self.execute_admin(out);
            }
            WorldEvent::PollWatch(role, generation, prefix, watch) => {
                if let Some(changes) = self.store.take_changes(watch) {
                    self.deliver(role, generation, PortEvent::Changed(prefix, changes));
                }
            }
            WorldEvent::PollPods(generation) if generation != self.generation(Role::Fleet) => {}
            WorldEvent::PollPods(generation) => {
                let changes = self.pods.take_changes();
                if !changes.is_empty() {
                    self.deliver(Role::Fleet, generation, PortEvent::Pods(changes));
                }
            }
            WorldEvent::PodRuns(name) => {
                if self.startup_crash_percent > 0 && self.chance(self.startup_crash_percent) {
                    self.pods.end(&name);
                } else {
                    self.pods.run(&name);
                }
                self.pods_changed();
            }
            WorldEvent::Serve => self.serve(),
            WorldEvent::Drained(id) => {
                if self.records().contains_key(&id) {
                    let key = fleet::drained_key(id);
                    self.store.put(&key, "{}".to_owned(), Precondition::Any);
                    self.store_changed(&key);
                }
            }
        }
    }

    fn deliver(&mut self, role: Role, generation: u32, event: PortEvent) {
        if generation != self.generation(role) {
            return;
        }
        match role {
            Role::Autoscaler => {
                let mut out = Vec::new();
                self.autoscaler
                    .handle(self.now, autoscaler::Event::Port(event), &mut out);
                self.execute_autoscaler(out);
            }
            Role::Fleet => {
                let mut out = Vec::new();
                self.fleet.handle(self.now, fleet::Event::Port(event), &mut out);
                self.execute_fleet(out);
            }
            Role::Admin => {
                let mut out = Vec::new();
                self.admin.handle(self.now, admin::Event::Port(event), &mut out);
                self.execute_admin(out);
            }
        }
    }

    /// Each ready set finishes a task of its layer.
    fn serve(&mut self) {
        if self.depths != [0; 4] {
            for (id, record) in self.records() {
                let depth = &mut self.depths[id.layer.index()];
                *depth = depth.saturating_sub(u64::from(record.state == SetState::Ready));
            }
        }
        self.after(SERVICE, WorldEvent::Serve);
    }
}
