//! Scaling policies as pure functions of the same observations.
//!
//! A policy sees one [`Signal`] per layer and answers with a [`Decision`]: how many sets are wanted in total, sets that
//! are still starting included. It keeps its own memory and reads no clock, so that every policy can be shown the same
//! signals (see [`Panel`]) and a recorded run can be decided again.

mod contention;
mod demand;
pub mod filter;
pub mod hpa;
mod layer_forecast;
mod observed;
mod panel;
mod peak;
mod policy;
mod reserve;
mod rules;
mod saturation;
mod scale_down;
pub mod service;
mod shortfall;
mod signal;
pub mod station;
mod surge;

pub use layer_forecast::LayerForecast;
pub use panel::{Panel, Verdict};
pub use policy::*;
pub use rules::Rules;
pub use signal::{Interval, Reading, Signal};
