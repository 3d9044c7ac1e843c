//! Requests to Tally's own platform as the record has them, and what is needed to check their certificates.
//!
//! Times are nanoseconds since the trial began, unless a field says otherwise.
//! Times inside a [`CertifiedTask`] are the platform's: only their differences are used.

use serde::{Deserialize, Serialize};
use tally_history::{End, Extra, PluginLine, Row, Sample, Timing, TrialTime};
use tally_model::{CertifiedTask, Failure, Layer, Outcome, PlatformConfig, RequestId, SetRecord};

use crate::http_call::HttpCall;

/// What the client knows about a request. In this crate an [`Outcome`] is the value of an expression; a named error counts as `Ok`.
pub type RequestOutcome = tally_history::Outcome;

/// The [`Row::tag`] of a dead-lettered request.
pub(crate) const DEAD_LETTERED: u8 = 1;

/// One of the platform's lines in the history.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[allow(clippy::large_enum_variant, reason = "almost every line is an operation")]
pub enum HistoryLine {
    /// A planned request.
    Op(Operation),
    /// A later read or delivery of an outcome.
    Read(Read),
    /// An answer under an id that no request is known to have.
    Stray(Stray),
    /// What became of an HTTP request that the platform accepted.
    Call(HttpCall),
}

impl PluginLine for HistoryLine {
    fn row(&self) -> Option<Row> {
        let Self::Op(op) = self else { return None };
        Some(op.row())
    }

    fn load(&self) -> u16 {
        if let Self::Op(op) = self { op.load } else { 0 }
    }
}

impl Operation {
    /// What the analysis needs of it. Only outcomes that the arithmetic decides count as successes.
    pub fn row(&self) -> Row {
        let end = match (&self.outcome, self.fate) {
            (Some(Outcome::Error(failure)), _) if !failure.is_deterministic() => End::Failed,
            (Some(_), _) => End::Answered,
            (None, _) if self.sent.is_none() => End::Dropped,
            (None, RequestOutcome::Fail) => End::Refused,
            (None, _) => End::Unanswered,
        };
        let timing = Timing {
            sent: self.sent.map(TrialTime),
            first_byte: self.first_byte.map(TrialTime),
            done: self.done.map(TrialTime),
            gave_up: None,
        };
        let mut row = Row::new(TrialTime(self.intended), timing, end);
        row.accepted = self.accepted;
        row.retried = self.attempts > 1;
        if self.outcome == Some(Outcome::Error(Failure::DeadLettered)) {
            row.tag = DEAD_LETTERED;
        }
        row
    }
}

/// One planned request from its due time to its end.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Operation {
    /// Its number in the plan, from 0.
    pub n: u64,
    /// Which `[[load]]` it belongs to, from 0.
    pub load: u16,
    /// The expression sent.
    pub expression: String,
    /// When it was due.
    pub intended: u64,
    /// When its first byte was written to the socket; none if it was never sent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sent: Option<u64>,
    /// When the first byte of the response to the POST arrived.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_byte: Option<u64>,
    /// When its answer arrived.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub done: Option<u64>,
    /// What became of it.
    pub fate: RequestOutcome,
    /// HTTP status of the last response to the POST; 0 if there was none.
    pub status: u16,
    /// True if the client got 202 (or 200): then the platform must give exactly one answer.
    pub accepted: bool,
    /// The id the platform gave it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<RequestId>,
    /// The answer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outcome: Option<Outcome>,
    /// Other ids that the platform gave when the request was sent again; none if it is idempotent.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub other_ids: Vec<RequestId>,
    /// When the platform computed the final answer, by its own clock. Two such times for one request mean two stored
    /// answers, even if the values are equal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub folded: Option<u64>,
    /// The tasks of the answer, with certificates, as the client received them. `PlatformWriter::operation` moves them to
    /// `certificates.jsonl.zst`, so in a stored history this is empty.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tasks: Vec<CertifiedTask>,
    /// How often it was sent, always with the same idempotency key; 0 if never.
    pub attempts: u32,
    /// Why it failed or is unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// True if there is no answer because the harness stopped waiting while the platform reported that it was still working
    /// on this request, and answered others.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub overdue: bool,
    /// If the harness stopped waiting before the configured service times had to be over: a drain phase that is long enough,
    /// in seconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub needed_drain: Option<u64>,
    /// True if the platform did not respond to the last polls, so it may have an answer that the harness could not read.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unread: bool,
    /// The correct answer, if the request was [masked](crate::AnswerMasker), so that it no longer follows from `expression`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub correct: Option<Outcome>,
}

impl Operation {
    /// A request that was planned and has not been sent.
    pub fn planned(n: u64, load: u16, expression: impl Into<String>, intended: u64) -> Self {
        Self {
            n,
            load,
            expression: expression.into(),
            intended,
            sent: None,
            first_byte: None,
            done: None,
            fate: RequestOutcome::Fail,
            status: 0,
            accepted: false,
            id: None,
            outcome: None,
            other_ids: Vec::new(),
            folded: None,
            tasks: Vec::new(),
            attempts: 0,
            reason: None,
            overdue: false,
            needed_drain: None,
            unread: false,
            correct: None,
        }
    }
}

/// How an answer came to be seen again.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Sight {
    /// The client read it again.
    #[default]
    Read,
    /// The platform pushed it: on the event stream, or in the response to a repeated request.
    Delivery,
}

