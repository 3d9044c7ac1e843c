//! A disk that fails on purpose: a FUSE file system, mounted over the empty directory in which a program will keep its data.
//!
//! It sits below the system calls, so the program may be written in any language and linked statically. Names are kept in memory (`tree`).
//! The bytes of each file are kept in the covered directory (`content`), with what it takes to undo everything since the last `fsync`.

mod calls;
mod content;
mod export;
mod fault;
mod mount;
mod tree;
mod volume;

pub use fault::{DiskFault, Power};
pub use mount::{Disk, NEEDS, detach, probe};
pub use tree::Loss;
