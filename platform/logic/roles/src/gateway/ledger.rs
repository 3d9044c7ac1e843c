//! State that all parts of the gateway share: calls in flight, requests without an outcome, recent answers, counters.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use tally_model::{AnswerMessage, Instant, Limits, RequestId, RequestMessage, Timing};

use super::budget::Budget;
use super::interface::{CallId, GatewayCommand, Gauge, Overload, Response, Submission};
use super::recent::AnswerCache;
use crate::port::{PortCommand, PortError, Token};

/// Answers kept in memory.
const MAX_RECENT_ANSWERS: usize = 10_000;
/// Approximate limit on the bytes of answers kept in memory.
const MAX_RECENT_BYTES: usize = 64 << 20;
/// The most removals in flight at once; one page of a sweep may exceed it.
const MAX_REMOVALS: usize = 64;
/// How long a refused client should wait.
pub(crate) const RETRY_AFTER: Duration = Duration::from_secs(1);

/// What a pending port call is for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum PendingCall {
    /// Accept: was this request accepted before the platform had its secret? Each holds a client's connection, so the
    /// limit on those bounds them.
    LookUpPlainId {
        plain: RequestId,
        concealed: RequestId,
        submission: Box<Submission>,
    },
    /// Accept: write `request/<id>`.
    WriteRecord(RequestId),
    /// Accept: write `request/<id>` and send the inbound message in one call.
    RecordAndSend(RequestId),
    /// Accept: was a request for which there is no room accepted before?
    LookUpRecord(RequestId),
    /// Accept: is a request that was seen before already answered?
    LookUpAnswer(RequestId),
    /// Accept: send these requests to `inbound`.
    Send(Vec<RequestId>),
    /// Collect: write `answer/<id>` of the held message with this number.
    WriteAnswer(u64),
    /// Read: is there an answer?
    ReadAnswer(RequestId),
    /// Read: was it accepted?
    ReadRequest(RequestId),
    /// Read: has the key of this expired answer been used again?
    ReadRequestOfExpired(Arc<AnswerMessage>),
    /// Catch up: has another gateway stored the answer?
    CatchUpAnswer(RequestId),
    /// Catch up: has another gateway even removed it again?
    CatchUpRecord(RequestId),
    /// Expire: is there an answer whose retention is over?
    ReadBeforeExpiry(RequestId),
    /// Expire: does the request record belong to the expired answer?
    ReadExpiredRecord(Expired),
    /// Expire: delete `request/<id>`, then the answer.
    DeleteRecord(Expired),
    /// Expire: delete `answer/<id>`.
    DeleteAnswer(RequestId),
    /// Expire: list the stored answers.
    ListForSweep,
    /// Expire: list one page of answers for [`Ledger::timestamp_sample`].
    ListForSample,
}

/// A stored answer whose retention is over.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Expired {
    /// The request that it answers.
    pub(crate) id: RequestId,
    /// When that request was accepted; a later use of its key was accepted later.
    pub(crate) accepted: Instant,
    /// The answer's timestamp.
    pub(crate) completed_at: Instant,
    /// Version of the key `answer/<id>`.
    pub(crate) version: u64,
}

/// Requests by id, and the total length of their texts.
#[derive(Debug, Default)]
pub(crate) struct Pending {
    /// The bytes of each, and when it was accepted.
    requests: BTreeMap<RequestId, (usize, Instant)>,
    bytes: usize,
}

impl Pending {
    pub(crate) fn insert(&mut self, request: &RequestMessage) {
        let bytes = request.bytes();
        self.remove(request.id);
        self.requests.insert(request.id, (bytes, request.accepted));
        self.bytes += bytes;
    }

    /// Removes a request; returns whether it was there.
    pub(crate) fn remove(&mut self, id: RequestId) -> bool {
        let bytes = self.requests.remove(&id).map(|(bytes, _)| bytes);
        self.bytes -= bytes.unwrap_or(0);
        bytes.is_some()
    }

    pub(crate) fn contains(&self, id: RequestId) -> bool {
        self.requests.contains_key(&id)
    }

    pub(crate) fn ids(&self) -> impl Iterator<Item = RequestId> {
        self.requests.keys().copied()
    }

    pub(crate) fn len(&self) -> usize {
        self.requests.len()
    }

    pub(crate) const fn bytes(&self) -> usize {
        self.bytes
    }
}

/// The shared state.
#[derive(Debug)]
pub(crate) struct Ledger {
    pub(crate) limits: Limits,
    /// The configured intervals and timeouts.
    pub(crate) timing: Timing,
    /// Whether other gateways may use the same store and queues.
    pub(crate) has_peers: bool,
    /// The room in the store.
    pub(crate) budget: Budget,
    pub(crate) recent_answers: AnswerCache,
    /// Requests that this process sent to `inbound` and that have no outcome yet.
    pub(crate) pending: Pending,
    /// Requests of earlier processes without an outcome: the depth of `inbound` at the start, less the answers to unknown
    /// requests since, and less those that were submitted again, which are in `pending`.
    pub(crate) inherited_requests: u64,
    /// When this process started; requests accepted before belong to earlier ones.
    pub(crate) started_at: Option<Instant>,
    /// Versions and timestamps of one page of stored answers, read before the first answer of an earlier process is
    /// removed. Ids are random, so the page is a random sample.
    pub(crate) timestamp_sample: Option<Vec<(u64, Instant)>>,
    /// Ids whose answers are being removed because their retention is over. No request with such an id is accepted
    /// meanwhile.
    pub(crate) removals_in_flight: BTreeSet<RequestId>,
    /// See [`Gauge`]; `pending` and `waiting` are filled in when it is reported.
    pub(crate) gauge: Gauge,
    calls: BTreeMap<Token, PendingCall>,
    last_token: Token,
}

