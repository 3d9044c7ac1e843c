//! Outages and recoveries in constructed loads.

mod counting;
mod detection;
mod open_verdicts;
mod overtime;
mod stalls;
mod suspects;
mod thresholds;
mod trial;
mod verdicts;
mod windows;

use std::ops::Range;

use super::*;
use crate::{
    Cause, Completion, Contract, Effect, Lapse, Line, LoadContract, Op, Outcome, Promises, RequestRecord,
    Timing,
};

const MILLISECOND: u64 = 1_000_000;

const fn ms(millis: u64) -> TrialTime {
    TrialTime(millis * MILLISECOND)
}

const fn in_ms(at: TrialTime) -> u64 {
    at.0 / MILLISECOND
}

#[derive(Clone, Copy)]
struct Request {
    load: u16,
    step: Option<u16>,
    node: Option<u16>,
    due: TrialTime,
    end: TrialTime,
    served: bool,
    is_cut_off: bool,
}

impl Request {
    fn record(&self) -> RequestRecord {
        let timing = Timing {
            sent: Some(self.due),
            done: Some(self.end),
            ..Timing::default()
        };
        let mut done = Completion::new(Outcome::Ok, None, timing);
        if !self.served {
            done.outcome = Outcome::Unknown;
            done.cause = Some(if self.is_cut_off {
                Cause::Stopped
            } else {
                Cause::Reset
            });
        }
        let op = Op {
            step: self.step,
            node: self.node,
            ..Op::new(0, self.load, "GET /", self.due)
        };
        RequestRecord { op, done }
    }
}

/// For two loads of so many seconds, with five seconds to recover.
fn timeline(seconds: u64) -> Timeline {
    let loads = ["a", "b"].map(|name| LoadContract {
        name: name.into(),
        steps: vec!["read".into(), "write".into()],
        required_steps: vec![0, 1],
        end: Some(TrialTime::from_secs(seconds)),
        ..LoadContract::default()
    });
    let promises = Promises {
        measure: Window {
            from: TrialTime::START,
            to: TrialTime::from_secs(seconds),
        },
        recovery: Some(Duration::from_secs(5)),
        is_pinned: true,
        loads: Vec::new(),
    };
    Timeline::new(
        Contract {
            loads: loads.into(),
            ..Contract::default()
        },
        promises,
    )
}

/// Ten seconds of a load with a request every `step` ms; `fate` gives its end in ms, and whether it succeeded.
fn load(load: u16, step: usize, fate: impl Fn(u64) -> (u64, bool)) -> Vec<Request> {
    let request = |due| {
        let (end, served) = fate(due);
        Request {
            load,
            step: None,
            node: None,
            is_cut_off: false,
            due: ms(due),
            end: ms(end),
            served,
        }
    };
    (0..10_000).step_by(step).map(request).collect()
}

fn failing(during: Range<u64>) -> impl Fn(u64) -> (u64, bool) {
    move |due| (due + 2, !during.contains(&due))
}

fn explained(faults: &[(u64, u64)], loads: &[Vec<Request>]) -> Vec<FaultRecord> {
    explained_in(timeline(10), faults, loads)
}

fn explained_in(mut timeline: Timeline, faults: &[(u64, u64)], loads: &[Vec<Request>]) -> Vec<FaultRecord> {
    let effect = |at: u64| {
        Some(Effect {
            at: ms(at),
            evidence: String::new(),
        })
    };
    let fault = |(from, to): &(u64, u64)| FaultRecord {
        effective: effect(*from),
        healed: effect(*to),
        ..FaultRecord::planned(
            "crash",
            "kill",
            "service",
            ms(*from),
            Duration::from_millis(to - from),
        )
    };
    let mut faults: Vec<_> = faults.iter().map(fault).collect();
    for request in loads.iter().flatten().rev() {
        timeline.add(Line::Request(&request.record()));
    }
    timeline.record_recoveries(&mut faults);
    faults
}