/// Another reading of an answer after `done`: a reread or a redelivery.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Read {
    /// The number of the request.
    pub n: u64,
    /// When it was received.
    pub at: u64,
    /// Reread or redelivered.
    #[serde(default, skip_serializing_if = "tally_history::is_default")]
    pub sight: Sight,
    /// The answer; none if the platform no longer had it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outcome: Option<Outcome>,
    /// See [`Operation::folded`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub folded: Option<u64>,
}

/// An answer under an id that no request of the trial is known to have.
///
/// It belongs to a request whose outcome the client never learnt, or to one that was refused.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Stray {
    /// The id it came under.
    pub id: RequestId,
    /// When it was received.
    pub at: u64,
    /// What was answered.
    pub outcome: Outcome,
}

/// One line of `certificates.jsonl.zst`: the tasks behind one answer.
///
/// They have their own file because signatures do not compress, and most analyses do not need them. `n` comes first, so that a
/// reader can skip a line without parsing the rest. Due time and expression are repeated here, so that waiting times of tasks
/// can be computed from this file alone.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CertificateLine {
    /// The number of the request.
    pub n: u64,
    /// See [`Operation::intended`]; none in older files.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub intended: Option<u64>,
    /// See [`Operation::expression`]; empty in older files.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub expression: String,
    /// Its tasks, in dependency order.
    pub tasks: Vec<CertifiedTask>,
}

/// `keys.json`: public keys and set records, which are needed to check the certificates of a trial.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct TrialKeys {
    /// See [`tally_history::SCHEMA_VERSION`].
    pub schema_version: u32,
    /// The cluster id in signed messages: 32 hexadecimal digits.
    pub cluster: String,
    /// The platform's configuration: protocol, suite, replicas.
    pub config: PlatformConfig,
    /// Every version of every set record, in the order in which the harness received them.
    pub sets: Vec<SetRecord>,
    /// True if the records could not be fetched after the last answer, so the newest may be missing.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub stale: bool,
}

const LAYERS: usize = Layer::NAMED.len();

/// A [`Sample`] with the platform's fields. Arrays have an entry for each of [`Layer::NAMED`]; see
/// [`LayerSample::index_of`].
#[derive(Clone, Debug, Default, PartialEq)]
pub struct LayerSample {
    /// When the sample was taken.
    pub at: TrialTime,
    /// Tasks that wait in the queue.
    pub visible: [u64; LAYERS],
    /// Tasks that were handed out and are not answered yet.
    pub in_flight: [u64; LAYERS],
    /// Sets that take tasks.
    pub ready: [u32; LAYERS],
    /// Sets that are starting.
    pub starting: [u32; LAYERS],
    /// Accepted requests without an outcome.
    pub pending: u64,
    /// Resident memory in bytes: control plane, largest worker or replica, harness.
    pub rss: [u64; 3],
}

impl LayerSample {
    /// The platform's view of a stored sample.
    pub fn of(Sample { at, extra, rss }: &Sample) -> Self {
        Self {
            at: *at,
            visible: Self::padded(&extra.get::<Vec<_>>("visible")),
            in_flight: Self::padded(&extra.get::<Vec<_>>("in_flight")),
            ready: Self::padded(&extra.get::<Vec<_>>("ready")),
            starting: Self::padded(&extra.get::<Vec<_>>("starting")),
            pending: extra.get("pending"),
            rss: *rss,
        }
    }

    /// The values of the first layers, and zero for the others.
    pub fn padded<T: Copy + Default>(values: &[T]) -> [T; LAYERS] {
        std::array::from_fn(|layer| values.get(layer).copied().unwrap_or_default())
    }

    /// The entry that counts a layer. Those of single functions add up under `call`, so that a sample stays small.
    pub const fn index_of(layer: Layer) -> usize {
        match layer {
            Layer::Function(_) => Layer::Call.index(),
            _ => layer.index(),
        }
    }

    /// Whether a layer has tasks or sets.
    pub fn is_in_use(&self, layer: Layer) -> bool {
        let index = Self::index_of(layer);
        let has_tasks = self.visible[index] > 0 || self.in_flight[index] > 0;
        let has_sets = self.ready[index] > 0 || self.starting[index] > 0;
        has_tasks || has_sets
    }

    /// The sample to store, with the platform's CPU time so far if that is known.
    pub fn with_cpu_time(self, time: Option<std::time::Duration>) -> Sample {
        let mut sample = Sample::from(self);
        if let Some(time) = time {
            sample.extra.set("cpu_time", &(time.as_nanos() as u64));
        }
        sample
    }

    /// The nanoseconds that [`Self::with_cpu_time`] stored.
    pub fn cpu_time(sample: &Sample) -> Option<u64> {
        sample.extra.get("cpu_time")
    }

    /// Sets of all layers that take tasks or are starting.
    pub fn total_sets(&self) -> f64 {
        f64::from(self.ready.iter().chain(&self.starting).sum::<u32>())
    }
}

impl From<LayerSample> for Sample {
    fn from(sample: LayerSample) -> Self {
        // The operators' layers are always stored, and later ones only if they are in use.
        let last_in_use = Layer::NAMED
            .into_iter()
            .rposition(|layer| sample.is_in_use(layer));
        let layers = last_in_use.map_or(0, |last| last + 1).max(Layer::OPERATORS.len());
        let mut extra = Extra::default();
        extra.set("visible", &sample.visible[..layers]);
        extra.set("in_flight", &sample.in_flight[..layers]);
        extra.set("ready", &sample.ready[..layers]);
        extra.set("starting", &sample.starting[..layers]);
        extra.set("pending", &sample.pending);
        Self {
            at: sample.at,
            extra,
            rss: sample.rss,
        }
    }
}
