//! Submissions of a request that may have been submitted before.
//!
//! A refusal promises that a request is never executed, whichever of its submissions was refused. So when there is no room, a
//! submission with a key is refused only after the store confirmed that the key is new. An accepted request is counted once, however
//! often it is submitted.

use std::sync::Arc;

use tally_model::{AnswerMessage, RequestId, Versioned};

use super::super::interface::{GatewayCommand, Response};
use super::super::ledger::{Ledger, Purpose, RETRY_AFTER};
use super::super::naming::{RequestRecord, answer_key, request_key, text_digest};
use super::{Admission, Stage, clash};
use crate::port::PortError;

/// The most queries under way about submissions for which there is no room.
const ASKING: usize = 1024;

impl Admission {
    /// Whether there is no room for a new request of so many bytes. Of requests that an earlier process accepted only the
    /// number is known, not the size.
    pub(super) fn is_full(&self, bytes: usize, ledger: &Ledger) -> bool {
        let limits = &ledger.limits;
        ledger.unfinished() + self.unsent.len() >= limits.pending
            || ledger.pending.bytes() + self.unsent.bytes() + bytes > limits.pending_bytes
    }

    fn bytes_of(&self, id: RequestId) -> usize {
        let entering = self.entering.get(&id);
        entering.map_or(0, |entering| entering.message.expression.len())
    }

    /// The immediate answer to a submission for which there is no room; `None` if the store must be asked first. Requests
    /// that are known here can always be asked about, since their number is limited.
    pub(super) fn turned_away(&self, id: RequestId, has_key: bool, ledger: &Ledger) -> Option<Response> {
        if ledger.pending.contains(id) || ledger.recent.get(id).is_some() {
            None
        } else if !has_key {
            Some(Response::Busy {
                retry_after: RETRY_AFTER,
            })
        } else if self.asking >= ASKING {
            // It may have been accepted before, so it cannot be called refused.
            Some(Response::Unavailable {
                retry_after: RETRY_AFTER,
                message: "too many requests have no outcome yet, and whether this one was accepted before cannot be looked up \
                          now; try again with the same Idempotency-Key"
                    .into(),
            })
        } else {
            None
        }
    }

    /// Asks the store whether a request for which there is no room was accepted before.
    pub(super) fn ask(&mut self, id: RequestId, ledger: &mut Ledger, out: &mut Vec<GatewayCommand>) {
        self.asking += 1;
        ledger.get(request_key(id), Purpose::AskRecord(id), out);
    }

    /// The store answered whether a request for which there is no room was accepted before.
    pub(crate) fn asked(
        &mut self,
        id: RequestId,
        result: Result<Option<Versioned>, PortError>,
        ledger: &mut Ledger,
        out: &mut Vec<GatewayCommand>,
    ) {
        self.asking -= 1;
        match result {
            Ok(Some(earlier)) => self.seen_before(id, Some(earlier), ledger, out),
            Ok(None) if self.is_full(self.bytes_of(id), ledger) => {
                let busy = Response::Busy {
                    retry_after: RETRY_AFTER,
                };
                self.finish(id, &busy, out);
            }
            Ok(None) => self.enter(id, ledger, out),
            Err(trouble) => {
                let response = ledger.unavailable(&trouble);
                self.finish(id, &response, out);
            }
        }
    }

    /// Handles an id that already has a record, of the same request or of another one.
    pub(super) fn seen_before(
        &mut self,
        id: RequestId,
        earlier: Option<Versioned>,
        ledger: &mut Ledger,
        out: &mut Vec<GatewayCommand>,
    ) {
        let Some(entering) = self.entering.get_mut(&id) else {
            return;
        };
        if entering.stage == Stage::New {
            self.unsent.remove(id);
            entering.stage = Stage::Asking;
            if std::mem::take(&mut entering.answered) {
                // The answer that arrived meanwhile belongs to the submission that an earlier process accepted.
                ledger.inherited = ledger.inherited.saturating_sub(1);
            }
        }
        let record = earlier.and_then(|v| serde_json::from_str::<RequestRecord>(&v.value).ok());
        let Some(record) = record else {
            let trouble = PortError {
                transient: true,
                message: "the record of the request changed meanwhile".into(),
            };
            let response = ledger.unavailable(&trouble);
            return self.finish(id, &response, out);
        };
        if record.digest != entering.digest {
            let same = record.text == Some(text_digest(&entering.message.expression));
            return self.finish(id, &clash(id, same), out);
        }
        entering.message.accepted = record.accepted;
        if let Some(answer) = ledger.recent.get(id).cloned() {
            self.finish(id, &Response::Answered { answer }, out);
        } else if ledger.pending.contains(id) {
            self.finish(id, &Response::Accepted { id }, out);
        } else {
            ledger.get(answer_key(id), Purpose::Replay(id), out);
        }
    }

    /// The store answered whether a request that was submitted before has an answer. If not, an earlier process may have
    /// died between record and message, so the message is sent (again): a second copy is harmless, a missing one is not.
    pub(crate) fn replayed(
        &mut self,
        id: RequestId,
        result: Result<Option<Arc<AnswerMessage>>, PortError>,
        ledger: &mut Ledger,
        out: &mut Vec<GatewayCommand>,
    ) {
        let Some(entering) = self.entering.get_mut(&id) else {
            return;
        };
        // The answer may have been stored since the query.
        let collected = ledger.recent.get(id).cloned();
        let accepted = entering.message.accepted;
        match result.map(|stored| collected.or(stored)) {
            // An answer to an earlier request with the same key is about to be removed.
            Ok(Some(answer)) if accepted <= answer.accepted => {
                self.finish(id, &Response::Answered { answer }, out);
            }
            Ok(_) => {
                if ledger.started.is_some_and(|started| accepted < started) && ledger.inherited > 0 {
                    ledger.inherited -= 1;
                    entering.inherited = true;
                }
                self.enqueue(id, ledger, out);
            }
            Err(trouble) => {
                let response = ledger.unavailable(&trouble);
                self.finish(id, &response, out);
            }
        }
    }
}
