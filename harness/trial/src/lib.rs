//! The interface between the experiment runner and the system under test: Tally's own platform, a user's service, a workload on a
//! cluster, or a simulation.
//!
//! A [`System`] plays a [`Trial`] and returns the result as [`Played`]. Meanwhile it reports progress to the [`Stage`], which may
//! end the trial early.

mod problem;
mod stage;
mod system;

pub use problem::Problem;
pub use stage::Stage;
pub use system::{Ended, LaneReport, Memory, Played, System, Trial, tag_of};
