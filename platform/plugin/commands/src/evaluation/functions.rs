//! Generates the experiment files for the topics `functions` and `hundred` of `tally evaluate`: many functions, of
//! which a few get nearly all calls.
//!
//! Do not tune a scaling policy on these loads, because the policies are judged on them.

use std::fmt::Write as _;

/// The functions of one group, each with a rank from 1.
const FUNCTIONS_PER_GROUP: usize = 20;
/// The function of rank r gets this many calls an hour, divided by r to the power of [`SKEW`].
const TOP_CALLS_PER_HOUR: f64 = 36_000.0;
/// As in production (Shahrad et al., USENIX ATC 2020, section 3.3), a few functions get nearly all calls, and many get
/// fewer than one a minute.
const SKEW: f64 = 2.5;
/// The mean durations in milliseconds, which repeat through the ranks.
const MEAN_DURATIONS_MS: [u32; 5] = [50, 200, 20, 100, 400];

const EXPECTATIONS: &str = r#"
[[expect]]
that = "lost == 0 && wrong == 0 && conflicting == 0 && duplicated == 0"
when = "always"

[[expect]]
that = "success_rate >= 99%"
"#;

/// Twenty functions, for as long as a run on kind can afford.
pub(super) fn twenty() -> String {
    experiment(
        "functions",
        30_700,
        FUNCTIONS_PER_GROUP,
        "warmup = \"10s\", measure = \"80s\"",
    )
}

/// Five such groups, and a warm-up in which each autoscaler settles.
pub(super) fn hundred() -> String {
    experiment(
        "hundred",
        30_800,
        5 * FUNCTIONS_PER_GROUP,
        "warmup = \"1m\", measure = \"4m\"",
    )
}

fn experiment(name: &str, seed: u64, functions: usize, phases: &str) -> String {
    let mut platform = format!(
        r#"version = 1
name = "{name}"
title = "{functions} functions, most of them rarely called"
seed = {seed}
phases = {{ {phases}, drain = "60s" }}

[platform]
protocol = "none"
slots = 1
start_timeout = "3m"
"#
    );

    let mut loads = String::new();
    for number in 0..functions {
        let index = number % FUNCTIONS_PER_GROUP;
        let millis = MEAN_DURATIONS_MS[index % MEAN_DURATIONS_MS.len()];
        let rank = index as f64 + 1.0;
        let calls_per_hour = TOP_CALLS_PER_HOUR / rank.powf(SKEW);
        // Writing to a string cannot fail.
        let _ = writeln!(
            platform,
            r#"functions.f{number:02} = {{ mean = "{millis}ms", dist = "lognormal" }}"#
        );
        let _ = write!(
            loads,
            r#"
[[load]]
name = "f{number:02}"
pattern = "poisson"
rate = "{calls_per_hour:.0}/h"
expr = ["f{number:02}(1)"]
"#
        );
    }
    platform + &loads + EXPECTATIONS
}
