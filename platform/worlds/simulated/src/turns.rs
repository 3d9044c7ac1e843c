//! Passes events and deadlines to the state machines, and schedules their commands.
//!
//! The machines are the roles of the control plane and the pods. Each gets a wake-up for its deadline. Wake-ups are
//! never cancelled. Instead, each machine keeps the time of its current wake-up, and any other is ignored as stale.

use tally_model::{NodeId, Observation, Step};
use tally_substrate::PodIndex;

use crate::control::RoleCommand;
use crate::pods::{PodCommand, PodEvent, PodMachine};
use crate::state::{Job, Thread};
use crate::world::World;
use crate::world_event::{Role, RoleEvent, WakeTarget, WorldEvent};

impl World {
    /// Hands an event to a role, now or as soon as the role gets a CPU.
    pub(crate) fn send_to_role(&mut self, event: RoleEvent) {
        if self.host.is_some() {
            self.submit_job(Thread::Role(event.role()), Job::RoleEvent(event));
        } else {
            self.on_role_event(event);
        }
    }

    pub(crate) fn on_role_event(&mut self, event: RoleEvent) {
        let role = event.role();
        let mut commands = std::mem::take(&mut self.role_commands);
        self.work.turns += 1;
        self.control.handle(self.now, event, &mut commands);
        self.execute_role_commands(role, &mut commands);
        self.role_commands = commands;
    }

    pub(crate) fn on_wake(&mut self, target: WakeTarget) {
        let now = self.now;
        match target {
            WakeTarget::Role(role) => {
                if self.control.wake_times[role as usize] != Some(now) {
                    return;
                }
                if self.host.is_some() {
                    self.submit_job(Thread::Role(role), Job::Wake(role));
                } else {
                    self.wake_role(role);
                }
            }
            WakeTarget::Queue(queue) => {
                if self.receivers.take_due_wake(queue, now) {
                    self.on_queue_deadline(queue);
                }
            }
            WakeTarget::Pod(pod) => {
                if self.pods[pod.0 as usize].wake_at != Some(now) {
                    return;
                }
                if self.host.is_some() {
                    self.submit_job(Thread::Pod(pod), Job::PodEvent(pod, PodEvent::Wake));
                } else {
                    self.wake_pod(pod);
                }
            }
            WakeTarget::Cpus => self.on_cpu_deadline(),
        }
    }

    /// Wakes a role if its deadline has not moved. Until then its wake-up counts as scheduled, so that it is
    /// woken once.
    pub(crate) fn wake_role(&mut self, role: Role) {
        let now = self.now;
        self.control.wake_times[role as usize] = None;
        if !self.control.up || self.control.paused {
            return;
        }
        if self.control.deadline(role).is_some_and(|at| at <= now) {
            self.record_wake(WakeTarget::Role(role));
            let mut commands = std::mem::take(&mut self.role_commands);
            self.control.wake(now, role, &mut commands);
            self.execute_role_commands(role, &mut commands);
            self.role_commands = commands;
        } else {
            self.arm_role(role);
        }
    }

    /// Wakes a pod if its deadline has not moved.
    pub(crate) fn wake_pod(&mut self, pod: PodIndex) {
        let now = self.now;
        let state = &mut self.pods[pod.0 as usize];
        state.wake_at = None;
        if state.paused {
            return;
        }
        if state.deadline().is_some_and(|at| at <= now) {
            self.record_wake(WakeTarget::Pod(pod));
            self.on_pod_event(pod, PodEvent::Wake);
        } else {
            self.arm_pod(pod);
        }
    }

    /// Counts and traces a wake-up that takes place.
    pub(crate) fn record_wake(&mut self, target: WakeTarget) {
        self.work.events += 1;
        // For a pod, `turns` is counted in `step_machine`.
        if matches!(target, WakeTarget::Role(_)) {
            self.work.turns += 1;
        }
        self.trace.record_event(self.now, &WorldEvent::Wake(target));
    }

