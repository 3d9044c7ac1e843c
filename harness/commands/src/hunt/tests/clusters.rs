//! Failovers and the kubelet's back-off, without a cluster.

use std::time::Duration;

use tally_config::Experiment;
use tally_history::{ClusterSummary, Effect, FaultRecord, RoleObservation, RolePeriod, TrialTime, Victim};

use super::parse;
use crate::hunt::backoff::Backoff;
use crate::hunt::case::Case;
use crate::hunt::failovers::Failovers;

const PODS: &str = r#"
version = 1
name = "db"
phases = { measure = "30s" }
target = { workload = "shop/statefulset/db", pods = 3, port = 80, roles = { leader = "GET /l", follower = "GET /f" }, follow = "leader" }
safety = { contexts = ["test"] }
load = [{ name = "put", rate = "9/s", request = "PUT /" }]
fault = [
  { name = "kill", kind = "kill", at = "2s", for = "1s", every = "5s" },
  { name = "pause", kind = "pause", at = "4s", for = "2s" },
]
"#;

fn experiment(text: &str) -> Experiment {
    tally_config::parse(text, tally_faults::format()).unwrap()
}

fn node(index: usize) -> String {
    experiment(PODS).faults[0].selector.among[index].clone()
}

fn hit(kind: &str, index: usize) -> FaultRecord {
    let mut record = FaultRecord::planned(kind, kind, "", TrialTime::START, Duration::ZERO);
    record.effective = Some(Effect {
        at: TrialTime::START,
        evidence: String::new(),
    });
    record.scope.victims.push(Victim {
        node: node(index),
        roles: Vec::new(),
    });
    record
}

/// The first runs for a cluster that never elects another leader. All must be valid.
fn failovers(text: &str) -> Vec<Case> {
    let original = parse(text);
    let seen = RoleObservation {
        role: "leader".into(),
        holders: vec![node(0)],
        ..RoleObservation::default()
    };
    let cluster = ClusterSummary {
        nodes: Vec::new(),
        roles: vec![RolePeriod {
            seen,
            until: None,
            is_leader: true,
        }],
        failovers: Vec::new(),
    };

    let mut failovers = Failovers::new(&original, &experiment(text));
    assert_eq!(failovers.next(0), None, "no leader has been seen");
    failovers.observe(&original, &cluster, &[]);

    let cases = (0..12).filter_map(|seed| {
        let case = failovers.next(seed)?;
        failovers.observe(&case, &cluster, &[]);
        parse(&case.text().unwrap());
        Some(case)
    });
    cases.collect()
}

#[test]
fn every_pair_of_faults_is_tried_and_only_stalls_grow_up_to_the_safety_limit() {
    let cases = failovers(PODS);
    for (cause, longest) in [("kill", 1000), ("pause", 60_000)] {
        let cases = || cases.iter().filter(|case| case.faults[0].kind() == cause);
        assert_eq!(cases().map(|case| case.faults[0].length).max(), Some(longest));
        assert!(cases().all(|case| case.follows_deposed() == (cause == "pause")));
        for strike in ["kill", "pause"] {
            assert!(cases().any(|case| case.faults[1].kind() == strike));
        }
    }
}

#[test]
fn failovers_keep_to_the_victims_and_clients_of_the_file() {
    for key in ["role = 'follower'", "pick = 'all'"] {
        assert_eq!(failovers(&PODS.replace("kind =", &format!("{key}, kind ="))), []);
    }
    let cases = failovers(&PODS.replace("follow =", "follow_deposed = false, follow ="));
    assert!(!cases.is_empty() && !cases.iter().any(Case::follows_deposed));
}

#[test]
fn a_schedule_on_pods_waits_for_the_kubelet_and_leaves_out_the_longest_waits() {
    let backoff = Backoff::new(&experiment(PODS));
    let case = parse(
        &backoff
            .with_restart_waits(&backoff.without_long_waits(parse(PODS)))
            .text()
            .unwrap(),
    );

    // Four of the six kills, which wait 0, 10, 20 and 40 s.
    let starts: Vec<_> = case.faults.iter().map(|fault| fault.at / 1000).collect();
    assert_eq!(starts, [2, 4, 7, 22, 47]);
    assert_eq!(case.measure, 100_000);

    let backoff = Backoff::new(&experiment(super::FILE));
    assert_eq!(
        backoff.with_restart_waits(&backoff.without_long_waits(parse(super::FILE))),
        parse(super::FILE)
    );
}

#[test]
fn the_back_off_lasts_from_run_to_run_until_a_rest_or_a_new_pod() {
    let mut once = parse(PODS);
    once.faults.truncate(1);
    let wait = |backoff: &Backoff| {
        (backoff
            .with_restart_waits(&backoff.without_long_waits(once.clone()))
            .measure
            - once.measure)
            / 1000
    };

    let mut backoff = Backoff::new(&experiment(PODS));
    for expected in [0, 10, 20, 40, 80, 160, 300, 300] {
        assert_eq!(wait(&backoff), expected);
        backoff.observe(&[hit("kill", 0), hit("pause", 1)], 0);
    }
    assert_eq!(
        backoff.without_long_waits(parse(PODS)).faults.len(),
        1,
        "only the pause"
    );
    let pair = backoff.with_restart_waits(&failovers(PODS)[0]);
    assert!(pair.faults[1].successor_within() > Some(300_000));

    backoff.observe(&[hit("stop", 1), hit("pod-delete", 0)], 0);
    for (now, expected) in [(600_000, 10), (600_001, 0)] {
        backoff.observe(&[], now);
        assert_eq!(wait(&backoff), expected);
    }
}
