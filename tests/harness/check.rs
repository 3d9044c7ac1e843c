//! `tally check` checks a stored run as the run itself did; missing parts make it inconclusive.

use std::path::Path;

use serde_json::Value;
use tally_history::{FrameDecoder, FrameReader, FrameWriter, parse_line, split_lines};

use super::SMALL;
use super::program::Sandbox;

/// Two trials in virtual time, which pass.
fn stored() -> Sandbox {
    stored_with("none")
}

fn stored_with(protocol: &str) -> Sandbox {
    let sandbox = Sandbox::new();
    let file = sandbox.write("small.toml", SMALL);
    let protocol = format!("platform.protocol={protocol}");
    let arguments = [
        "run", &file, "--target", "sim", "--trials", "2", "--set", &protocol,
    ];
    sandbox.tally(&arguments).expect(0);
    sandbox.tally(&["check", "latest"]).expect(0);
    sandbox
}

/// Changes the record to that of a run whose process was killed.
fn is_killed(sandbox: &Sandbox) {
    change(sandbox, "run.json", |run| {
        run["status"] = "running".into();
        run["writer"][1] = Value::Null;
    });
}

fn change(sandbox: &Sandbox, name: &str, change: impl FnOnce(&mut Value)) {
    let path = sandbox.path(&format!("runs/small/latest/{name}"));
    let mut value: Value = serde_json::from_slice(&std::fs::read(&path).unwrap()).unwrap();
    change(&mut value);
    std::fs::write(&path, value.to_string()).unwrap();
}

/// Changes the lines of a file.
fn edit(path: &Path, change: impl FnOnce(&mut Vec<Value>)) {
    let mut frames = FrameReader::open(path).unwrap();
    let mut decoder = FrameDecoder::new().unwrap();
    let mut lines = Vec::new();
    while let Some(frame) = frames.next_frame().unwrap() {
        let text = decoder.text(&frame, path).unwrap();
        lines.extend(split_lines(text).map(|line| parse_line(line, &frame, path).unwrap()));
    }
    change(&mut lines);
    std::fs::remove_file(path).unwrap();
    let mut writer = FrameWriter::create(path).unwrap();
    for line in &lines {
        writer.line(line).unwrap();
    }
    writer.finish().unwrap();
}

/// Removes a request from the record, as if its sender had not reported it.
fn forget_a_request(sandbox: &Sandbox) {
    let trial = sandbox.path("runs/small/latest/trials/0001");
    let n = 4;
    let others = |line: &Value| {
        [&line["n"], &line["op"]["n"], &line["read"]["n"]]
            .iter()
            .all(|of| **of != n)
    };
    for file in ["history.jsonl.zst", "certificates.jsonl.zst"] {
        edit(&trial.join(file), |lines| lines.retain(others));
    }
}

/// Every trial has its histograms in a standard format, and they are sealed with the rest.
#[test]
fn every_trial_has_its_interval_logs() {
    let sandbox = stored();
    let run = sandbox.path("runs/small/latest").canonicalize().unwrap();
    for name in ["latency.hdr", "lag.hdr"] {
        for trial in ["trials/0001", "trials/0002"] {
            let log = std::fs::read_to_string(run.join(trial).join(name)).unwrap();
            assert!(log.lines().count() > 3, "{log}");
        }
    }
    assert_eq!(
        tally_history::verify_seal(&run).unwrap(),
        Vec::<std::path::PathBuf>::new()
    );
}

/// A planned request without a line is reported, also in the file that `check` writes.
#[test]
fn a_planned_request_missing_from_the_history_is_detected() {
    let sandbox = stored();
    forget_a_request(&sandbox);
    let reported = sandbox.tally(&["check", "latest"]).expect(3).out;
    assert!(
        reported.contains("1 planned request(s) have no line"),
        "{reported}"
    );
    let written = std::fs::read(sandbox.path("runs/small/latest/check.json")).unwrap();
    let written: Value = serde_json::from_slice(&written).unwrap();
    assert_eq!(written[0]["gaps"]["unrecorded"], 1);
    assert_eq!(written[1]["gaps"]["unrecorded"], 0);
}

/// Answers given in an experiment file are compared with the actual ones.
#[test]
fn answers_that_the_plan_states_are_checked_again() {
    let sandbox = stored();
    change(&sandbox, "plan.json", |plan| {
        let stated = &mut plan["shots"][0]["expected"];
        assert!(!stated.is_null(), "the plan states no answer");
        *stated = "17".into();
    });
    sandbox.tally(&["check", "latest"]).expect(4);
}

#[test]
fn a_clean_history_is_not_presented_as_a_run_that_passed() {
    for (that, code) in [("offered > 1000", 1), ("offered > 0", 0)] {
        let sandbox = Sandbox::new();
        let file = sandbox.write("small.toml", &format!("{SMALL}[[expect]]\nthat = '{that}'\n"));
        sandbox.tally(&["run", &file, "--target", "sim"]).expect(code);
        let reported = sandbox.tally(&["check", "latest"]).expect(0).out;
        assert_eq!(reported.contains("the run did not pass"), code != 0, "{reported}");
    }
}

/// A run that did not end is not a pass.
#[test]
fn an_unfinished_run_is_no_pass() {
    let sandbox = stored();
    for (status, words) in [
        ("crashed", "its harness was killed"),
        ("interrupted", "it was interrupted"),
    ] {
        is_killed(&sandbox);
        if status == "interrupted" {
            change(&sandbox, "run.json", |run| run["status"] = status.into());
        }
        let reported = sandbox.tally(&["check", "latest"]).expect(3).out;
        assert!(reported.contains(words), "{reported}");
        let document = sandbox.tally(&["check", "latest", "--json"]).expect(3).json();
        assert_eq!(document["runs"][0]["status"], status);
        assert_eq!(document["runs"][0]["trials"][0]["safety"], "clean");
    }
}

/// A planned trial without a record is reported, and so is a missing plan.
#[test]
fn missing_files_are_named() {
    let sandbox = stored();
    std::fs::remove_dir_all(sandbox.path("runs/small/latest/trials/0002")).unwrap();
    let reported = sandbox.tally(&["check", "latest"]).expect(3).out;
    assert!(reported.contains("1 of its 2 trials have a record"), "{reported}");

    let sandbox = stored();
    std::fs::remove_file(sandbox.path("runs/small/latest/plan.json")).unwrap();
    let reported = sandbox.tally(&["check", "latest"]).expect(3).out;
    assert!(reported.contains("plan.json"), "{reported}");
}

/// If the harness was killed, missing lines prove nothing; a wrong answer in the record does.
#[test]
fn a_killed_run_is_unsafe_only_if_its_history_proves_it() {
    let sandbox = stored_with("pbft");
    let trial = sandbox.path("runs/small/latest/trials/0001");
    edit(&trial.join("certificates.jsonl.zst"), |lines| {
        lines.pop().unwrap();
    });
    sandbox.tally(&["check", "latest"]).expect(4);
    is_killed(&sandbox);
    let document = sandbox.tally(&["check", "latest", "--json"]).expect(3).json();
    assert_eq!(document["runs"][0]["trials"][0]["safety"], "unsafe");
    edit(&trial.join("history.jsonl.zst"), |lines| {
        let answered = lines.iter_mut().find(|line| line["op"]["outcome"] == "16");
        answered.unwrap()["op"]["outcome"] = "17".into();
    });
    sandbox.tally(&["check", "latest"]).expect(4);
}
