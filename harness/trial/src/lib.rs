//! The trial loop, which is the same for every target.
//!
//! A [`Target`] starts or finds a [`Deployment`], which provides a [`Load`]. The loop starts the agents, sets the clock to zero, runs
//! load, faults and sampling side by side, drains, writes the fault log and cleans up. All of them share one [`Trial`].

mod error;
mod figures;
mod host;
mod lanes;
mod result;
mod run;
mod target;
mod trial;
mod writer;

pub use error::TrialError;
pub use figures::{Figures, LastSecond, Series};
pub use lanes::{Lane, run_lanes};
pub use result::{Crash, Ended, Memory, TrialResult, TunnelDelay};
pub use run::System;
pub use tally_agents::AgentHosts;
pub use tally_agents::{LaneReport, TrialStart};
pub use target::{Deployment, Load, Target};
pub use trial::{Foreground, Runner, Trial, tag_of};
pub use writer::SharedWriter;
