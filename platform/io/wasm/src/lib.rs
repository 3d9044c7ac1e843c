//! Runs users' functions: WASI preview 1 commands in a deterministic sandbox.
//!
//! The outcome of a call depends only on the module with its variables, the function's name, and the arguments or the HTTP
//! request, so that replicas can vote on it. A guest reaches nothing of the host. Every limit is counted, except that on CPU
//! time, whose outcome nobody votes on.

mod binary;
mod bundle;
mod cgi;
mod engine;
mod files;
mod image;
mod interpreter;
mod limits;
mod memory;
mod metering;
mod module;
mod program;
mod source;
mod start_section;
#[cfg(test)]
mod tests;
mod variables;
mod wasi;

pub use bundle::BundleError;
pub use engine::BadModule;
pub use image::image_bytes;
pub use interpreter::MissingInterpreter;
pub use module::{ECHO_MODULE, version_of};
pub use program::{Completion, HostOutOfMemory, LoadFailure, Program};
pub use source::{Deployment, ReadError, names_handler, read_function};
pub use variables::{Salt, embed_variables, salt_of};
