//! A message in a queue.

use tally_model::Instant;

use crate::policy::QueueId;

/// The number of a message, higher for each new one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct MessageId(pub u64);

/// Where a message is and how often it was received: all that must be persisted about it beside its body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Placement {
    /// The queue it is in now.
    pub queue: QueueId,
    /// Receives in this queue so far.
    pub received: u32,
}

/// A message that is not deleted.
#[derive(Clone, Debug)]
pub(crate) struct Message {
    pub(crate) body: Body,
    pub(crate) placement: Placement,
    /// Serial number of its newest receipt, if it was received since it was sent or loaded.
    pub(crate) receipt_serial: Option<u64>,
    pub(crate) state: State,
}

/// The text of a message, or only its length if it is stored elsewhere.
#[derive(Clone, Debug)]
pub(crate) enum Body {
    InMemory(String),
    External(usize),
}

impl Body {
    pub(crate) const fn len(&self) -> usize {
        match self {
            Self::InMemory(body) => body.len(),
            Self::External(bytes) => *bytes,
        }
    }

    /// Bytes of the body that are held in memory.
    pub(crate) const fn resident_bytes(&self) -> usize {
        match self {
            Self::InMemory(body) => body.len(),
            Self::External(_) => 0,
        }
    }
}

/// Whether a message can be received.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum State {
    /// Receivable, at this position in the queue.
    Visible(u64),
    /// Received, and invisible until this time.
    Leased(Instant),
    /// Sent with a delay, and invisible until this time.
    Delayed(Instant),
}