/// When the service recovered from each of `faults`, in ms.
fn recovered(faults: &[(u64, u64)], loads: &[Vec<Request>]) -> Vec<Option<u64>> {
    let faults = explained(faults, loads);
    let at = |fault: &FaultRecord| Some(in_ms(fault.recovered.as_ref()?.at));
    faults.iter().map(at).collect()
}

#[test]
fn a_load_has_not_recovered_while_one_of_its_steps_fails() {
    let mut broken = load(0, 100, failing(1_000..10_000));
    for request in &mut broken {
        request.step = Some(1);
    }
    assert_eq!(
        recovered(&[(1_000, 2_000)], &[load(0, 10, failing(0..0)), broken]),
        [None]
    );
}

#[test]
fn a_step_that_is_not_reached_has_not_recovered() {
    for (outage, expected) in [(1_020..4_000, Some(4_002)), (1_020..10_000, None)] {
        let first = load(0, 10, failing(outage));
        let second = first
            .iter()
            .filter(|request| request.served)
            .map(|request| Request {
                step: Some(1),
                ..*request
            })
            .collect();
        let fault = &explained(&[(1_000, 2_000)], &[first, second])[0];
        assert_eq!(
            fault.recovered_by_load.get("a.write").copied().map(in_ms),
            expected
        );
    }
}

#[test]
fn each_load_and_step_has_its_own_recovery() {
    let step = |step, outage| {
        load(0, 10, failing(outage))
            .into_iter()
            .map(|request| Request {
                step: Some(step),
                ..request
            })
            .collect()
    };
    let loads = [
        step(0, 0..0),
        step(1, 1_000..3_000),
        load(1, 10, failing(1_000..10_000)),
    ];
    let fault = &explained(&[(1_000, 2_000)], &loads)[0];
    let times: Vec<_> = fault
        .recovered_by_load
        .iter()
        .map(|(name, at)| (name.as_str(), in_ms(*at)))
        .collect();
    assert_eq!(times, [("a", 3_002), ("a.read", 1_002), ("a.write", 3_002)]);
}

#[test]
fn a_response_that_slips_through_is_no_recovery_whatever_the_fault_lasts() {
    let election = load(0, 10, failing(1_100..3_100));
    for healed in [1_050, 2_000, 6_000] {
        assert_eq!(
            recovered(&[(1_000, healed)], std::slice::from_ref(&election)),
            [Some(3_102)]
        );
    }
}

#[test]
fn a_stall_without_failures_is_an_outage() {
    let waiting = load(0, 10, |due| {
        (
            if (1_010..2_460).contains(&due) {
                2_460
            } else {
                due + 2
            },
            true,
        )
    });
    assert_eq!(recovered(&[(1_000, 6_000)], &[waiting]), [Some(2_460)]);
}

#[test]
fn slow_requests_before_a_fault_do_not_hide_its_stall() {
    for cold_start in [900, 2_000] {
        let frozen = load(0, 50, |due| match due {
            3_050..6_000 => (6_002, true),
            _ => (due.max(cold_start) + 2, true),
        });
        let fault = &explained(&[(3_000, 6_000)], &[frozen])[0];
        assert_eq!(fault.recovered.as_ref().unwrap().at, ms(6_002));
        assert!(!fault.had_no_outage());
    }
}

#[test]
fn the_worst_load_counts_and_a_sparse_one_is_no_outage() {
    let reads = load(0, 10, failing(0..0));
    let writes = load(1, 10, failing(1_000..4_000));
    assert_eq!(
        recovered(&[(1_000, 2_000)], &[reads.clone(), writes]),
        [Some(4_002)]
    );
    let sparse = load(1, 4_000, failing(0..0));
    assert_eq!(
        recovered(&[(1_000, 2_000)], &[reads.clone(), sparse]),
        [Some(1_002)]
    );
    let never = load(1, 10, failing(1_020..10_000));
    assert_eq!(recovered(&[(1_000, 2_000)], &[reads, never]), [None]);
}

