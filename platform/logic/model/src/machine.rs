//! The interface of every role: a state machine that takes events and returns commands, without IO.

use crate::Instant;

/// When a machine wants to be woken, and why.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Deadline {
    /// The machine is never woken before this time.
    pub at: Instant,
    /// The reason, for traces.
    pub reason: &'static str,
}

impl Deadline {
    /// The earlier of two optional deadlines.
    pub fn earlier(a: Option<Self>, b: Option<Self>) -> Option<Self> {
        match (a, b) {
            (Some(a), Some(b)) => Some(if a.at <= b.at { a } else { b }),
            (one, None) | (None, one) => one,
        }
    }
}

/// A role as a state machine.
///
/// Bad input is an error value, a failure of the outside arrives as an event, and a bug in the code is an assertion. `now`
/// and randomness are arguments. The same machines run under one async driver (`tally-runtime`) and in the simulator.
pub trait Machine {
    /// Its input.
    type Event;
    /// Its output, for the driver to carry out.
    type Command;

    /// Handles one event and appends the commands that follow from it to `out`.
    fn handle(&mut self, now: Instant, event: Self::Event, out: &mut Vec<Self::Command>);

    /// Called at or after [`Machine::deadline`].
    fn wake(&mut self, now: Instant, out: &mut Vec<Self::Command>);

    /// When [`Machine::wake`] is next due; queried again after every call.
    fn deadline(&self) -> Option<Deadline>;
}
