//! How responses are counted, when a failed check is a violation, and when a step counts as measured.

use tally_history::{OWN_LIMIT, Tolerance, Validity};

use super::*;

fn checked(lines: impl IntoIterator<Item = Value>) -> Case {
    Case::new(lines).load(|load| load.has_checks = true)
}

fn failed_check(n: u64) -> Value {
    request(
        n,
        10,
        json!({ "fate": "info", "cause": "check", "unmet": "sum", "reason": "it is 3" }),
    )
}

fn too_slow(n: u64) -> Value {
    with(failed_check(n), json!({ "too_slow": true }))
}

#[test]
#[rustfmt::skip]
fn each_outcome_counts_under_its_own_names() {
    for (fields, expected) in [
        (json!({}), "accepted answered"),
        (json!({ "attempts": 2 }), "accepted answered recovered"),
        (json!({ "attempts": 2, "resent": 1 }), "accepted answered"),
        (json!({ "attempts": 3, "resent": 1 }), "accepted answered recovered"),
        (json!({ "unmet": "sum" }), "accepted answered"),
        (error(404), "refused declined"),
        (error(500), "unknown failed"),
        (json!({ "fate": "fail", "cause": "no_connection", "sent": null }), ""),
        (json!({ "fate": "fail", "cause": "undecided" }), "refused undecided"),
        (json!({ "fate": "info", "cause": "undecided" }), "unknown undecided"),
        (json!({ "fate": "info", "cause": "timeout", "status": 0 }), "unknown"),
        (json!({ "fate": "info", "cause": "check", "unmet": "sum" }), "unmet"),
        (json!({ "fate": "info", "cause": "status", "status": 500, "unmet": "ok" }), "unknown failed unmet"),
        (json!({ "fate": "fail", "cause": "check", "unmet": "sum" }), "refused declined"),
        (json!({ "fate": "fail", "cause": "check", "unmet": "fast", "too_slow": true }), "refused declined unmet slow"),
    ] {
        let report = checked([0, 1].map(|n| request(n, 10, fields.clone()))).check();
        for (name, count) in [
            ("accepted", report.accepted),
            ("answered", report.answered),
            ("recovered", report.recovered.count),
            ("refused", report.refused),
            ("declined", report.declined.count),
            ("unknown", report.unknown),
            ("failed", report.failed.count),
            ("undecided", report.undecided.count),
            ("unmet", report.unmet.count),
            ("slow", report.too_slow),
        ] {
            assert_eq!(count, 2 * u64::from(expected.contains(name)), "{name} of {fields}");
        }
    }
}

#[test]
#[rustfmt::skip]
fn an_error_is_a_violation_or_excused_or_unchecked() {
    for (at, fields, expected) in [
        (98, json!({ "unmet": "ok" }), (1, None, None)),
        (99, json!({ "unmet": "ok" }), (0, Some(1), None)),
        (199, json!({ "unmet": "ok" }), (0, Some(1), None)),
        (200, json!({ "unmet": "ok" }), (1, None, None)),
        (50, json!({ "unmet": "ok", "done": null, "gave_up": ms(100) }), (0, Some(1), None)),
        (150, json!({ "unmet": "ok", "deterministic": true }), (1, None, None)),
        (150, json!({ "unmet": "ok", "cause": "check" }), (1, None, None)),
        (50, json!({}), (0, None, Some(1))),
        (50, json!({ "session_expired": true }), (0, None, None)),
        (50, json!({ "cause": "timeout" }), (0, None, None)),
    ] {
        let line = with(request(1, at, error(500)), fields);
        let report = checked([request(0, 10, json!({})), line.clone()]).fault(fault("kill", 100, 200)).check();
        let result = result(&report, "responses").unwrap();
        let found = (
            report.unmet.count,
            covered(result, "excused"),
            covered(result, "no check covers"),
        );
        assert_eq!(found, expected, "{line}");
        assert_eq!(result.examined, 1 + expected.0, "{line}");
        assert_eq!(result.validity, [Validity::Valid, Validity::Violated][expected.0 as usize]);
    }
}

