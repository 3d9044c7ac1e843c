//! Reads that show nothing, and the streaks that tell a passing trouble from a lasting one.

use std::time::Duration;

use tally_history::{Cause, Found, ReadBack};

use super::{Call, Case, Outcome, Reply, not_found, within};
use crate::read_back::steady::streak_length;

/// A reply without content; 0 stands for a timeout.
fn error(status: u16) -> Reply {
    if status == 0 {
        Reply::TIMEOUT
    } else {
        Reply::new(status, "")
    }
}

fn streaks(outcome: &Outcome) -> Vec<&ReadBack> {
    Vec::from_iter(outcome.lines.iter().filter(|line| line.streak > 0))
}

/// The reads that were sent one at a time.
fn lone_reads(outcome: &Outcome) -> Vec<&Call> {
    Vec::from_iter(outcome.calls.iter().filter(|call| call.request.pace.readers == 1))
}

#[test]
fn inconclusive_reads_are_recorded_at_first_and_when_the_timeout_ends_them() {
    for (statuses, is_unreadable, outage) in [
        ([500; 5], true, Some(Cause::Status)),
        ([503, 500, 500, 500, 500], true, Some(Cause::Status)),
        ([503, 503, 500, 500, 500], false, Some(Cause::Status)),
        ([500, 500, 500, 500, 503], false, Some(Cause::Status)),
        ([0; 5], false, Some(Cause::Timeout)),
        ([429; 5], false, None),
    ] {
        let mut case = Case::new(&within("3s"), 1);
        case.trial.faults = vec![super::kill("crash", 1000, 2000)];
        let outcome = case.read_all(|call, _| error(statuses[call.repeats]));
        assert_eq!(outcome.read_times(0), [0, 201, 602, 1403, 3000], "{statuses:?}");
        assert_eq!(outcome.stories(), ["unknown unknown"]);
        let lines = outcome.of(0);
        let last = lines[1];
        assert_eq!(
            (lines[0].unreadable, last.unreadable),
            (false, is_unreadable),
            "{statuses:?}"
        );
        assert_eq!((last.outage, last.server_errors, &last.fault), (outage, 0, &None));
    }
}

#[test]
fn server_errors_do_not_count_against_a_read_that_never_worked() {
    let outcome = Case::unrehearsed(&within("3s"), 1).read_all(|_, _| error(500));
    assert_eq!(
        Vec::from_iter(outcome.lines.iter().map(|line| line.unreadable)),
        [false; 2]
    );
}

#[test]
fn a_conclusive_read_restarts_the_timeout_and_gets_the_server_errors_before_it() {
    // Item 1 is found in the fourth round, at 1,406 ms.
    let outcome = Case::new(&within("0s"), 2).read_all(|call, reply| match call.item {
        Some(1) if call.repeats < 3 => error(500),
        Some(0) => error(503),
        _ => reply,
    });
    assert_eq!(outcome.stories(), ["unknown unknown", "unknown kept"]);
    let found = outcome.of(1)[1];
    assert_eq!(found.server_errors, 3);
    let given_up_after = outcome.of(0)[1].sent.unwrap().since(found.at).as_millis();
    assert!((3000..3202).contains(&given_up_after), "{given_up_after}");
}

#[test]
fn a_streak_is_sought_only_if_more_than_one_read_in_a_hundred_failed() {
    for (writes, status, length) in [(99, 500, 0), (98, 500, 198), (2, 0, 64), (2, 429, 0)] {
        let outcome = Case::new(&within("0s"), writes).read_all(|call, reply| {
            if call.reads(1) && call.repeats == 0 {
                error(status)
            } else {
                reply
            }
        });
        let reads = lone_reads(&outcome);
        assert_eq!(reads.len(), length, "{writes}, {status}");
        assert!(reads.iter().all(|call| call.reads(1)));
        let lines = streaks(&outcome).into_iter();
        let lines = Vec::from_iter(lines.map(|line| (line.n, line.found, line.streak, line.server_errors)));
        assert_eq!(
            lines,
            Vec::from_iter((length > 0).then_some((1, Found::Kept, length as u32, 0)))
        );
    }
}

#[test]
fn after_a_failed_streak_the_reads_keep_to_the_rate_of_the_writes() {
    let outcome = Case::new(&within("0s"), 4).read_all(|call, reply| {
        let is_hasty = call.request.pace.think.is_zero() && matches!(call.repeats, 0 | 9);
        if call.reads(1) && is_hasty {
            error(503)
        } else {
            reply
        }
    });
    let pauses = Vec::from_iter(lone_reads(&outcome).iter().map(|call| call.request.pace.think));
    assert_eq!(
        pauses,
        [&[Duration::ZERO; 8][..], &[Duration::from_millis(75); 64]].concat()
    );
    let line = streaks(&outcome)[0];
    assert_eq!(
        (line.found, line.streak, line.server_errors),
        (Found::Kept, 64, 0)
    );
}

#[test]
fn the_last_attempt_at_a_streak_measures_the_share_of_failures() {
    // An attempt may last 3 s, which is enough for 41 reads, and goes on until it has three failures.
    let line = |period: usize| {
        let (mut lone_reads, mut previous) = (0, 0);
        let outcome = Case::new(&within("0s"), 4).read_all(|call, reply| {
            // Each attempt before the last fails at once.
            let is_last = call.at >= 3200;
            lone_reads += usize::from(is_last);
            previous += usize::from(call.reads(1));
            let fails = if is_last {
                lone_reads % period == 0
            } else {
                previous != 2
            };
            if call.reads(1) && fails { error(500) } else { reply }
        });
        assert_eq!(streaks(&outcome).len(), 1);
        streaks(&outcome)[0].clone()
    };
    for (period, reads, failures) in [(2, 41, 20), (20, 60, 3), (30, 64, 2)] {
        let line = line(period);
        assert_eq!((line.n, line.found), (1, Found::Unknown));
        assert_eq!((line.streak, line.server_errors), (reads, failures));
        let transcript = line.transcript.unwrap();
        assert!(transcript.request.contains("case-1-1") && transcript.response == "500");
    }
}

#[test]
fn a_streak_would_show_the_share_of_misses_ten_times_within_its_limits() {
    let lengths = [(20, 1000), (1, 1000), (500, 1000), (1, 100_000)];
    assert_eq!(
        lengths.map(|(late, found)| streak_length(late, found)),
        [500, 2000, 64, 10_000]
    );
}

#[test]
fn a_late_write_that_is_still_missed_at_times_after_another_within_is_a_doubt() {
    // The streak begins at 207 ms, so its last round begins at 1,207 ms.
    for (misses_until, doubts) in [(1207, &[][..]), (1300, &["misses them in a later one (404)"])] {
        let outcome = Case::new(&within("1s"), 2).read_all(|call, reply| {
            let is_missed = call.repeats % 10 == 0 && call.at < misses_until;
            if call.reads(0) && is_missed {
                not_found()
            } else {
                reply
            }
        });
        assert_eq!(outcome.stories(), ["gone kept", "kept"]);
        outcome.assert_doubts(doubts);
    }
}

#[test]
fn a_streak_of_a_late_write_that_had_errors_is_repeated_once() {
    let outcome = Case::new(&within("1s"), 2).read_all(|call, reply| match (call.item, call.repeats) {
        (Some(0), 0) => not_found(),
        (Some(0), 10 | 100) => error(500),
        (Some(0), 20) => Reply::new(200, r#"{"error": "busy"}"#),
        _ => reply,
    });
    assert_eq!(outcome.read_times(0).len(), 1 + 4 + 2 * 64);
    outcome.assert_doubts(&[]);
}
