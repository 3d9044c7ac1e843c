//! Starts the user's programs, kills and pauses them with proof, starts them again, and leaves no process behind.
//!
//! Each instance has a keeper, a process of the same binary (`tally serve keeper`). It is the parent of everything that the program starts,
//! also of processes that lose their own parent. It ends all of them when it is told to, and also when Tally is gone, even by `kill -9`.

mod command;
mod crash;
mod fault;
mod keeper;
mod leftover;
mod message;
mod port;
mod program;
mod programs;
mod tree;

pub use command::{CommandFault, Commands};
pub use crash::Crash;
pub use fault::ProgramFault;
pub use keeper::{GRACE, LOG_BYTES, is_keeper, last_lines, outlasted_undo, serve};
pub use leftover::leftovers;
pub use port::reserve_port;
pub use program::{Program, StartError};
pub use programs::{Left, NotReady, Phase, Programs, State};
