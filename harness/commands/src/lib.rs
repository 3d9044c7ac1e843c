//! The commands of `tally`, each in one file with its flags. `cli.rs` lists them.
//!
//! A command reads its input, calls the crates below this one, prints through `Output` and returns an `Exit`, or a
//! `CommandError` that `main` prints. The platform adds its commands and flags as a `CommandPlugin`, so this crate does
//! not depend on it.
//!
//! # Terms
//!
//! The terms of `tally-core`, `tally-history`, `tally-config`, `tally-reports` and `tally-runner` apply. In a Compose
//! file, a *backing* service is a database, cache or broker, and *peers* are the nodes of one cluster.
//!
//! The modules of `tally hunt` share these:
//!
//! - A *case* is one variation of the experiment, with its own seed and a fixed schedule of faults.
//! - A *finding* is a checker's violation, or a service that exits or stays down.
//! - An *episode* is a group of faults that overlap or touch.
//! - In a hunt, a *stall* is a fault that freezes or isolates a node: a pause, a partition or a black hole.
//! - A *site* is one kind of disk call on one file at one moment of a program's life, such as `rename ./snapshot` under
//!   load. To *strike* a site is to trigger a crash or a disk error on that call.
//! - The *sweep* is the systematic part of the search, which aims faults at sites. An attempt *hits* if its fault
//!   fires in a run that can be checked, and *misses* otherwise.
//! - In a power loss, a *tear* lets only a part of the data reach the disk. *Lost names* are directory operations, such
//!   as renames, that are undone.
//! - A *failover* is a run that hits a cluster's leader and then its successor.
//!
//! # Example
//!
//! For `tally run orders.toml --set seed=7`, `main` has `parse` read the command line and refuse flags that would have
//! no effect. It makes the `Output` from the `Global` options, offers the command to the plug-in, and otherwise calls
//! `run::run`.
//!
//! There `load` parses the file with its override. If the file has mistakes, the result is `CommandError::Invalid`,
//! which exits with 2. If not, `run::run_all` hands the experiment to `tally-runner`, with `Services` as the launcher
//! that chooses its target, and prints the summary. With several files, the worst `Exit` becomes the exit code.

mod check;
mod cli;
mod compare;
mod completions;
pub mod doctor;
mod experiment_file;
mod explain;
mod export;
mod find_rate;
mod global;
mod habits;
mod hpa_cases;
pub mod hpa_replay;
mod hunt;
mod import;
mod init;
mod latest;
mod launcher;
mod leftovers;
mod load;
mod manual;
mod metrics;
mod overview;
pub mod overwrite;
mod pitfalls;
mod report;
pub mod run;
mod schema;
pub mod serve;
mod source;
mod summary;
pub mod unused_flags;
mod validate;
mod workload;

pub use cli::{CommandPlugin, definition, main, parse};
pub use global::Global;
pub use launcher::Services;
pub use leftovers::remove_leftovers;
pub use summary::Entry;
pub use validate::load;
pub use workload::restore;
