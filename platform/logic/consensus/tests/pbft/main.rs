//! PBFT against a network that is out to break it: deterministic, seeded, with invariants after every step.
//!
//! A failure names its seed; the same seed gives the same run.

#![allow(
    clippy::unwrap_used,
    clippy::panic,
    unreachable_pub,
    reason = "a test world: what goes wrong in it is a failed test"
)]

mod fixtures;
mod invariants;
mod new_view_encoding;
mod queries;
mod rng;
mod scenarios;
mod world;
