//! Evaluates one row according to its kind.

use serde::Deserialize;
use serde_json::Value;

use super::Evaluated;
use super::compare::Expected;
use super::fields::{FieldError, Fields, wrong_value};
use super::history_rows::{legacy_rate_row, legacy_stabilize_row, rate_row, stabilize_row};
use super::kind::Kind;
use super::metric_rows::metric_row;
use super::reconcile_rows::reconcile_row;
use crate::hpa::Compat;

#[derive(Deserialize)]
struct Header {
    kind: Kind,
    compat: Option<String>,
}

/// Runs the model on a row and compares the result with what the row expects.
pub(super) fn evaluate_row(name: &str, row: &Value) -> Result<Evaluated, FieldError> {
    let map = row.as_object().ok_or_else(|| wrong_value(row, "an object"))?;
    let mut ignored = Vec::new();
    let mut fields = Fields::new(map, String::new(), &mut ignored);
    let header: Header = fields.read()?;
    let compat = match header.compat {
        None => Compat::default(),
        Some(text) => Compat::parse(&text)
            .ok_or_else(|| fields.error("compat", format!("is {text:?}: known are {}", Compat::NAMES)))?,
    };

    let result = match header.kind {
        Kind::Reconcile => reconcile_row(&mut fields, compat),
        Kind::Rate => rate_row(&mut fields, compat),
        Kind::RateLegacy => legacy_rate_row(&mut fields),
        Kind::Stabilize => stabilize_row(&mut fields, compat),
        Kind::StabilizeLegacy => legacy_stabilize_row(&mut fields),
        metric_kind => metric_row(&mut fields, metric_kind, compat),
    }?;
    let expected = match header.kind {
        Kind::Reconcile => Expected::of_reconcile(&mut fields),
        Kind::Rate | Kind::RateLegacy => Expected::of_rate(&mut fields),
        Kind::Stabilize | Kind::StabilizeLegacy => Expected::of_stabilize(&mut fields),
        _ => Expected::of_metric(&mut fields),
    }?;
    fields.record_ignored();

    Ok(Evaluated {
        row: name.to_owned(),
        kind: row["kind"].as_str().unwrap_or_default().to_owned(),
        differences: expected.differences(&result),
        ignored,
    })
}
