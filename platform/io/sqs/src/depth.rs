//! How full a queue is, as far as SQS knows.

use std::collections::HashMap;
use std::time::Duration;

use aws_sdk_sqs::types::QueueAttributeName;
use tally_model::{Depth, QueueName};
use tokio::sync::Mutex;
use tokio::time::Instant;

use crate::sqs::Inner;
use crate::{Error, setup};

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

/// Amazon counts over many servers: the two numbers are of no common moment, and they "become consistent at least 1 minute
/// after producers stop sending" (API reference, `GetQueueAttributes`). `tally serve queue` counts exactly.
pub(crate) async fn depth(sqs: &Inner, queue: QueueName) -> Result<Depth, Error> {
    let name = sqs.name(queue);
    let asked = sqs
        .client
        .get_queue_attributes()
        .queue_url(sqs.url(queue))
        .attribute_names(QueueAttributeName::ApproximateNumberOfMessages)
        .attribute_names(QueueAttributeName::ApproximateNumberOfMessagesNotVisible)
        .send()
        .await;
    let asked = asked.map_err(|error| sqs.failed("GetQueueAttributes", queue, &error))?;
    let empty = HashMap::new();
    let attributes = asked.attributes().unwrap_or(&empty);
    let count = |attribute: QueueAttributeName| {
        let text = attributes.get(&attribute);
        text.and_then(|text| text.parse().ok())
            .ok_or_else(|| setup::unanswered("GetQueueAttributes", name, attribute.as_str()))
    };
    Ok(Depth {
        visible: count(QueueAttributeName::ApproximateNumberOfMessages)?,
        in_flight: count(QueueAttributeName::ApproximateNumberOfMessagesNotVisible)?,
    })
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    /// Claim: a depth is cached for its maximum age, separately for each queue, and a failure is not cached.
    #[tokio::test(start_paused = true)]
    async fn a_depth_is_asked_for_once_in_its_age() {
        let (depths, asked) = (Depths::default(), Cell::new(0));
        let ask = async |queue, answer: Result<u64, ()>| {
            let question = async {
                asked.set(asked.get() + 1);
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
        assert_eq!(asked.get(), 4);
    }
}
