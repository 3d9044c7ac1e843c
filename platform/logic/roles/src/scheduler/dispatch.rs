//! Assigns tasks to workers, verifies their answers, and sends tasks elsewhere if needed.
//!
//! Branches on `mutant::is` are planted bugs, which test the simulation's checks.

use std::collections::BTreeSet;
use std::time::Duration;

use tally_consensus::mutant::{self, Mutant};
use tally_model::{
    CertifiedTask, FaultEvent, FaultType, Instant, Layer, NodeId, Observation, Operation, Precondition,
    QueueName, SetId, Step, TaskId, TaskMessage,
};

use super::flight::Placement;
use super::room::{Cost, Route};
use super::{Command, Scheduler, hex};
use crate::packet::{Packet, TaskDone};
use crate::port::PortCommand;
use crate::worker::service_time;

impl Scheduler {
    /// Dispatches in every layer.
    pub(super) fn dispatch_all(&mut self, now: Instant, out: &mut Vec<Command>) {
        for layer in self.layers.clone() {
            self.dispatch(now, layer, out);
        }
    }

    /// Gives the waiting tasks of a layer to its least loaded sets, while they have room.
    pub(super) fn dispatch(&mut self, now: Instant, layer: Layer, out: &mut Vec<Command>) {
        if self.recovery.is_paused(now) {
            return;
        }

        while let Some((task, placement)) = self.next_placement(now, layer) {
            let Some(waiting) = self.tasks.take_waiting(task) else {
                return;
            };
            if !self.requests.needs(task) {
                waiting
                    .receipts
                    .delete(QueueName::Layer(waiting.message.job.operation.into()), out);
                continue;
            }

            self.send_task(now, placement, &waiting.message, out);
            let extension = self.timeout_extension(&waiting.message);
            let timeout = self.config.timing_of(layer).task_timeout;
            self.tasks.assign(waiting, placement, now, timeout, extension);
            self.schedule_queries(now);
        }

        // No event marks the end of a quarantine, so a timer has to try again.
        if self.tasks.waiting_count(layer) > 0 && self.sets.any_quarantined(now, layer) {
            self.retry_later(now);
        }
    }

    fn send_task(&mut self, now: Instant, placement: Placement, task: &TaskMessage, out: &mut Vec<Command>) {
        let set = placement.set;
        let is_ordered = placement.route == Route::Normal && !self.is_direct();
        self.sets.mark_route(set, placement.route);
        if !is_ordered {
            self.ask_replicas(set, task, out);
        }
        if is_ordered || (placement.route == Route::Fallback && self.sets.should_prompt_worker(now, set)) {
            out.push(Command::Send {
                to: NodeId::Worker(set),
                packet: Packet::Assign(task.clone()),
            });
        }
    }

    /// The task whose turn it is among those for which a set has room.
    fn next_placement(&self, now: Instant, layer: Layer) -> Option<(TaskId, Placement)> {
        self.tasks.next_in_turn(layer).find_map(|(class, task)| {
            let cost = self.call_durations.cost(&self.config, class);
            if matches!(cost, Cost::Call(_)) && !self.requests.has_room_for_responses() {
                return None;
            }
            let placement = self.sets.least_loaded(now, layer, &self.tasks, class, cost)?;
            Some((task, placement))
        })
    }

    /// What is added to `task_timeout`: the service time of a whole expression or of a synthetic function. Those can take
    /// longer than any operator, and would otherwise be computed again and again elsewhere.
    fn timeout_extension(&self, task: &TaskMessage) -> Duration {
        if task.job.expression.is_none() && task.job.operation != Operation::Call {
            return Duration::ZERO;
        }
        service_time(&self.config, &task.job, task.work_key).unwrap_or_default()
    }

