//! The kinds of rows.

use serde::Deserialize;

/// What a row evaluates: one metric, a whole reconcile, or one of its steps.
#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Kind {
    Resource,
    ResourceAvg,
    Container,
    ContainerAvg,
    Pods,
    ObjectValue,
    ObjectAvg,
    ExternalValue,
    ExternalAvg,
    Reconcile,
    Rate,
    RateLegacy,
    Stabilize,
    StabilizeLegacy,
}
