//! Receives the scheduler's queue messages, and turns requests into tasks that wait for a worker set.
//!
//! Ready tasks normally wait in memory. With `dispatch = report` ("the report's mode") they first pass through their
//! layer's queue, which is polled periodically.

use std::collections::BTreeMap;
use std::time::Duration;

use tally_consensus::mutant::{self, Mutant};
use tally_model::function::Version;
use tally_model::{
    Delivery, Failure, Instant, Layer, Outcome, QueueName, RequestId, RequestMessage, TaskMessage,
};

use super::answer::Answer;
use super::flight::Waiting;
use super::receipts::Receipts;
use super::requests::{Admitted, Held, Progress};
use super::sending::PendingSend;
use super::{Command, RECEIVE_LIMIT, Scheduler, delete};
use crate::port::{LONG_WAIT, PortCommand, PortError};

impl Scheduler {
    /// Meets a backlog of requests with several receives at once, where each returns at most `max_batch` messages.
    pub fn enable_parallel_receives(&mut self, max_batch: usize) {
        self.receives[QueueName::Inbound.index()].enable_parallel(max_batch);
    }

    /// Receives from every queue for which there is room.
    pub(super) fn receive_all(&mut self, out: &mut Vec<Command>) {
        self.receive_inbound(out);
        self.receive(QueueName::Faults, RECEIVE_LIMIT, out);
        self.receive_dead_letters(out);
        for layer in Layer::PER_OPERATION {
            self.receive_leftovers(layer, out);
        }
    }

    /// Receives as many requests as there is room for, whatever their size.
    pub(super) fn receive_inbound(&mut self, out: &mut Vec<Command>) {
        let room = self.requests.room();
        if room > 0 {
            self.receive(QueueName::Inbound, room.min(RECEIVE_LIMIT), out);
        }
    }

    /// Receives from the dead-letter queue, if there is room for more suspected requests.
    pub(super) fn receive_dead_letters(&mut self, out: &mut Vec<Command>) {
        let room = self.suspects.room();
        if room > 0 {
            self.receive(QueueName::Dead, room, out);
        }
    }

    /// Empties a layer's queue that this scheduler does not use. An earlier run on the same data may have left tasks there.
    fn receive_leftovers(&mut self, layer: Layer, out: &mut Vec<Command>) {
        if !self.config.queues_tasks() {
            self.receive(QueueName::Layer(layer), RECEIVE_LIMIT, out);
        }
    }

    /// The report's mode: receives as many tasks of a layer as there is room for, without waiting for any.
    pub(super) fn poll_layer(&mut self, now: Instant, layer: Layer, out: &mut Vec<Command>) {
        if self.recovery.is_paused(now) {
            return;
        }
        let room = self
            .sets
            .room(now, layer, &self.tasks)
            .saturating_sub(self.tasks.waiting_count(layer));
        if room > 0 {
            // Each restart leaves stale copies of tasks in the layer. They need no room, so ask for as many extra
            // messages as were stale last time. Discarding only `room` of them per poll would be slow.
            let limit = room + self.stale_task_counts[layer];
            self.receive(QueueName::Layer(layer), limit.min(RECEIVE_LIMIT), out);
        }
    }

    pub(super) fn receive(&mut self, queue: QueueName, room: usize, out: &mut Vec<Command>) {
        let is_short_poll = self.uses_report_dispatch() && matches!(queue, QueueName::Layer(_));
        while let Some(limit) = self.receives[queue.index()].start(room) {
            let wait = if is_short_poll { Duration::ZERO } else { LONG_WAIT };
            out.push(Command::Port(PortCommand::Receive { queue, limit, wait }));
        }
    }

    pub(super) fn on_received(
        &mut self,
        now: Instant,
        queue: QueueName,
        result: Result<Vec<Delivery>, PortError>,
        out: &mut Vec<Command>,
    ) {
        self.receives[queue.index()].finish(result.as_ref().map_or(0, Vec::len));
        let Ok(deliveries) = result else {
            self.retry_later(now);
            return;
        };

        if let QueueName::Layer(layer) = queue {
            self.stale_task_counts[layer] = 0;
        }
        for delivery in deliveries {
            match queue {
                QueueName::Inbound => self.on_request(now, delivery, out),
                QueueName::Layer(layer) => self.on_task(now, layer, delivery, out),
                QueueName::Faults => self.on_fault(now, delivery, out),
                QueueName::Dead => self.on_dead_letter(now, delivery, out),
                QueueName::Outbound => {}
            }
        }

        if let QueueName::Layer(layer) = queue {
            self.dispatch(now, layer, out);
        }
        self.receive_again(queue, out);
    }

