//! Tests when a metric has a value, and what a result says about it.

use std::time::Duration;

use tally_history::InvalidReason::{GeneratorLate, NoMoreRequests, RecordIncomplete};
use tally_history::{
    CheckResult, Counts, Doubt, Metric, SCRAPES, SampledWrite, Scrape, TrialValidity, VISIBILITY,
};
use tally_reports::Reason::{self, Imprecise, NoData, Unchecked, Untested};

use super::recorded::{End, Trial, assert_line, busy, crowded, late, load};
use super::{SERVICE, kill, ms};

fn healthy() -> Trial {
    Trial::new(SERVICE, &load(&[]), &[])
}

#[test]
fn a_response_that_was_not_evaluated_may_be_a_success_or_a_failure() {
    let trial = Trial::new(
        SERVICE,
        &load(&[(0..10, End::Fails), (10..30, End::Undecided)]),
        &[],
    );
    for (that, result) in [
        ("success_rate >= 84.9%", Ok(true)),
        ("success_rate >= 85.1%", Err(Unchecked)),
        ("success_rate >= 94.9%", Err(Unchecked)),
        ("success_rate >= 95.1%", Ok(false)),
        ("failed <= 30", Ok(true)),
        ("failed <= 29", Err(Unchecked)),
        ("failed <= 9", Ok(false)),
        ("goodput >= 9.4", Err(Unchecked)),
        ("goodput >= 9.6", Ok(false)),
    ] {
        let words = if result.is_err() {
            "20 response(s) could not be evaluated"
        } else {
            "!evaluated"
        };
        assert_line(&trial.judge(that, ""), result, words);
    }
}

#[test]
#[rustfmt::skip]
fn a_default_leaves_out_the_failures_that_a_correct_service_has_too() {
    type Change = fn(&mut Counts);
    let cases: [(Change, bool, &str); 6] = [
        (|_| {}, false, "to allow more errors"),
        (|counts| counts.tolerated = 20, true, "without 20 failed checks"),
        (|counts| counts.session_expired = 20, true, "without 20 expired sessions"),
        (|counts| counts.aborted = 20, true, "without 20 aborted transactions"),
        (|counts| counts.aborted = 19, false, "without 19 aborted transactions"),
        (|counts| (counts.outstanding, counts.timeout) = (20, 20), true, "(default expectation)"),
    ];
    let mut trial = Trial::new(SERVICE, &load(&[(0..20, End::Fails)]), &[]);
    let recorded = trial.counts().clone();
    for (change, held, words) in cases {
        *trial.counts() = recorded.clone();
        trial.is_default = false;
        change(trial.counts());
        assert_line(&trial.judge("success_rate == 1", ""), Ok(false), "!default");
        trial.is_default = true;
        assert_line(&trial.judge("success_rate == 1 && timeout == 0", ""), Ok(held), words);
    }
}

#[test]
fn a_latency_that_holds_says_how_many_requests_it_leaves_out() {
    let trial = Trial::new(SERVICE, &load(&[(0..3, End::TimesOut(10))]), &[]);
    assert_line(
        &trial.judge("max(latency) < 1s", ""),
        Ok(true),
        "without 3 unanswered",
    );
    assert_line(&trial.judge("max(latency) > 1s", ""), Ok(false), "!unanswered");
    assert_line(&trial.judge("offered > 1", ""), Ok(true), "!unanswered");
    assert_line(&healthy().judge("max(latency) < 1s", ""), Ok(true), "!unanswered");
}

#[test]
#[rustfmt::skip]
fn violations_are_those_of_the_whole_trial_whatever_is_selected() {
    let second_load = "[[load]]\nname = 'b'\npattern = 'constant'\nrate = '1/s'\nrequest = 'GET /'";
    let two_loads = [
        SERVICE.replace("name = \"kept\"", "name = 'kept'\nload = 'a'"),
        second_load.into(),
    ]
    .concat();
    let mut trial = Trial::new(&two_loads, &load(&[]), &[]);
    trial.check.wrong.count = 10;
    assert_line(&trial.judge("wrong == 10", "load = 'a'"), Ok(true), "violations of all loads");
    assert_line(&trial.judge("rate(wrong) == 5%", "load = 'b'"), Ok(true), "violations of all loads");
    assert_line(&trial.judge("rate(wrong) == 5%", ""), Ok(true), "!all loads");
    assert_line(&trial.judge("offered == 200", "load = 'a'"), Ok(true), "!all loads");
    assert_line(&healthy().judge("wrong == 0", "load = 'a'"), Ok(true), "!all loads");
    assert_line(&trial.judge("failed == 0", "load = 'b'"), Err(NoData), "no data");

    let mut empty = Trial::new(SERVICE, &[], &[]);
    empty.check.wrong.count = 1;
    assert_eq!(empty.judge("rate(wrong) < 1%", "").held, None);
}

