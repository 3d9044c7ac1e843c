//! Pure models of external services: queues with leases, a store with versions and watches, a cluster of pods, and network
//! links.
//!
//! They behave as `tally-ports` specifies, with `now` as an argument. `tally-embedded` adds a disk, the simulator adds
//! virtual time, and one conformance suite compares both with real services.
//!
//! The terms of `tally-model` and `tally-ports` apply.
//!
//! # Example
//!
//! `Queues::new` makes the platform's queues, here with `Settings` of a 30 s lease and two receives. After
//! `Queues::send`, `Queues::receive` at 0 s returns a `Delivery`, and at 10 s nothing. At 30 s the lease is over, so it
//! returns the message again, with a new receipt. `Queues::delete` now counts the first receipt as stale, and deletes
//! nothing. If the second lease ends too, the message moves to `QueueName::Dead`. Nothing waits: `Queues::deadline`
//! tells the caller when a lease next ends.

mod cluster;
mod event_queue;
mod fence;
mod link;
mod message;
mod network_fault;
mod policy;
mod precondition;
mod queue_state;
mod queues;
mod receipt;
mod settings;
mod store;

pub use cluster::{Cluster, PodIndex};
pub use event_queue::EventQueue;
pub use fence::{Fence, Term};
pub use link::{Link, LinkConditions, PER_MILLION, Transit};
pub use message::{MessageId, Placement};
pub use network_fault::{Count, Flow, NetworkFailure, NodeNetworkFault, NodeNetworkFaults};
pub use policy::{Policy, QueueId, Redrive};
pub use precondition::{holds, may_delete};
pub use queue_state::MessageCounts;
pub use queues::Queues;
pub use settings::Settings;
pub use store::{Store, WatchId};
