//! A standby takes over from a control plane that has lost its lease, and that goes on as if it had not.
//!
//! The deposed control plane runs the same state machines as its successor, on the same queues, store and pods. Only
//! the store and the members can fence it. Gateways hold no lease, so meanwhile two of them serve the clients.
//!
//! A real process exits as soon as it notices. This one never notices, and runs until it is stopped.

use std::time::Duration;

use tally_model::{NodeId, Pod, QueueName};
use tally_roles::gateway::CallId;
use tally_roles::port::{PortCommand, PortEvent};
use tally_roles::{fleet, scheduler};
use tally_substrate::{PodIndex, Term};

use crate::control::{Control, RoleCommand, Route};
use crate::port_faults::failure_event;
use crate::state::Waiter;
use crate::takeover_state::{Deposed, MissingFence, Takeover};
use crate::world::World;
use crate::world_event::{
    ClientEvent, Describe, Generation, Probe, Role, RoleEvent, WorldEvent, to_role_event,
};

/// How often the deposed control plane looks at its deadlines, watches and streams.
const TICK: Duration = Duration::from_millis(5);

impl World {
    /// Ends the lease of the control plane, and starts its successor. Does nothing in a world without standbys.
    pub fn take_over(&mut self, takeover: Takeover) {
        if !self.has_standbys || !self.control.up || self.control.paused {
            return;
        }
        self.stop_deposed();
        // The queue is a service of its own, and finishes what it was sent.
        self.pending_writes.awaiting_commit.clear();
        while let Some(&serial) = self.pending_writes.sends.keys().next() {
            self.on_send_durable(serial);
        }

        let generation = self.control.generation;
        let successor = Control::new(
            generation + 1,
            self.wall_offset,
            &self.config,
            self.cluster_id,
            &self.shadows,
            &self.external_scalers,
        );
        let wakes_at = self.now + takeover.frozen_for;
        self.deposed = Some(Box::new(Deposed {
            control: std::mem::replace(&mut self.control, successor),
            wakes_at,
            missing_fence: takeover.missing_fence,
        }));
        self.layer_depths = Default::default();
        self.event_queue
            .push(wakes_at, WorldEvent::DeposedTick(generation));
        self.start_control();
    }

    /// Ends the deposed control plane, if there is one. The messages that it holds stay leased.
    pub fn stop_deposed(&mut self) {
        let Some(deposed) = self.deposed.take() else {
            return;
        };
        let control = deposed.control;
        for watch in control.watches {
            self.store.unwatch(watch.id);
        }
        for waiters in &mut self.receivers.waiters {
            waiters.retain(|waiter| waiter.generation != control.generation);
        }
        for call in control.request_by_call.into_keys() {
            self.schedule_client_event(self.costs.client_hop, ClientEvent::Reset(call, true));
        }
    }

    /// A scheduler opens a stream to a member, which replies on that stream from then on. False if the member refuses.
    pub(crate) fn open_stream(&mut self, pod: PodIndex, generation: Generation) -> bool {
        let stream = self.member_streams.entry(pod).or_default();
        let is_admitted = stream.fence.admit(Term(generation.into()));
        if is_admitted {
            stream.opened_by = generation;
        }
        is_admitted
    }

    /// Gives every second client call to the deposed control plane's gateway; returns its generation if it takes this one.
    pub(crate) fn balance_call(&mut self, call: CallId, request: u64) -> Option<Generation> {
        let deposed = self.deposed.as_mut().filter(|_| call.is_multiple_of(2))?;
        deposed.control.request_by_call.insert(call, request);
        Some(deposed.control.generation)
    }

    /// Kubernetes reports changed pods to the deposed fleet too.
    pub(crate) fn notify_deposed_of_pods(&mut self, pods: &[Pod]) {
        if let Some(deposed) = &self.deposed {
            let event = to_role_event(Role::Fleet, PortEvent::Pods(pods.to_vec()));
            self.event_queue
                .push(self.now, WorldEvent::Role(deposed.control.generation, event));
        }
    }

    /// Serves a long poll of the deposed control plane. The queue cannot tell that it is deposed, or frozen.
    pub(crate) fn receive_for_deposed(&mut self, queue: QueueName, waiter: Waiter) {
        let deliveries = self.queues.receive(self.now, queue, waiter.limit);
        if deliveries.is_empty() && self.now < waiter.until {
            self.receivers.waiters[queue.index()].push(waiter);
        } else {
            let event = to_role_event(waiter.role, PortEvent::Received(queue, Ok(deliveries)));
            self.event_queue
                .push(self.now, WorldEvent::Role(waiter.generation, event));
            self.schedule_delivery(queue);
        }
        self.schedule_queue_wake(queue);
        self.schedule_queue_wake(QueueName::Dead);
    }

    /// Handles an event of the deposed control plane, or keeps it until that wakes.
    pub(crate) fn deliver_to_deposed(&mut self, deposed: &mut Deposed, event: WorldEvent) {
        if self.now < deposed.wakes_at {
            self.event_queue.push(deposed.wakes_at, event);
            return;
        }
        match event {
            WorldEvent::Role(_, event) => self.step_deposed(deposed, event),
            WorldEvent::Port(_, role, command) => {
                if let Some(response) = self.call_port_as_deposed(deposed, role, command) {
                    self.step_deposed(deposed, to_role_event(role, response));
                }
            }
            WorldEvent::DeposedTick(_) => {
                self.tick_deposed(deposed);
                self.event_queue.push(self.now + TICK, event);
            }
            _ => {}
        }
    }

