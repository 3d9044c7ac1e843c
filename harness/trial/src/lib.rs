//! The interface between the experiment runner and the system under test: Tally's own platform, a user's service, a workload on a
//! cluster, or a simulation.
//!
//! A [`System`] plays a [`Trial`] and returns the result as [`TrialResult`]. Meanwhile it reports progress to the [`Stage`], which may
//! end the trial early.

mod error;
mod stage;
mod system;

pub use error::TrialError;
pub use stage::Stage;
pub use system::{Ended, LaneReport, Memory, System, Trial, TrialResult, tag_of};
