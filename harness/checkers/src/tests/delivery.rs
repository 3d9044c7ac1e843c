//! What a listener is owed, at the limits of each rule. A message has the millisecond of its sending as its number.

use tally_history::{Listening, Metric};

use super::*;
use crate::Safety;

const LISTENER: u64 = 90_000;
const SENT: [u64; 4] = [100, 200, 300, 400];
const ALL: [(u64, u64); 4] = [(100, 110), (200, 210), (300, 310), (400, 410)];

/// Messages sent over HTTP, and a listener that connects at 0, has `heard` some, and gets `answers` at those times.
/// Exactly-once delivery within a second is promised, but no order.
fn chat(sent: &[u64], heard: &[(u64, u64)], answers: &[u64]) -> Case {
    let heard = Vec::from_iter(heard.iter().map(|(id, at)| (*id, ms(*at))));
    let handshake = request(
        LISTENER,
        0,
        json!({ "load": 1, "messages": { "socket": LISTENER, "heard": heard } }),
    );
    let ping = json!({ "load": 1, "messages": { "socket": LISTENER, "is_answered": true } });
    let pings = answers
        .iter()
        .map(|at| request(LISTENER + at, at - 1, ping.clone()));
    let listening = Listening {
        is_acknowledged: true,
        loses_none: true,
        duplicates_none: true,
        within: Duration::from_secs(1),
        ..Listening::default()
    };
    let listeners = LoadContract {
        name: "fans".into(),
        listening: Some(listening),
        ..LoadContract::default()
    };
    let messages = sent.iter().map(|at| request(*at, *at, json!({})));
    Case::new([handshake].into_iter().chain(messages).chain(pings))
        .and(|case| case.contract.loads.push(listeners))
}

/// The same with a listener that is served until long after the last message.
fn served(sent: &[u64], heard: &[(u64, u64)]) -> Case {
    chat(sent, heard, &[5000, 9000])
}

fn promising(case: Case, change: impl FnOnce(&mut Listening)) -> Case {
    case.and(|case| change(case.contract.loads[1].listening.as_mut().unwrap()))
}

fn fifo(case: Case) -> Case {
    promising(case, |listening| listening.fifo = true)
}

fn lossy(case: Case) -> Case {
    promising(case, |listening| listening.loses_none = false)
}

/// Sends the messages on a socket instead, which gets its last pong `at` that time.
fn on_socket(mut case: Case, at: u64) -> Case {
    let facts = json!({ "socket": 80_000, "is_answered": true });
    for line in case.lines.iter_mut().filter(|line| line["asked"]["load"] == 0) {
        line["asked"]["messages"] = facts.clone();
    }
    let case = case.line(request(80_001, at - 1, json!({ "step": 1, "messages": facts })));
    promising(case, |listening| listening.is_acknowledged = false)
}

#[test]
#[rustfmt::skip]
fn a_message_is_lost_only_if_it_was_owed() {
    let last_missing = |answers| chat(&SENT, &ALL[..3], answers);
    let slow = |answers| chat(&SENT, &[ALL[0], ALL[1], (300, 900)], answers);
    let overtaken = || chat(&SENT, &[ALL[0], ALL[2]], &[]);
    let cases = [
        (served(&SENT, &ALL), 0),
        (last_missing(&[401, 1401]), 1),
        (last_missing(&[400, 1401]), 0),
        (last_missing(&[401, 1400]), 0),
        (last_missing(&[401, 1401]).fault(fault("pause", 1401, 1500)), 0),
        (last_missing(&[401, 1401]).fault(fault("pause", 1402, 1500)), 1),
        (last_missing(&[401, 1401]).fault(fault("pause", 350, 401)), 1),
        (last_missing(&[401, 1401]).fault(fault("pause", 350, 402)), 0),
        // The patience is twice the longest delivery that met no fault.
        (slow(&[401, 1601]), 1),
        (slow(&[401, 1600]), 0),
        (slow(&[401, 1600]).fault(fault("pause", 320, 350)), 1),
        // The listener is subscribed from 110 ms on, and clocks may differ by 5 ms.
        (served(&[100, 115], &ALL[..1]), 1),
        (served(&[100, 114], &ALL[..1]), 0),
        // A pong accepts a message only if its socket is served afterwards.
        (on_socket(served(&SENT, &ALL[..3]), 1401), 1),
        (on_socket(served(&SENT, &ALL[..3]), 1400), 0),
        (overtaken(), 0),
        (fifo(overtaken()), 1),
        (fifo(chat(&SENT, &ALL[..2], &[450])), 0),
        (fifo(on_socket(overtaken(), 500)).and(|case| case.lines[2]["asked"]["fate"] = json!("info")), 0),
    ];
    for (row, (case, lost)) in cases.iter().enumerate() {
        assert_eq!(case.check().lost.count, *lost, "row {row}");
    }
}

