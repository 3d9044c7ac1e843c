//! The network: packets, streams of the control plane, and probes.
//!
//! Streams between the members of a set are open as long as both run, and the survivor notices when the other is gone.
//! Those of the control plane are dialed, break when their pod ends, and are dialed again.

use std::time::Duration;

use tally_consensus::Keys;
use tally_model::{NodeId, Observation, Step, Suite};
use tally_roles::packet::Packet;
use tally_roles::{admin, fleet, scheduler};
use tally_substrate::{PodIndex, Transit};

use crate::control::Route;
use crate::coverage::Sometimes;
use crate::pods::{PodMachine, PodState};
use crate::world::World;
use crate::world_event::{Describe, Generation, Probe, RoleEvent, WorldEvent};

/// Backoff before redialing a broken stream; doubles up to [`REDIAL_MAX`], as in the gRPC transport.
const REDIAL_MIN: Duration = Duration::from_millis(20);
const REDIAL_MAX: Duration = Duration::from_millis(500);
/// Timeout of a dial that gets no answer.
const DIAL_TIMEOUT: Duration = Duration::from_secs(1);
/// Attempts to ask a new pod for its identity (as in the real cluster service).
const DESCRIBE_ATTEMPTS: u32 = 5;
const DESCRIBE_BACKOFF: Duration = Duration::from_millis(20);
const DESCRIBE_TIMEOUT: Duration = Duration::from_secs(1);

impl World {
    /// A pod sends a packet. It is checked if the pod is correct, and changed if it lies.
    pub(crate) fn emit_packet(
        &mut self,
        pod: PodIndex,
        from: NodeId,
        to: NodeId,
        packet: Packet,
        departs_at: tally_model::Instant,
        from_twin: bool,
    ) {
        if self.is_checked(pod)
            && let Some(checker) = &mut self.checker
        {
            checker.on_send(self.now, Some(pod), (from, to), &packet);
        }
        if self.is_honest(pod) {
            self.send_from_pod(pod, from, to, packet, departs_at);
            return;
        }
        for outgoing in self.apply_lie(pod, to, packet, from_twin) {
            let departs_at = departs_at + Duration::from_millis(u64::from(outgoing.delay_millis));
            self.send_from_pod(pod, outgoing.from, outgoing.to, outgoing.packet, departs_at);
        }
    }

    /// Routes a pod's packet to its destination.
    pub(crate) fn send_from_pod(
        &mut self,
        pod: PodIndex,
        from: NodeId,
        to: NodeId,
        packet: Packet,
        departs_at: tally_model::Instant,
    ) {
        if to == NodeId::Control {
            let opened_by = self.member_streams.get(&pod).map(|stream| stream.opened_by);
            let arrival_event = |packet| match opened_by {
                Some(generation) => WorldEvent::Role(
                    generation,
                    RoleEvent::Scheduler(scheduler::Event::Packet { from, packet }),
                ),
                None => WorldEvent::Inward { from, packet },
            };
            self.transmit((from, Some(pod)), (to, None), departs_at, arrival_event, packet);
            return;
        }
        let sender_set = self.pods[pod.0 as usize].set_index;
        let set = if from.set() == to.set() {
            Some(sender_set)
        } else {
            // Only a lying pod talks with members of other sets.
            to.set().and_then(|set| self.set_index.get(&set).copied())
        };
        let Some(set) = set else { return };
        if let Some(to_pod) = self.set_pods[set].pod_of(to) {
            let arrival_event = |packet| WorldEvent::Packet {
                to: to_pod,
                from,
                packet,
            };
            self.transmit(
                (from, Some(pod)),
                (to, Some(to_pod)),
                departs_at,
                arrival_event,
                packet,
            );
        }
    }

    /// The control plane sends, if there is a stream.
    pub(crate) fn send_from_control(&mut self, to: NodeId, packet: Packet) {
        let Some(route) = self.control.routes.get(&to).filter(|route| route.up) else {
            return;
        };
        let pod = route.pod;
        if let Some(checker) = &mut self.checker {
            checker.on_send(self.now, None, (NodeId::Control, to), &packet);
        }
        let arrival_event = |packet| WorldEvent::Packet {
            to: pod,
            from: NodeId::Control,
            packet,
        };
        self.transmit(
            (NodeId::Control, None),
            (to, Some(pod)),
            self.now,
            arrival_event,
            packet,
        );
    }

