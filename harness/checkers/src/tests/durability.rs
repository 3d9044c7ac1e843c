//! What read-backs prove about acknowledged writes, which fault a loss is charged to, and when they prove nothing.

use std::collections::BTreeMap;

use tally_history::{DEAD_NODES, Loss, REHEARSAL, Validity};

use super::*;
use crate::{EXAMPLES, REPLACED_WRITES, Safety};

fn flagged(line: Value, flag: &str) -> Value {
    with(line, json!({ flag: true }))
}

/// A trial that passes: the write 0 is found, and the negative control is not.
fn kept() -> Case {
    Case::reading_back([
        write(0, 10),
        read(0, 900, "kept"),
        flagged(read(0, 901, "gone"), "control"),
    ])
}

/// The same with the write 1 and its `reads`.
fn second_write(reads: impl IntoIterator<Item = Value>) -> Case {
    kept().line(write(1, 20)).and(|case| case.lines.extend(reads))
}

#[test]
#[rustfmt::skip]
fn the_reads_of_a_write_decide_its_finding() {
    let miss = || flagged(read(1, 500, "gone"), "provisional");
    // The counts of the check are: passed, failed, not evaluated.
    for (reads, finding, safety, counts, decided) in [
        (vec![read(1, 900, "kept")], "", Safety::Clean, [2, 0, 0], 2),
        (vec![read(1, 900, "gone")], "lost", Safety::Unsafe, [1, 1, 0], 2),
        (vec![read(1, 900, "changed")], "wrong", Safety::Unsafe, [1, 1, 0], 2),
        (vec![read(1, 900, "doubled")], "duplicated", Safety::Unsafe, [1, 1, 0], 2),
        (vec![read(1, 900, "kept"), miss()], "late", Safety::Clean, [2, 0, 0], 2),
        (vec![miss()], "unread", Safety::Incomplete, [1, 0, 1], 1),
        (vec![read(1, 900, "unknown")], "unread", Safety::Incomplete, [1, 0, 1], 1),
        (vec![flagged(read(1, 900, "kept"), "early")], "unread", Safety::Incomplete, [1, 0, 1], 2),
        (vec![flagged(read(1, 900, "gone"), "interrupted")], "unread", Safety::Incomplete, [1, 0, 1], 1),
        (vec![with(read(1, 900, "kept"), json!({ "streak": 3 }))], "unread", Safety::Incomplete, [1, 0, 1], 1),
    ] {
        let report = second_write(reads.clone()).check();
        for (name, count) in report.counts().chain([("late", report.late.count), ("unread", report.gaps.unread)]) {
            assert_eq!(count, u64::from(name == finding), "{name} of {reads:?}");
        }
        assert_eq!((report.safety, report.reads), (safety, decided), "{reads:?}");
        let [check] = &report.read_backs[..] else { panic!("{:?}", report.read_backs) };
        assert_eq!((check.name.as_str(), [check.passed, check.failed, check.not_evaluated]), ("stored", counts));
        let result = result(&report, "durability").unwrap();
        assert_eq!(result.examined, 2 - counts[2]);
        assert_eq!(result.validity == Validity::Violated, safety == Safety::Unsafe);
    }
}

#[test]
fn a_late_write_is_shown_with_its_miss_and_the_read_that_found_it() {
    let case = second_write([
        flagged(read(1, 100, "kept"), "early"),
        flagged(read(1, 200, "unknown"), "early"),
        flagged(read(1, 500, "gone"), "provisional"),
        flagged(read(1, 600, "kept"), "control"),
        with(read(1, 700, "kept"), json!({ "streak": 2 })),
        read(1, 900, "kept"),
    ]);
    let report = case
        .load(|load| load.read_backs[0].read_your_writes = true)
        .check();
    assert_eq!(
        (report.safety, report.late.count, report.non_monotonic.count),
        (Safety::Broken, 0, 1)
    );
    let example = &report.non_monotonic.examples[0];
    assert_eq!(example.detail, "gone at 500; found 0.900 s into the trial");
    assert_eq!(cited(example), [("write", 1), ("read-back", 1), ("read-back", 1)]);
}

