//! What the checkers of a service make of the same history under different contracts and faults.

#![allow(clippy::unwrap_used, reason = "a set-up that fails must fail the test")]

use serde_json::{Value, json};
use tally_checkers::{CheckReport, Options, Registry, Safety};
use tally_history::{
    Contract, Effect, FaultRecord, LoadContract, ReadBackContract, TrialReader, TrialWriter,
};

const MILLISECOND: u64 = 1_000_000;

/// A successful request that was sent at `millis` and took 1 ms, with further fields.
fn request(n: u64, millis: u64, more: Value) -> Value {
    let (sent, done) = (millis * MILLISECOND, (millis + 1) * MILLISECOND);
    let mut line = json!({
        "n": n, "load": 0, "request": "PUT /k", "intended": sent, "sent": sent, "done": done, "fate": "ok", "status": 200,
        "attempts": 1,
    });
    line.as_object_mut()
        .unwrap()
        .extend(more.as_object().unwrap().clone());
    json!({ "asked": line })
}

fn checked(lines: &[Value], contract: Contract, faults: Vec<FaultRecord>) -> CheckReport {
    let folder = tempfile::tempdir().unwrap();
    let mut trial = TrialWriter::create(folder.path()).unwrap();
    trial.contract(&contract).unwrap();
    for line in lines {
        trial.plugin_line(line).unwrap();
    }
    for fault in faults {
        trial.fault(&fault).unwrap();
    }
    trial.finish().unwrap();
    Registry::default()
        .check(&TrialReader::at(folder.path()), &Options::default())
        .unwrap()
}

#[test]
fn a_read_is_stale_only_beyond_the_uncertainty_of_the_agents_clocks() {
    let access = |value, write| json!({ "access": { "key": "k", "value": value, "write": write } });
    let safety = |read_at, clock_uncertainty| {
        let lines = [
            request(0, 10, access("old", true)),
            request(1, 100, access("new", true)),
            request(2, read_at, access("old", false)),
        ];
        let contract = Contract {
            clock_uncertainty,
            ..Contract::default()
        };
        checked(&lines, contract, Vec::new()).safety
    };
    assert_eq!(safety(104, None), Safety::Unsafe);
    assert_eq!(safety(104, Some(3 * MILLISECOND)), Safety::Clean);
    assert_eq!(safety(110, Some(3 * MILLISECOND)), Safety::Unsafe);
}

#[test]
fn a_fault_before_the_first_acknowledged_write_tested_nothing() {
    let report = |written_at| {
        let lines = [
            request(0, written_at, json!({ "owed": true })),
            json!({ "kept": { "n": 0, "at": 900 * MILLISECOND } }),
        ];
        let load = LoadContract {
            read_backs: vec![ReadBackContract::default()],
            ..LoadContract::default()
        };
        let contract = Contract {
            loads: vec![load],
            ..Contract::default()
        };
        let crash = FaultRecord {
            effective: Some(Effect {
                at: 100 * MILLISECOND,
                evidence: String::new(),
            }),
            ..FaultRecord::planned("crash", "kill", "service", 100 * MILLISECOND, 100 * MILLISECOND)
        };
        checked(&lines, contract, vec![crash])
    };
    assert_eq!(report(50).safety, Safety::Clean);
    let untested = report(300);
    assert_eq!(untested.safety, Safety::Incomplete);
    assert!(untested.doubts().any(|doubt| doubt.cause.contains("`crash`")));
}
