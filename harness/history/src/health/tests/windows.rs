//! The windows in which a fault is in effect, and in which it excuses errors.

use super::trial::{effect, fault, window};
use super::*;
use crate::window::{named, of_fault};

#[test]
fn a_window_includes_its_start_and_excludes_its_end() {
    let span = window(1_000, 3_500);
    let times = [999, 1_000, 3_499, 3_500].map(ms);
    let actual = times.map(|at| Window::any_contains(&[window(0, 1), span], at));
    assert_eq!(actual, [false, true, true, false]);
    let actual = (span.length().as_millis(), span.nanos());
    assert_eq!(actual, (2_500, 2_500 * MILLISECOND));
    let actual = [span, window(1_001, 4_000), Window::of_second(7)].map(Window::whole_seconds);
    assert_eq!(actual, [1..3, 2..4, 7..8]);
    let covered = [window(3_000, 4_000), window(1_500, 2_000), window(0, 1_000)];
    let actual = span.without(covered);
    assert_eq!(actual, [window(1_000, 1_500), window(2_000, 3_000)]);
}

#[test]
fn a_fault_excuses_errors_from_its_request_until_its_deadline_or_else_the_recovery() {
    let mut record = fault("kill", 2_000, 3_000);
    record.requested = Some(ms(1_900));
    assert_eq!(record.active(), Some(window(2_000, 3_000)));
    assert_eq!(record.excused().unwrap().to, TrialTime::NEVER);
    record.recovered = Some(effect(4_000));
    assert_eq!(record.excused(), Some(window(1_900, 4_000)));
    record.aftermath.deadline = Some(ms(8_000));
    assert_eq!(record.excused(), Some(window(1_900, 8_000)));
}

#[test]
fn a_one_way_change_that_leaves_a_load_failing_lasts_until_the_next_fault_or_its_deadline() {
    for (one_way, last_failure, deadline, end) in [
        (true, Some(4_000), None, 6_000),
        (false, Some(4_000), None, 3_000),
        (true, None, None, 3_000),
        (true, Some(4_000), Some(3_500), 3_500),
    ] {
        let mut change = fault("remove", 2_000, 3_000);
        (change.aftermath.one_way, change.aftermath.deadline) = (one_way, deadline.map(ms));
        change
            .failing_by_load
            .extend(last_failure.map(|at| ("a".to_owned(), ms(at))));
        let faults = [fault("pause", 500, 600), change, fault("kill", 6_000, 7_000)];
        let windows = named(window(0, 10_000), &faults, of_fault);
        let (_, spans) = windows.iter().find(|(name, _)| name == "during:remove").unwrap();
        assert_eq!(
            spans,
            &[window(2_000, end)],
            "{one_way} {last_failure:?} {deadline:?}"
        );
    }
}
