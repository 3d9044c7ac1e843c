//! Plays plans in virtual time and records them like any other run; also plays swarms, which combine random platforms,
//! loads and faults.

mod arm;
mod facts;
mod fault;
mod record;
mod start;
mod swarm;
mod threads;
mod timeline;
mod trial;

pub use arm::{Played, Task};
pub use facts::Facts;
#[cfg(feature = "mutants")]
pub use swarm::plant;
pub use swarm::{Swarm, all_twins, swarm};
pub use threads::on_threads;
pub use trial::{Setup, play};
