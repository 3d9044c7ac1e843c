//! Tests the summary of a trial against a known history.

#![allow(
    clippy::unwrap_used,
    reason = "support code of tests ends the test where it fails"
)]

use std::fs;
use std::path::Path;
use std::time::Duration;

use crate::requests::{MILLI, analyze, answered, trial};
use tally_history::Function::{self, Avg, Count, Max, Median, Min, Rate, Value};
use tally_history::{Effect, FaultRecord, Metric, Sample, TrialReader, TrialTime, Window};
use tally_platform_history::metric::{
    CRITICAL_PATH, DAG_WAIT, DEAD_LETTERED, QUEUE_DEPTH, SET_SECONDS, TIME_TO_DETECT, UNEXPECTED,
    VIEW_CHANGES,
};
use tally_platform_history::{LayerSample, Operation, PlatformWriter as _, RequestOutcome};

const fn ms(millis: u64) -> TrialTime {
    TrialTime(millis * MILLI)
}

/// A kill that lasts from 1 s to 2 s. Its impact window begins with the requests that it catches in flight.
fn kill() -> FaultRecord {
    let effect = |at: u64| {
        Some(Effect {
            at: ms(at),
            evidence: "seen".into(),
        })
    };
    FaultRecord {
        requested: Some(ms(990)),
        effective: effect(1000),
        detected: effect(1400),
        recovered: effect(1900),
        healed: effect(2000),
        ..FaultRecord::planned("kill", "kill", "worker", ms(900), Duration::from_secs(1))
    }
}

/// A trial of 4,000 requests, one a millisecond, with a few of everything that can happen.
fn known_trial(root: &Path) -> TrialReader {
    let (mut trial, reader) = trial(root);
    for n in 0..4000 {
        let mut op = answered(n, if (1000..2000).contains(&n) { 100 } else { 10 });
        match n {
            3000..3010 => {
                op = Operation {
                    fate: RequestOutcome::Fail,
                    status: 429,
                    accepted: false,
                    outcome: None,
                    done: None,
                    ..op
                }
            }
            3010..3015 => op = Operation::planned(n, 0, "1", n * MILLI),
            3015..3018 => {
                op = Operation {
                    fate: RequestOutcome::Unknown,
                    outcome: None,
                    done: None,
                    ..op
                }
            }
            3018 => op.outcome = Some("error:dead_lettered".to_owned().try_into().unwrap()),
            3019 => op.outcome = Some("error:div_by_zero".to_owned().try_into().unwrap()),
            3020 => op.sent = Some(op.intended + 6 * MILLI),
            _ => {}
        }
        trial.operation(op).unwrap();
    }
    trial.fault(&kill()).unwrap();
    trial.finish().unwrap();
    reader
}

/// Counts, percentiles, windows and metrics of a history whose figures are known by construction.
#[test]
fn summary_matches_a_known_history() {
    let root = tempfile::tempdir().unwrap();
    let trial = known_trial(root.path());
    let analysis = analyze(&trial, 2);
    let summary = analysis.summary(Window {
        from: ms(500),
        to: TrialTime::NEVER,
    });
    let near = |found: Option<f64>, expected: f64| {
        let found = found.unwrap();
        assert!(
            (found - expected).abs() <= expected * 0.001,
            "{found} is not {expected}"
        );
    };
    for (function, metric, window, expected) in [
        (Count, Metric::Offered, "", 3500.0),
        (Value, Metric::Refused, "always", 10.0),
        (Rate, Metric::Dropped, "", 5.0 / 3500.0),
        (Value, Metric::Timeout, "", 3.0),
        (Value, Metric::Failed, "", 1.0),
        (Value, DEAD_LETTERED, "", 1.0),
        (Value, Metric::Late, "", 1.0),
        (Median, Metric::Latency, "before", 10e6),
        (Function::P99, Metric::Latency, "during:kill", 100e6),
        (Max, Metric::Latency, "after:kill", 10e6),
        (Median, Metric::SendLag, "steady", 10_000.0),
        (Value, Metric::SuccessRate, "during", 1.0),
        // The window has 1,010 requests. Ten responses to earlier ones arrive in it, and a hundred of its own after it.
        (Value, Metric::Goodput, "during", 920.0 / 1.01),
        (Value, Metric::ErrorRate, "", 14.0 / 3495.0),
        (Max, TIME_TO_DETECT, "", 400e6),
        (Max, Metric::TimeToRecover, "", 900e6),
        (Max, Metric::AnswerGap, "", 91e6),
    ] {
        near(summary.number(function, metric, window), expected);
        let named = summary.window(window).unwrap();
        near(analysis.number(function, metric, named, Some("")), expected);
    }
    let during = summary.window("during").unwrap();
    near(Some(during.service.p50 as f64), 99.99e6);
    assert_eq!(summary.number(Max, Metric::Latency, "during:other"), None);
    assert_eq!(
        summary.number(Max, Metric::Refused, ""),
        None,
        "one number has no largest"
    );
    assert_eq!(summary.seconds[1].offered, 1000);
    assert!((99 * MILLI..101 * MILLI).contains(&summary.seconds[1].p50));

    let again = analyze(&trial, 1).summary(Window {
        from: ms(500),
        to: TrialTime::NEVER,
    });
    assert_eq!(
        serde_json::to_string(&summary).unwrap(),
        serde_json::to_string(&again).unwrap()
    );
    analysis.write_interval_logs(trial.directory()).unwrap();
    let log = fs::read_to_string(trial.directory().join("latency.hdr")).unwrap();
    assert!(log.contains("Tag=during:kill,0.990,1.010,"), "{log}");
}

