//! Subscribers to the answers of a tag, each with a bounded buffer of its own.

use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use tally_model::AnswerMessage;
use tokio::sync::mpsc;

/// Answers that may wait for a subscriber.
const MAX_BUFFERED_ANSWERS: usize = 4096;
/// Bytes of answers that may wait for a subscriber while the total is within its limit.
const MAX_SUBSCRIBER_BYTES: usize = 8 << 20;
/// Bytes of answers that may wait for all subscribers together.
const MAX_TOTAL_BYTES: usize = 64 * MAX_SUBSCRIBER_BYTES;
/// Bytes that every subscriber can always use, so that a fast one loses nothing because of slow ones.
const GUARANTEED_BYTES: usize = 64 << 10;

/// All subscribers, bounded by the connection limit. A slow one uses memory but blocks no other.
#[derive(Debug, Default)]
pub(crate) struct Subscribers {
    subscribers: Mutex<Vec<Subscriber>>,
    /// Bytes buffered for all subscribers together.
    buffered_bytes: Arc<AtomicUsize>,
}

#[derive(Debug)]
struct Subscriber {
    tag: String,
    sender: mpsc::Sender<Arc<str>>,
    backlog: Arc<Backlog>,
}

/// What a subscriber has not taken yet.
#[derive(Debug)]
struct Backlog {
    bytes: AtomicUsize,
    /// Answers that were dropped since the subscriber was last told.
    lost: AtomicU64,
    /// The counter of all subscribers, which includes `bytes` until the subscription ends.
    total: Arc<AtomicUsize>,
}

impl Backlog {
    /// Reserves room for an answer; false if there is none.
    fn try_reserve(&self, bytes: usize) -> bool {
        let already_buffered = self.bytes.fetch_add(bytes, Ordering::AcqRel);
        let total = self.total.fetch_add(bytes, Ordering::AcqRel);
        let limit = if total + bytes <= MAX_TOTAL_BYTES {
            MAX_SUBSCRIBER_BYTES
        } else {
            GUARANTEED_BYTES
        };
        // One answer always fits, however large.
        let fits = already_buffered == 0 || already_buffered + bytes <= limit;
        if !fits {
            self.release(bytes);
        }
        fits
    }

    fn release(&self, bytes: usize) {
        self.bytes.fetch_sub(bytes, Ordering::AcqRel);
        self.total.fetch_sub(bytes, Ordering::AcqRel);
    }
}

impl Drop for Backlog {
    fn drop(&mut self) {
        self.total.fetch_sub(*self.bytes.get_mut(), Ordering::AcqRel);
    }
}

/// The receiving end. Dropping it ends the subscription.
#[derive(Debug)]
pub(crate) struct Subscription {
    receiver: mpsc::Receiver<Arc<str>>,
    backlog: Arc<Backlog>,
}

/// What a subscriber gets.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Item {
    /// An answer, JSON.
    Answer(Arc<str>),
    /// This many answers did not fit in the buffer since the last such item.
    Lost(u64),
}

impl Subscribers {
    /// Subscribes to the answers of `tag` from now on.
    pub(crate) fn subscribe(&self, tag: String) -> Subscription {
        let mut subscribers = self.subscribers.lock().unwrap_or_else(PoisonError::into_inner);
        subscribers.retain(|subscriber| !subscriber.sender.is_closed());
        let (sender, receiver) = mpsc::channel(MAX_BUFFERED_ANSWERS);
        let backlog = Arc::new(Backlog {
            bytes: AtomicUsize::new(0),
            lost: AtomicU64::new(0),
            total: Arc::clone(&self.buffered_bytes),
        });
        subscribers.push(Subscriber {
            tag,
            sender,
            backlog: Arc::clone(&backlog),
        });
        Subscription { receiver, backlog }
    }

