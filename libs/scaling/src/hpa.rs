//! The HorizontalPodAutoscaler of Kubernetes (autoscaling/v2) as pure functions over plain values.
//!
//! One reconcile reads from top to bottom: [`PodState`] sorts pods into counted, unready, missing and ignored; [`Metric`]
//! turns one metric into a [`Proposal`]; [`propose`] takes the largest of several; [`stabilize`] applies the
//! stabilization windows; [`rate`] limits the step; [`reconcile`] runs these steps and sets the
//! [`Conditions`]. `now` is an argument, [`State`] is everything that is remembered.
//!
//! Quantities are `i64` thousandths of a unit (milli-units), as in Kubernetes; ratios are `f64` exactly where Kubernetes
//! has them, in the same order of operations, because a rewritten formula rounds differently at the boundaries. Where Go
//! would wrap around or leave a conversion to the CPU, this saturates.
//!
//! Written from a description of the controller, not from its code; checked against rows of its test tables
//! (`tests/hpa_cases.json`, see the notice beside them).

mod behavior;
pub mod cases;
mod compat;
mod condition;
mod cpu;
mod history;
mod metric;
mod object;
mod pods;
mod policy;
mod proposal;
pub mod rate;
mod reconcile;
pub mod replay;
mod spec;
pub mod stabilize;

pub use behavior::{Behavior, Change, ScalingPolicy, ScalingRules, Select};
pub use compat::Compat;
pub use condition::{Condition, ConditionType, Conditions, Reason};
pub use history::{Event, History, Recommendation};
pub use metric::{Metric, MetricError, PodReading, PodTarget, Proposal, TotalTarget};
pub use object::{AverageObject, ExternalObject, ObjectError, current_averages, parse_milli};
pub use pods::{PodSample, PodState};
pub use policy::HpaPolicy;
pub use proposal::{Proposals, propose};
pub use reconcile::{Outcome, State, reconcile, record_scale_write};
pub use spec::{Calculation, Scale, Selector, Spec, Tolerance};
