//! Real runs against services with known behaviour, compared with what Tally reports.
//!
//! A busy machine can only add to a time, so these tests check lower bounds, and figures against the record that they come from.
//! `tests/zoo/accuracy.py` measures how close Tally's times are to the true ones.
//!
//! Other tests check the same for single components, or with other services:
//!
//! | claim | test |
//! |---|---|
//! | requests are still sent while a server is stalled | `harness/clients/tests/generator/open.rs` |
//! | a delay of a server is the latency that is recorded | `harness/clients/tests/generator/open.rs` |
//! | etcd's latency matches the injected delay | `tests/harness/faults.rs` |
//! | a fault of a service without effect gives exit code 3 | `tests/harness/faults.rs` |
//! | a fault of the platform without effect gives exit code 3 | `tests/platform/chaos/faults.rs` |
//! | a defect planted in a record gives exit code 4 | `tests/platform/chaos/planted.rs` |

mod outage;
mod planted;
mod timings;

use serde_json::Value;

use crate::program::Sandbox;

/// Nanoseconds of a millisecond.
const MS: f64 = 1e6;

/// Runs an experiment that must pass, and returns the report of its trial.
fn trial(sandbox: &Sandbox, text: &str) -> Value {
    let file = sandbox.write("golden.toml", text);
    let done = sandbox.tally(&["run", &file, "--json"]).expect_of_run(0);
    done.json()["experiments"][0]["report"]["trials"][0].take()
}