#[test]
fn a_partial_outage_counts_and_the_failures_that_the_file_allows_do_not() {
    let third = |due| (due + 2, !((2_000..5_000).contains(&due) && due % 30 == 0));
    assert_eq!(recovered(&[(2_000, 3_000)], &[load(0, 10, third)]), [Some(4_992)]);
    let end_within = |share, requests| {
        let mut timeline = timeline(10);
        timeline.promises.loads.push(crate::LoadPromises {
            error_budget: Some(share),
            ..crate::LoadPromises::default()
        });
        let fault = explained_in(timeline, &[(2_000, 3_000)], &[requests]).remove(0);
        Some(in_ms(fault.recovered?.at))
    };
    let noisy = |due| (due + 2, due % 500 != 0 && third(due).1);
    let end = end_within(0.05, load(0, 10, noisy)).unwrap();
    assert!((4_900..5_100).contains(&end), "{end}");
    let only_noise = load(0, 10, |due| (due + 2, due % 500 != 250));
    assert_eq!(end_within(0.05, only_noise), Some(2_002));
}

#[test]
fn errors_before_the_fault_excuse_none_after_it() {
    let mut requests = load(0, 10, |due| (due + 2, due % 50 < 20));
    for request in &mut requests {
        request.step = Some(1);
    }
    let fault = &explained(&[(2_000, 3_000)], &[requests])[0];
    assert!(fault.failing_by_load.keys().eq(["a", "a.write"]), "{fault:?}");
}

#[test]
fn errors_that_last_until_the_load_ends_are_no_recovery() {
    for every in [2, 3, 10] {
        let partial = |until| {
            load(0, 10, move |due| {
                (due + 2, !(2_000..until).contains(&due) || due / 10 % every != 0)
            })
        };
        assert_eq!(recovered(&[(2_000, 3_000)], &[partial(9_990)]), [None], "{every}");
        assert!(
            recovered(&[(2_000, 3_000)], &[partial(8_000)])[0].is_some(),
            "{every}"
        );
    }
    let reset_at_the_end = load(0, 10, |due| {
        (due + 2, !(7_000..7_500).contains(&due) && due != 9_900)
    });
    assert_eq!(recovered(&[(7_000, 9_900)], &[reset_at_the_end]), [Some(7_502)]);
}

#[test]
fn a_node_has_recovered_only_when_it_serves_again() {
    let cluster = |until| {
        let mut requests = load(0, 500, |due| {
            (due + 2, due % 1_500 != 0 || !(7_000..until).contains(&due))
        });
        for request in &mut requests {
            request.node = Some((in_ms(request.due) / 500 % 3) as u16);
        }
        requests
    };
    assert_eq!(recovered(&[(7_000, 7_600)], &[cluster(10_000)]), [None]);
    assert_eq!(recovered(&[(7_000, 7_600)], &[cluster(8_000)]), [Some(9_002)]);
}

#[test]
fn requests_that_hang_until_the_load_stops_are_an_outage() {
    let hanging = |from| {
        let mut requests = load(0, 10, |due| {
            if due < from {
                (due + 2, true)
            } else {
                (10_000, false)
            }
        });
        for request in &mut requests {
            request.is_cut_off = !request.served;
        }
        requests
    };
    assert_eq!(recovered(&[(6_000, 7_000)], &[hanging(6_020)]), [None]);
    assert_eq!(recovered(&[(6_000, 7_000)], &[hanging(9_950)]), [Some(6_002)]);
}

#[test]
fn later_errors_belong_to_the_next_fault_or_to_none() {
    let twice = load(0, 10, |due| {
        (
            due + 15,
            !(990..1_500).contains(&due) && !(3_990..4_500).contains(&due),
        )
    });
    assert_eq!(
        recovered(&[(1_000, 1_500), (4_000, 4_500)], &[twice]),
        [Some(1_515), Some(4_515)]
    );
    let stray = load(0, 10, |due| {
        (due + 2, !(1_000..1_500).contains(&due) && due != 9_000)
    });
    assert_eq!(recovered(&[(1_000, 1_500)], &[stray]), [Some(1_502)]);
}

