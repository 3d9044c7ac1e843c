//! Caches the depths of queues.

use std::time::Duration;

use tally_model::{Depth, QueueName};
use tokio::sync::Mutex;
use tokio::time::Instant;

/// How long a depth from Amazon is cached: each query is billed, and the counters take up to a minute to settle.
pub(crate) const AGE: Duration = Duration::from_secs(10);

/// The cached depth of each queue, by [`QueueName::index`].
#[derive(Debug, Default)]
pub(crate) struct Depths([Mutex<Option<(Instant, Depth)>>; QueueName::ALL.len()]);

impl Depths {
    /// The last answer if it is younger than `age`, else the answer to `ask`. Concurrent callers share one query.
    pub(crate) async fn get<E>(
        &self,
        queue: QueueName,
        age: Duration,
        ask: impl Future<Output = Result<Depth, E>>,
    ) -> Result<Depth, E> {
        let mut known = self.0[queue.index()].lock().await;
        if let Some((at, depth)) = *known
            && at.elapsed() < age
        {
            return Ok(depth);
        }
        let depth = ask.await?;
        *known = Some((Instant::now(), depth));
        Ok(depth)
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    /// A depth is cached for its maximum age, separately for each queue, and a failure is not cached.
    #[tokio::test(start_paused = true)]
    async fn a_depth_is_asked_for_once_in_its_age() {
        let (depths, requested) = (Depths::default(), Cell::new(0));
        let ask = async |queue, answer: Result<u64, ()>| {
            let question = async {
                requested.set(requested.get() + 1);
                answer.map(|visible| Depth {
                    visible,
                    in_flight: 0,
                })
            };
            depths.get(queue, AGE, question).await.map(|depth| depth.visible)
        };
        assert_eq!(ask(QueueName::Inbound, Err(())).await, Err(()));
        assert_eq!(ask(QueueName::Inbound, Ok(1)).await, Ok(1));
        for _ in 0..900 {
            tokio::time::advance(AGE / 1000).await;
            assert_eq!(ask(QueueName::Inbound, Ok(2)).await, Ok(1));
        }
        assert_eq!(ask(QueueName::Dead, Ok(3)).await, Ok(3));
        tokio::time::advance(AGE).await;
        assert_eq!(ask(QueueName::Inbound, Ok(4)).await, Ok(4));
        assert_eq!(requested.get(), 4);
    }
}
