//! [`Embedded`] as a queue. Sends wait for the disk; everything else happens in memory and is written later.
//!
//! A message can be received before its send is durable. If the process dies in between, the message is lost. That is allowed:
//! the send was not acknowledged, and the receiver died as well.
//!
//! The platform's queues always exist. Others are made by [`Embedded::configure`]; their owner has to remember their names.

use std::sync::Arc;
use std::time::Duration;

use tally_model::{Delivery, Depth, QueueName, Receipt};
use tally_ports::Queue;
use tally_substrate::{MessageCounts, MessageId, Policy, QueueId};

use crate::broker::Admitted;
use crate::commit::Work;
use crate::limits::{BODY_LIMIT, check_size};
use crate::{Embedded, Error};

impl Embedded {
    /// Creates a queue, or changes its policy. Policies are not persisted: configure again after opening.
    pub fn configure(&self, queue: impl Into<QueueId>, policy: Policy) {
        self.0.parts.broker.configure(queue.into(), policy);
        self.schedule_flush();
    }

    /// Deletes every message of a queue, durably with the next commit; returns how many there were.
    pub fn purge(&self, queue: impl Into<QueueId>) -> usize {
        let purged = self.0.parts.broker.purge(queue.into());
        self.schedule_flush();
        purged
    }

    /// See [`Queue::send`]. Messages become visible after `delay`, or after a restart.
    ///
    /// # Errors
    /// [`Error::TooLarge`] or [`Error::Broken`].
    pub async fn send_to(
        &self,
        queue: impl Into<QueueId>,
        bodies: Vec<String>,
        delay: Duration,
    ) -> Result<(), Error> {
        self.send_with(queue.into(), bodies, delay, false).await
    }

    /// `deferrable` sends may be delayed by a few milliseconds to share a commit.
    async fn send_with(
        &self,
        queue: QueueId,
        bodies: Vec<String>,
        delay: Duration,
        deferrable: bool,
    ) -> Result<(), Error> {
        if bodies.is_empty() {
            return self.check_health();
        }
        for body in &bodies {
            check_size("body", body.len(), BODY_LIMIT)?;
        }

        let bytes = bodies.iter().map(String::len).sum();
        let broker = &self.0.parts.broker;
        let messages = broker.reserve_ids(bodies);
        let copies = messages.clone();
        let work = |done| Work::Send {
            queue,
            messages,
            deferrable,
            done,
        };
        let admitted = copies.into_iter().map(|(id, body)| Admitted {
            queue,
            id,
            body,
            delay,
        });
        self.0.writer.submit(bytes, work, || broker.admit(admitted)).await
    }

    /// See [`Queue::receive`]; `lease` overrides that of the queue.
    ///
    /// # Errors
    /// [`Error::Broken`].
    pub async fn receive_from(
        &self,
        queue: impl Into<QueueId>,
        limit: usize,
        wait: Duration,
        lease: Option<Duration>,
    ) -> Result<Vec<Delivery>, Error> {
        self.check_health()?;
        let mut deliveries = tokio::select! {
            biased;
            deliveries = self.0.parts.broker.receive(queue.into(), limit, wait, lease) => deliveries,
            error = self.broken() => return Err(error),
        };

        let evicted_ids = self.0.parts.broker.evicted_ids(&deliveries);
        if evicted_ids.iter().any(Option::is_some) {
            deliveries = self.load_bodies(deliveries, evicted_ids).await?;
        }
        self.schedule_flush();
        Ok(deliveries)
    }

