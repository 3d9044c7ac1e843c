//! What virtual users send, as their scheduler sees it.

use bytes::Bytes;
use tally_clients::{Exchange, Hop, Response};
use tally_config::Think;
use tally_history::{Completion, Ending, Outcome};

use crate::outcome::Completed;
use crate::requests::RequestPosition;

/// How many requests a user may have in flight: as many as a browser has connections to one server.
pub(crate) const STRANDS: usize = 6;

/// One request of a user.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Turn {
    /// The request's place in the trial. Its `ordinal` is the number of the iteration within the load.
    pub(crate) position: RequestPosition,
    /// The index of the user in this process, dense from 0.
    pub(crate) user: u32,
    /// Which of the user's parallel requests it is; otherwise 0.
    pub(crate) strand: usize,
    /// The number of the user among those of all agents.
    pub(crate) global_user: u32,
    /// When the request is due, in nanoseconds since the start of the trial.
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
    /// The iteration sends no request. The user only pauses: for this time, or else for the load's `think`.
    Never(Option<Think>),
}

/// What a user does after a response. A `Think` is the pause that comes first; `None` stands for the load's `think`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Next {
    /// The iteration has another request.
    Step(Option<Think>),
    /// The iteration is over.
    End(Option<Think>),
    /// The same strand takes another of the parallel requests.
    ParallelStep,
    /// Other strands are still busy.
    AwaitOtherStrands,
}

/// How an iteration ends that has no other request than `only`.
pub(super) fn ending_after(only: &Completion) -> Ending {
    if only.outcome == Outcome::Ok {
        Ending::Completed
    } else {
        Ending::Failed
    }
}

/// What the users of one load send. It runs on the sending thread.
pub(crate) trait Behavior: Send {
    /// Whether a user ever sends requests in parallel.
    fn has_strands(&self) -> bool {
        false
    }

    /// How many users have a state from an earlier run of the load.
    fn known_users(&self) -> usize {
        0
    }

    /// Starts the users' iteration numbers at `count`, because the load has already used the lower ones.
    fn skip_iterations(&mut self, _count: u32) {}

    /// Begins an iteration, and returns when it sends its first request.
    fn begin(&mut self, _turn: Turn) -> Start {
        Start::After(0)
    }

    /// The index of the server that gets the current or next request of a strand; none for the target.
    fn origin(&self, _user: u32, _strand: usize) -> Option<usize> {
        None
    }

    /// See [`Script::follows_url`](tally_clients::Script::follows_url).
    fn follows_url(&self, _user: u32, _strand: usize) -> bool {
        false
    }

    /// Where the response to the current request of a strand ends, if it is a stream of events.
    fn stream_end(&self, _user: u32, _strand: usize) -> Option<tally_clients::StreamEnd> {
        None
    }

    /// See [`Script::max_redirects`](tally_clients::Script::max_redirects).
    fn max_redirects(&self, _user: u32, _strand: usize) -> Option<u8> {
        None
    }

    /// Appends the request, which is due now, and returns its [upload](tally_clients::Source::write_sharing).
    fn write(&mut self, turn: Turn, out: &mut Vec<u8>) -> Vec<Bytes>;

    /// See [`Script::has_websockets`](tally_clients::Script::has_websockets).
    fn has_websockets(&self) -> bool {
        false
    }

    /// Whether an open loop is to reuse the user that was idle last. Consecutive messages then share a connection, on which
    /// their order is known.
    fn keeps_to_few_users(&self) -> bool {
        false
    }

    /// The WebSocket of a user, once it has one.
    fn websocket(&mut self, _user: u32) -> Option<&mut tally_clients::WebSocket> {
        None
    }

    /// Whether `message` is the one that the user's current request waits for.
    fn is_awaited(&self, _user: u32, _message: &Response) -> bool {
        true
    }

    /// The user of a closed loop has finished, or waits for a later stage.
    fn leave(&mut self, _user: u32) {}

    /// How many further strands begin with the request that was just written.
    fn fork(&mut self, _user: u32) -> u32 {
        0
    }

    /// Sees a redirect that the request of a user and strand follows.
    fn on_redirect(&mut self, _user_and_strand: (u32, usize), _hop: Hop<'_>) {}

    /// Sees the last `request` that was sent for a user and strand. Without a response, `partial` is what had arrived of one.
    fn observe(
        &mut self,
        _user_and_strand: (u32, usize),
        _request: &[u8],
        _exchange: &Exchange,
        _partial: Option<&Response>,
    ) {
    }

    /// If every response ends an iteration, whatever its checks say, another thread may apply them in place of [`Self::complete`].
    /// Then this returns the user's cookies, which that thread must mask.
    fn defer_checks(&self, _user: u32) -> Option<Vec<String>> {
        None
    }

    /// Decides the outcome of the request, and what follows.
    fn complete(&mut self, turn: Turn, exchange: &Exchange) -> (Completed, Next);

    /// A user that is pausing within an iteration, and a new due time for its next request. Called until it returns none, after
    /// each request and each response.
    fn reschedule(&mut self) -> Option<(u32, u64)> {
        None
    }

    /// Classifies the user's iteration for the history, given its `last` request. `is_cut_off` says that the trial leaves
    /// no time for the next request.
    fn ending(&mut self, _user: u32, _is_cut_off: bool, last: &mut Completion) -> Ending {
        ending_after(last)
    }

    /// Releases what the user kept for its iteration, which is over or was cut off.
    fn end(&mut self, _user: u32) {}
}