    /// Carries out a role's commands, and schedules its next wake-up.
    pub(crate) fn execute_role_commands(&mut self, role: Role, commands: &mut Vec<RoleCommand>) {
        for command in commands.drain(..) {
            match command {
                RoleCommand::Port(command) => self.schedule_port_command(role, command),
                RoleCommand::Observe(observation) => self.observe(observation),
                RoleCommand::Respond(call, response) => {
                    // A call whose connection has broken gets no response.
                    if self.control.request_by_call.remove(&call).is_some() {
                        let at = self.now + self.costs.client_hop;
                        self.event_queue.push(at, WorldEvent::Reply(call, response));
                    }
                }
                RoleCommand::Publish(answer) => {
                    let event = crate::world_event::ClientEvent::Answer(answer);
                    self.event_queue
                        .push(self.now + self.costs.client_hop, WorldEvent::Client(event));
                }
                RoleCommand::Route(node, address) => self.set_route(node, address.as_deref()),
                RoleCommand::Send(to, packet) => self.send_from_control(to, packet),
                RoleCommand::Enqueued(layer, count) => {
                    let event = tally_roles::autoscaler::Event::Enqueued { layer, count };
                    self.post_role_event(RoleEvent::Autoscaler(event));
                }
                RoleCommand::Depth(layer, depth) => self.layer_depths[layer] = depth,
                RoleCommand::Probe {
                    node,
                    incarnation,
                    address,
                    timeout,
                } => {
                    self.send_probe(node, incarnation, &address, timeout);
                }
                RoleCommand::Describe {
                    node,
                    incarnation,
                    address,
                } => {
                    self.send_describe(node, incarnation, address);
                }
                RoleCommand::Ignored => {}
            }
        }
        self.arm_role(role);
    }

    /// Queues an in-process event for a role.
    pub(crate) fn post_role_event(&mut self, event: RoleEvent) {
        self.event_queue
            .push(self.now, WorldEvent::Role(self.control.generation, event));
    }

    /// Schedules a wake-up at the role's deadline, unless one is due by then already.
    pub(crate) fn arm_role(&mut self, role: Role) {
        let Some(at) = self.control.deadline(role) else {
            return;
        };
        let at = at.max(self.now);
        let armed = &mut self.control.wake_times[role as usize];
        if armed.is_none_or(|armed| at < armed) {
            *armed = Some(at);
            self.event_queue
                .push(at, WorldEvent::Wake(WakeTarget::Role(role)));
        }
    }

    /// Schedules all wake-ups of the control plane again, after a pause or a jump of its clock.
    pub(crate) fn rearm_control(&mut self) {
        self.control.wake_times = Default::default();
        for role in Role::ALL {
            self.arm_role(role);
        }
        for queue in tally_model::QueueName::ALL {
            self.on_queue_deadline(queue);
        }
    }

    pub(crate) fn arm_pod(&mut self, pod: PodIndex) {
        let state = &mut self.pods[pod.0 as usize];
        let Some(at) = state.deadline() else {
            return;
        };
        let at = at.max(self.now);
        if state.wake_at.is_none_or(|armed| at < armed) {
            state.wake_at = Some(at);
            self.event_queue.push(at, WorldEvent::Wake(WakeTarget::Pod(pod)));
        }
    }

    /// Passes an event to a pod's machine, now or as soon as that gets a CPU.
    pub(crate) fn send_to_pod(&mut self, pod: PodIndex, event: PodEvent) {
        if self.host.is_some() {
            self.submit_job(Thread::Pod(pod), Job::PodEvent(pod, event));
        } else {
            self.on_pod_event(pod, event);
        }
    }

    /// Handles an event in a pod. The resulting messages depart once its CPU has finished the signatures.
    pub(crate) fn on_pod_event(&mut self, pod: PodIndex, event: PodEvent) {
        let state = &mut self.pods[pod.0 as usize];
        if state.paused {
            if let Some(held) = deferred_event(pod, event) {
                state.held_events.push(held);
            }
            return;
        }
        if state.byzantine.is_some() {
            self.step_byzantine_pod(pod, event);
            return;
        }
        // The machine is taken out for its step, which borrows the whole world.
        let Some(mut machine) = state.machine.take() else {
            return;
        };
        self.step_machine(pod, &mut machine, event, false);
        self.pods[pod.0 as usize].machine = Some(machine);
        self.arm_pod(pod);
    }

