//! How a role's state machine asks for IO. The machine emits a `PortCommand`, its driver makes the call, and the result
//! returns as a `PortEvent`.
//!
//! Commands carry a token, chosen by the machine, that its answer repeats. Responses arrive in any order. A failed command
//! comes back as an event; the machine decides whether to repeat it.

use std::time::Duration;

use tally_model::{
    Change, Delivery, Depth, Entry, Pod, PodSpec, Precondition, Put, QueueName, Receipt, Service, Versioned,
};

/// Chosen by the machine, returned with the answer.
pub type Token = u64;

/// Longest wait of one receive (SQS's limit); an empty answer makes the machine ask again.
pub const LONG_WAIT: Duration = Duration::from_secs(20);

/// A failed port call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PortError {
    /// Trying again may help.
    pub transient: bool,
    /// For the log.
    pub message: String,
}

/// A command to a port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PortCommand {
    /// Send messages; answered by [`PortEvent::Sent`] when they are durable.
    Send {
        /// See [`Token`].
        token: Token,
        /// The queue to send to.
        queue: QueueName,
        /// The message bodies.
        bodies: Vec<String>,
    },
    /// Receive up to `limit` messages, waiting up to `wait` for the first; answered by exactly one [`PortEvent::Received`], which
    /// may be empty. Several receives may be outstanding on one queue.
    Receive {
        /// The queue to receive from.
        queue: QueueName,
        /// The most messages to return.
        limit: usize,
        /// The longest wait, [`LONG_WAIT`] or less; zero to return at once.
        wait: Duration,
    },
    /// Delete received messages; answered by [`PortEvent::Deleted`].
    Delete {
        /// The queue that holds the messages.
        queue: QueueName,
        /// Receipts of the messages to delete.
        receipts: Vec<Receipt>,
    },
    /// Set the remaining lease of received messages; not answered.
    Extend {
        /// The queue that holds the messages.
        queue: QueueName,
        /// Receipts of the messages to extend.
        receipts: Vec<Receipt>,
        /// The new lease, counted from now.
        lease: Duration,
    },
    /// Ask for the depth; answered by [`PortEvent::Depth`].
    Depth {
        /// The queue to measure.
        queue: QueueName,
    },
    /// Read a key; answered by [`PortEvent::Got`].
    Get {
        /// See [`Token`].
        token: Token,
        /// Which key.
        key: String,
    },
    /// Read all keys with a prefix, in order, at most `limit`; answered by [`PortEvent::Listed`].
    List {
        /// See [`Token`].
        token: Token,
        prefix: String,
        /// The most keys to return.
        limit: usize,
    },
    /// Write a key; answered by [`PortEvent::PutDone`].
    Put {
        /// See [`Token`].
        token: Token,
        /// Which key.
        key: String,
        value: String,
        /// The precondition of the write.
        when: Precondition,
    },
    /// Write a key that does not exist yet, and send a message if it was written. Where one backend holds both store and queue,
    /// both happen or neither; elsewhere one after the other. Answered by [`PortEvent::PutDone`] when everything is durable; the
    /// message may be received before that.
    PutAndSend {
        /// See [`Token`].
        token: Token,
        /// Key and message.
        entry: Entry,
    },
    /// Delete a key; answered by [`PortEvent::KeyDeleted`].
    DeleteKey {
        /// See [`Token`].
        token: Token,
        /// Which key.
        key: String,
        /// The precondition of the delete.
        when: Precondition,
    },
    /// Watch all keys with a prefix forever; answered by [`PortEvent::Changed`] again and again, all existing keys first. The
    /// driver reopens a lost watch, after which all existing keys come again (deletions that were missed come as `None`).
    Watch { prefix: String },
    /// Watch the keys with a prefix from now on, without listing them; answered by [`PortEvent::Changed`] again and again. An
    /// empty list means that earlier changes may be missing. One comes first, and another whenever the watch lost its place.
    Follow { prefix: String },
    /// Create a pod; answered by [`PortEvent::PodCreated`].
    CreatePod(PodSpec),
    /// Delete a pod by name; answered by [`PortEvent::PodDeleted`].
    DeletePod(String),
    /// Watch pods forever; answered by [`PortEvent::Pods`] again and again.
    WatchPods,
    /// Create a service; not answered.
    CreateService(Service),
}

/// A port's response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PortEvent {
    /// Answers [`PortCommand::Send`].
    Sent(Token, Result<(), PortError>),
    /// Answers [`PortCommand::Receive`].
    Received(QueueName, Result<Vec<Delivery>, PortError>),
    /// Answers [`PortCommand::Delete`]: how many receipts were stale.
    Deleted(QueueName, Result<usize, PortError>),
    /// Answers [`PortCommand::Depth`].
    Depth(QueueName, Result<Depth, PortError>),
    /// Answers [`PortCommand::Get`].
    Got(Token, Result<Option<Versioned>, PortError>),
    /// Answers [`PortCommand::List`]: keys and their values.
    Listed(Token, Result<Vec<(String, Versioned)>, PortError>),
    /// Answers [`PortCommand::Put`] and [`PortCommand::PutAndSend`].
    PutDone(Token, Result<Put, PortError>),
    /// Answers [`PortCommand::DeleteKey`]: whether the precondition held.
    KeyDeleted(Token, Result<bool, PortError>),
    /// From a watch of the prefix.
    Changed(String, Vec<Change>),
    /// Answers [`PortCommand::CreatePod`], with the pod's name.
    PodCreated(String, Result<Pod, PortError>),
    /// Answers [`PortCommand::DeletePod`], with the pod's name.
    PodDeleted(String, Result<(), PortError>),
    /// From the pod watch: the pods that changed (all of them the first time). A pod that vanished has phase `Gone`.
    Pods(Vec<Pod>),
}
