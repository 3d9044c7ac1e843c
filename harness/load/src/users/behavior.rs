//! What virtual users send, as their scheduler sees it.

use tally_clients::{Exchange, Hop, Response};
use tally_config::Think;
use tally_history::{Completion, Ending, Outcome};

use crate::outcome::Completed;
use crate::requests::RequestPosition;

/// How many requests a user may have in flight: as many as a browser has connections to one server.
pub(crate) const LANES: usize = 6;

/// One request of a user.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Turn {
    /// Its `ordinal` is the number of the iteration within the load.
    pub(crate) which: RequestPosition,
    /// The index of the user in this process, dense from 0.
    pub(crate) user: u32,
    /// Which of the user's parallel requests it is; otherwise 0.
    pub(crate) lane: usize,
    /// The number of the user among those of all agents.
    pub(crate) global_user: u32,
    /// When it is due.
    pub(crate) due: u64,
    /// Whether it begins an iteration.
    pub(crate) is_first: bool,
    /// A random number for the iteration, which depends on the seed and not on timing.
    pub(crate) draw: u64,
}

/// When an iteration sends its first request.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Start {
    /// After this many nanoseconds.
    After(u64),
    /// It has none, only a pause.
    Never(Option<Think>),
}

/// What a user does after a response, and its pause before that; none stands for the load's `think`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Next {
    /// The iteration has another request.
    Step(Option<Think>),
    /// The iteration is over.
    End(Option<Think>),
    /// The same lane takes another of the parallel requests.
    Beside,
    /// Other lanes are still busy.
    Wait,
}

/// What the users of one load send. It runs on the sending thread.
pub(crate) trait Behavior: Send {
    /// Whether a user ever sends requests in parallel.
    fn has_lanes(&self) -> bool {
        false
    }

    /// The load has had `count` iterations before these users, whose own numbers must not repeat any of them.
    fn skip_iterations(&mut self, _count: u32) {}

    /// An iteration is due.
    fn begin(&mut self, _turn: Turn) -> Start {
        Start::After(0)
    }

    /// The other origin that gets the current or next request of a lane.
    fn origin(&self, _user: u32, _lane: usize) -> Option<usize> {
        None
    }

    /// See [`Script::follows_url`](tally_clients::Script::follows_url).
    fn follows_url(&self, _user: u32, _lane: usize) -> bool {
        false
    }

    /// Where the response to the current request of a lane ends, if it is a stream of events.
    fn stream_end(&self, _user: u32, _lane: usize) -> Option<tally_clients::StreamEnd> {
        None
    }

    /// See [`Script::max_redirects`](tally_clients::Script::max_redirects).
    fn max_redirects(&self, _user: u32, _lane: usize) -> Option<u8> {
        None
    }

    /// Appends the request, which is due now.
    fn write(&mut self, turn: Turn, out: &mut Vec<u8>);

    /// How many further lanes begin with the request that was just written.
    fn fork(&mut self, _user: u32) -> u32 {
        0
    }

    /// Sees a redirect that the request of a user and lane follows.
    fn on_redirect(&mut self, _from: (u32, usize), _hop: Hop<'_>) {}

    /// Sees the last `request` that was sent for a user and lane. Without a response, `partial` is what had arrived of one.
    fn observe(
        &mut self,
        _from: (u32, usize),
        _request: &[u8],
        _exchange: &Exchange,
        _partial: Option<&Response>,
    ) {
    }

    /// Decides the outcome of the request, and what follows.
    fn complete(&mut self, turn: Turn, exchange: &Exchange) -> (Completed, Next);

    /// Passes a completed request on to `record`, or holds it back until a later one shows what it meant.
    fn record(&mut self, _turn: Turn, completed: Completed, record: &dyn Fn(Completed)) {
        record(completed);
    }

    /// Passes on those that are still held back when the load ends.
    fn flush(&mut self, _record: &dyn Fn(Completed)) {}

    /// A user that is pausing within an iteration, and a new due time for its next request. Called until it returns none, after
    /// each request and each response.
    fn reschedule(&mut self) -> Option<(u32, u64)> {
        None
    }

    /// How the user's iteration ended, with the request `last`. `is_cut` says that the trial leaves no time for its next one.
    fn ending(&mut self, _user: u32, _is_cut: bool, last: &mut Completion) -> Ending {
        if last.outcome == Outcome::Ok {
            Ending::Completed
        } else {
            Ending::Failed
        }
    }

    /// The user's iteration is over, or was cut off.
    fn end(&mut self, _user: u32) {}
}
