//! Accepts an expression and gives it an id; later hands out the answer.
//!
//! It keeps three promises. It accepts a request only when both the record `request/<id>` and the message on `inbound`
//! are durable, so no accepted request is lost. It refuses one before either exists, so no refused request is executed.
//! It reports one as done only with what is stored in `answer/<id>`, which is written once, so nobody sees two
//! outcomes.
//!
//! A platform may have any number of gateways. The count of requests without an outcome is exact for those that this process
//! accepted. For those of earlier processes it begins with the depth of `inbound` at the start.

mod admission;
mod budget;
mod collector;
mod id_secret;
mod interface;
mod ledger;
mod naming;
mod peers;
mod readers;
mod recent;
mod retention;
mod sweep;
#[cfg(test)]
mod tests;

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use tally_expression::{Expression, code};
use tally_model::function::Version;
use tally_model::{
    AnswerMessage, Deadline, Diagnostic, Failure, Instant, Limits, Machine, Observation, Outcome,
    PlatformConfig, QueueName, RequestId, Space, Step, Timing, Versioned,
};

pub use id_secret::IdSecret;
pub use interface::{CallId, GatewayCommand, GatewayEvent, Gauge, Overload, Response, Submission};
pub use naming::{REQUEST_PREFIX, answer_key};

use crate::port::{PortCommand, PortError, PortEvent, Token};
use admission::Admission;
use collector::{Collected, Collector};
use ledger::{Ledger, PendingCall, respond_all};
use naming::{ANSWER_PREFIX, plain_id, request_key};
use peers::CatchUp;
use readers::Readers;
use retention::{Retention, start_removal};

/// The shortest time between two reports of the gauge.
const GAUGE_PERIOD: Duration = Duration::from_millis(100);
/// Delay before a failed depth query is retried.
const DEPTH_RETRY: Duration = Duration::from_secs(1);
/// Duplicates that are remembered, so that each is reported once.
const MAX_REPORTED_DUPLICATES: usize = 10_000;
/// The most characters of an outcome that the note about a conflict shows.
const MAX_NOTE_CHARS: usize = 200;

/// The gateway and its collector.
#[derive(Debug)]
pub struct Gateway {
    ledger: Ledger,
    admission: Admission,
    readers: Readers,
    collector: Collector,
    retention: Retention,
    catch_up: CatchUp,
    reported_duplicates: BTreeSet<RequestId>,
    reported_duplicates_in_order: VecDeque<RequestId>,
    /// When to query the depth of the `inbound` queue: at the start, and again after a failure.
    depth_query_at: Option<Instant>,
    /// The gauge as it was last reported.
    reported_gauge: Option<Gauge>,
    next_gauge_at: Instant,
    /// The functions that can be called without being deployed.
    synthetic_functions: BTreeSet<String>,
    /// None only where nobody can guess: in tests and in the simulation.
    id_secret: Option<IdSecret>,
}

impl Gateway {
    /// A new gateway. It starts its collector at the first wake, which is due at once.
    pub fn new(limits: Limits, timing: Timing) -> Self {
        Self {
            ledger: Ledger::new(limits, timing),
            admission: Admission::default(),
            readers: Readers::default(),
            collector: Collector::default(),
            retention: Retention::default(),
            catch_up: CatchUp::default(),
            reported_duplicates: BTreeSet::new(),
            reported_duplicates_in_order: VecDeque::new(),
            depth_query_at: Some(Instant::ZERO),
            reported_gauge: None,
            next_gauge_at: Instant::ZERO,
            synthetic_functions: BTreeSet::new(),
            id_secret: None,
        }
    }

    /// The gateway of a platform, which also accepts calls of its synthetic functions.
    pub fn of_platform(config: &PlatformConfig) -> Self {
        Self {
            synthetic_functions: config.functions.keys().cloned().collect(),
            ..Self::new(config.limits, config.timing)
        }
    }

    /// Writes a request's record and message in one call from now on ([`PortCommand::PutAndSend`]). Useful where one backend
    /// holds both store and queue.
    pub const fn enable_atomic_writes(&mut self) {
        self.admission.enable_atomic_writes();
    }

    /// Lets other gateways share the store and the queues ([`PortCommand::Follow`]). Call it before the first event.
    pub const fn enable_peers(&mut self) {
        self.ledger.has_peers = true;
    }