#[test]
fn zero_losses_prove_nothing_if_a_checker_has_doubts_or_content_was_wrong() {
    let doubt = Doubt::new("cause", "remedy");
    let mut trial = healthy();
    for (doubt, reads, lost, wrong, result, words) in [
        (None, 5, 0, 0, Ok(true), "lost = 0"),
        (Some(doubt.clone()), 5, 0, 0, Err(Unchecked), "not tested"),
        (
            Some(doubt.clone().untested()),
            5,
            0,
            0,
            Err(Untested),
            "not tested",
        ),
        (Some(doubt), 5, 2, 0, Ok(false), "lost = 2"),
        (None, 5, 0, 1, Err(Unchecked), "other content"),
        (None, 0, 0, 1, Ok(true), "lost = 0"),
        (None, 5, 2, 1, Ok(false), "lost = 2"),
    ] {
        let check = &mut trial.check;
        (check.loss_doubt, check.reads, check.lost.count, check.wrong.count) = (doubt, reads, lost, wrong);
        assert_line(&trial.judge("lost == 0", ""), result, words);
        assert_eq!(trial.judge("wrong == 0", "").held, Some(wrong == 0));
    }
}

#[test]
fn a_running_trial_knows_only_proven_losses() {
    let mut trial = healthy();
    trial.is_running = true;
    for (lost, is_proven, held) in [(1, true, Some(false)), (1, false, None), (0, true, None)] {
        trial.check.lost.count = lost;
        trial.check.checkers = vec![CheckResult::new(
            "durability",
            &[Metric::Lost],
            1,
            is_proven,
            None,
        )];
        assert_eq!(trial.judge("lost == 0", "").held, held, "{lost}, {is_proven}");
        assert_eq!(trial.judge("timeout == 0", "").held, None);
    }
}

#[test]
fn an_invalid_trial_measures_only_what_its_flaw_leaves_intact() {
    let mut trial = healthy();
    for (flaw, disturbance, measured) in [
        (GeneratorLate, late(1, 1, true), [true, true, true, true]),
        (GeneratorLate, late(1, 1, false), [true, true, true, false]),
        (GeneratorLate, busy(1, false), [true, true, false, false]),
        (NoMoreRequests, late(1, 1, true), [true, true, false, false]),
        (RecordIncomplete, late(1, 1, true), [true, false, false, false]),
    ] {
        trial.validity = TrialValidity::with([flaw]);
        trial.disturbances = vec![disturbance];
        let conditions = ["wrong == 0", "offered > 0", "max(latency) < 1s", "goodput > 1"];
        for (that, is_measured) in conditions.into_iter().zip(measured) {
            let result = if is_measured { Ok(true) } else { Err(flaw.into()) };
            assert_line(&trial.judge(that, ""), result, "!no data");
        }
    }
}

#[test]
fn slow_responses_are_excused_by_a_disturbance_that_can_have_delayed_as_many() {
    let mut trial = healthy();
    trial.check.requests = 200;
    // 1.25 s of 20 s can delay a quarter of the requests.
    trial.disturbances = vec![busy(1_250, false)];
    let by_machine = Some(Reason::BusyMachine);
    for (too_slow, overdue, excuse) in [
        (0, 0, None),
        (1, 0, by_machine),
        (20, 30, by_machine),
        (21, 30, None),
    ] {
        (trial.check.too_slow, trial.check.overdue.count) = (too_slow, overdue);
        assert_eq!(trial.evaluator().slow_excuse(), excuse, "{too_slow}, {overdue}");
    }
    trial.disturbances.push(crowded(200));
    assert_eq!(trial.evaluator().slow_excuse(), None);
    trial.disturbances.push(crowded(20_000));
    assert_eq!(trial.evaluator().slow_excuse(), Some(Reason::Crowded));
    trial.validity = TrialValidity::with([NoMoreRequests]);
    assert_eq!(trial.evaluator().slow_excuse(), Some(Reason::NoMoreRequests));
}

