//! The writer thread. It commits all pending work in one transaction, then notifies the callers.
//!
//! Writes that nobody waits for are deferred, to share a commit with one that somebody does. So are deletes and
//! delivery counts: losing them causes a redelivery, which at-least-once delivery allows.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread::JoinHandle;
use std::time::Instant;

use tally_substrate::{MessageId, Placement};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};

use crate::Error;
use crate::appender::Appender;
use crate::broker::Broker;
use crate::commit::{Work, commit};
use crate::feed::Feeds;
use crate::health::Health;
use crate::limits::{MAX_COMMIT_DELAY, MAX_PERMITS, PERMIT_BYTES};
use crate::log::Log;
use crate::storage::Storage;

/// Work for the thread. The permit limits the queued work; it is returned when the work is done or dropped.
struct Request {
    work: Work,
    permit: Option<OwnedSemaphorePermit>,
}

/// State shared with the writer thread.
#[derive(Clone, Debug)]
pub(crate) struct Parts {
    pub(crate) storage: Arc<Storage>,
    pub(crate) broker: Arc<Broker>,
    pub(crate) feeds: Arc<Feeds>,
    pub(crate) health: Arc<Health>,
}

/// A handle to the thread. Dropping it flushes pending work and joins the thread.
#[derive(Debug)]
pub(crate) struct Writer {
    /// `None` only while the handle is dropped: closing the channel ends the thread.
    requests: Option<SyncSender<Request>>,
    permits: Arc<Semaphore>,
    is_flush_queued: Arc<AtomicBool>,
    health: Arc<Health>,
    thread: Option<JoinHandle<()>>,
}

impl Writer {
    pub(crate) fn start(parts: Parts, log: Log) -> std::io::Result<Self> {
        // Every request holds a permit, and one flush needs none: the channel is never full.
        let (requests, receiver) = sync_channel(MAX_PERMITS + 1);
        let is_flush_queued = Arc::new(AtomicBool::new(false));
        let health = Arc::clone(&parts.health);
        let writer = Thread {
            appender: Appender::new(log, Arc::clone(&parts.storage), Arc::clone(&health)),
            parts,
            receiver,
            is_flush_queued: Arc::clone(&is_flush_queued),
        };
        let thread = std::thread::Builder::new()
            .name("tally-writer".to_owned())
            .spawn(move || writer.run())?;

        let permits = Arc::new(Semaphore::new(MAX_PERMITS));
        Ok(Self {
            requests: Some(requests),
            permits,
            is_flush_queued,
            health,
            thread: Some(thread),
        })
    }

    /// Waits for room, then until the work is durable. If the caller is cancelled, the work may still be done.
    /// `on_enqueued` is called once the work is queued; from then on it is written unless the store fails.
    pub(crate) async fn submit<T>(
        &self,
        bytes: usize,
        work: impl FnOnce(oneshot::Sender<T>) -> Work,
        on_enqueued: impl FnOnce(),
    ) -> Result<T, Error> {
        self.health.check()?;
        let permit_count = (1 + bytes / PERMIT_BYTES).min(MAX_PERMITS) as u32;
        // The semaphore is never closed; without a permit the work would merely not be counted.
        let permit = Arc::clone(&self.permits)
            .acquire_many_owned(permit_count)
            .await
            .ok();

        let (reply_sender, reply_receiver) = oneshot::channel();
        let request = Request {
            work: work(reply_sender),
            permit,
        };
        if self.enqueue(request) {
            on_enqueued();
        }

        match reply_receiver.await {
            Ok(reply) => Ok(reply),
            // Only a failure drops a waiter; it is recorded at the latest when the thread ends.
            Err(_) => Err(self.health.broken().await),
        }
    }

    /// Schedules a write of the changes of the queues.
    pub(crate) fn flush_soon(&self) {
        if !self.is_flush_queued.swap(true, Ordering::AcqRel) {
            self.enqueue(Request {
                work: Work::Flush,
                permit: None,
            });
        }
    }

    /// A request that cannot be enqueued is dropped, and its caller learns that the store is broken.
    fn enqueue(&self, request: Request) -> bool {
        self.requests
            .as_ref()
            .is_some_and(|requests| requests.try_send(request).is_ok())
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        drop(self.requests.take());
        if let Some(thread) = self.thread.take() {
            drop(thread.join());
        }
    }
}

