//! Metadata in etcd: transactions, leases, and watches that resume by themselves.
//!
//! `Etcd` is `tally_ports::MetadataStore`: a version is a modification revision, so no key has the same one twice. Keys that
//! were created concurrently may share one. Reads are linearizable, which is etcd's default.
//!
//! # Terms
//!
//! The terms of `tally-ports` apply, but revision, lease and member have etcd's meaning here.
//!
//! - A *revision* is etcd's counter of changes. A key's modification revision is that of its last write.
//! - A *lease* keeps keys alive for as long as it is renewed.
//! - A *member* is one server of etcd.
//! - The *term* of an elected process is the revision of the key that it holds. It grows with each new holder.
//!
//! # Example
//!
//! After `Etcd::connect`, the gateway stores an answer by `MetadataStore::put` with `Precondition::Absent`. That
//! becomes a transaction which requires the modification revision 0, that of a missing key. Concurrent small writes of
//! this kind share one (`group_commit.rs`). The result is `Put::Written` with the new revision. A second answer for the
//! same key gets `Put::Refused` with the first.

mod api;
mod config;
mod election;
mod error;
mod etcd;
mod group_commit;
mod large_writes;
mod lease;
mod maintenance;
mod members;
mod range;
mod reclaim;
mod space;
mod store;
mod watch;

pub use config::EtcdConfig;
pub use election::Leadership;
pub use error::Error;
pub use etcd::Etcd;
pub use lease::Lease;
pub use watch::EtcdWatch;