#[test]
fn the_usual_refusals_do_not_explain_timeouts() {
    let requests = load(0, 50, |due| match due {
        _ if due % 150 != 0 => (due + 2, false),
        2_000..2_900 => (due + 1_000, false),
        _ => (due + 2, true),
    });
    assert!(!explained(&[(2_000, 4_000)], &[requests])[0].had_no_outage());
}

#[test]
fn a_write_is_served_only_if_it_is_acknowledged() {
    let is_served = |status: u16, is_write: bool| {
        let mut record = load(0, 10_000, failing(0..0))[0].record();
        record.op.step = Some(1);
        record.done.needs_read_back = is_write;
        let mut timeline = timeline(10);
        timeline.add(Line::Request(&record));

        record.done.status = Some(status.into());
        record.done.unconfirmed = true;
        record.done.needs_read_back = false;
        timeline.add(Line::Request(&record));
        timeline.loads[&0][&RequestGroup::Whole][0].served == 2
    };
    assert!(!is_served(307, true) && !is_served(429, true));
    assert!(is_served(307, false) && is_served(404, false));
}

#[test]
fn a_pause_in_the_load_is_no_sign_of_health() {
    let mut requests = load(0, 10, failing(7_100..7_900));
    requests.retain(|request| !(500..7_000).contains(&in_ms(request.due)));
    assert_eq!(recovered(&[(1_000, 2_000)], &[requests]), [Some(7_902)]);
}

#[test]
fn memory_does_not_grow_with_the_number_of_requests() {
    const EIGHT_HOURS: u64 = 8 * 3_600;
    let slots = [2, 8].map(|rate| {
        let mut timeline = timeline(EIGHT_HOURS);
        let mut record = load(0, 10_000, failing(0..0))[0].record();
        for n in 0..EIGHT_HOURS * rate {
            record.done.timing.sent = Some(TrialTime(n * 1_000 * MILLISECOND / rate));
            timeline.add(Line::Request(&record));
        }
        timeline.loads[&0][&RequestGroup::Whole].len()
    });
    assert_eq!(slots, [1 << 15; 2]);
}

fn recorded(requests: &[Request]) -> Timeline {
    let mut timeline = timeline(10);
    for request in requests {
        timeline.add(Line::Request(&request.record()));
    }
    timeline
}

#[test]
fn an_outage_that_only_a_restart_ends_is_no_recovery() {
    for (first, second, is_recovery) in [
        ("disk-full", "power-loss", false),
        ("pause", "kill", false),
        ("pause", "pause", true),
        // The second start-up stands in for the first, which it cut short.
        ("kill", "kill", true),
    ] {
        let requests = [load(0, 20, failing(2_000..4_000))];
        let timeline = recorded(&requests[0]);
        let mut faults = explained(&[(2_000, 3_000), (3_300, 4_000)], &requests);
        first.clone_into(&mut faults[0].kind);
        second.clone_into(&mut faults[1].kind);
        timeline.record_recoveries(&mut faults);

        assert_eq!(faults[0].recovered.is_some(), is_recovery, "{first} {second}");
        let lapse = timeline.outages(&faults)[0].row.lapse;
        assert_eq!(lapse, (!is_recovery).then_some(Lapse::EndedByRestart));
    }
}

/// Forty seconds of a load that fails during `outages`, under a kill from 5 s to 6 s and one other fault. Each fault is
/// named after its kind.
fn beside_a_kill(kind: &str, during: (u64, u64), outages: &[(u64, u64)]) -> (Vec<Outage>, Vec<FaultRecord>) {
    let mut faults = explained(&[(5_000, 6_000), during], &[]);
    for (fault, kind) in faults.iter_mut().zip(["kill", kind]) {
        kind.clone_into(&mut fault.kind);
        kind.clone_into(&mut fault.name);
    }
    let mut timeline = timeline(40);
    let mut request = load(0, 10_000, failing(0..0))[0];
    request.step = Some(0);
    for due in (0..40_000).step_by(50) {
        (request.due, request.end) = (ms(due), ms(due + 2));
        request.served = !outages.iter().any(|(from, to)| (*from..*to).contains(&due));
        timeline.add(Line::Request(&request.record()));
    }
    timeline.record_recoveries(&mut faults);
    let rows = timeline.outages(&faults).into_iter().map(|outage| outage.row);
    (rows.collect(), faults)
}