#[test]
fn repeated_and_missing_lines_are_gaps() {
    let ids = (0..70).chain([128, 511, 512, 513, 576, 1024]);
    let case = Case::new(ids.chain([3, 576]).map(|n| request(n, 10, json!({}))));
    let report = case.and(|case| case.planned = Some(80)).check();
    assert_eq!((report.requests, report.gaps.unrecorded), (76, 4));
    let repeated = report.gaps.malformed.examples.iter().map(|example| example.n);
    assert_eq!(Vec::from_iter(repeated), [3, 576]);
    assert_eq!(report.schema_version, tally_history::SCHEMA_VERSION);
}

#[test]
fn an_example_names_the_request_without_its_body() {
    for (sent, label) in [
        ("GET /a", "GET /a"),
        ("POST /a {\"b\": {\"c\": 1}}", "POST /a"),
        ("POST /a/{{ env.KEY }}/b some body", "POST /a/{{ env.KEY }}/b"),
        ("POST {{ next }} {{ id }}", "POST {{ next }}"),
        ("SET key value", "SET key value"),
    ] {
        let report = checked([with(failed_check(7), json!({ "request": sent }))]).check();
        let example = &report.unmet.examples[0];
        assert_eq!(example.detail, format!("{label}: sum: it is 3"));
        assert_eq!(cited(example), [("request", 7)]);
    }
}

#[test]
fn evidence_tells_of_retries_and_redirects() {
    let transcript = json!({ "request": "PUT /7", "response": "200 three" });
    for (fields, response) in [
        (json!({}), "200"),
        (json!({ "status": 0 }), "it is 3"),
        (json!({ "attempts": 2 }), "200 (sent 2 times)"),
        (json!({ "redirects": 1 }), "200 (after a redirect)"),
        (json!({ "redirects": 1, "transcript": transcript }), "200 three"),
    ] {
        let report = checked([with(failed_check(0), fields)]).check();
        let step = &report.unmet.examples[0].evidence[0];
        assert_eq!(step.transcript.response, response);
        assert_eq!((step.sent, step.done), (Some(ms(10)), Some(ms(11))));
    }
}

#[test]
fn checks_that_were_not_applied_leave_a_doubt() {
    let success = || checked([request(0, 10, json!({}))]);
    let unsent = |code, reason| {
        request(
            1,
            20,
            json!({ "fate": "fail", "sent": null, "code": code, "reason": reason }),
        )
    };
    success().doubts("responses", "");
    success()
        .line(unsent("OTHER", "no ports; add some"))
        .doubts("responses", "");
    (success().line(unsent(OWN_LIMIT, "no ports; add some")))
        .line(with(unsent(OWN_LIMIT, "no files; allow more"), json!({ "n": 2 })))
        .doubts("responses", "no ports: add some");
    checked([request(0, 10, error(500))]).doubts("responses", "no request of the load `shop` succeeded");
    let undecided = request(4, 20, json!({ "fate": "info", "cause": "undecided" }));
    Case::new([undecided]).doubts("responses", "could not evaluate 1 response(s): request 4");
}

#[test]
fn a_load_without_checks_has_a_result_only_for_a_violation() {
    assert_eq!(Case::new([request(0, 10, json!({}))]).result("responses"), None);
    let result = Case::new([failed_check(0)]).result("responses").unwrap();
    assert_eq!((result.validity, result.examined), (Validity::Violated, 1));
}

