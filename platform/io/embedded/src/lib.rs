//! Durable queues and metadata on disk: the default that needs no service.
//!
//! [`Embedded`] puts a disk under the models of `tally-substrate`: queues live in memory and are written through, values
//! are read from the file. One thread writes; it takes everything that waits into one transaction per commit (group
//! commit), so that a commit costs the same for one write and for hundreds. A commit goes to a write-ahead log;
//! checkpoints in the background move it into the tables of redb. [`Memory`] is the same without the file.

mod appender;
mod broker;
mod changes;
mod commit;
mod disk;
#[cfg(test)]
mod disk_fault_tests;
mod embedded;
mod error;
mod feed;
mod health;
mod limits;
mod log;
mod memory;
mod metadata;
mod open;
mod queue;
mod storage;
mod tables;
mod writer;

pub use disk::{Disk, DiskEvent, DiskFault};
pub use embedded::Embedded;
pub use error::Error;
pub use limits::{BODY_LIMIT, CACHE_BYTES, KEY_LIMIT, VALUE_LIMIT};
pub use memory::{Memory, MemoryWatch};
pub use metadata::EmbeddedWatch;
pub use tally_substrate::{MessageCounts, Policy, QueueId, Redrive, Settings};
