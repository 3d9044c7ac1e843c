//! A run directory from the first document to the checksums, and what is left of one after a crash.

#![allow(
    clippy::unwrap_used,
    reason = "support code of tests ends the test where it fails"
)]

use std::fs;
use std::path::Path;

use tally_history::{
    Completion, Document, Environment, HistoryError, Line, Op, Outcome, ReadBack, RequestRecord, RunReader,
    RunStart, RunStatus, RunWriter, Tail, Timing, TrialReader, TrialTime, describe_changes, read_history,
    read_lines, verify_seal,
};

const MILLI: u64 = 1_000_000;

fn start(root: &Path, name: &str) -> Result<RunWriter, HistoryError> {
    let command: Vec<String> = ["tally", "run", "a b.toml"].map(String::from).to_vec();
    let start = RunStart {
        seed: 42,
        plan: "7c1e",
        target: "local",
        command: &command,
        experiment: b"version = 1\n",
    };
    RunWriter::create(
        root,
        name,
        start,
        &"resolved",
        &[1, 2, 3],
        Environment::observe("debug"),
    )
}

/// Request `n`, due at `n` milliseconds.
fn request(n: u64) -> RequestRecord {
    let intended = n * MILLI;
    let timing = Timing {
        sent: Some(TrialTime(intended + 10_000)),
        // Every tenth takes the general path of the writer and the parser.
        first_byte: (!n.is_multiple_of(10)).then_some(TrialTime(intended + 500_000)),
        done: Some(TrialTime(intended + 5 * MILLI)),
        gave_up: None,
    };
    RequestRecord {
        op: Op::new(n, 0, "GET /", TrialTime(intended)),
        done: Completion::new(Outcome::Ok, Some(200.into()), timing),
    }
}

fn history(trial: &TrialReader) -> Result<(Vec<RequestRecord>, Vec<ReadBack>, Tail), HistoryError> {
    let (mut requests, mut reads) = (Vec::new(), Vec::new());
    let tail = read_history(&trial.history_path(), &[], |line| match line {
        Line::Request(record) => requests.push(record.clone()),
        Line::ReadBack(read) => reads.push(read.clone()),
        Line::Extra(extra) => unreachable!("{extra:?} was not written"),
        Line::Plugin(line) => unreachable!("{line:?} without a plug-in"),
    })?;
    Ok((requests, reads, tail))
}

/// A build without the plug-in that wrote a history refuses it, instead of judging the lines that it understands.
#[test]
fn a_line_of_an_unknown_kind_is_an_error() {
    let root = tempfile::tempdir().unwrap();
    let mut trial = tally_history::TrialWriter::create(root.path()).unwrap();
    trial
        .plugin_line(&serde_json::json!({ "op": { "n": 1 } }))
        .unwrap();
    trial.finish().unwrap();
    let error = history(&TrialReader::at(root.path())).unwrap_err();
    assert!(
        matches!(&error, HistoryError::UnknownLine { kind, .. } if kind == "op"),
        "{error}"
    );
}

/// What was written is read back the same, by every name the run has, and the checksums notice a changed byte.
#[test]
fn a_run_is_found_by_every_name_and_sealed() {
    let root = tempfile::tempdir().unwrap();
    let run = start(root.path(), "burst").unwrap();
    let mut trial = run.trial(1).unwrap();
    let requests: Vec<_> = (0..1000).map(request).collect();
    for request in &requests {
        trial.request(request).unwrap();
    }
    trial.read_back(ReadBack::default()).unwrap();
    trial.finish().unwrap();
    run.write_text(Document::Summary, "PASS\n").unwrap();
    let id = run.id();
    let directory = run.finish(RunStatus::Complete, "pass", 0).unwrap();

    let stamp = id.strip_prefix("burst/").unwrap();
    for wanted in [
        "latest",
        "burst",
        "burst/latest",
        &id,
        stamp,
        directory.to_str().unwrap(),
    ] {
        let reader = RunReader::open(root.path(), wanted).unwrap();
        assert_eq!(reader.id(), id, "{wanted}");
        assert_eq!(reader.record().verdict.as_deref(), Some("pass"));
        let trials = reader.trials().unwrap();
        assert_eq!(
            history(&trials[0]).unwrap(),
            (requests.clone(), vec![ReadBack::default()], Tail::Clean)
        );
    }
    assert!(verify_seal(&directory).unwrap().is_empty());
    fs::write(directory.join("summary.txt"), "FAIL\n").unwrap();
    assert_eq!(verify_seal(&directory).unwrap(), [Path::new("summary.txt")]);
}

/// Rewriting a document updates only its own checksum, so edits to other files stay detectable.
#[test]
fn a_new_report_does_not_hide_an_edited_record() {
    let root = tempfile::tempdir().unwrap();
    let run = start(root.path(), "edited").unwrap();
    run.write_text(Document::Summary, "FAIL\n").unwrap();
    run.write_text(Document::Report, "<p>FAIL</p>").unwrap();
    let directory = run.finish(RunStatus::Complete, "fail", 1).unwrap();
    let reader = RunReader::open(root.path(), "latest").unwrap();
    assert!(reader.changed().unwrap().is_empty());
    fs::write(directory.join("summary.txt"), "PASS\n").unwrap();
    fs::write(directory.join("added.txt"), "").unwrap();
    reader.write_text(Document::Report, "<p>again</p>").unwrap();
    reader.write_text(Document::Check, "[]").unwrap();
    let changed = reader.changed().unwrap();
    assert_eq!(changed, [Path::new("added.txt"), Path::new("summary.txt")]);
    let reported = describe_changes(&changed).unwrap();
    assert!(reported.ends_with("added.txt, summary.txt"), "{reported}");
    fs::remove_file(directory.join("BLAKE3SUMS")).unwrap();
    assert!(
        reader.changed().unwrap().is_empty(),
        "nothing is known of a run that was never sealed"
    );
}

