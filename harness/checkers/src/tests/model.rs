//! How recorded requests become the history of a model, and when that history has tested it.

use tally_consistency::AnyModel;
use tally_history::{FINAL_READS, ModelContract, Validity, doubtful_replies};

use super::*;
use crate::exports;

const SET: &str = "shop: set";

/// An acknowledged add of the element `n`.
fn add(n: u64, at: u64) -> Value {
    request(
        n,
        at,
        json!({ "input": { "f": "add", "key": 0, "value": n, "client": n }, "output": "applied" }),
    )
}

fn unanswered(line: Value, fate: &str) -> Value {
    let mut line = with(line, json!({ "fate": fate, "cause": "reset", "status": 0 }));
    line["asked"].as_object_mut().unwrap().remove("output");
    line
}

fn final_read(elements: &[u64]) -> Value {
    request(
        99,
        60_000,
        json!({ "input": { "f": "read", "key": 0, "final": true }, "output": { "value": elements } }),
    )
}

/// A trial that did not get to its final reads. An operation takes at most 100 ms.
fn unfinished(model: &str, lines: impl IntoIterator<Item = Value>) -> Case {
    let contract = ModelContract {
        model: AnyModel::named(model).unwrap(),
        deadline: Duration::from_millis(100),
    };
    Case::new(lines).load(|load| load.model = Some(contract))
}

fn set(lines: impl IntoIterator<Item = Value>, in_the_end: &[u64]) -> Case {
    unfinished("set", lines).document(FINAL_READS, [&final_read(in_the_end)["asked"]])
}

#[test]
#[rustfmt::skip]
fn the_outcome_of_a_request_decides_what_a_read_may_return() {
    let retried = |may_repeat| with(add(2, 20), json!({ "attempts": 2, "may_repeat": may_repeat }));
    for (second, in_the_end, expected) in [
        (add(2, 20), &[1, 2][..], [0, 0, 0]),
        (add(2, 20), &[1], [1, 0, 0]),
        (unanswered(add(2, 20), "info"), &[1], [0, 0, 0]),
        (unanswered(add(2, 20), "info"), &[1, 2], [0, 0, 0]),
        (unanswered(add(2, 20), "fail"), &[1, 2], [0, 0, 1]),
        (with(add(2, 20), json!({ "output": "not_applied" })), &[1], [0, 0, 0]),
        (retried(false), &[1, 2, 2], [0, 1, 0]),
        (retried(true), &[1, 2, 2], [0, 0, 0]),
        (retried(true), &[1, 2, 2, 2], [0, 1, 0]),
    ] {
        let report = set([add(1, 10), second.clone()], in_the_end).check();
        assert_eq!([report.lost.count, report.duplicated.count, report.wrong.count], expected, "{second}");
        let result = result(&report, SET).unwrap();
        let is_clean = expected == [0; 3];
        assert_eq!(result.validity, if is_clean { Validity::Valid } else { Validity::Violated });
        assert_eq!((result.coverage.is_empty(), result.anomalies.is_empty()), (!is_clean, is_clean));
        assert_eq!((report.reads, &report.loss_doubt), (result.examined, &None));
        assert_eq!(covered(result, "never delivered"), None);
    }
}

#[test]
fn a_violation_cites_its_operations_with_their_nodes_and_responses() {
    let case = set(
        [add(1, 10), with(add(2, 20), json!({ "node": 1, "status": 201 }))],
        &[1, 7],
    );
    let report = case.and(|case| case.contract.nodes = names(&["a", "b"])).check();
    assert_eq!((report.lost.examples.len(), report.wrong.examples.len()), (1, 1));
    let lost = &report.lost.examples[0];
    assert_eq!(cited(lost), [("add", 2), ("read", 99)]);
    let (add, read) = (&lost.evidence[0], &lost.evidence[1]);
    assert_eq!((add.sent, add.done), (Some(ms(20)), Some(ms(21))));
    assert_eq!(
        (&*add.transcript.response, &*read.transcript.response),
        ("201", "200")
    );
    assert_eq!(add.model.as_ref().unwrap().node.as_deref(), Some("b"));
    assert!(!lost.detail.starts_with("lost:"));
    assert!(
        report.wrong.examples[0].detail.starts_with("unexpected"),
        "{:?}",
        report.wrong
    );
}

#[test]
#[rustfmt::skip]
fn a_history_that_may_be_misread_gives_a_doubt_and_no_violation() {
    let undecodable = with(add(3, 30), json!({ "output": "other" }));
    let transcript = json!({ "request": "", "response": "200 busy" });
    let doubtful = |ids: [u64; 1]| {
        set(
            [add(1, 10), with(add(2, 20), json!({ "transcript": transcript }))],
            &[1],
        )
        .document(&doubtful_replies(0), ids)
    };
    for (case, lost, words) in [
        (set([add(1, 10), add(2, 20), undecodable], &[1]), 0, "request 3 cannot be decoded"),
        (set([add(1, 10)], &[]), 0, "no read of the load `shop` returned a value"),
        (set([with(add(1, 10), json!({ "output": "not_applied" }))], &[1]), 0, "no `add` of the load `shop` was applied"),
        (doubtful([2]), 0, "may be errors: `add` -> 200 busy"),
        (doubtful([1]), 1, ""),
    ] {
        let report = case.check();
        assert_eq!((report.lost.count, report.wrong.count), (lost, 0), "{words}");
        assert_doubt(result(&report, SET).unwrap().doubt.as_ref(), words);
    }
}

