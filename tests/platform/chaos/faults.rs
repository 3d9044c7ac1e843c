//! Tests of faults in experiment files, and of expectations and generators that fail.

use rustix::process::Signal;
use serde_json::Value;
use std::time::Duration;

use crate::program::{Sandbox, send, turn};

/// Two seconds of load on a platform without replicas; faults and expectations are added.
const PLAIN: &str = r#"
version = 1
name = "verdict"
title = "What is a pass?"
seed = 3
phases = { warmup = "200ms", measure = "2s", drain = "60s" }

[platform]
protocol = "none"
scaler = "fixed-1"

[[load]]
name = "single"
pattern = "constant"
rate = "30/s"
expr = { kind = "flat" }
"#;

/// Four sets, and a victim of each role, each in another set.
const EVERYBODY: &str = r#"
version = 1
name = "everybody"
title = "Every role is hit once"
seed = 5
phases = { warmup = "500ms", measure = "7s", drain = "90s" }

[platform]
protocol = "pbft"
scaler = "fixed-1"
task_timeout = "2s"

[[load]]
name = "single"
pattern = "constant"
rate = "20/s"
expr = { kind = "flat" }

[[fault]]
name = "follower"
kind = "kill"
role = "follower"
operation = "add"
at = "500ms"
for = "1s"

[[fault]]
name = "leader"
kind = "kill"
role = "leader"
operation = "sub"
at = "500ms"
for = "1s"

[[fault]]
name = "worker"
kind = "kill"
role = "worker"
operation = "mul"
at = "500ms"
for = "1s"

[[fault]]
name = "sleeper"
kind = "pause"
role = "follower"
operation = "div"
at = "500ms"
for = "1500ms"

[[fault]]
name = "control"
kind = "kill"
role = "control-plane"
at = "5s"
for = "500ms"

[[expect]]
that = "lost == 0 && wrong == 0 && conflicting == 0 && duplicated == 0"
when = "always"
"#;

/// Runs the experiment `name` on processes and in virtual time: it passes, and each of its `count` faults has ended and proves its effect with
/// the words that `says` returns for its name.
pub(crate) fn verified(sandbox: &Sandbox, name: &str, count: usize, says: fn(&str) -> &'static str) {
    let file = sandbox.path(&format!("{name}.toml")).display().to_string();
    for target in ["local", "sim"] {
        sandbox
            .tally(&["run", &file, "--target", target])
            .expect_of_run(0);
        let ledgers = ledgers(sandbox, name);
        assert_eq!(ledgers.len(), count);
        for ledger in &ledgers {
            assert!(ledger["problem"].is_null(), "{target}: {ledger:#}");
            let effect = ledger["effective"]["evidence"].as_str().unwrap();
            assert!(
                effect.contains(says(ledger["name"].as_str().unwrap())),
                "{target}: {ledger:#}"
            );
            assert!(!ledger["healed"].is_null(), "{target}: {ledger:#}");
        }
    }
}

pub(crate) fn ledgers(sandbox: &Sandbox, name: &str) -> Vec<Value> {
    let path = sandbox.path(&format!("runs/{name}/latest/trials/0001/faults.jsonl"));
    let text = std::fs::read_to_string(path).unwrap();
    text.lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect()
}

/// One problem in an otherwise good experiment decides its exit code.
#[test]
#[ignore = "long: run with --ignored"]
fn the_worst_result_decides_the_verdict() {
    let _turn = turn();
    // The workers are unknown while the control plane is down. A crowded machine can delay its kill by seconds, and it must stay
    // down for the 5 s that the second fault waits for the list of workers.
    let nobody = "[[fault]]\nname = \"first\"\nkind = \"kill\"\nrole = \"control-plane\"\nat = \"200ms\"\nfor = \"11s\"\n\
                  [[fault]]\nname = \"nobody\"\nkind = \"kill\"\nrole = \"worker\"\nat = \"5s\"\nfor = \"200ms\"\n";
    let holds = "[[expect]]\nthat = \"lost == 0 && wrong == 0\"\nwhen = \"always\"\n";
    let fails = "[[expect]]\nthat = \"success_rate < 1%\"\nwhen = \"always\"\n";
    let cases = [
        (format!("{PLAIN}{holds}"), "phases.measure=1s", 0, "PASS"),
        (format!("{PLAIN}{holds}{fails}"), "phases.measure=1s", 1, "FAIL"),
        (
            format!("{PLAIN}{nobody}{holds}"),
            "phases.measure=13s",
            3,
            "INCONCLUSIVE",
        ),
    ];
    for (text, measure, code, word) in cases {
        let sandbox = Sandbox::new();
        let file = sandbox.write("verdict.toml", &text);
        let done = sandbox
            .tally(&["run", &file, "--set", measure])
            .expect_of_run(code);
        assert!(
            done.out.contains(word) || done.is_only_late(),
            "{word}\n{}",
            done.out
        );
        sandbox.is_deserted();
        if code == 3 {
            let ledgers = ledgers(&sandbox, "verdict");
            let ledger = ledgers.iter().find(|ledger| ledger["name"] == "nobody").unwrap();
            assert!(
                ledger["effective"].is_null() && ledger["problem"].is_string(),
                "{ledger:#}"
            );
            assert!(
                done.out.contains("nobody"),
                "the fault is not named in\n{}",
                done.out
            );
        }
    }
}

