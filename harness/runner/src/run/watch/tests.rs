//! Tests when a trial is stopped, with times as arguments.

use tally_history::{Environment, RunStart, RunWriter, TrialWriter};
use tally_model::{Outcome, RequestId};
use tally_platform_history::PlatformWriter as _;
use tally_platform_history::{Fate, Operation};

use super::*;

const SECOND: u64 = 1_000_000_000;

/// The grace time is an uninterrupted series of failed checks; a success or missing data resets it.
#[test]
fn a_grace_is_one_stretch() {
    let (no, yes, unknown) = (Some(false), Some(true), None);
    for (grace, looks, stopped) in [
        (0, vec![yes, unknown, no], Some((2, 0))),
        (0, vec![yes, yes, unknown], None),
        (2, vec![no, no, no, no], Some((2, 2))),
        (2, vec![no, no, yes, no, no], None),
        (2, vec![no, no, unknown, no, no, no], Some((5, 2))),
        (10, vec![no; 10], None),
        (10, vec![no; 11], Some((10, 10))),
    ] {
        let mut failing = Failing::default();
        let mut seen = looks.iter().enumerate().filter_map(|(at, held)| {
            let long = failing.see(*held, at as u64 * SECOND, Duration::from_secs(grace))?;
            Some((at, long.as_secs()))
        });
        assert_eq!(seen.next(), stopped, "{grace} s of {looks:?}");
    }
}

/// The time between checks counts, not their number.
#[test]
fn a_grace_is_time() {
    let mut failing = Failing::default();
    let grace = Duration::from_secs(10);
    assert_eq!(failing.see(Some(false), 3 * SECOND, grace), None);
    let long = failing.see(Some(false), 17 * SECOND, grace);
    assert_eq!(long, Some(Duration::from_secs(14)));
}

const FILE: &str = r#"
version = 1
name = "watched"
phases = { warmup = "0s", measure = "20s", drain = "40s" }

[platform]
protocol = "none"

[[load]]
name = "a"
pattern = "constant"
rate = "50/s"
expr = { kind = "flat" }

[[fault]]
name = "hit"
kind = "kill"
role = "worker"
at = "2s"
for = "1s"
"#;

/// Writes requests that were due every 100 ms, answered, wrongly, after 10 ms or, from `slow` on, 500 ms.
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
        let operation = Operation {
            sent: Some(intended + lag),
            first_byte: Some(intended + lag),
            done: Some(intended + latency),
            fate: Fate::Ok,
            status: 202,
            accepted: true,
            id: Some(RequestId(u128::from(n) + 1)),
            outcome: Some(Outcome::Value("2".into())),
            attempts: 1,
            ..Operation::planned(n, 0, "1+2", intended)
        };
        trial.operation(operation).unwrap();
    }
    trial.flush().unwrap();
}

fn run(root: &Path) -> RunWriter {
    let start = RunStart {
        seed: 1,
        plan: "1",
        target: "local",
        command: &[],
        experiment: b"",
    };
    RunWriter::create(root, "watched", start, &1, &1, Environment::observe("debug")).unwrap()
}

/// A running trial is judged on its record so far. A fault counts from its due time until it is recorded as ended, so slow
/// answers during a fault do not affect expectations about the steady state.
#[test]
fn a_fault_that_goes_on_is_not_the_steady_state() {
    let root = tempfile::tempdir().unwrap();
    let run = run(root.path());
    let mut trial = run.trial(1).unwrap();
    let steady = "\n[[expect]]\nthat = \"max(latency) < 100ms\"\nwhen = \"steady\"\nabort = true\n";
    let experiment =
        tally_config::parse(&format!("{FILE}{steady}"), tally_platform_config::format()).unwrap();
    let plan = Plan::expand(&experiment, tally_platform_config::format());
    let checkers = tally_platform_history::registry();
    let watch = Watch {
        checkers: &checkers,
        ..Watch::new(&experiment, &plan, trial.directory())
    };
    write(&mut trial, 0..50, 2 * SECOND);
    watch.check(5 * SECOND).unwrap();
    assert_eq!(
        watch.stop(),
        None,
        "slow requests were due while the fault was felt"
    );
    let effect = |at| {
        Some(tally_history::Effect {
            at,
            evidence: "seen".into(),
        })
    };
    let over = FaultRecord {
        effective: effect(2 * SECOND),
        healed: effect(4 * SECOND),
        ..in_effect_since_due(&plan.faults[0])
    };
    watch.fault_ended(&over);
    watch.check(6 * SECOND).unwrap();
    let stop = watch.stop().unwrap();
    assert_eq!(
        stop.sentence(),
        "stopped at 6.0 s: `max(latency) < 100ms` (steady) did not hold for 0.0 s: max(latency) = 500 ms, allowed 100 ms"
    );
}

/// A late generator does not stop a trial because of latencies, but a wrong answer does.
#[test]
fn a_late_generator_stops_nothing_but_wrong_answers() {
    let root = tempfile::tempdir().unwrap();
    let run = run(root.path());
    for (number, that, lag, stops) in [
        (1, "p50(latency) < 100ms", 0, true),
        (2, "p50(latency) < 100ms", 400 * SECOND / 1_000, false),
        (3, "wrong == 0", 400 * SECOND / 1_000, true),
    ] {
        let mut trial = run.trial(number).unwrap();
        let expectation = format!("\n[[expect]]\nthat = \"{that}\"\nabort = true\n");
        let experiment =
            tally_config::parse(&format!("{FILE}{expectation}"), tally_platform_config::format()).unwrap();
        let plan = Plan::expand(&experiment, tally_platform_config::format());
        let checkers = tally_platform_history::registry();
        let watch = Watch {
            checkers: &checkers,
            ..Watch::new(&experiment, &plan, trial.directory())
        };
        write_late(&mut trial, 0..50, 0, lag);
        watch.check(5 * SECOND).unwrap();
        assert_eq!(watch.stop().is_some(), stops, "{that}, sent {lag} ns late");
    }
}

/// If the first fault comes at the start, the warm-up counts as the time before it; wrong answers count too.
#[test]
fn a_platform_that_is_not_well_is_not_broken() {
    let root = tempfile::tempdir().unwrap();
    let run = run(root.path());
    let file = FILE
        .replace("warmup = \"0s\"", "warmup = \"1s\"")
        .replace("at = \"2s\"", "at = \"0s\"");
    for (number, that, shown) in [
        (
            1,
            "max(latency) < 1ms",
            Some("max(latency) = 10 ms, allowed 1 ms"),
        ),
        (2, "wrong == 0", Some("wrong = 10, wanted 0")),
        (3, "max(latency) < 1s", None),
        (4, "lost > 0", None),
    ] {
        let mut trial = run.trial(number).unwrap();
        let text = format!("{file}\n[[expect]]\nthat = \"{that}\"\nwhen = \"before\"\n");
        let experiment = tally_config::parse(&text, tally_platform_config::format()).unwrap();
        let plan = Plan::expand(&experiment, tally_platform_config::format());
        let checkers = tally_platform_history::registry();
        let watch = Watch {
            checkers: &checkers,
            ..Watch::new(&experiment, &plan, trial.directory())
        };
        assert_eq!(watch.first_fault(), Some(SECOND));
        write(&mut trial, 0..10, u64::MAX);
        watch.before_faults(SECOND).unwrap();
        let stop = watch.stop();
        assert_eq!(stop.map(|stop| stop.shown.as_str()), shown, "{that}");
        assert!(stop.is_none_or(Stop::is_before_faults));
    }
}
