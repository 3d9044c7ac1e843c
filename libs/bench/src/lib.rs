//! The command line that every benchmark of the workspace shares.
//!
//! Cargo passes the same arguments to every benchmark executable, so all of them must accept the same flags, and a filter that
//! matches nothing in one of them is no error. `cargo bench -- --help` lists the flags.

mod args;
mod console;
mod criterion;
mod runner;

pub use args::Args;
pub use criterion::run_criterion;
pub use runner::{Benchmark, run, target_directory};
