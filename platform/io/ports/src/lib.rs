//! The interfaces to queues, metadata store, cluster, transport and clock, with a conformance suite that every
//! implementation passes.
//!
//! Each trait states the weakest guarantee that the platform needs. Each world, such as local processes or Kubernetes,
//! chooses one implementation. The values that the traits exchange are in `tally-model`, whose terms apply.
//!
//! # Terms
//!
//! - A *port* is one of these traits, through which the platform's logic reaches the outside.
//! - A *lease* is the time for which a received message is hidden from other receivers.
//! - A *receipt* is the handle with which a received message is deleted or its lease extended. It is *stale* once the
//!   message has been deleted or received again.
//! - A message that was received too often without a delete moves to the *dead-letter queue*.
//! - A *watch* reports the changes of the keys with a prefix. It may skip values of a key, but never the newest.
//!
//! # Example
//!
//! A request is stored in the queue `inbound` with `Queue::send`. For the scheduler, `Queue::receive` returns it as a
//! `Delivery` with a receipt. `Queue::extend` renews the lease while the scheduler works, and `Queue::delete` removes
//! the message once the answer is queued. If the scheduler dies first, the lease ends and the next one receives the
//! request. `conformance::queue::an_expired_lease_redelivers` demands that of every implementation.

mod clock;
mod cluster;
mod coalescer;
pub mod conformance;
mod joint;
mod metadata;
mod queue;
mod source;
mod transport;

pub use clock::Clock;
pub use cluster::Cluster;
pub use coalescer::{Coalescer, Pacing};
pub use joint::{AtomicPutSend, JointPut};
pub use metadata::{MetadataStore, Watch};
pub use queue::Queue;
pub use source::{BoxSource, Source};
pub use transport::{Envelope, Transport};

/// An error of a port. Callers only need to know whether a retry can help.
pub trait Failure: std::error::Error + Send + Sync + 'static {
    /// True for time-outs, lost connections, throttling.
    fn is_transient(&self) -> bool;
}