impl Ledger {
    pub(crate) fn new(limits: Limits, timing: Timing) -> Self {
        Self {
            limits,
            timing,
            has_peers: false,
            budget: Budget::default(),
            recent_answers: AnswerCache::new(MAX_RECENT_ANSWERS, MAX_RECENT_BYTES),
            pending: Pending::default(),
            inherited_requests: 0,
            started_at: None,
            timestamp_sample: None,
            removals_in_flight: BTreeSet::new(),
            gauge: Gauge::default(),
            calls: BTreeMap::new(),
            last_token: 0,
        }
    }

    /// A token for a call, which [`Ledger::take_call`] resolves.
    pub(crate) fn register_call(&mut self, purpose: PendingCall) -> Token {
        self.last_token += 1;
        self.calls.insert(self.last_token, purpose);
        self.last_token
    }

    /// Takes the purpose of a token; each token resolves only once.
    pub(crate) fn take_call(&mut self, token: Token) -> Option<PendingCall> {
        self.calls.remove(&token)
    }

    /// Reads a key from the store.
    pub(crate) fn read_key(&mut self, key: String, purpose: PendingCall, out: &mut Vec<GatewayCommand>) {
        let token = self.register_call(purpose);
        out.push(GatewayCommand::Port(PortCommand::Get { token, key }));
    }

    /// Requests that have an id and no outcome.
    pub(crate) fn unfinished_count(&self) -> usize {
        self.pending
            .len()
            .saturating_add(usize::try_from(self.inherited_requests).unwrap_or(usize::MAX))
    }

    /// Whether another removal may start.
    pub(crate) fn can_start_removal(&self) -> bool {
        self.removals_in_flight.len() < MAX_REMOVALS
    }

    /// When the retention of a stored answer began: at its timestamp, unless the clock had been set back.
    ///
    /// Versions give the order of writes without a clock. If a sampled answer was written earlier but is dated later, by
    /// more than redeliveries explain, the timestamp is unreliable, and retention counts from the start of this process.
    /// Without such an answer, a wrong clock is indistinguishable from downtime, and the timestamp is trusted.
    pub(crate) fn retention_start(&self, completed_at: Instant, version: u64) -> Instant {
        // The longest that redeliveries can delay an answer: one lease for each permitted receive.
        let tolerance = self.timing.visibility.saturating_mul(self.limits.receives);
        let mut sample = self.timestamp_sample.iter().flatten();
        let was_clock_set_back = sample.any(|&(sampled_version, sampled_at)| {
            sampled_version < version && sampled_at.since(completed_at) > tolerance
        });
        match self.started_at {
            Some(started) if was_clock_set_back => started.max(completed_at),
            Some(_) | None => completed_at,
        }
    }

    /// Whether [`Ledger::timestamp_sample`] must be read before an answer with this timestamp is removed.
    pub(crate) fn needs_sample(&self, completed_at: Instant) -> bool {
        self.timestamp_sample.is_none() && self.started_at.is_some_and(|started| completed_at < started)
    }

    /// Whether something stored at `stored` should be gone by now.
    pub(crate) fn is_expired(&self, now: Instant, stored: Instant) -> bool {
        now.since(stored) >= self.timing.retention
    }

    /// Whether another gateway may have removed this answer, and accepted a new request with its key.
    pub(crate) fn may_be_superseded(&self, now: Instant, answer: &AnswerMessage) -> bool {
        self.has_peers && self.is_expired(now, answer.folded)
    }

    /// Whether the request that was accepted at that time is pending here. With peers, the entry of an id may be left from an
    /// earlier use of its key, until the watch has caught up.
    pub(crate) fn is_pending(&self, id: RequestId, accepted: Instant) -> bool {
        let entry = self.pending.requests.get(&id);
        entry.is_some_and(|(_, pending_since)| !self.has_peers || *pending_since == accepted)
    }

    /// The cached answer of the request that was accepted at that time, and not that of an earlier use of its key.
    pub(crate) fn cached_answer(&self, id: RequestId, accepted: Instant) -> Option<Arc<AnswerMessage>> {
        let cached = self.recent_answers.get(id);
        cached
            .filter(|answer| !self.has_peers || accepted <= answer.accepted)
            .cloned()
    }

    /// Counts a failed call, and describes it for the client.
    pub(crate) fn count_error_as_unavailable(&mut self, error: &PortError) -> Response {
        self.gauge.port_errors += 1;
        Response::Unavailable {
            retry_after: RETRY_AFTER,
            message: format!(
                "a part of the platform does not answer ({}); try again with the same Idempotency-Key",
                error.message
            ),
        }
    }
}

/// The refusal of a call for which there is no room.
pub(crate) const fn busy(overload: Overload) -> Response {
    Response::Busy {
        overload,
        retry_after: RETRY_AFTER,
    }
}

/// Gives several calls the same response.
pub(crate) fn respond_all(
    calls: impl IntoIterator<Item = CallId>,
    response: &Response,
    out: &mut Vec<GatewayCommand>,
) {
    out.extend(calls.into_iter().map(|call| GatewayCommand::Respond {
        call,
        response: response.clone(),
    }));
}

/// Capped exponential delay after `failures` failures in a row: 50 ms, 100 ms, ... 2 s.
pub(crate) fn backoff(failures: u32) -> Duration {
    Duration::from_millis(50)
        .saturating_mul(1 << failures.saturating_sub(1).min(6))
        .min(Duration::from_secs(2))
}