    /// Passes an answer to the subscribers of its tag; never waits.
    pub(crate) fn publish(&self, answer: &AnswerMessage) {
        let Some(tag) = &answer.tag else {
            return;
        };
        let mut subscribers = self.subscribers.lock().unwrap_or_else(PoisonError::into_inner);
        // Serialized at most once, and only if the tag has a subscriber.
        let mut serialized: Option<Arc<str>> = None;
        subscribers.retain(|subscriber| {
            if subscriber.sender.is_closed() {
                return false;
            }
            if subscriber.tag == *tag {
                let json = serialized
                    .get_or_insert_with(|| serde_json::to_string(answer).unwrap_or_default().into())
                    .clone();
                subscriber.offer(json);
            }
            true
        });
    }
}

impl Subscriber {
    /// Buffers an answer, or counts it as lost if the buffer is full.
    fn offer(&self, json: Arc<str>) {
        let bytes = json.len();
        if self.backlog.try_reserve(bytes) {
            if self.sender.try_send(json).is_ok() {
                return;
            }
            self.backlog.release(bytes);
        }
        self.backlog.lost.fetch_add(1, Ordering::AcqRel);
    }
}

impl Subscription {
    /// The next item; `None` when the server is gone.
    pub(crate) async fn next(&mut self) -> Option<Item> {
        let lost = self.backlog.lost.swap(0, Ordering::AcqRel);
        if lost > 0 {
            return Some(Item::Lost(lost));
        }
        let json = self.receiver.recv().await?;
        self.backlog.release(json.len());
        Some(Item::Answer(json))
    }
}

#[cfg(test)]
mod tests {
    use tally_model::{Instant, Outcome, RequestId};

    use super::*;

    fn answer(tag: &str) -> AnswerMessage {
        AnswerMessage {
            id: RequestId(1),
            outcome: Outcome::Value("1".into()),
            tasks: Vec::new(),
            accepted: Instant::ZERO,
            folded: Instant::ZERO,
            tag: Some(tag.into()),
            detail: None,
            output: None,
        }
    }

    /// For a slow subscriber, the received answers and the reported losses add up to all answers of its tag.
    #[tokio::test]
    async fn nothing_is_lost_without_being_counted() {
        let subscribers = Subscribers::default();
        let mut subscription = subscribers.subscribe("a".into());
        for _ in 0..MAX_BUFFERED_ANSWERS + 7 {
            subscribers.publish(&answer("a"));
            subscribers.publish(&answer("b"));
        }
        assert_eq!(subscription.next().await, Some(Item::Lost(7)));
        for _ in 0..MAX_BUFFERED_ANSWERS {
            assert!(matches!(subscription.next().await, Some(Item::Answer(_))));
        }
        subscribers.publish(&answer("a"));
        assert!(matches!(subscription.next().await, Some(Item::Answer(_))));
    }

    /// Subscribers that do not read block no others: a new one is accepted and gets its answers, within the same memory limit.
    #[tokio::test]
    async fn stalled_subscribers_do_not_block_new_ones() {
        let subscribers = Subscribers::default();
        let large = AnswerMessage {
            outcome: Outcome::Value("1".repeat(1 << 20)),
            ..answer("a")
        };
        let unread: Vec<_> = (0..100).map(|_| subscribers.subscribe("a".into())).collect();
        for _ in 0..20 {
            subscribers.publish(&large);
        }
        let buffered_bytes = || subscribers.buffered_bytes.load(Ordering::Acquire);
        assert!(
            buffered_bytes() <= MAX_TOTAL_BYTES + 100 * (2 << 20),
            "{}",
            buffered_bytes()
        );
        let mut new = subscribers.subscribe("a".into());
        for _ in 0..20 {
            subscribers.publish(&large);
            assert!(matches!(new.next().await, Some(Item::Answer(_))));
        }
        drop((unread, new));
        subscribers.publish(&answer("a"));
        assert_eq!(buffered_bytes(), 0, "what was not read goes with its stream");
    }
}
