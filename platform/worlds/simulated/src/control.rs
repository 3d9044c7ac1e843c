//! The simulated control plane: one process with the state machines of gateway, scheduler, fleet, admin and autoscaler.
//! Each of these roles takes events and returns commands, which the simulation carries out.

use std::collections::BTreeMap;
use std::time::Duration;

use tally_model::{Instant, Layer, Machine, NodeId, Observation, PlatformConfig, Scaler};
use tally_roles::autoscaler::ExternalScalers;
use tally_roles::gateway::{CallId, Gateway, GatewayCommand, Response};
use tally_roles::packet::Packet;
use tally_roles::port::PortCommand;
use tally_roles::{admin, autoscaler, fleet, scheduler};
use tally_substrate::{PodIndex, WatchId};

use crate::world_event::{Generation, Role, RoleEvent, WorldEvent};

#[derive(Debug)]
pub(crate) enum RoleCommand {
    Port(PortCommand),
    Observe(Observation),
    Respond(CallId, Response),
    Publish(std::sync::Arc<tally_model::AnswerMessage>),
    /// Sets the address of a node, or removes it.
    Route(NodeId, Option<String>),
    Send(NodeId, Packet),
    /// Tells the autoscaler how many tasks were added to a layer.
    Enqueued(Layer, u64),
    Depth(Layer, tally_model::Depth),
    /// Checks the health of a pod.
    Probe {
        node: NodeId,
        incarnation: u32,
        address: String,
        timeout: Duration,
    },
    /// Asks a new pod for its identity.
    Describe {
        node: NodeId,
        incarnation: u32,
        address: String,
    },
    /// A command that has no effect in a simulation.
    Ignored,
}

impl From<GatewayCommand> for RoleCommand {
    fn from(command: GatewayCommand) -> Self {
        match command {
            GatewayCommand::Port(command) => Self::Port(command),
            GatewayCommand::Respond { call, response } => Self::Respond(call, response),
            GatewayCommand::Publish { answer } => Self::Publish(answer),
            GatewayCommand::Observe(observation) => Self::Observe(observation),
            GatewayCommand::Gauge(_) => Self::Ignored,
        }
    }
}

impl From<scheduler::Command> for RoleCommand {
    fn from(command: scheduler::Command) -> Self {
        match command {
            scheduler::Command::Port(command) => Self::Port(command),
            scheduler::Command::Route { node, address } => Self::Route(node, address),
            scheduler::Command::Send { to, packet } => Self::Send(to, packet),
            scheduler::Command::Enqueued { layer, count } => Self::Enqueued(layer, count),
            scheduler::Command::Depth { layer, depth } => Self::Depth(layer, depth),
            scheduler::Command::Triggered { .. } => Self::Ignored,
            scheduler::Command::Observe(observation) => Self::Observe(observation),
        }
    }
}

impl From<fleet::Command> for RoleCommand {
    fn from(command: fleet::Command) -> Self {
        match command {
            fleet::Command::Port(command) => Self::Port(command),
            fleet::Command::Describe {
                node,
                incarnation,
                address,
            } => Self::Describe {
                node,
                incarnation,
                address,
            },
            fleet::Command::Observe(observation) => Self::Observe(observation),
        }
    }
}

impl From<admin::Command> for RoleCommand {
    fn from(command: admin::Command) -> Self {
        match command {
            admin::Command::Port(command) => Self::Port(command),
            admin::Command::Probe {
                node,
                incarnation,
                address,
                timeout,
            } => Self::Probe {
                node,
                incarnation,
                address,
                timeout,
            },
            admin::Command::Observe(observation) => Self::Observe(observation),
        }
    }
}

impl From<autoscaler::Command> for RoleCommand {
    fn from(command: autoscaler::Command) -> Self {
        match command {
            autoscaler::Command::Port(command) => Self::Port(command),
            autoscaler::Command::Observe(observation) => Self::Observe(observation),
        }
    }
}

