//! Tests what ends a load: an unhealthy platform before the first fault, an expectation with `abort`, and time.

use serde_json::Value;

use super::program::{Done, Sandbox, turn};

/// Two minutes of load with a fault near its beginning and one much later.
const LONG: &str = r#"
version = 1
name = "long"
title = "Ended by an expectation"
seed = 7
phases = { warmup = "0s", measure = "120s", drain = "60s" }

[platform]
protocol = "none"
scaler = "fixed-1"

[[load]]
name = "single"
pattern = "constant"
rate = "20/s"
expr = { kind = "flat" }

[[fault]]
name = "early"
kind = "kill"
role = "worker"
at = "1500ms"
for = "2s"

[[fault]]
name = "late"
kind = "kill"
role = "worker"
at = "60s"
for = "2s"
"#;

/// Expectations that always fail. On real processes they are about answers, because a busy machine can make latencies
/// inconclusive.
const NEVER: [&str; 2] = ["wrong > 0", "p50(latency) < 1us"];

/// Runs an experiment that must end with `code`; returns its output and what was recorded.
fn stopped(sandbox: &Sandbox, expectation: &str, target: &str, code: i32) -> (Done, Vec<Value>) {
    // A precondition is judged on what is recorded by the first fault, which on a busy machine takes a while.
    let at = if expectation.contains("before") {
        "8s"
    } else {
        "1500ms"
    };
    let file = sandbox.write("long.toml", &(LONG.replace("1500ms", at) + expectation));
    let done = sandbox
        .tally(&["run", &file, "--target", target, "--json"])
        .expect(code);
    let faults = std::fs::read_to_string(sandbox.path("runs/long/latest/trials/0001/faults.jsonl")).unwrap();
    let faults = faults.lines().map(|line| serde_json::from_str(line).unwrap());
    (done, faults.collect())
}

/// The report of the one experiment.
fn report(done: &Done) -> Value {
    done.json()["experiments"][0]["report"].clone()
}

/// The first warning of the report.
fn warning(done: &Done) -> String {
    report(done)["warnings"][0]["text"].as_str().unwrap().to_owned()
}

/// An expectation with `abort` ends the trial when it has failed for its grace time. Current faults end, later ones are not
/// injected, missing answers are neither lost nor awaited, and the expectation has failed.
#[test]
fn an_expectation_that_aborts_ends_the_trial() {
    let _turn = turn();
    for (target, that) in ["local", "sim"].into_iter().zip(NEVER) {
        let sandbox = Sandbox::new();
        let expectation = format!("\n[[expect]]\nthat = \"{that}\"\nabort = true\ngrace = \"1s\"\n");
        let (done, faults) = stopped(&sandbox, &expectation, target, 1);
        let names: Vec<_> = faults.iter().map(|fault| fault["name"].clone()).collect();
        assert_eq!(names, ["early"], "{target}");
        assert!(faults[0]["healed"]["at"].is_u64(), "{target}: {}", faults[0]);
        let reported = warning(&done);
        assert!(reported.contains("trial 1: stopped at "), "{target}: {reported}");
        assert!(
            reported.contains(&format!("`{that}` (measure) did not hold for ")),
            "{target}: {reported}"
        );
        let document = report(&done);
        assert_eq!(document["verdict"], "FAIL", "{target}");
        assert_eq!(document["expectations"][0]["held"], false, "{target}");
        let sent = document["trials"][0]["summary"]["windows"][0]["counts"]["sent"]
            .as_u64()
            .unwrap();
        assert!((20..1_200).contains(&sent), "{target}: {sent} of 2,400 were sent");
        sandbox.is_deserted();
    }
}

/// If the platform is unhealthy when the first fault is due, the load ends with exit code 6, and the failed expectation is
/// shown with its value.
#[test]
#[ignore = "long: run with --ignored"]
fn an_unhealthy_platform_gets_no_fault() {
    let _turn = turn();
    for (target, that) in ["local", "sim"].into_iter().zip(NEVER) {
        let sandbox = Sandbox::new();
        let expectation = format!(
            "\n[[expect]]\nthat = \"{that}\"\nwhen = \"before\"\n\n[[expect]]\nthat = \"success_rate == 1\"\n"
        );
        let (done, faults) = stopped(&sandbox, &expectation, target, 6);
        assert!(faults.is_empty(), "{target}: {faults:?}");
        let reported = warning(&done);
        let metric = that.split(' ').next().unwrap();
        let reason = format!(
            "nothing was injected: `{that}` (before) does not hold before the first fault: {metric} = "
        );
        assert!(reported.contains(&reason), "{target}: {reported}");
        assert_eq!(report(&done)["verdict"], "SETUP FAILED", "{target}");
        assert!(done.err.contains(&reason), "{target}: {}", done.err);
        sandbox.is_deserted();
    }
}

/// A healthy platform is not stopped. In virtual time a trial is stopped at the same instant every time, also in `replay`.
#[test]
#[ignore = "long: run with --ignored"]
fn stopping_is_repeatable_in_virtual_time() {
    let sandbox = Sandbox::new();
    let well = "\n[[expect]]\nthat = \"success_rate >= 99%\"\nwhen = \"before\"\n";
    let file = sandbox.write("long.toml", &format!("{LONG}{well}"));
    let done = sandbox
        .tally(&["run", &file, "--target", "sim", "--json"])
        .expect(0);
    assert_eq!(report(&done)["warnings"].as_array().map(Vec::len), Some(0));
    let slow = "\n[[expect]]\nthat = \"p50(latency) < 1us\"\nabort = true\ngrace = \"3s\"\n";
    let run = || warning(&stopped(&sandbox, slow, "sim", 1).0);
    assert_eq!(run(), run());
    sandbox.tally(&["replay", "long"]).expect(0);
}

/// Users that send for as long as the measure phase lasts.
const USERS: &str = r#"
version = 1
name = "users"
title = "Ended by its time"
seed = 7
phases = { warmup = "0s", measure = "2s", drain = "60s" }

[platform]
protocol = "none"
scaler = "fixed-1"

[[load]]
name = "users"
pattern = "closed"
users = 3
think = "50ms"
expr = { kind = "flat" }

[[expect]]
that = "answered > 3 && lost == 0"
"#;

/// A closed load that ends after its time has unsent requests, which is not a problem.
#[test]
fn time_ends_a_closed_load() {
    let _turn = turn();
    for target in ["local", "sim"] {
        let sandbox = Sandbox::new();
        let file = sandbox.write("users.toml", USERS);
        let done = sandbox.tally(&["run", &file, "--target", target, "--json"]);
        let done = done.expect_of_run(0);
        assert!(!done.out.contains("closed load"), "{target}: {}", done.out);
    }
}