    /// Steps a Byzantine pod. It may run as twins.
    pub(crate) fn step_byzantine_pod(&mut self, pod: PodIndex, mut event: PodEvent) {
        let (original_receives, twin_receives) = match &event {
            PodEvent::Packet(from, _) => self.twin_recipients(pod, *from),
            PodEvent::SpinDone(_) | PodEvent::PeerLost(_) | PodEvent::Corrupt(_) | PodEvent::Wake => {
                (true, true)
            }
        };
        let twin_event = twin_receives.then(|| event.duplicate());
        let state = &mut self.pods[pod.0 as usize];
        let machine = state.machine.take();
        let mut twin = state.byzantine.as_mut().and_then(|liar| liar.twin.take());
        let Some(mut machine) = machine else {
            return;
        };
        if let PodEvent::Packet(_, packet) = &mut event {
            self.tamper(pod, packet);
        }
        if original_receives {
            self.step_machine(pod, &mut machine, event, false);
        }
        if let (Some(twin), Some(event)) = (&mut twin, twin_event) {
            self.step_machine(pod, twin, event, true);
        }
        let state = &mut self.pods[pod.0 as usize];
        state.machine = Some(machine);
        if let Some(liar) = &mut state.byzantine {
            liar.twin = twin;
        }
        self.arm_pod(pod);
    }

    /// Steps one state machine of a pod, and charges it CPU time for the signatures that it made and checked.
    pub(crate) fn step_machine(
        &mut self,
        pod: PodIndex,
        machine: &mut PodMachine,
        event: PodEvent,
        from_twin: bool,
    ) {
        let now = self.now;
        let state = &mut self.pods[pod.0 as usize];
        self.work.turns += 1;
        let before = machine.signature_counts();
        let mut commands = std::mem::take(&mut self.pod_commands);
        machine.step(
            now + state.clock_offset,
            event,
            &mut self.pod_buffer,
            &mut commands,
        );
        let after = machine.signature_counts();
        let signature_time = self.costs.sign * (after.signed - before.signed) as u32
            + self.costs.verify * (after.verified - before.verified) as u32;
        // On a shared host the signatures compete for the CPUs. Otherwise each pod has a CPU of its own.
        if self.host.is_some() && !signature_time.is_zero() {
            self.submit_signing_job(pod, signature_time, commands, from_twin);
            return;
        }
        state.busy_until = state.busy_until.max(now) + signature_time;
        let departs_at = state.busy_until;
        self.execute_pod_commands(pod, &mut commands, departs_at, from_twin);
        self.pod_commands = commands;
    }

    /// Executes a pod's commands; its messages are sent at `departs_at`.
    pub(crate) fn execute_pod_commands(
        &mut self,
        pod: PodIndex,
        commands: &mut Vec<PodCommand>,
        departs_at: tally_model::Instant,
        from_twin: bool,
    ) {
        let from = self.pods[pod.0 as usize].node;
        for command in commands.drain(..) {
            match command {
                PodCommand::Send(to, packet) => {
                    self.emit_packet(pod, from, to, packet, departs_at, from_twin);
                }
                PodCommand::Observe(observation) => self.observe(observation),
                PodCommand::Spin(task, duration) => {
                    self.set_spinning(pod, true);
                    self.event_queue
                        .push(self.now + duration, WorldEvent::SpinDone(pod, task));
                }
            }
        }
    }

    pub(crate) fn start_control(&mut self) {
        let started = Observation::new(self.now, Step::RoleStarted).with_node(NodeId::Control);
        self.observe(started);
        if self.has_standbys {
            self.control.gateway.enable_peers();
        }
        let mut commands = std::mem::take(&mut self.role_commands);
        self.control.start(self.now, self.shares_database, &mut commands);
        self.execute_role_commands(Role::Scheduler, &mut commands);
        self.role_commands = commands;
        for role in Role::ALL {
            self.arm_role(role);
        }
    }
}

/// Keeps an event for a paused pod. Its deadlines are checked anyway when it resumes.
fn deferred_event(pod: PodIndex, event: PodEvent) -> Option<WorldEvent> {
    match event {
        PodEvent::Packet(from, packet) => Some(WorldEvent::Packet {
            to: pod,
            from,
            packet,
        }),
        PodEvent::SpinDone(task) => Some(WorldEvent::SpinDone(pod, task)),
        PodEvent::PeerLost(of) => Some(WorldEvent::Hangup { to: pod, of }),
        // Only running processes handle signals.
        PodEvent::Corrupt(_) | PodEvent::Wake => None,
    }
}