/// A stream from the control plane to a pod.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Route {
    pub(crate) pod: PodIndex,
    pub(crate) up: bool,
    /// Distinguishes this route from an earlier one to the same node.
    pub(crate) serial: u64,
    /// Consecutive failed dials.
    pub(crate) failed_dials: u32,
}

/// A running watch of the store.
#[derive(Debug)]
pub(crate) struct StoreWatch {
    pub(crate) role: Role,
    pub(crate) prefix: String,
    pub(crate) id: WatchId,
    /// Its notification is already scheduled.
    pub(crate) notify_scheduled: bool,
}

/// The state of the control plane's process.
#[derive(Debug)]
pub(crate) struct Control {
    pub(crate) generation: Generation,
    pub(crate) up: bool,
    pub(crate) paused: bool,
    /// How far its clock is ahead of the world's: the wall clock's offset at its start, plus jumps since.
    pub(crate) clock_offset: Duration,
    /// How far ahead the wall clock was when it started.
    wall_offset: Duration,
    /// When it last read its clock.
    last_clock_read: Instant,
    /// Events that came while it was paused.
    pub(crate) held_events: Vec<WorldEvent>,
    /// The time of each role's scheduled wake-up. Wake-ups in the event queue for other times are stale.
    pub(crate) wake_times: [Option<Instant>; Role::ALL.len()],
    pub(crate) watches: Vec<StoreWatch>,
    pub(crate) pods_watched: bool,
    /// Whether a notification about changed pods is already in the event queue.
    pub(crate) pods_notify_scheduled: bool,
    pub(crate) routes: BTreeMap<NodeId, Route>,
    /// The serial number of the newest route.
    pub(crate) last_route_serial: u64,
    /// The request number of each client call in flight.
    pub(crate) request_by_call: BTreeMap<CallId, u64>,
    pub(crate) gateway: Gateway,
    pub(crate) scheduler: scheduler::Scheduler,
    fleet: fleet::Fleet,
    admin: admin::Admin,
    autoscaler: autoscaler::Autoscaler,
    // The command buffer of each role, kept to reuse its memory.
    gateway_buffer: Vec<GatewayCommand>,
    scheduler_buffer: Vec<scheduler::Command>,
    fleet_buffer: Vec<fleet::Command>,
    admin_buffer: Vec<admin::Command>,
    autoscaler_buffer: Vec<autoscaler::Command>,
}

impl Control {
    /// The `generation`-th process, which starts with the given offset of the wall clock.
    pub(crate) fn new(
        generation: Generation,
        wall_offset: Duration,
        config: &PlatformConfig,
        cluster: [u8; 16],
        shadows: &[Scaler],
        external_scalers: &ExternalScalers,
    ) -> Self {
        Self {
            generation,
            up: true,
            paused: false,
            clock_offset: wall_offset,
            wall_offset,
            last_clock_read: Instant::ZERO,
            held_events: Vec::new(),
            wake_times: [None; Role::ALL.len()],
            watches: Vec::new(),
            pods_watched: false,
            pods_notify_scheduled: false,
            routes: BTreeMap::new(),
            last_route_serial: 0,
            request_by_call: BTreeMap::new(),
            gateway: Gateway::of_platform(config),
            scheduler: scheduler::Scheduler::new(config.clone(), cluster),
            // Simulated pods read no configuration, so theirs is empty JSON.
            fleet: fleet::Fleet::new(config, "{}".to_owned()),
            admin: admin::Admin::new(config),
            autoscaler: autoscaler::Autoscaler::with_external_scalers(config, shadows, external_scalers),
            gateway_buffer: Vec::new(),
            scheduler_buffer: Vec::new(),
            fleet_buffer: Vec::new(),
            admin_buffer: Vec::new(),
            autoscaler_buffer: Vec::new(),
        }
    }

