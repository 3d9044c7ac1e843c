//! Parses one row: the calculation to run, and the result that Kubernetes gives for it.

use super::compare::{Evaluation, Expected};
use super::fields::Fields;
use super::history_rows::{
    parse_legacy_rate_row, parse_legacy_stabilize_row, parse_rate_row, parse_stabilize_row,
};
use super::metric_rows::{self, parse_metric_row};
use super::reconcile_rows::parse_reconcile_row;
use crate::hpa::Compat;

/// A row that could be read.
pub(super) struct Row {
    pub(super) name: String,
    pub(super) kind: String,
    pub(super) evaluate: Evaluation,
    pub(super) expected: Expected,
}

/// The calculation that a row tests. The legacy kinds are the rules for an autoscaler without a `behavior` field.
#[derive(Clone, Copy)]
enum Kind {
    Metric(metric_rows::MetricKind),
    Reconcile,
    Rate,
    RateLegacy,
    Stabilize,
    StabilizeLegacy,
}

impl Row {
    /// Reads a row; problems are reported through `fields`.
    pub(super) fn read(fields: &Fields<'_>) -> Option<Self> {
        let mut kinds: Vec<(&str, Kind)> = metric_rows::KINDS
            .iter()
            .map(|&(name, kind)| (name, Kind::Metric(kind)))
            .collect();
        kinds.extend([
            ("reconcile", Kind::Reconcile),
            ("rate", Kind::Rate),
            ("rate_legacy", Kind::RateLegacy),
            ("stabilize", Kind::Stabilize),
            ("stabilize_legacy", Kind::StabilizeLegacy),
        ]);
        let compat = parse_compat(fields);
        let kind = fields.choice("kind", &kinds)?;
        let evaluate = match kind {
            Kind::Metric(kind) => parse_metric_row(fields, kind, compat),
            Kind::Reconcile => parse_reconcile_row(fields, compat),
            Kind::Rate => parse_rate_row(fields, compat),
            Kind::RateLegacy => parse_legacy_rate_row(fields),
            Kind::Stabilize => parse_stabilize_row(fields, compat),
            Kind::StabilizeLegacy => parse_legacy_stabilize_row(fields),
        };
        let expected = match kind {
            Kind::Metric(_) => Expected::of_metric(fields),
            Kind::Reconcile => Expected::of_reconcile(fields),
            Kind::Rate | Kind::RateLegacy => Expected::of_rate(fields),
            Kind::Stabilize | Kind::StabilizeLegacy => Expected::of_stabilize(fields),
        };
        Some(Self {
            name: fields.row.clone(),
            kind: fields.optional_text("kind").unwrap_or_default().to_owned(),
            evaluate,
            expected,
        })
    }
}

fn parse_compat(fields: &Fields<'_>) -> Compat {
    let Some(text) = fields.optional_text("compat") else {
        return Compat::default();
    };
    Compat::parse(text).unwrap_or_else(|| {
        fields.report_problem("compat", format!("is {text:?}: known are {}", Compat::NAMES));
        Compat::default()
    })
}
