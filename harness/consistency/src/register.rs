//! Checks that each key is a linearizable register. Keys are independent (Herlihy and Wing's locality), so time is linear in their
//! number.

mod explain;
mod lists;
mod search;
mod states;
pub mod unique;

use rustc_hash::FxHashSet;

use self::search::{Call, Decision, Limit, Solver};
use self::states::Effect;
use crate::budget::Budget;
use crate::history::{Action, History, Outcome};
use crate::report::{Anomaly, Report};
use crate::symbol::Symbol;

pub(crate) fn check(history: &History, budget: &Budget<'_>, report: &mut Report) {
    let solver = Solver {
        symbols: &history.symbols,
        initial: history.initial,
        budget,
    };
    let keys = history.by_key();
    let (mut is_tested, mut hard, mut undecided) = (false, Vec::new(), Vec::new());
    let violated = |calls: &[Call], report: &mut Report| {
        report.add(Anomaly::Nonlinearizable, || {
            explain::describe(history, &explain::shrink(&solver, calls))
        });
    };
    // Every key gets a short search first, so that a hard one cannot use up the time of the others.
    for indices in &keys {
        let calls: Vec<Call> = indices.iter().filter_map(|index| call(history, *index)).collect();
        let written = calls
            .iter()
            .filter(|call| !call.effect.is_pure())
            .map(|call| call.end)
            .min();
        is_tested |= calls.iter().any(|call| {
            call.is_required
                && call.effect.compared().is_some()
                && written.is_some_and(|end| end < call.start)
        });
        if has_unique_values(history, &calls) {
            check_unique(history, calls, report);
            continue;
        }
        match solver.decide(&calls, search::short(calls.len())) {
            Decision::Linearizable => {}
            Decision::Violated => violated(&calls, report),
            Decision::Stopped {
                limit: Limit::Steps, ..
            } => hard.push(calls),
            Decision::Stopped { limit, ordered } => undecided.push((calls, limit, ordered)),
        }
    }
    for calls in hard {
        match solver.decide(&calls, u64::MAX) {
            Decision::Linearizable => {}
            Decision::Violated => violated(&calls, report),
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
        report.untested("no key was read after a write to it had been acknowledged");
    }
}

/// None if the operation neither changed the register nor revealed its value.
fn call(history: &History, index: usize) -> Option<Call> {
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

fn has_unique_values(history: &History, calls: &[Call]) -> bool {
    let mut written = FxHashSet::from_iter([history.initial]);
    calls.iter().all(|call| match call.effect {
        Effect::Read(_) => true,
        Effect::Write(value) => written.insert(value),
        _ => false,
    })
}

fn check_unique(history: &History, mut calls: Vec<Call>, report: &mut Report) {
    calls.sort_by_key(|call| call.end);
    let mark = |value: Symbol| (value != history.initial).then(|| u128::from(value.0).to_le_bytes());
    let accesses = calls.iter().zip(0..).map(|(call, id)| unique::Access {
        id,
        key: unique::Mark::default(),
        value: call.effect.needs().or(call.effect.stores()).and_then(mark),
        kind: if call.effect.is_pure() {
            unique::Kind::Read
        } else {
            unique::Kind::Write
        },
        start: call.start,
        end: call.end,
    });
    for violation in unique::check_key(&accesses.collect::<Vec<_>>(), unique::InitialState::Empty).violations
    {
        report.add(Anomaly::Nonlinearizable, || {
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
