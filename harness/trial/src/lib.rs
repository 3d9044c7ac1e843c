//! The loop that runs a trial in real time, which is the same for every target. The runner calls it, and each target
//! implements its three traits: a [`Target`] starts or finds a [`Deployment`], which provides a [`Load`]. All of them
//! share one [`Trial`].
//!
//! # Terms
//!
//! The terms of `tally-core` and `tally-agents` apply. `tally-load` defines *read-back* and *overtime*.
//!
//! - A *deployment* is the running system under test.
//! - *Time zero* is when the load begins. The trial's clock counts from it.
//! - A *lane* is one run of the load generator, on its own thread. A trial may have several at once.
//! - The *drain* follows the load, and waits for outstanding results.
//!
//! # Example
//!
//! An experiment loads Redis and kills it once. `System::run` does the following:
//!
//! ```text
//! Target::start, Deployment::wait_until_ready    Redis is started, and answers
//! Deployment::load, Load::prepare                agents, if any, are started between these two
//! Load::connect                                  chooses time zero; with agents, their group does
//! Load::send, run_faults, Deployment::sample     side by side; Load::after_fault follows the kill
//! Load::drain
//! Load::keep_trying                              sends more if the outage still lasts
//! Load::complete                                 then the fault log is written
//! Load::read_back, Load::tear_down
//! Deployment::stop                               also after an error or a panic
//! ```
//!
//! It returns `Ended`, which has the `TrialResult` and says whether the clean-up succeeded. The history is on disk by
//! then.

mod error;
mod figures;
mod host;
mod lanes;
mod plan;
mod result;
mod run;
mod target;
mod trial;
mod writer;

pub use error::TrialError;
pub use figures::{Figures, LastSecond, Series};
pub use lanes::{Lane, run_lanes};
pub use plan::plan_of;
pub use result::{Crash, Ended, Memory, TrialResult, TunnelDelay};
pub use run::System;
pub use tally_agents::AgentHosts;
pub use tally_agents::{LaneReport, TrialStart};
pub use target::{Deployment, Load, Target};
pub use trial::{Foreground, Runner, Trial, tag_of};
pub use writer::SharedWriter;
