//! What reports say about Tally's own platform: its layers, scaling and certificates, its evaluation, and its scaling policies.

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
pub use recovery::Recovery;
pub use sections::Platform;
pub use settings::scaler_name;
pub use simulation_error::{Prediction, SimulationError};
