//! Stalls under a limit on latency so loose that no response is slow.

use super::*;
use crate::promises::LoadPromises;

/// Requests that are due `during` succeed at its end.
fn held(during: Range<u64>) -> impl Fn(u64) -> (u64, bool) {
    move |due| (if during.contains(&due) { during.end } else { due } + 2, true)
}

/// The record of a fault from 2 s to 5 s.
fn fault_under(loads: &[Vec<Request>]) -> FaultRecord {
    faults_under(&[(2_000, 5_000)], loads).remove(0)
}

fn faults_under(faults: &[(u64, u64)], loads: &[Vec<Request>]) -> Vec<FaultRecord> {
    let mut timeline = timeline(10);
    let loose = LoadPromises {
        latency: Some(Duration::from_secs(60)),
        ..LoadPromises::default()
    };
    timeline.promises.loads = vec![loose; 2];
    explained_in(timeline, faults, loads)
}

/// Until when the outage is proven, if there is one, and when the service had recovered.
fn times(fault: &FaultRecord) -> (Option<u64>, u64) {
    let proven = fault.aftermath.proven_by_load.values().max().copied();
    (proven.map(in_ms), in_ms(fault.recovered.as_ref().unwrap().at))
}

#[test]
fn successes_before_a_fault_takes_hold_are_no_recovery() {
    for (spacing, frozen, expected) in [
        (10, 2_020..5_000, (Some(4_982), 4_990)),
        (10, 2_000..5_000, (Some(5_002), 5_002)),
        // Between a success and the next request, the service may have been up or down.
        (500, 2_001..5_000, (Some(4_502), 5_000)),
        // Only one request waited.
        (1_000, 2_001..3_500, (None, 3_500)),
        // As long as waits on a busy machine.
        (10, 2_020..2_220, (None, 2_202)),
        (10, 0..0, (None, 2_002)),
        // Too long after the fault to be its effect.
        (10, 7_010..8_000, (None, 2_002)),
    ] {
        let fault = fault_under(&[load(0, spacing, held(frozen.clone()))]);
        assert_eq!(times(&fault), expected, "every {spacing} ms, {frozen:?}");
    }
}

#[test]
fn no_load_step_or_node_hides_the_stall_of_another() {
    let groups: [fn(&mut Request, u16); 3] = [
        |request, load| request.load = load,
        |request, step| request.step = Some(step),
        |request, node| request.node = Some(node),
    ];
    for assign in groups {
        let mut loads = [load(0, 10, held(0..0)), load(0, 10, held(2_020..5_000))];
        for (group, requests) in (0..).zip(&mut loads) {
            for request in requests {
                assign(request, group);
            }
        }
        assert_eq!(times(&fault_under(&loads)), (Some(4_982), 4_990));
    }
}

#[test]
fn a_short_outage_does_not_hide_a_stall() {
    let fate = |due| {
        if due < 2_500 {
            failing(2_000..2_300)(due)
        } else {
            held(2_500..5_000)(due)
        }
    };
    assert_eq!(times(&fault_under(&[load(0, 10, fate)])), (Some(4_502), 4_510));
}

/// The waiting users send nothing more, and the last successes share their slot.
#[test]
fn a_stall_of_users_is_proven_only_if_three_wait_together() {
    for (users, proven) in [(1, None), (2, None), (3, Some(4_996))] {
        let mut requests = load(0, 1, held(2_004..5_000));
        requests.retain(|request| !(2_004 + users..5_002).contains(&in_ms(request.due)));
        assert_eq!(times(&fault_under(&[requests])), (proven, 5_000), "{users}");
    }
}

#[test]
fn a_stall_like_one_before_the_fault_proves_nothing() {
    for (routine, proven) in [(500..1_400, None), (500..1_200, Some(3_502))] {
        let fate = |due| {
            held(if due < 2_000 {
                routine.clone()
            } else {
                2_500..4_000
            })(due)
        };
        assert_eq!(times(&fault_under(&[load(0, 10, fate)])).0, proven, "{routine:?}");
    }
}

#[test]
fn responses_that_keep_coming_are_no_stall_however_late() {
    let backlog = |due: u64| (due + 2 + due.clamp(2_000, 5_000) - 2_000, true);
    assert_eq!(times(&fault_under(&[load(0, 10, backlog)])).0, None);
    assert!(times(&fault_under(&[load(0, 10, backlog)])).1 < 2_030);
}

#[test]
fn a_load_that_is_always_slow_has_no_stall() {
    let loads = [load(0, 10, held(0..0)), load(1, 900, |due| (due + 800, true))];
    assert_eq!(times(&fault_under(&loads)), (None, 2_002));
}

#[test]
fn a_stall_belongs_to_the_fault_that_began_it() {
    let faults = faults_under(
        &[(2_000, 4_000), (5_000, 8_000)],
        &[load(0, 10, held(4_990..8_000))],
    );
    assert_eq!(times(&faults[0]), (None, 2_002));
    assert_eq!(times(&faults[1]), (Some(8_002), 8_002));
}
