//! The command line that every benchmark of the workspace shares.
//!
//! Cargo passes the same arguments to every benchmark executable, so all of them must accept the same flags, and a
//! filter that matches nothing in one of them is no error. `cargo bench -- --help` lists the flags.
//!
//! # Example
//!
//! The `main` of an executable makes each of its benchmarks with `Benchmark::new` and passes them to `run`, which
//! parses the `Args` and runs those that the filter selects. One that takes minutes is marked with `Benchmark::slow`,
//! so that a bare `cargo bench` leaves it out. An executable with a criterion suite calls `run_criterion` instead.

mod args;
mod console;
mod criterion;
mod runner;

pub use args::Args;
pub use criterion::run_criterion;
pub use runner::{Benchmark, run, target_directory};
