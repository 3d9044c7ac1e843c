//! What a cluster needs wherever it runs: readiness probes, setup steps and roles.
//!
//! A target describes each node as a [`Member`], and acts on it through [`Nodes`].

mod action;
mod member;
mod nodes;
mod parallel;
mod roles;
mod startup;
mod step;

pub use member::{Member, PROBE_TIMEOUT};
pub use nodes::{CommandOutput, Nodes};
pub use parallel::in_parallel;
pub use roles::{Observer, Roles};
pub use startup::{Startup, error_with_log};