    /// Meets a backlog of answers with several receives at once, where each returns at most `max_batch` messages.
    pub const fn enable_parallel_receives(&mut self, max_batch: usize) {
        self.collector.enable_parallel_receives(max_batch);
    }

    /// The current gauges and counters.
    pub fn gauge(&self) -> Gauge {
        Gauge {
            pending: (self.ledger.unfinished_count() + self.admission.unsent()) as u64,
            waiting: self.readers.len() as u64,
            ..self.ledger.gauge
        }
    }

    /// Gives a submission its id.
    fn submit(&mut self, now: Instant, submission: Submission, out: &mut Vec<GatewayCommand>) {
        let id = match (plain_id(&submission), &self.id_secret) {
            (None, _) => RequestId(submission.entropy),
            (Some(plain), None) => plain,
            (Some(plain), Some(secret)) if secret.may_meet_plain_ids(now, self.ledger.timing.retention) => {
                let purpose = PendingCall::LookUpPlainId {
                    plain,
                    concealed: secret.conceal(plain),
                    submission: Box::new(submission),
                };
                return self.ledger.read_key(request_key(plain), purpose, out);
            }
            (Some(plain), Some(secret)) => secret.conceal(plain),
        };
        self.admit(now, id, submission, out);
    }

    fn admit(
        &mut self,
        now: Instant,
        id: RequestId,
        mut submission: Submission,
        out: &mut Vec<GatewayCommand>,
    ) {
        match tally_expression::parse_with_calls(&submission.expression) {
            Ok(expression) => {
                let refusal = self
                    .resolve_synthetic(&expression, &mut submission)
                    .or_else(|| unknown_function_refusal(&expression, &submission));
                self.admission
                    .submit(now, id, submission, refusal, &mut self.ledger, out);
            }
            Err(error) => {
                let refused = Response::Refused {
                    failure: error.failure,
                    diagnostics: error.diagnostics,
                };
                respond_all([submission.call], &refused, out);
            }
        }
    }

    /// Adds the versions of the synthetic functions that are called. Returns a refusal if one of their names is deployed too.
    fn resolve_synthetic(&self, expression: &Expression, submission: &mut Submission) -> Option<Response> {
        // Only deployed functions serve HTTP requests.
        if submission.http.is_some() {
            return None;
        }
        for (name, span) in expression.calls() {
            if !self.synthetic_functions.contains(name) {
                continue;
            }
            let version = submission
                .functions
                .entry(name.to_owned())
                .or_insert(Version::SYNTHETIC);
            if *version != Version::SYNTHETIC {
                let message = format!("`{name}` is both a synthetic and a deployed function");
                let help = format!("rename the synthetic one, or run `tally functions --remove {name}`");
                return Some(Response::Refused {
                    failure: Failure::Syntax,
                    diagnostics: vec![
                        Diagnostic::new(code::UNKNOWN_FUNCTION, message)
                            .at(span)
                            .help(help),
                    ],
                });
            }
        }
        None
    }

    fn on_port_event(&mut self, now: Instant, event: PortEvent, out: &mut Vec<GatewayCommand>) {
        match event {
            PortEvent::Sent(token, result) => {
                if let Some(PendingCall::Send(ids)) = self.ledger.take_call(token) {
                    self.admission.on_sent(now, ids, result, &mut self.ledger, out);
                }
            }
            PortEvent::Received(QueueName::Outbound, result) => {
                self.collector.on_received(now, result, &mut self.ledger, out);
            }
            PortEvent::Deleted(QueueName::Outbound, result) => {
                self.collector.on_deleted(now, result, &mut self.ledger);
            }
            PortEvent::Depth(QueueName::Inbound, result) => match result {
                Ok(depth) => self.on_inbound_depth(depth.visible + depth.in_flight),
                Err(_) => {
                    self.ledger.gauge.port_errors += 1;
                    self.depth_query_at = Some(now + DEPTH_RETRY);
                }
            },
            PortEvent::Got(token, result) => self.on_get(now, token, result, out),
            PortEvent::PutDone(token, result) => match self.ledger.take_call(token) {
                Some(PendingCall::WriteRecord(id)) => {
                    self.admission
                        .on_record_written(id, result, &mut self.ledger, out);
                }
                Some(PendingCall::RecordAndSend(id)) => {
                    self.admission.on_put_and_send(id, result, &mut self.ledger, out);
                }
                Some(PendingCall::WriteAnswer(number)) => {
                    if let Some(collected) = self.collector.on_stored(now, number, result, &mut self.ledger) {
                        self.on_collected(now, collected, out);
                    }
                }
                Some(_) | None => {}
            },
            PortEvent::KeyDeleted(token, result) => {
                if let Some(purpose) = self.ledger.take_call(token) {
                    self.retention
                        .on_deleted(now, purpose, result, &self.admission, &mut self.ledger, out);
                }
            }
            PortEvent::Listed(token, result) => match self.ledger.take_call(token) {
                Some(PendingCall::ListForSweep) => {
                    self.retention
                        .on_sweep_page(now, result, &self.admission, &mut self.ledger, out);
                }
                Some(PendingCall::ListForSample) => {
                    self.retention
                        .on_sample(now, result, &self.admission, &mut self.ledger, out);
                }
                Some(_) | None => {}
            },
            PortEvent::Changed(_, changes) => self.on_answers_changed(now, changes, out),
            // Responses to commands that a gateway never issues.
            PortEvent::Received(..)
            | PortEvent::Deleted(..)
            | PortEvent::Depth(..)
            | PortEvent::PodCreated(..)
            | PortEvent::PodDeleted(..)
            | PortEvent::Pods(_) => {}
        }
    }

