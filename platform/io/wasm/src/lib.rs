//! Runs users' functions: WASI preview 1 commands in a deterministic sandbox.
//!
//! The outcome of a call depends only on the module, the function's name and the arguments, so that replicas can vote on
//! it. Every limit is counted, never timed, and a guest reaches nothing of the host.

mod limits;
mod memory;
mod module;
mod program;
#[cfg(test)]
mod tests;
mod wasi;

pub use module::{ECHO_MODULE, read_module, version_of};
pub use program::{BadModule, HostOutOfMemory, Program};
