//! The world: the event queue, the state machines, the models of external services, and the clock, which only events
//! advance.

use std::collections::BTreeMap;
use std::time::Duration;

use rand::{Rng as _, RngExt as _, SeedableRng};
use rand_chacha::ChaCha8Rng;
use tally_consensus::Unsupported;
use tally_model::{ByLayer, Instant, Observation, PlatformConfig, Scaler, SetId, SetRecord, SetState};
use tally_roles::autoscaler::ExternalScalers;
use tally_substrate::{
    Cluster, EventQueue, Link, LinkConditions, NodeNetworkFaults, PodIndex, Queues, Settings, Store,
};

use crate::checker::Checker;
use crate::control::{Control, RoleCommand};
use crate::costs::Costs;
use crate::disk::Disk;
use crate::invariant::Oracle;
use crate::pods::{PodCommand, PodEvent, PodState, SetPods};
use crate::state::{Clients, HeldLinks, PendingWrites, PortFaults, Receivers, SharedHost, Usage, Work};
use crate::takeover_state::{Deposed, MemberStream};
use crate::trace::Trace;
use crate::world_event::{Generation, RoleEvent, WorldEvent};

/// The options of a [`World`].
#[derive(Clone, Debug)]
pub struct Options {
    /// The platform.
    pub config: PlatformConfig,
    /// The cost model.
    pub costs: Costs,
    /// Seed of all randomness outside the platform: keys, ids, pauses of clients, the network.
    pub seed: u64,
    /// Policies in shadow mode: they see every signal, but their decisions are not applied.
    pub shadows: Vec<Scaler>,
    /// Starts the user's program if that is the policy. Its answers take no virtual time.
    pub external_scalers: ExternalScalers,
    /// Whether store and queue share one database, as in the embedded store, so that accepting a request takes one
    /// write.
    pub shares_database: bool,
    /// Whether [`World::take_over`] can be used. Store and queue then never share a database.
    pub has_standbys: bool,
    /// How far the wall clock is ahead of the world's time at the beginning, and so how far it can be set back.
    pub wall_offset: Duration,
    /// Keep one line per event (see [`World::take_lines`]).
    pub keep_trace_lines: bool,
    /// Check all messages and decisions against the invariants; this function computes the correct outcomes.
    pub oracle: Option<Oracle>,
}

impl Options {
    /// A platform with the default costs.
    pub fn new(config: PlatformConfig, seed: u64) -> Self {
        Self {
            config,
            costs: Costs::default(),
            seed,
            shadows: Vec::new(),
            external_scalers: ExternalScalers::default(),
            shares_database: true,
            has_standbys: false,
            wall_offset: Duration::ZERO,
            keep_trace_lines: false,
            oracle: None,
        }
    }
}

/// The platform did not come up.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("after {waited:?} of virtual time only {ready} of {wanted} worker sets are ready")]
pub struct NotReady {
    waited: Duration,
    ready: usize,
    wanted: usize,
}

/// The simulated world.
#[derive(Debug)]
pub struct World {
    pub(crate) now: Instant,
    pub(crate) event_queue: EventQueue<WorldEvent>,
    pub(crate) config: PlatformConfig,
    pub(crate) costs: Costs,
    pub(crate) cluster_id: [u8; 16],
    /// Scaling policies whose decisions are not applied.
    pub(crate) shadows: Vec<Scaler>,
    pub(crate) external_scalers: ExternalScalers,
    /// Whether store and queues share one database.
    pub(crate) shares_database: bool,
    pub(crate) rng: ChaCha8Rng,
    /// A separate stream for keys, so that creating one does not shift the other draws.
    key_rng: ChaCha8Rng,
    pub(crate) control: Control,
    pub(crate) has_standbys: bool,
    pub(crate) deposed: Option<Box<Deposed>>,
    /// Empty without standbys.
    pub(crate) member_streams: BTreeMap<PodIndex, MemberStream>,
    pub(crate) disk: Disk,
    pub(crate) pending_writes: PendingWrites,
    pub(crate) queues: Queues,
    /// The task counts that the scheduler last reported for each layer; unused if tasks go through queues.
    pub(crate) layer_depths: ByLayer<tally_model::Depth>,
    pub(crate) receivers: Receivers,
    pub(crate) store: Store,
    pub(crate) cluster: Cluster,
    pub(crate) link: Link,
    /// The network faults of single pods.
    pub(crate) network_faults: BTreeMap<PodIndex, NodeNetworkFaults>,
    /// Every pod that ever existed, by [`PodIndex`].
    pub(crate) pods: Vec<PodState>,
    /// The position of each set in `set_pods`.
    pub(crate) set_index: BTreeMap<SetId, usize>,
    pub(crate) set_pods: Vec<SetPods>,
    /// The current record of each set.
    pub(crate) set_records: BTreeMap<SetId, SetRecord>,
    /// Every version of every set record.
    pub(crate) set_history: Vec<SetRecord>,
    pub(crate) clients: Clients,
    pub(crate) observations: Vec<Observation>,
    pub(crate) trace: Trace,
    pub(crate) work: Work,
    pub(crate) usage: Usage,
    pub(crate) internal_error: Option<String>,
    pub(crate) checker: Option<Box<Checker>>,
    /// How far the wall clock is ahead. Processes read it when they start.
    pub(crate) wall_offset: Duration,
    pub(crate) held_links: HeldLinks,
    pub(crate) port_faults: PortFaults,
    /// Messages that were sent and are not visible yet.
    pub(crate) delayed_messages: usize,
    /// This and the next two are buffers, kept to reuse their memory.
    pub(crate) role_commands: Vec<RoleCommand>,
    pub(crate) pod_commands: Vec<PodCommand>,
    pub(crate) pod_buffer: Vec<tally_roles::member::MemberCommand>,
    /// The host that all processes share, if they do.
    pub(crate) host: Option<SharedHost>,
    /// From when on each warm spare can be used.
    pub(crate) spares_ready_at: Vec<Instant>,
}

