//! Benchmarks of the platform beyond its workloads: `cargo bench reaction`, `cargo bench scaling`, `cargo bench agreement`,
//! `cargo bench faults`.
//!
//! They share one executable, because each executable links all of Tally.

#![allow(
    clippy::print_stdout,
    clippy::print_stderr,
    clippy::unwrap_used,
    clippy::expect_used,
    reason = "a benchmark prints its figures, and stops if it cannot run"
)]

mod agreement;
mod faults;
mod reaction;
mod scaling;

use std::process::ExitCode;

fn main() -> ExitCode {
    if tally::is_role() || faults::is_program() {
        return tally::main();
    }
    let all = [
        reaction::benchmarks(),
        scaling::benchmarks(),
        agreement::benchmarks(),
        faults::benchmarks(),
    ];
    tally_benches::run(all.into_iter().flatten())
}
