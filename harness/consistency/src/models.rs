//! One file for each model. A long algorithm has a folder beside it.

pub mod append;
pub mod bank;
pub mod counter;
pub mod lock;
pub mod queue;
pub mod register;
pub mod set;
