//! A ring buffer of the latest observations, numbered so that each reader can follow at its own pace.
//!
//! Readers have a position and no buffer, so any number of slow ones costs nothing. A reader that falls behind the oldest
//! entry learns how many it missed.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, PoisonError};

use tally_model::Observation;
use tokio::sync::watch;

/// Observations kept.
pub(crate) const CAPACITY: usize = 100_000;
/// Entries handed out at once.
const PAGE_SIZE: usize = 256;

#[derive(Debug)]
pub(crate) struct Journal {
    ring: Mutex<Ring>,
    /// The number that the next entry will have; readers wait for it to grow.
    next: watch::Sender<u64>,
}

#[derive(Debug, Default)]
struct Ring {
    /// The number of the oldest entry that is kept.
    first: u64,
    entries: VecDeque<Arc<str>>,
}

/// Entries from a position on.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Page {
    /// How many of the requested entries have already been dropped.
    pub(crate) lost: u64,
    /// Number of the first entry.
    pub(crate) first: u64,
    /// The entries, JSON.
    pub(crate) entries: Vec<Arc<str>>,
}

impl Default for Journal {
    fn default() -> Self {
        Self {
            ring: Mutex::default(),
            next: watch::Sender::new(0),
        }
    }
}

impl Journal {
    /// Adds an entry and drops the oldest beyond the bound.
    pub(crate) fn append(&self, observation: &Observation) {
        // Anybody may read the journal, and a request's id gives access to its answer.
        let public = Observation {
            request: None,
            ..observation.clone()
        };
        let Ok(json) = serde_json::to_string(&public) else {
            return;
        };
        let mut ring = self.ring.lock().unwrap_or_else(PoisonError::into_inner);
        ring.entries.push_back(json.into());
        if ring.entries.len() > CAPACITY {
            ring.entries.pop_front();
            ring.first += 1;
        }
        let next = ring.first + ring.entries.len() as u64;
        drop(ring);
        // Two appends may get here in either order; the number only ever grows.
        self.next.send_if_modified(|announced| {
            let newer = next > *announced;
            *announced = next.max(*announced);
            newer
        });
    }

    /// The number the next entry will have.
    pub(crate) fn next_number(&self) -> u64 {
        let ring = self.ring.lock().unwrap_or_else(PoisonError::into_inner);
        ring.first + ring.entries.len() as u64
    }

    /// Waits for entries at or after `from`, and returns a page of them.
    pub(crate) async fn wait_for_page(&self, from: u64) -> Page {
        let mut next = self.next.subscribe();
        // The sender lives in `self`, so waiting cannot fail.
        let _infallible = next.wait_for(|next| *next > from).await;
        let ring = self.ring.lock().unwrap_or_else(PoisonError::into_inner);
        let lost = ring.first.saturating_sub(from);
        let first = from.max(ring.first);
        let skip = (first - ring.first) as usize;
        Page {
            lost,
            first,
            entries: ring.entries.iter().skip(skip).take(PAGE_SIZE).cloned().collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use tally_model::{Instant, RequestId, Step};

    use super::*;

    #[tokio::test]
    async fn no_entry_names_a_request() {
        let journal = Journal::default();
        let bare = Observation::new(Instant::ZERO, Step::DeadLettered);
        journal.append(&bare.clone().with_request(RequestId(7)));
        let page = journal.wait_for_page(0).await;
        assert_eq!(*page.entries[0], serde_json::to_string(&bare).unwrap());
    }

    /// A reader that fell behind is told exactly how many entries it lost, and sees every later one once.
    #[tokio::test]
    async fn a_lagging_reader_gets_the_count_of_lost_entries() {
        let journal = Journal::default();
        for at in 0..CAPACITY as u64 + 10 {
            journal.append(&Observation::new(Instant::from_nanos(at), Step::Decision));
        }
        let mut from = 0;
        let mut lost = 0;
        let mut seen = 0;
        while from < journal.next_number() {
            let page = journal.wait_for_page(from).await;
            lost += page.lost;
            seen += page.entries.len();
            from = page.first + page.entries.len() as u64;
        }
        assert_eq!((lost, seen), (10, CAPACITY));
    }
}
