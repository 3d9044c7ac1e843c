//! Plays experiments: starts a platform or a service, loads it, injects faults, records, checks and judges.
//!
//! `run/` plays one experiment, `simulate/` in virtual time, `comparison/` the same one on several arms,
//! `evaluation/` the comparisons of the platform with Kubernetes.

pub mod comparison;
mod embed;
pub mod evaluation;
pub mod hpa_settings;
pub mod live_hpa;
mod registry;
pub mod run;
pub mod simulate;

pub use embed::{Played, run_experiment};
pub use registry::{Registry, registry};
