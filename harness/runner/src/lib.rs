//! Runs experiments: launches the target of each trial, judges its history, and writes the report.
//!
//! `run/` runs one experiment, and `comparison/` the same one on several arms.

pub mod capacity;
pub mod comparison;
pub mod hpa_settings;
pub mod metrics;
mod registry;
pub mod run;

pub use registry::{Registry, registry};
