//! Tests how the record and the result of a trial become its claims and warnings.

use std::time::Duration;

use tally_checkers::Registry;
use tally_config::{Experiment, Plan};
use tally_history::{Cause, Contract, HostLoad, LoadContract, Outcome, TrialTime, TrialWriter};
use tally_output::Exit;
use tally_reports::ClaimState::{self, Held, Unknown, Violated};
use tally_reports::Reason::{
    self, BusyMachine, Exited, GeneratorLate, Missed, NoData, NoMoreRequests, RecordIncomplete, StayedDown,
    Stopped, Unhealthy,
};
use tally_trial::{Crash, TrialResult};

use super::generator::lane;
use crate::run::Watch;
use crate::run::assess::{Judgement, judge};
use crate::run::fixtures::{experiment, request};
use crate::run::unready::failed_at_first;
use crate::run::watch::Stop;

const SECOND: u64 = 1_000_000_000;
const PROGRAM: &str = "[target]\ncommand = ['store', '{{ port }}']\n";
const LOAD: &str = "[[load]]\nname = 'a'\npattern = 'constant'\nrate = '2/s'\nrequest = 'GET /'\n";

struct Recorded {
    root: tempfile::TempDir,
    experiment: Experiment,
    plan: Plan,
}

/// A trial with two requests a second, each of 100 ms, of which the first `failures` fail.
fn recorded(tables: &str, failures: u64) -> Recorded {
    let (experiment, plan) = experiment("0s", &[PROGRAM, LOAD, tables].concat());
    let root = tempfile::tempdir().unwrap();
    let mut writer = TrialWriter::create(root.path()).unwrap();
    let loads = vec![LoadContract {
        name: "a".into(),
        ..LoadContract::default()
    }];
    writer
        .contract(&Contract {
            loads,
            ..Contract::default()
        })
        .unwrap();
    for number in 0..40 {
        let mut record = request(number, number * SECOND / 2, 0, SECOND / 10);
        if number < failures {
            let done = &mut record.done;
            (done.outcome, done.cause, done.status) =
                (Outcome::Unknown, Some(Cause::Status), Some(503.into()));
        }
        writer.request(record).unwrap();
    }
    writer.finish().unwrap();
    Recorded {
        root,
        experiment,
        plan,
    }
}

impl Recorded {
    fn judge(&self, result: TrialResult, stop: Option<Stop>, interrupted: bool) -> Judgement {
        let (checkers, directory) = (Registry::default(), self.root.path());
        judge(
            &checkers,
            &self.experiment,
            &self.plan,
            1,
            directory,
            result,
            stop,
            interrupted,
        )
        .unwrap()
        .0
    }

    fn watch(&self) -> Watch<'_> {
        Watch::new(&self.experiment, &self.plan, self.root.path())
    }
}

/// The states of the claims that did not hold.
fn open(judgement: &Judgement) -> Vec<ClaimState> {
    judgement
        .claims
        .iter()
        .map(|claim| claim.state)
        .filter(|state| *state != Held)
        .collect()
}

fn crash(stayed_down: Option<&str>) -> Crash {
    Crash {
        text: "it exited".into(),
        stayed_down: stayed_down.map(str::to_owned),
        has_exited: true,
    }
}

#[test]
#[rustfmt::skip]
fn what_befell_a_trial_is_a_claim_unless_it_is_a_mere_delay() {
    type Change = fn(&mut TrialResult);
    let trial = recorded("", 0);
    let unmeasured = |reason: Reason, count| vec![Unknown(reason); count];
    let cases: [(Change, bool, Vec<ClaimState>); 11] = [
        (|_| {}, true, vec![]),
        (|result| result.restarts.push("it restarted".into()), true, vec![]),
        (|result| result.crashes.push(crash(None)), true, vec![Violated(Exited)]),
        (|result| result.crashes.push(crash(Some("it stayed down"))), true, vec![Violated(StayedDown)]),
        (|result| result.starved = Some(crash(None)), true, vec![Unknown(BusyMachine)]),
        (|result| result.lanes.push(lane(true, 9, 0)), false, vec![]),
        // The default expectation is unknown, and so is the trial.
        (|result| result.lanes.push(lane(true, 0, 1)), false, unmeasured(GeneratorLate, 2)),
        (|result| result.ran_dry = true, false, unmeasured(NoMoreRequests, 2)),
        (|result| result.was_killed = true, false, unmeasured(RecordIncomplete, 2)),
        (|result| result.lost_agents.push("agent 1".into()), false, unmeasured(RecordIncomplete, 3)),
        (|result| result.dropped_packets = 1, false, unmeasured(Reason::PacketsDropped, 1)),
    ];
    for (change, is_valid, states) in cases {
        let mut result = TrialResult::default();
        change(&mut result);
        let judgement = trial.judge(result, None, false);
        assert_eq!(open(&judgement), states, "{:?}", judgement.claims);
        assert_eq!(judgement.report.void.is_valid(), is_valid, "{states:?}");
        assert!(judgement.ran_to_end());
    }
}