/// If the generator was paused, the load was late. It was then not offered as planned, but every answer is checked.
#[test]
fn a_stalled_generator_is_not_held_against_the_platform() {
    let _turn = turn();
    let sandbox = Sandbox::new();
    let file = sandbox.write("verdict.toml", PLAIN);
    let mut job = sandbox.start(&["run", &file]);
    job.says("load ");
    send(job.process(), Signal::STOP);
    // The length of the pause is the input of this test; it does not wait for anything.
    std::thread::sleep(Duration::from_millis(1500));
    send(job.process(), Signal::CONT);
    let done = job.wait().expect(3);
    assert!(
        done.is_only_late() && done.out.contains("clean: "),
        "{}",
        done.out
    );
}

/// A run replaces its own supervisor, at the address where its clients are waiting for answers.
#[test]
fn a_backlog_outlives_the_supervisor() {
    const EXPERIMENT: &str = r#"version = 1
name = "x"
phases = { warmup = "0s", measure = "1s", drain = "60s" }
platform = { protocol = "none", scaler = "fixed-1", work = { kind = "delay", mean = "500ms", dist = "fixed" } }
load = [{ name = "sums", rate = "10/s", expr = { kind = "flat", ops = ["+"] } }]"#;
    let _turn = turn();
    let sandbox = Sandbox::new();
    let file = sandbox.write("x.toml", EXPERIMENT);
    let mut job = sandbox.start(&["run", &file]);
    job.says("load sent");
    let members = sandbox.members();
    let supervisor = members.iter().find(|member| member.name == "supervisor").unwrap();
    send(supervisor.process, Signal::KILL);
    job.says("another took its place");
    job.wait().expect(0);
    sandbox.is_deserted();
}

/// A fault hits each role; the platform notices every one and recovers.
#[test]
fn every_role_can_be_hit_and_recovers() {
    let _turn = turn();
    let sandbox = Sandbox::new();
    let file = sandbox.write("everybody.toml", EVERYBODY);
    sandbox.tally(&["run", &file]).expect_of_run(0);
    let ledgers = ledgers(&sandbox, "everybody");
    assert_eq!(ledgers.len(), 5);
    for ledger in &ledgers {
        assert!(ledger["problem"].is_null(), "{ledger:#}");
        for step in ["requested", "effective", "healed"] {
            assert!(!ledger[step].is_null(), "{step} is missing in {ledger:#}");
        }
        let killed = ledger["kind"] == "kill" && ledger["role"] != "control-plane";
        assert!(
            !killed || !ledger["detected"].is_null(),
            "nobody noticed {ledger:#}"
        );
    }
    sandbox.is_deserted();
}

/// One set, of which f+1 members lie alike.
const COLLUSION: &str = r#"
version = 1
name = "collusion"
title = "Two of four agree on a lie"
seed = 2
phases = { warmup = "200ms", measure = "3s", drain = "60s" }

[platform]
protocol = "pbft"
scaler = "fixed-1"

[[load]]
name = "sums"
pattern = "constant"
rate = "60/s"
expr = { kind = "flat", ops = ["+"] }

[[fault]]
name = "first"
kind = "corrupt"
role = "leader"
operation = "add"
at = "300ms"
for = "2s"

[[fault]]
name = "second"
kind = "corrupt"
role = "follower"
operation = "add"
at = "300ms"
for = "2s"
"#;

/// With more lying replicas than a protocol tolerates, certificates are valid for a wrong answer. The checker computes the
/// answer itself and calls the run unsafe. In virtual time, because on real cores the honest replicas may reply first.
#[test]
fn two_colluding_replicas_of_four_are_found_by_the_checker() {
    let _turn = turn();
    let sandbox = Sandbox::new();
    let file = sandbox.write("collusion.toml", COLLUSION);
    sandbox.tally(&["sim", &file]).expect_of_run(4);
    let path = sandbox.path("runs/collusion/latest/check.json");
    let check: Value = serde_json::from_slice(&std::fs::read(path).unwrap()).unwrap();
    assert!(check[0]["wrong"]["count"].as_u64().unwrap() > 0, "{check:#}");
    // All signatures are valid, so only the comparison with the computed answer can find this.
    let flaws = check[0]["audit"]["flaws"].as_object().unwrap();
    assert!(
        flaws
            .keys()
            .all(|flaw| flaw == "answer" || flaw == "other_result"),
        "{check:#}"
    );
    sandbox.is_deserted();
}

