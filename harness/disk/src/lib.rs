//! A disk that fails on purpose: a FUSE file system, mounted over the directory in which a program keeps its data.
//!
//! It sits below the system calls, so the program may be written in any language and linked statically. Names are kept in memory (`tree`).
//! The bytes of each file are kept in the covered directory (`content`), with what it takes to undo everything since the last `fsync`.
//! A power loss (`crash`) undoes that, then redoes a seeded part (`redo`) and undoes directory operations (`names`).
//! The few syncs that FUSE hides are seen with seccomp (`watch`), and `differential` compares it all with ext4 and XFS.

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
