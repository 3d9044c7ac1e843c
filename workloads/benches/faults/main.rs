//! `cargo bench --bench faults -- [NAME...]`: whether the platform keeps its promises under hundreds of faults, and what they cost.
//!
//! Without names all of `CLAIMS` are tried, which takes about half an hour. Without `--bench` (as in `cargo test`) each is tried once, in
//! short.

#![allow(
    clippy::print_stdout,
    clippy::unwrap_used,
    clippy::expect_used,
    reason = "a benchmark that fails must stop"
)]

mod claims;
mod orphan;

use std::process::ExitCode;

use claims::Scale;

/// A claim, and the function that tries it.
type Claim = (&'static str, fn(&Scale) -> Vec<Figure>);

const CLAIMS: &[Claim] = &[
    ("kills", claims::kills),
    ("restarts", claims::restarts),
    ("partition", claims::partition),
    ("network", claims::network),
    ("liars", claims::liars),
    ("follower", claims::follower),
    ("orphans", orphan::orphans),
];

/// A figure beside its aim.
pub(crate) struct Figure {
    pub(crate) what: &'static str,
    pub(crate) shown: String,
    pub(crate) aim: &'static str,
    pub(crate) held: bool,
}

fn main() -> ExitCode {
    if tally::is_role() || orphan::is_program() {
        return tally::main();
    }
    let names: Vec<String> = std::env::args()
        .skip(1)
        .filter(|word| !word.starts_with("--"))
        .collect();
    let scale = Scale {
        full: std::env::args().any(|flag| flag == "--bench"),
        runs: tempfile::tempdir().unwrap(),
    };
    let mut all_held = true;
    for (name, claim) in CLAIMS {
        if !names.is_empty() && !names.iter().any(|wanted| wanted == name) {
            continue;
        }
        for Figure {
            what,
            shown,
            aim,
            held,
        } in claim(&scale)
        {
            let mark = if held { "ok    " } else { "MISSED" };
            println!("{mark}  {name:<10} {what}: {shown} (aim: {aim})");
            all_held &= held;
        }
    }
    // A short run is too small for a missed target to count.
    if all_held || !scale.full {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    }
}
