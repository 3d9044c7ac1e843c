//! Tests that every metric of expectations has the value that its name promises, or no data.

mod disturbances;
mod faults;
mod recorded;
mod scenarios;
mod values;
mod waiting;

use std::time::Duration;

use tally_history::{
    Cause, Contract, Effect, FaultRecord, Outcome, PodState, Sample, TrialReader, TrialWriter, WorkloadFact,
    WorkloadLine,
};

use super::*;
use crate::run::fixtures::{self, SERVICE, request};

const MILLI: u64 = 1_000_000;

const fn ms(millis: u64) -> TrialTime {
    TrialTime(millis * MILLI)
}

const KILLS: &str = "[[fault]]\nname = 'first'\nkind = 'kill'\nat = '2s'\nfor = '1s'\n\
                     [[fault]]\nname = 'second'\nkind = 'kill'\nat = '10s'\nfor = '1s'\n";
const WORKLOAD: &str = "[safety]\ncontexts = ['kind-shop']\n[target]\nworkload = 'shop/deployment/checkout'\n\
                        [[load]]\nname = 'a'\npattern = 'constant'\nrate = '50/s'\nrequest = 'GET /'\n";

/// An experiment with one expectation: of a workload if it is about scaling, otherwise of a program that is killed twice.
fn experiment(that: &str, when: &str) -> (Experiment, Plan) {
    let is_of_scaling = that.starts_with("scale_") || that.starts_with("pod_");
    let target = if is_of_scaling {
        [WORKLOAD, ""]
    } else {
        [SERVICE, KILLS]
    }
    .concat();
    fixtures::experiment(
        "1s",
        &format!("{target}[[expect]]\nthat = '{that}'\nwhen = '{when}'\n"),
    )
}

fn kill(name: &str, at: u64, detected: u64) -> FaultRecord {
    let effect = |at: u64| {
        Some(Effect {
            at: ms(at),
            evidence: "seen".into(),
        })
    };
    FaultRecord {
        requested: Some(ms(at)),
        effective: effect(at),
        detected: effect(at + detected),
        recovered: effect(at + 2 * detected),
        healed: effect(at + 1_000),
        ..FaultRecord::planned(name, "kill", "service", ms(at), Duration::from_secs(1))
    }
}

/// A trial in which nothing was due.
fn empty(root: &std::path::Path) -> TrialReader {
    let trial = TrialWriter::create(root).unwrap();
    let reader = TrialReader::at(trial.directory());
    trial.finish().unwrap();
    reader
}

/// 1,000 requests in the measure phase with latencies of 1 to 1,000 ms. Memory grows from 10
/// to 30 bytes during the second fault, unless it cannot be measured.
fn trial(root: &std::path::Path, is_measured: bool) -> TrialReader {
    let mut trial = TrialWriter::create(root).unwrap();
    for n in 0..1_000 {
        let due = 1_000 * MILLI + n * 20 * MILLI;
        trial.request(request(n, due, 0, (n + 1) * MILLI)).unwrap();
    }
    for (at, bytes) in [(2_000, 10), (11_200, 20), (11_400, 30), (15_000, 10)] {
        let sample = Sample {
            at: ms(at),
            rss: if is_measured { [bytes, 1, 99] } else { [0, 0, 99] },
            ..Sample::default()
        };
        trial.sample(&sample).unwrap();
    }
    for fault in [kill("first", 3_000, 500), kill("second", 11_000, 200)] {
        trial.fault(&fault).unwrap();
    }
    let reader = TrialReader::at(trial.directory());
    trial.finish().unwrap();
    reader
}

fn judged(reader: &TrialReader, that: &str, when: &str, so_far: bool) -> ExpectationLine {
    judged_with(reader, that, when, so_far, &TrialValidity::default())
}