#[test]
fn an_outage_under_a_harmless_delay_is_one_row_and_belongs_to_the_kill() {
    let (rows, faults) = beside_a_kill("slow", (2_000, 30_000), &[(5_000, 15_050)]);
    let expected = Outage {
        groups: vec!["`a`".into(), "`a.read`".into()],
        began: ms(5_000),
        last_failure: ms(15_000),
        recovered: Some(ms(15_052)),
        deadline: Some(ms(11_000)),
        failed: 201,
        served: 0,
        suspects: vec!["kill".into()],
        circumstances: vec!["slow".into()],
        lapse: Some(Lapse::Proven),
        text: "`a` served no request in the 9.0 s after `kill` had ended (during `slow`), beyond the deadline of 5.0 s".into(),
    };
    assert_eq!(rows, [expected]);
    assert_eq!(faults[0].aftermath.deadline, Some(ms(11_000)));
    assert!(!faults[0].had_no_outage() && faults[1].had_no_outage());
}

#[test]
fn another_fault_excuses_an_outage_only_if_the_recovery_may_have_waited_for_it() {
    let (proven, suspected) = (Some(Lapse::Proven), Some(Lapse::Suspected));
    for (kind, during, lapse) in [
        // The load had worked under these.
        ("slow", (2_000, 30_000), proven),
        ("slow", (2_000, 14_000), suspected),
        ("slow", (2_000, 11_000), proven),
        ("partition", (2_000, 30_000), proven),
        ("partition", (2_000, 14_000), suspected),
        ("partition", (2_000, 11_000), suspected),
        ("partition", (2_000, 8_000), proven),
        // These begin with the outage, or within it.
        ("slow", (5_000, 30_000), suspected),
        ("slow", (5_500, 30_000), suspected),
        ("slow", (5_000, 14_000), suspected),
        ("slow", (5_500, 14_000), suspected),
        ("slow", (5_500, 11_000), suspected),
        ("partition", (5_000, 14_000), suspected),
        ("partition", (5_000, 11_000), suspected),
        ("partition", (5_500, 30_000), suspected),
        ("partition", (5_500, 14_000), suspected),
        ("partition", (8_000, 13_000), suspected),
        // A process that is suspended cannot recover.
        ("pause", (5_500, 11_000), None),
        ("pause", (8_000, 13_000), None),
        ("partition", (10_000, 12_000), suspected),
        ("partition", (13_000, 15_000), proven),
    ] {
        let (rows, _) = beside_a_kill(kind, during, &[(5_000, 15_000)]);
        let lapses: Vec<_> = rows.iter().map(|row| row.lapse).collect();
        assert_eq!(lapses, [lapse], "{kind} {during:?}");
    }
}

#[test]
fn faults_that_each_interrupt_a_recovery_stop_the_clock() {
    // Ten faults, after each of which the service works for a moment.
    let spans: Vec<_> = (0..10).map(|n| (1_000 + 800 * n, 1_700 + 800 * n)).collect();
    let is_served = |due: u64| !spans.iter().any(|(from, to)| (*from..*to).contains(&due));
    let requests = [load(0, 10, |due| (due + 2, is_served(due)))];
    let mut faults = explained(&spans, &requests);
    for fault in &mut faults {
        "partition".clone_into(&mut fault.kind);
    }
    let outages = recorded(&requests[0]).outages(&faults);
    assert!(!outages.is_empty() && outages.iter().all(|outage| outage.row.lapse.is_none()));
}

