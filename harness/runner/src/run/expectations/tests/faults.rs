//! Tests what a fault excuses in an expectation, and what it leaves unknown.

use tally_checkers::AVAILABILITY;
use tally_history::{CheckResult, FaultRecord, RequestRecord, Validity};
use tally_reports::Reason::{FaultUnconfirmed, NoRecovery, Stalled, Unchecked};

use super::recorded::End::{Fails, Takes, TimesOut, Undecided};
use super::recorded::{Trial, assert_line, due, load};
use super::{SERVICE, kill, ms};

const FAULTS: &str = "[[fault]]\nname = 'hit'\nkind = 'kill'\nat = '5s'\nfor = '1s'\n\
                      [[fault]]\nname = 'other'\nkind = 'kill'\nat = '15s'\nfor = '1s'\n";
const SUCCEEDS: &str = "success_rate >= 99%";
const STEADY: &str = "when = 'steady'";
const EXCUSED: &str = "without the time allowed for recovery";
const NOT_EXCUSED: &str = "counts requests in the time allowed for recovery";

/// A kill from 5 s to 6 s, with its `deadline` in milliseconds.
fn hit(deadline: Option<u64>, has_recovered: bool) -> FaultRecord {
    let mut fault = kill("hit", 5_000, 100);
    fault.aftermath.deadline = deadline.map(ms);
    fault.recovered = fault.recovered.filter(|_| has_recovered);
    fault
}

fn trial(requests: &[RequestRecord], faults: &[FaultRecord]) -> Trial {
    Trial::new(&[SERVICE, FAULTS].concat(), requests, faults)
}

/// The result of the availability checker, beside another checker's violation.
fn checkers(availability: Validity) -> Vec<CheckResult> {
    let other = CheckResult::new("responses", &[], 1, true, None);
    vec![
        CheckResult {
            checker: AVAILABILITY.into(),
            validity: availability,
            ..other.clone()
        },
        other,
    ]
}

#[test]
fn errors_before_the_deadline_are_excused_if_the_window_ends_in_health() {
    for (errors, deadline, has_recovered, result, words) in [
        (0..0, Some(12_000), true, Ok(true), "!recovery"),
        (80..90, None, true, Ok(false), "!recovery"),
        (80..90, Some(12_000), true, Ok(true), EXCUSED),
        (80..130, Some(12_000), true, Ok(false), "!recovery"),
        // The last two seconds show the health.
        (80..90, Some(18_000), false, Ok(true), EXCUSED),
        (80..90, Some(18_100), false, Err(NoRecovery), NOT_EXCUSED),
        (170..180, Some(30_000), true, Ok(true), EXCUSED),
        (171..181, Some(30_000), true, Err(NoRecovery), NOT_EXCUSED),
    ] {
        let trial = trial(&load(&[(errors, Fails)]), &[hit(deadline, has_recovered)]);
        assert_line(&trial.judge(SUCCEEDS, STEADY), result, words);
    }
}

#[test]
fn a_default_leaves_the_end_of_the_window_to_the_availability_checker() {
    for (has_recovered, availability, result) in [
        (true, Validity::CannotTell, Ok(true)),
        (false, Validity::Valid, Ok(true)),
        (false, Validity::CannotTell, Err(NoRecovery)),
    ] {
        let mut trial = trial(&load(&[(185..195, Fails)]), &[hit(Some(30_000), has_recovered)]);
        trial.is_default = true;
        trial.check.checkers = checkers(availability);
        assert_line(
            &trial.judge(SUCCEEDS, STEADY),
            result,
            "time allowed for recovery",
        );
    }
}

#[test]
fn slow_responses_are_excused_only_until_the_service_has_recovered() {
    for has_recovered in [false, true] {
        let trial = trial(
            &load(&[(80..90, Takes(500))]),
            &[hit(Some(12_000), has_recovered)],
        );
        assert_eq!(
            trial.judge("max(latency) < 100ms", STEADY).held,
            Some(!has_recovered)
        );
    }
}

#[test]
fn errors_after_the_deadline_decide_what_the_whole_window_leaves_open() {
    let requests = load(&[(80..85, Undecided), (140..147, Fails)]);
    let trial = trial(&requests, &[hit(Some(12_000), true)]);
    assert_line(&trial.judge("success_rate >= 96%", STEADY), Ok(false), "94.6");
}

#[test]
fn a_failure_keeps_the_figures_of_the_whole_window() {
    let trial = trial(&load(&[(80..130, Fails)]), &[hit(Some(12_000), true)]);
    assert_line(&trial.judge("failed == 0", STEADY), Ok(false), "failed = 50");
}

#[test]
fn the_measure_phase_includes_the_time_allowed_for_recovery() {
    let trial = trial(&load(&[(80..90, Fails)]), &[hit(Some(12_000), true)]);
    assert_line(&trial.judge(SUCCEEDS, "when = 'measure'"), Ok(false), "!recovery");
}

#[test]
fn an_undecided_window_keeps_its_own_reason() {
    let trial = trial(&load(&[(140..150, Undecided)]), &[hit(Some(12_000), true)]);
    assert_line(&trial.judge(SUCCEEDS, STEADY), Err(Unchecked), "10 response(s)");
}