fn judged_with(
    reader: &TrialReader,
    that: &str,
    when: &str,
    so_far: bool,
    validity: &TrialValidity,
) -> ExpectationLine {
    let (experiment, plan) = experiment(that, when);
    let faults = reader.faults().unwrap().0;
    let (analysis, check) = crate::registry()
        .history
        .analyze(reader, faults, &tally_checkers::Options::default())
        .unwrap();
    let summary = analysis.summary(measure_window(&plan));
    let evaluator = Evaluator {
        analysis: &analysis,
        summary: &summary,
        check: Some(&check),
        is_running: so_far,
        validity,
        disturbances: &[],
    };
    evaluator.judge(&experiment, &plan).remove(0)
}

#[test]
fn latency_that_tally_may_have_caused_fails_no_service() {
    let root = tempfile::tempdir().unwrap();
    let reader = trial(root.path(), true);
    let analysis = Analysis::read(&reader, &[], 1).unwrap();
    for (that, held) in [
        ("p90(latency) < 1ms", None),
        ("p90(latency) < 10s", Some(true)),
        ("p90(latency) < 1ms && success_rate < 50%", Some(false)),
    ] {
        let (experiment, plan) = experiment(that, "measure");
        let evaluator = Evaluator {
            analysis: &analysis,
            summary: &analysis.summary(measure_window(&plan)),
            check: None,
            is_running: false,
            validity: &TrialValidity::default(),
            disturbances: &[],
        };
        let disturbances = &[recorded::crowded(60_000)];
        let judged = Evaluator {
            disturbances,
            ..evaluator
        }
        .judge(&experiment, &plan);
        assert_eq!(judged[0].held, held, "{that}");
    }
}

/// The latencies are 1 to 1,000 ms, so a limit of 100 ms is missed by far more than a short disturbance explains.
#[test]
fn a_busy_machine_excuses_only_what_it_can_explain() {
    let root = tempfile::tempdir().unwrap();
    let reader = trial(root.path(), true);
    let analysis = Analysis::read(&reader, &[], 1).unwrap();
    for (that, busy_ms, is_explained) in [
        ("p90(latency) < 100ms", 20_000, true),
        ("p90(latency) < 100ms", 1_000, false),
        ("p90(latency) < 850ms", 1_000, true),
        ("p90(latency) < 850ms", 10, false),
        ("max(latency) < 990ms", 500, true),
        ("avg(latency) < 100ms", 1_000, false),
        ("avg(latency) < 100ms", 20_000, true),
        ("time_to_recover < 1ms", 20_000, true),
        ("time_to_recover < 1ms", 1, false),
        ("goodput > 5000", 20_000, false),
        ("p90(latency) < 100ms && success_rate < 50%", 20_000, false),
        ("p90(latency) > 10s", 20_000, false),
    ] {
        let (experiment, plan) = experiment(that, "measure");
        let evaluator = Evaluator {
            analysis: &analysis,
            summary: &analysis.summary(measure_window(&plan)),
            check: None,
            is_running: false,
            validity: &TrialValidity::default(),
            disturbances: &[],
        };
        let judged = evaluator.judge(&experiment, &plan);
        assert_eq!(judged[0].held, Some(false), "{that}");
        let disturbances = &[Disturbance::busy(
            Duration::from_millis(busy_ms),
            &experiment,
            &plan,
        )];
        let judged = Evaluator {
            disturbances,
            ..evaluator
        }
        .judge(&experiment, &plan);
        assert_eq!(
            judged[0].held.is_none(),
            is_explained,
            "{that} after {busy_ms} ms"
        );
    }
}