#[test]
fn an_unfinished_history_is_checked_up_to_a_deadline_before_its_end() {
    for (last, wrong) in [(301, 1), (300, 0)] {
        let invented = request(
            2,
            200,
            json!({ "input": { "f": "read", "key": 0 }, "output": { "value": [1, 7] } }),
        );
        let report = unfinished("set", [add(1, 10), invented, add(3, last)]).check();
        assert_eq!(report.wrong.count, wrong);
        assert_doubt(result(&report, SET).unwrap().doubt.as_ref(), "is unfinished");
    }
}

#[test]
#[rustfmt::skip]
fn a_fault_is_tested_by_the_writes_before_it_or_at_the_very_start_during_it() {
    // The first add is acknowledged at 11 ms.
    for (from, to, count) in [
        (500, 900, 1),
        (501, 900, 1),
        (502, 900, 2),
        (261, 900, 1),
        (260, 900, 2),
        (260, 501, 1),
    ] {
        let result = set([add(1, 10), add(2, 500)], &[1, 2]).fault(fault("pause", from, to)).result(SET).unwrap();
        assert_eq!(covered(&result, "before the fault `pause`"), Some(count), "{from} to {to}");
        assert_eq!(covered(&result, "adds that were read back"), Some(2));
    }
    let one_add = || set([add(1, 10)], &[1]);
    one_add().fault(fault("pause", 60_000, 60_100)).doubts(SET, "no writes from before the fault `pause`");
    one_add().fault(fault("pause", 1, 11)).doubts(SET, "the fault tested nothing");
    one_add().fault(fault("partition", 100, 900)).fault(fault("kill", 800, 900)).doubts(SET, "500 ms before `kill`");
}

#[test]
fn a_service_that_stops_accepting_writes_leaves_a_doubt() {
    let stalled = |last_success: u64, failures: &[u64]| {
        let failures = (3..).zip(failures).map(|(n, at)| unanswered(add(n, *at), "fail"));
        set(
            [add(1, 1000), add(2, last_success - 1)]
                .into_iter()
                .chain(failures),
            &[1, 2],
        )
    };
    let paused = |failures| stalled(2000, failures).fault(fault("pause", 2100, 2600));
    for (case, words) in [
        (
            stalled(2000, &[2100, 2200, 3000]),
            "last 3 writes of the load `shop` were all unsuccessful; the last success was at 2.0 s",
        ),
        (stalled(2000, &[2100, 2200, 2999]), ""),
        (stalled(2000, &[2000, 2200, 3000]), ""),
        // A quarter of the load's duration is tolerated, up to 5 s.
        (stalled(7000, &[7100, 7200, 9000]), "last 3 writes"),
        (stalled(7000, &[7100, 7200, 8999]), ""),
        (stalled(30_000, &[31_000, 32_000, 35_000]), "last 3 writes"),
        (stalled(30_000, &[31_000, 32_000, 34_999]), ""),
        (paused(&[2700, 2800, 3500]), "last 3 writes"),
        (paused(&[2700, 2800, 3499]), ""),
        (paused(&[2500, 2800, 3500]), ""),
    ] {
        case.doubts(SET, words);
    }
}

/// The client 1 is the second to get a lock, at 10 ms. The client 2 is turned away at each of the times `refused`.
fn lock(releases: &[(u64, u64)], refused: &[u64]) -> Case {
    let call = |f, client, at, output| {
        request(
            at,
            at,
            json!({ "input": { "f": f, "key": 0, "client": client }, "output": output }),
        )
    };
    let releases = releases
        .iter()
        .map(|(client, at)| call("release", *client, *at, "applied"));
    let refused = refused.iter().map(|at| call("acquire", 2, *at, "not_applied"));
    let case = unfinished("lock", releases.chain(refused)).line(call("acquire", 1, 10, "applied"));
    let case = case.line(call("acquire", 3, 2, "applied"));
    let case = case.line(call("release", 3, 5, "applied"));
    case.document(FINAL_READS, json!([]))
}

#[test]
#[rustfmt::skip]
fn a_lock_must_be_contended_released_and_granted_again() {
    let with_release = |case: Case| case.load(|load| load.steps = names(&["acquire", "release"]));
    for (case, words) in [
        (with_release(lock(&[(1, 100)], &[50])), ""),
        (lock(&[(1, 100)], &[]), "no acquires while another client held"),
        (lock(&[(1, 100)], &[50, 200, 300, 1100]), "the last 3 acquires of one lock"),
        (lock(&[(1, 100)], &[50, 200, 300, 1099]), ""),
        (lock(&[(2, 100), (1, 2000)], &[50, 200, 300, 1100]), ""),
        (lock(&[(1, 100)], &[50]).fault(fault("pause", 12, 30)), "acquired no lock after the fault `pause`"),
    ] {
        case.doubts("shop: lock", words);
    }
    assert_eq!(covered(&with_release(lock(&[(1, 100)], &[50])).result("shop: lock").unwrap(), "releases"), Some(2));
    assert_eq!(covered(&lock(&[(1, 100)], &[50]).result("shop: lock").unwrap(), "releases"), None);
}

#[test]
#[rustfmt::skip]
fn an_export_carries_the_doubts_that_its_operations_do_not_show() {
    for (case, expected) in [
        (set([add(1, 10)], &[1]), None),
        (set([add(1, 10)], &[1]).fault(fault("pause", 1, 5)), Some(("tested nothing", false))),
        (set([add(1, 10)], &[]), Some(("no read of the load", true))),
    ] {
        let folder = case.store();
        let exported = exports(&TrialReader::at(folder.path()), &Registry::default()).unwrap().remove(0);
        assert_eq!((&*exported.load, exported.history.operations().len()), ("shop", 2));
        assert_eq!(exported.doubt.is_some(), expected.is_some());
        if let Some((doubt, (words, is_misread))) = exported.doubt.zip(expected) {
            assert!(doubt.cause.contains(words) && doubt.is_misread == is_misread, "{doubt:?}");
        }
    }
}