impl World {
    /// A world in which the control plane has just been started.
    ///
    /// # Errors
    /// [`Unsupported`] if no worker can be created for the protocol.
    pub fn new(options: Options) -> Result<Self, Unsupported> {
        let Options {
            config,
            costs,
            seed,
            shadows,
            external_scalers,
            shares_database: joint,
            has_standbys,
            wall_offset: wall,
            keep_trace_lines: lines,
            oracle,
        } = options;

        let checker_config = config.clone();
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let key_rng = ChaCha8Rng::seed_from_u64(rng.next_u64());
        let mut cluster_id = [0; 16];
        rng.fill_bytes(&mut cluster_id);

        let queue_settings = Settings {
            visibility: config.timing.visibility,
            receives: config.limits.receives,
        };
        crate::pods::check_supported(&config)?;

        let mut world = Self {
            now: Instant::ZERO,
            event_queue: EventQueue::new(),
            control: Control::new(0, wall, &config, cluster_id, &shadows, &external_scalers),
            link: Link::new(LinkConditions::with_delay(costs.hop)),
            network_faults: BTreeMap::new(),
            config,
            costs,
            cluster_id,
            shadows,
            external_scalers,
            shares_database: joint && !has_standbys,
            has_standbys,
            deposed: None,
            member_streams: BTreeMap::new(),
            rng,
            key_rng,
            disk: Disk::default(),
            pending_writes: PendingWrites::default(),
            queues: Queues::new(queue_settings),
            layer_depths: Default::default(),
            receivers: Receivers::default(),
            store: Store::new(),
            cluster: Cluster::new(),
            pods: Vec::new(),
            set_index: BTreeMap::new(),
            set_pods: Vec::new(),
            set_records: BTreeMap::new(),
            set_history: Vec::new(),
            clients: Clients::default(),
            observations: Vec::new(),
            trace: Trace::new(lines),
            work: Work::default(),
            usage: Usage::default(),
            internal_error: None,
            checker: oracle.map(|oracle| Box::new(Checker::new(&checker_config, oracle))),
            wall_offset: wall,
            held_links: HeldLinks::default(),
            port_faults: PortFaults::default(),
            delayed_messages: 0,
            role_commands: Vec::new(),
            pod_commands: Vec::new(),
            pod_buffer: Vec::new(),
            host: costs.host.map(SharedHost::new),
            spares_ready_at: Vec::new(),
        };

        world.start_spares();
        world.start_control();
        Ok(world)
    }

    /// Runs until every layer has its minimum number of ready sets.
    ///
    /// # Errors
    /// [`NotReady`] if that takes longer than `limit` of virtual time.
    pub fn settle(&mut self, limit: Duration) -> Result<(), NotReady> {
        let until = self.now + limit;
        let sets_per_layer = self.config.bounds.min;
        let is_settled = |world: &Self| {
            world
                .layers()
                .iter()
                .all(|view| view.ready >= world.config.min_sets(view.layer))
        };
        while !is_settled(self) {
            if !self.step(until) {
                let ready = self
                    .set_records
                    .values()
                    .filter(|record| record.state == SetState::Ready)
                    .count();
                return Err(NotReady {
                    waited: limit,
                    ready,
                    wanted: sets_per_layer as usize * self.config.initial_layers().len(),
                });
            }
        }
        Ok(())
    }

    /// Runs all events of the next `span`. Stops at a violated invariant, because some violations never end.
    pub fn advance(&mut self, span: Duration) {
        let until = self.now + span;
        while self.step(until) && self.violation().is_none() {}
        self.now = until;
    }

