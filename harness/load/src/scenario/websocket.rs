//! A user's WebSocket: which message a step waits for, when the connection is given up, and what the history keeps of it.
//!
//! One that the login opens lasts until it fails, and the user then logs in again. One that an iteration opens ends with it.

use std::time::Duration;

use tally_clients::{Exchange, Response, SWITCHED};
use tally_history::{Completion, Messages, Outcome, TrialTime};
use tally_request::CheckOutcome;

use super::step::Steps;
use crate::requests::Session;
use crate::requests::websockets::SocketUse;

impl Steps<'_> {
    pub(super) const fn has_websockets(self) -> bool {
        !self.scenario.socket_uses.is_empty()
    }

    /// Readies the user's WebSocket for step `index`, which is about to be sent.
    pub(super) fn prepare_websocket(self, index: usize, session: &mut Session) {
        let (uses, spec) = (&self.scenario.socket_uses, &self.scenario.spec);
        if let SocketUse::Opens(rules) = uses.of(index) {
            session.websocket.get_or_insert_default().rules = rules.clone();
        }
        if let Some(own) = &mut session.websocket {
            own.keeps_messages = uses.waits_in_iteration || !(spec.login.end..spec.teardown).contains(&index);
        }
    }

    /// Whether `message` is the one that step `index` waits for. A condition that cannot be evaluated is not met.
    pub(super) fn is_awaited(self, index: usize, session: &Session, message: &Response) -> bool {
        let step = &self.scenario.steps[index];
        step.wait.as_ref().is_some_and(|wait| {
            let values = self.values(session);
            let judged = step
                .request()
                .decode(message, Duration::ZERO, |view| wait.judge(view, &values));
            matches!(judged, Ok(CheckOutcome::Passed))
        })
    }
}

/// What a timed user knows about its WebSocket.
#[derive(Debug, Default)]
pub(super) struct SocketLife {
    /// The number of the request that opened it.
    number: Option<u32>,
    /// Whether the login did that.
    is_lasting: bool,
    /// When the last request that succeeded on it was sent.
    alive_at: u64,
}

impl SocketLife {
    /// Notes how step `index` ended, in the iteration whose `{{ id }}` has the number `message`. Returns whether the user has lost
    /// the WebSocket of its login.
    pub(super) fn note(
        &mut self,
        steps: Steps<'_>,
        (index, message): (usize, u32),
        session: &mut Session,
        Exchange { sent, response }: &Exchange,
        done: &mut Completion,
    ) -> bool {
        let uses = &steps.scenario.socket_uses;
        let sent_message = uses.senders.contains(&index).then_some(message);
        let used = uses.of(index);
        let own = session
            .websocket
            .as_mut()
            .filter(|_| !matches!(used, SocketUse::None));
        let Some(own) = own else {
            done.messages = sent_message.map(|_| {
                Box::new(Messages {
                    sent: sent_message,
                    ..Messages::default()
                })
            });
            return false;
        };
        let opens = matches!(used, SocketUse::Opens(_));
        if opens {
            self.number = Some(sent.n as u32);
            self.is_lasting = steps.scenario.spec.login.contains(&index);
        }
        if uses.is_recorded {
            let (heard, is_complete) = own.take_heard();
            done.messages = Some(Box::new(Messages {
                sent: sent_message,
                socket: self.number,
                is_answered: !matches!(used, SocketUse::Waits),
                heard: heard.into_iter().map(|(id, at)| (id, TrialTime(at))).collect(),
                is_cut: !is_complete,
            }));
        }

        let is_open = response
            .as_ref()
            .is_some_and(|response| response.status() == SWITCHED);
        if is_open && done.outcome == Outcome::Ok {
            self.alive_at = sent.sent_ns.unwrap_or(self.alive_at);
        } else if !is_open && !opens && done.outage_cause().is_some() {
            // A user that paused during a fault finds the cut only now. Whether the service is back shows when it connects again.
            let faults = &steps.loads.fault_spans;
            done.session_expired = faults.any_between(self.alive_at, sent.intended_ns)
                && !faults.any_between(sent.intended_ns, sent.last_byte_ns);
        }
        if !is_open || matches!(used, SocketUse::Closes) {
            own.abandon();
        }
        !own.was_opened() && !opens && self.is_lasting
    }

    /// Closes the WebSocket unless the login has opened it.
    pub(super) fn end_iteration(&self, session: &mut Session) {
        if let Some(own) = session.websocket.as_mut().filter(|_| !self.is_lasting) {
            own.abandon();
        }
    }
}