/// A function of fault times covers the selected faults, and has no value if one of them lacks that time.
#[test]
fn fault_metrics_aggregate_over_the_selected_faults() {
    let root = tempfile::tempdir().unwrap();
    let (mut trial, reader) = trial(root.path());
    for (name, detected) in [("a", 1400), ("b", 1100), ("c", 1600)] {
        let fault = FaultRecord {
            name: name.into(),
            detected: Some(Effect {
                at: ms(detected),
                evidence: "seen".into(),
            }),
            recovered: (name != "c").then(|| kill().recovered).flatten(),
            ..kill()
        };
        trial.fault(&fault).unwrap();
    }
    trial.finish().unwrap();
    let analysis = analyze(&reader, 1);
    let whole = analysis.window("whole".into(), vec![Window::ALWAYS]);
    let milliseconds = |function: Function, metric: Metric, fault: &str| {
        let nanos = analysis.number(function, metric, &whole, Some(fault))?;
        Some(nanos / MILLI as f64)
    };
    for (function, expected) in [
        (Max, 600.0),
        (Min, 100.0),
        (Median, 400.0),
        (Function::P99, 600.0),
        (Avg, 1100.0 / 3.0),
    ] {
        assert_eq!(
            milliseconds(function, TIME_TO_DETECT, ""),
            Some(expected),
            "{function}"
        );
    }
    assert_eq!(milliseconds(Median, TIME_TO_DETECT, "b"), Some(100.0));
    assert_eq!(milliseconds(Min, Metric::TimeToRecover, ""), None, "c has none");
    assert_eq!(milliseconds(Min, Metric::TimeToRecover, "b"), Some(900.0));
}

/// Memory metrics cover the samples in the window, for any function; unmeasured memory is none, not 0 bytes.
#[test]
fn memory_metrics_use_only_samples_in_the_window() {
    let root = tempfile::tempdir().unwrap();
    let (mut trial, reader) = trial(root.path());
    for (at, rss) in [
        (1, [10, 40, 1000]),
        (2, [30, 20, 1000]),
        (3, [20, 20, 1000]),
        (4, [90, 20, 1000]),
        (5, [0, 0, 1000]),
    ] {
        let sample = Sample {
            at: ms(at),
            rss,
            ..Sample::default()
        };
        trial.sample(&sample).unwrap();
    }
    trial.finish().unwrap();
    let analysis = analyze(&reader, 1);
    let memory = |function: Function, from: u64, to: u64| {
        let window = Window {
            from: ms(from),
            to: ms(to),
        };
        let window = analysis.window("looks".into(), vec![window]);
        analysis.number(function, Metric::Rss, &window, None)
    };
    assert_eq!(memory(Max, 0, 9), Some(90.0));
    assert_eq!(memory(Max, 1, 4), Some(40.0));
    assert_eq!(memory(Min, 1, 4), Some(20.0));
    assert_eq!(memory(Median, 1, 4), Some(30.0));
    assert_eq!(memory(Avg, 1, 4), Some(30.0));
    assert_eq!(memory(Max, 5, 9), None, "nothing was measured");
}

#[test]
fn a_load_without_a_stated_end_lasts_until_its_last_response() {
    let root = tempfile::tempdir().unwrap();
    let analysis = analyze(&known_trial(root.path()), 1);
    assert_eq!(
        analysis.window(String::new(), vec![Window::ALWAYS]).length,
        Duration::from_nanos(4009 * MILLI + 1)
    );
}

/// One set serves from 2 s on. Without keys and events, the metrics that need them have no data.
#[test]
fn queues_and_sets_come_from_the_samples() {
    let root = tempfile::tempdir().unwrap();
    let (mut trial, reader) = trial(root.path());
    for n in 1..=20 {
        trial.operation(answered(n * 1_000, 5)).unwrap();
    }
    for (at, waiting) in [(2_000, 10), (11_200, 20), (11_400, 30), (15_000, 10)] {
        let sample = LayerSample {
            at: ms(at),
            visible: [0, waiting, 0, 0, 0, 0],
            ready: [1, 0, 0, 0, 0, 0],
            ..LayerSample::default()
        };
        trial.sample(&sample.into()).unwrap();
    }
    trial.finish().unwrap();
    let analysis = analyze(&reader, 1);
    for (function, metric, seconds, expected) in [
        (Max, QUEUE_DEPTH, [1, 21], Some(30.0)),
        (Min, QUEUE_DEPTH, [11, 12], Some(20.0)),
        (Max, QUEUE_DEPTH, [3, 4], None),
        (Value, SET_SECONDS, [1, 21], Some(19.0)),
        (Rate, SET_SECONDS, [1, 21], Some(0.95)),
        (Value, VIEW_CHANGES, [1, 21], Some(0.0)),
        (Value, Metric::PodSeconds, [1, 21], None),
        (Value, Metric::ScaleFlaps, [1, 21], None),
        (Max, Metric::ScaleUpDelay, [1, 21], None),
    ] {
        let [from, to] = seconds.map(TrialTime::from_secs);
        let window = analysis.window(String::new(), vec![Window { from, to }]);
        assert_eq!(
            analysis.number(function, metric, &window, None),
            expected,
            "{function}({})",
            metric.name()
        );
    }
    assert_eq!(
        analysis.ratio(Max, DAG_WAIT, CRITICAL_PATH, &[Window::ALWAYS]),
        None
    );
    assert!(UNEXPECTED.needs_finished_trial() && VIEW_CHANGES.needs_finished_trial());
}
