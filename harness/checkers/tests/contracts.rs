//! What the checkers of a service make of the same history under different contracts and faults.

#![allow(clippy::unwrap_used, reason = "a set-up that fails must fail the test")]

use std::time::Duration;

use proptest::prelude::*;
use serde_json::{Value, json};
use tally_checkers::{CheckReport, Options, Registry, Safety};
use tally_history::{
    Contract, Effect, FaultRecord, Found, LoadContract, ReadBackContract, TrialReader, TrialTime, TrialWriter,
};

const MILLISECOND: u64 = 1_000_000;

const fn ms(millis: u64) -> TrialTime {
    TrialTime(millis * MILLISECOND)
}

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
fn a_stored_history_of_reads_and_writes_does_not_pass_unchecked() {
    let access = |value, write| json!({ "access": { "key": "k", "value": value, "write": write } });
    let lines = [
        request(0, 10, access("old", true)),
        request(1, 100, access("new", true)),
        request(2, 200, access("old", false)),
    ];
    let report = checked(&lines, Contract::default(), Vec::new());
    assert_ne!(report.safety, Safety::Clean);
    assert!(
        report
            .doubts()
            .any(|doubt| doubt.cause.contains("no longer checks"))
    );
}

#[test]
fn a_fault_before_the_first_acknowledged_write_tested_nothing() {
    let doubts_the_crash = |written_at| {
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
                at: ms(100),
                evidence: String::new(),
            }),
            ..FaultRecord::planned("crash", "kill", "service", ms(100), Duration::from_millis(100))
        };
        let mut results = checked(&lines, contract, vec![crash]).checkers.into_iter();
        let doubt = results
            .find(|result| result.checker == "durability")
            .unwrap()
            .doubt;
        doubt.is_some_and(|doubt| doubt.cause.contains("`crash`"))
    };
    assert!(!doubts_the_crash(50));
    assert!(doubts_the_crash(300));
}

#[test]
fn a_crash_behind_a_cut_needs_a_recent_write() {
    let is_doubted = |crash_kind, written_at, (other_kind, other_victim): (_, &str)| {
        let lines = [
            request(0, written_at, json!({ "owed": true })),
            json!({ "kept": { "n": 0, "at": 9000 * MILLISECOND } }),
        ];
        let load = LoadContract {
            read_backs: vec![ReadBackContract::default()],
            ..LoadContract::default()
        };
        let fault = |kind, from: u64, to: u64| {
            let effect = |millis: u64| Effect {
                at: ms(millis),
                evidence: String::new(),
            };
            FaultRecord {
                effective: Some(effect(from)),
                healed: Some(effect(to)),
                ..FaultRecord::planned(kind, kind, "service", ms(from), Duration::from_millis(to - from))
            }
        };
        let mut faults = vec![fault(other_kind, 1000, 6000), fault(crash_kind, 4000, 5000)];
        (faults[0].target, faults[1].target) = (other_victim.to_owned(), "store".to_owned());
        faults[0].aftermath.one_way = other_kind == "step";
        let contract = Contract {
            servers: vec!["proxy".to_owned()],
            ..contract_of(load)
        };
        let report = checked(&lines, contract, faults);
        let mut situations = report.checkers.iter().flat_map(|result| &result.coverage);
        situations.any(|coverage| coverage.remedy.is_some() && coverage.situation.contains("500 ms before"))
    };
    for kind in ["power-loss", "kill", "stop", "memory"] {
        assert!(is_doubted(kind, 900, ("partition", "store")));
        assert!(is_doubted(kind, 900, ("pause", "proxy")));
        assert!(!is_doubted(kind, 3800, ("partition", "store")));
        assert!(!is_doubted(kind, 900, ("step", "store")));
        // The program could not sync meanwhile.
        assert!(!is_doubted(kind, 900, ("pause", "store")));
        assert!(!is_doubted(kind, 900, ("disk-fail", "store")));
    }
}

/// A fault from 100 ms to 200 ms.
fn crash(recovered: Option<u64>) -> FaultRecord {
    let effect = |at| Effect {
        at: ms(at),
        evidence: String::new(),
    };
    FaultRecord {
        effective: Some(effect(100)),
        healed: Some(effect(200)),
        recovered: recovered.map(effect),
        ..FaultRecord::planned("crash", "kill", "service", ms(100), Duration::from_millis(100))
    }
}

fn contract_of(load: LoadContract) -> Contract {
    Contract {
        loads: vec![load],
        planned_faults: 1,
        ..Contract::default()
    }
}

