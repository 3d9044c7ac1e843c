//! What will be sent and when: fixed before the run, so that no response can change it.

use std::fmt::Debug;
use std::time::Duration;

use bytes::Bytes;

/// One request of the schedule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ScheduledRequest {
    /// The caller's number for it; echoed in [`crate::Sent`].
    pub n: u64,
    /// Nanoseconds since the start at which it is to be sent; in a closed loop the think time before it.
    pub due_ns: u64,
}

/// A schedule that can be asked for each of its requests, in any order and more than once, and always returns the same.
///
/// Requests are asked for shortly before they are due, on a thread beside the sending one: a schedule of millions need not be
/// serialised at once.
pub trait Source: Debug + Send + Sync {
    /// How many requests there are.
    fn len(&self) -> usize;

    /// Whether there is nothing to send.
    fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Whether the requests are known to be in the order of their due times, which spares a pass over all of them.
    fn is_sorted(&self) -> bool {
        false
    }

    /// Request `index`, from 0 and below [`Source::len`].
    fn scheduled(&self, index: usize) -> ScheduledRequest;

    /// Appends the bytes of request `index`.
    fn write(&self, index: usize, bytes: &mut Vec<u8>);

    /// Like [`Self::write`], but may return the body as an upload instead of appending it.
    fn write_sharing(&self, index: usize, bytes: &mut Vec<u8>) -> Vec<Bytes> {
        self.write(index, bytes);
        Vec::new()
    }
}

/// A schedule in memory: serialised requests in one buffer, and when each is due.
#[derive(Clone, Debug, Default)]
pub struct RequestList {
    bytes: Vec<u8>,
    requests: Vec<ScheduledRequest>,
    /// The end offset of each request in the buffer.
    ends: Vec<usize>,
}

impl RequestList {
    /// An empty schedule.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds request `n`, due `due` after the start; `write` appends its bytes.
    pub fn push(&mut self, n: u64, due: Duration, write: impl FnOnce(&mut Vec<u8>)) {
        write(&mut self.bytes);
        self.ends.push(self.bytes.len());
        self.requests.push(ScheduledRequest {
            n,
            due_ns: u64::try_from(due.as_nanos()).unwrap_or(u64::MAX),
        });
    }

    /// The number of requests.
    pub fn len(&self) -> usize {
        self.requests.len()
    }

    /// Whether there is nothing to send.
    pub fn is_empty(&self) -> bool {
        self.requests.is_empty()
    }
}

impl Source for RequestList {
    fn len(&self) -> usize {
        self.requests.len()
    }

    fn scheduled(&self, index: usize) -> ScheduledRequest {
        self.requests[index]
    }

    fn write(&self, index: usize, bytes: &mut Vec<u8>) {
        let start = index.checked_sub(1).map_or(0, |before| self.ends[before]);
        bytes.extend_from_slice(&self.bytes[start..self.ends[index]]);
    }
}
