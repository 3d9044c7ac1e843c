//! Tests Ctrl-C once and twice, SIGTERM and SIGKILL: what is saved, and that no process stays.

use std::io::{BufRead, BufReader, Write};
use std::process::{Command, Stdio};

use rustix::process::Signal;
use serde_json::Value;

use super::program::{Job, Sandbox, send, turn, until};

/// A minute of requests that take ten seconds each, so that an interruption always finds unanswered ones.
const LONG: &str = r#"
version = 1
name = "long"
title = "Ended from outside"
seed = 7
phases = { warmup = "0s", measure = "60s", drain = "60s" }

[platform]
protocol = "none"
scaler = "fixed-1"
task_timeout = "1m"
work = { kind = "delay", mean = "10s", dist = "fixed" }

[[load]]
name = "slow"
pattern = "constant"
rate = "20/s"
expr = { kind = "flat" }

[[expect]]
that = "wrong == 0 && conflicting == 0"
when = "always"
"#;

/// Starts the run and waits until requests were accepted.
fn begun(sandbox: &Sandbox) -> Job {
    let file = sandbox.write("long.toml", LONG);
    let mut job = sandbox.start(&["run", &file, "--json"]);
    job.says("load ");
    until("requests that wait for their answers", || {
        let series =
            std::fs::read_to_string(sandbox.path("runs/long/latest/trials/0001/series.jsonl")).ok()?;
        let last: Value = series
            .lines()
            .rev()
            .find_map(|line| serde_json::from_str(line).ok())?;
        (last["pending"].as_u64()? > 8).then_some(())
    });
    assert_eq!(
        sandbox.members().len(),
        6,
        "supervisor, control plane and four workers"
    );
    job
}

fn record(sandbox: &Sandbox) -> Value {
    let text = std::fs::read(sandbox.path("runs/long/latest/run.json")).unwrap();
    serde_json::from_slice(&text).unwrap()
}

/// One signal ends the load, saves the results, and stops the platform.
#[test]
fn the_first_signal_ends_the_run_and_keeps_the_record() {
    let _turn = turn();
    for (signal, code) in [(Signal::INT, 130), (Signal::TERM, 143)] {
        let sandbox = Sandbox::new();
        let job = begun(&sandbox);
        send(job.process(), signal);
        let done = job.wait().expect(code);
        assert_eq!(done.json()["exit_code"], code);
        assert!(done.err.contains("trial 1 of 1: INTERRUPTED"), "{}", done.err);
        let record = record(&sandbox);
        assert_eq!(
            (&record["status"], &record["exit_code"]),
            (&"interrupted".into(), &code.into())
        );
        assert!(sandbox.path("runs/long/latest/report.html").exists());
        // Answers that were not awaited are not lost: such a run is inconclusive, not unsafe.
        let checked = sandbox.tally(&["check", "--json"]).expect(3).json();
        let results = std::fs::read(sandbox.path("runs/long/latest/results.json")).unwrap();
        let results: Value = serde_json::from_slice(&results).unwrap();
        let (first, again) = (
            &results["trials"][0]["correctness"],
            &checked["runs"][0]["trials"][0],
        );
        assert_eq!(first["lost"], 0, "{first}");
        assert_eq!(first["checkers"][0]["checker"], "completion", "{first}");
        assert_eq!(again["lost"]["count"], 0, "{again}");
        assert_eq!(again["safety"], "incomplete", "{again}");
        sandbox.is_deserted();
    }
}