    /// Runs the next event if it is due by `until`.
    fn step(&mut self, until: Instant) -> bool {
        let Some((at, event)) = self.event_queue.pop_due(until) else {
            return false;
        };
        self.now = at;
        self.dispatch(event);
        true
    }

    fn dispatch(&mut self, event: WorldEvent) {
        // A wake-up may be stale, so `on_wake` decides whether it is traced and counted.
        if let WorldEvent::Wake(target) = event {
            self.on_wake(target);
            return;
        }

        self.trace.record_event(self.now, &event);
        self.work.events += 1;
        match event {
            WorldEvent::Role(generation, _)
            | WorldEvent::Port(generation, ..)
            | WorldEvent::Written(generation, _)
            | WorldEvent::DeposedTick(generation)
            | WorldEvent::Flush(generation, _) => self.deliver_to_control(generation, event),
            // A packet goes to whichever control plane runs when it arrives.
            WorldEvent::Inward { .. } => self.deliver_to_control(self.control.generation, event),
            WorldEvent::Packet { to, from, packet } => self.send_to_pod(to, PodEvent::Packet(from, packet)),
            WorldEvent::SpinDone(pod, task) => {
                self.set_spinning(pod, false);
                self.send_to_pod(pod, PodEvent::SpinDone(task));
            }
            WorldEvent::Hangup { to, of } => self.send_to_pod(to, PodEvent::PeerLost(of)),
            WorldEvent::Serve(queue) => self.deliver_to_waiter(queue),
            WorldEvent::Late(queue, body) => self.enqueue_delayed(queue, body),
            WorldEvent::Feed(generation, watch) => self.notify_watch(generation, watch),
            WorldEvent::PodFeed(generation) => self.notify_pod_watch(generation),
            WorldEvent::PodRuns(pod) => self.on_pod_running(pod),
            WorldEvent::Dial(generation, node, serial) => self.dial(generation, node, serial),
            WorldEvent::Lost(generation, node, serial) => self.on_stream_lost(generation, node, serial),
            WorldEvent::Probe(generation, probe) => self.on_probe(generation, probe),
            WorldEvent::Describe(generation, describe) => self.on_describe(generation, describe),
            WorldEvent::ControlUp(generation) => self.restart_control(generation),
            WorldEvent::Client(event) => self.on_client_event(event),
            WorldEvent::ClientCall(client_call) => self.on_client_call(client_call),
            WorldEvent::Reply(call, response) => self.on_response(call, response),
            WorldEvent::Wake(_) => {}
        }
    }

    /// Passes an event to the control plane, unless it is meant for an earlier one or the process is paused.
    fn deliver_to_control(&mut self, generation: Generation, event: WorldEvent) {
        // It is taken out for its step, which borrows the whole world.
        if let Some(mut deposed) = self
            .deposed
            .take_if(|deposed| deposed.control.generation == generation)
        {
            self.deliver_to_deposed(&mut deposed, event);
            self.deposed = Some(deposed);
            return;
        }
        if generation != self.control.generation || !self.control.up {
            // With standbys, a write that outlives its process would be fenced.
            if let WorldEvent::Port(_, _, command) = event
                && !self.has_standbys
            {
                self.maybe_apply_orphaned(command);
            }
            return;
        }
        if self.control.paused {
            self.control.held_events.push(event);
            return;
        }
        match event {
            WorldEvent::Role(_, event) => self.send_to_role(event),
            WorldEvent::Port(_, role, command) => self.execute_port_command(role, command),
            WorldEvent::Written(_, serial) => self.on_send_durable(serial),
            WorldEvent::Flush(_, serial) => self.flush(serial),
            WorldEvent::Inward { from, packet } => {
                self.send_to_role(RoleEvent::Scheduler(tally_roles::scheduler::Event::Packet {
                    from,
                    packet,
                }));
            }
            _ => {}
        }
    }

    pub(crate) fn observe(&mut self, observation: Observation) {
        self.trace.record_observation(&observation);
        if let Some(checker) = &mut self.checker {
            checker.on_observation(&observation);
        }
        self.observations.push(observation);
    }

    /// A uniformly random word.
    pub(crate) fn random_u64(&mut self) -> u64 {
        self.rng.next_u64()
    }

    /// True half of the time.
    pub(crate) fn coin_flip(&mut self) -> bool {
        self.random_u64() & 1 == 0
    }

    pub(crate) fn random_u128(&mut self) -> u128 {
        self.rng.random()
    }

    pub(crate) fn key_seed(&mut self) -> [u8; 32] {
        let mut seed = [0; 32];
        self.key_rng.fill_bytes(&mut seed);
        seed
    }
}
