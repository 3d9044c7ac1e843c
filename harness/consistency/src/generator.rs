//! The interface of a generator. Times are nanoseconds since the start of the trial.
//!
//! A purely random mix would test little at a low rate. So a generator begins with one operation of each kind that its
//! checker needs, and tries to have acknowledged data in place that each fault could lose.

use crate::call::{Call, Ended, Reply};
use crate::function::Function;
use crate::timeline::Timeline;

/// Draws a number from 0 to its argument, inclusive.
pub type Draw<'a> = dyn FnMut(u64) -> u64 + 'a;

/// When, and for whom, a generator is asked.
#[derive(Clone, Copy, Debug)]
pub struct Moment<'a> {
    /// The faults of the trial.
    pub timeline: &'a Timeline,
    /// The time.
    pub now: u64,
    /// The virtual user; `u32::MAX` if there is none, as after the load.
    pub user: u32,
}

/// Chooses the operations of one load, and remembers what the reads after it have to find.
pub trait Generator: std::fmt::Debug + Send {
    /// The first operation of an iteration.
    fn next(&mut self, at: Moment<'_>, draw: &mut Draw<'_>) -> Call;

    /// Learns how `call` ended. Returns the next operation of its iteration, and the pause before that.
    fn observe(&mut self, at: Moment<'_>, call: &Call, ended: &Ended) -> Option<(Call, u64)>;

    /// Two conflicting operations to send at the same moment, because at a low rate no others overlap. Races count from 1.
    fn race(&mut self, _number: u32, _draw: &mut Draw<'_>) -> Option<[Call; 2]> {
        None
    }

    /// A user's pause is over: it sends `call`, or its iteration has ended.
    fn resume(&mut self, _at: Moment<'_>, _call: Option<&Call>) {}

    /// Moves the end of a pause, if needed. Returns the user, and the new time of its next operation.
    fn reschedule(&mut self, _at: Moment<'_>) -> Option<(u32, u64)> {
        None
    }

    /// A read of each key that has been in use.
    fn final_reads(&self) -> Vec<Call>;

    /// How much of the expected content of `key` is missing from `reply`, such as a number of elements. The key is read
    /// again while this number shrinks.
    fn missing(&self, _key: u32, _reply: &Reply) -> usize {
        0
    }

    /// If `reply` to a read of `key` may be a full page, because no read was longer: a write that makes the whole list longer.
    fn outgrow(&mut self, _key: u32, _reply: &Reply) -> Option<Call> {
        None
    }

    /// Whether the service is allowed to lose data, so that the final reads need not wait for missing elements.
    fn may_lose(&self) -> bool {
        false
    }

    /// For a model without final reads: the start of an iteration that shows whether the service responds.
    fn probe(&self, _number: u32) -> Option<Call> {
        None
    }

    /// For a lock: the start of an iteration of the client `number` after the load. All of them ask for the same lock.
    fn contend(&self, _number: u32) -> Option<Call> {
        None
    }
}

/// What the experiment says about a load.
#[derive(Clone, Debug)]
pub struct Workload {
    pub name: String,
    /// The operations that it can send.
    pub operations: Vec<Offered>,
    /// How many keys are in use at a time.
    pub keys: u32,
    /// After how many acknowledged writes a key that grows is replaced.
    pub writes_per_key: u32,
    /// How many different values are written; none if they are unique.
    pub distinct_values: Option<u32>,
    /// How long a lock is held, in nanoseconds.
    pub hold: u64,
    /// The users of a closed loop.
    pub users: Option<u32>,
    /// Whether its clients are spread over several nodes.
    pub is_spread: bool,
    /// Whether it is the only load.
    pub is_only_load: bool,
    /// Whether the service starts without data.
    pub starts_empty: bool,
    /// Whether requests are retried.
    pub has_retries: bool,
}

/// An operation as the experiment sends it.
#[derive(Clone, Debug)]
pub struct Offered {
    /// See [`Function::name`].
    pub name: &'static str,
    /// Whether its request names the key.
    pub has_key: bool,
    /// Whether it has `{{ value }}` or `{{ captured }}`.
    pub has_value: bool,
    /// Whether something is captured from its response.
    pub captures: bool,
}

/// Why a load cannot test its model.
#[derive(Debug)]
pub struct Refusal {
    /// What is wrong.
    pub message: String,
    /// What to change.
    pub help: &'static str,
}

impl Workload {
    pub(crate) fn get(&self, function: &Function) -> Option<&Offered> {
        self.operations
            .iter()
            .find(|operation| operation.name == function.name)
    }

    pub(crate) fn has(&self, function: &Function) -> bool {
        self.get(function).is_some()
    }

    /// Whether the request of `function` has `{{ key }}`. A request with a fixed name instead is refused, unless the
    /// load has one key, is the only load, and the key is `known_empty`.
    pub(crate) fn is_keyed(&self, function: &Function, known_empty: bool) -> Result<bool, Refusal> {
        let is_keyed = self.get(function).is_none_or(|operation| operation.has_key);
        let allows_fixed_name = self.keys == 1 && self.is_only_load && known_empty;
        if is_keyed || allows_fixed_name {
            return Ok(is_keyed);
        }
        Err(Refusal {
            message: format!(
                "`{}` of the load `{}` does not send `{{{{ key }}}}`",
                function.name, self.name
            ),
            help: "a fixed name needs `keys = 1` and a single load, and for a queue a program that starts empty in `{{ folder }}`",
        })
    }
}
