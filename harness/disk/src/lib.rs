//! A disk that fails on purpose: a FUSE file system, mounted over the directory in which a program keeps its data.
//!
//! It sits below the system calls, so the program may be written in any language and linked statically. The program's
//! supervisor, in `tally-programs`, mounts it. Names are kept in memory (`tree`). The bytes of each file are kept in
//! the covered directory (`content`), with what it takes to undo everything since the last `fsync`. The few syncs that
//! FUSE hides are seen with seccomp (`watch`), and `differential` compares it all with ext4 and XFS.
//!
//! # Terms
//!
//! - A *power loss* kills the program and rolls its disk back to a *crash state*: what a real disk could hold
//!   afterwards.
//! - A change is *durable* once no power loss can undo it.
//! - A *transaction* is a batch of metadata changes that become durable together, as in the journal of ext4.
//! - A *trigger* names the call at which the power is to fail, such as the third sync of a log file. It *strikes* when
//!   that call arrives.
//! - A *site* is a place at which a crash or an error can be aimed: one type of call, on one family of files, in one
//!   phase of the program's life. The syncs of `./wal/#.log` during the load are a site.
//! - A *backing file* is the file on the real disk that holds the current bytes of one of the program's files.
//! - *Interference* is what a program met on this disk and would not have met on a real one, such as a setuid file that
//!   grants no privileges.
//!
//! # Example
//!
//! A program appends records to a log and syncs after each. The power is to fail at the second sync, and may tear what
//! is not synced (`DataState::Torn`).
//!
//! 1. `Disk::mount` covers the data directory, `Disk::prepare_for` starts the `Journal` of unsynced changes, and
//!    `Disk::spawn` starts the program. `Disk::arm` sets the `Trigger`.
//! 2. Each call passes from the kernel through `Calls` to the `Volume`, which applies it to the `Tree`. The first sync
//!    makes the first record durable.
//! 3. The trigger strikes at the second sync, which hangs. The caller kills the program and sets `Power::Off`, so that
//!    the program can exit.
//! 4. `Disk::lose_power` runs `crash`. That undoes any directory operations that are to be lost (`names`), rolls the
//!    log back to the first record, and redoes a seeded part of the second (`redo`).
//! 5. The returned `Loss` says what each file lost, and whether ext4 is known to leave such a state. The program can
//!    now be started again on what is left.

mod cache;
mod calls;
mod content;
mod crash;
mod dead;
mod dice;
#[cfg(test)]
mod differential;
mod export;
mod ext4;
mod fault;
mod filter;
mod import;
mod interference;
mod journal;
mod mount;
mod names;
mod outside;
mod pattern;
mod ranges;
mod redo;
mod reorder;
mod scope;
mod sites;
#[cfg(test)]
#[path = "../../../tests/support/skip.rs"]
mod skip;
mod sparse;
mod sync_errors;
mod temporary;
mod trace;
mod tree;
mod trigger;
mod volume;
mod watch;
mod xattr;

pub use crash::{Damage, Loss};
pub use dead::clear_dead_mounts;
pub use ext4::OnExt4;
pub use fault::{DiskFault, Power};
pub use interference::Interference;
pub use mount::{Disk, NEEDS, detach, probe, probe_filter};
pub use sites::{MAX_SITES, Site, SiteStats, SiteTable};