/// An invalid trial has no data that depends on sending times, but all data about correctness.
#[test]
fn an_invalid_trial_has_only_correctness_data() {
    let root = tempfile::tempdir().unwrap();
    let reader = trial(root.path(), true);
    let late = TrialValidity::with([InvalidReason::GeneratorLate]);
    for (that, valid, invalid) in [
        ("p90(latency) < 1ms", Some(false), None),
        ("p90(latency) < 10s", Some(true), None),
        ("success_rate == 1", Some(true), None),
        ("time_to_recover < 1ms", Some(false), None),
        ("wrong == 0", Some(true), Some(true)),
        ("wrong > 0", Some(false), Some(false)),
        ("wrong > 0 && p90(latency) < 10s", Some(false), Some(false)),
        ("offered == 1000", Some(true), Some(true)),
    ] {
        assert_eq!(judged(&reader, that, "measure", false).held, valid, "{that}");
        let judged = judged_with(&reader, that, "measure", false, &late);
        assert_eq!(judged.held, invalid, "{that}: {}", judged.shown);
        if invalid.is_none() {
            assert_eq!(judged.shown, "cannot tell: the generator was late");
        }
    }
}

/// Without requests there is no data: `lost == 0` does not hold.
#[test]
fn an_expectation_over_nothing_does_not_hold() {
    let root = tempfile::tempdir().unwrap();
    let reader = empty(root.path());
    for that in [
        "lost == 0 && wrong == 0",
        "refused == 0",
        "success_rate == 1",
        "p99(latency) < 1s",
    ] {
        let judged = judged(&reader, that, "measure", false);
        assert_eq!(
            (judged.held, judged.shown.as_str()),
            (None, "no request was due"),
            "{that}"
        );
    }
    assert_eq!(judged(&reader, "offered == 0", "measure", false).held, Some(true));
}

/// Percentiles between the stored ones, functions of faults and memory, and windows have the right values.
#[test]
fn an_expectation_is_judged_on_what_it_names() {
    let root = tempfile::tempdir().unwrap();
    let reader = trial(root.path(), true);
    for (that, when, held) in [
        (
            "p98(latency) >= 979ms && p98(latency) <= 981ms",
            "measure",
            Some(true),
        ),
        (
            "p99.5(latency) >= 994ms && p99.5(latency) <= 996ms",
            "measure",
            Some(true),
        ),
        ("p80(latency) < 799ms", "measure", Some(false)),
        ("p98(send_lag) <= 1us", "measure", Some(true)),
        ("time_to_recover < 600ms", "during:second", Some(true)),
        ("time_to_recover < 600ms", "during:first", Some(false)),
        ("time_to_recover < 600ms", "after:second", Some(true)),
        ("time_to_recover < 600ms", "measure", Some(false)),
        ("min(time_to_recover) < 600ms", "measure", Some(true)),
        ("max(rss) == 30B", "measure", Some(true)),
        ("max(rss) == 30B", "during:second", Some(true)),
        ("max(rss) == 10B", "during:first", None),
        ("min(rss) == 10B && median(rss) == 10B", "measure", Some(true)),
        ("avg(rss) == 25B", "during:second", Some(true)),
        ("pod_seconds > 1", "measure", None),
        ("scale_flaps == 0", "measure", None),
        ("scale_up_delay < 1s", "measure", None),
    ] {
        let judged = judged(&reader, that, when, false);
        assert_eq!(judged.held, held, "{that} ({when}): {}", judged.shown);
    }
}

/// If memory cannot be measured there is no data: 0 bytes would satisfy every limit.
#[test]
fn memory_that_nobody_saw_is_no_data() {
    let root = tempfile::tempdir().unwrap();
    let reader = trial(root.path(), false);
    let judged = judged(&reader, "max(rss) < 256MiB", "measure", false);
    assert_eq!((judged.held, judged.shown.as_str()), (None, "max(rss) = no data"));
}

/// While a trial runs, lost and timed-out requests have no data; the rest is as at its end.
#[test]
fn what_only_the_end_tells_has_no_data_before() {
    let root = tempfile::tempdir().unwrap();
    let reader = trial(root.path(), true);
    for that in ["lost == 0", "timeout == 0"] {
        assert_eq!(judged(&reader, that, "measure", true).held, None, "{that}");
    }
    assert_eq!(judged(&reader, "timeout == 0", "measure", false).held, Some(true));
    assert_eq!(
        judged(&reader, "success_rate == 1", "measure", true).held,
        Some(true)
    );
}

