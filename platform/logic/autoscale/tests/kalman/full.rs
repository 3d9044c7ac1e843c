//! `kalman` on a machine where each start takes processor time from the sets that work.

use std::time::Duration;

use tally_autoscale::{Interval, Kalman, Policy, Reading, Signal};
use tally_model::{Depth, Instant, Operation};

use crate::rules;

/// The decisions of each second, for 50 tasks a second that take 20 ms, and 80 ms after the tenth. `state` gives the ready sets, the
/// starting ones and the backlog of each later second.
fn decisions(seconds: u64, state: impl Fn(u64) -> (u32, u32, u64)) -> Vec<u32> {
    decisions_at(seconds, (50, 80), state)
}

/// The same, where `later` gives the tasks that are answered in each later second, and the milliseconds that each takes.
fn decisions_at(seconds: u64, later: (u32, u64), state: impl Fn(u64) -> (u32, u32, u64)) -> Vec<u32> {
    let mut policy = Kalman::new(rules(8));
    policy.start(Some(2));
    let decide = |second| {
        let now = Instant::ZERO + Duration::from_secs(second);
        let is_slow = second > 10;
        let (ready, starting, visible) = if is_slow { state(second) } else { (2, 0, 0) };
        let (answered, millis) = if is_slow { later } else { (50, 20) };
        let service = Duration::from_millis(millis);
        let interval = Interval {
            length: Duration::from_secs(1),
            arrivals: 50,
            completions: answered.into(),
            busy: service * answered,
            busy_squares: 2.0 * f64::from(answered) * service.as_secs_f64().powi(2),
            waiting: Duration::ZERO,
            response: service * answered,
        };
        let signal = Signal {
            now,
            operation: Operation::Add,
            arrivals: 50,
            reading: Some(Reading {
                at: now,
                depth: Depth {
                    visible,
                    in_flight: 0,
                },
                oldest_wait: None,
            }),
            interval: Some(Ok(interval)),
            start_delay: None,
            ready,
            starting,
        };
        policy.decide(&signal).wanted
    };
    (1..=seconds).map(decide).collect()
}

/// Tasks that become four times as slow need more sets, unless it is the start of sets that slows them down.
#[test]
fn starts_that_slow_tasks_down_call_for_no_more_starts() {
    let most = |starting| decisions(14, |_| (1, starting, 0)).into_iter().max().unwrap();
    assert!(most(0) >= 5);
    assert_eq!(most(1), 2);
}

/// After the starts, tasks stay slow, because other layers start theirs. A backlog that shrinks gets no further set, one that grows gets one.
#[test]
fn a_full_machine_gets_one_set_at_a_time_and_only_if_the_backlog_grows() {
    let after_starts = |backlog: fn(u64) -> u64| {
        let state = |second| {
            if second <= 13 {
                (1, 1, 400)
            } else {
                (2, 0, backlog(second))
            }
        };
        decisions(30, state).split_off(13)
    };
    assert_eq!(after_starts(|second| 400 - second), [2; 17]);
    let growing = after_starts(|second| 400 + second);
    assert_eq!((&growing[..8], growing[16]), (&[2; 8][..], 3), "{growing:?}");
}

/// Queue and scheduler are slowed down as well. Then service times say nothing, and only the number of answers shows the full machine.
#[test]
fn sets_that_answer_less_while_others_start_call_for_no_more_starts() {
    let first = |answered| decisions_at(11, (answered, 20), |_| (1, 1, 400))[10];
    assert!(first(50) > 2);
    assert_eq!(first(15), 2);
}
