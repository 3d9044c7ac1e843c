//! Roles as processes: connects their state machines with the driver, queues, store and network. The state machines are
//! those of `tally-roles`, and the driver is `tally-runtime`.
//!
//! A world chooses the services ([`World`]), where a process listens, and which roles share it. Everything else about
//! running a role is here, so that the local world (`tally-local`) and the cluster (`tally-pods`) run the same code.
//! [`RoleContext`] is what every role needs.
//!
//! # Terms
//!
//! The terms of `tally-model`, `tally-roles`, `tally-ports` and `tally-wasm` apply.
//!
//! - A *call* is an invocation of a user's WebAssembly function.
//! - A module is *preloaded* if members compile it before its calls come. It is *staged* while it waits in the store
//!   for that, before it becomes its function's current version.
//! - A *hint* is what the scheduler tells another role, such as that a stream broke. If one is lost, the role finds out
//!   by itself, later.
//! - A *lie* is one kind of Byzantine misbehaviour, such as a wrong result or a forged signature.
//! - A *harm* is a fault that a member applies to its own messages. The gRPC API carries lies as harms.
//!
//! # Example
//!
//! A world builds a `RoleContext` with its ports, and calls `autoscaler::start`. That creates the state machine
//! `Autoscaler`, and an inbox for its events. `RoleContext::drive` runs the machine as a task, and passes each of its
//! commands to a closure. A command for a port, such as a write to the store, goes to the runner from
//! `RoleContext::port_runner`, which puts the result into the inbox as another event. If the task ends early,
//! `spawn_critical` shuts the process down, so that it is restarted.

pub mod admin;
pub mod autoscaler;
mod calls;
pub mod compiler;
mod context;
mod depths;
mod error;
mod fail_fast;
pub mod fleet;
pub mod gateway;
mod guests;
mod history;
mod id_secret;
mod large_answers;
mod lies;
mod modules;
pub mod node;
mod preload;
mod registry;
pub mod scheduler;
pub mod status;

pub use context::{
    Observer, RoleContext, World, cluster_bytes, until_terminated, until_terminated_or_failed,
};
pub use depths::LayerDepths;
pub use error::Error;
pub use fail_fast::{exit_on_panic, spawn_critical};
pub use history::History;