    pub(super) fn on_task_done(
        &mut self,
        now: Instant,
        from: NodeId,
        done: TaskDone,
        out: &mut Vec<Command>,
    ) {
        let task = done.job.task;
        let Some(set) = from.set() else { return };

        if let Err(error) = self.sets.verify(set, &done) {
            // After a lost quorum a correct worker stays in its epoch until the set is founded again, and then answers anew.
            if self
                .sets
                .record(set)
                .is_some_and(|record| record.founded.is_none())
            {
                return;
            }
            out.push(Command::Observe(
                Observation::new(now, Step::CertificateRefused)
                    .with_node(from)
                    .with_request(task.request)
                    .with_note(error),
            ));
            self.blame(now, set, "its answer does not hold", out);
            self.reroute(now, task, set, out);
            return;
        }
        if self.tasks.has_different_job(&done.job) && !mutant::is(Mutant::OtherJob) {
            // The worker may have asked its replicas for another job, and they certify whatever they are asked.
            self.blame(now, set, "it answered another job than it was given", out);
            self.reroute(now, task, set, out);
            return;
        }

        if done.lacks_its_response() {
            self.blame(now, set, "its response is not the certified one", out);
            self.reroute(now, task, set, out);
            return;
        }

        self.accept_result(now, set, Route::Normal, done, out);
    }

    /// Takes a verified answer as the outcome of its task.
    pub(super) fn accept_result(
        &mut self,
        now: Instant,
        set: SetId,
        route: Route,
        done: TaskDone,
        out: &mut Vec<Command>,
    ) {
        let task = done.job.task;
        self.silence.reset(set);
        self.sets.stop_avoiding(set);

        // A late answer, after the task went elsewhere, is as good as any other certified one.
        let Some(answered) = self.tasks.complete(task) else {
            return;
        };
        self.count_answered_task(now, &done, &answered);
        answered
            .receipts
            .delete(QueueName::Layer(done.job.operation.into()), out);
        if self.sets.mark_answered(set) {
            out.push(Command::Observe(
                Observation::new(now, Step::FirstAnswer).with_set(set),
            ));
        }
        let fallback = route == Route::Fallback;
        if fallback && self.sets.mark_unordered(set) {
            out.push(Command::Observe(
                Observation::new(now, Step::FallbackUsed).with_set(set),
            ));
        }

        let certified = CertifiedTask {
            job: done.job,
            outcome: done.outcome,
            set,
            certificate: done.certificate.map(|bytes| hex(&bytes)),
            fallback,
            ready: answered.ready,
            dispatched: answered.dispatched,
            done: now,
        };
        self.requests.fold_result(task, certified, done.output);

        // In the report's mode, dependent tasks wait for the next poll, but a finished request is answered at once.
        if !self.uses_report_dispatch() || self.requests.is_complete(task.request) {
            self.advance_request(now, task.request, out);
        }
        self.on_capacity_freed(now, set, out);
    }

    /// Reports the worker of a set as Byzantine. A correct worker verifies each result before it passes it on.
    fn blame(&mut self, now: Instant, set: SetId, reason: &str, out: &mut Vec<Command>) {
        if let Some(incarnation) = self.sets.blame(now, set) {
            let event = FaultEvent {
                kind: FaultType::Worker,
                node: NodeId::Worker(set),
                incarnation,
                source: format!("scheduler: {reason}"),
                noticed: now,
            };
            self.raise_fault(&event, now, out);
        }
    }

    /// Called when a set has room again: dispatches, and reports the set if it has drained.
    pub(super) fn on_capacity_freed(&mut self, now: Instant, set: SetId, out: &mut Vec<Command>) {
        self.dispatch(now, set.layer, out);
        self.report_if_drained(set, out);
    }

    /// Tells the fleet, once, that a draining set has no tasks left and can be deleted.
    pub(super) fn report_if_drained(&mut self, set: SetId, out: &mut Vec<Command>) {
        if self.tasks.in_flight_at(set) == 0 && self.sets.mark_drained(set) {
            let token = self.new_token();
            out.push(Command::Port(PortCommand::Put {
                token,
                key: format!("drained/{set}"),
                value: "{}".into(),
                when: Precondition::Any,
            }));
        }
    }