#[test]
#[rustfmt::skip]
fn the_evidence_of_a_loss_has_the_write_as_it_was_sent() {
    let transcript = json!({ "request": "", "response": "200 items" });
    for (has_named_statuses, fields, response) in [
        (false, json!({}), "200"),
        (true, json!({}), "OK"),
        (true, json!({ "transcript": transcript }), "200 items"),
    ] {
        let miss = with(
            read(1, 900, "gone"),
            json!({ "write": "PUT /1", "sent": ms(890) }),
        );
        let case = kept().line(with(write(1, 20), fields)).line(miss);
        let report = case.and(|case| case.contract.has_named_statuses = has_named_statuses).check();
        let [write, read] = &report.lost.examples[0].evidence[..] else {
            panic!("{:?}", report.lost)
        };
        assert_eq!((&*write.transcript.request, &*write.transcript.response), ("PUT /1", response));
        assert_eq!((read.sent, read.done, &*read.transcript.response), (Some(ms(890)), Some(ms(900)), "gone"));
    }
}

#[test]
#[rustfmt::skip]
fn the_worst_check_decides_and_the_first_wins_a_tie() {
    for (first, second, detail) in [
        ("kept", "gone", "gone at 950"),
        ("gone", "kept", "gone at 900"),
        ("gone", "gone", "gone at 900"),
    ] {
        let reads = [
            read(0, 900, first),
            with(read(0, 950, second), json!({ "check": 1 })),
        ];
        let listed = ReadBackContract {
            name: "listed".into(),
            ..ReadBackContract::default()
        };
        let report = Case::reading_back(reads).line(write(0, 10)).load(|load| load.read_backs.push(listed)).check();
        assert_eq!((report.lost.count, report.reads, &*report.lost.examples[0].detail), (1, 2, detail));
        let failed = report.read_backs.iter().map(|check| (check.name.as_str(), check.failed == 1));
        assert_eq!(BTreeMap::from_iter(failed), [("stored", first == "gone"), ("listed", second == "gone")].into());
    }
}

#[test]
fn every_node_that_still_exists_must_have_the_write() {
    let lost = |on_a, is_early, retired: &[&str]| {
        let mut kill = fault("kill", 100, 200);
        kill.aftermath.retired = names(retired);
        let lines = [
            with(write(0, 10), json!({ "node": 1 })),
            with(read(0, 800, on_a), json!({ "node": 0, "early": is_early })),
            with(read(0, 900, "gone"), json!({ "node": 1 })),
        ];
        let case = Case::reading_back(lines)
            .load(|load| load.read_backs[0].nodes = Some(2))
            .fault(kill);
        let report = case.and(|case| case.contract.nodes = names(&["a", "b"])).check();
        Vec::from_iter(report.lost.examples.into_iter().map(|example| example.detail))
    };
    assert_eq!(
        lost("kept", false, &[]),
        ["gone at 900; the replicas diverge: it is on `a`"]
    );
    assert_eq!(lost("kept", true, &[]), ["gone at 900; it was written to `b`"]);
    assert_eq!(lost("gone", false, &[]), ["gone at 800; it was written to `b`"]);
    assert_eq!(
        lost("gone", false, &["a"]),
        ["gone at 900; it was written to `b`"]
    );
    assert!(lost("kept", false, &["b"]).is_empty());
}

#[test]
fn losses_are_charged_to_their_node_and_their_faults() {
    let (certain, possible) = (
        json!({ "fault": "kill" }),
        json!({ "suspects": ["kill", "pause"] }),
    );
    let writes = [
        (30, 1, &certain),
        (20, 1, &certain),
        (40, 1, &certain),
        (50, 0, &certain),
        (60, 1, &possible),
        (10, 1, &json!({})),
    ];
    let lines = (0..).zip(writes).flat_map(|(n, (at, node, blame))| {
        [
            with(write(n, at), json!({ "node": node })),
            with(read(n, 900, "gone"), blame.clone()),
        ]
    });
    let report = Case::reading_back(lines)
        .and(|case| case.contract.nodes = names(&["a", "b"]))
        .check();
    let loss = |node: &str, faults, count, from, to| Loss {
        node: Some(node.into()),
        faults,
        count,
        from: ms(from),
        to: ms(to),
    };
    assert_eq!(
        report.losses,
        [
            loss("b", names(&[]), 1, 10, 10),
            loss("b", names(&["kill"]), 3, 20, 40),
            loss("a", names(&["kill"]), 1, 50, 50),
            loss("b", names(&["kill", "pause"]), 1, 60, 60),
        ]
    );
    assert_eq!(json!(report.by_fault), json!({ "kill": 4 }));
    assert_eq!(json!(report.maybe_by_fault), json!({ "kill": 1, "pause": 1 }));
}

