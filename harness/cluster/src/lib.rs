//! What a cluster needs wherever it runs: readiness probes, setup steps and roles. A target describes each node as a
//! [`Member`], and lets this crate act on it through [`Nodes`].
//!
//! # Terms
//!
//! The terms of `tally-core` apply.
//!
//! - A *group* is the nodes that the experiment describes together, under one name.
//! - An *action* is a call (a request, a command, or a test for a label) and an optional condition on its reply, which
//!   the experiment writes under the key `that`.
//! - A *probe* is an action that asks a node something, such as whether it is ready.
//! - A *role* is a position such as leader or primary. A node *claims* a role when the role's probe succeeds on it.
//!
//! # Example
//!
//! Three nodes of etcd have a probe for the role `leader`, and a fault is aimed at that role. The target calls
//! `Member::bind` for each node, and gives the results to `Roles::new`. Once the nodes are ready, `Startup::set_up`
//! runs their setup steps, and `Startup::await_roles` waits until there is a leader. During the trial, `Roles::observe`
//! keeps probing, for the record and for clients that follow a role. When the fault fires, `Roles`, as the target's
//! `RoleSource`, says who leads at that moment.

mod action;
mod member;
mod nodes;
mod parallel;
mod roles;
mod startup;
mod step;

pub use member::{Member, PROBE_TIMEOUT};
pub use nodes::{CommandOutput, ExecError, Nodes};
pub use parallel::in_parallel;
pub use roles::{Observer, Roles};
pub use startup::{Startup, error_with_log};
