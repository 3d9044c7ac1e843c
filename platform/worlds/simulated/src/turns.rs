//! Passes events and deadlines to the state machines, and schedules their commands.

use tally_model::{NodeId, Observation, Step};
use tally_substrate::PodIndex;

use crate::control::RoleRequest;
use crate::pods::{PodEvent, PodMachine, PodRequest};
use crate::state::{Job, Thread};
use crate::world::World;
use crate::world_event::{Role, RoleEvent, Station, WorldEvent};

impl World {
    /// Hands an event to a role, now or as soon as the role gets a CPU.
    pub(crate) fn tell(&mut self, event: RoleEvent) {
        if self.shared.is_some() {
            self.compute(Thread::Role(event.role()), Job::Tell(event));
        } else {
            self.on_role_event(event);
        }
    }

    pub(crate) fn on_role_event(&mut self, event: RoleEvent) {
        let role = event.role();
        let mut wishes = std::mem::take(&mut self.wishes);
        self.work.turns += 1;
        self.control.handle(self.now, event, &mut wishes);
        self.obey(role, &mut wishes);
        self.wishes = wishes;
    }

    pub(crate) fn woken(&mut self, station: Station) {
        let now = self.now;
        match station {
            Station::Role(role) => {
                if self.control.armed[role as usize] != Some(now) {
                    return;
                }
                if self.shared.is_some() {
                    self.compute(Thread::Role(role), Job::Wake(role));
                } else {
                    self.wake_role(role);
                }
            }
            Station::Queue(queue) => {
                if self.receivers.disarm(queue, now) {
                    self.queue_due(queue);
                }
            }
            Station::Pod(pod) => {
                if self.pods[pod.0 as usize].armed != Some(now) {
                    return;
                }
                if self.shared.is_some() {
                    self.compute(Thread::Pod(pod), Job::Turn(pod, PodEvent::Wake));
                } else {
                    self.wake_pod(pod);
                }
            }
            Station::Cpus => self.computed(),
        }
    }

    /// Wakes a role if its deadline has not moved. Until then it counts as armed, so that it is woken once.
    pub(crate) fn wake_role(&mut self, role: Role) {
        let now = self.now;
        self.control.armed[role as usize] = None;
        if !self.control.up || self.control.paused {
            return;
        }
        if self.control.deadline(role).is_some_and(|at| at <= now) {
            self.count(Station::Role(role));
            let mut wishes = std::mem::take(&mut self.wishes);
            self.control.wake(now, role, &mut wishes);
            self.obey(role, &mut wishes);
            self.wishes = wishes;
        } else {
            self.arm_role(role);
        }
    }

    /// Wakes a pod if its deadline has not moved.
    pub(crate) fn wake_pod(&mut self, pod: PodIndex) {
        let now = self.now;
        let life = &mut self.pods[pod.0 as usize];
        life.armed = None;
        if life.paused {
            return;
        }
        if life.deadline().is_some_and(|at| at <= now) {
            self.count(Station::Pod(pod));
            self.turned(pod, PodEvent::Wake);
        } else {
            self.arm_pod(pod);
        }
    }

    /// Counts and traces a wake-up that takes place.
    pub(crate) fn count(&mut self, station: Station) {
        self.work.events += 1;
        if matches!(station, Station::Role(_)) {
            self.work.turns += 1;
        }
        self.trace.event(self.now, &WorldEvent::Wake(station));
    }

    /// Carries out a role's commands, and schedules its next wake-up.
    pub(crate) fn obey(&mut self, role: Role, wishes: &mut Vec<RoleRequest>) {
        for wish in wishes.drain(..) {
            match wish {
                RoleRequest::Port(command) => self.ask(role, command),
                RoleRequest::Observe(observation) => self.observe(observation),
                RoleRequest::Respond(call, response) => {
                    if self.control.calls.remove(&call).is_some() {
                        let at = self.now + self.costs.client_hop;
                        self.agenda.push(at, WorldEvent::Reply(call, response));
                    }
                }
                RoleRequest::Publish(answer) => {
                    let event = crate::world_event::ClientEvent::Answer(answer);
                    self.agenda
                        .push(self.now + self.costs.client_hop, WorldEvent::Client(event));
                }
                RoleRequest::Route(node, address) => self.route(node, address.as_deref()),
                RoleRequest::Send(to, packet) => self.send_outward(to, packet),
                RoleRequest::Enqueued(operation, count) => {
                    let event = tally_roles::autoscaler::Event::Enqueued { operation, count };
                    self.note(RoleEvent::Autoscaler(event));
                }
                RoleRequest::Probe(node, incarnation, address, timeout) => {
                    self.ask_health(node, incarnation, &address, timeout);
                }
                RoleRequest::Describe(node, incarnation, address) => {
                    self.ask_identity(node, incarnation, address);
                }
                RoleRequest::Nothing => {}
            }
        }
        self.arm_role(role);
    }

    /// An event for a role, within the process.
    pub(crate) fn note(&mut self, event: RoleEvent) {
        self.agenda
            .push(self.now, WorldEvent::Role(self.control.life, event));
    }

    pub(crate) fn arm_role(&mut self, role: Role) {
        let Some(at) = self.control.deadline(role) else {
            return;
        };
        let at = at.max(self.now);
        let armed = &mut self.control.armed[role as usize];
        if armed.is_none_or(|armed| at < armed) {
            *armed = Some(at);
            self.agenda.push(at, WorldEvent::Wake(Station::Role(role)));
        }
    }

    /// Schedules the roles' wake-ups again after a time without any.
    pub(crate) fn rearm_control(&mut self) {
        self.control.armed = Default::default();
        for role in Role::ALL {
            self.arm_role(role);
        }
        for queue in tally_model::QueueName::ALL {
            self.queue_due(queue);
        }
    }

