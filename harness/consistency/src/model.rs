//! The models, each with what the service promises.

use std::fmt;

use serde::{Deserialize, Serialize};

/// What a history is checked against.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "name", rename_all = "lowercase")]
pub enum Model {
    /// Each key is a linearizable register.
    Register,
    /// Each key is a set that only grows.
    Set {
        /// Every read, not just the final one, contains what was acknowledged before it began.
        read_your_writes: bool,
    },
    /// Each key is a queue.
    Queue {
        /// How often an element is delivered.
        delivery: Delivery,
        /// Elements are delivered in the order in which they were enqueued.
        fifo: bool,
        /// An element stays until its consumer acknowledges it, so a dequeue without a response cannot explain a loss.
        redelivers: bool,
    },
    /// Each key is a lock.
    Lock {
        /// Nanoseconds after which the service may revoke a lock, counted from its holder's first request.
        lease: Option<u64>,
    },
    /// Transactions read lists and append to them.
    Append {
        /// The promised isolation level.
        isolation: Isolation,
    },
}

/// How often a queue delivers an element.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Delivery {
    /// Nothing is lost.
    AtLeastOnce,
    /// Nothing is duplicated.
    AtMostOnce,
    /// Both.
    ExactlyOnce,
}

/// An isolation level. Each forbids what the ones before it forbid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Isolation {
    /// No G0, G1a, G1b or G1c.
    ReadCommitted,
    /// No G-single, G-nonadjacent or lost update.
    SnapshotIsolation,
    /// No G2-item.
    Serializable,
    /// No cycle that includes real-time order.
    StrictSerializable,
}

impl Model {
    /// Its name in experiment files.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Register => "register",
            Self::Set { .. } => "set",
            Self::Queue { .. } => "queue",
            Self::Lock { .. } => "lock",
            Self::Append { .. } => "append",
        }
    }
}

/// The name and the promise: `queue (exactly once, FIFO)`.
impl fmt::Display for Model {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let promise = match *self {
            Self::Register => "linearizable",
            Self::Set {
                read_your_writes: true,
            } => "read your writes",
            Self::Set { .. } => "eventually consistent",
            Self::Queue { delivery, .. } => match delivery {
                Delivery::AtLeastOnce => "at least once",
                Delivery::AtMostOnce => "at most once",
                Delivery::ExactlyOnce => "exactly once",
            },
            Self::Lock { .. } => "mutual exclusion",
            Self::Append { isolation } => match isolation {
                Isolation::ReadCommitted => "read committed",
                Isolation::SnapshotIsolation => "snapshot isolation",
                Isolation::Serializable => "serializable",
                Isolation::StrictSerializable => "strict serializable",
            },
        };
        let order = if matches!(self, Self::Queue { fifo: true, .. }) {
            ", FIFO"
        } else {
            ""
        };
        write!(f, "{} ({promise}{order})", self.name())
    }
}
