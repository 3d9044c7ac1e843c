//! The server's counters.

use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

use tally_model::{AnswerMessage, Failure, Instant};

/// Upper bounds of the latency histogram, seconds.
pub(crate) const LATENCY_BOUNDS: [f64; 13] = [
    0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0,
];
/// Statuses that are listed even before they occur.
const ALWAYS_LISTED_STATUSES: [u16; 14] = [
    200, 202, 400, 404, 405, 408, 409, 411, 413, 414, 415, 429, 500, 503,
];
/// A status has three digits.
const MAX_STATUS: u16 = 999;

/// Response counts, indexed by status. Every status has a counter, because functions choose their own.
#[derive(Debug)]
struct StatusCounters(Vec<AtomicU64>);

impl Default for StatusCounters {
    fn default() -> Self {
        Self((0..=MAX_STATUS).map(|_| AtomicU64::new(0)).collect())
    }
}

/// Counts since the start of the process.
#[derive(Debug, Default)]
pub(crate) struct Metrics {
    pub(crate) value_answers: AtomicU64,
    /// Answers with a failure, in the order of `Failure::ALL`.
    pub(crate) failure_answers: [AtomicU64; Failure::ALL.len()],
    /// The latency histogram, not cumulative. The last bucket has no upper bound.
    pub(crate) latency_buckets: [AtomicU64; LATENCY_BOUNDS.len() + 1],
    pub(crate) latency_sum_micros: AtomicU64,
    statuses: StatusCounters,
    /// Requests in a handler now.
    pub(crate) active_requests: AtomicUsize,
    /// The most requests that were in handlers at once.
    pub(crate) peak_active: AtomicUsize,
}

impl Metrics {
    /// Counts an answer that is stored at `now`.
    pub(crate) fn record_answer(&self, answer: &AnswerMessage, now: Instant) {
        let outcome_counter = match &answer.outcome.value() {
            Ok(_) => &self.value_answers,
            Err(failure) => {
                let index = Failure::ALL.iter().position(|f| f == failure).unwrap_or(0);
                &self.failure_answers[index]
            }
        };
        outcome_counter.fetch_add(1, Ordering::Relaxed);
        let latency = now.since(answer.accepted);
        let bucket = LATENCY_BOUNDS.partition_point(|bound| *bound < latency.as_secs_f64());
        self.latency_buckets[bucket].fetch_add(1, Ordering::Relaxed);
        let micros = u64::try_from(latency.as_micros()).unwrap_or(u64::MAX);
        self.latency_sum_micros.fetch_add(micros, Ordering::Relaxed);
    }

    pub(crate) fn record_response(&self, status: u16) {
        if let Some(counter) = self.statuses.0.get(usize::from(status)) {
            counter.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Each status to list, with its number of responses.
    pub(crate) fn responses_by_status(&self) -> impl Iterator<Item = (u16, u64)> {
        let counts = self
            .statuses
            .0
            .iter()
            .map(|counter| counter.load(Ordering::Relaxed));
        (0..=MAX_STATUS)
            .zip(counts)
            .filter(|(status, count)| *count > 0 || ALWAYS_LISTED_STATUSES.contains(status))
    }

    /// Counts a request that enters a handler.
    pub(crate) fn record_request_start(&self) {
        let active = self.active_requests.fetch_add(1, Ordering::AcqRel) + 1;
        self.peak_active.fetch_max(active, Ordering::AcqRel);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_status_is_counted() {
        let metrics = Metrics::default();
        assert!(
            metrics
                .responses_by_status()
                .eq(ALWAYS_LISTED_STATUSES.map(|status| (status, 0)))
        );
        for status in 100..=999 {
            metrics.record_response(status);
        }
        assert!(
            metrics
                .responses_by_status()
                .eq((100..=999).map(|status| (status, 1)))
        );
    }
}