/// For a workload on Kubernetes, the scaling metrics come from its pods: one becomes three, then two. The scale-up comes 4 s
/// after the load rose, and a new pod is ready 2 s later.
#[test]
fn the_pods_of_a_workload_are_judged() {
    let root = tempfile::tempdir().unwrap();
    let mut trial = TrialWriter::create(root.path()).unwrap();
    for second in 0..20_u64 {
        for n in 0..if second < 4 { 10 } else { 40 } {
            let due = second * 1_000 * MILLI + n * MILLI;
            trial.request(request(second * 100 + n, due, 0, MILLI)).unwrap();
        }
    }
    let mut lines = tally_history::write_workload(trial.directory()).unwrap();
    let size = |wanted, there, ready| WorkloadFact::Size { wanted, there, ready };
    let new = WorkloadFact::Pod(PodState {
        uid: "new".into(),
        ready: true,
        ..PodState::default()
    });
    for (second, fact) in [
        (0, size(1, 1, 1)),
        (8, size(3, 3, 1)),
        (10, new),
        (16, size(2, 2, 2)),
    ] {
        let at = second * 1_000 * MILLI.cast_signed();
        lines.line(&WorkloadLine { at, fact }).unwrap();
    }
    lines.finish().unwrap();
    let reader = TrialReader::at(trial.directory());
    trial.finish().unwrap();
    // The measure phase is from 1 s to 21 s.
    for (that, held) in [
        ("scale_decision_delay == 4s", Some(true)),
        ("scale_up_delay == 6s && scale_up_delay < 30s", Some(true)),
        ("scale_flaps == 1", Some(true)),
        ("pod_seconds == 41", Some(true)),
        ("pod_seconds < 40", Some(false)),
    ] {
        let judged = judged(&reader, that, "measure", false);
        assert_eq!(judged.held, held, "{that}: {}", judged.shown);
    }
}

/// A trial whose requests fail from the first fault on, for 18 s.
fn outage(root: &std::path::Path, fault: FaultRecord) -> TrialReader {
    shared_outage(root, vec![fault])
}

/// The same outage, recorded for each of `faults`.
fn shared_outage(root: &std::path::Path, faults: Vec<FaultRecord>) -> TrialReader {
    let mut trial = TrialWriter::create(root).unwrap();
    trial
        .contract(&Contract {
            loads: vec![tally_history::LoadContract::default()],
            ..Contract::default()
        })
        .unwrap();
    for n in 10..=210 {
        let mut record = request(n, n * 100 * MILLI, 0, MILLI);
        if n >= 30 {
            (record.done.outcome, record.done.cause, record.done.status) =
                (Outcome::Unknown, Some(Cause::Status), Some(503.into()));
        }
        trial.request(record).unwrap();
    }
    for fault in faults {
        trial
            .fault(&FaultRecord {
                recovered: None,
                failing_by_load: [("a".to_owned(), ms(21_000))].into(),
                ..fault
            })
            .unwrap();
    }
    let reader = TrialReader::at(trial.directory());
    trial.finish().unwrap();
    reader
}

#[test]
fn an_outage_that_never_ends_fails_only_a_limit_that_it_has_exceeded() {
    let root = tempfile::tempdir().unwrap();
    let reader = outage(root.path(), kill("first", 3_000, 0));
    for (that, held) in [
        ("time_to_recover < 17s", Some(false)),
        ("answer_gap < 17s", Some(false)),
        ("time_to_recover < 19s", None),
        ("answer_gap < 19s", None),
        ("time_to_recover > 19s", None),
    ] {
        assert_eq!(judged(&reader, that, "measure", false).held, held, "{that}");
    }
}