/// Simulates additions while the members that `victims` selects lie, and asserts the exit code. Returns the fault log.
fn simulate_lies(protocol: &str, victims: &str, exit_code: i32) -> String {
    let sandbox = Sandbox::new();
    let experiment = format!(
        r#"
version = 1
name = "lies"
phases = {{ measure = "6s" }}
platform = {{ protocol = "{protocol}" }}
load = [{{ name = "sums", rate = "10/s", expr = {{ kind = "flat", ops = ["+"] }} }}]
fault = [{{ name = "lie", kind = "corrupt", {victims}, at = "1s", for = "2s" }}]
expect = [{{ that = "wrong == 0", when = "always" }}]
"#
    );
    let file = sandbox.write("lies.toml", &experiment);
    sandbox
        .tally(&["run", &file, "--target", "sim"])
        .expect(exit_code);
    std::fs::read_to_string(sandbox.path("runs/lies/latest/trials/0001/faults.jsonl")).unwrap()
}

#[test]
#[ignore = "long: run with --ignored"]
fn a_lying_worker_without_tasks_proves_nothing() {
    let (busy, idle) = ("member = 'add-1/worker'", "member = 'mul-1/worker'");
    assert!(simulate_lies("none", idle, 3).contains("no task to lie about"));
    assert!(simulate_lies("none", busy, 4).contains("without being detected"));
    assert!(simulate_lies("pbft", busy, 0).contains("fault raised"));
}

#[test]
fn a_follower_of_collect_lies_and_is_outvoted() {
    simulate_lies("collect", "role = 'follower', operation = 'add'", 0);
}

/// Pauses members of the only `add` set in virtual time, where a process takes 12 s to start.
#[test]
#[ignore = "long: run with --ignored"]
fn a_pause_has_recovered_only_when_the_repair_that_it_caused_is_complete() {
    for (victims, length, measure, exit_code) in [
        // The followers are reported just after they resume.
        (
            "role = 'follower', pick = 'majority', operation = 'add'",
            "4s",
            "30s",
            1,
        ),
        // The follower's replacement outlasts the trial.
        ("role = 'follower', operation = 'add'", "2500ms", "8s", 3),
        ("role = 'follower', operation = 'add'", "500ms", "8s", 0),
        // Nothing is multiplied.
        ("role = 'worker', operation = 'mul'", "500ms", "8s", 3),
    ] {
        let sandbox = Sandbox::new();
        let experiment = format!(
            r#"
version = 1
name = "pauses"
phases = {{ warmup = "1s", measure = "{measure}" }}
platform = {{ protocol = "pbft", scaler = "fixed-1", start_delay = "12s" }}
load = [{{ name = "sums", rate = "30/s", expr = {{ kind = "flat", ops = ["+"] }} }}]
fault = [{{ name = "hang", kind = "pause", {victims}, at = "3s", for = "{length}" }}]
expect = [{{ that = "time_to_recover < 5s" }}]
"#
        );
        let file = sandbox.write("pauses.toml", &experiment);
        sandbox
            .tally(&["run", &file, "--target", "sim"])
            .expect(exit_code);
    }
}

/// In a shared pool both faults choose the only worker, which is not replaced meanwhile.
#[test]
fn a_brief_pause_does_not_end_a_longer_one() {
    const EXPERIMENT: &str = r#"version = 1
name = "x"
phases = { warmup = "0s", measure = "4s", drain = "30s" }
platform = { protocol = "none", pools = "shared", scaler = "fixed-1", probe_misses = 100 }
load = [{ name = "sums", rate = "10/s", expr = { kind = "flat", ops = ["+"] } }]
expect = [{ that = "max(latency) > 2s" }]
fault = [
  { name = "long", kind = "pause", role = "worker", operation = "add", at = "500ms", for = "3s" },
  { name = "brief", kind = "pause", role = "worker", operation = "sub", at = "700ms", for = "200ms" },
]"#;
    let _turn = turn();
    let sandbox = Sandbox::new();
    let file = sandbox.write("x.toml", EXPERIMENT);
    for target in ["sim", "local"] {
        sandbox
            .tally(&["run", &file, "--target", target])
            .expect_of_run(0);
    }
}
