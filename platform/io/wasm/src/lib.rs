//! Runs users' functions: WASI preview 1 commands in a deterministic sandbox.
//!
//! The outcome of a call depends only on the module with its variables, the function's name, and the arguments or the HTTP
//! request, so that replicas can vote on it. A guest reaches nothing of the host. Every limit is counted, except that on CPU
//! time, whose outcome nobody votes on.
//!
//! # Terms
//!
//! The terms of `tally-model` apply.
//!
//! - A *module* is a function as WebAssembly bytes. Their hash is the function's *version*.
//! - The *guest* is the running module, and the *host* is the process that runs it.
//! - *Fuel* is the engine's deterministic measure of a guest's work.
//! - A *handler* is a function in JavaScript or Python.
//! - An *image* is what every call of a handler starts from: its files, and its interpreter's memory after loading it.
//!
//! # Example
//!
//! A user deploys `handler.py`. `read_function` loads it once in the Python interpreter, and returns that interpreter's
//! module with the image. `version_of` gives the version. Each member passes the module to `Program::compile`. For
//! every `Call`, `Program::call` makes a new instance from the image, and runs the guest until it ends or reaches
//! a limit. The `Completion` has the outcome, read from the guest's standard output, and the log, from its standard
//! error.

mod binary;
mod bundle;
mod cgi;
mod code_cache;
mod compiled;
mod engine;
mod files;
mod fuel;
mod image;
mod instance;
mod interpreter;
mod limits;
mod load_seed;
mod memory;
mod module;
mod program;
mod source;
mod split;
#[cfg(test)]
mod tests;
mod variables;
mod wasi;

pub use bundle::BundleError;
pub use compiled::BadModule;
pub use engine::{NoEngine, engine_name, unkept_code_bytes};
pub use image::is_handler;
pub use interpreter::MissingInterpreter;
pub use module::{ECHO_MODULE, version_of};
pub use program::{Completion, HostOutOfMemory, LoadFailure, Program};
pub use source::{Deployment, ReadError, compile_interpreters, names_handler, read_function};
pub use variables::{Salt, embed_variables, salt_of};