#[test]
fn a_lasting_outage_counts_after_any_occurrence_of_the_named_fault() {
    for (name, counts) in [("first", true), ("first#2", true), ("second#2", false)] {
        let mut fault = kill(name, 3_000, 0);
        fault.aftermath.deadline = Some(ms(30_000));
        fault.aftermath.proven_by_load = [("a".to_owned(), ms(40_000))].into();
        let root = tempfile::tempdir().unwrap();
        let that = "success_rate >= 99% && max(latency) < 1s";
        let line = judged(&outage(root.path(), fault), that, "after:first", false);
        assert_eq!(line.held == Some(false), counts, "{name}: {line:?}");
    }
}

proptest::proptest! {
    #![proptest_config(proptest::test_runner::Config::with_cases(16))]

    #[test]
    fn a_lasting_outage_counts_by_the_name_of_its_fault_whatever_the_occurrence(
        suffix in "(#[2-9][0-9]?)?",
        deadline in 30_000..40_000_u64,
    ) {
        for name in ["first", "first-again", "second"] {
            let mut fault = kill(&format!("{name}{suffix}"), 3_000, 0);
            fault.aftermath.deadline = Some(ms(deadline));
            fault.aftermath.proven_by_load = [("a".to_owned(), ms(40_000))].into();
            let root = tempfile::tempdir().unwrap();
            let that = "success_rate >= 99% && max(latency) < 1s";
            let line = judged(&outage(root.path(), fault), that, "after:first", false);
            proptest::prop_assert_eq!(line.held == Some(false), name == "first", "{}: {:?}", name, line);
        }
    }

    #[test]
    fn an_overlapping_fault_does_not_hide_a_lasting_outage(delay in 1..1_000_u64) {
        for (earlier, later) in [("first", "second"), ("second", "first")] {
            let mut faults = vec![kill(earlier, 3_000, 0), kill(later, 3_000 + delay, 0)];
            for fault in &mut faults {
                fault.aftermath.deadline = Some(ms(30_000));
                fault.aftermath.proven_by_load = [("a".to_owned(), ms(40_000))].into();
            }
            let root = tempfile::tempdir().unwrap();
            let that = "success_rate >= 99% && max(latency) < 1s";
            let line = judged(&shared_outage(root.path(), faults), that, "after:first", false);
            proptest::prop_assert_eq!(line.held, Some(false), "{}, {}: {:?}", earlier, later, line);
        }
    }
}

#[test]
fn a_fault_whose_end_is_unconfirmed_explains_later_errors() {
    let ended = kill("first", 3_000, 0);
    let open = FaultRecord {
        healed: None,
        problem: Some("not confirmed".to_owned()),
        ..ended.clone()
    };
    for (fault, held) in [(ended, false), (open, true)] {
        let root = tempfile::tempdir().unwrap();
        let line = judged(
            &outage(root.path(), fault),
            "success_rate >= 99%",
            "steady",
            false,
        );
        assert_eq!(line.held, Some(held));
    }
}

/// The latencies are 1 to 1,000 ms, of which a lag of 30 ms explains little.
#[test]
fn a_late_generator_leaves_only_close_limits_undecided() {
    let root = tempfile::tempdir().unwrap();
    let analysis = Analysis::read(&trial(root.path(), true), &[], 1).unwrap();
    for (that, held) in [
        ("p90(latency) < 2s", Some(true)),
        ("p90(latency) < 880ms", None),
        ("p90(latency) < 500ms", Some(false)),
    ] {
        let (experiment, plan) = experiment(that, "measure");
        let evaluator = Evaluator {
            analysis: &analysis,
            summary: &analysis.summary(measure_window(&plan)),
            check: None,
            is_running: false,
            validity: &TrialValidity::with([InvalidReason::GeneratorLate]),
            disturbances: &[Disturbance::Late {
                count: 20,
                lag: 30 * MILLI,
                kept_up: true,
            }],
        };
        assert_eq!(evaluator.judge(&experiment, &plan)[0].held, held, "{that}");
    }
}
