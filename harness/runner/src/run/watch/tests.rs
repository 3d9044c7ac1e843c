//! Tests when a trial is stopped, with times as arguments.

use tally_history::TrialWriter;

use super::*;
use crate::run::fixtures::{SERVICE, experiment, request, write_wrong};

const SECOND: u64 = 1_000_000_000;

/// The grace time is an uninterrupted series of failed checks; a success or missing data resets it.
#[test]
fn a_grace_is_one_stretch() {
    let (no, yes, unknown) = (Some(false), Some(true), None);
    for (grace, checks, stopped) in [
        (0, vec![yes, unknown, no], Some((2, 0))),
        (0, vec![yes, yes, unknown], None),
        (2, vec![no, no, no, no], Some((2, 2))),
        (2, vec![no, no, yes, no, no], None),
        (2, vec![no, no, unknown, no, no, no], Some((5, 2))),
        (10, vec![no; 10], None),
        (10, vec![no; 11], Some((10, 10))),
    ] {
        let mut failing = Failing::default();
        let mut seen = checks.iter().enumerate().filter_map(|(at, held)| {
            let long =
                failing.record_check(*held, TrialTime::from_secs(at as u64), Duration::from_secs(grace))?;
            Some((at, long.as_secs()))
        });
        assert_eq!(seen.next(), stopped, "{grace} s of {checks:?}");
    }
}

/// The time between checks counts, not their number.
#[test]
fn a_grace_is_time() {
    let mut failing = Failing::default();
    let grace = Duration::from_secs(10);
    assert_eq!(
        failing.record_check(Some(false), TrialTime::from_secs(3), grace),
        None
    );
    let long = failing.record_check(Some(false), TrialTime::from_secs(17), grace);
    assert_eq!(long, Some(Duration::from_secs(14)));
}

/// An experiment with one kill `at` that time, and one expectation.
fn watched(warmup: &str, at: &str, expectation: &str) -> (Experiment, Plan) {
    let fault = format!("[[fault]]\nname = 'hit'\nkind = 'kill'\nat = '{at}'\nfor = '1s'\n");
    experiment(warmup, &format!("{SERVICE}{fault}[[expect]]\n{expectation}\n"))
}

/// Writes requests that were due every 100 ms, with a wrong response after 10 ms or, from `slow` on, 500 ms.
fn write(trial: &mut TrialWriter, due: std::ops::Range<u64>, slow: u64) {
    write_late(trial, due, slow, 0);
}

/// Like `write`, but the requests are sent `lag` after they were due.
fn write_late(trial: &mut TrialWriter, due: std::ops::Range<u64>, slow: u64, lag: u64) {
    for n in due {
        let intended = n * SECOND / 10;
        let latency = if intended >= slow {
            SECOND / 2
        } else {
            SECOND / 100
        };
        write_wrong(trial, request(n, intended, lag, latency));
    }
    trial.flush().unwrap();
}

/// A running trial is judged on its record so far. A fault counts from its due time until it is recorded as ended, so slow
/// responses during a fault do not affect expectations about the steady state.
#[test]
fn a_fault_that_goes_on_is_not_the_steady_state() {
    let root = tempfile::tempdir().unwrap();
    let mut trial = TrialWriter::create(root.path()).unwrap();
    let (experiment, plan) = watched(
        "0s",
        "2s",
        "that = 'max(latency) < 100ms'\nwhen = 'steady'\nabort = true",
    );
    let watch = Watch::new(&experiment, &plan, trial.directory());
    write(&mut trial, 0..50, 2 * SECOND);
    watch.check(TrialTime::from_secs(5)).unwrap();
    assert_eq!(
        watch.stop_reason(),
        None,
        "slow requests were due while the fault was in effect"
    );
    let effect = |at| {
        Some(tally_history::Effect {
            at: TrialTime(at),
            evidence: "seen".into(),
        })
    };
    let over = FaultRecord {
        effective: effect(2 * SECOND),
        healed: effect(4 * SECOND),
        ..in_effect_since_due(&plan.faults[0])
    };
    watch.fault_ended(&over);
    watch.check(TrialTime::from_secs(6)).unwrap();
    let stop = watch.stop_reason().unwrap();
    assert_eq!(
        stop.sentence(),
        "stopped at 6.0 s: `max(latency) < 100ms` (steady) did not hold for 0.0 s: max(latency) = 500 ms, allowed 100 ms"
    );
}