    /// Reads bodies that are only in the file, such as those of earlier processes. One of them may have crashed its
    /// receiver, so the receive is counted durably before the message is delivered. Otherwise it could crash one process
    /// after the other without ever being dead-lettered.
    async fn load_bodies(
        &self,
        deliveries: Vec<Delivery>,
        evicted_ids: Vec<Option<MessageId>>,
    ) -> Result<Vec<Delivery>, Error> {
        // An empty send waits for the next commit, which includes the receive counts.
        let empty_send = |done| Work::Send {
            // Any queue will do.
            queue: QueueId::from(QueueName::Dead),
            messages: Vec::new(),
            deferrable: false,
            done,
        };
        self.0.writer.submit(0, empty_send, || ()).await?;

        let storage = Arc::clone(&self.0.parts.storage);
        let ids: Vec<MessageId> = evicted_ids.iter().flatten().copied().collect();
        let read = tokio::task::spawn_blocking(move || {
            let bodies = ids.into_iter().map(|id| storage.body(id));
            bodies.collect::<Result<Vec<_>, _>>().map_err(Error::read)
        });
        let bodies = read.await.map_err(|error| Error::Read {
            detail: error.to_string(),
        })??;

        let mut bodies = bodies.into_iter();
        let filled = deliveries
            .into_iter()
            .zip(evicted_ids)
            .filter_map(|(mut delivery, id)| {
                if id.is_some() {
                    // A message that was received without a lease may have been deleted by now.
                    delivery.body = bodies.next()??;
                }
                Some(delivery)
            });
        Ok(filled.collect())
    }

    /// See [`Queue::delete`].
    ///
    /// # Errors
    /// [`Error::Broken`].
    pub fn delete_from(&self, queue: impl Into<QueueId>, receipts: &[Receipt]) -> Result<usize, Error> {
        self.check_health()?;
        let stale = self.0.parts.broker.delete(queue.into(), receipts);
        self.schedule_flush();
        Ok(stale)
    }

    /// See [`Queue::extend`].
    ///
    /// # Errors
    /// [`Error::Broken`].
    pub fn extend_in(
        &self,
        queue: impl Into<QueueId>,
        receipts: &[Receipt],
        lease: Duration,
    ) -> Result<usize, Error> {
        self.check_health()?;
        let stale = self.0.parts.broker.extend(queue.into(), receipts, lease);
        self.schedule_flush();
        Ok(stale)
    }

    /// How many messages a queue has.
    ///
    /// # Errors
    /// [`Error::Broken`].
    pub fn message_counts(&self, queue: impl Into<QueueId>) -> Result<MessageCounts, Error> {
        self.check_health()?;
        let counts = self.0.parts.broker.message_counts(queue.into());
        self.schedule_flush();
        Ok(counts)
    }

    /// Bytes of the messages of all queues together.
    pub fn bytes(&self) -> usize {
        self.0.parts.broker.bytes()
    }

    /// Bytes of the messages that are held in memory.
    pub fn held_bytes(&self) -> usize {
        self.0.parts.broker.held_bytes()
    }

    /// The queues that have messages.
    pub fn occupied(&self) -> Vec<QueueId> {
        self.0.parts.broker.non_empty_queues()
    }
}

/// Whether a caller waits for sends to this queue: the client of a request waits for its 202. The scheduler's messages can be
/// received at once, and their durability only allows an earlier message to be deleted.
const fn is_awaited(queue: QueueName) -> bool {
    matches!(queue, QueueName::Inbound)
}

impl Queue for Embedded {
    type Error = Error;

    async fn send(&self, queue: QueueName, bodies: Vec<String>) -> Result<(), Error> {
        self.send_with(queue.into(), bodies, Duration::ZERO, !is_awaited(queue))
            .await
    }

    async fn receive(&self, queue: QueueName, limit: usize, wait: Duration) -> Result<Vec<Delivery>, Error> {
        self.receive_from(queue, limit, wait, None).await
    }

    async fn delete(&self, queue: QueueName, receipts: Vec<Receipt>) -> Result<usize, Error> {
        self.delete_from(queue, &receipts)
    }

    async fn extend(
        &self,
        queue: QueueName,
        receipts: Vec<Receipt>,
        lease: Duration,
    ) -> Result<usize, Error> {
        self.extend_in(queue, &receipts, lease)
    }

    async fn depth(&self, queue: QueueName) -> Result<Depth, Error> {
        let counts = self.message_counts(queue)?;
        Ok(Depth {
            visible: counts.visible,
            in_flight: counts.in_flight,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Only inbound requests are awaited, because their clients wait for a 202.
    #[test]
    fn only_requests_are_awaited() {
        let awaited: Vec<QueueName> = QueueName::ALL
            .into_iter()
            .filter(|queue| is_awaited(*queue))
            .collect();
        assert_eq!(awaited, [QueueName::Inbound]);
    }
}
