//! Pure models of external services: queues with leases, a store with versions and watches, a cluster of pods, and network
//! links.
//!
//! They behave as `tally-ports` specifies, with `now` as an argument. `tally-embedded` adds a disk, the simulator adds
//! virtual time, and one conformance suite compares both with real services.

mod agenda;
mod cluster;
mod harm;
mod lane;
mod link;
mod message;
mod policy;
mod precondition;
mod queues;
mod receipt;
mod settings;
mod store;

pub use agenda::Agenda;
pub use cluster::{Cluster, PodIndex};
pub use harm::{Count, Flow, Harm, Harms, NetworkFailure};
pub use lane::Census;
pub use link::{Link, LinkConditions, PER_MILLION, Transit};
pub use message::{MessageId, Placement};
pub use policy::{Policy, QueueId, Redrive};
pub use precondition::{holds, may_delete};
pub use queues::Queues;
pub use settings::Settings;
pub use store::{Store, WatchId};
