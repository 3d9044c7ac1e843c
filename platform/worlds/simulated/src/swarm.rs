//! Many small worlds, each with another mix of everything that can go wrong (swarm testing: Groce et al., ISSTA 2012; the ranges
//! are those of TigerBeetle's VOPR).
//!
//! All messages are checked against the invariants.

mod case;
mod draw;
mod fault;
mod progress;
mod run;
mod scenario;
mod shrink;

pub use case::SwarmCase;
pub use fault::{Clock, Fault, FaultKind};
pub use run::{Report, run};
pub use shrink::shrink;
