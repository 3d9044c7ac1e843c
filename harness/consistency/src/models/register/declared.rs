//! Writes the messages for loads with `reads` and `writes`, whose keys and values the experiment chose.
//!
//! Unlike in a generated load, a key may not start empty and a value may be written twice. Either can hide a
//! violation, and is then reported as "cannot tell".

use super::search::Call;
use super::unique::{self, Problem};
use crate::history::{Action, History};
use crate::report::{Anomaly, Report};
use crate::symbol::Symbol;

/// The key and the value of an operation, in backticks.
fn quoted_key_and_value(history: &History, index: usize) -> (String, String) {
    let op = &history.operations[index];
    let quoted = |symbol| format!("`{}`", history.symbols.text(symbol));
    let value = match op.action {
        Action::Read(value) | Action::Write(value) if value != Symbol::NIL => quoted(value),
        _ => "nothing".to_owned(),
    };
    (quoted(op.key), value)
}

/// Turns the ids of `violation` from places in `calls` into places in the history.
pub(super) fn with_history_indices(mut violation: unique::Violation, calls: &[Call]) -> unique::Violation {
    let newer = match &mut violation.anomaly {
        unique::Anomaly::Stale { newer } => Some(newer),
        _ => None,
    };
    for id in violation.ops.iter_mut().chain([&mut violation.read]).chain(newer) {
        *id = calls[*id as usize].index as u64;
    }
    violation
}

/// Reports the violations of all keys, so that the earliest are explained.
pub(super) fn report_violations(
    history: &History,
    mut violations: Vec<unique::Violation>,
    report: &mut Report,
) {
    violations.sort_by_key(|violation| violation.read);
    for violation in &violations {
        report_violation(history, violation, report);
    }
}

fn report_violation(history: &History, violation: &unique::Violation, report: &mut Report) {
    let index = |at: &u64| *at as usize;
    let is_stale = matches!(violation.anomaly, unique::Anomaly::Stale { .. });
    let anomaly = if is_stale {
        Anomaly::Nonlinearizable
    } else {
        Anomaly::Unexpected
    };
    report.add(anomaly, || {
        let why = match violation.anomaly {
            unique::Anomaly::Unwritten => "which no write of this trial can have stored".to_owned(),
            unique::Anomaly::Early => "before that value was written".to_owned(),
            unique::Anomaly::Stale { newer } => {
                let (_, newer_value) = quoted_key_and_value(history, index(&newer));
                format!("although the key had since held {newer_value}: a stale read, or a lost write")
            }
        };
        let (key, value) = quoted_key_and_value(history, index(&violation.read));
        let cited = [&violation.read].into_iter().chain(&violation.ops);
        (
            format!("a read of key {key} returned {value}, {why}"),
            cited.map(index).collect(),
        )
    });
}

pub(super) fn report_doubt(history: &History, index: usize, problem: Problem, report: &mut Report) {
    let (key, value) = quoted_key_and_value(history, index);
    let id = history.operations[index].id;
    let (cause, remedy) = match problem {
        Problem::RepeatedValue => (
            format!(
                "key {key} gets the value {value} more than once (request {id}), so a read does not show which write it saw"
            ),
            "write a value that is unique across runs and not empty, such as `{{ id }}`",
        ),
        Problem::NotEmpty => (
            format!(
                "key {key} held {value} before the first write (request {id}), and Tally does not know where the program keeps its data"
            ),
            "give the program `{{ folder }}` as its data directory, so that it starts empty",
        ),
    };
    report.cannot_tell(cause, remedy);
}