/// A named pipe in place of a file is refused at once, because opening it would block forever.
#[test]
fn a_pipe_is_not_waited_for() {
    let root = tempfile::tempdir().unwrap();
    let run = start(root.path(), "pipe").unwrap();
    let trial = run.trial(1).unwrap();
    trial.finish().unwrap();
    let directory = run.finish(RunStatus::Complete, "pass", 0).unwrap();
    let reader = RunReader::open(root.path(), "latest").unwrap();
    for name in [
        "trials/0001/history.jsonl.zst",
        "trials/0001/faults.jsonl",
        "plan.json",
        "run.json",
    ] {
        let path = directory.join(name);
        fs::remove_file(&path).unwrap();
        let made = std::process::Command::new("mkfifo").arg(&path).status().unwrap();
        assert!(made.success());
    }
    let trial = &reader.trials().unwrap()[0];
    let refused = [
        history(trial).map(drop),
        trial.faults().map(drop),
        reader.plan::<u64>().map(drop),
        RunReader::open(root.path(), "latest").map(drop),
    ];
    for refused in refused {
        assert!(
            matches!(refused, Err(HistoryError::NotAFile { .. })),
            "{refused:?}"
        );
    }
    assert_eq!(reader.changed().unwrap().len(), 4);
}

/// A history truncated anywhere is a readable prefix marked as torn; corrupted anywhere, it gives an error and never wrong data.
#[test]
fn a_crash_leaves_a_readable_prefix_and_damage_is_noticed() {
    let root = tempfile::tempdir().unwrap();
    let run = start(root.path(), "crash").unwrap();
    let mut trial = run.trial(1).unwrap();
    for n in 0..20_000 {
        trial.request(request(n)).unwrap();
    }
    trial.finish().unwrap();
    let reader = RunReader::open(root.path(), "latest").unwrap();
    assert_eq!(reader.record().status, RunStatus::Running);
    let trial = reader.trials().unwrap().remove(0);
    let bytes = fs::read(trial.history_path()).unwrap();
    let mut lengths = Vec::new();
    for cut in (0..bytes.len()).step_by(bytes.len() / 50) {
        fs::write(trial.history_path(), &bytes[..cut]).unwrap();
        let (requests, _, tail) = history(&trial).unwrap();
        assert!(requests.iter().zip(0..).all(|(read, n)| *read == request(n)));
        assert!(cut == 0 || matches!(tail, Tail::Torn { .. }) || !requests.is_empty());
        lengths.push(requests.len());
    }
    assert!(lengths.is_sorted() && lengths[49] > 0, "{lengths:?}");
    for at in (0..bytes.len()).step_by(bytes.len() / 50) {
        let mut changed = bytes.clone();
        changed[at] ^= 0x10;
        fs::write(trial.history_path(), &changed).unwrap();
        assert!(!matches!(history(&trial), Ok((_, _, Tail::Clean))), "byte {at}");
    }
}

/// A line that a crash cut off is left out and reported; a broken line in the middle is damage.
#[test]
fn torn_lines_are_told_from_broken_ones() {
    let root = tempfile::tempdir().unwrap();
    let path = root.path().join("numbers.jsonl");
    fs::write(&path, "1\n2\n3").unwrap();
    assert_eq!(
        read_lines::<u32>(&path).unwrap(),
        (vec![1, 2], Tail::Torn { offset: 4 })
    );
    fs::write(&path, "1\nx\n3\n").unwrap();
    assert!(matches!(
        read_lines::<u32>(&path),
        Err(HistoryError::Damaged { offset: 2, .. })
    ));
}

#[test]
fn a_line_beyond_the_limit_is_damage_unless_it_is_the_torn_tail() {
    let root = tempfile::tempdir().unwrap();
    let path = root.path().join("numbers.jsonl");
    // Two more bytes reach the limit.
    let padding = " ".repeat((16 << 20) - 2);
    let read = |rest: &str| {
        fs::write(&path, format!("1\n{padding}{rest}")).unwrap();
        read_lines::<u32>(&path)
    };
    assert_eq!(read("2\n3\n").unwrap(), (vec![1, 2, 3], Tail::Clean));
    assert!(matches!(
        read("22\n3\n"),
        Err(HistoryError::Damaged { offset: 2, .. })
    ));
    for torn in ["22", "222"] {
        assert_eq!(read(torn).unwrap(), (vec![1], Tail::Torn { offset: 2 }));
    }
}

/// Neither a name nor a link leads out of the run root.
#[test]
fn links_and_names_do_not_lead_astray() {
    let root = tempfile::tempdir().unwrap();
    let elsewhere = tempfile::tempdir().unwrap();
    std::os::unix::fs::symlink(elsewhere.path(), root.path().join("burst")).unwrap();
    assert!(matches!(
        start(root.path(), "burst"),
        Err(HistoryError::Link { .. })
    ));
    assert!(matches!(
        start(root.path(), "../burst"),
        Err(HistoryError::Name { .. })
    ));
    std::os::unix::fs::symlink("/etc", root.path().join("latest")).unwrap();
    assert!(RunReader::open(root.path(), "latest").is_err());
    assert_eq!(fs::read_dir(elsewhere.path()).unwrap().count(), 0);
}