    /// Sends a task that one set could not answer to another.
    pub(super) fn reroute(&mut self, now: Instant, task: TaskId, set: SetId, out: &mut Vec<Command>) {
        if self.tasks.requeue(task, set) {
            // If the answer is not needed any more, there is room for another task.
            self.on_capacity_freed(now, set, out);
        }
    }

    /// The route by which a node gets tasks from the scheduler; none if it gets them only from its worker.
    pub(super) fn route_to(&self, node: NodeId) -> Option<Route> {
        match node {
            NodeId::Worker(_) => Some(Route::Normal),
            NodeId::Replica(..) if self.is_direct() => Some(Route::Normal),
            NodeId::Replica(..) if self.config.falls_back() => Some(Route::Fallback),
            NodeId::Replica(..) | NodeId::Control => None,
        }
    }

    /// The set of a node that may get tasks from the scheduler.
    pub(super) fn set_served_by(&self, node: NodeId) -> Option<SetId> {
        self.route_to(node).and(node.set())
    }

    /// Whether a task is in flight by the route that leads to `node`.
    pub(super) fn is_routed_to(&self, node: NodeId, task: TaskId) -> bool {
        self.route_to(node)
            .is_some_and(|route| self.tasks.route_of(task) == Some(route))
    }

    pub(super) fn on_peer_lost(&mut self, now: Instant, node: NodeId, out: &mut Vec<Command>) {
        // With `protocol = direct` a set keeps its tasks while a quorum of its replicas is still connected.
        self.sets.set_reachable(node, false);
        if let Some(set) = self
            .set_served_by(node)
            .filter(|set| !self.sets.is_reachable(*set))
        {
            if !mutant::is(Mutant::NoReroute) {
                self.tasks.requeue_all(set, Route::Normal);
            }
            self.on_capacity_freed(now, set, out);
        }
        if let Some(set) = node.set() {
            self.move_stranded_tasks(now, set.layer, out);
        }
    }

    pub(super) fn on_peer_up(&mut self, now: Instant, node: NodeId, out: &mut Vec<Command>) {
        if let Some(record) = node.set().and_then(|set| self.sets.record(set)) {
            out.push(Command::Send {
                to: node,
                packet: Packet::Configure(record.clone()),
            });
        }
        self.sets.set_reachable(node, true);
        if let Some(set) = self.set_served_by(node) {
            self.resend_tasks(node, out);
            self.move_stranded_tasks(now, set.layer, out);
            self.dispatch(now, set.layer, out);
        }
    }

    /// Takes back the tasks that have timed out, dispatches them again, and avoids their sets for a while.
    pub(super) fn expire_assignments(&mut self, now: Instant, out: &mut Vec<Command>) {
        let expired = self.tasks.expired(now);
        let sets: BTreeSet<SetId> = expired.iter().map(|(_, set)| *set).collect();
        for set in sets {
            self.sets.avoid(now, set);
            self.resend_record(set, out);
            self.on_task_timeout(now, set, out);
        }
        for (task, set) in expired {
            if mutant::is(Mutant::NoReroute) {
                let _forgotten = self.tasks.complete(task);
                continue;
            }
            self.reroute(now, task, set, out);
        }
    }

    /// Sends the set's record to its members again, in case a liar confirmed it in the name of one that lacks it.
    fn resend_record(&self, set: SetId, out: &mut Vec<Command>) {
        let Some(record) = self.sets.record(set) else {
            return;
        };
        out.extend(record.members().map(|member| Command::Send {
            to: member.node,
            packet: Packet::Configure(record.clone()),
        }));
    }

    /// A worker is full: its task waits a moment before it is sent again.
    pub(super) fn on_worker_busy(
        &mut self,
        now: Instant,
        from: NodeId,
        task: TaskId,
        out: &mut Vec<Command>,
    ) {
        if let Some(set) = from.set() {
            self.tasks.requeue(task, set);
            self.retry_later(now);
            self.on_task_rejected(now, set, out);
        }
    }
}