#[test]
#[rustfmt::skip]
fn a_second_arrival_is_a_duplicate_unless_a_replay_or_a_retry_explains_it() {
    let again = |more: &[(u64, u64)]| served(&SENT, &[&ALL[..], more].concat());
    let early = |id| {
        served(
            &[100, id, 200, 300],
            &[ALL[0], (id, 120), (id, 130), ALL[1], ALL[2]],
        )
    };
    let cases = [
        (again(&[(300, 500)]), 1),
        (again(&[(300, 500), (300, 600)]), 1),
        (again(&[(300, 500), (400, 600)]), 2),
        (early(114), 0),
        (early(115), 1),
        (again(&[(300, 500)]).and(|case| case.lines[3]["asked"]["may_repeat"] = json!(true)), 0),
        (promising(again(&[(300, 500)]), |listening| { listening.duplicates_none = false; }), 0),
    ];
    for (row, (case, duplicated)) in cases.into_iter().enumerate() {
        let report = fifo(case).check();
        assert_eq!((report.duplicated.count, report.anomalies.len()), (duplicated, 0), "row {row}");
        assert_eq!(result(&report, "delivery").unwrap().examined, 4);
    }
}

#[test]
fn messages_are_out_of_order_only_if_their_order_is_known_and_promised() {
    let swapped = |second| served(&[100, 200, second], &[ALL[0], (second, 310), (200, 320)]);
    let cases = [
        (fifo(swapped(207)), 1),
        (fifo(swapped(206)), 0),
        (fifo(on_socket(swapped(201), 500)), 1),
        (swapped(207), 0),
    ];
    for (row, (case, reordered)) in cases.iter().enumerate() {
        assert_eq!(case.check().anomalies.len(), *reordered, "row {row}");
    }
}

#[test]
#[rustfmt::skip]
fn each_violation_is_shown_with_its_times_and_requests() {
    let heard = [ALL[0], ALL[2], (200, 320), (300, 330), (500, 510)];
    let report = fifo(served(&[100, 200, 300, 400, 500], &heard)).check();
    let anomaly = &report.anomalies[0];
    assert_eq!((anomaly.severity, &*anomaly.phrase), (Safety::Broken, "out of order"));
    for (finding, words, sends) in [
        (&report.lost, "from 0.110 s on, and was served until 9.000 s", &[("send", 400)][..]),
        (&report.duplicated, "at 0.310 s and again at 0.330 s", &[("send", 300)]),
        (&anomaly.findings["reordered"], "at 0.320 s, after request 300", &[("send", 200), ("send", 300)]),
    ] {
        let example = &finding.examples[0];
        assert!(example.detail.contains(words), "{}", example.detail);
        assert_eq!(cited(example), [sends, &[("connect", LISTENER)]].concat());
    }
    let result = result(&report, "delivery").unwrap();
    assert_eq!(json!(result.anomalies), json!({ "lost": 1, "duplicated": 1, "reordered": 1 }));
    assert_eq!(result.metrics, [Metric::Lost, Metric::Duplicated]);
}

#[test]
fn deliveries_that_prove_nothing_leave_a_doubt() {
    let deaf = |first| served(&[first, 3000, 3100], &[(3000, 3010), (3100, 3110)]);
    let waited = |arrival, until| chat(&SENT[..3], &[ALL[0], (300, arrival)], &[until]);
    let doubled = [ALL[0], ALL[1], ALL[1], ALL[2], ALL[2], ALL[3]];
    let cut = request(
        7,
        500,
        json!({ "load": 1, "messages": { "socket": 7, "is_cut": true } }),
    );
    for (case, words) in [
        (served(&SENT, &ALL), ""),
        (served(&SENT, &[]), "no listener of `fans` got a message"),
        (deaf(1005), "1 connection(s) of `fans` got no message"),
        (deaf(1004), ""),
        (deaf(1005).fault(fault("pause", 500, 600)), ""),
        (lossy(deaf(1005)), ""),
        // An overtaken message is overdue after 250 ms, or three times the longest delivery.
        (waited(310, 450), "no deliveries owed"),
        (waited(310, 451), "1 message(s) had not reached"),
        (waited(400, 500), "no deliveries owed"),
        (waited(400, 501), "1 message(s) had not reached"),
        (lossy(waited(310, 451)), ""),
        (served(&SENT, &ALL).line(cut), "than Tally notes"),
        (served(&SENT, &doubled), "more than once"),
    ] {
        case.doubts("delivery", words);
    }
}

#[test]
#[rustfmt::skip]
fn the_coverage_counts_what_tested_each_promise() {
    let paused = |end| served(&SENT, &ALL).fault(fault("pause", 250, end));
    for (case, expected) in [
        (served(&SENT, &ALL), "; deliveries owed to `fans`: 3"),
        (served(&SENT, &ALL[..3]), "; deliveries owed to `fans`: 3"),
        (paused(300), "; deliveries owed to `fans` after the faults: 2"),
        (paused(301), "; deliveries owed to `fans` after the faults: 1"),
        (lossy(paused(300)), "; deliveries to `fans` after the faults: 2"),
        (lossy(paused(301)), "; deliveries to `fans` after the faults: 1"),
        (lossy(fifo(served(&SENT, &ALL))), "; deliveries to `fans` with a known order: 2"),
        (lossy(served(&SENT, &ALL[..2])), "; messages that `fans` missed, which only `listen.delivery` forbids: 2"),
    ] {
        assert_eq!(case.result("delivery").unwrap().coverage_in_words(), expected);
    }
}
