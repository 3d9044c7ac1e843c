//! The server's counters.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use tally_listen::Connections;

use crate::fault::SqsError;

/// The actions of standard queues, in the order of the API reference.
pub(crate) const ACTIONS: &[&str] = &[
    "ChangeMessageVisibility",
    "ChangeMessageVisibilityBatch",
    "CreateQueue",
    "DeleteMessage",
    "DeleteMessageBatch",
    "DeleteQueue",
    "GetQueueAttributes",
    "GetQueueUrl",
    "ListDeadLetterSourceQueues",
    "ListQueues",
    "PurgeQueue",
    "ReceiveMessage",
    "SendMessage",
    "SendMessageBatch",
    "SetQueueAttributes",
];

/// How an action may end: with success, or with an error that is the fault of the client ("sender") or the server ("receiver").
pub(crate) const OUTCOMES: [&str; 3] = ["ok", "sender", "receiver"];

/// Counts since the start of the process.
#[derive(Debug, Default)]
pub(crate) struct Metrics {
    /// Requests, indexed by position in `ACTIONS` and then in `OUTCOMES`.
    pub(crate) actions: [[AtomicU64; OUTCOMES.len()]; ACTIONS.len()],
    pub(crate) sent: AtomicU64,
    pub(crate) received: AtomicU64,
    pub(crate) deleted: AtomicU64,
    /// Receives under way.
    pub(crate) polls: AtomicU64,
    pub(crate) connections: Arc<Connections>,
}

impl Metrics {
    /// Counts an action by its result. Unknown actions are not counted, because clients can make up any number of names.
    pub(crate) fn count_action(&self, action: &str, fault: Option<&SqsError>) {
        // An index into `OUTCOMES`.
        let outcome = match fault {
            None => 0,
            Some(fault) if fault.is_sender_fault() => 1,
            Some(_) => 2,
        };
        if let Some(index) = ACTIONS.iter().position(|known| *known == action) {
            self.actions[index][outcome].fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Counts messages that were stored.
    pub(crate) fn count_sent(&self, count: usize) {
        self.sent.fetch_add(count as u64, Ordering::Relaxed);
    }

    /// Counts messages that were handed out.
    pub(crate) fn count_received(&self, count: usize) {
        self.received.fetch_add(count as u64, Ordering::Relaxed);
    }

    /// Counts a receive that is under way, until the value is dropped.
    pub(crate) fn track_poll(&self) -> PollGuard<'_> {
        self.polls.fetch_add(1, Ordering::Relaxed);
        PollGuard(&self.polls)
    }

    /// Counts messages that were deleted by receipt.
    pub(crate) fn count_deleted(&self, count: usize) {
        self.deleted.fetch_add(count as u64, Ordering::Relaxed);
    }
}

/// Counts a receive until it is dropped, also when the client goes away.
#[derive(Debug)]
pub(crate) struct PollGuard<'a>(&'a AtomicU64);

impl Drop for PollGuard<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}
