//! The async driver of all state machines: passes events in and carries out their commands. It makes no decisions.
//!
//! The machines are those of `tally-roles`, and the terms of `tally-model` and `tally-ports` apply. An *inbox* is the
//! bounded channel in which events wait for one machine.
//!
//! # Example
//!
//! `drive` takes a submission from the gateway's `Inbox`, and calls `Machine::handle` with the time of the
//! `SystemClock`. Its caller passes each resulting `PortCommand` to `PortRunner::run`, which makes the call on one of
//! the `Ports` in a tokio task. The result returns to the inbox as a `PortEvent`, so the machine never waits for IO.
//! When `Machine::deadline` is due, `drive` calls `Machine::wake`.

mod clock;
mod driver;
mod external_scaler;
mod observations;
mod ports;

pub use clock::SystemClock;
pub use driver::{Inbox, drive, inbox};
pub use external_scaler::external_scalers;
pub use observations::ObservationLog;
pub use ports::{PortRunner, Ports};