#[test]
#[rustfmt::skip]
fn beyond_its_tolerance_every_failed_check_is_a_violation() {
    for (wrong, slow, expected, words) in [
        (2, 0, (0, 0), "within"),
        (3, 0, (3, 0), "beyond"),
        (3, 1, (4, 1), "beyond"),
        // Without the slow response, the others would be tolerated.
        (2, 1, (3, 3), "beyond"),
    ] {
        let lines = (0..10).map(|n| match n {
            _ if n < wrong => failed_check(n),
            _ if n < wrong + slow => too_slow(n),
            _ => request(n, 10, json!({})),
        });
        let tolerance = Tolerance {
            name: "shop".into(),
            steps: Vec::new(),
            millionths: 200_000,
        };
        let report = checked(lines).load(|load| load.tolerances.push(tolerance)).check();
        assert_eq!((report.unmet.count, report.too_slow), expected);
        let situation = format!("10 responses of `shop`, {words} the tolerated 20 %");
        assert_eq!(covered(result(&report, "responses").unwrap(), &situation), Some(wrong + slow));
    }
}

/// A scenario whose first step succeeds, and whose second has these requests. The measure phase ends at 500 ms.
fn scenario(second: &[(u64, &Value)]) -> Case {
    let lines = (1..)
        .zip(second)
        .map(|(n, (at, fields))| with(request(n, *at, (*fields).clone()), json!({ "step": 1 })));
    Case::new(lines)
        .line(request(0, 10, json!({ "step": 0 })))
        .load(|load| load.steps = names(&["browse", "pay"]))
        .fault(fault("kill", 100, 200))
        .and(|case| case.contract.measure_end = Some(ms(500)))
}

#[test]
#[rustfmt::skip]
fn a_step_is_measured_if_it_succeeds_in_time_and_under_most_logins() {
    let (ok, denied) = (&json!({}), &error(403));
    let expired = &json!({ "fate": "fail", "cause": "status", "status": 401, "session_expired": true });
    let stopped = &json!({ "fate": "info", "cause": "stopped" });
    let unsent = &json!({ "fate": "fail", "cause": "no_connection", "sent": null });
    for (second, words) in [
        (&[(499, ok)][..], ""),
        (&[(500, ok)], "`shop.pay` in the measure phase"),
        (&[(20, stopped)], "never reached"),
        (&[(20, unsent)], "never reached"),
        (&[(150, denied)], "the step `shop.pay`: check the causes"),
        (&[(150, ok)], ""),
        (&[(150, ok), (20, denied)], "outside the faults"),
        (&[(20, ok), (30, expired), (40, expired), (150, expired), (50, denied)], ""),
        (&[(20, ok), (30, expired), (40, expired), (50, expired)], "under most of its logins"),
    ] {
        let result = scenario(second).result("responses").unwrap();
        assert_doubt(result.doubt.as_ref(), words);
        assert_eq!(covered(&result, "steps that succeeded"), Some(1 + u64::from(words.is_empty())));
        assert_eq!(covered(&result, "no check covers"), None);
    }
    scenario(&[]).load(|load| load.steps = names(&["pay", "pay"])).doubts("responses", "one of the steps `shop.pay`");
}

#[test]
fn an_optional_step_need_not_be_reached_but_must_succeed_if_it_is() {
    for (second, skipped, words) in [
        (&[][..], Some(1), ""),
        (&[(500, &json!({}))], None, ""),
        (&[(20, &error(403))], None, "check the causes"),
    ] {
        let result = scenario(second)
            .load(|load| load.optional_steps.push(1))
            .result("responses")
            .unwrap();
        assert_eq!(covered(&result, "optional steps"), skipped);
        assert_doubt(result.doubt.as_ref(), words);
    }
}

#[test]
fn a_request_after_the_load_is_read_back_but_not_counted() {
    let overtime = json!({ "extra": { "purpose": "recovery", "request": write(5, 10)["asked"] } });
    let report = Case::reading_back([overtime, read(5, 900, "gone")]).check();
    assert_eq!((report.requests, report.lost.count), (0, 1));
    assert_eq!(cited(&report.lost.examples[0])[0], ("write", 5));
}
