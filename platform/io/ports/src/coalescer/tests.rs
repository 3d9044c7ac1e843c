//! The coalescer in virtual time.

use futures::future::join_all;

use super::*;

const CALL_TIME: Duration = Duration::from_millis(5);
const INTERVAL: Duration = Duration::from_millis(30);
const POISON: u64 = u64::MAX;

#[derive(Clone, Debug, PartialEq, thiserror::Error)]
#[error("refused")]
struct Refused;

impl Failure for Refused {
    fn is_transient(&self) -> bool {
        false
    }
}

/// Echoes its entries, and refuses every call that contains [`POISON`].
struct Service {
    coalescer: Coalescer<u64, u64, Refused>,
    calls: Arc<Mutex<usize>>,
}

impl Service {
    fn new(is_awaited: bool) -> Self {
        Self {
            coalescer: Coalescer::new(Pacing {
                interval: INTERVAL,
                full_batch: 10,
                delays_a_client: is_awaited,
            }),
            calls: Arc::default(),
        }
    }

    /// Checks that the caller gets its own results, and returns by how much it was delayed.
    async fn send(&self, after_millis: u64, entries: Vec<u64>) -> Result<Duration, Refused> {
        tokio::time::sleep(Duration::from_millis(after_millis)).await;
        let calls = Arc::clone(&self.calls);
        let call = move |entries: Vec<u64>| {
            *lock(&calls) += 1;
            async move {
                tokio::time::sleep(CALL_TIME).await;
                if entries.contains(&POISON) {
                    return Err(Refused);
                }
                Ok(entries)
            }
        };
        let began = Instant::now();
        assert_eq!(self.coalescer.join(entries.clone(), call).await?, entries);
        Ok(began.elapsed().saturating_sub(CALL_TIME))
    }

    async fn longest_delay(&self, arrival_millis: impl Iterator<Item = u64>) -> Duration {
        let delays = join_all(arrival_millis.map(|at| self.send(at, vec![at]))).await;
        delays.into_iter().map(Result::unwrap).max().unwrap()
    }
}

#[tokio::test(start_paused = true)]
async fn a_caller_that_is_alone_never_waits() {
    let service = Service::new(true);
    for entry in 0..500 {
        assert_eq!(service.send(0, vec![entry]).await, Ok(Duration::ZERO));
    }
}

#[tokio::test(start_paused = true)]
async fn rare_callers_do_not_wait_although_they_overlap() {
    let pairs = (0..100).flat_map(|pair| [50 * pair, 50 * pair + 2]);
    assert_eq!(Service::new(true).longest_delay(pairs).await, Duration::ZERO);
}

#[tokio::test(start_paused = true)]
async fn frequent_callers_share_calls_and_wait_at_most_the_interval() {
    let service = Service::new(true);
    assert!(service.longest_delay((0..8_000).step_by(4)).await <= INTERVAL);
    let calls = *lock(&service.calls);
    assert!(calls < 400, "{calls} calls for 2,000 entries");
}

#[tokio::test(start_paused = true)]
async fn a_call_that_no_client_awaits_is_delayed_until_it_is_full() {
    let service = Service::new(false);
    let sends = [(0, 0..1), (6, 1..3), (9, 3..11), (19, 11..12)];
    let delays = join_all(sends.map(|(at, entries)| service.send(at, entries.collect()))).await;
    assert_eq!(
        delays,
        [0, 3, 0, 20].map(|millis| Ok(Duration::from_millis(millis)))
    );
}

#[tokio::test(start_paused = true)]
async fn a_rejected_batch_fails_only_the_offending_caller() {
    let service = Service::new(false);
    let sends = [(0, 1), (2, POISON), (3, 2)];
    let outcomes = join_all(sends.map(|(at, entry)| service.send(at, vec![entry]))).await;
    let succeeded: Vec<bool> = outcomes.iter().map(Result::is_ok).collect();
    assert_eq!(succeeded, [true, false, true]);
}