    /// Collects the scheduler's initial commands. `has_shared_database` means that store and queue share a database, so the gateway
    /// can accept a request with one atomic write.
    pub(crate) fn start(&mut self, now: Instant, has_shared_database: bool, commands: &mut Vec<RoleCommand>) {
        if has_shared_database {
            self.gateway.enable_atomic_writes();
        }
        let now = self.read_clock(now);
        self.scheduler.start(now, &mut self.scheduler_buffer);
        commands.extend(self.scheduler_buffer.drain(..).map(RoleCommand::from));
    }

    /// Converts the world's time to this process's time, and remembers the read for `last_wall_time`.
    fn read_clock(&mut self, now: Instant) -> Instant {
        self.last_clock_read = now;
        now + self.clock_offset
    }

    /// The wall time of its last clock read, excluding jumps of its own clock. If the wall clock is now behind this, it
    /// was set back.
    pub(crate) fn last_wall_time(&self) -> Instant {
        self.last_clock_read + self.wall_offset
    }

    /// Hands an event to its role.
    pub(crate) fn handle(&mut self, now: Instant, event: RoleEvent, commands: &mut Vec<RoleCommand>) {
        let now = self.read_clock(now);
        match event {
            RoleEvent::Gateway(event) => {
                step(
                    &mut self.gateway,
                    now,
                    Some(event),
                    &mut self.gateway_buffer,
                    commands,
                );
            }
            RoleEvent::Scheduler(event) => {
                step(
                    &mut self.scheduler,
                    now,
                    Some(event),
                    &mut self.scheduler_buffer,
                    commands,
                );
            }
            RoleEvent::Fleet(event) => step(
                &mut self.fleet,
                now,
                Some(event),
                &mut self.fleet_buffer,
                commands,
            ),
            RoleEvent::Admin(event) => step(
                &mut self.admin,
                now,
                Some(event),
                &mut self.admin_buffer,
                commands,
            ),
            RoleEvent::Autoscaler(event) => {
                step(
                    &mut self.autoscaler,
                    now,
                    Some(event),
                    &mut self.autoscaler_buffer,
                    commands,
                );
            }
        }
    }

    /// Wakes a role that is due.
    pub(crate) fn wake(&mut self, now: Instant, role: Role, commands: &mut Vec<RoleCommand>) {
        let now = self.read_clock(now);
        match role {
            Role::Gateway => step(&mut self.gateway, now, None, &mut self.gateway_buffer, commands),
            Role::Scheduler => step(
                &mut self.scheduler,
                now,
                None,
                &mut self.scheduler_buffer,
                commands,
            ),
            Role::Fleet => step(&mut self.fleet, now, None, &mut self.fleet_buffer, commands),
            Role::Admin => step(&mut self.admin, now, None, &mut self.admin_buffer, commands),
            Role::Autoscaler => step(
                &mut self.autoscaler,
                now,
                None,
                &mut self.autoscaler_buffer,
                commands,
            ),
        }
    }

    /// When a role wants to be woken, by the world's clock.
    pub(crate) fn deadline(&self, role: Role) -> Option<Instant> {
        let deadline = match role {
            Role::Gateway => self.gateway.deadline(),
            Role::Scheduler => self.scheduler.deadline(),
            Role::Fleet => self.fleet.deadline(),
            Role::Admin => self.admin.deadline(),
            Role::Autoscaler => self.autoscaler.deadline(),
        };
        deadline.map(|deadline| deadline.at - self.clock_offset)
    }

    /// Accepted requests without an outcome, as the gateway counts them.
    pub(crate) fn pending_requests(&self) -> u64 {
        self.gateway.gauge().pending
    }
}

/// Steps a state machine with an event, or wakes it if there is none.
fn step<M: Machine>(
    machine: &mut M,
    now: Instant,
    event: Option<M::Event>,
    buffer: &mut Vec<M::Command>,
    commands: &mut Vec<RoleCommand>,
) where
    RoleCommand: From<M::Command>,
{
    match event {
        Some(event) => machine.handle(now, event, buffer),
        None => machine.wake(now, buffer),
    }
    commands.extend(buffer.drain(..).map(RoleCommand::from));
}
