//! Which outages are violations, their evidence, and the remedies for the others.

use tally_history::{LoadPromises, Promises, Validity, Window};

use super::*;
use crate::{AVAILABILITY, Safety};

const SECOND: Duration = Duration::from_secs(1);

/// A request every 100 ms until `end`, numbered by its time. A pause lasts from 1 s to 2 s, and the requests from its
/// start `until` that time have the fields of `failure`. The service has a second to recover.
fn outage(failure: &Value, until: u64, end: u64) -> Case {
    let fields = |at| {
        if (1000..until).contains(&at) {
            failure.clone()
        } else {
            json!({})
        }
    };
    let lines = (0..end).step_by(100).map(|at| request(at, at, fields(at)));
    let case = Case::new(lines).fault(fault("pause", 1000, 2000));
    promising(case, Some(SECOND), None).and(|case| case.contract.outage_limit = Some(SECOND))
}

fn promising(case: Case, recovery: Option<Duration>, error_budget: Option<f64>) -> Case {
    let loads = vec![LoadPromises {
        error_budget,
        ..LoadPromises::default()
    }];
    case.document(
        "promises.json",
        Promises {
            measure: Window::ALWAYS,
            recovery,
            is_pinned: false,
            loads,
        },
    )
}

fn timeout() -> Value {
    json!({ "fate": "info", "cause": "timeout", "status": 0 })
}

#[test]
fn a_proven_outage_is_a_violation_with_its_last_failure_as_evidence() {
    let report = outage(&error(503), 5000, 8000).check();
    assert_eq!(
        result(&report, AVAILABILITY).unwrap().validity,
        Validity::Violated
    );
    assert_eq!(
        (report.safety, report.outages.len(), report.has_recovered),
        (Safety::Broken, 1, false)
    );
    let anomaly = &report.anomalies[0];
    assert_eq!(
        (anomaly.count(), &*anomaly.phrase),
        (1, "outage beyond the deadline")
    );
    let example = &anomaly.findings["outage"].examples[0];
    assert_eq!(
        (cited(example), &example.detail),
        (vec![("request", 4900)], &report.outages[0].text)
    );
}

#[test]
fn a_recovery_is_claimed_only_if_every_fault_is_logged_and_has_one() {
    let brief = || outage(&error(503), 2000, 5500);
    for (case, has_recovered) in [
        (brief(), true),
        (brief().and(|case| case.contract.planned_faults = 1), true),
        (brief().and(|case| case.contract.planned_faults = 2), false),
        (brief().and(|case| case.faults[0].recovered = None), false),
        (Case::reading_back([request(0, 10, json!({}))]), false),
    ] {
        let report = case.check();
        assert_eq!(
            (report.has_recovered, result(&report, AVAILABILITY)),
            (has_recovered, None)
        );
    }
}

#[test]
fn without_faults_only_a_load_that_checks_data_must_be_served() {
    let silent = || {
        let unanswered = with(
            read(0, 7000, "unknown"),
            json!({ "outage": "timeout", "sent": ms(6900) }),
        );
        outage(&timeout(), 5000, 5000)
            .line(unanswered)
            .and(|case| case.faults.clear())
    };
    assert_eq!(silent().result(AVAILABILITY), None);
    let checked = || silent().load(|load| load.read_backs.push(ReadBackContract::default()));
    let report = checked().check();
    assert_eq!(
        cited(&report.anomalies[0].findings["outage"].examples[0]),
        [("request", 4900)]
    );
    checked()
        .and(|case| case.contract.outage_limit = None)
        .doubts(AVAILABILITY, "Tally's way to it");
}

#[test]
#[rustfmt::skip]
fn a_stall_of_the_machine_explains_only_an_outage_of_timeouts() {
    let timeouts = || outage(&timeout(), 5000, 8000);
    let also_error = |at: u64| timeouts().line(request(1, at - 1, error(503)));
    let cases = [
        // The last failure is 2.9 s after the pause.
        (timeouts(), Some(1900)),
        // For an outage that has not ended, at least half of its 1.9 s.
        (outage(&timeout(), 4000, 4000), Some(950)),
        (also_error(3000), Some(1900)),
        (also_error(3001), None),
        (also_error(999), None),
        (also_error(1500).and(|case| case.faults[0].recovered = no_outage(2000)), None),
    ];
    for (row, (case, overrun)) in cases.iter().enumerate() {
        let report = case.check();
        assert_eq!(
            (report.safety, report.stall_overrun),
            (Safety::Broken, overrun.map(Duration::from_millis)),
            "row {row}"
        );
    }
}

#[test]
#[rustfmt::skip]
fn an_outage_that_is_no_violation_gets_the_remedy_for_its_cause() {
    let rejected = |status| outage(&error(status), 5000, 8000);
    let early_denial = |at: u64, expired| {
        rejected(401).line(with(
            request(1, at - 1, error(401)),
            json!({ "session_expired": expired }),
        ))
    };
    let just_late = || outage(&error(503), 3200, 8000);
    let cases = [
        (rejected(503).and(|case| case.contract.outage_limit = None), "Tally's way to it"),
        (rejected(401), "denies access after the fault"),
        (early_denial(999, false), "before any fault too"),
        (early_denial(1000, false), "denies access after the fault"),
        (early_denial(999, true), "denies access after the fault"),
        (rejected(404), "rejects the requests as invalid"),
        (promising(rejected(404), Some(SECOND), Some(0.02)), "your `success_rate` can judge them"),
        (just_late(), "If they are acceptable"),
        (just_late().line(request(1, 3100, error(401))), "If they are acceptable"),
        (just_late().line(request(1, 3100, error(404))), "If they are acceptable"),
        (just_late().fault(fault("slow", 1500, 1600)), "move the faults apart"),
        (outage(&error(503), 2500, 2500), "after the load, Tally needs"),
        (outage(&error(503), 6000, 9000).fault(fault("kill", 2500, 6000)), "move the restart"),
    ];
    let wrong = Vec::from_iter(cases.iter().enumerate().filter_map(|(row, (case, words))| {
        let result = case.result(AVAILABILITY);
        let remedy = result.as_ref().and_then(|result| Some(&result.doubt.as_ref()?.remedy));
        (!remedy.is_some_and(|remedy| remedy.contains(words))).then_some((row, result))
    }));
    assert_eq!(wrong, []);
}
