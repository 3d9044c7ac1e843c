//! The platform's lines and files are read back as they were written.

#![allow(
    clippy::unwrap_used,
    reason = "support code of tests ends the test where it fails"
)]

use std::fs;

use crate::requests::{MILLI, analyze, answered, trial};
use tally_history::{
    FrameWriter, Function, Metric, Plugin as _, Sample, Tail, TrialReader, TrialTime, Window, fold_frames,
    parse_line,
};
use tally_model::{Outcome, RequestId};
use tally_platform_history::metric::{CRITICAL_PATH, DAG_WAIT, QUEUE_WAIT};
use tally_platform_history::{
    CertificateLine, HistoryLine, Operation, PlatformHistory, PlatformReader as _, PlatformWriter as _, Read,
    Sight, Stray, layers, registry,
};

#[test]
fn a_file_without_lines_is_still_a_zstd_file() {
    let root = tempfile::tempdir().unwrap();
    let path = root.path().join("empty.zst");
    FrameWriter::create(&path).unwrap().finish().unwrap();

    assert!(fs::read(&path).unwrap().starts_with(&[0x28, 0xb5, 0x2f, 0xfd]));
    let tail = tally_history::read_history(&path, &[], |line| panic!("{line:?}"));
    assert_eq!(tail.unwrap(), Tail::Clean);
}

#[test]
fn every_kind_of_line_is_read_back() {
    let root = tempfile::tempdir().unwrap();
    let (mut trial, reader) = trial(root.path());
    let lines: Vec<HistoryLine> = (0..1000)
        .map(|n| HistoryLine::Op(answered(n, 5)))
        .chain([HistoryLine::Read(Read {
            n: 3,
            at: 9,
            sight: Sight::Delivery,
            outcome: None,
            folded: None,
        })])
        .chain([HistoryLine::Stray(Stray {
            id: RequestId(9),
            at: 9,
            outcome: Outcome::Value("16".into()),
        })])
        .collect();
    for line in &lines {
        match line.clone() {
            HistoryLine::Op(operation) => trial.operation(operation).unwrap(),
            HistoryLine::Read(read) => trial.read(read).unwrap(),
            HistoryLine::Stray(stray) => trial.stray(stray).unwrap(),
            HistoryLine::Call(call) => trial.http_call(call).unwrap(),
        }
    }
    trial.finish().unwrap();
    assert_eq!(PlatformHistory::lines(&reader).unwrap(), (lines, Tail::Clean));
}

#[test]
fn invalid_outcomes_and_ids_are_refused() {
    for text in [
        r#"{"read":{"n":1,"at":2,"outcome":""}}"#,
        r#"{"read":{"n":1,"at":2,"outcome":"error:sleepy"}}"#,
        r#"{"op":{"n":1,"load":0,"expression":"1","intended":0,"fate":"ok","status":202,"accepted":true,"attempts":1,"id":"12"}}"#,
    ] {
        assert!(PlatformHistory.parse(text.as_bytes()).is_err(), "{text}");
    }
}

/// Released versions wrote the platform's files and fields for every trial, so readers may rely on them.
#[test]
fn a_trial_of_a_service_has_the_fields_of_the_platform() {
    let root = tempfile::tempdir().unwrap();
    let (mut trial, reader) = trial(root.path());
    PlatformHistory.prepare(&mut trial).unwrap();
    trial.contract(&tally_history::Contract::default()).unwrap();
    trial.sample(&Sample::default()).unwrap();
    trial.finish().unwrap();
    assert!(reader.certificates_path().exists() && root.path().join("events.jsonl").exists());
    let (analysis, check) = registry()
        .analyze(&reader, Vec::new(), &tally_checkers::Options::default())
        .unwrap();
    assert!(!check.is_asynchronous);
    let stored = serde_json::json!({
        "summary": analysis.summary(Window::ALWAYS),
        "check": check,
        "sample": reader.series().unwrap().0[0],
    });
    for key in [
        "/summary/layers/3/queue_wait/p99",
        "/summary/scale_ups",
        "/summary/windows/0/view_changes",
        "/summary/windows/0/queue_wait/p50",
        "/summary/windows/0/dag_wait",
        "/summary/windows/0/critical_path",
        "/summary/windows/0/counts/dead_lettered",
        "/check/audit/flaws",
        "/check/gaps/torn_certificates",
        "/check/gaps/missing_keys",
        "/sample/visible/3",
        "/sample/pending",
    ] {
        assert!(stored.pointer(key).is_some(), "{key}");
    }
}

