//! Tests of a slow and broken network around members of the platform.

use super::faults::{ledgers, verified};
use crate::program::{Sandbox, turn};

/// Only sums, so the other sets send no messages.
const SUMS: &str = r#"
version = 1
name = "network"
title = "Messages are held back, lost, doubled and late"
seed = 4
phases = { warmup = "500ms", measure = "6s", drain = "90s" }

[platform]
protocol = "pbft"
scaler = "fixed-1"
task_timeout = "2s"

[[load]]
name = "sums"
pattern = "constant"
rate = "30/s"
expr = { kind = "flat", ops = ["+"] }

[[expect]]
that = "lost == 0 && wrong == 0 && conflicting == 0 && duplicated == 0"
when = "always"
"#;

fn fault(name: &str, keys: &str) -> String {
    format!("[[fault]]\nname = \"{name}\"\noperation = \"add\"\n{keys}\n")
}

/// Each fault of the network has its proof, on processes and in virtual time, and costs no answer.
#[test]
#[ignore = "long: run with --ignored"]
fn network_faults_lose_no_answer() {
    let _turn = turn();
    let faults = [
        fault(
            "deaf",
            "kind = \"blackhole\"\ndirection = \"upstream\"\nrole = \"follower\"\nat = \"500ms\"\nfor = \"500ms\"",
        ),
        fault(
            "cut",
            "kind = \"partition\"\nrole = \"leader\"\nat = \"2s\"\nfor = \"1s\"",
        ),
        fault(
            "poor",
            "kind = \"slow\"\nloss = 0.1\nduplicate = 0.5\nreorder = 0.5\ndelay = \"5ms\"\nrole = \"worker\"\nat = \"4s\"\nfor = \"1s\"",
        ),
    ];

    // One run each: on a slow machine, the set may still be recovering when the next fault is due.
    for fault in faults {
        let sandbox = Sandbox::new();
        sandbox.write("network.toml", &[SUMS, &fault].concat());
        verified(&sandbox, "network", 1, |name| {
            if name == "poor" { "late" } else { "held back" }
        });
        sandbox.is_deserted();
    }
}

/// A fault that affected no message proves nothing.
#[test]
#[ignore = "long: run with --ignored"]
fn a_network_fault_that_affected_nothing_is_no_pass() {
    let _turn = turn();
    let sandbox = Sandbox::new();
    let rare = "kind = \"slow\"\nduplicate = 0.0001\nrole = \"follower\"\nat = \"500ms\"\nfor = \"200ms\"";
    let text = [SUMS, &fault("rare", rare).replace("\"add\"", "\"div\"")];
    let file = sandbox.write("network.toml", &text.concat());
    for target in ["local", "sim"] {
        sandbox
            .tally(&["run", &file, "--target", target, "--set", "phases.measure=1s"])
            .expect_of_run(3);
        let ledger = &ledgers(&sandbox, "network")[0];
        assert!(ledger["effective"].is_null(), "{target}: {ledger:#}");
        assert!(
            ledger["problem"].as_str().unwrap().contains("was affected"),
            "{target}: {ledger:#}"
        );
    }
    sandbox.is_deserted();
}