#[test]
fn all_losses_count_and_the_first_are_explained() {
    let report = Case::reading_back((0..40).rev().flat_map(|n| [read(n, 900, "gone"), write(n, 10)])).check();
    assert_eq!(report.lost.count, 40);
    assert!(
        report
            .lost
            .examples
            .iter()
            .map(|example| example.n)
            .eq(0..EXAMPLES as u64)
    );
}

#[test]
#[rustfmt::skip]
fn reads_that_prove_nothing_leave_a_doubt_with_its_remedy() {
    let unserved = || with(read(1, 900, "unknown"), json!({ "outage": "timeout" }));
    let all_missed = || Case::reading_back([write(0, 10), read(0, 900, "gone")]);
    let other_load = || {
        kept().and(|case| {
            case.contract.loads.push(LoadContract {
                name: "mail".into(),
                ..case.contract.loads[0].clone()
            });
        })
    };
    for (case, words) in [
        (kept(), ""),
        (other_load(), "`mail` had no write acknowledged, so nothing of it could be read back: check the causes"),
        (other_load().line(request(1, 10, json!({ "load": 1 }))), "read back: check the causes"),
        (other_load().line(request(1, 10, json!({ "load": 1, "unconfirmed": true }))), "a redirect"),
        (other_load().and(|case| case.contract.loads[1].read_backs.clear()), ""),
        (Case::reading_back([]), "had no write acknowledged"),
        (Case::reading_back([write(0, 10), read(0, 900, "kept")]), "no passed self-tests"),
        (kept().line(flagged(read(0, 950, "kept"), "control")), "kept at 950: compare the response"),
        (second_write([]), "1 of 2 acknowledged writes could not be read back, such as request 1: the read-back ended"),
        (second_write([flagged(read(1, 900, "gone"), "provisional")]), "could still appear: gone at 900"),
        (second_write([read(1, 900, "unknown")]), "request 1: unknown at 900: check the read-back request"),
        (second_write([unserved()]), "did not serve"),
        (second_write([unserved(), write(2, 30)]), "check the read-back request"),
        (Case::reading_back([write(1, 10), write(2, 30), unserved()]), "did not serve"),
        (Case::reading_back([write(1, 10)]), "check the read-back request"),
        (all_missed(), "the check itself may be wrong"),
        (all_missed().fault(fault("kill", 100, 200)), ""),
        (second_write([read(1, 900, "gone")]), ""),
        (kept().fault(fault("kill", 5, 10)), "before the fault `kill`"),
        (kept().fault(fault("kill", 5, 11)), ""),
        (kept().fault(fault("kill", 5, 10)).and(|case| case.contract.startup_fault = Some("kill".into())), ""),
    ] {
        case.doubts("durability", words);
    }
    assert_eq!(Case::new([request(0, 10, json!({}))]).result("durability"), None);
    assert_eq!(Case::new([write(0, 10), read(0, 900, "gone")]).check().lost.count, 1);
}

#[test]
fn a_write_tests_a_fault_if_it_precedes_its_end_and_is_read_after_its_start() {
    for (written, found, count) in [(20, 99, 1), (20, 100, 2), (199, 900, 2), (200, 900, 1)] {
        let case = kept()
            .line(write(1, written))
            .line(read(1, found, "kept"))
            .fault(fault("kill", 100, 200));
        assert_eq!(
            covered(&case.result("durability").unwrap(), "across `kill`"),
            Some(count),
            "{written}, {found}"
        );
    }
    let case = kept()
        .fault(fault("kill", 100, 200))
        .fault(fault("pause", 950, 990));
    case.doubts("durability", "least tested fault, `pause`");
}

