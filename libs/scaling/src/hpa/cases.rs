//! Checks this model of the Horizontal Pod Autoscaler against test cases.
//!
//! A file is a JSON array of rows. Every row has a `kind`, the values of that kind, and what is expected (`exp`,
//! `util`, `usage`, `error`, `cond`, `log_len`); `compat` names a version, `id`, `src` and `note` are descriptive.
//! Amounts are in thousandths, ages and windows in seconds. A file is either evaluated as a whole or refused with all
//! its problems.

mod compare;
mod fields;
mod history_rows;
mod metric_rows;
mod reconcile_rows;
mod row;

use std::fmt;

use serde::Serialize;
use serde_json::Value;

use fields::{Fields, Sink};
use row::Row;

/// A parse error and its location.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct CaseError {
    /// The `id` of the row, else its `src`, else `row 3` counted from 1; `file` if it is about no row.
    pub row: String,
    /// The field, such as `pods[2].v`; empty if it is about no field.
    pub field: String,
    /// What is wrong and what would be right.
    pub message: String,
}

impl fmt::Display for CaseError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.field.is_empty() {
            write!(f, "{}: {}", self.row, self.message)
        } else {
            write!(f, "{}: field {}: {}", self.row, self.field, self.message)
        }
    }
}

/// A field in which a row and the model disagree.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Difference {
    /// The field of the row with the expectation.
    pub field: &'static str,
    /// The expected value.
    pub expected: String,
    /// The model's value.
    pub got: String,
}

/// One evaluated row.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Evaluated {
    /// As in [`CaseError::row`].
    pub row: String,
    /// The kind of the row.
    pub kind: String,
    /// Empty if the row and the model agree.
    pub differences: Vec<Difference>,
    /// Fields that rows of this kind do not have; they were ignored.
    pub ignored: Vec<String>,
}

/// Evaluates every row of a file.
///
/// # Errors
/// Every parse error; if there is one, nothing is evaluated.
pub fn evaluate(text: &str) -> Result<Vec<Evaluated>, Vec<CaseError>> {
    let file_error = |message: String| {
        vec![CaseError {
            row: "file".to_owned(),
            field: String::new(),
            message,
        }]
    };
    let value: Value =
        serde_json::from_str(text).map_err(|error| file_error(format!("not JSON: {error}")))?;
    let Value::Array(rows) = value else {
        return Err(file_error("a file of cases is a JSON array of rows".to_owned()));
    };
    if rows.is_empty() {
        return Err(file_error("there are no rows".to_owned()));
    }
    let sink = Sink::default();
    // Each row with the names of its ignored fields; `None` if it is unreadable, which `sink` then explains.
    let rows: Vec<Option<(Row, Vec<String>)>> = rows
        .iter()
        .enumerate()
        .map(|(index, value)| {
            let fields = Fields::of_row(index, value, &sink)?;
            let row = Row::read(&fields)?;
            fields.record_unread();
            Some((row, sink.take_ignored()))
        })
        .collect();
    let problems = sink.into_problems();
    if !problems.is_empty() {
        return Err(problems);
    }
    let evaluated = rows.into_iter().flatten().map(|(row, ignored)| Evaluated {
        differences: row.expected.differences(&(row.evaluate)()),
        row: row.name,
        kind: row.kind,
        ignored,
    });
    Ok(evaluated.collect())
}
