//! Tests of verdicts: faults must have an effect, answers must be right, and records complete.

#![allow(clippy::unwrap_used, reason = "a set-up that fails must fail the test")]

#[path = "chaos/byzantine.rs"]
mod byzantine;
#[path = "chaos/disk.rs"]
mod disk;
#[path = "chaos/faults.rs"]
mod faults;
#[path = "chaos/network.rs"]
mod network;
#[path = "chaos/planted.rs"]
mod planted;
#[path = "support/program.rs"]
#[allow(dead_code, reason = "shared with tests that use more of it")]
mod program;
