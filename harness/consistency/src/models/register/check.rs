//! Checks that each key is a linearizable register. Keys are independent (Herlihy and Wing's locality), so time is linear in their
//! number.

use rustc_hash::FxHashSet;

use super::search::{Call, Decision, Limit, Solver};
use super::states::Effect;
use super::{explain, search, unique};
use crate::budget::Budget;
use crate::history::{Action, History, Outcome};
use crate::report::{Anomaly, Report};
use crate::symbol::Symbol;

const UNTESTED: &str = "no key was read after a write to it had been acknowledged";

pub(super) fn check(history: &History, budget: &Budget<'_>, report: &mut Report) {
    let solver = Solver {
        symbols: &history.symbols,
        initial: history.initial,
        budget,
    };
    let keys = history.by_key();
    let mut is_tested = false;
    let mut hard_keys = Vec::new();
    let mut undecided = Vec::new();
    let report_violation = |calls: &[Call], report: &mut Report| {
        report.add(Anomaly::Nonlinearizable, || {
            explain::describe(history, &explain::shrink(&solver, calls))
        });
    };

    // Every key gets a short search first, so that a hard one cannot use up the time of the others.
    for indices in &keys {
        let calls: Vec<Call> = indices
            .iter()
            .filter_map(|index| to_call(history, *index))
            .collect();
        is_tested |= has_read_after_write(&calls);

        if has_unique_values(history, &calls) {
            check_unique(history, calls, report);
            continue;
        }
        match solver.decide(&calls, search::short_step_limit(calls.len())) {
            Decision::Linearizable => {}
            Decision::Violated => report_violation(&calls, report),
            Decision::Stopped {
                limit: Limit::Steps, ..
            } => hard_keys.push(calls),
            Decision::Stopped { limit, ordered } => undecided.push((calls, limit, ordered)),
        }
    }

    for calls in hard_keys {
        match solver.decide(&calls, u64::MAX) {
            Decision::Linearizable => {}
            Decision::Violated => report_violation(&calls, report),
            Decision::Stopped { limit, ordered } => undecided.push((calls, limit, ordered)),
        }
    }

    if let Some((calls, limit, ordered)) = undecided.first() {
        report.cannot_tell(
            format!(
                "the search ran out of {} after ordering {ordered} of the {} completed operations on {}; {} of {} key(s) were decided",
                if *limit == Limit::Memory { "memory" } else { "time" },
                calls.iter().filter(|call| call.is_required).count(),
                history.subject(calls[0].index),
                keys.len() - undecided.len(),
                keys.len()
            ),
            "use more keys or fewer clients, or run `tally check` with a higher `--time-limit` or `--memory-limit`",
        );
    }

    if !is_tested {
        report.note_untested(UNTESTED);
    }
}

/// The operation at `index` as the search sees it. None if it neither changed the register nor revealed its value.
fn to_call(history: &History, index: usize) -> Option<Call> {
    let op = &history.operations[index];
    let effect = match (&op.action, op.outcome) {
        (_, Outcome::Fail) => return None,
        (Action::Read(value), Outcome::Ok) => Effect::Read(*value),
        (Action::Cas(expected, _), Outcome::Mismatch) => Effect::Differs(*expected),
        (Action::Cas(expected, new), _) => Effect::Cas(*expected, *new),
        (Action::Write(value), _) => Effect::Write(*value),
        (Action::Concat(suffix), _) => Effect::Concat(*suffix),
        _ => return None,
    };
    Some(Call {
        index,
        start: op.start,
        end: op.end,
        effect,
        is_required: op.outcome != Outcome::Unknown,
    })
}

/// Whether an operation observed the register after a write had been acknowledged.
fn has_read_after_write(calls: &[Call]) -> bool {
    let first_write_end = calls
        .iter()
        .filter(|call| !call.effect.is_read_only())
        .map(|call| call.end)
        .min();
    calls.iter().any(|call| {
        call.is_required
            && call.effect.compared_value().is_some()
            && first_write_end.is_some_and(|end| end < call.start)
    })
}

/// Whether there are only reads and plain writes, and each write stores a value that is new to the key.
fn has_unique_values(history: &History, calls: &[Call]) -> bool {
    let mut written = FxHashSet::from_iter([history.initial]);
    calls.iter().all(|call| match call.effect {
        Effect::Read(_) => true,
        Effect::Write(value) => written.insert(value),
        _ => false,
    })
}

/// Checks a key whose written values are unique, which needs no search.
fn check_unique(history: &History, mut calls: Vec<Call>, report: &mut Report) {
    calls.sort_by_key(|call| call.end);
    // The initial value stands for an absent key, which has no mark.
    let mark = |value: Symbol| (value != history.initial).then(|| u128::from(value.0).to_le_bytes());
    let accesses = calls.iter().zip(0..).map(|(call, id)| unique::Access {
        id,
        value: call
            .effect
            .needed_value()
            .or(call.effect.stored_value())
            .and_then(mark),
        kind: if call.effect.is_read_only() {
            unique::Kind::Read
        } else {
            unique::Kind::Write
        },
        start: call.start,
        end: call.end,
    });
    for violation in unique::check_key(&accesses.collect::<Vec<_>>()) {
        report.add(Anomaly::Nonlinearizable, || {
            // `describe` blames the last read. For an early read, it finds the write by itself.
            let others = violation
                .ops
                .iter()
                .filter(|id| **id != violation.read && violation.anomaly != unique::Anomaly::Early);
            let core: Vec<Call> = others
                .chain([&violation.read])
                .map(|id| calls[*id as usize])
                .collect();
            explain::describe(history, &core)
        });
    }
}