    /// Carries a packet over a link. Each end is a node, with its pod unless it is the control plane.
    fn transmit(
        &mut self,
        (from, from_pod): (NodeId, Option<PodIndex>),
        (to, to_pod): (NodeId, Option<PodIndex>),
        departs_at: tally_model::Instant,
        arrival_event: impl Fn(Packet) -> WorldEvent,
        packet: Packet,
    ) {
        if self.network_faults.is_empty() {
            self.send_over_link(from, to, departs_at, &arrival_event, packet);
            return;
        }
        for fault_delay in self.fault_delays((from, from_pod), (to, to_pod), departs_at) {
            self.send_over_link(from, to, departs_at + fault_delay, &arrival_event, packet.clone());
        }
    }

    fn send_over_link(
        &mut self,
        from: NodeId,
        to: NodeId,
        departs_at: tally_model::Instant,
        arrival_event: &impl Fn(Packet) -> WorldEvent,
        packet: Packet,
    ) {
        self.work.packets += 1;
        if let Some(node) = self.held_links.holding_end(from, to) {
            self.held_links.hold(node, arrival_event(packet));
            return;
        }
        let Self { link, rng, .. } = self;
        let transit = link.transit(from, to, &mut || rand::Rng::next_u64(rng));
        match transit {
            Transit::Lost => self.count_coverage(Sometimes::PacketLost),
            Transit::Arrives(after) => {
                let conditions = &self.link.conditions;
                // The link does not say whether it held the packet back to reorder it, so the delay has to tell.
                if conditions.reorder > 0 && after >= conditions.delay + conditions.hold {
                    self.count_coverage(Sometimes::PacketHeld);
                }
                self.event_queue.push(departs_at + after, arrival_event(packet));
            }
            Transit::Twice(first, second) => {
                self.count_coverage(Sometimes::PacketTwice);
                self.event_queue
                    .push(departs_at + first, arrival_event(packet.clone()));
                self.event_queue.push(departs_at + second, arrival_event(packet));
            }
        }
    }

    /// Whether the link between the control plane and `node` works in both directions.
    fn is_reachable(&self, node: NodeId) -> bool {
        !self.link.is_cut(NodeId::Control, node) && !self.link.is_cut(node, NodeId::Control)
    }

    /// Notifies the transport where a node is, or that it is gone.
    pub(crate) fn set_route(&mut self, node: NodeId, address: Option<&str>) {
        let Some(pod) = address.and_then(PodIndex::from_address) else {
            self.control.routes.remove(&node);
            return;
        };
        self.control.last_route_serial += 1;
        let serial = self.control.last_route_serial;
        let route = Route {
            pod,
            up: false,
            serial,
            failed_dials: 0,
        };
        self.control.routes.insert(node, route);
        let at = self.now + self.costs.dial;
        self.event_queue
            .push(at, WorldEvent::Dial(self.control.generation, node, serial));
    }

    /// The route that an event refers to; none if the control plane has died or the route was replaced since.
    fn current_route(&mut self, generation: Generation, node: NodeId, serial: u64) -> Option<&mut Route> {
        if generation != self.control.generation || !self.control.up {
            return None;
        }
        let route = self.control.routes.get_mut(&node);
        route.filter(|route| route.serial == serial)
    }

