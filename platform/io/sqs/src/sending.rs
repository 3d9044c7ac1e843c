//! Sending: concurrent batches under both size limits, until every message is stored.

use std::sync::Arc;

use aws_sdk_sqs::types::SendMessageBatchRequestEntry;
use tally_model::QueueName;

use crate::Error;
use crate::batch::{FailedEntry, entries_error, failed_entries, in_batches, retry_failed, split_batches};
use crate::sqs::Inner;

const API_NAME: &str = "SendMessageBatch";

/// Stores all messages. After an error some may be stored, and a retry duplicates them, which at-least-once
/// delivery allows.
pub(crate) async fn send(sqs: &Arc<Inner>, queue: QueueName, bodies: Vec<String>) -> Result<(), Error> {
    let limit = sqs.config.message_bytes;
    if let Some(bytes) = bodies.iter().map(String::len).find(|bytes| *bytes > limit) {
        return Err(Error::TooLarge {
            queue: sqs.name(queue).to_owned(),
            bytes,
            limit,
        });
    }
    let shared = Arc::clone(sqs);
    let call = move |bodies| send_in_batches(Arc::clone(&shared), queue, bodies);
    // Messages of concurrent callers are combined into shared calls.
    let outcomes = sqs.sends[queue.index()].join(bodies, call).await?;
    let refused: Vec<FailedEntry> = outcomes.into_iter().flatten().collect();
    if refused.is_empty() {
        Ok(())
    } else {
        Err(entries_error(API_NAME, sqs.name(queue), &refused, false))
    }
}

/// Returns a failure for each message that can never be stored.
async fn send_in_batches(
    sqs: Arc<Inner>,
    queue: QueueName,
    bodies: Vec<String>,
) -> Result<Vec<Option<FailedEntry>>, Error> {
    let sizes: Vec<usize> = bodies.iter().map(String::len).collect();
    let (sqs, bodies) = (&*sqs, &bodies);
    in_batches(&split_batches(&sizes, sqs.config.batch_bytes), |range| {
        let bodies = &bodies[range];
        retry_failed(API_NAME, sqs.name(queue), bodies.len(), move |pending| {
            send_batch(sqs, queue, bodies, pending)
        })
    })
    .await
}

/// Makes one call for the bodies at the `pending` indices, and returns the entries that failed.
async fn send_batch(
    sqs: &Inner,
    queue: QueueName,
    bodies: &[String],
    pending: Vec<usize>,
) -> Result<Vec<FailedEntry>, Error> {
    let mut call = sqs.client.send_message_batch().queue_url(sqs.url(queue));
    for &index in &pending {
        let entry = SendMessageBatchRequestEntry::builder()
            .id(index.to_string())
            .message_body(&bodies[index]);
        let entry = entry.build().map_err(|error| Error::Config(error.to_string()))?;
        call = call.entries(entry);
    }
    let response = call.send().await;
    let response = response.map_err(|error| sqs.call_error(API_NAME, queue, &error))?;
    let succeeded = response.successful().iter().map(|entry| entry.id());
    Ok(failed_entries(&pending, succeeded, response.failed()))
}
