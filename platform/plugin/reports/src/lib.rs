//! What reports say about Tally's own platform: its layers, scaling and certificates, its evaluation, and its scaling
//! policies.
//!
//! `Platform` adds sections to the reports of `tally-reports`, from what `tally-platform-history` has recorded. An
//! `Evaluation` and a `PolicyComparison` are reports of their own, for which `tally-platform-commands` runs the trials.
//!
//! # Terms
//!
//! The terms of `tally-reports`, `tally-model`, `tally-scaling` and `tally-platform-history` apply.
//!
//! - The *evaluation* is the report that compares the platform with Kubernetes. Each of its *topics*, such as bursts or
//!   recovery, is one comparison of several arms.
//! - The *venue* is where a topic runs: in the simulation, as local processes, or on a cluster.
//! - A *model* of an autoscaler is Tally's implementation of the algorithm that a live one runs.
//! - A *case* is one simulated experiment in a comparison of scaling policies. Each policy on it is an arm.
//! - The *control* is the first window of a trial in a comparison of recovery. It has no fault, and each later window
//!   has one.
//!
//! # Example
//!
//! A live autoscaler scaled a layer during a trial. `Platform::complete_trial` reads the trial's `hpa.jsonl`, lets
//! `compare_with_model` recompute each reconcile, and stores a `LiveAutoscaler` in the trial's results. When a report
//! on that trial reaches `Slot::BeforeFaults`, `Platform::trial` writes the section "the live HPA and its model" into
//! the `Document`, which `tally-reports` renders.

mod arms;
mod calibration;
mod correctness;
mod evaluation;
mod figures;
mod layers;
mod live_hpa;
mod metrics;
mod policies;
mod reaction;
mod recovery;
mod sections;
mod settings;
mod simulation_error;

pub use calibration::{Calibration, CalibrationError};
pub use evaluation::{
    Evaluation, EvaluationSection, FurtherWait, OtherBaseline, Venue, evaluation_html, evaluation_markdown,
    evaluation_summary,
};
pub use figures::evaluation_metrics;
pub use figures::lost_node::LOST_NODE_METRICS;
pub use live_hpa::{Agreement, LiveAutoscaler, LiveReconcile, compare_with_model, hpa_text};
pub use policies::{
    Curves, PolicyArm, PolicyCase, PolicyComparison, PolicyRun, policies_html, policies_text,
};
pub use reaction::{Part, Reached, Reaction};
pub use recovery::{Recovery, UnreadableRun};
pub use sections::Platform;
pub use settings::scaler_name;
pub use simulation_error::{Prediction, SimulationError};