    /// The control plane dials a node, and retries until it connects.
    pub(crate) fn dial(&mut self, generation: Generation, node: NodeId, serial: u64) {
        let reachable = self.is_reachable(node);
        let Some(route) = self.current_route(generation, node, serial) else {
            return;
        };
        let pod = route.pod;
        let is_listening = self.pods[pod.0 as usize].machine.is_some();
        let responds = is_listening && !self.pods[pod.0 as usize].paused && reachable;
        // Looked up again, because the route cannot stay borrowed while the pods are read.
        let Some(route) = self.current_route(generation, node, serial) else {
            return;
        };
        if responds {
            route.up = true;
            route.failed_dials = 0;
            if self.has_standbys {
                self.open_stream(pod, generation);
            }
            self.notify_control(RoleEvent::Scheduler(scheduler::Event::PeerUp(node)));
            return;
        }
        let backoff = REDIAL_MIN
            .saturating_mul(1 << route.failed_dials.min(10))
            .min(REDIAL_MAX);
        route.failed_dials += 1;
        // A pod that does not listen refuses at once; a paused or unreachable one lets the dial time out.
        let wait = if is_listening {
            DIAL_TIMEOUT
        } else {
            Duration::ZERO
        };
        let at = self.now + wait + backoff;
        self.event_queue
            .push(at, WorldEvent::Dial(generation, node, serial));
        self.notify_peer_lost(node);
    }

    /// The stream to a node breaks.
    pub(crate) fn on_stream_lost(&mut self, generation: Generation, node: NodeId, serial: u64) {
        let Some(route) = self.current_route(generation, node, serial) else {
            return;
        };
        route.up = false;
        self.event_queue
            .push(self.now + REDIAL_MIN, WorldEvent::Dial(generation, node, serial));
        self.notify_peer_lost(node);
    }

    fn notify_peer_lost(&mut self, node: NodeId) {
        self.notify_control(RoleEvent::Admin(admin::Event::PeerLost { node }));
        self.notify_control(RoleEvent::Scheduler(scheduler::Event::PeerLost(node)));
    }

    /// Sends an event to the current control plane.
    fn notify_control(&mut self, event: RoleEvent) {
        let generation = self.control.generation;
        self.event_queue
            .push(self.now, WorldEvent::Role(generation, event));
    }

    /// Streams to a pod that is gone break: those of the control plane, and those of the other members of its set.
    fn close_streams(&mut self, pod: PodIndex) {
        let (generation, at) = (self.control.generation, self.now + self.costs.hop);
        let PodState {
            node: gone_node,
            set_index: set,
            ..
        } = self.pods[pod.0 as usize];
        for to in self.set_pods[set].all() {
            if self.pods[to.0 as usize].machine.is_some() {
                self.event_queue
                    .push(at, WorldEvent::Hangup { to, of: gone_node });
            }
        }
        for (&node, route) in &self.control.routes {
            if route.pod == pod && route.up {
                self.event_queue
                    .push(at, WorldEvent::Lost(generation, node, route.serial));
            }
        }
    }

    pub(crate) fn send_probe(&mut self, node: NodeId, incarnation: u32, address: &str, timeout: Duration) {
        let probe = Probe {
            node,
            incarnation,
            pod: PodIndex::from_address(address),
            until: self.now + timeout,
        };
        let at = self.now + self.costs.hop;
        self.event_queue
            .push(at, WorldEvent::Probe(self.control.generation, probe));
    }

    /// A health probe reaches its pod, or fails.
    pub(crate) fn on_probe(&mut self, generation: Generation, probe: Probe) {
        let Probe {
            node,
            incarnation,
            pod,
            until,
        } = probe;
        let round_trip = self.round_trip_fault_delay(node, pod);
        // An answer that a fault delays beyond the timeout counts as lost.
        let fault_delay = round_trip.filter(|delay| delay.is_zero() || self.now + *delay < until);
        let pod = pod.and_then(|pod| self.pods.get(pod.0 as usize));
        let is_listening = pod.is_some_and(|pod| pod.machine.is_some());
        let is_silent = pod.is_some_and(|pod| pod.paused) || !self.is_reachable(node);
        let answer_delay = if is_silent { None } else { fault_delay };
        let (at, event) = match answer_delay {
            None => (until, admin::Event::Silent { node, incarnation }),
            Some(fault_delay) => {
                let answer = admin::Event::Probed {
                    node,
                    incarnation,
                    ok: is_listening,
                };
                (self.now + fault_delay + self.costs.hop, answer)
            }
        };
        self.event_queue
            .push(at, WorldEvent::Role(generation, RoleEvent::Admin(event)));
    }

