//! A cache of the newest answers, limited in number and bytes, so that most reads need no store.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use tally_model::http::HttpResponse;
use tally_model::{AnswerMessage, AnswerOutput, CertifiedTask, RequestId};

/// A first-in first-out cache of answers.
#[derive(Debug)]
pub(crate) struct AnswerCache {
    answers: BTreeMap<RequestId, Arc<AnswerMessage>>,
    /// The answers with their sizes in bytes, oldest first. An answer that was removed stays here until it is evicted.
    order: VecDeque<(Arc<AnswerMessage>, usize)>,
    total_bytes: usize,
    max_entries: usize,
    max_bytes: usize,
}

impl AnswerCache {
    /// Holds at most `max_entries` answers of about `max_bytes` in total.
    pub(crate) fn new(max_entries: usize, max_bytes: usize) -> Self {
        Self {
            answers: BTreeMap::new(),
            order: VecDeque::new(),
            total_bytes: 0,
            max_entries,
            max_bytes,
        }
    }

    /// The answer, if it is recent.
    pub(crate) fn get(&self, id: RequestId) -> Option<&Arc<AnswerMessage>> {
        self.answers.get(&id)
    }

    /// Adds an answer unless its id has one, and drops the oldest ones beyond the limits.
    pub(crate) fn insert(&mut self, answer: &Arc<AnswerMessage>) {
        if self.answers.contains_key(&answer.id) {
            return;
        }
        let bytes = approximate_bytes(answer);
        self.answers.insert(answer.id, Arc::clone(answer));
        self.order.push_back((Arc::clone(answer), bytes));
        self.total_bytes += bytes;
        // The newest answer stays even if it alone exceeds the limit on bytes.
        while self.order.len() > self.max_entries
            || (self.total_bytes > self.max_bytes && self.order.len() > 1)
        {
            let Some((oldest, bytes)) = self.order.pop_front() else {
                return;
            };
            self.total_bytes -= bytes;
            // The id may have a newer answer by now, which must stay.
            if self
                .get(oldest.id)
                .is_some_and(|answer| Arc::ptr_eq(answer, &oldest))
            {
                self.answers.remove(&oldest.id);
            }
        }
    }

    /// Forgets the answer of an id, so that another one can take its place.
    pub(crate) fn remove(&mut self, id: RequestId) {
        self.answers.remove(&id);
    }
}

/// Roughly the bytes an answer occupies.
fn approximate_bytes(answer: &AnswerMessage) -> usize {
    let task = |task: &CertifiedTask| {
        size_of::<CertifiedTask>()
            + task.job.left.len()
            + task.job.right.len()
            + task.outcome.function_output().len()
            + task.job.expression.as_ref().map_or(0, String::len)
            + task.certificate.as_ref().map_or(0, String::len)
    };
    let output = |output: &AnswerOutput| {
        let logs: usize = output.logs.iter().map(|log| log.text.len()).sum();
        logs + output.response.as_ref().map_or(0, HttpResponse::bytes)
    };
    size_of::<AnswerMessage>()
        + answer.output.as_deref().map_or(0, output)
        + answer.outcome.function_output().len()
        + answer.tasks.iter().map(task).sum::<usize>()
}

#[cfg(test)]
mod tests {
    use tally_model::{Instant, Outcome};

    use super::*;

    fn answer(id: u128) -> Arc<AnswerMessage> {
        Arc::new(AnswerMessage {
            id: RequestId(id),
            outcome: Outcome::Value(id.to_string()),
            tasks: Vec::new(),
            accepted: Instant::ZERO,
            folded: Instant::ZERO,
            tag: None,
            detail: None,
            output: None,
        })
    }

    /// Neither bound is ever exceeded, and what is kept is the newest.
    #[test]
    fn the_cache_keeps_the_newest_within_both_bounds() {
        let one = approximate_bytes(&answer(0));
        for (max_entries, max_bytes, kept) in [(3, usize::MAX, 3), (100, one * 5, 5), (100, 1, 1)] {
            let mut recent = AnswerCache::new(max_entries, max_bytes);
            (0..50).for_each(|id| recent.insert(&answer(id)));
            assert_eq!(recent.answers.len(), kept);
            assert!(recent.get(RequestId(49)).is_some());
            assert!(recent.get(RequestId(49 - kept as u128)).is_none());
        }
    }

    /// A removed answer is gone at once, and dropping its old entry does not remove a newer answer of the same id.
    #[test]
    fn a_removed_id_can_be_cached_again() {
        let mut recent = AnswerCache::new(3, usize::MAX);
        recent.insert(&answer(1));
        recent.remove(RequestId(1));
        assert!(recent.get(RequestId(1)).is_none());
        (1..=3).for_each(|id| recent.insert(&answer(id)));
        assert!((1..=3).all(|id| recent.get(RequestId(id)).is_some()));
        recent.insert(&answer(4));
        assert!(recent.get(RequestId(1)).is_none());
        assert_eq!(
            (recent.order.len(), recent.total_bytes),
            (3, 3 * approximate_bytes(&answer(0)))
        );
    }
}