    /// Counts the requests that an earlier process left in `inbound`, which makes the gateway ready.
    fn on_inbound_depth(&mut self, messages: u64) {
        if !self.ledger.gauge.ready {
            // Requests that this process sent are counted already.
            let sent_by_this_process = self.ledger.pending.len() as u64;
            self.ledger.inherited_requests = messages.saturating_sub(sent_by_this_process);
        }
        self.ledger.gauge.ready = true;
    }

    fn on_space_measured(&mut self, now: Instant, space: Space) {
        self.ledger.gauge.space = Some(space);
        self.ledger.budget.on_measured();
        // Begin a little before requests are refused.
        if space.used_bytes >= space.budget_bytes() / 10 * 9 {
            self.retention.hurry(now, &self.ledger);
        }
    }

    fn on_get(
        &mut self,
        now: Instant,
        token: Token,
        result: Result<Option<Versioned>, PortError>,
        out: &mut Vec<GatewayCommand>,
    ) {
        match self.ledger.take_call(token) {
            Some(PendingCall::LookUpPlainId {
                plain,
                concealed,
                submission,
            }) => match result {
                Ok(record) => self.admit(now, record.map_or(concealed, |_| plain), *submission, out),
                Err(error) => respond_all(
                    [submission.call],
                    &self.ledger.count_error_as_unavailable(&error),
                    out,
                ),
            },
            Some(PendingCall::LookUpRecord(id)) => {
                self.admission.on_record_lookup(id, result, &mut self.ledger, out);
            }
            Some(PendingCall::LookUpAnswer(id)) => {
                let result = self.decode_and_expire_answer(now, id, result, out);
                self.admission.on_answer_lookup(id, result, &mut self.ledger, out);
            }
            Some(PendingCall::ReadAnswer(id)) => {
                let result = self.decode_and_expire_answer(now, id, result, out);
                self.readers
                    .on_answer_read(now, id, result, &mut self.ledger, out);
            }
            Some(PendingCall::ReadRequest(id)) => {
                self.readers
                    .on_request_read(now, id, result, &mut self.ledger, out);
            }
            Some(PendingCall::ReadRequestOfExpired(answer)) => {
                self.readers
                    .on_request_of_expired_read(now, answer, result, &mut self.ledger, out);
            }
            Some(PendingCall::CatchUpAnswer(id)) => self.on_catch_up_answer(now, id, result, out),
            Some(PendingCall::CatchUpRecord(id)) => self.on_catch_up_record(now, id, result),
            Some(purpose @ (PendingCall::ReadBeforeExpiry(_) | PendingCall::ReadExpiredRecord(_))) => {
                self.retention
                    .on_get(now, purpose, result, &self.admission, &mut self.ledger, out);
            }
            Some(_) | None => {}
        }
    }

