//! Golden tests of Tally's measurements: real runs against services with known behaviour, compared with what Tally reports.
//!
//! Other tests check the same for single components, or with other services:
//!
//! | claim | test |
//! |---|---|
//! | requests are still sent while a server is stalled | `harness/clients/tests/generator/open.rs` |
//! | a delay of a server is the latency that is recorded | `harness/clients/tests/generator/open.rs` |
//! | etcd's latency matches the injected delay | `tests/commands/faults.rs` |
//! | a fault of a service without effect gives exit code 3 | `tests/commands/faults.rs` |
//! | a fault of the platform without effect gives exit code 3 | `tests/chaos/faults.rs` |
//! | a defect planted in a record gives exit code 4 | `tests/chaos/planted.rs` |
//!
//! A busy machine adds a varying delay to every time. So a wrong number is measured again, and a run whose generator was late
//! is not judged.

#![allow(clippy::unwrap_used, reason = "a set-up that fails must fail the test")]
#![allow(clippy::print_stderr, reason = "a failure shows the earlier tries")]

#[path = "support/mock_server.rs"]
#[allow(dead_code, reason = "shared with tests that use more of it")]
mod mock_server;
#[path = "golden/outage.rs"]
mod outage;
#[path = "golden/planted.rs"]
mod planted;
#[path = "support/program.rs"]
#[allow(dead_code, reason = "shared with tests that use more of it")]
mod program;
#[path = "golden/timings.rs"]
mod timings;

use program::{Done, Sandbox};
use serde_json::Value;

/// Most attempts to measure a number.
const TRIES: usize = 5;
/// Nanoseconds of a millisecond.
pub(crate) const MS: f64 = 1e6;

/// Runs an experiment until `judge` accepts the report of its trial; fails with the last complaint. `text` creates the
/// experiment for each attempt, with a fresh server.
pub(crate) fn judged(
    name: &str,
    mut text: impl FnMut(&Sandbox) -> String,
    mut judge: impl FnMut(&Sandbox, &Value) -> Result<(), String>,
) {
    let mut complaint = None;
    for _ in 0..TRIES {
        let sandbox = Sandbox::new();
        let file = sandbox.write(&format!("{name}.toml"), &text(&sandbox));
        let done: Done = sandbox.tally(&["run", &file, "--json"]);
        if done.is_only_late() {
            eprintln!("{name}: the generator was late, so its times are not judged");
            continue;
        }
        let message = done.expect(0).json();
        match judge(&sandbox, &message["experiments"][0]["report"]["trials"][0]) {
            Ok(()) => return,
            Err(wrong) => {
                eprintln!("{name}: {wrong}");
                complaint = Some(wrong);
            }
        }
    }
    match complaint {
        Some(complaint) => panic!("{name}: {complaint}, and no better in {TRIES} tries"),
        None => program::skip(format_args!("{name}: the generator was late in every try")),
    }
}

/// Latencies of a window, by name: `p50`, `min` and others, in milliseconds.
pub(crate) fn latency(trial: &Value, window: &str, which: &str) -> f64 {
    let windows = trial["summary"]["windows"].as_array().unwrap();
    let found = windows.iter().find(|known| known["name"] == window);
    let found = found.unwrap_or_else(|| panic!("there is no window `{window}`"));
    found["latency"][which].as_f64().unwrap() / MS
}

/// Says what is wrong unless `found` is `truth` within `tolerance`.
pub(crate) fn close(what: &str, found: f64, truth: f64, tolerance: f64) -> Result<(), String> {
    if (found - truth).abs() <= tolerance {
        Ok(())
    } else {
        Err(format!(
            "{what} reads {found:.2}, and is {truth:.2} +- {tolerance:.2}"
        ))
    }
}