#[test]
fn an_error_status_fails_a_check_only_outside_the_faults() {
    let unmet = |at, faults| {
        let error = json!({ "fate": "info", "status": 500, "cause": "status", "unmet": "ok" });
        let lines = [request(0, 10, json!({})), request(1, at, error)];
        let load = LoadContract {
            has_checks: true,
            ..LoadContract::default()
        };
        let report = checked(&lines, contract_of(load), faults);
        assert_eq!(report.safety == Safety::Broken, report.unmet.count > 0);
        report.unmet.count
    };
    for (at, count) in [(50, 1), (99, 0), (150, 0), (250, 0), (300, 1)] {
        assert_eq!(unmet(at, vec![crash(Some(300))]), count, "at {at} ms");
    }
    assert_eq!(unmet(900, vec![crash(None)]), 0, "the outage never ended");
    assert_eq!(unmet(150, Vec::new()), 0, "the fault is not logged yet");
}

#[test]
fn every_step_of_a_scenario_has_to_succeed_outside_the_faults() {
    let doubt = |second: &[(u64, bool)]| {
        let mut lines = vec![request(0, 10, json!({ "step": 0 }))];
        lines.extend((1..).zip(second).map(|(n, (at, is_ok))| {
            let error = json!({ "step": 1, "fate": "fail", "status": 403, "cause": "status" });
            request(n, *at, if *is_ok { json!({ "step": 1 }) } else { error })
        }));
        let load = LoadContract {
            name: "buyer".into(),
            steps: vec!["browse".into(), "pay".into()],
            ..LoadContract::default()
        };
        let contract = contract_of(load);
        let report = checked(&lines, contract, vec![crash(Some(300))]);
        let responses = report
            .checkers
            .iter()
            .find(|result| result.checker == "responses");
        let doubt = responses.unwrap().doubt.as_ref();
        doubt.map(|doubt| format!("{}: {}", doubt.cause, doubt.remedy))
    };
    assert_eq!(doubt(&[(20, false), (30, true), (150, false)]), None);
    assert_eq!(doubt(&[(150, true)]), None);
    for (second, words) in [
        (&[][..], "`buyer.pay`: it was never reached"),
        (&[(20, false)], "`buyer.pay`: check the causes"),
        (&[(20, false), (150, true)], "`buyer.pay` outside the faults"),
    ] {
        assert!(doubt(second).unwrap().contains(words), "{words}");
    }
}

/// Checks acknowledged requests, each given with its load and with whether its read-back found it.
fn read_back(requests: &[(&str, u16, bool)]) -> CheckReport {
    let mut lines = Vec::new();
    for (n, (text, load, is_found)) in (0..).zip(requests) {
        let found = if *is_found { Found::Kept } else { Found::Gone };
        lines.push(request(
            n,
            n,
            json!({ "request": text, "load": load, "owed": true }),
        ));
        lines.push(json!({ "kept": { "n": n, "at": 900 * MILLISECOND, "found": found } }));
    }

    let load = LoadContract {
        read_backs: vec![ReadBackContract::default()],
        ..LoadContract::default()
    };
    let last_load = requests.iter().map(|(_, load, _)| *load).max().unwrap();
    let contract = Contract {
        loads: vec![load; usize::from(last_load) + 1],
        ..Contract::default()
    };
    checked(&lines, contract, Vec::new())
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn reads_beside_the_writes_neither_add_a_loss_nor_hide_one(
        write in prop::sample::select(vec!["PUT /{{ id }}", "GET /set/{{ id }}", "SELECT send({{ id }})"]),
        kept in prop::collection::vec(prop::bool::weighted(0.8), 0..6),
        read in prop::sample::select(vec!["GET /?q={{ id }}", "HEAD /", "GET key:{{ n }}", "select {{ n }}"]),
        load in 0..2_u16,
        places in prop::collection::vec(any::<prop::sample::Index>(), 1..6),
    ) {
        let lost = kept.iter().filter(|is_kept| !**is_kept).count() as u64;
        let mut requests: Vec<_> = kept.iter().chain(&[true]).map(|is_kept| (write, 0, *is_kept)).collect();
        prop_assert_eq!(read_back(&requests).lost.count, lost);

        for place in places {
            requests.insert(place.index(requests.len() + 1), (read, load, false));
        }
        let report = read_back(&requests);
        prop_assert_eq!(report.lost.count, lost);
        prop_assert_eq!(report.safety, if lost > 0 { Safety::Unsafe } else { Safety::Incomplete });
    }
}

#[test]
fn a_write_is_lost_even_if_none_was_ever_found() {
    assert_eq!(read_back(&[("PUT /{{ id }}", 0, false); 3]).lost.count, 3);
}