    fn step_deposed(&mut self, deposed: &mut Deposed, event: RoleEvent) {
        let (role, mut commands) = (event.role(), Vec::new());
        deposed.control.handle(self.now, event, &mut commands);
        for command in commands {
            self.execute_as_deposed(&mut deposed.control, role, command);
        }
    }

    fn tick_deposed(&mut self, deposed: &mut Deposed) {
        let generation = deposed.control.generation;
        let mut events = Vec::new();
        for watch in &deposed.control.watches {
            if let Some(changes) = self.store.take_changes(watch.id) {
                events.push(to_role_event(
                    watch.role,
                    PortEvent::Changed(watch.prefix.clone(), changes),
                ));
            }
        }
        for (&node, route) in &mut deposed.control.routes {
            if deposed.missing_fence == Some(MissingFence::Members) {
                self.member_streams.remove(&route.pod);
            }
            let is_up =
                self.pods[route.pod.0 as usize].machine.is_some() && self.open_stream(route.pod, generation);
            match (std::mem::replace(&mut route.up, is_up), is_up) {
                (false, true) => events.push(RoleEvent::Scheduler(scheduler::Event::PeerUp(node))),
                (true, false) => events.push(RoleEvent::Scheduler(scheduler::Event::PeerLost(node))),
                _ => {}
            }
        }
        for event in events {
            self.step_deposed(deposed, event);
        }

        for role in Role::ALL {
            let mut commands = Vec::new();
            if deposed.control.deadline(role).is_some_and(|at| at <= self.now) {
                deposed.control.wake(self.now, role, &mut commands);
            }
            for command in commands {
                self.execute_as_deposed(&mut deposed.control, role, command);
            }
        }
    }

    fn execute_as_deposed(&mut self, control: &mut Control, role: Role, command: RoleCommand) {
        let generation = control.generation;
        let event = match command {
            RoleCommand::Port(command) => WorldEvent::Port(generation, role, command),
            RoleCommand::Respond(call, response) => {
                control.request_by_call.remove(&call);
                WorldEvent::Reply(call, response)
            }
            RoleCommand::Publish(answer) => WorldEvent::Client(ClientEvent::Answer(answer)),
            RoleCommand::Send(to, packet) => match control.routes.get(&to) {
                Some(route) if route.up && self.open_stream(route.pod, generation) => WorldEvent::Packet {
                    to: route.pod,
                    from: NodeId::Control,
                    packet,
                },
                _ => return,
            },
            RoleCommand::Route(node, address) => {
                match address.as_deref().and_then(PodIndex::from_address) {
                    Some(pod) => control.routes.insert(
                        node,
                        Route {
                            pod,
                            up: false,
                            serial: 0,
                            failed_dials: 0,
                        },
                    ),
                    None => control.routes.remove(&node),
                };
                return;
            }
            RoleCommand::Probe {
                node,
                incarnation,
                address,
                timeout,
            } => {
                let (pod, until) = (PodIndex::from_address(&address), self.now + timeout);
                WorldEvent::Probe(
                    generation,
                    Probe {
                        node,
                        incarnation,
                        pod,
                        until,
                    },
                )
            }
            RoleCommand::Describe {
                node,
                incarnation,
                address,
            } => WorldEvent::Describe(
                generation,
                Describe {
                    node,
                    incarnation,
                    address,
                    attempt: 1,
                },
            ),
            RoleCommand::Observe(observation) if role == Role::Gateway => return self.observe(observation),
            // The other roles' decisions do not take effect, and their hints go through the store.
            RoleCommand::Observe(_)
            | RoleCommand::Enqueued(..)
            | RoleCommand::Depth(..)
            | RoleCommand::Ignored => return,
        };
        self.event_queue.push(self.now + self.costs.hop, event);
    }

    /// Carries out a port command, and returns its response if it has an immediate one.
    fn call_port_as_deposed(
        &mut self,
        deposed: &Deposed,
        role: Role,
        command: PortCommand,
    ) -> Option<PortEvent> {
        let is_fenced = role != Role::Gateway && deposed.missing_fence != Some(MissingFence::Store);
        match command {
            PortCommand::Put { .. } | PortCommand::DeleteKey { .. } if is_fenced => failure_event(&command),
            PortCommand::Put {
                ref key, ref value, ..
            } if key.starts_with(fleet::SETS_PREFIX) => {
                self.set_history
                    .extend(serde_json::from_str::<tally_model::SetRecord>(value).ok());
                self.apply_port_command(command)
            }
            PortCommand::Send { token, queue, bodies } => {
                self.enqueue(queue, bodies);
                Some(PortEvent::Sent(token, Ok(())))
            }
            PortCommand::Receive { queue, limit, wait } => {
                let (generation, until) = (deposed.control.generation, self.now + wait);
                self.receive_for_deposed(
                    queue,
                    Waiter {
                        generation,
                        role,
                        limit,
                        until,
                    },
                );
                None
            }
            _ => self.apply_port_command(command),
        }
    }
}
