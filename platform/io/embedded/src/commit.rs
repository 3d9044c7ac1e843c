//! Group commit: writes all pending work in one transaction.

use std::time::Duration;

use tally_model::{Precondition, Put, Versioned};
use tally_substrate::{MessageId, Placement, QueueId, holds, may_delete};
use tokio::sync::oneshot;

use crate::appender::Appender;
use crate::broker::Admitted;
use crate::changes::Changes;
use crate::feed::Committed;
use crate::storage::Storage;
use crate::tables::versioned;

/// Something to write. The caller gets a reply on the channel `done` once the write is durable; a channel that is dropped
/// without a reply signals failure.
#[derive(Debug)]
pub(crate) enum Work {
    /// Compare and put.
    Put {
        key: String,
        value: String,
        when: Precondition,
        done: oneshot::Sender<Put>,
    },
    /// Write a key if it does not exist, and send a message if it was written.
    PutAndSend {
        key: String,
        value: String,
        queue: QueueId,
        message: Option<(MessageId, String)>,
        done: oneshot::Sender<Put>,
    },
    /// Compare and delete.
    Delete {
        key: String,
        when: Precondition,
        done: oneshot::Sender<bool>,
    },
    /// New messages.
    Send {
        queue: QueueId,
        messages: Vec<(MessageId, String)>,
        /// Whether no client waits for the messages, so that their commit can be delayed until another write.
        deferrable: bool,
        done: oneshot::Sender<()>,
    },
    /// A commit without changes, to prove that the disk works.
    Probe { done: oneshot::Sender<()> },
    /// Writes only the queues' pending changes.
    Flush,
}

impl Work {
    /// Whether it can be delayed until another write.
    pub(crate) const fn is_deferrable(&self) -> bool {
        matches!(self, Self::Flush | Self::Send { deferrable: true, .. })
    }
}

/// A reply to send once the transaction is durable.
enum Reply {
    Put(oneshot::Sender<Put>, Put),
    Delete(oneshot::Sender<bool>, bool),
    Done(oneshot::Sender<()>),
}

/// What to do once a transaction is durable.
#[derive(Default)]
pub(crate) struct Outcome {
    /// Changes for watches.
    pub(crate) changes: Vec<Committed>,
    replies: Vec<Reply>,
    /// Messages whose precondition held. They become receivable before the transaction is durable.
    admitted: Vec<Admitted>,
    /// Messages that were written.
    pub(crate) sent: Vec<MessageId>,
    /// A caller waits for a commit although nothing changes.
    force_commit: bool,
}

impl Outcome {
    /// Replies to all waiting callers. A caller that stopped waiting is ignored.
    pub(crate) fn reply(self) {
        for reply in self.replies {
            match reply {
                Reply::Put(done, put) => drop(done.send(put)),
                Reply::Delete(done, matched) => drop(done.send(matched)),
                Reply::Done(done) => drop(done.send(())),
            }
        }
    }
}

/// Writes a batch durably. Preconditions are checked here, by the only writer, so that writes are linearizable. Messages
/// that depend on an absent key go to `admit` once the key is checked, before they are durable.
pub(crate) fn commit(
    storage: &Storage,
    appender: &mut Appender,
    batch: impl IntoIterator<Item = Work>,
    moved: &[(MessageId, Option<Placement>)],
    admit: impl FnOnce(Vec<Admitted>),
) -> Result<Outcome, redb::Error> {
    let mut transaction = Transaction {
        storage,
        changes: Changes::empty_at(storage.revision()),
        outcome: Outcome::default(),
    };
    for work in batch {
        transaction.apply(work)?;
    }

    let Transaction {
        mut changes,
        mut outcome,
        ..
    } = transaction;
    admit(std::mem::take(&mut outcome.admitted));
    // Placements are applied last, because they may concern messages that this batch adds.
    for &(id, placement) in moved {
        changes.set_placement(id.0, placement.map(|to| (to.queue.0, to.received)));
    }

    if outcome.force_commit || !changes.is_empty() {
        appender.append(changes)?;
    }
    Ok(outcome)
}

/// A batch while its preconditions are checked. Each write sees those before it.
struct Transaction<'a> {
    storage: &'a Storage,
    changes: Changes,
    outcome: Outcome,
}

impl Transaction<'_> {
    fn apply(&mut self, work: Work) -> Result<(), redb::Error> {
        let reply = match work {
            Work::Flush => return Ok(()),
            Work::Probe { done } => {
                self.outcome.force_commit = true;
                Reply::Done(done)
            }
            Work::Send {
                queue,
                messages,
                done,
                ..
            } => {
                for (id, body) in messages {
                    self.send(queue, id, body);
                }
                Reply::Done(done)
            }
            Work::Put {
                key,
                value,
                when,
                done,
            } => Reply::Put(done, self.put(key, value, when)?),
            Work::PutAndSend {
                key,
                value,
                queue,
                message,
                done,
            } => {
                let put = self.put(key, value, Precondition::Absent)?;
                if let (Put::Written(_), Some((id, body))) = (&put, message) {
                    self.send(queue, id, body.clone());
                    self.outcome.admitted.push(Admitted {
                        queue,
                        id,
                        body,
                        delay: Duration::ZERO,
                    });
                }
                Reply::Put(done, put)
            }
            Work::Delete { key, when, done } => {
                let version = self.get(&key)?.map(|current| current.version);
                // The two checks differ for a missing key: the precondition may hold, but there is nothing to delete.
                if may_delete(when, version) {
                    self.set(key, None);
                }
                Reply::Delete(done, holds(when, version))
            }
        };

        self.outcome.replies.push(reply);
        Ok(())
    }

    fn send(&mut self, queue: QueueId, id: MessageId, body: String) {
        self.changes.messages.insert(id.0, (queue.0, body));
        self.outcome.sent.push(id);
    }

    fn put(&mut self, key: String, value: String, when: Precondition) -> Result<Put, redb::Error> {
        if when != Precondition::Any {
            let current = self.get(&key)?;
            if !holds(when, current.as_ref().map(|current| current.version)) {
                return Ok(Put::Refused(current));
            }
        }
        self.set(key, Some(value));
        Ok(Put::Written(self.changes.revision))
    }

    fn get(&self, key: &str) -> Result<Option<Versioned>, redb::Error> {
        match self.changes.metadata.get(key) {
            Some(row) => Ok(row.clone().map(versioned)),
            None => self.storage.get(key),
        }
    }

    /// Writes or deletes a key at the next revision.
    fn set(&mut self, key: String, value: Option<String>) {
        self.changes.revision += 1;
        let revision = self.changes.revision;
        let row = value.clone().map(|value| (revision, value));
        self.changes.metadata.insert(key.clone(), row);
        self.outcome.changes.push(Committed { key, revision, value });
    }
}
