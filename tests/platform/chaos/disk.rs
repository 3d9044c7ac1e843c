//! Tests of faults of the disk and the clock under the control plane.

use serde_json::Value;

use super::faults::ledgers;
use crate::program::{Done, Sandbox, turn};

/// Requests that take a while, so that some are always accepted and not answered yet.
const BUSY: &str = r#"
version = 1
name = "ground"
title = "What the control plane stands on fails"
seed = 7
phases = { warmup = "500ms", measure = "8s", drain = "60s" }

[platform]
protocol = "none"
scaler = "fixed-2"
work = { kind = "delay", mean = "50ms", dist = "fixed" }
visibility = "3s"

[[load]]
name = "single"
pattern = "constant"
rate = "40/s"
expr = { kind = "flat" }

[[expect]]
that = "conflicting == 0 && wrong == 0"
when = "always"
"#;

fn fault(name: &str, keys: &str) -> String {
    format!("[[fault]]\nname = \"{name}\"\nrole = \"control-plane\"\n{keys}\n")
}

fn confirmed(ledger: &Value) {
    assert!(ledger["problem"].is_null(), "{ledger:#}");
    for step in ["effective", "detected", "healed"] {
        assert!(!ledger[step].is_null(), "{step} is missing in {ledger:#}");
    }
    // On a slow machine, the backlog behind the repair outlasts the load.
    assert!(
        ledger["recovered"].is_object() || ledger["failing_by_load"][""].is_u64(),
        "no repair in {ledger:#}"
    );
}

/// None if Tally reports that the fault had no effect. On a busy host, one real sync can outlast it, and then it meets no write.
fn run_with_effect(kind: &str) -> Option<(Sandbox, Done)> {
    let sandbox = Sandbox::new();
    let keys = format!("kind = \"{kind}\"\nat = \"1s\"\nfor = \"1s\"");
    let file = sandbox.write("ground.toml", &[BUSY, &fault("disk", &keys)].concat());
    let done = sandbox.tally(&["run", &file]);
    if done.code == 3 && ledgers(&sandbox, "ground")[0]["effective"].is_null() {
        return None;
    }
    Some((sandbox, done))
}

/// Whatever the disk does, what was accepted is answered, and each fault has its proof.
#[test]
#[ignore = "long: run with --ignored"]
fn a_disk_that_fails_loses_nothing_that_was_accepted() {
    let _turn = turn();
    // A run for each: on a slow machine, the next fault would end the process that is to show the healing of the last.
    for kind in ["disk-full", "disk-fail", "power-loss"] {
        let (sandbox, done) = (0..3)
            .find_map(|_| run_with_effect(kind))
            .expect("the fault never met a write");
        done.expect_of_run(0);
        let ledgers = ledgers(&sandbox, "ground");
        assert_eq!(ledgers.len(), 1, "{kind}");
        ledgers.iter().for_each(confirmed);
        sandbox.is_deserted();
    }
}

/// The same loss of power with a disk that confirms syncs too early: accepted requests are lost, and the run reports it.
#[test]
#[ignore = "long: run with --ignored"]
fn a_volatile_write_cache_is_detected() {
    let _turn = turn();
    let sandbox = Sandbox::new();
    let keys = "kind = \"power-loss\"\ncache = \"1s\"\nat = \"2s\"\nfor = \"500ms\"";
    let file = sandbox.write("ground.toml", &[BUSY, &fault("dark", keys)].concat());
    sandbox
        .tally(&["run", &file, "--set", "phases.drain=5s"])
        .expect_of_run(4);
    let path = sandbox.path("runs/ground/latest/check.json");
    let check: Value = serde_json::from_slice(&std::fs::read(path).unwrap()).unwrap();
    let count = |what: &str| check[0][what]["count"].as_u64().unwrap_or(0);
    assert!(count("lost") + count("non_monotonic") > 0, "{check:#}");
    sandbox.is_deserted();
}

/// A clock that is far off, in either direction, costs no answer, and the fault log has the true time.
#[test]
#[ignore = "long: run with --ignored"]
fn a_wrong_clock_loses_nothing() {
    let _turn = turn();
    let sandbox = Sandbox::new();
    let wrong = |name, offset, at| {
        let keys = format!("kind = \"clock\"\noffset = \"{offset}\"\nat = \"{at}\"\nfor = \"1500ms\"");
        fault(name, &keys)
    };
    let text = [
        BUSY.to_owned(),
        wrong("ahead", "30m", "500ms"),
        wrong("behind", "-1h", "4500ms"),
    ];
    let file = sandbox.write("ground.toml", &text.concat());
    sandbox.tally(&["run", &file]).expect_of_run(0);
    for ledger in ledgers(&sandbox, "ground") {
        confirmed(&ledger);
        let at = |step: &str| ledger[step]["at"].as_u64().unwrap();
        assert!(at("detected") < at("healed"), "{ledger:#}");
    }
    sandbox.is_deserted();
}

/// Everything is killed at once, and what was accepted is answered all the same.
#[test]
#[ignore = "long: run with --ignored"]
fn a_platform_that_is_killed_as_a_whole_loses_nothing() {
    let _turn = turn();
    let sandbox = Sandbox::new();
    let all = |role: &str| {
        format!(
            "[[fault]]\nname = \"{role}s\"\nkind = \"kill\"\nrole = \"{role}\"\npick = \"all\"\nat = \"1s\"\nfor = \"1s\"\n"
        )
    };
    let text = [
        BUSY.replace("\"none\"", "\"pbft\"").replace("fixed-2", "fixed-1"),
        all("worker"),
        all("leader"),
        all("follower"),
        fault("control", "kind = \"kill\"\nat = \"1200ms\"\nfor = \"500ms\""),
    ];
    let file = sandbox.write("ground.toml", &text.concat());
    sandbox.tally(&["run", &file]).expect_of_run(0);
    let ledgers = ledgers(&sandbox, "ground");
    assert!(
        ledgers.iter().all(|ledger| ledger["problem"].is_null()),
        "{ledgers:#?}"
    );
    sandbox.is_deserted();
}