/// One signal ends the wait for a service that never comes up.
#[test]
fn a_signal_ends_the_wait_for_a_service() {
    const NEVER: &str = "version = 1\nname = \"never\"\nphases = { measure = \"1s\" }\n\
        [target]\ncommand = [\"sh\", \"-c\", \"echo up; exec sleep 1000\", \"{{ port }}\"]\nready_timeout = \"10m\"\n\
        [[load]]\nname = \"one\"\npattern = \"constant\"\nrate = \"1/s\"\nrequest = \"GET /\"\n";
    let sandbox = Sandbox::new();
    let file = sandbox.write("never.toml", NEVER);
    let job = sandbox.start(&["run", &file]);
    let log = sandbox.path("runs/never/latest/trials/0001/logs/service.log");
    until("the program", || {
        std::fs::read_to_string(&log)
            .is_ok_and(|log| log.contains("up"))
            .then_some(())
    });
    send(job.process(), Signal::INT);
    let done = job.wait().expect(130);
    assert!(done.err.contains("not ready"), "{}", done.err);
    sandbox.is_deserted();
}

/// The second signal ends the process and its platform at once, without a verdict.
#[test]
fn the_second_signal_exits_immediately() {
    let _turn = turn();
    let sandbox = Sandbox::new();
    let mut job = begun(&sandbox);
    // Equal signals in quick succession can merge, so it is sent until the process ends.
    until("the end of the run", || {
        send(job.process(), Signal::INT);
        job.has_ended().then_some(())
    });
    let message = job.wait().expect(130).err;
    assert!(message.contains("interrupted twice"), "{message}");
    assert_eq!(
        record(&sandbox)["status"],
        "running",
        "the run took the time to write a verdict"
    );
    sandbox.is_deserted();
    let store = sandbox
        .files("runs")
        .into_iter()
        .find(|path| path.to_string_lossy().contains("tally.redb"));
    assert_eq!(store, None);
}

/// If the harness is killed, its platform ends too, and the record is not a pass.
#[test]
fn a_killed_run_leaves_no_process() {
    let _turn = turn();
    let sandbox = Sandbox::new();
    let job = begun(&sandbox);
    send(job.process(), Signal::KILL);
    job.wait().expect(137);
    sandbox.is_deserted();
    let checked = sandbox.tally(&["check", "--json"]).expect(3).json();
    assert_eq!(checked["runs"][0]["status"], "crashed", "{checked}");
}

/// Ctrl-C on `calc` ends its platform and removes its folder.
#[test]
fn an_interrupted_calc_leaves_nothing() {
    let _turn = turn();
    let sandbox = Sandbox::new();
    let job = sandbox.start(&["calc", "1+2"]);
    until("the platform of calc", || {
        (sandbox.members().len() > 2).then_some(())
    });
    send(job.process(), Signal::INT);
    job.wait().expect(130);
    sandbox.is_deserted();
    assert!(
        sandbox.files("temporary").is_empty(),
        "{:?}",
        sandbox.files("temporary")
    );
}

/// A process whose parent was killed while starting it ends by itself.
#[test]
fn an_orphan_does_not_start() {
    let sandbox = Sandbox::new();
    // Process 1 is never the real parent here.
    let config = tally_local::SupervisorConfig {
        data: sandbox.path("orphan"),
        platform: tally_model::PlatformConfig::default(),
        http: "127.0.0.1:0".parse().unwrap(),
        grpc: "127.0.0.1:0".parse().unwrap(),
        parent: Some(1),
    };
    let mut child = Command::new(env!("CARGO_BIN_EXE_tally"))
        .args(["serve", "supervisor"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut input = child.stdin.take().unwrap();
    writeln!(input, "{}", serde_json::to_string(&config).unwrap()).unwrap();
    // A running process would print its address; one that ends closes its output without it.
    let mut announced = String::new();
    let mut output = BufReader::new(child.stdout.take().unwrap());
    output.read_line(&mut announced).unwrap();
    let _ = child.kill();
    let done = child.wait_with_output().unwrap();
    assert_eq!(announced, "");
    let message = String::from_utf8_lossy(&done.stderr);
    assert!(
        !done.status.success() && message.contains("the parent process is gone"),
        "{message}"
    );
    assert!(!sandbox.path("orphan").exists());
}