#[test]
#[rustfmt::skip]
fn an_outage_is_lasting_if_it_is_proven_beyond_a_deadline_after_the_load() {
    let lasting = "since the end of `hit`";
    let of_load = "when = 'steady'\nload = 'a'";
    for (deadline, (proven_by, until), availability, keys, result, words) in [
        (30_000, ("a", 30_001), Validity::Violated, STEADY, Ok(false), lasting),
        (30_000, ("a", 30_000), Validity::Violated, STEADY, Err(NoRecovery), NOT_EXCUSED),
        (20_000, ("a", 40_000), Validity::Violated, of_load, Ok(false), lasting),
        (19_000, ("a", 40_000), Validity::Violated, STEADY, Ok(false), "!since the end"),
        (30_000, ("a", 40_000), Validity::Valid, STEADY, Err(NoRecovery), NOT_EXCUSED),
        (30_000, ("b", 40_000), Validity::Violated, of_load, Err(NoRecovery), NOT_EXCUSED),
    ] {
        let mut fault = hit(Some(deadline), false);
        fault.aftermath.proven_by_load = [(proven_by.to_owned(), ms(until))].into();
        let mut trial = trial(&load(&[(50..200, Fails)]), &[fault]);
        trial.check.checkers = checkers(availability);
        assert_line(&trial.judge(SUCCEEDS, keys), result, words);
    }
}

#[test]
fn a_lasting_outage_is_judged_on_the_requests_after_its_fault() {
    for (healed, result, words) in [
        (6_000, Ok(true), "!since the end"),
        (20_000, Err(NoRecovery), "outlasted the load"),
    ] {
        let mut fault = hit(Some(30_000), false);
        fault.healed.as_mut().unwrap().at = ms(healed);
        fault.aftermath.proven_by_load = [("a".to_owned(), ms(40_000))].into();
        assert_line(
            &trial(&load(&[]), &[fault]).judge("max(latency) < 1s", STEADY),
            result,
            words,
        );
    }
}

#[test]
#[rustfmt::skip]
fn an_expectation_about_a_fault_without_effect_cannot_fail() {
    let effective = hit(None, true);
    let unproven = FaultRecord {
        effective: None,
        ..effective.clone()
    };
    let ineffective = FaultRecord {
        problem: Some("no such process".into()),
        ..unproven.clone()
    };
    let unhealed = FaultRecord {
        problem: Some("not undone".into()),
        ..effective.clone()
    };
    let other = kill("other", 15_000, 100);
    for (faults, when, result) in [
        (vec![ineffective.clone(), other.clone()], "during:hit", Err(FaultUnconfirmed)),
        (vec![ineffective.clone(), other.clone()], "during:other", Ok(false)),
        (vec![ineffective.clone(), other], "during", Ok(false)),
        (vec![ineffective.clone()], "during", Err(FaultUnconfirmed)),
        (vec![ineffective], "measure", Ok(false)),
        (vec![effective], "during:hit", Ok(false)),
        (vec![unproven], "during:hit", Ok(false)),
        (vec![unhealed], "during:hit", Ok(false)),
        (vec![], "during:hit", Ok(false)),
    ] {
        let (trial, when) = (trial(&load(&[]), &faults), format!("when = '{when}'"));
        let words = if result.is_err() {
            "had no effect"
        } else {
            "!had no effect"
        };
        assert_line(&trial.judge("offered > 1000", &when), result, words);
        assert_eq!(trial.judge("offered < 1000", &when).held, Some(true));
    }
}

/// One of the 50 requests before the fault has waited for 3 s when that begins.
#[test]
fn a_pass_is_unknown_if_a_stalled_request_could_have_changed_it() {
    let trial = trial(&load(&[(20..21, TimesOut(3_500))]), &[hit(None, true)]);
    let stalled = "1 request(s) had waited for up to 3 s";
    for (that, result, words) in [
        ("success_rate >= 97.99%", Ok(true), "!waited"),
        ("success_rate >= 98.01%", Err(Stalled), stalled),
        ("timeout == 0", Err(Stalled), stalled),
        ("timeout <= 1", Ok(true), "!waited"),
        ("offered > 100", Ok(false), "!waited"),
    ] {
        assert_line(&trial.judge(that, "when = 'before'"), result, words);
    }
}

#[test]
fn a_default_applies_only_to_a_load_with_requests_or_stalls_outside_the_faults() {
    for (request, results) in [
        (due(20, Takes(1)), vec![Ok(true)]),
        (due(55, Fails), vec![]),
        (due(20, TimesOut(3_500)), vec![Err(Stalled)]),
    ] {
        let trial = trial(&[request], &[hit(None, true)]);
        let (mut experiment, plan) = trial.experiment("");
        experiment
            .expectations
            .retain(|expectation| expectation.is_default);
        let lines = trial.evaluator().judge(&experiment, &plan);
        let judged: Vec<_> = lines.iter().map(|line| line.held.ok_or(line.reason)).collect();
        assert_eq!(judged, results);
    }
}

#[test]
#[rustfmt::skip]
fn an_outage_without_an_end_gives_only_a_lower_bound_and_only_in_a_finished_trial() {
    let mut fault = hit(None, false);
    fault.failing_by_load = [("a".to_owned(), ms(19_000))].into();
    let mut trial = trial(&load(&[(50..200, Fails)]), &[fault]);
    assert_line(&trial.judge("time_to_recover < 10s", ""), Ok(false), "had not ended by then");
    assert_line(&trial.judge("time_to_recover < 15s", ""), Err(NoRecovery), "time_to_recover");
    trial.is_running = true;
    assert_eq!(trial.judge("time_to_recover < 10s", "").held, None);
}
