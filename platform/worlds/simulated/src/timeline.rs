//! The input and the output of a run: what clients do, and what they saw. Independent of any file format.

use std::sync::Arc;
use std::time::Duration;

use tally_model::{AnswerMessage, Instant, Outcome, RequestId};

/// One request of a timeline.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TimelineRequest {
    /// Its number, which names it in everything that is recorded; never used twice.
    pub n: u64,
    /// When it is due, since the start of the timeline. Ignored for requests of [`Users`].
    pub due: Duration,
    /// What is sent.
    pub expression: String,
    /// Selects the simulated service times of its tasks.
    pub work_key: u64,
}

/// Requests in the order they are due, or in the order in which users take them.
pub type Schedule = Box<dyn Iterator<Item = TimelineRequest> + Send>;

/// Closed-loop users: each thinks, sends a request, waits for the answer, and repeats.
pub struct Users {
    /// The number of users.
    pub users: u32,
    /// From an answer to the next request of the same user, and before the first.
    pub think_time: Duration,
    /// Their requests; each user takes the next one when it is ready.
    pub requests: Schedule,
}

impl std::fmt::Debug for Users {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Users")
            .field("users", &self.users)
            .finish_non_exhaustive()
    }
}

/// Everything that clients do.
pub struct Timeline {
    /// Requests with due times, in their order.
    pub schedule: Schedule,
    /// Users, if any.
    pub users: Vec<Users>,
    /// When users stop sending new requests, relative to the start.
    pub closed_loop_end: Duration,
    /// When clients stop sending and poll for outstanding answers, relative to the start.
    pub drain_start: Duration,
    /// Names the run on the platform; idempotency keys begin with it.
    pub tag: String,
    /// How long a request whose connection fails is tried again.
    pub timeout: Duration,
}

impl std::fmt::Debug for Timeline {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Timeline")
            .field("users", &self.users.len())
            .field("tag", &self.tag)
            .finish_non_exhaustive()
    }
}

/// Why a request has no status.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Missing {
    /// No attempt reached the platform.
    Refused,
    /// An attempt reached it and no response came back.
    Unknown,
}

/// One request from its due time to its end. Times are of the world's clock.
#[derive(Clone, Debug)]
pub struct Request {
    /// See [`TimelineRequest::n`].
    pub n: u64,
    /// When it was due.
    pub due_at: Instant,
    /// When it was first sent.
    pub sent: Instant,
    /// When the last response to it arrived.
    pub first_byte: Option<Instant>,
    /// When its answer arrived.
    pub answered_at: Option<Instant>,
    /// The HTTP status of the last response; 0 if there was none.
    pub status: u16,
    /// Why there is no status.
    pub missing: Option<Missing>,
    /// Whether the client was notified that it is accepted.
    pub accepted: bool,
    /// Whether the platform did not know its id at the latest poll.
    pub is_forgotten: bool,
    /// The id the platform gave it.
    pub id: Option<RequestId>,
    /// Further ids that later attempts were given; an idempotent platform gives none.
    pub other_ids: Vec<RequestId>,
    /// How often it was sent, always under one key.
    pub attempts: u32,
    /// The submitted expression.
    pub expression: String,
    pub answer: Option<Arc<AnswerMessage>>,
}

/// An answer under an id that no request is known to have.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stray {
    /// The id it came under.
    pub id: RequestId,
    /// When it arrived.
    pub at: Instant,
    /// What was answered.
    pub outcome: Outcome,
}

/// A repeated observation of the outcome of an answered request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sighting {
    /// Which request.
    pub n: u64,
    /// When it was seen.
    pub at: Instant,
    /// Whether it was delivered on the stream, rather than read.
    pub delivered: bool,
    /// What was seen; none if the platform did not know it.
    pub outcome: Option<Outcome>,
    /// When the platform completed the answer; distinguishes outcome records.
    pub completed_at: Option<Instant>,
}
