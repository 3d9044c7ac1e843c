//! Lets callers share one call to a remote store. A call costs both sides about as much for ten entries as for one, and Amazon
//! bills by the call.
//!
//! The first caller starts a batch, and later callers add their entries to it. The batch is sent when it is full or its
//! delay (see `Pacing`) is over, and each caller gets the results of its own entries.

#[cfg(test)]
mod tests;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::{Notify, oneshot};
use tokio::time::Instant;

use crate::Failure;

/// The time constant of the estimated rate of entries, and for how long an overlap of callers is remembered.
const TRAFFIC_WINDOW: Duration = Duration::from_millis(500);
/// A delay that a client notices is worthwhile only if it can be expected to collect this many entries.
const MIN_EXPECTED_ENTRIES: f64 = 3.0;

/// When a call waits for more entries.
#[derive(Clone, Copy, Debug)]
pub struct Pacing {
    /// A call waits until this long after the start of the previous one.
    pub interval: Duration,
    /// A call with this many entries waits no longer.
    pub full_batch: usize,
    /// Whether a client waits for the call. It is then delayed only while entries are frequent and callers overlap.
    pub delays_a_client: bool,
}

/// Coalesces calls of one kind. A call takes entries `T`, and returns an `R` for each in the same order, or fails as a whole.
#[derive(Debug)]
pub struct Coalescer<T, R, E> {
    pacing: Pacing,
    state: Arc<Mutex<State<T, R, E>>>,
}

#[derive(Debug)]
struct Caller<R, E> {
    entry_count: usize,
    outcome: oneshot::Sender<Result<Vec<R>, E>>,
}

#[derive(Debug)]
struct State<T, R, E> {
    /// The entries of the next call. Each caller waits for its outcome, so there are no more than the callers hold themselves.
    entries: Vec<T>,
    callers: Vec<Caller<R, E>>,
    /// Ends the wait of the next call.
    batch_full: Arc<Notify>,
    /// Calls that have begun and not ended.
    in_flight: usize,
    last_call: Option<Instant>,
    traffic: Traffic,
}

/// What recent callers suggest about the next ones.
#[derive(Debug, Default)]
struct Traffic {
    /// The estimated rate, as of `last_entry`.
    entries_per_second: f64,
    last_entry: Option<Instant>,
    /// When a caller last came before another had its outcome.
    last_overlap: Option<Instant>,
}

impl Traffic {
    fn record(&mut self, now: Instant, entries: usize, overlaps: bool) {
        let elapsed = now - self.last_entry.unwrap_or(now);
        self.last_entry = Some(now);
        // An exponentially weighted moving average.
        self.entries_per_second *= (-elapsed.div_duration_f64(TRAFFIC_WINDOW)).exp();
        self.entries_per_second += entries as f64 / TRAFFIC_WINDOW.as_secs_f64();
        if overlaps {
            self.last_overlap = Some(now);
        }
    }

    /// Whether waiting for `interval` is likely to collect more entries.
    /// A high rate is not enough: one caller that makes call after call would wait for nobody.
    fn expects_more_within(&self, now: Instant, interval: Duration) -> bool {
        self.last_overlap
            .is_some_and(|overlap| now - overlap < TRAFFIC_WINDOW)
            && self.entries_per_second * interval.as_secs_f64() >= MIN_EXPECTED_ENTRIES
    }
}

fn lock<T>(state: &Mutex<T>) -> MutexGuard<'_, T> {
    state.lock().unwrap_or_else(PoisonError::into_inner)
}

impl<T: Clone + Send + 'static, R: Send + 'static, E: Failure + Clone> Coalescer<T, R, E> {
    /// A coalescer whose first call does not wait.
    pub fn new(pacing: Pacing) -> Self {
        let state = State {
            entries: Vec::new(),
            callers: Vec::new(),
            batch_full: Arc::default(),
            in_flight: 0,
            last_call: None,
            traffic: Traffic::default(),
        };
        Self {
            pacing,
            state: Arc::new(Mutex::new(state)),
        }
    }

    /// Runs `call` on these entries, possibly together with those of other callers. It may get more than a full batch.
    ///
    /// # Errors
    /// A transient error of the shared call, or any error of a call with these entries alone.
    pub async fn join<C, F>(&self, entries: Vec<T>, call: C) -> Result<Vec<R>, E>
    where
        C: Fn(Vec<T>) -> F + Clone + Send + 'static,
        F: Future<Output = Result<Vec<R>, E>> + Send + 'static,
    {
        let (sender, outcome) = oneshot::channel();
        {
            let now = Instant::now();
            let mut state = lock(&self.state);
            let is_first = state.callers.is_empty();
            let overlaps = !is_first || state.in_flight > 0;
            state.traffic.record(now, entries.len(), overlaps);
            state.entries.extend_from_slice(&entries);
            state.callers.push(Caller {
                entry_count: entries.len(),
                outcome: sender,
            });

            if is_first {
                // A fresh signal, so that one left over from the previous batch cannot end this batch's wait.
                state.batch_full = Arc::default();
                // Spawned, so that cancelling this caller does not affect the others.
                tokio::spawn(flush(
                    Arc::clone(&self.state),
                    self.next_call_time(&state, now),
                    call.clone(),
                ));
            }
            if state.entries.len() >= self.pacing.full_batch {
                state.batch_full.notify_one();
            }
        }
        match outcome.await {
            Ok(outcome) => outcome,
            // The shared call gave no outcome (see `flush`), so these entries are retried alone.
            Err(_) => call(entries).await,
        }
    }

    /// Until when the next call waits; none if it does not.
    fn next_call_time(&self, state: &State<T, R, E>, now: Instant) -> Option<Instant> {
        let interval = self.pacing.interval;
        if self.pacing.delays_a_client && !state.traffic.expects_more_within(now, interval) {
            return None;
        }
        let due = state.last_call? + interval;
        (due > now).then_some(due)
    }
}

/// Makes the next call, and gives each caller its part of the outcome. Callers that get none make their own call.
async fn flush<T, R, E, F>(
    state: Arc<Mutex<State<T, R, E>>>,
    due: Option<Instant>,
    call: impl FnOnce(Vec<T>) -> F,
) where
    E: Failure + Clone,
    F: Future<Output = Result<Vec<R>, E>>,
{
    if let Some(due) = due {
        let batch_full = Arc::clone(&lock(&state).batch_full);
        let _timed_out = tokio::time::timeout_at(due, batch_full.notified()).await;
    }
    let (entries, callers) = {
        let mut state = lock(&state);
        state.in_flight += 1;
        state.last_call = Some(Instant::now());
        (
            std::mem::take(&mut state.entries),
            std::mem::take(&mut state.callers),
        )
    };
    let mut outcome = call(entries).await.map(Vec::into_iter);
    lock(&state).in_flight -= 1;

    // One caller's entry may have failed the whole call. Dropping the channels makes each caller try again alone.
    if callers.len() > 1 && outcome.as_ref().is_err_and(|error| !error.is_transient()) {
        return;
    }
    for caller in callers {
        let part = match &mut outcome {
            Ok(results) => Ok(results.take(caller.entry_count).collect()),
            Err(error) => Err(error.clone()),
        };
        // A caller that has gone needs no outcome.
        let _ = caller.outcome.send(part);
    }
}