/// The service is slow for 15 of 20 s.
#[test]
fn tallys_own_cpu_use_excuses_only_the_requests_that_it_can_have_delayed() {
    let mut trial = Trial::new(SERVICE, &load(&[(50..200, End::Takes(150))]), &[]);
    for (millis, result) in [(200, Ok(false)), (2_000, Err(Reason::Crowded))] {
        trial.disturbances = vec![crowded(millis)];
        assert_line(&trial.judge("p50(latency) < 100ms", ""), result, "allowed 100 ms");
    }
}

#[test]
fn the_figure_of_the_named_window_comes_before_that_of_a_part_which_decided() {
    let tables = format!("{SERVICE}[[fault]]\nname = 'hit'\nkind = 'kill'\nat = '5s'\nfor = '1s'\n");
    let mut fault = kill("hit", 5_000, 100);
    fault.aftermath.deadline = Some(ms(12_000));
    let trial = Trial::new(&tables, &load(&[(80..90, End::Fails)]), &[fault]);
    let line = trial.judge("success_rate >= 99%", "when = 'steady'");
    assert_line(
        &line,
        Ok(true),
        "; without the time allowed for recovery: success_rate = 100%",
    );
    assert!(line.shown.starts_with("success_rate = 9"), "{line:?}");
}

#[test]
fn a_failed_scrape_may_have_had_any_value() {
    let tables = format!("{SERVICE}[[scrape]]\nurl = '/metrics'\nmetric.queue = 'jobs_waiting'");
    let scraped = |values: &[Option<f64>]| {
        Trial::with(&tables, &[], &load(&[]), |writer| {
            for (second, value) in (1..).zip(values) {
                let at = ms(second * 1_000);
                let scrape = Scrape {
                    sent: at,
                    at,
                    values: [("queue".into(), *value)].into(),
                    error: None,
                };
                writer.lines(SCRAPES).unwrap().line(&scrape).unwrap();
            }
        })
    };
    let mut whole = scraped(&[Some(3.0), Some(7.0)]);
    assert_line(&whole.judge("max(metric.queue) == 7", ""), Ok(true), "!scrapes");
    whole.validity = TrialValidity::with([RecordIncomplete]);
    assert_eq!(whole.judge("max(metric.queue) == 7", "").held, None);

    let gapped = scraped(&[Some(3.0), None, None, Some(7.0), Some(5.0)]);
    assert_line(
        &gapped.judge("max(metric.queue) < 9", ""),
        Err(Imprecise),
        "2 of 5 scrapes",
    );
    assert_line(&gapped.judge("max(metric.queue) < 6", ""), Ok(false), "= 7");
}

#[test]
fn the_time_until_writes_are_visible_is_known_only_within_bounds() {
    let sampled = |count: u64| {
        Trial::with(SERVICE, &[], &load(&[]), |writer| {
            for number in 0..count {
                let write = SampledWrite {
                    acked: ms(number * 100),
                    missed_after: Duration::from_secs(2),
                    found_after: Some(Duration::from_secs(4)),
                    ..SampledWrite::default()
                };
                writer.lines(VISIBILITY).unwrap().line(&write).unwrap();
            }
        })
    };
    let (many, few) = (sampled(100), sampled(10));
    for (trial, limit, result, words) in [
        (&many, "5s", Ok(true), "= 4 s"),
        (
            &many,
            "3s",
            Err(Imprecise),
            "between 2 s and 4 s, from 100 sampled writes",
        ),
        (&many, "1s", Ok(false), "= 2 s"),
        (&few, "5s", Err(Imprecise), "at least 2 s, from 10 sampled writes"),
    ] {
        assert_line(
            &trial.judge(&format!("p90(time_to_visible) < {limit}"), ""),
            result,
            words,
        );
    }
}