    pub(crate) fn arm_pod(&mut self, pod: PodIndex) {
        let life = &mut self.pods[pod.0 as usize];
        let Some(at) = life.deadline() else {
            return;
        };
        let at = at.max(self.now);
        if life.armed.is_none_or(|armed| at < armed) {
            life.armed = Some(at);
            self.agenda.push(at, WorldEvent::Wake(Station::Pod(pod)));
        }
    }

    /// Passes an event to a pod's machine, now or as soon as that gets a CPU.
    pub(crate) fn turn(&mut self, pod: PodIndex, event: PodEvent) {
        if self.shared.is_some() {
            self.compute(Thread::Pod(pod), Job::Turn(pod, event));
        } else {
            self.turned(pod, event);
        }
    }

    /// The messages of the machine leave when its CPU is done with the signatures.
    pub(crate) fn turned(&mut self, pod: PodIndex, event: PodEvent) {
        let life = &mut self.pods[pod.0 as usize];
        if life.paused {
            if let Some(held) = hold(pod, event) {
                life.held.push(held);
            }
            return;
        }
        if life.liar.is_some() {
            self.turn_of_liar(pod, event);
            return;
        }
        let Some(mut tenant) = life.tenant.take() else {
            return;
        };
        self.turn_of(pod, &mut tenant, event, false);
        self.pods[pod.0 as usize].tenant = Some(tenant);
        self.arm_pod(pod);
    }

    /// A lying pod may be two machines.
    pub(crate) fn turn_of_liar(&mut self, pod: PodIndex, event: PodEvent) {
        let (first, second) = match &event {
            PodEvent::Packet(from, _) => self.is_for_twin(pod, *from),
            PodEvent::SpinDone(_) | PodEvent::PeerLost(_) | PodEvent::Corrupt(_) | PodEvent::Wake => {
                (true, true)
            }
        };
        let mut again = second.then(|| event.again());
        let life = &mut self.pods[pod.0 as usize];
        let (tenant, twin) = (
            life.tenant.take(),
            life.liar.as_mut().and_then(|liar| liar.twin.take()),
        );
        let Some(mut tenant) = tenant else {
            return;
        };
        let mut event = event;
        if let PodEvent::Packet(_, packet) = &mut event {
            self.tamper(pod, packet);
        }
        if first {
            self.turn_of(pod, &mut tenant, event, false);
        }
        let twin = twin.map(|mut twin| {
            if let Some(event) = again.take() {
                self.turn_of(pod, &mut twin, event, true);
            }
            twin
        });
        let life = &mut self.pods[pod.0 as usize];
        life.tenant = Some(tenant);
        if let Some(liar) = &mut life.liar {
            liar.twin = twin;
        }
        self.arm_pod(pod);
    }

    pub(crate) fn turn_of(&mut self, pod: PodIndex, tenant: &mut PodMachine, event: PodEvent, of_twin: bool) {
        let now = self.now;
        let life = &mut self.pods[pod.0 as usize];
        self.work.turns += 1;
        let before = tenant.effort();
        let mut wishes = std::mem::take(&mut self.pod_wishes);
        tenant.turn(now + life.ahead, event, &mut self.pod_out, &mut wishes);
        let after = tenant.effort();
        let spent = self.costs.sign * (after.signed - before.signed) as u32
            + self.costs.verify * (after.verified - before.verified) as u32;
        if self.shared.is_some() && !spent.is_zero() {
            self.sign(pod, spent, wishes, of_twin);
            return;
        }
        life.busy = life.busy.max(now) + spent;
        let leaves = life.busy;
        self.grant(pod, &mut wishes, leaves, of_twin);
        self.pod_wishes = wishes;
    }

    /// Carries out a pod's commands; its messages leave at `leaves`.
    pub(crate) fn grant(
        &mut self,
        pod: PodIndex,
        wishes: &mut Vec<PodRequest>,
        leaves: tally_model::Instant,
        of_twin: bool,
    ) {
        let from = self.pods[pod.0 as usize].node;
        for wish in wishes.drain(..) {
            match wish {
                PodRequest::Send(to, packet) => self.say(pod, from, to, packet, leaves, of_twin),
                PodRequest::Observe(observation) => self.observe(observation),
                PodRequest::Spin(task, duration) => {
                    self.spins(pod, true);
                    self.agenda
                        .push(self.now + duration, WorldEvent::SpinDone(pod, task));
                }
            }
        }
    }

    pub(crate) fn begin_control(&mut self) {
        let started = Observation::new(self.now, Step::RoleStarted).with_node(NodeId::Control);
        self.observe(started);
        let mut wishes = std::mem::take(&mut self.wishes);
        self.control.start(self.now, self.joint, &mut wishes);
        self.obey(Role::Scheduler, &mut wishes);
        self.wishes = wishes;
        for role in Role::ALL {
            self.arm_role(role);
        }
    }
}

/// Keeps an event for a paused pod. Its deadlines are checked anyway when it resumes.
fn hold(pod: PodIndex, event: PodEvent) -> Option<WorldEvent> {
    match event {
        PodEvent::Packet(from, packet) => Some(WorldEvent::Packet {
            to: pod,
            from,
            packet,
        }),
        PodEvent::SpinDone(task) => Some(WorldEvent::SpinDone(pod, task)),
        PodEvent::PeerLost(of) => Some(WorldEvent::Hangup { to: pod, of }),
        // Signals are for processes that run.
        PodEvent::Corrupt(_) | PodEvent::Wake => None,
    }
}
