//! Process supervision on Linux, for the user's programs and for the platform's local world.
//!
//! - [`Process`] reads a process from `/proc` and signals it.
//! - [`child`] starts this executable in another role and exchanges lines of JSON with it.
//! - [`ProcessTree`] makes this process the supervisor of commands that may fork and daemonise.
//! - [`Coprocess`] exchanges lines with a script of the user.
//! - [`Poller`] and [`poll_until`] wait for a change that no event announces, such as a process becoming ready.
//!
//! When to restart, and what the messages mean, is up to the caller.
//!
//! # Example
//!
//! To run a server that daemonises, a process calls `ProcessTree::supervise`, after which orphans become its children,
//! and spawns the command that `ProcessTree::command` prepares. `ProcessTree::signal` then reaches every descendant,
//! and `ProcessTree::reap` tells when none is left. If the supervisor itself is killed, `leftovers` finds its processes
//! by a mark in their environment.

pub mod child;
mod coprocess;
mod poll;
mod process;
#[cfg(test)]
#[path = "../../../tests/support/script.rs"]
mod script;
mod sockets;
mod tree;

pub use coprocess::{Coprocess, CoprocessError, Script, ScriptError};
pub use poll::{Poller, poll_until};
pub use process::{Process, Thread, describe_exit, has_name, own_resident_bytes, signal};
pub use rustix::process::Signal;
pub use sockets::tcp_sockets;
pub use tree::{CommandLine, ProcessTree, certain_leftovers, is_supervisor, kill_leftovers, leftovers};
