//! What clients receive: responses, streamed answers, and answers that they poll for after a loss.

use std::sync::Arc;

use tally_model::{AnswerMessage, RequestId};
use tally_roles::gateway::{CallId, GatewayEvent, Response};

use crate::clients::ANSWER_POLL_INTERVAL;
use crate::state::CallPurpose;
use crate::timeline::{Missing, Sighting};
use crate::world::World;
use crate::world_event::ClientEvent;

impl World {
    /// A response of the gateway arrives.
    pub(crate) fn on_response(&mut self, call: CallId, response: Response) {
        let Some((n, purpose)) = self.clients.calls.remove(&call) else {
            return;
        };
        if purpose != CallPurpose::Submit {
            self.on_lookup_response(n, purpose, response);
            return;
        }
        let now = self.now;
        let Some(open) = self.clients.open.get_mut(&n) else {
            return;
        };
        let request = &mut open.request;
        let reached_before = std::mem::replace(&mut open.reached_platform, true);
        request.first_byte = Some(now);
        request.missing = None;
        request.status = status_of(&response);
        match response {
            Response::Accepted { id } | Response::Pending { id } => self.on_accepted(n, id),
            Response::Answered { answer } => {
                self.on_accepted(n, answer.id);
                self.on_answer(answer, true);
            }
            // The request may have been accepted, so it stays open for `resend_unconfirmed`.
            Response::Unavailable { .. } => {}
            // This attempt was refused; an earlier one may have been accepted.
            Response::Busy { .. } if reached_before => request.missing = Some(Missing::Unknown),
            Response::Busy { .. }
            | Response::Refused { .. }
            | Response::Conflict
            | Response::OtherHeaders
            | Response::Unknown { .. } => self.finish_request(n),
        }
    }

    pub(crate) fn on_accepted(&mut self, n: u64, id: RequestId) {
        let Some(open) = self.clients.open.get_mut(&n) else {
            return;
        };
        open.request.accepted = true;
        match open.request.id {
            None => open.request.id = Some(id),
            Some(first) if first != id => open.request.other_ids.push(id),
            Some(_) => {}
        }
        self.clients.numbers_by_id.insert(id, n);
        // Answers that overtook this response can now be matched to their request.
        for (_, answer) in self.clients.unmatched_answers.remove(&id).unwrap_or_default() {
            self.on_answer(answer, true);
        }
    }

    /// Handles an answer. `delivered` is false if the client polled for it.
    pub(crate) fn on_answer(&mut self, answer: Arc<AnswerMessage>, delivered: bool) {
        let Some(&n) = self.clients.numbers_by_id.get(&answer.id) else {
            // The answer may have overtaken the response that tells the client its id.
            let early = self.clients.unmatched_answers.entry(answer.id).or_default();
            early.push((self.now, answer));
            return;
        };
        let now = self.now;
        let Some(open) = self.clients.open.get_mut(&n) else {
            // The request has finished already, so this is a repeated answer.
            self.record_sighting(Sighting {
                n,
                at: now,
                delivered,
                outcome: Some(answer.outcome.clone()),
                completed_at: Some(answer.folded),
            });
            return;
        };
        open.request.answered_at = Some(now);
        open.request.answer = Some(answer);
        self.finish_request(n);
    }

    pub(crate) fn record_sighting(&mut self, sighting: Sighting) {
        if let Some(checker) = &mut self.checker {
            checker.on_sighting(&sighting);
        }
        self.clients.sightings.push(sighting);
    }

    /// Finishes a request and starts its user's think time.
    pub(crate) fn finish_request(&mut self, n: u64) {
        let Some(open) = self.clients.open.remove(&n) else {
            return;
        };
        if let Some(group) = open.group {
            let think = self.clients.groups[group].think_time;
            self.schedule_client_event(think, ClientEvent::Thought(group));
        }
        self.trace.record_outcome(&open.request);
        if let Some(checker) = &mut self.checker {
            checker.on_request_finished(self.now, &open.request);
        }
        self.clients.finished.push(open.request);
    }

    /// Polls for the answers of all accepted requests that have none.
    pub(crate) fn poll_for_answers(&mut self) {
        let unanswered: Vec<(u64, RequestId)> = self
            .clients
            .open
            .iter()
            .filter_map(|(&n, open)| Some((n, open.request.id?)))
            .collect();
        for (n, id) in unanswered {
            let call = self.clients.register_call(n, CallPurpose::Poll);
            self.call_gateway(n, GatewayEvent::Lookup { call, id });
        }
        if self.clients.draining {
            self.resend_unconfirmed();
        }
        self.schedule_client_event(ANSWER_POLL_INTERVAL, ClientEvent::Reread);
    }

    /// Repeats requests whose acceptance is unknown, under their own keys. Accepted before or not, each counts once.
    pub(crate) fn start_draining(&mut self) {
        self.clients.draining = true;
        self.resend_unconfirmed();
        if !self.clients.is_polling {
            self.clients.is_polling = true;
            self.schedule_client_event(ANSWER_POLL_INTERVAL, ClientEvent::Reread);
        }
    }

    /// Sends again each request whose acceptance is unknown: it got no definite response, or a 503.
    pub(crate) fn resend_unconfirmed(&mut self) {
        let unconfirmed: Vec<u64> = self
            .clients
            .open
            .iter()
            .filter(|(_, open)| {
                !open.request.accepted && (open.request.missing.is_some() || open.request.status == 503)
            })
            .map(|(&n, _)| n)
            .collect();
        for n in unconfirmed {
            self.send_attempt(n);
        }
    }

    /// Reads some answers again; the results are recorded as [`Sighting`]s.
    pub fn read_again(&mut self, requests: impl IntoIterator<Item = (u64, RequestId)>) {
        for (n, id) in requests {
            let call = self.clients.register_call(n, CallPurpose::Recheck);
            self.call_gateway(n, GatewayEvent::Lookup { call, id });
        }
    }

    pub(crate) fn on_lookup_response(&mut self, n: u64, purpose: CallPurpose, response: Response) {
        if let Some(open) = self.clients.open.get_mut(&n) {
            open.request.is_forgotten = matches!(response, Response::Unknown { .. });
        }

        match response {
            Response::Answered { answer } => self.on_answer(answer, false),
            // An answer that was seen before is gone.
            Response::Pending { .. } | Response::Unknown { .. } if purpose == CallPurpose::Recheck => {
                self.record_sighting(Sighting {
                    n,
                    at: self.now,
                    delivered: false,
                    outcome: None,
                    completed_at: None,
                });
            }
            _ => {}
        }
    }
}

/// The HTTP status a response is sent with.
const fn status_of(response: &Response) -> u16 {
    match response {
        Response::Accepted { .. } | Response::Pending { .. } => 202,
        Response::Answered { .. } => 200,
        Response::Unknown { .. } => 404,
        Response::Conflict | Response::OtherHeaders => 409,
        Response::Refused { failure, .. } => match failure {
            tally_model::Failure::TooLarge => 413,
            _ => 400,
        },
        Response::Busy { .. } => 429,
        Response::Unavailable { .. } => 503,
    }
}