    pub(super) fn receive_again(&mut self, queue: QueueName, out: &mut Vec<Command>) {
        match queue {
            QueueName::Layer(layer) => self.receive_leftovers(layer, out),
            QueueName::Inbound => self.receive_inbound(out),
            QueueName::Faults => self.receive(queue, RECEIVE_LIMIT, out),
            QueueName::Dead => self.receive_dead_letters(out),
            QueueName::Outbound => {}
        }
    }

    pub(super) fn on_request(&mut self, now: Instant, delivery: Delivery, out: &mut Vec<Command>) {
        let Ok(message) = serde_json::from_str::<RequestMessage>(&delivery.body) else {
            // It names no request, so no client can be answered. It is left to the dead-letter queue.
            return;
        };
        let lease_end = now + self.config.timing.visibility;
        let held = Held {
            inbound: Receipts::of(delivery.receipt.clone(), lease_end),
            dead: Receipts::default(),
        };
        match self.requests.admit(message, held) {
            Admitted::New(id) => self.advance_request(now, id, out),
            Admitted::Duplicate => {}
            Admitted::Finished => {
                out.push(delete(QueueName::Inbound, delivery.receipt));
            }
        }
    }

    /// Enqueues the tasks of a request that became ready, or answers the request.
    pub(super) fn advance_request(&mut self, now: Instant, id: RequestId, out: &mut Vec<Command>) {
        match self.requests.advance(now, id) {
            Progress::Ready(tasks) if self.config.queues_tasks() => self.enqueue(tasks, out),
            Progress::Ready(tasks) => self.dispatch_from_memory(now, tasks, out),
            Progress::Answered(answer) => {
                let answer = Answer::of(&answer);
                if mutant::is(Mutant::DeleteBeforeDurable) {
                    self.finish_request(id, out);
                }
                self.send(PendingSend::Answer(id, answer), out);
            }
            Progress::Waiting => {}
        }
    }

    /// Fails the requests that call a version whose module is no longer stored, because they would wait for ever.
    pub(super) fn on_module_gone(&mut self, now: Instant, version: Version, out: &mut Vec<Command>) {
        let detail = format!("version {version} was replaced or removed, and its retention is over");
        for id in self.requests.pinned_to(version) {
            self.requests
                .force_outcome(id, Outcome::Error(Failure::DeadLettered), &detail);
            self.advance_request(now, id, out);
        }
    }

    /// Lets ready tasks wait here, and gives them to sets that have room.
    fn dispatch_from_memory(&mut self, now: Instant, tasks: Vec<TaskMessage>, out: &mut Vec<Command>) {
        let mut arrivals = BTreeMap::<Layer, u64>::new();
        for task in tasks {
            let layer = self.config.layer_of_job(&task.job);
            *arrivals.entry(layer).or_default() += 1;
            self.tasks.admit(Waiting::new(task, layer, Receipts::default()));
        }

        for (layer, count) in arrivals {
            self.dispatch(now, layer, out);
            // The autoscaler reads the depth when it hears of the arrivals, so the depth goes first.
            self.publish_depths(out);
            self.count_arrivals(layer, count, out);
        }
    }

    /// Sends ready tasks to the queues of their operations.
    fn enqueue(&mut self, tasks: Vec<TaskMessage>, out: &mut Vec<Command>) {
        let mut bodies_by_layer = BTreeMap::<Layer, Vec<String>>::new();
        for task in tasks {
            let body = serde_json::to_string(&task).unwrap_or_default();
            bodies_by_layer
                .entry(task.job.operation.into())
                .or_default()
                .push(body);
        }
        for (layer, bodies) in bodies_by_layer {
            self.send(PendingSend::Tasks(layer, bodies), out);
        }
    }

    pub(super) fn on_task(&mut self, now: Instant, layer: Layer, delivery: Delivery, out: &mut Vec<Command>) {
        let queue = QueueName::Layer(layer);
        let Ok(message) = serde_json::from_str::<TaskMessage>(&delivery.body) else {
            return;
        };

        let task = message.job.task;
        if !self.config.queues_tasks() || !self.requests.needs(task) {
            // It is from before a restart, or its request was answered by another delivery.
            self.stale_task_counts[layer] += 1;
            out.push(delete(queue, delivery.receipt));
            return;
        }

        let lease_end = now + self.config.timing.visibility;
        self.tasks.admit(Waiting::new(
            message,
            layer,
            Receipts::of(delivery.receipt, lease_end),
        ));
    }
}
