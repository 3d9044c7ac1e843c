//! Faults with proof: set up, inject, confirm the effect, recover, confirm the recovery, clean up.
//!
//! Every system under test has faults of its own, each a [`Fault`]. This crate plays them at their times and records the six steps. If the
//! effect or the end of one cannot be confirmed, the run is inconclusive.

mod busy;
mod context;
mod fault;
mod schedule;

pub use busy::BusyFault;
pub use context::{Context, Silent};
pub use fault::{Aim, Fault, FaultError, Order, Programs, play, wait_until};
pub use schedule::{Planned, run, sleep_until};
