//! Starts the user's programs, kills and pauses them with proof, starts them again, and leaves no process behind.
//!
//! `tally-host` builds its target of programs on this crate, which also runs the faults that consist of the user's own
//! commands. The terms of `tally-core` apply, and those of `tally-disk` for power losses.
//!
//! # Terms
//!
//! - An *instance* is one running copy of a program. It keeps its index through all its restarts.
//! - A *supervisor* is a process of the same binary (`tally serve keeper`) that runs one instance or one command. It is
//!   the parent of everything that the program starts, also of processes that lose their own parent. It stops all of
//!   them on request, and also when Tally is gone, even by `kill -9`.
//! - An *instruction* is a message from Tally to the supervisor of an instance, and an *event* is one in return.
//! - A *view* is what Tally knows of an instance from its events, such as how often it has been killed.
//! - A *driver* is a program of the user's that carries out Tally's operations on the system under test. Its
//!   *host* is the process that runs it, and restarts it when it exits.
//!
//! # Example
//!
//! A server is killed, and stays down for two seconds.
//!
//! 1. `Programs::start` starts a supervisor for the server's `Program`, and `Programs::until_ready` waits for it.
//! 2. A `ProgramFault` with `Action::Kill` picks the instance and sends it `Instruction::Kill(2000)`.
//! 3. The supervisor kills all processes of the instance and reports `Event::Killed`. That raises `kills` in the
//!    `View`, which the fault waits for before it confirms its effect.
//! 4. Two seconds later the supervisor starts the server again by itself, and reports `Event::Started`. The fault
//!    confirms the recovery once the server is ready.
//! 5. `Programs::stop` ends every instance, and names any process that it could not end.

mod access;
mod command;
mod crash;
mod driver;
mod fault;
mod listening;
mod log_guard;
mod message;
mod outage;
mod port;
mod program;
mod programs;
mod restart;
mod sandbox;
mod sites;
mod supervisor;

pub use access::GuardedAccess;
pub use command::{CommandFault, Commands};
pub use crash::Crash;
pub use driver::{DRIVER_COMMAND, DRIVER_EXITED, DriverExits};
pub use fault::{Action, ProgramFault};
pub use listening::loopback_listeners;
pub use log_guard::LogGuard;
pub use outage::PowerPlan;
pub use port::reserve_port;
pub use program::{Program, StartError};
pub use programs::{Left, NotReady, Phase, Phases, Programs, State};
pub use restart::{Restart, Restarts};
pub use sandbox::{Sandbox, User};
pub use sites::read_sites;
pub use supervisor::interference::record as record_interference;
pub use supervisor::{Exited, GRACE, OnceError, end_leftovers, last_lines, leftovers, run_once, serve};