    /// Decodes a stored answer, and starts to remove it if its retention is over.
    fn decode_and_expire_answer(
        &mut self,
        now: Instant,
        id: RequestId,
        result: Result<Option<Versioned>, PortError>,
        out: &mut Vec<GatewayCommand>,
    ) -> Result<Option<Arc<AnswerMessage>>, PortError> {
        let Some(stored) = result? else {
            return Ok(None);
        };
        let answer: AnswerMessage = serde_json::from_str(&stored.value).map_err(|error| PortError {
            transient: false,
            message: format!("the stored answer cannot be read: {error}"),
        })?;

        let since = self.ledger.retention_start(answer.folded, stored.version);
        if self.ledger.is_expired(now, since) {
            start_removal(id, &self.admission, &mut self.ledger, out);
            if self.ledger.pending.contains(id) {
                // A new request reuses the idempotency key, and must not get the old answer.
                return Ok(None);
            }
        }
        Ok(Some(Arc::new(answer)))
    }

    fn on_collected(&mut self, now: Instant, collected: Collected, out: &mut Vec<GatewayCommand>) {
        match collected {
            Collected::Stored(answer) => {
                self.ledger.gauge.answered += 1;
                self.complete(now, &answer, out);
            }
            Collected::Expired(id) => start_removal(id, &self.admission, &mut self.ledger, out),
            Collected::Duplicate(first, second) => {
                self.on_second_answer(now, &first, &second, out);
                // Stored by a process that died before it published the answer, or by a write whose confirmation was lost.
                if self.ledger.cached_answer(first.id, first.accepted).is_none() {
                    self.complete(now, &first, out);
                }
            }
        }
    }

    /// Announces an answer that this gateway collected, and takes on its removal.
    fn complete(&mut self, now: Instant, answer: &Arc<AnswerMessage>, out: &mut Vec<GatewayCommand>) {
        self.retention.schedule_removal(now, answer.id, &self.ledger);
        self.announce(answer, out);
    }

    /// Sends a stored answer to everybody who waits for it.
    fn announce(&mut self, answer: &Arc<AnswerMessage>, out: &mut Vec<GatewayCommand>) {
        let id = answer.id;
        // A request that is neither pending nor being accepted here was accepted by another process.
        let was_pending = self.ledger.pending.remove(id);
        if !was_pending {
            let is_being_accepted = self.admission.mark_answered(id);
            if !is_being_accepted {
                self.ledger.inherited_requests = self.ledger.inherited_requests.saturating_sub(1);
            }
        }
        // The answer to an earlier use of the key is still cached if another gateway removed it.
        self.ledger.recent_answers.remove(id);
        self.ledger.recent_answers.insert(answer);
        let response = Response::Answered {
            answer: Arc::clone(answer),
        };
        self.readers.respond_to_waiters(id, &response, out);
        out.push(GatewayCommand::Publish {
            answer: Arc::clone(answer),
        });
    }

    /// Handles a second answer: the same message again, an equal outcome computed again, or a contradiction.
    fn on_second_answer(
        &mut self,
        now: Instant,
        first: &AnswerMessage,
        second: &AnswerMessage,
        out: &mut Vec<GatewayCommand>,
    ) {
        let are_both_deterministic = is_deterministic(&first.outcome) && is_deterministic(&second.outcome);
        if first.outcome != second.outcome && are_both_deterministic {
            self.ledger.gauge.conflicts += 1;
            let note = format!(
                "kept `{}`, refused `{}`",
                truncated_outcome(&first.outcome),
                truncated_outcome(&second.outcome)
            );
            let observation = Observation::new(now, Step::ConflictingOutcome).with_request(first.id);
            out.push(GatewayCommand::Observe(observation.with_note(note)));
            return;
        }

        if first == second && self.ledger.recent_answers.get(first.id).is_none() {
            // This gateway's own earlier write, whose confirmation was lost.
            return;
        }

        self.ledger.gauge.duplicates += 1;
        if self.mark_reported(first.id) {
            let note = if first == second {
                "the same message again"
            } else if first.outcome != second.outcome {
                "given up on in one place and answered in another"
            } else {
                "computed again"
            };
            let observation = Observation::new(now, Step::DuplicateOutcome).with_request(first.id);
            out.push(GatewayCommand::Observe(observation.with_note(note)));
        }
    }

    /// Remembers that a duplicate of `id` was reported. Returns false if it is among the last `MAX_REPORTED_DUPLICATES` already.
    fn mark_reported(&mut self, id: RequestId) -> bool {
        if !self.reported_duplicates.insert(id) {
            return false;
        }

        self.reported_duplicates_in_order.push_back(id);
        if self.reported_duplicates_in_order.len() > MAX_REPORTED_DUPLICATES
            && let Some(oldest) = self.reported_duplicates_in_order.pop_front()
        {
            self.reported_duplicates.remove(&oldest);
        }
        true
    }

