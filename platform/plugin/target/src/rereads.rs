//! Reads answers by id: missing ones, and a sample of the others, to check that they have not changed.

use std::net::SocketAddr;
use std::time::Duration;

use serde::Deserialize;
use tally_core::Context;
use tally_model::{AnswerMessage, CertifiedTask, Instant as Moment, Outcome, RequestId};

use super::gateway::Client;
use super::lanes::Address;
use super::recorder::Recorder;

#[cfg(test)]
mod tests;

const READ_TIMEOUT: Duration = Duration::from_secs(5);
/// A round ends after this many failed reads in a row.
const MAX_CONSECUTIVE_FAILURES: u32 = 2;
/// The number of requests read in one round.
const BATCH_SIZE: usize = 256;

/// The gateway's response to a submission.
#[derive(Debug, Deserialize)]
struct SubmitResponse {
    id: RequestId,
}

/// The gateway's response to a read of a request.
#[derive(Debug, Deserialize)]
struct ReadResponse {
    status: String,
    outcome: Option<Outcome>,
    accepted: Option<Moment>,
    /// When the platform computed the final answer.
    folded: Option<Moment>,
    #[serde(default)]
    tasks: Vec<CertifiedTask>,
}

/// Reads answers of one platform.
pub(super) struct Rereader<'a> {
    client: Client,
    recorder: &'a Recorder,
    cx: &'a dyn Context,
    /// Selects the next batch, starting over after the last one.
    batches_read: usize,
    /// Failed reads or submissions in a row.
    consecutive_failures: u32,
}

/// The requests that still have no answer after a round, without those that the platform does not know.
#[derive(Debug, Default)]
pub(super) struct Unanswered {
    /// The platform said that they are in progress.
    pub(super) pending: Vec<RequestId>,
    /// Their read failed, or the round ended before it.
    pub(super) unread: Vec<RequestId>,
}

enum ReadResult {
    Answer(Box<AnswerMessage>),
    Pending,
    NotFound,
    Failure,
}

impl<'a> Rereader<'a> {
    /// Every call ends early if `cx` is cancelled or the platform does not respond.
    pub(super) fn new(http: SocketAddr, recorder: &'a Recorder, cx: &'a dyn Context) -> Self {
        Self {
            client: Client::new(http, READ_TIMEOUT),
            recorder,
            cx,
            batches_read: 0,
            consecutive_failures: 0,
        }
    }

    /// Reads one batch of the accepted requests without an answer; the next call reads the next batch.
    pub(super) fn read_next_batch(&mut self) {
        let mut ids = self.recorder.outstanding();
        let batch_count = ids.len().div_ceil(BATCH_SIZE).max(1);
        let first = (self.batches_read % batch_count) * BATCH_SIZE;
        self.batches_read += 1;
        ids.drain(..first);
        ids.truncate(BATCH_SIZE);
        self.read_all(&ids);
    }

    /// Reads every accepted request without an answer once.
    pub(super) fn read_outstanding(&mut self) -> Unanswered {
        let ids = self.recorder.outstanding();
        self.read_all(&ids)
    }

    fn read_all(&mut self, ids: &[RequestId]) -> Unanswered {
        self.consecutive_failures = 0;
        let mut unanswered = Unanswered::default();
        for (index, &id) in ids.iter().enumerate() {
            if self.should_stop() {
                unanswered.unread.extend(&ids[index..]);
                break;
            }
            match self.read(id) {
                ReadResult::Answer(message) => self.recorder.record_read(self.cx.now(), *message),
                ReadResult::Pending => unanswered.pending.push(id),
                ReadResult::Failure => unanswered.unread.push(id),
                ReadResult::NotFound => {}
            }
        }
        unanswered
    }

    /// Sends every request whose acceptance is unknown again, under its own key, so that it counts once.
    pub(super) fn resubmit_unresolved(&mut self, address: &Address) {
        self.consecutive_failures = 0;
        for (n, planned) in self.recorder.unresolved() {
            if self.should_stop() {
                return;
            }
            let (key, stream) = (address.idempotency_key(n), address.stream_tag(planned.agent));
            let submission = address.submission(&planned.expression, &key, planned.work_key, &stream);
            let Ok(reply) = self.client.submit(&submission, READ_TIMEOUT) else {
                self.consecutive_failures += 1;
                continue;
            };
            let id = serde_json::from_slice::<SubmitResponse>(&reply.body)
                .ok()
                .map(|response| response.id);
            let is_accepted = matches!(reply.status, 200 | 202) && id.is_some();
            // A timeout (408) or a rate limit (429) of this attempt says nothing about the first one.
            let is_refused = matches!(reply.status, 400..=499) && !matches!(reply.status, 408 | 429);
            if is_accepted || is_refused {
                let accepted_id = if is_accepted { id } else { None };
                self.recorder.record_resubmission(n, accepted_id, reply.status);
                self.consecutive_failures = 0;
            } else {
                self.consecutive_failures += 1;
            }
        }
    }

    /// Rereads a sample of the answered requests.
    pub(super) fn reread_sample(&mut self) {
        self.consecutive_failures = 0;
        for (n, id) in self.recorder.answered_sample() {
            if self.should_stop() {
                return;
            }
            let result = self.read(id);
            let at = self.cx.now();
            match result {
                ReadResult::Answer(message) => self.recorder.record_read(at, *message),
                ReadResult::Pending | ReadResult::NotFound => self.recorder.record_vanished(n, at),
                ReadResult::Failure => {}
            }
        }
    }

    fn should_stop(&self) -> bool {
        self.consecutive_failures >= MAX_CONSECUTIVE_FAILURES || self.cx.is_cancelled()
    }

    fn read(&mut self, id: RequestId) -> ReadResult {
        let result = self.fetch(id);
        self.consecutive_failures = match result {
            ReadResult::Failure => self.consecutive_failures + 1,
            _ => 0,
        };
        result
    }

    fn fetch(&mut self, id: RequestId) -> ReadResult {
        let Ok(reply) = self.client.get(&format!("/v1/expressions/{id}?certificate=true")) else {
            return ReadResult::Failure;
        };
        if reply.status == 404 {
            return ReadResult::NotFound;
        }
        let Ok(response) = serde_json::from_slice::<ReadResponse>(&reply.body) else {
            return ReadResult::Failure;
        };
        match (
            response.status.as_str(),
            response.outcome,
            response.accepted,
            response.folded,
        ) {
            ("done", Some(outcome), Some(accepted), Some(folded)) => {
                ReadResult::Answer(Box::new(AnswerMessage {
                    id,
                    outcome,
                    tasks: response.tasks,
                    accepted,
                    folded,
                    tag: None,
                    detail: None,
                    output: None,
                }))
            }
            // A finished request must have all of these fields.
            ("done", ..) => ReadResult::Failure,
            _ => ReadResult::Pending,
        }
    }
}
