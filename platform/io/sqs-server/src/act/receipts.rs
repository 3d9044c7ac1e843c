//! Deleting received messages and changing their leases.

use std::time::Duration;

use serde::Deserialize;
use tally_embedded::QueueId;
use tally_model::Receipt;

use crate::batch::{Batch, EmptyResponse, Results};
use crate::fault::{ErrorKind, SqsError};
use crate::input::{LenientInt, check_range, required};
use crate::service::Call;

/// Amazon's limit of 12 hours.
const MAX_VISIBILITY_SECONDS: i64 = 43_200;

/// An entry of `DeleteMessageBatch`; `DeleteMessage` has these fields and a queue URL.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Held {
    receipt_handle: Option<String>,
}

/// An entry of `ChangeMessageVisibilityBatch`; `ChangeMessageVisibility` has these fields and a queue URL.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Lease {
    receipt_handle: Option<String>,
    visibility_timeout: Option<LenientInt>,
}

/// The input of an action on a single message: a queue URL and the fields of one batch entry.
#[derive(Debug, Deserialize)]
pub(crate) struct One<E> {
    #[serde(rename = "QueueUrl")]
    queue_url: Option<String>,
    #[serde(flatten)]
    input: E,
}

pub(crate) fn delete_one(call: Call<'_>, input: One<Held>) -> Result<EmptyResponse, SqsError> {
    let (_, queue) = call.find_queue(input.queue_url.as_deref())?;
    delete(call, queue.id(), input.input)
}

pub(crate) fn delete_batch(call: Call<'_>, input: Batch<Held>) -> Result<Results<EmptyResponse>, SqsError> {
    let (_, queue) = call.find_queue(input.queue_url.as_deref())?;
    let entries = input.into_checked_entries()?.into_iter();
    Ok(entries
        .map(|(id, held)| (id, delete(call, queue.id(), held)))
        .collect())
}

pub(crate) fn change_one(call: Call<'_>, input: One<Lease>) -> Result<EmptyResponse, SqsError> {
    let (_, queue) = call.find_queue(input.queue_url.as_deref())?;
    change_visibility(call, queue.id(), input.input)
}

pub(crate) fn change_batch(call: Call<'_>, input: Batch<Lease>) -> Result<Results<EmptyResponse>, SqsError> {
    let (_, queue) = call.find_queue(input.queue_url.as_deref())?;
    let entries = input.into_checked_entries()?.into_iter();
    Ok(entries
        .map(|(id, lease)| (id, change_visibility(call, queue.id(), lease)))
        .collect())
}

/// Deletes by receipt. A receipt is stale if its message has since been deleted or received again. As at Amazon,
/// a stale receipt deletes nothing and is not an error.
fn delete(call: Call<'_>, queue: QueueId, held: Held) -> Result<EmptyResponse, SqsError> {
    let receipt = parse_receipt(held.receipt_handle)?;
    let receipts = [receipt];
    let stale_count = call.service.store.delete_from(queue, &receipts)?;
    if stale_count == 0 {
        call.service.first_receives.forget(&receipts[0]);
    }
    call.service.metrics.count_deleted(receipts.len() - stale_count);
    Ok(EmptyResponse {})
}

fn change_visibility(call: Call<'_>, queue: QueueId, lease: Lease) -> Result<EmptyResponse, SqsError> {
    let receipt = parse_receipt(lease.receipt_handle)?;
    let seconds = required("VisibilityTimeout", lease.visibility_timeout)?.0;
    let timeout = Duration::from_secs(check_range(
        "VisibilityTimeout",
        seconds,
        0..=MAX_VISIBILITY_SECONDS,
    )?);
    let stale_count = call.service.store.extend_in(queue, &[receipt], timeout)?;
    match stale_count {
        0 => Ok(EmptyResponse {}),
        _ => Err(SqsError::new(
            ErrorKind::NotInflight,
            "The specified message is not in flight, or this is not its newest receipt handle.",
        )),
    }
}

/// Checks that a handle has the form of this server's receipts: three hexadecimal numbers, separated by dots.
fn parse_receipt(handle: Option<String>) -> Result<Receipt, SqsError> {
    let handle = required("ReceiptHandle", handle)?;
    let is_hexadecimal = |part: &str| u64::from_str_radix(part, 16).is_ok();
    if handle.split('.').count() == 3 && handle.split('.').all(is_hexadecimal) {
        Ok(Receipt(handle))
    } else {
        let message = format!("The input receipt handle \"{handle}\" is not a valid receipt handle.");
        Err(SqsError::new(ErrorKind::InvalidReceipt, message))
    }
}