    /// Called after every event: keeps the collector busy and reports changes.
    fn after_event(&mut self, now: Instant, out: &mut Vec<GatewayCommand>) {
        if self.depth_query_at.is_some_and(|at| at <= now) {
            // The first depth query is due at once, so it marks the start of the process.
            if self.ledger.started_at.is_none() {
                self.ledger.started_at = Some(now);
                self.retention.start(now, &self.ledger);
                if self.ledger.has_peers {
                    let prefix = ANSWER_PREFIX.to_owned();
                    out.push(GatewayCommand::Port(PortCommand::Follow { prefix }));
                }
            }
            self.depth_query_at = None;
            out.push(GatewayCommand::Port(PortCommand::Depth {
                queue: QueueName::Inbound,
            }));
        }
        self.collector.poll(now, out);
        self.catch_up.poll(now, &mut self.ledger, out);
        let gauge = self.gauge();
        let has_readiness_changed = self.reported_gauge.is_none_or(|last| last.ready != gauge.ready);
        let is_report_due = self.next_gauge_at <= now || has_readiness_changed;
        if self.reported_gauge != Some(gauge) && is_report_due {
            self.reported_gauge = Some(gauge);
            self.next_gauge_at = now + GAUGE_PERIOD;
            out.push(GatewayCommand::Gauge(gauge));
        }
    }
}

impl Machine for Gateway {
    type Event = GatewayEvent;
    type Command = GatewayCommand;

    fn handle(&mut self, now: Instant, event: GatewayEvent, out: &mut Vec<GatewayCommand>) {
        match event {
            GatewayEvent::Port(event) => self.on_port_event(now, event, out),
            GatewayEvent::Space(space) => self.on_space_measured(now, space),
            GatewayEvent::IdSecret(secret) => self.id_secret = Some(secret),
            GatewayEvent::Submit(submission) => self.submit(now, submission, out),
            GatewayEvent::Lookup { call, id } => {
                self.readers.add_waiter(now, call, id, now, &mut self.ledger, out);
            }
            GatewayEvent::Wait { call, id, until } => {
                let until = until.min(now + self.ledger.limits.wait);
                self.readers
                    .add_waiter(now, call, id, until, &mut self.ledger, out);
            }
            GatewayEvent::Cancel { call } => self.readers.cancel(call),
        }
        self.after_event(now, out);
    }

    fn wake(&mut self, now: Instant, out: &mut Vec<GatewayCommand>) {
        self.admission.wake(now, &mut self.ledger, out);
        self.readers.wake(now, &mut self.ledger, out);
        self.collector.wake(now, &mut self.ledger, out);
        self.retention.wake(now, &self.admission, &mut self.ledger, out);
        self.after_event(now, out);
    }

    fn deadline(&self) -> Option<Deadline> {
        let gauge = (self.reported_gauge != Some(self.gauge())).then_some(self.next_gauge_at);
        [
            (self.depth_query_at, "ask for the depth of inbound"),
            (self.admission.deadline(), "send again"),
            (self.readers.deadline(), "a wait is over"),
            (self.collector.deadline(), "collect again"),
            (self.retention.deadline(&self.ledger), "a retention is over"),
            (self.catch_up.deadline(), "read missed answers"),
            (gauge, "report the gauge"),
        ]
        .into_iter()
        .filter_map(|(at, reason)| at.map(|at| Deadline { at, reason }))
        .min()
    }
}

/// The refusal of an expression that calls a function which is not deployed.
fn unknown_function_refusal(expression: &Expression, submission: &Submission) -> Option<Response> {
    let (name, span) = expression
        .calls()
        .find(|(name, _)| !submission.functions.contains_key(*name))?;
    let diagnostic = Diagnostic::new(
        code::UNKNOWN_FUNCTION,
        format!("no function `{name}` is deployed"),
    )
    .at(span)
    .help("`tally functions` lists them, and `tally deploy` adds one");
    Some(Response::Refused {
        failure: Failure::Syntax,
        diagnostics: vec![diagnostic],
    })
}

fn truncated_outcome(outcome: &Outcome) -> String {
    outcome.to_string().chars().take(MAX_NOTE_CHARS).collect()
}

/// Whether an outcome is a result of the request alone. A failure of the platform itself contradicts no other outcome.
fn is_deterministic(outcome: &Outcome) -> bool {
    outcome.value().err().is_none_or(Failure::is_deterministic)
}