    pub(crate) fn send_describe(&mut self, node: NodeId, incarnation: u32, address: String) {
        let describe = Describe {
            node,
            incarnation,
            address,
            attempt: 1,
        };
        let at = self.now + self.costs.hop;
        self.event_queue
            .push(at, WorldEvent::Describe(self.control.generation, describe));
    }

    /// An identity query reaches its pod, or fails.
    pub(crate) fn on_describe(&mut self, generation: Generation, mut describe: Describe) {
        let pod = PodIndex::from_address(&describe.address).and_then(|pod| self.pods.get(pod.0 as usize));
        let is_listening = pod.is_some_and(|pod| pod.machine.is_some());
        let responds = is_listening && pod.is_some_and(|pod| !pod.paused) && self.is_reachable(describe.node);
        let key = pod.map_or_default(|pod| pod.public_key.clone());
        if !responds && describe.attempt < DESCRIBE_ATTEMPTS {
            describe.attempt += 1;
            let wait = if is_listening {
                DESCRIBE_TIMEOUT
            } else {
                self.costs.hop
            };
            let at = self.now + wait + DESCRIBE_BACKOFF;
            self.event_queue
                .push(at, WorldEvent::Describe(generation, describe));
            return;
        }
        let event = fleet::Event::Described {
            node: describe.node,
            incarnation: describe.incarnation,
            address: describe.address,
            result: if responds { Ok(key) } else { Err(()) },
        };
        let at = self.now + self.costs.hop;
        self.event_queue
            .push(at, WorldEvent::Role(generation, RoleEvent::Fleet(event)));
    }

    /// A pod listens now.
    pub(crate) fn on_pod_running(&mut self, index: PodIndex) {
        let state = &mut self.pods[index.0 as usize];
        let (node, incarnation) = (state.node, state.incarnation);
        if !state.alive {
            return;
        }
        if state.paused {
            state.held_events.push(WorldEvent::PodRuns(index));
            return;
        }

        let seed = self.key_seed();
        let keys = match self.config.suite {
            Suite::Simulation => Ok(Keys::simulated(seed)),
            Suite::Modern | Suite::Report => Keys::generate(self.config.suite, seed),
        };
        let created = keys.map_err(|error| error.to_string()).and_then(|keys| {
            let public_key = keys.public_key().to_string();
            PodMachine::new(&self.config, self.cluster_id, node, incarnation, keys.clone())
                .map(|machine| (machine, public_key, keys))
                .map_err(|error| error.to_string())
        });

        match created {
            Ok((machine, public_key, keys)) => {
                let state = &mut self.pods[index.0 as usize];
                state.clock_offset = self.wall_offset;
                state.machine = Some(machine);
                state.keys = Some(keys);
                state.public_key = public_key;

                self.cluster.mark_running(index);
                self.release_start_slot(index);
                if self.now + self.wall_offset < self.control.last_wall_time() {
                    self.count_coverage(Sometimes::SetBack);
                }

                self.observe(Observation::new(self.now, Step::RoleStarted).with_node(node));
                self.schedule_pod_notification();
                self.arm_pod(index);
            }
            Err(problem) => {
                // Only the first error is kept.
                self.internal_error.get_or_insert(format!("{node}: {problem}"));
            }
        }
    }

    /// Ends a pod, for whatever reason.
    pub(crate) fn end_pod(&mut self, index: PodIndex) {
        let was_alive = self.cluster.mark_gone(index);
        if !was_alive {
            return;
        }
        let now = self.now;
        self.network_faults.remove(&index);
        self.remove_pod_threads(index);
        let state = &mut self.pods[index.0 as usize];
        state.machine = None;
        state.stop_lying();
        state.alive = false;
        state.held_events.clear();
        state.paused = false;
        let seconds = now.since(state.created_at).as_secs_f64();
        self.usage.pod_seconds += seconds;
        if let Some(set) = state.represented_set(&self.config) {
            self.usage.set_seconds[set.layer] += seconds;
        }
        if let Some(checker) = &mut self.checker {
            checker.on_pod_gone(index);
        }
        self.close_streams(index);
        self.schedule_pod_notification();
    }
}
