//! Plays plans in virtual time and records them like any other run; also plays swarms, which combine random platforms,
//! loads and faults.

mod arm;
mod facts;
mod fault;
mod record;
mod start;
mod swarm;
mod system;
mod threads;
mod timeline;
mod trial;

pub(crate) use arm::{Played, Task};
pub(crate) use facts::Facts;
#[cfg(feature = "mutants")]
pub(crate) use swarm::plant;
pub(crate) use swarm::{Swarm, all_twins, swarm};
pub(crate) use system::Simulated;
pub(crate) use threads::on_threads;
pub(crate) use trial::{Setup, play};
