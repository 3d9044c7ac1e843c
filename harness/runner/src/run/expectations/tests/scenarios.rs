//! Tests the default that holds for each step and endpoint, and expectations about steps.

use std::time::Duration;

use tally_history::{Ending, InvalidReason, Iteration, RequestRecord, TrialValidity};
use tally_reports::ExpectationLine;
use tally_reports::Reason::{BusyMachine, Driver, NoData};

use super::recorded::End::{self, Fails, Takes, TimesOut, Undecided};
use super::recorded::{PROGRAM, Trial, assert_line, busy, crowded, due};
use super::{Disturbance, SERVICE, ms};

const STEPS: [&str; 5] = ["list", "buy", "rare", "pair", "pair"];
const SCENARIO: &str = "pattern = 'constant'\nrate = '1/s'\nsteps = [
    { name = 'list', request = 'GET /' },
    { name = 'buy', request = 'POST /buy' },
    { name = 'rare', request = 'GET /rare', chance = '1%', optional = true },
    { name = 'pair', steps = [{ request = 'GET /left' }, { request = 'GET /right' }] },
]";

/// Requests, from a step's index, a count and how they end.
fn requests(groups: &[(u16, usize, End)]) -> Vec<RequestRecord> {
    let all = groups
        .iter()
        .flat_map(|(step, count, end)| std::iter::repeat_n((*step, *end), *count));
    let of_step = |(number, (step, end))| {
        let mut record = due(number, end);
        record.op.step = Some(step);
        record
    };
    (0..).zip(all).map(of_step).collect()
}

fn trial(requests: &[RequestRecord]) -> Trial {
    Trial::with(&[PROGRAM, SCENARIO].concat(), &STEPS, requests, |_| {})
}

fn parts(trial: &Trial, more_tables: &str) -> Vec<ExpectationLine> {
    let (experiment, plan) = trial.experiment(more_tables);
    trial.evaluator().judge_parts(&experiment, &plan)
}

#[test]
fn a_step_misses_the_default_only_with_more_errors_than_chance_explains() {
    for (succeeded, failed, undecided, line) in [
        (
            0,
            2,
            0,
            Some((Err(NoData), "2 of its 2 request(s) failed, too few")),
        ),
        (0, 3, 0, Some((Ok(false), "3 of its 3 request(s) failed"))),
        (7, 3, 0, None),
        (6, 4, 0, Some((Ok(false), "4 of its 10"))),
        (6, 3, 1, None),
        (92, 8, 0, None),
        (91, 9, 0, Some((Ok(false), "9 of its 100"))),
    ] {
        let groups = [
            (0, 50, Takes(1)),
            (1, succeeded, Takes(1)),
            (1, failed, Fails),
            (1, undecided, Undecided),
        ];
        let lines = parts(&trial(&requests(&groups)), "");
        assert_eq!(lines.len(), usize::from(line.is_some()), "{groups:?}: {lines:?}");
        if let Some((result, words)) = line {
            assert_line(&lines[0], result, words);
            assert!(lines[0].text.ends_with("[load a.buy]"), "{lines:?}");
        }
    }
}

#[test]
fn a_disturbance_excuses_only_the_timeouts_of_a_step_that_it_can_have_caused() {
    for (end, disturbances, result) in [
        (TimesOut(10), vec![], Ok(false)),
        (TimesOut(10), vec![crowded(200)], Ok(false)),
        (TimesOut(10), vec![busy(5_000, false)], Ok(false)),
        (TimesOut(10), vec![busy(100, true)], Ok(false)),
        (
            TimesOut(10),
            vec![crowded(200), busy(5_000, true)],
            Err(BusyMachine),
        ),
        (TimesOut(10), vec![Disturbance::Driver], Err(Driver)),
        (Fails, vec![busy(5_000, true)], Ok(false)),
    ] {
        let mut trial = trial(&requests(&[(0, 50, Takes(1)), (1, 5, end)]));
        trial.disturbances = disturbances;
        assert_line(&parts(&trial, "")[0], result, "5 of its 5");
    }
}

#[test]
fn steps_are_not_judged_alone_or_under_a_lower_limit_or_in_an_invalid_trial() {
    assert_eq!(parts(&trial(&requests(&[(1, 5, Fails)])), "").len(), 0);
    let mut trial = trial(&requests(&[(0, 50, Takes(1)), (1, 5, Fails)]));
    assert_eq!(parts(&trial, "").len(), 1);
    assert_eq!(parts(&trial, "[[expect]]\nthat = 'success_rate >= 50%'").len(), 0);
    trial.validity = TrialValidity::with([InvalidReason::RecordIncomplete]);
    assert_eq!(parts(&trial, "").len(), 0);
}

#[test]
fn at_most_three_steps_are_named_and_proven_failures_come_first() {
    let trial = trial(&requests(&[
        (1, 1, Fails),
        (0, 1, Fails),
        (2, 5, Fails),
        (3, 5, Fails),
    ]));
    let held: Vec<_> = parts(&trial, "").iter().map(|line| line.held).collect();
    assert_eq!(held, [Some(false), Some(false), None]);
}

#[test]
fn steps_are_named_only_if_no_other_expectation_has_failed() {
    for (succeeded, held) in [(150, vec![Some(true), None]), (5, vec![Some(false)])] {
        let trial = trial(&requests(&[(0, succeeded, Takes(1)), (1, 1, Fails)]));
        let (experiment, plan) = trial.experiment("");
        let lines = trial.evaluator().judge(&experiment, &plan);
        assert_eq!(lines.iter().map(|line| line.held).collect::<Vec<_>>(), held);
    }
}

#[test]
fn an_endpoint_of_a_load_without_steps_is_named_by_its_request() {
    let mut requests = requests(&[(0, 50, Takes(1)), (1, 5, Fails)]);
    for record in &mut requests {
        if record.op.step.take() == Some(1) {
            record.op.function = "POST /buy".into();
        }
    }
    let lines = parts(&Trial::new(SERVICE, &requests, &[]), "");
    assert!(lines[0].text.ends_with("[load a, POST /buy]"), "{lines:?}");
}

#[test]
fn an_optional_step_that_nobody_reached_passes_if_an_iteration_was_completed() {
    for (step, ending, reached, result, words) in [
        ("rare", Ending::Completed, 0, Ok(true), "no user reached"),
        ("rare", Ending::Failed, 0, Err(NoData), "no data"),
        ("rare", Ending::Completed, 1, Err(NoData), "no data"),
        ("buy", Ending::Completed, 0, Err(NoData), "no data"),
    ] {
        let mut requests = requests(&[(0, 5, Takes(1)), (2, reached, TimesOut(10))]);
        requests[0].done.iteration = Some(Iteration {
            user: 0,
            began: ms(0),
            took: Duration::from_millis(1),
            ending,
        });
        assert_line(
            &trial(&requests).judge("max(latency) < 1s", &format!("load = 'a.{step}'")),
            result,
            words,
        );
    }
}

#[test]
fn the_latency_of_a_group_is_said_to_be_that_of_each_request() {
    let trial = trial(&requests(&[(0, 5, Takes(1)), (3, 5, Takes(1))]));
    for (that, name, words) in [
        ("max(latency) < 1s", "pair", "of each request"),
        ("max(latency) < 1s", "list", "!of each request"),
        ("offered == 5", "pair", "!of each request"),
    ] {
        assert_line(&trial.judge(that, &format!("load = 'a.{name}'")), Ok(true), words);
    }
}