/// Tasks go to the certificates, with the number in front, and the history keeps none.
#[test]
fn tasks_are_kept_apart_from_the_history() {
    let root = tempfile::tempdir().unwrap();
    let (mut trial, reader) = trial(root.path());
    let task = r#"{"job":{"task":"00000000000000000000000000000001.0","operation":"add","left":"3","right":"5"},
        "outcome":"8","set":"add-0","certificate":"00ff","ready":100,"dispatched":200,"done":500}"#;
    let operation = Operation {
        tasks: vec![serde_json::from_str(task).unwrap()],
        ..answered(7, 5)
    };
    trial.operation(operation.clone()).unwrap();
    trial.finish().unwrap();
    let trial = reader;
    let history = PlatformHistory::lines(&trial).unwrap().0;
    assert_eq!(history, [HistoryLine::Op(answered(7, 5))]);
    let path = trial.certificates_path();
    let (lines, _) = fold_frames(&path, 2, Vec::new, |lines, line, frame| {
        assert!(line.starts_with(b"{\"n\":7,"));
        lines.push(parse_line::<CertificateLine>(line, frame, &path)?);
        Ok(())
    })
    .unwrap();
    assert_eq!(
        lines.concat(),
        [CertificateLine {
            n: 7,
            intended: Some(operation.intended),
            expression: operation.expression,
            tasks: operation.tasks
        }]
    );
    let summary = analyze(&trial, 2).summary(Window::ALWAYS);
    let times = |layer: tally_model::Operation| layers(&summary).remove(layer.index());
    let add = times(tally_model::Operation::Add);
    assert_eq!((add.queue_wait.max, add.compute.p50), (100, 300));
    assert_eq!(times(tally_model::Operation::Mul).compute.count, 0);
}

/// Task wait times are reported per request, in the window in which it was due, and their ratios are computed per request.
#[test]
fn waits_are_reported_per_request() {
    let root = tempfile::tempdir().unwrap();
    let trial = TrialReader::at(root.path());
    let task = |index: u16, ready: u64, dispatched: u64, done: u64| {
        format!(
            r#"{{"job":{{"task":"00000000000000000000000000000001.{index}","operation":"add","left":"1","right":"2"}},"outcome":"3","set":"add-0","ready":{ready},"dispatched":{dispatched},"done":{done}}}"#
        )
    };
    let mut certificates = FrameWriter::create(&trial.certificates_path()).unwrap();
    for (n, slower) in [(1_u64, 0_u64), (2, 100)] {
        let tasks = [task(0, 10, 20, 60), task(1, 60, 80 + slower, 140 + slower)];
        let tasks = tasks.map(|task| serde_json::from_str(&task).unwrap()).to_vec();
        let line = CertificateLine {
            n,
            intended: Some(n * 1_000),
            expression: "1+2+3".into(),
            tasks,
        };
        certificates.line(&line).unwrap();
    }
    certificates.finish().unwrap();
    let mut history = FrameWriter::create(&trial.history_path()).unwrap();
    history.line(&HistoryLine::Op(answered(1, 5))).unwrap();
    history.finish().unwrap();
    for empty in ["faults.jsonl", "events.jsonl"] {
        fs::write(root.path().join(empty), "").unwrap();
    }
    let analysis = analyze(&trial, 2);
    let all = analysis.summary(Window::ALWAYS);
    for (function, metric, expected) in [
        (Function::Max, QUEUE_WAIT, 130.0),
        (Function::Min, QUEUE_WAIT, 30.0),
        (Function::Max, DAG_WAIT, 230.0),
        (Function::Max, CRITICAL_PATH, 100.0),
        (Function::Count, CRITICAL_PATH, 2.0),
    ] {
        let found = all.number(function, metric, "");
        assert_eq!(found, Some(expected), "{function}({})", metric.name());
    }
    let late = Window {
        from: TrialTime(2_000),
        to: TrialTime(3_000),
    };
    assert_eq!(
        analysis.summary(late).number(Function::Min, QUEUE_WAIT, ""),
        Some(130.0)
    );
    let ratio = analysis
        .ratio(Function::Min, DAG_WAIT, CRITICAL_PATH, &[late])
        .unwrap();
    assert!((ratio - 2.3).abs() < 0.01, "{ratio}");
    let other = analysis.ratio(Function::Min, Metric::Latency, CRITICAL_PATH, &[late]);
    assert_eq!(other, None, "latency is not a time of tasks");
}

/// Compressed, a plausible operation stays within its budget of 120 bytes.
#[test]
fn an_operation_takes_at_most_120_bytes() {
    let root = tempfile::tempdir().unwrap();
    let (mut trial, reader) = trial(root.path());
    let mut random = 1_u64;
    let mut next = |below: u64| {
        random = random
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        (random >> 33) % below
    };
    for n in 0..50_000 {
        let due = n * MILLI + next(MILLI);
        let sent = due + next(80_000);
        let (a, b) = (next(999), next(999));
        let mut op = answered(n, 1);
        op.expression = format!("({a}+{b})*({}-{})", next(999), next(999));
        op.intended = due;
        op.sent = Some(sent);
        op.first_byte = Some(sent + 400_000 + next(200_000));
        op.done = Some(sent + 2_000_000 + next(9_000_000));
        op.folded = Some(1_767_262_500_000_000_000 + sent + next(5_000_000));
        let high = u128::from(next(u64::MAX)) << 96 | u128::from(next(u64::MAX)) << 64;
        op.id = Some(RequestId(
            high | u128::from(next(u64::MAX)) << 32 | u128::from(next(u64::MAX)),
        ));
        op.outcome = Some(Outcome::Value((a * b * next(99)).to_string()));
        trial.operation(op).unwrap();
    }
    trial.finish().unwrap();
    let size = fs::metadata(reader.history_path()).unwrap().len() / 50_000;
    assert!(size <= 120, "{size} bytes");
}
