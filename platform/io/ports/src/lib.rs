//! The interfaces to queues, metadata store, cluster, transport and clock, with a conformance suite that every
//! implementation passes.
//!
//! These traits are called ports. Each states the weakest guarantee that the platform needs. Each environment, such as
//! local processes or Kubernetes, chooses one implementation.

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
