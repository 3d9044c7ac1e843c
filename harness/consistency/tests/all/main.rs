//! Each checker against exhaustive search, against the verdicts of other checkers, and on textbook cases.

#![allow(clippy::unwrap_used, reason = "the helpers of tests fail by panicking")]

mod amounts;
mod append;
mod collections;
mod jepsen;
mod lock;
mod register;
#[path = "../../../../tests/support/skip.rs"]
mod skip;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::Value;
use tally_consistency::jepsen::{Conventions, Format};
use tally_consistency::{AnyModel, Budget, Entry, History, Outcome, Report};

type Op = Entry<'static>;

fn op(function: &'static str, value: impl Into<Value>, start: i64, end: i64) -> Op {
    Op {
        function,
        value: value.into(),
        start,
        end,
        ..Op::default()
    }
}

/// An operation within the times 0 to 30, which mostly succeeds.
fn random_op(rng: &mut ChaCha8Rng, function: &'static str, value: impl Into<Value>) -> Op {
    let start = rng.random_range(0..20);
    let outcome = match rng.random_range(0..10) {
        0 => Outcome::Fail,
        1 | 2 => Outcome::Unknown,
        _ => Outcome::Ok,
    };
    Op {
        outcome,
        ..op(function, value, start, start + rng.random_range(0..10))
    }
}

fn history(model: AnyModel, ops: &[Op]) -> History {
    let mut history = History::new(model);
    for (op, id) in ops.iter().zip(0..) {
        history.push(&Op { id, ..op.clone() }).unwrap();
    }
    history
}

fn check(model: AnyModel, ops: &[Op]) -> Report {
    tally_consistency::check(&history(model, ops), &Budget::default())
}

fn names(report: &Report) -> Vec<String> {
    report.counts.keys().map(ToString::to_string).collect()
}

/// Runs `case`, which returns whether its history is valid, with many seeds. Both results must be common.
fn for_seeds(mut case: impl FnMut(&mut ChaCha8Rng) -> bool) {
    let cases = std::env::var("PROPTEST_CASES").map_or(3_000, |cases| cases.parse().unwrap());
    let valid = (0..cases)
        .filter(|seed| case(&mut ChaCha8Rng::seed_from_u64(*seed)))
        .count() as u64;
    assert!(
        valid.min(cases - valid) > cases / 25,
        "{valid} of {cases} are valid"
    );
}

/// Asserts the checker's verdict, sometimes also after an export and an import.
fn agrees(rng: &mut ChaCha8Rng, model: AnyModel, ops: &[Op], is_valid: bool) -> bool {
    let report = check(model, ops);
    assert_eq!(report.counts.is_empty(), is_valid, "{model}: {ops:?}: {report:?}");
    if let Some(format) = [Format::Edn, Format::Json].get(rng.random_range(0..30)) {
        let mut text = Vec::new();
        tally_consistency::jepsen::write(
            &history(model, ops),
            &[(3, "kill".to_owned())],
            None,
            *format,
            &mut text,
        )
        .unwrap();
        let text = String::from_utf8(text).unwrap();
        assert_eq!(
            jepsen::check_text(&text, model, &Conventions::default())
                .counts
                .is_empty(),
            is_valid,
            "{text}"
        );
    }
    is_valid
}

/// Tries every order that respects real time. Operations with an unknown outcome may be left out. `step` lists the next states.
fn is_linearizable<S>(ops: &[Op], state: &S, step: &impl Fn(&S, &Op) -> Vec<S>) -> bool {
    fn search<S>(left: &[&Op], state: &S, step: &impl Fn(&S, &Op) -> Vec<S>) -> bool {
        let deadline = left
            .iter()
            .filter(|op| op.outcome != Outcome::Unknown)
            .map(|op| op.end)
            .min();
        deadline.is_none_or(|deadline| {
            (0..left.len())
                .filter(|at| left[*at].start <= deadline)
                .any(|at| {
                    step(state, left[at])
                        .iter()
                        .any(|next| search(&[&left[..at], &left[at + 1..]].concat(), next, step))
                })
        })
    }
    search(
        &ops.iter()
            .filter(|op| op.outcome != Outcome::Fail)
            .collect::<Vec<_>>(),
        state,
        step,
    )
}
