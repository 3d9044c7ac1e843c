//! What the clients have sent, and what they wait for.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tally_model::{AnswerMessage, Instant, RequestId};
use tally_roles::gateway::CallId;

use crate::timeline::{Request, Schedule, Sighting, TimelineRequest};

/// Why the gateway was asked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    Submit,
    Reread,
    Sample,
}

pub(crate) struct Group {
    pub(crate) think: Duration,
    pub(crate) requests: Schedule,
}

pub(crate) struct Open {
    pub(crate) request: Request,
    pub(crate) work_key: u64,
    /// The group of users that it belongs to.
    pub(crate) group: Option<usize>,
    pub(crate) reached: bool,
}

/// All clients of a run.
pub(crate) struct Clients {
    pub(crate) origin: Instant,
    pub(crate) tag: String,
    pub(crate) timeout: Duration,
    pub(crate) closed_end: Instant,
    pub(crate) schedule: Schedule,
    pub(crate) next: Option<TimelineRequest>,
    /// A user had no further request to send.
    pub(crate) ran_dry: bool,
    pub(crate) groups: Vec<Group>,
    pub(crate) open: BTreeMap<u64, Open>,
    pub(crate) by_id: BTreeMap<RequestId, u64>,
    /// Answers whose id belongs to no known request yet, with the time at which they came.
    pub(crate) early: BTreeMap<RequestId, Vec<(Instant, Arc<AnswerMessage>)>>,
    pub(crate) calls: BTreeMap<CallId, (u64, Purpose)>,
    pub(crate) next_call: CallId,
    pub(crate) rereading: bool,
    /// No new requests are sent; only those whose acceptance is unknown are repeated.
    pub(crate) draining: bool,
    pub(crate) finished: Vec<Request>,
    pub(crate) sights: Vec<Sighting>,
}

impl std::fmt::Debug for Clients {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Clients")
            .field("open", &self.open.len())
            .finish_non_exhaustive()
    }
}

impl Default for Clients {
    fn default() -> Self {
        Self {
            origin: Instant::ZERO,
            tag: String::new(),
            timeout: Duration::ZERO,
            closed_end: Instant::ZERO,
            schedule: Box::new(std::iter::empty()),
            next: None,
            ran_dry: false,
            groups: Vec::new(),
            open: BTreeMap::new(),
            by_id: BTreeMap::new(),
            early: BTreeMap::new(),
            calls: BTreeMap::new(),
            next_call: 1,
            rereading: false,
            draining: false,
            finished: Vec::new(),
            sights: Vec::new(),
        }
    }
}

impl Clients {
    /// Requests that were begun and are not over.
    pub(crate) fn open(&self) -> usize {
        self.open.len()
    }

    /// Whether requests with due times are still to come.
    pub(crate) const fn has_more(&self) -> bool {
        self.next.is_some()
    }

    /// Takes all open requests in their current state.
    pub(crate) fn take_open(&mut self) -> Vec<Request> {
        let left = std::mem::take(&mut self.open).into_values();
        left.map(|open| open.request).collect()
    }

    pub(crate) fn call(&mut self, n: u64, purpose: Purpose) -> CallId {
        let call = self.next_call;
        self.next_call += 1;
        self.calls.insert(call, (n, purpose));
        call
    }
}
