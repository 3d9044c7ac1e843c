//! Tests of the checkers, on histories whose right result is known.

mod atomicity;
mod availability;
mod delivery;
mod durability;
mod iterations;
mod model;
mod report;
mod responses;
mod restarts;
mod shards;

use std::time::Duration;

use serde::Serialize;
use serde_json::{Value, json};
use tally_history::{
    CheckResult, Contract, Doubt, Effect, FaultRecord, LoadContract, ReadBackContract, TrialReader,
    TrialTime, TrialWriter, Victim,
};
use tempfile::TempDir;

use crate::{CheckReport, Example, Options, Registry};

const fn ms(millis: u64) -> TrialTime {
    TrialTime(millis * 1_000_000)
}

fn names(names: &[&str]) -> Vec<String> {
    names.iter().map(|name| (*name).to_owned()).collect()
}

/// `line` of the history with further fields.
fn with(mut line: Value, more: Value) -> Value {
    let fields = line.as_object_mut().unwrap().values_mut().next().unwrap();
    fields
        .as_object_mut()
        .unwrap()
        .extend(more.as_object().unwrap().clone());
    line
}

/// A successful request of the first load that was sent `at` that millisecond and took one, with further fields.
fn request(n: u64, at: u64, more: Value) -> Value {
    let fields = json!({
        "n": n, "load": 0, "request": "PUT /k", "intended": ms(at), "sent": ms(at), "done": ms(at + 1),
        "fate": "ok", "status": 200, "attempts": 1,
    });
    with(json!({ "asked": fields }), more)
}

/// The fields of a response with an error status.
fn error(status: u16) -> Value {
    json!({ "fate": if status < 500 { "fail" } else { "info" }, "cause": "status", "status": status })
}

/// A write that was acknowledged `at` that millisecond.
fn write(n: u64, at: u64) -> Value {
    request(n, at - 1, json!({ "owed": true }))
}

/// A read-back of the write `n`.
fn read(n: u64, at: u64, found: &str) -> Value {
    json!({ "kept": {
        "n": n, "at": ms(at), "found": found, "detail": format!("{found} at {at}"),
        "transcript": { "request": "GET /k", "response": found },
    } })
}

fn effect(at: u64) -> Option<Effect> {
    Some(Effect {
        at: ms(at),
        evidence: String::new(),
    })
}

/// The recovery from a fault that did no harm, as the fault log has it.
fn no_outage(at: u64) -> Option<Effect> {
    let evidence = "no outage: the first success of a request that was due since".into();
    Some(Effect { at: ms(at), evidence })
}

/// A fault of the program `store`, named after its kind. The service has recovered when it ends.
fn fault(kind: &str, from: u64, to: u64) -> FaultRecord {
    FaultRecord {
        target: "store".into(),
        effective: effect(from),
        healed: effect(to),
        recovered: effect(to),
        ..FaultRecord::planned(kind, kind, "store", ms(from), Duration::from_millis(to - from))
    }
}

fn victim(node: &str) -> Victim {
    Victim {
        node: node.into(),
        roles: Vec::new(),
    }
}

/// The files of a trial with one load, `shop`.
#[derive(Default)]
struct Case {
    contract: Contract,
    lines: Vec<Value>,
    faults: Vec<FaultRecord>,
    files: Vec<(String, String)>,
    planned: Option<u64>,
}

impl Case {
    fn new(lines: impl IntoIterator<Item = Value>) -> Self {
        let mut case = Self {
            lines: lines.into_iter().collect(),
            ..Self::default()
        };
        case.contract.loads.push(LoadContract {
            name: "shop".into(),
            ..LoadContract::default()
        });
        case
    }

    /// A trial whose load has the read-back check `stored`.
    fn reading_back(lines: impl IntoIterator<Item = Value>) -> Self {
        let check = ReadBackContract {
            name: "stored".into(),
            ..ReadBackContract::default()
        };
        Self::new(lines).load(|load| load.read_backs.push(check))
    }

    fn load(mut self, change: impl FnOnce(&mut LoadContract)) -> Self {
        change(&mut self.contract.loads[0]);
        self
    }

    fn and(mut self, change: impl FnOnce(&mut Self)) -> Self {
        change(&mut self);
        self
    }

    fn line(self, line: Value) -> Self {
        self.and(|case| case.lines.push(line))
    }

    fn fault(self, fault: FaultRecord) -> Self {
        self.and(|case| case.faults.push(fault))
    }

    fn file(self, name: &str, text: &str) -> Self {
        self.and(|case| case.files.push((name.into(), text.into())))
    }

    fn document(self, name: &str, value: impl Serialize) -> Self {
        self.file(name, &json!(value).to_string())
    }

    fn store(&self) -> TempDir {
        // The writer syncs its files, which takes no time in memory.
        let folder = tempfile::tempdir_in("/dev/shm")
            .or_else(|_| tempfile::tempdir())
            .unwrap();
        let mut trial = TrialWriter::create(folder.path()).unwrap();
        trial.contract(&self.contract).unwrap();
        for line in &self.lines {
            trial.plugin_line(line).unwrap();
        }
        for fault in &self.faults {
            trial.fault(fault).unwrap();
        }
        trial.finish().unwrap();
        for (name, text) in &self.files {
            let path = folder.path().join(name);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
        }
        folder
    }

    fn check(&self) -> CheckReport {
        let options = Options {
            planned: self.planned,
            ..Options::default()
        };
        let folder = self.store();
        Registry::default()
            .check(&TrialReader::at(folder.path()), &options)
            .unwrap()
    }

    fn result(&self, checker: &str) -> Option<CheckResult> {
        result(&self.check(), checker).cloned()
    }

    /// Asserts that the doubt of `checker` has these `words`, or that it has none if they are empty.
    #[track_caller]
    fn doubts(&self, checker: &str, words: &str) {
        assert_doubt(
            self.result(checker).and_then(|result| result.doubt).as_ref(),
            words,
        );
    }
}

/// The result of `checker`. The name of a model goes on with its promise.
fn result<'a>(report: &'a CheckReport, checker: &str) -> Option<&'a CheckResult> {
    report
        .checkers
        .iter()
        .find(|result| result.checker.starts_with(checker))
}

#[track_caller]
fn assert_doubt(doubt: Option<&Doubt>, words: &str) {
    let text = doubt.map_or_default(|doubt| format!("{}: {}", doubt.cause, doubt.remedy));
    assert!(
        text.contains(words) && text.is_empty() == words.is_empty(),
        "expected {words:?}, got {text:?}"
    );
}

/// The count of the situation with these `words`, if the result names it.
fn covered(result: &CheckResult, words: &str) -> Option<u64> {
    let found = result
        .coverage
        .iter()
        .find(|coverage| coverage.situation.contains(words));
    found.map(|coverage| coverage.count)
}

/// The action and the request number of each step of the evidence.
fn cited(example: &Example) -> Vec<(&str, u64)> {
    example
        .evidence
        .iter()
        .map(|step| (step.action.as_str(), step.op))
        .collect()
}