/// A late generator does not stop a trial because of latencies, but a wrong response does.
#[test]
fn a_late_generator_stops_nothing_but_wrong_responses() {
    for (that, lag, stops) in [
        ("p50(latency) < 100ms", 0, true),
        ("p50(latency) < 100ms", 400 * SECOND / 1_000, false),
        ("wrong == 0", 400 * SECOND / 1_000, true),
    ] {
        let root = tempfile::tempdir().unwrap();
        let mut trial = TrialWriter::create(root.path()).unwrap();
        let (experiment, plan) = watched("0s", "2s", &format!("that = '{that}'\nabort = true"));
        let watch = Watch::new(&experiment, &plan, trial.directory());
        write_late(&mut trial, 0..50, 0, lag);
        watch.check(TrialTime::from_secs(5)).unwrap();
        assert_eq!(watch.stop_reason().is_some(), stops, "{that}, sent {lag} ns late");
    }
}

/// If the first fault comes at the start, the warm-up counts as the time before it; wrong responses count too.
#[test]
fn an_unhealthy_service_gets_no_fault() {
    for (that, shown) in [
        ("max(latency) < 1ms", Some("max(latency) = 10 ms, allowed 1 ms")),
        ("wrong == 0", Some("wrong = 10, wanted 0")),
        ("max(latency) < 1s", None),
        ("lost > 0", None),
    ] {
        let root = tempfile::tempdir().unwrap();
        let mut trial = TrialWriter::create(root.path()).unwrap();
        let (experiment, plan) = watched("1s", "0s", &format!("that = '{that}'\nwhen = 'before'"));
        let watch = Watch::new(&experiment, &plan, trial.directory());
        assert_eq!(watch.first_fault(), Some(TrialTime(SECOND)));
        write(&mut trial, 0..10, u64::MAX);
        watch.check_before_faults(TrialTime(SECOND)).unwrap();
        let stop = watch.stop_reason();
        assert_eq!(stop.map(|stop| stop.shown.as_str()), shown, "{that}");
        assert!(stop.is_none_or(Stop::is_before_faults));
    }
}

#[test]
fn only_an_expectation_with_abort_is_checked_while_the_load_runs() {
    for abort in [false, true] {
        let (experiment, plan) = watched("0s", "2s", &format!("that = 'goodput > 1'\nabort = {abort}"));
        let watch = Watch::new(&experiment, &plan, Path::new("unused"));
        assert_eq!((watch.may_abort(), watch.first_fault()), (abort, None));
    }
}

#[test]
fn a_fault_is_in_effect_from_when_it_is_due_until_its_first_record() {
    let (experiment, plan) = watched("0s", "2s", "that = 'goodput > 1'");
    let watch = Watch::new(&experiment, &plan, Path::new("unused"));
    let requested = |now| {
        Vec::from_iter(
            watch
                .fault_log_at(TrialTime(now))
                .iter()
                .map(|fault| fault.requested),
        )
    };
    assert_eq!(requested(2 * SECOND - 1), []);
    assert_eq!(requested(2 * SECOND), [Some(TrialTime(2 * SECOND))]);

    for seconds in [3, 4] {
        let requested = Some(TrialTime::from_secs(seconds));
        watch.fault_ended(&FaultRecord {
            requested,
            ..in_effect_since_due(&plan.faults[0])
        });
    }
    assert_eq!(requested(5 * SECOND), [Some(TrialTime(3 * SECOND))]);
}

#[test]
fn health_is_checked_shortly_before_the_first_fault_unless_the_trial_has_ended() {
    let due = 2 * SECOND - SECOND / 5;
    for (now, is_checked) in [(due - 1, false), (due, true), (due + 1, true)] {
        let root = tempfile::tempdir().unwrap();
        let mut trial = TrialWriter::create(root.path()).unwrap();
        let (experiment, plan) = watched("0s", "2s", "that = 'max(latency) < 1ms'\nwhen = 'before'");
        let watch = Watch::new(&experiment, &plan, trial.directory());
        write(&mut trial, 0..10, u64::MAX);
        watch.wait_for_faults(&|| {}, &|| TrialTime(now), &|| true);
        assert_eq!(
            watch.stop_reason().map(|stop| stop.at),
            is_checked.then_some(TrialTime(now))
        );
    }
}