#[test]
fn a_write_that_was_replaced_before_its_read_tests_nothing() {
    let replaced = || flagged(read(1, 900, "kept"), "overwritten");
    assert_eq!(
        covered(&kept().result("durability").unwrap(), REPLACED_WRITES),
        None
    );
    let result = second_write([replaced()])
        .fault(fault("kill", 100, 200))
        .result("durability")
        .unwrap();
    assert_eq!(
        (covered(&result, REPLACED_WRITES), covered(&result, "across")),
        (Some(1), Some(1))
    );
    assert_eq!(result.validity, Validity::Valid);
    let control = flagged(read(1, 901, "gone"), "control");
    Case::reading_back([write(1, 10), replaced(), control]).doubts("durability", "all were deleted first");
}

#[test]
fn unacknowledged_writes_are_mentioned_unless_a_check_is_atomic() {
    for (fields, atomic, expected) in [
        (json!({}), false, Some(1)),
        (json!({}), true, None),
        (json!({ "step": 0 }), false, None),
        (json!({ "fate": "fail" }), false, None),
        (json!({ "load": 1 }), false, None),
    ] {
        let case = kept()
            .line(with(request(1, 20, error(500)), fields))
            .load(|load| load.read_backs[0].atomic = atomic);
        let case = case.and(|case| case.contract.loads.push(LoadContract::default()));
        assert_eq!(
            covered(&case.result("durability").unwrap(), "without `atomic`"),
            expected
        );
    }
}

#[test]
#[rustfmt::skip]
fn a_miss_is_no_loss_if_no_check_can_see_the_request() {
    let missed = |fields| kept().line(with(write(1, 20), fields)).line(read(1, 900, "gone"));
    let rehearsed = |step| {
        missed(json!({ "step": step }))
            .document(REHEARSAL, json!({ "changes": [], "unseen_steps": [[0, 1]] }))
    };
    let get = || missed(json!({ "request": "GET /a" }));
    let found_once = get().line(with(write(2, 30), json!({ "request": "GET /a" }))).line(read(2, 900, "kept"));
    for (case, lost, words) in [
        (rehearsed(0), 1, ""),
        (rehearsed(1), 0, "1 of 2 acknowledged writes"),
        (get(), 0, "anything that `GET /a` of the load `shop`"),
        (get().load(|load| load.steps = names(&["a"])), 0, "anything that `GET /a`"),
        (get().load(|load| load.steps = names(&["a", "b"])), 1, ""),
        (found_once, 1, ""),
    ] {
        let report = case.check();
        assert_eq!(report.lost.count, lost, "{words}");
        assert_doubt(result(&report, "durability").unwrap().doubt.as_ref(), words);
    }
}

#[test]
fn the_blind_spots_of_a_rehearsal_are_reported() {
    let blind = json!({ "changes": [], "doubts": [Doubt::new("the check is blind", "compare more")] });
    kept()
        .document(REHEARSAL, &blind)
        .doubts("durability", "is blind");
    Case::reading_back([])
        .document(REHEARSAL, &blind)
        .doubts("durability", "is blind");

    let changes = [(Some("a"), "unchanged"), (Some("b"), "unchanged"), (Some("c"), "write"), (Some("c"), "unchanged"), (None, "unchanged")]
        .map(|(step, change)| json!({ "load": "shop", "step": step, "request": "", "check": "", "change": change }));
    let result = kept()
        .document(REHEARSAL, json!({ "changes": changes }))
        .result("durability")
        .unwrap();
    assert_eq!(covered(&result, "no check saw a change"), Some(2));
}

#[test]
fn a_missing_write_may_wait_for_a_dead_worker_but_not_for_a_dead_server() {
    let check = |dead| {
        let case = second_write([with(read(1, 900, "gone"), json!({ "fault": "kill" }))])
            .document(DEAD_NODES, [dead]);
        case.and(|case| case.contract.servers = names(&["api"])).check()
    };
    assert_eq!(check("api").safety, Safety::Unsafe);
    let report = check("worker");
    assert_eq!(
        (report.safety, report.losses.len(), report.by_fault.len()),
        (Safety::Incomplete, 0, 0)
    );
    assert_eq!(
        (report.read_backs[0].failed, report.read_backs[0].not_evaluated),
        (0, 1)
    );
    assert_doubt(
        report.doubts().next(),
        "1 acknowledged write(s) were not found, but may be waiting for `worker`",
    );
}
