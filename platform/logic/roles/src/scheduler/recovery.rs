//! Turns events from the fault queue into repair requests (report, section 1.4.1, steps e to h), and handles the
//! messages of the dead-letter queue.
//!
//! The fleet does the repair; the scheduler writes `repair/<node>` and goes on. In the report's mode it stops dispatching
//! for a fixed time instead, which is kept for comparison.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use tally_consensus::mutant::{self, Mutant};
use tally_model::{
    AnswerMessage, Deadline, Delivery, FaultEvent, FaultType, Instant, Observation, Precondition, QueueName,
    Receipt, RequestMessage, Step, TaskMessage,
};

use super::sending::PendingSend;
use super::{Command, Scheduler, delete};
use crate::port::PortCommand;

/// The value of `repair/<node>`: the incarnation to replace.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Repair {
    /// The incarnation that failed.
    pub incarnation: u32,
    /// The type of the fault.
    pub kind: FaultType,
    /// When it was noticed.
    pub noticed: Instant,
}

/// The repair requests being stored, and the pause that follows a fault with `dispatch = report`.
#[derive(Debug, Default)]
pub(super) struct Recovery {
    /// By the token of each write in flight: the receipt of the fault event to delete once the write is durable.
    pending_repair_writes: BTreeMap<u64, Receipt>,
    paused_until: Option<Instant>,
}

impl Recovery {
    pub(super) fn is_paused(&self, now: Instant) -> bool {
        self.paused_until.is_some_and(|until| now < until)
    }

    /// Ends the pause if its time is over; returns whether it did.
    pub(super) fn resume_if_due(&mut self, now: Instant) -> bool {
        let is_over = self.paused_until.is_some_and(|until| until <= now);
        if is_over {
            self.paused_until = None;
        }
        is_over
    }

    pub(super) fn deadline(&self) -> Option<Deadline> {
        self.paused_until.map(|at| Deadline {
            at,
            reason: "the report's sleep ends",
        })
    }
}

impl Scheduler {
    pub(super) fn on_fault(&mut self, now: Instant, delivery: Delivery, out: &mut Vec<Command>) {
        let Ok(event) = serde_json::from_str::<FaultEvent>(&delivery.body) else {
            return;
        };
        out.push(Command::Observe(
            Observation::new(now, Step::FaultTaken)
                .with_node(event.node)
                .with_note(format!("type {}", event.kind.numeral())),
        ));

        if self.uses_report_dispatch() && !self.recovery.is_paused(now) {
            self.recovery.paused_until = Some(now + self.config.timing.report_sleep);
            out.push(Command::Observe(
                Observation::new(now, Step::DispatchPaused).with_node(event.node),
            ));
        }

        self.sets.mark_faulty(event.node, event.incarnation);
        if let Some(set) = event.node.set() {
            self.move_stranded_tasks(now, set.layer, out);
        }

        let repair = Repair {
            incarnation: event.incarnation,
            kind: event.kind,
            noticed: event.noticed,
        };
        let token = self.new_token();
        self.recovery
            .pending_repair_writes
            .insert(token, delivery.receipt);
        out.push(Command::Observe(
            Observation::new(now, Step::ReplacementRequested)
                .with_node(event.node)
                .with_value(f64::from(event.incarnation)),
        ));
        out.push(Command::Port(PortCommand::Put {
            token,
            key: format!("repair/{}", event.node),
            value: serde_json::to_string(&repair).unwrap_or_default(),
            when: Precondition::Any,
        }));
    }

    /// The repair request is durable, so its fault event can be deleted. If it is not, the event comes again after its
    /// lease.
    pub(super) fn on_repair_written(
        &mut self,
        _now: Instant,
        token: u64,
        is_stored: bool,
        out: &mut Vec<Command>,
    ) {
        if let Some(receipt) = self.recovery.pending_repair_writes.remove(&token)
            && is_stored
        {
            out.push(delete(QueueName::Faults, receipt));
        }
    }

    /// Handles a message of the dead-letter queue. It may have been received too often because its receivers were killed,
    /// so nothing is given up at once: a request gets a test run, and messages between roles are sent again.
    pub(super) fn on_dead_letter(&mut self, now: Instant, delivery: Delivery, out: &mut Vec<Command>) {
        if mutant::is(Mutant::DropDeadLetters) {
            out.push(delete(QueueName::Dead, delivery.receipt));
            return;
        }
        if let Ok(message) = serde_json::from_str::<RequestMessage>(&delivery.body) {
            self.on_dead_request(now, message, delivery.receipt, out);
        } else if serde_json::from_str::<AnswerMessage>(&delivery.body).is_ok() {
            self.redrive(QueueName::Outbound, delivery, out);
        } else if let Ok(task) = serde_json::from_str::<TaskMessage>(&delivery.body)
            && self.config.queues_tasks()
            && self.requests.needs(task.job.task)
        {
            self.redrive(QueueName::Layer(task.job.operation.into()), delivery, out);
        } else {
            // A task of an earlier process, a fault that is reported again while it lasts, or a message that nobody can
            // read.
            out.push(delete(QueueName::Dead, delivery.receipt));
        }
    }

    /// Sends a dead letter back to the queue that it came from.
    fn redrive(&mut self, queue: QueueName, delivery: Delivery, out: &mut Vec<Command>) {
        self.send(PendingSend::Redriven(queue, delivery.body, delivery.receipt), out);
    }

    /// Sends an event to the fault queue, from which `on_fault` later receives it.
    pub(super) fn raise_fault(&mut self, event: &FaultEvent, now: Instant, out: &mut Vec<Command>) {
        let body = serde_json::to_string(event).unwrap_or_default();
        out.push(Command::Observe(
            Observation::new(now, Step::FaultRaised)
                .with_node(event.node)
                .with_note(event.note()),
        ));
        self.send(PendingSend::Fault(body), out);
    }
}
