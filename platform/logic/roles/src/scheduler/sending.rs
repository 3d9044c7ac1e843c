//! Sends that are not durable yet: remembered until the queue confirms them, tried again if it fails.

use tally_model::{Instant, Layer, QueueName, Receipt, RequestId};

use super::answer::Answer;
use super::{Command, PORT_RETRY_DELAY, Scheduler, delete};
use crate::port::{PortCommand, PortError};

/// A send that its queue has not confirmed yet.
#[derive(Debug)]
pub(super) enum PendingSend {
    /// Tasks on a layer; lost ones are sent again.
    Tasks(Layer, Vec<String>),
    /// The answer of a request.
    Answer(RequestId, Answer),
    /// A fault event, as JSON.
    Fault(String),
    /// A message that is sent to its queue once more, and its copy in the dead-letter queue, which is deleted after that.
    Redriven(QueueName, String, Receipt),
}

impl Scheduler {
    pub(super) fn new_token(&mut self) -> u64 {
        self.next_token += 1;
        self.next_token
    }

    pub(super) fn send(&mut self, pending: PendingSend, out: &mut Vec<Command>) {
        let token = self.new_token();
        let (queue, bodies) = match &pending {
            PendingSend::Tasks(layer, bodies) => (QueueName::Layer(*layer), bodies.clone()),
            PendingSend::Answer(_, answer) => (QueueName::Outbound, vec![answer.body().to_owned()]),
            PendingSend::Redriven(queue, body, _) => (*queue, vec![body.clone()]),
            PendingSend::Fault(body) => (QueueName::Faults, vec![body.clone()]),
        };
        self.unconfirmed_sends.insert(token, pending);
        out.push(Command::Port(PortCommand::Send { token, queue, bodies }));
    }

    pub(super) fn on_sent(
        &mut self,
        now: Instant,
        token: u64,
        result: Result<(), PortError>,
        out: &mut Vec<Command>,
    ) {
        let Some(mut pending) = self.unconfirmed_sends.remove(&token) else {
            return;
        };
        if let Err(error) = result {
            if let PendingSend::Answer(_, answer) = &mut pending
                && !error.transient
                && answer.shrink_after_refusal()
            {
                self.send(pending, out);
                return;
            }
            self.failed_sends.push(pending);
            self.retry_later(now);
            return;
        }

        match pending {
            PendingSend::Answer(id, _) => {
                // Finishing a request frees memory, for which calls, suspected requests and new requests may be waiting.
                let were_calls_held = !self.requests.has_room_for_responses();
                self.finish_request(id, out);
                if were_calls_held {
                    self.dispatch_all(now, out);
                }
                self.begin_next_test_run(out);
                self.receive_inbound(out);
            }
            PendingSend::Tasks(layer, bodies) => {
                self.count_arrivals(layer, bodies.len() as u64, out);
            }
            PendingSend::Redriven(_, _, receipt) => out.push(delete(QueueName::Dead, receipt)),
            PendingSend::Fault(_) => {}
        }
    }

    /// Forgets a request whose answer is durable, and deletes its messages.
    pub(super) fn finish_request(&mut self, id: RequestId, out: &mut Vec<Command>) {
        if let Some(held) = self.requests.finish(id) {
            held.inbound.delete(QueueName::Inbound, out);
            if !held.dead.is_empty() {
                held.dead.delete(QueueName::Dead, out);
                self.delete_test_run_record(id, out);
            }
        }
    }

    pub(super) fn retry_later(&mut self, now: Instant) {
        self.retry_at.get_or_insert(now + PORT_RETRY_DELAY);
    }

    pub(super) fn retry(&mut self, now: Instant, out: &mut Vec<Command>) {
        self.retry_at = None;
        for pending in std::mem::take(&mut self.failed_sends) {
            self.send(pending, out);
        }
        self.begin_next_test_run(out);
        self.dispatch_all(now, out);
        self.receive_all(out);
    }
}