#[test]
fn a_whole_trial_without_expectations_needs_a_success() {
    for (failures, interrupted, states) in [
        (40, false, vec![Unknown(NoData)]),
        (39, false, vec![]),
        (40, true, vec![]),
    ] {
        let mut trial = recorded("", failures);
        trial.experiment.expectations.clear();
        let judgement = trial.judge(TrialResult::default(), None, interrupted);
        assert_eq!(open(&judgement), states, "{:?}", judgement.claims);
        assert_eq!(
            judgement
                .claims
                .iter()
                .any(|claim| claim.text.contains("no request succeeded")),
            !states.is_empty()
        );
    }
}

#[test]
fn the_expectation_that_stopped_a_valid_trial_has_failed_whatever_came_later() {
    let expectation = "[[expect]]\nthat = 'success_rate >= 90%'\nabort = true";
    let failing = recorded(expectation, 20);
    let watch = failing.watch();
    watch.check(TrialTime::from_secs(20)).unwrap();
    let healthy = recorded(expectation, 0);

    let judgement = healthy.judge(TrialResult::default(), watch.stop_reason().cloned(), false);
    assert_eq!(open(&judgement), [Violated(Missed), Unknown(Stopped)]);
    assert!(judgement.expectations[0].shown.contains("50%") && !judgement.ran_to_end());
    assert!(judgement.claims.last().unwrap().remedy.contains("`grace`"));

    let invalid = TrialResult {
        ran_dry: true,
        ..TrialResult::default()
    };
    assert_eq!(
        healthy.judge(invalid, watch.stop_reason().cloned(), false).exit(),
        Exit::Inconclusive
    );
}

#[test]
fn a_service_that_was_unhealthy_before_the_faults_has_no_other_claims_against_it() {
    let fault = "[[fault]]\nname = 'hit'\nkind = 'kill'\nat = '10s'\nfor = '1s'\n";
    let trial = recorded(
        &format!("{fault}[[expect]]\nthat = 'success_rate >= 90%'\nwhen = 'before'"),
        10,
    );
    let watch = trial.watch();
    watch.check_before_faults(TrialTime::from_secs(9)).unwrap();
    let judgement = trial.judge(TrialResult::default(), watch.stop_reason().cloned(), false);
    assert_eq!(
        (open(&judgement), judgement.exit()),
        (vec![Violated(Unhealthy)], Exit::Setup)
    );
    assert!(judgement.claims.last().unwrap().remedy.contains("unhealthy"));
}

#[test]
fn cpu_use_that_may_be_the_services_own_excuses_nothing_but_gets_a_warning() {
    for (that, may_include_service, exit, has_warning) in [
        ("max(latency) < 50ms", false, Exit::Inconclusive, false),
        ("max(latency) < 50ms", true, Exit::Fail, true),
        ("max(latency) < 1s", true, Exit::Pass, false),
        ("offered > 100", true, Exit::Fail, false),
    ] {
        let length = Duration::from_secs(20);
        let host = HostLoad {
            length,
            cpus: 2,
            contended: length,
            may_include_service,
            ..HostLoad::default()
        };
        let result = TrialResult {
            host: Some(host),
            ..TrialResult::default()
        };
        let judgement = recorded(&format!("[[expect]]\nthat = '{that}'"), 0).judge(result, None, false);
        let warns = judgement
            .warnings
            .iter()
            .any(|warning| warning.text.contains("whether that was the service"));
        assert_eq!((judgement.exit(), warns), (exit, has_warning), "{that}");
    }
}

#[test]
fn errors_at_the_start_suggest_a_probe_only_for_a_program_without_one() {
    let report = |failures| {
        recorded("", failures)
            .judge(TrialResult::default(), None, false)
            .report
    };
    let of_target = |target: &str| experiment("0s", &[target, LOAD].concat()).0;
    let (slow_start, program) = (report(4), of_target(PROGRAM));
    assert!(
        failed_at_first(&program, &slow_start)
            .unwrap()
            .text
            .contains("first 2 s")
    );
    assert!(failed_at_first(&program, &report(1)).is_none());
    for target in [
        format!("{PROGRAM}ready = 'GET /'\n"),
        "[target]\nurl = 'http://127.0.0.1:8000'\n".into(),
    ] {
        assert!(
            failed_at_first(&of_target(&target), &slow_start).is_none(),
            "{target}"
        );
    }
}
