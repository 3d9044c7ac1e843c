//! Tally's own platform as a system under test: started for each trial on this host or on a cluster, loaded over HTTP,
//! and subjected to faults.
//!
//! [`Platform`] is the target of the trial loop. The load comes from this process or from [`agents`]; both report to
//! one recorder. `tally-local` and `tally-platform-cluster` run the platform, and the trait `World` hides which of them
//! does. [`simulate`] runs trials in virtual time.
//!
//! # Terms
//!
//! The terms of `tally-core`, `tally-trial`, `tally-config`, `tally-model` and `tally-platform-history` apply.
//!
//! - A *response* ends one HTTP request, and may only say that the platform has accepted it under an id. The *answer*
//!   is the result, which arrives under that id on the gateway's event stream.
//! - The *recorder* matches requests with their answers, and writes them to the record.
//! - A trial is *attached* if it uses the platform that `tally up` started, instead of starting one.
//! - A platform on a cluster is *disposable* if Tally installed it for trials, and nothing else has used it.
//!
//! # Example
//!
//! A trial on this host sends `(1+2)*4`, and kills a worker meanwhile.
//!
//! 1. `Platform::start` prepares the experiment's `Functions`, starts a `tally_local::Platform`, and lets
//!    `wait_until_ready` wait for the initial sets.
//! 2. `PlatformLoad` opens the event stream. Its `LoadDriver` sends the request when it is due.
//! 3. The 202 goes to `Recorder::record_sent`, and the answer to `Recorder::record_delivery`, in either order. If the
//!    stream misses the answer, a `Rereader` fetches it.
//! 4. The fault is built from `World::capabilities`. It chooses a `Victim`, and asks the supervisor to kill it.
//! 5. After the last request, the load waits for missing answers as long as `DrainDeadline` allows.
//! 6. `Impact` adds to the fault's record when clients first saw a symptom, when the platform detected the fault, and
//!    when it had recovered.

pub mod agents;
mod attached;
pub mod deploy;
mod drain_deadline;
mod driver;
mod fault;
mod functions;
pub mod gateway;
mod http_load;
mod lanes;
mod load;
mod location;
mod missed;
mod modules;
pub mod own_policy;
mod pending_work;
mod ready;
mod recorder;
mod rehearsal;
mod request_ids;
mod rereads;
mod running_time;
mod sampler;
pub mod simulate;
mod target;
mod world;

pub use attached::{attached, changes_for_shared_pool};
pub use drain_deadline::{DrainDeadline, DrainEnd};
pub use fault::{Action, Impact, MessageFault, Selection, Signal, Victim};
pub use functions::Functions;
pub use location::Location;
pub use modules::{FunctionError, Modules, check_function_files, register_variables};
pub use pending_work::PendingWork;
pub use ready::{ReadyError, wait_until_ready};
pub use rehearsal::{Rehearsed, rehearse};
pub use request_ids::Reservoir;
pub use target::Platform;
pub use world::{Local, World};
