//! Metadata in etcd: transactions, leases, and watches that resume by themselves.
//!
//! `Etcd` is `tally_ports::MetadataStore`: a version is a modification revision, so it grows with every write of the store
//! and is never used twice. Reads are linearizable, which is etcd's default.

mod api;
mod config;
mod error;
mod etcd;
mod large_writes;
mod lease;
mod range;
mod reclaim;
mod store;
mod watch;

pub use config::EtcdConfig;
pub use error::Error;
pub use etcd::Etcd;
pub use lease::Lease;
pub use watch::EtcdWatch;