struct Thread {
    parts: Parts,
    appender: Appender,
    receiver: Receiver<Request>,
    is_flush_queued: Arc<AtomicBool>,
}

impl Thread {
    fn run(mut self) {
        let mut guard = ExitGuard {
            health: Arc::clone(&self.parts.health),
            clean_exit: false,
        };

        while let Ok(first) = self.receiver.recv() {
            let mut batch = vec![first];
            gather(&self.receiver, &mut batch);

            // Cleared before the changes are taken, so that a later change requests another flush.
            self.is_flush_queued.store(false, Ordering::Release);
            // A message can be received and deleted as soon as its send is queued. Taking the changes before draining the
            // channel ensures that no change is written before the message that it concerns.
            let moved = self.parts.broker.take_changes();
            batch.extend(self.receiver.try_iter());
            if !self.commit_batch(batch, &moved) {
                return;
            }
        }

        guard.clean_exit = self.commit_batch(Vec::new(), &self.parts.broker.take_changes());
        if guard.clean_exit
            && let Err(error) = self.appender.close()
        {
            tracing::warn!(%error, "the last checkpoint failed; the next opening reads the log");
        }
    }

    /// One durable commit; false if it failed, and then nothing may ever be written again.
    fn commit_batch(&mut self, batch: Vec<Request>, moved: &[(MessageId, Option<Placement>)]) -> bool {
        if moved.is_empty() && batch.iter().all(|request| matches!(request.work, Work::Flush)) {
            return true;
        }

        let (batch, permits): (Vec<Work>, Vec<_>) = batch
            .into_iter()
            .map(|request| (request.work, request.permit))
            .unzip();
        let admit = |messages| self.parts.broker.admit(messages);
        match commit(&self.parts.storage, &mut self.appender, batch, moved, admit) {
            Ok(outcome) => {
                self.parts.broker.evict_if_over_limit(&outcome.sent);
                self.parts.feeds.notify(&outcome.changes);
                outcome.reply();
                drop(permits);
                true
            }
            Err(error) => {
                // Mark the store as broken first, so that no write is acknowledged.
                self.parts.health.fail(error.to_string());
                tracing::error!(%error, "a commit failed; the store is broken");
                false
            }
        }
    }
}

/// Extends the batch for up to [`MAX_COMMIT_DELAY`], until it contains a write that cannot be deferred.
fn gather(receiver: &Receiver<Request>, batch: &mut Vec<Request>) {
    let end = Instant::now() + MAX_COMMIT_DELAY;
    while batch.iter().all(|request| request.work.is_deferrable()) {
        match receiver.recv_timeout(end.saturating_duration_since(Instant::now())) {
            Ok(request) => batch.push(request),
            Err(_) => return,
        }
    }
}

/// Marks the store as broken if the thread ends without being closed.
struct ExitGuard {
    health: Arc<Health>,
    clean_exit: bool,
}

impl Drop for ExitGuard {
    fn drop(&mut self) {
        if !self.clean_exit {
            self.health.fail("the writer stopped".to_owned());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(work: Work) -> Request {
        Request { work, permit: None }
    }

    fn send(deferrable: bool) -> Request {
        request(Work::Send {
            queue: tally_substrate::QueueId(0),
            messages: Vec::new(),
            deferrable,
            done: oneshot::channel().0,
        })
    }

    /// The size of the batch that is gathered from `first` and the `waiting` requests.
    fn gathered(first: Request, waiting: impl IntoIterator<Item = Request>) -> usize {
        let (sender, receiver) = sync_channel(8);
        for request in waiting {
            sender.send(request).ok();
        }
        let mut batch = vec![first];
        gather(&receiver, &mut batch);
        batch.len()
    }

    /// A write that nobody waits for is delayed until an awaited one, which is not delayed.
    #[test]
    fn a_deferrable_write_is_batched_with_an_awaited_one() {
        assert_eq!(gathered(send(true), [send(true), send(false), send(true)]), 3);
        assert_eq!(gathered(request(Work::Flush), [send(true), send(false)]), 3);
        assert_eq!(gathered(send(false), [send(true), send(false)]), 1);
        assert_eq!(gathered(send(true), []), 1);
    }
}
