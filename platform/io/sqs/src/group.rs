//! Lets concurrent callers share one call to SQS. A call costs both sides about as much for ten messages as for one, and Amazon
//! bills by the call.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tally_ports::Failure as _;
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::Error;
use crate::batch::FailedEntry;

/// The time between two calls while callers overlap. A caller that is alone never waits.
const MIN_INTERVAL: Duration = Duration::from_millis(20);

/// The entries that failed permanently, by their position among those of the caller.
type Outcome = Result<Vec<FailedEntry>, Error>;

/// Coalesces the calls of one kind to one queue.
#[derive(Debug)]
pub(crate) struct Coalescer<T>(Arc<Mutex<State<T>>>);

#[derive(Debug)]
struct State<T> {
    /// The entries of the next call. Each caller waits for its outcome, so there are no more than the callers hold themselves.
    entries: Vec<T>,
    /// For each caller, the number of its entries and the channel for its outcome.
    callers: Vec<(usize, oneshot::Sender<Outcome>)>,
    /// Calls that have begun and not ended.
    in_flight: usize,
    /// When the last call began, and whether several callers shared it.
    last_call: Option<(Instant, bool)>,
}

impl<T> Default for Coalescer<T> {
    fn default() -> Self {
        Self(Arc::new(Mutex::new(State {
            entries: Vec::new(),
            callers: Vec::new(),
            in_flight: 0,
            last_call: None,
        })))
    }
}

fn lock<T>(state: &Mutex<State<T>>) -> MutexGuard<'_, State<T>> {
    state.lock().unwrap_or_else(PoisonError::into_inner)
}

impl<T: Clone + Send + 'static> Coalescer<T> {
    /// Runs `call` on these entries, possibly batched with those of other callers.
    pub(crate) async fn join<C, F>(&self, entries: Vec<T>, call: C) -> Outcome
    where
        C: Fn(Vec<T>) -> F + Clone + Send + 'static,
        F: Future<Output = Outcome> + Send + 'static,
    {
        let (sender, outcome) = oneshot::channel();
        {
            let mut state = lock(&self.0);
            state.entries.extend_from_slice(&entries);
            state.callers.push((entries.len(), sender));
            // The first caller schedules the call. The call waits for more callers only if the last one was shared or any is
            // still in flight.
            if state.callers.len() == 1 {
                let last_call = state
                    .last_call
                    .filter(|(_, shared)| *shared || state.in_flight > 0);
                // Spawned, so that cancelling this caller does not affect the others.
                let due = last_call.map(|(began, _)| began + MIN_INTERVAL);
                tokio::spawn(flush(Arc::clone(&self.0), due, call.clone()));
            }
        }
        match outcome.await {
            Ok(outcome) => outcome,
            Err(_) => call(entries).await,
        }
    }
}

/// Makes the next call, and gives each caller its part of the outcome. Callers that get none make their own call.
async fn flush<T, F>(state: Arc<Mutex<State<T>>>, due: Option<Instant>, call: impl FnOnce(Vec<T>) -> F)
where
    F: Future<Output = Outcome>,
{
    if let Some(due) = due.filter(|due| *due > Instant::now()) {
        tokio::time::sleep_until(due).await;
    }
    let (entries, callers) = {
        let mut state = lock(&state);
        state.in_flight += 1;
        state.last_call = Some((Instant::now(), state.callers.len() > 1));
        (
            std::mem::take(&mut state.entries),
            std::mem::take(&mut state.callers),
        )
    };
    let outcome = call(entries).await;
    lock(&state).in_flight -= 1;
    // One caller's entry may have failed the whole call. Dropping the channels makes each caller try again alone.
    if callers.len() > 1 && outcome.as_ref().is_err_and(|error| !error.is_transient()) {
        return;
    }
    let mut offset = 0;
    for (count, caller) in callers {
        let own_failure = |failed: &FailedEntry| {
            let index = failed.index.checked_sub(offset).filter(|index| *index < count)?;
            Some(FailedEntry {
                index,
                ..failed.clone()
            })
        };
        let part = outcome
            .as_ref()
            .map(|failed| failed.iter().filter_map(own_failure).collect());
        // A caller that has gone needs no outcome.
        let _ = caller.send(part.map_err(Clone::clone));
        offset += count;
    }
}

#[cfg(test)]
mod tests {
    use futures::future::join_all;

    use super::*;

    /// A service that takes 5 ms, refuses the entry 13 by itself, and every call that contains 666 as a whole.
    #[derive(Default)]
    struct Service {
        coalescer: Coalescer<u32>,
        calls: Arc<Mutex<Vec<Vec<u32>>>>,
    }

    impl Service {
        async fn send(&self, after: u64, entries: &[u32]) -> Result<Vec<usize>, Error> {
            tokio::time::sleep(Duration::from_millis(after)).await;
            let calls = Arc::clone(&self.calls);
            let call = move |entries: Vec<u32>| {
                calls.lock().unwrap().push(entries.clone());
                async move {
                    tokio::time::sleep(Duration::from_millis(5)).await;
                    if entries.contains(&666) {
                        return Err(Error::Config("refused".to_owned()));
                    }
                    let refused = entries.iter().position(|entry| *entry == 13);
                    Ok(Vec::from_iter(refused.map(|index| FailedEntry {
                        index,
                        code: String::new(),
                        detail: String::new(),
                        retryable: false,
                    })))
                }
            };
            let failed = self.coalescer.join(entries.to_vec(), call).await?;
            Ok(failed.iter().map(|entry| entry.index).collect())
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_caller_that_is_alone_never_waits() {
        let (service, began) = (Service::default(), Instant::now());
        for entry in 0..4 {
            assert_eq!(service.send(0, &[entry]).await, Ok(vec![]));
        }
        assert_eq!(began.elapsed(), Duration::from_millis(20));
    }

    #[tokio::test(start_paused = true)]
    async fn callers_that_overlap_share_a_call_and_get_their_own_failures() {
        let service = Service::default();
        let sends = [(0, &[1][..]), (2, &[2, 3]), (9, &[4, 13]), (12, &[5])];
        let outcomes = join_all(sends.map(|(after, entries)| service.send(after, entries))).await;
        assert_eq!(outcomes, [Ok(vec![]), Ok(vec![]), Ok(vec![1]), Ok(vec![])]);
        assert_eq!(*service.calls.lock().unwrap(), [vec![1], vec![2, 3, 4, 13, 5]]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_rejected_batch_fails_only_the_offending_caller() {
        let service = Service::default();
        let sends = [(0, &[1][..]), (2, &[666]), (3, &[2])];
        let outcomes = join_all(sends.map(|(after, entries)| service.send(after, entries))).await;
        let succeeded: Vec<bool> = outcomes.iter().map(Result::is_ok).collect();
        assert_eq!(succeeded, [true, false, true]);
    }
}