#[test]
fn a_cleared_fault_answers_for_an_outage_that_begins_later() {
    for (until, lapse) in [(29_000, None), (33_000, Some(Lapse::Proven))] {
        let (rows, faults) = beside_a_kill("partition", (2_000, 25_000), &[(5_000, 7_000), (25_000, until)]);
        assert_eq!((rows[0].lapse, rows[1].lapse), (lapse, None));
        assert_eq!(rows[0].suspects, ["partition"]);
        assert_eq!(faults[0].recovered_by_load["a"], ms(7_002));
    }
    // The kill may have caused this one too, even if it ends with the other fault.
    for until in [26_000, 29_000] {
        let (rows, _) = beside_a_kill("disk-full", (2_000, 25_000), &[(9_000, until)]);
        assert_eq!(
            (rows[0].lapse, rows[0].suspects.len()),
            (Some(Lapse::Suspected), 2)
        );
    }
}

#[test]
fn a_fault_lends_its_time_only_to_an_outage_that_begins_with_it() {
    let suspected = Some(Lapse::Suspected);
    for (during, outage, lapse) in [
        ((15_000, 30_000), (15_500, 30_000), None),
        ((15_000, 30_000), (18_000, 30_000), suspected),
        // It is no longer than any recovery may be.
        ((15_000, 30_000), (18_000, 22_000), None),
        // The same, but the kill may be the cause, and its deadline is at 11 s.
        ((7_000, 30_000), (10_000, 14_000), suspected),
    ] {
        let (rows, _) = beside_a_kill("partition", during, &[outage]);
        assert_eq!(rows[0].lapse, lapse, "{during:?} {outage:?}");
        assert_eq!(rows[0].text.contains("nothing shows"), lapse.is_some());
    }
}

#[test]
fn a_stray_error_under_a_harmless_fault_does_not_make_it_the_only_suspect() {
    let (rows, _) = beside_a_kill("partition", (4_800, 15_000), &[(4_950, 15_000)]);
    assert_eq!(rows[0].lapse, Some(Lapse::Suspected));
}

#[test]
fn errors_at_the_end_of_a_cleared_fault_do_not_excuse_an_earlier_outage() {
    let (rows, _) = beside_a_kill("partition", (2_000, 25_000), &[(5_000, 15_000), (25_000, 26_000)]);
    assert!(rows[0].lapse.is_some());
}

#[test]
fn read_backs_have_the_error_budget_of_their_own_load() {
    for (reader, outages) in [(0, 1), (1, 0)] {
        let mut timeline = recorded(&[load(0, 50, failing(0..0)), load(1, 50, failing(0..0))].concat());
        timeline.promises.loads = vec![crate::LoadPromises::default(); 2];
        timeline.promises.loads[1].error_budget = Some(0.7);
        for n in 0..30 {
            timeline.add(Line::ReadBack(&crate::ReadBack {
                load: reader,
                at: ms(10_000 + n),
                server_errors: 1,
                ..crate::ReadBack::default()
            }));
        }
        assert_eq!(
            timeline.outages(&explained(&[(2_000, 3_000)], &[])).len(),
            outages
        );
    }
}

/// No group has such an outage, because groups are judged from the first fault on.
#[test]
fn a_service_that_serves_nothing_any_more_has_an_outage_without_any_fault() {
    for (until, lapses) in [(10_000, vec![Some(Lapse::Proven)]), (9_000, vec![])] {
        let outages = recorded(&load(0, 50, failing(2_000..until))).outages(&[]);
        assert_eq!(
            outages.iter().map(|outage| outage.row.lapse).collect::<Vec<_>>(),
            lapses
        );
    }
}

#[test]
fn read_backs_that_keep_failing_prevent_a_pass_without_any_fault() {
    for (server_errors, signs) in [(0, vec![]), (1, vec![OutageSign::IntermittentReads])] {
        let mut timeline = recorded(&load(0, 50, failing(0..0)));
        for n in 0..30 {
            timeline.add(Line::ReadBack(&crate::ReadBack {
                n,
                at: ms(10_000 + n),
                server_errors,
                ..crate::ReadBack::default()
            }));
        }
        let outages = timeline.outages(&[]);
        assert_eq!(Vec::from_iter(outages.iter().map(|outage| outage.sign)), signs);
    }
}
