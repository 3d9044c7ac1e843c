//! Durable queues and metadata on disk: the default that needs no service.
//!
//! [`Embedded`] puts a disk under the models of `tally-substrate`: queues live in memory and are written through,
//! values are read from the file. [`Memory`] is the same without the file.
//!
//! # Terms
//!
//! The terms of `tally-ports` apply.
//!
//! - A *commit* is one transaction of the one thread that writes. It takes everything that waits (group commit), so
//!   that a commit costs the same for one write and for hundreds.
//! - The *log* is the write-ahead log, to which commits go. It has two *segments*, which take turns.
//! - A *salt* is a number that identifies the records of one such turn.
//! - A *checkpoint* moves a full segment's changes into the tables of redb, in the background, so that the segment can
//!   be reused.
//! - A message's body is *evicted* if it was dropped from memory and is only on disk.
//!
//! # Example
//!
//! After `Embedded::open`, a caller passes a message to `Queue::send`. The broker (`broker.rs`) makes it receivable at
//! once, and the writer (`writer.rs`) takes it into the next commit. `send` returns when that commit is synced to the
//! log. If the process is killed before a checkpoint, the next `Embedded::open` replays the log, and `Queue::receive`
//! delivers the message.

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
