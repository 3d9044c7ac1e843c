//! The server's counters.

use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

use tally_model::{AnswerMessage, Failure, Instant};

/// Upper bounds of the latency histogram, seconds.
pub(crate) const LATENCY_BOUNDS: [f64; 13] = [
    0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0,
];
/// Statuses that responses are counted by.
pub(crate) const COUNTED_STATUSES: [u16; 14] = [
    200, 202, 400, 404, 405, 408, 409, 411, 413, 414, 415, 429, 500, 503,
];

/// Counts since the start of the process.
#[derive(Debug, Default)]
pub(crate) struct Metrics {
    /// Answers with a value.
    pub(crate) values: AtomicU64,
    /// Answers with a failure, in the order of `Failure::ALL`.
    pub(crate) failures: [AtomicU64; Failure::ALL.len()],
    /// The latency histogram, not cumulative. The last bucket has no upper bound.
    pub(crate) buckets: [AtomicU64; LATENCY_BOUNDS.len() + 1],
    /// The sum of all latencies.
    pub(crate) latency_micros: AtomicU64,
    pub(crate) statuses: [AtomicU64; COUNTED_STATUSES.len()],
    /// Requests in a handler now.
    pub(crate) active: AtomicUsize,
    /// The peak of `active`.
    pub(crate) peak_active: AtomicUsize,
}

impl Metrics {
    /// Counts an answer that is stored at `now`.
    pub(crate) fn answered(&self, answer: &AnswerMessage, now: Instant) {
        match &answer.outcome.value() {
            Ok(_) => &self.values,
            Err(failure) => {
                let index = Failure::ALL.iter().position(|f| f == failure).unwrap_or(0);
                &self.failures[index]
            }
        }
        .fetch_add(1, Ordering::Relaxed);
        let latency = now.since(answer.accepted);
        let bucket = LATENCY_BOUNDS.partition_point(|bound| *bound < latency.as_secs_f64());
        self.buckets[bucket].fetch_add(1, Ordering::Relaxed);
        let micros = u64::try_from(latency.as_micros()).unwrap_or(u64::MAX);
        self.latency_micros.fetch_add(micros, Ordering::Relaxed);
    }

    /// Counts a response.
    pub(crate) fn responded(&self, status: u16) {
        if let Some(index) = COUNTED_STATUSES.iter().position(|s| *s == status) {
            self.statuses[index].fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Counts a request that enters a handler.
    pub(crate) fn begin(&self) {
        let active = self.active.fetch_add(1, Ordering::AcqRel) + 1;
        self.peak_active.fetch_max(active, Ordering::AcqRel);
    }
}
