//! Deleting and extending by receipt, in concurrent batches of ten; stale receipts are counted as far as SQS reports them.

use std::sync::Arc;
use std::time::Duration;

use aws_sdk_sqs::types::{ChangeMessageVisibilityBatchRequestEntry, DeleteMessageBatchRequestEntry};
use tally_model::{QueueName, Receipt};

use crate::Error;
use crate::batch::{FailedEntry, entries_error, failed_entries, in_batches, retry_failed, split_batches};
use crate::error::strip_namespace;
use crate::sqs::Inner;

/// The longest lease that SQS accepts.
const MAX_LEASE_SECONDS: u64 = 12 * 3600;
/// Codes by which SQS reports a stale receipt. It answers `InvalidParameterValue` for a receipt whose message was deleted, and
/// the receipt is the only value in an entry that can be wrong.
const STALE_CODES: &[&str] = &[
    "InvalidParameterValue",
    "MessageNotInflight",
    "ReceiptHandleIsInvalid",
];

/// What to do with received messages.
#[derive(Clone, Copy, Debug)]
pub(crate) enum ReceiptAction {
    /// Delete them.
    Delete,
    /// Set their lease to this many seconds.
    Extend(i32),
}

impl ReceiptAction {
    /// Leases are rounded up to whole seconds, so that none is shorter than requested.
    pub(crate) fn extend(lease: Duration) -> Self {
        let seconds = lease.as_secs() + u64::from(lease.subsec_nanos() > 0);
        Self::Extend(seconds.min(MAX_LEASE_SECONDS) as i32)
    }

    fn api_name(self) -> &'static str {
        match self {
            Self::Delete => "DeleteMessageBatch",
            Self::Extend(_) => "ChangeMessageVisibilityBatch",
        }
    }
}

/// Applies the action to all receipts; returns how many SQS reported as stale.
pub(crate) async fn apply(
    sqs: &Arc<Inner>,
    queue: QueueName,
    receipts: Vec<Receipt>,
    action: ReceiptAction,
) -> Result<usize, Error> {
    let name = sqs.name(queue);
    let shared = Arc::clone(sqs);
    let call = move |receipts| apply_in_batches(Arc::clone(&shared), queue, receipts, action);
    let refused = match action {
        // Deletes of concurrent callers are combined into shared calls.
        ReceiptAction::Delete => sqs.deletes[queue.index()].join(receipts, call).await?,
        ReceiptAction::Extend(_) => call(receipts).await?,
    };
    let (stale, other_failures): (Vec<_>, Vec<_>) = refused
        .into_iter()
        .flatten()
        .partition(|entry| STALE_CODES.contains(&strip_namespace(&entry.code)));
    if other_failures.is_empty() {
        Ok(stale.len())
    } else {
        Err(entries_error(action.api_name(), name, &other_failures, false))
    }
}

/// Returns a failure for each receipt that SQS refused permanently.
async fn apply_in_batches(
    sqs: Arc<Inner>,
    queue: QueueName,
    receipts: Vec<Receipt>,
    action: ReceiptAction,
) -> Result<Vec<Option<FailedEntry>>, Error> {
    let (sqs, receipts) = (&*sqs, &receipts);
    // Receipts have no size limit: with all sizes 0, batches are split by their number of entries alone.
    let ranges = split_batches(&vec![0; receipts.len()], 0);
    in_batches(&ranges, |range| {
        let receipts = &receipts[range];
        retry_failed(
            action.api_name(),
            sqs.name(queue),
            receipts.len(),
            move |pending| async move {
                match action {
                    ReceiptAction::Delete => delete(sqs, queue, receipts, pending).await,
                    ReceiptAction::Extend(seconds) => extend(sqs, queue, receipts, pending, seconds).await,
                }
            },
        )
    })
    .await
}

/// Makes one call for the receipts at the `pending` indices, and returns the entries that failed.
async fn delete(
    sqs: &Inner,
    queue: QueueName,
    receipts: &[Receipt],
    pending: Vec<usize>,
) -> Result<Vec<FailedEntry>, Error> {
    let mut call = sqs.client.delete_message_batch().queue_url(sqs.url(queue));
    for &index in &pending {
        let entry = DeleteMessageBatchRequestEntry::builder()
            .id(index.to_string())
            .receipt_handle(&receipts[index].0);
        call = call.entries(entry.build().map_err(|error| Error::Config(error.to_string()))?);
    }
    let response = call.send().await;
    let response =
        response.map_err(|error| sqs.call_error(ReceiptAction::Delete.api_name(), queue, &error))?;
    let succeeded = response.successful().iter().map(|entry| entry.id());
    Ok(failed_entries(&pending, succeeded, response.failed()))
}

/// Makes one call for the receipts at the `pending` indices, and returns the entries that failed.
async fn extend(
    sqs: &Inner,
    queue: QueueName,
    receipts: &[Receipt],
    pending: Vec<usize>,
    seconds: i32,
) -> Result<Vec<FailedEntry>, Error> {
    let mut call = sqs
        .client
        .change_message_visibility_batch()
        .queue_url(sqs.url(queue));
    for &index in &pending {
        let entry = ChangeMessageVisibilityBatchRequestEntry::builder()
            .id(index.to_string())
            .receipt_handle(&receipts[index].0)
            .visibility_timeout(seconds);
        call = call.entries(entry.build().map_err(|error| Error::Config(error.to_string()))?);
    }
    let response = call.send().await;
    let response =
        response.map_err(|error| sqs.call_error(ReceiptAction::Extend(seconds).api_name(), queue, &error))?;
    let succeeded = response.successful().iter().map(|entry| entry.id());
    Ok(failed_entries(&pending, succeeded, response.failed()))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A lease is never shorter than asked for, zero gives back, and the longest is what SQS takes.
    #[test]
    fn leases_round_up() {
        for (lease, expected) in [
            (Duration::ZERO, 0),
            (Duration::from_millis(1), 1),
            (Duration::from_secs(30), 30),
            (Duration::from_millis(30_001), 31),
            (Duration::from_hours(100), 43_200),
        ] {
            assert!(
                matches!(ReceiptAction::extend(lease), ReceiptAction::Extend(seconds) if seconds == expected),
                "{lease:?}"
            );
        }
    }
}
