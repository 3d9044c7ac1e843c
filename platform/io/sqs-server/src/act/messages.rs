//! The actions `SendMessage`, `SendMessageBatch` and `ReceiveMessage`. An `Entry` here is a queue's record in the registry.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tally_embedded::QueueId;
use tally_model::{Delivery, Receipt};
use tokio::time::Instant;

use super::sending::{Draft, Validated};
use crate::attributes::unknown_attribute;
use crate::batch::{Batch, Results};
use crate::digest;
use crate::envelope::{Attribute, Envelope, unix_millis};
use crate::fault::{ErrorKind, SqsError};
use crate::input::{LenientInt, check_range};
use crate::registry::{ACCOUNT, Entry};
use crate::service::{Call, StringMap};

/// System attributes of messages that a client may ask for (API reference, `ReceiveMessage`). Messages here never have those of
/// FIFO queues, traces and encryption.
const SYSTEM_ATTRIBUTES: [&str; 11] = [
    "All",
    "ApproximateFirstReceiveTimestamp",
    "ApproximateReceiveCount",
    "AWSTraceHeader",
    "DeadLetterQueueSourceArn",
    "MessageDeduplicationId",
    "MessageGroupId",
    "SenderId",
    "SentTimestamp",
    "SequenceNumber",
    "SqsManagedSseEnabled",
];
/// How long a long poll waits at most before it ends empty because too many messages are in flight.
const OVER_LIMIT_DELAY: Duration = Duration::from_secs(1);

#[derive(Debug, Deserialize)]
pub(crate) struct SendOne {
    #[serde(rename = "QueueUrl")]
    queue_url: Option<String>,
    #[serde(flatten)]
    draft: Draft,
}

/// The response for a stored message.
#[derive(Debug, Serialize)]
pub(crate) struct Sent {
    #[serde(rename = "MessageId")]
    id: String,
    #[serde(rename = "MD5OfMessageBody")]
    body_digest: String,
    #[serde(rename = "MD5OfMessageAttributes", skip_serializing_if = "Option::is_none")]
    attributes_digest: Option<String>,
}

pub(crate) async fn send_one(call: Call<'_>, input: SendOne) -> Result<Sent, SqsError> {
    let (_, entry) = call.find_queue(input.queue_url.as_deref())?;
    let validated = input.draft.check(entry.id(), max_bytes(call, &entry))?;
    let mut sent = store(call, &entry, vec![validated]).await?;
    sent.pop()
        .ok_or_else(|| SqsError::new(ErrorKind::Internal, "nothing was stored"))
}

pub(crate) async fn send_batch(call: Call<'_>, input: Batch<Draft>) -> Result<Results<Sent>, SqsError> {
    let (_, entry) = call.find_queue(input.queue_url.as_deref())?;
    let limit = max_bytes(call, &entry);
    let mut valid_ids = Vec::new();
    let mut validated = Vec::new();
    let mut results = Vec::new();
    for (id, draft) in input.into_checked_entries()? {
        match draft.check(entry.id(), limit) {
            Ok(draft) => {
                valid_ids.push(id);
                validated.push(draft);
            }
            Err(fault) => results.push((id, Err(fault))),
        }
    }
    let total: usize = validated.iter().map(|item| item.bytes).sum();
    if total > call.service.config.message_bytes {
        let message = format!(
            "Batch requests cannot be longer than {} bytes. You have sent {total} bytes.",
            call.service.config.message_bytes
        );
        return Err(SqsError::new(ErrorKind::BatchTooLong, message));
    }
    let sent = store(call, &entry, validated).await?;
    results.extend(valid_ids.into_iter().zip(sent.into_iter().map(Ok)));
    Ok(results.into_iter().collect())
}

/// The longest message that a queue takes.
fn max_bytes(call: Call<'_>, entry: &Entry) -> usize {
    let server_limit = call.service.config.message_bytes;
    (entry.attributes.number("MaximumMessageSize", server_limit) as usize).min(server_limit)
}

/// Stores messages durably; those with the same delay in one commit.
async fn store(call: Call<'_>, entry: &Entry, validated: Vec<Validated>) -> Result<Vec<Sent>, SqsError> {
    let service = call.service;
    let budget = service.config.stored_bytes;
    if service.store.bytes() + validated.iter().map(|item| item.stored.len()).sum::<usize>() > budget {
        let message =
            format!("This server keeps at most {budget} bytes of messages. Receive and delete some first.");
        return Err(SqsError::new(ErrorKind::Throttled, message));
    }
    let default_delay = entry.attributes.number("DelaySeconds", 0);
    let mut by_delay: BTreeMap<u64, Vec<String>> = BTreeMap::new();
    let mut sent = Vec::with_capacity(validated.len());
    for item in validated {
        by_delay
            .entry(item.delay_seconds.unwrap_or(default_delay))
            .or_default()
            .push(item.stored);
        sent.push(Sent {
            id: item.id,
            body_digest: item.body_digest,
            attributes_digest: item.attributes_digest,
        });
    }
    for (delay, stored) in by_delay {
        service
            .store
            .send_to(entry.id(), stored, Duration::from_secs(delay))
            .await?;
    }
    service.metrics.count_sent(sent.len());
    Ok(sent)
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Receive {
    queue_url: Option<String>,
    max_number_of_messages: Option<LenientInt>,
    visibility_timeout: Option<LenientInt>,
    wait_time_seconds: Option<LenientInt>,
    /// The older name of the next field.
    #[serde(default)]
    attribute_names: Vec<String>,
    #[serde(default)]
    message_system_attribute_names: Vec<String>,
    #[serde(default)]
    message_attribute_names: Vec<String>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Received {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    messages: Vec<Message>,
}

#[derive(Debug, Serialize)]
pub(crate) struct Message {
    #[serde(rename = "MessageId")]
    id: String,
    #[serde(rename = "ReceiptHandle")]
    receipt: String,
    #[serde(rename = "MD5OfBody")]
    digest: String,
    #[serde(rename = "Body")]
    body: String,
    #[serde(rename = "Attributes", skip_serializing_if = "StringMap::is_empty")]
    system: StringMap,
    #[serde(rename = "MD5OfMessageAttributes", skip_serializing_if = "Option::is_none")]
    attributes_digest: Option<String>,
    #[serde(rename = "MessageAttributes", skip_serializing_if = "BTreeMap::is_empty")]
    attributes: BTreeMap<String, Attribute>,
}

pub(crate) async fn receive(call: Call<'_>, input: Receive) -> Result<Received, SqsError> {
    let (_, entry) = call.find_queue(input.queue_url.as_deref())?;
    let max_messages = input.max_number_of_messages.map_or(1, |int| int.0);
    let max_messages = check_range("MaxNumberOfMessages", max_messages, 1..=10)? as usize;
    let wait_seconds = match input.wait_time_seconds {
        Some(int) => check_range("WaitTimeSeconds", int.0, 0..=20)?,
        None => entry.attributes.number("ReceiveMessageWaitTimeSeconds", 0),
    };
    let lease = input
        .visibility_timeout
        .map(|int| check_range("VisibilityTimeout", int.0, 0..=12 * 60 * 60));
    let lease = lease.transpose()?.map(Duration::from_secs);

    let mut requested = input
        .attribute_names
        .iter()
        .chain(&input.message_system_attribute_names);
    if let Some(name) = requested.find(|name| !SYSTEM_ATTRIBUTES.contains(&name.as_str())) {
        return Err(unknown_attribute(name));
    }

    let store = &call.service.store;
    let wait = Duration::from_secs(wait_seconds);
    let _poll_guard = call.service.metrics.track_poll();
    let limit = call.service.config.in_flight;
    if store.message_counts(entry.id())?.in_flight >= limit {
        if wait.is_zero() {
            let message = format!("Too many messages in flight: the limit is {limit}.");
            return Err(SqsError::new(ErrorKind::OverLimit, message));
        }
        // A long poll gets no error, and its empty response is delayed so that clients do not return all at
        // once.
        let pause = tokio::time::timeout(wait.min(OVER_LIMIT_DELAY), call.service.stop.cancelled());
        let _ended = pause.await;
        return Ok(Received { messages: Vec::new() });
    }

    let wait_end = Instant::now() + wait;
    loop {
        let time_left = wait_end.saturating_duration_since(Instant::now());
        let deliveries = tokio::select! {
            biased;
            deliveries = store.receive_from(entry.id(), max_messages, time_left, lease) => deliveries?,
            () = call.service.stop.cancelled() => Vec::new(),
        };

        let is_wait_over = deliveries.is_empty();
        let messages = drop_expired(call, &entry, deliveries, &input)?;
        // If all received messages had expired and were deleted, a long poll goes on waiting.
        if is_wait_over || !messages.is_empty() {
            call.service.metrics.count_received(messages.len());
            return Ok(Received { messages });
        }
    }
}

/// Returns the messages within the queue's retention period, and deletes the others.
fn drop_expired(
    call: Call<'_>,
    entry: &Entry,
    deliveries: Vec<Delivery>,
    input: &Receive,
) -> Result<Vec<Message>, SqsError> {
    let oldest_retained_millis =
        unix_millis().saturating_sub(entry.attributes.number("MessageRetentionPeriod", 0) * 1000);
    let mut messages = Vec::with_capacity(deliveries.len());
    let mut expired = Vec::new();
    for delivery in deliveries {
        match Envelope::decode(&delivery.body) {
            Some((envelope, body)) if envelope.sent >= oldest_retained_millis => {
                messages.push(response_message(call, entry, envelope, body, &delivery, input));
            }
            // A message that cannot be decoded is deleted too.
            _ => expired.push(delivery.receipt),
        }
    }
    delete(call, entry, &expired)?;
    Ok(messages)
}

fn delete(call: Call<'_>, entry: &Entry, receipts: &[Receipt]) -> Result<(), SqsError> {
    for receipt in receipts {
        call.service.first_receives.forget(receipt);
    }
    if !receipts.is_empty() {
        call.service.store.delete_from(entry.id(), receipts)?;
    }
    Ok(())
}

/// Builds the response for one delivery, with the attributes that the client asked for.
fn response_message(
    call: Call<'_>,
    entry: &Entry,
    envelope: Envelope,
    body: &str,
    delivery: &Delivery,
    input: &Receive,
) -> Message {
    let first_receive_millis = call
        .service
        .first_receives
        .record(&delivery.receipt, unix_millis());
    // A message that was sent to another queue is a dead letter, and its receives there count too.
    let sent_to = envelope.queue.map(QueueId).filter(|queue| *queue != entry.id());
    let redrive_source = sent_to.and_then(|queue| call.service.registry.redrive_source(queue, entry.id()));
    let (source, earlier_receives) = redrive_source.unzip();
    let receive_count = delivery.received + earlier_receives.unwrap_or(0);
    let system_attributes = [
        (
            "ApproximateFirstReceiveTimestamp",
            Some(first_receive_millis.to_string()),
        ),
        // Across all queues.
        ("ApproximateReceiveCount", Some(receive_count.to_string())),
        ("DeadLetterQueueSourceArn", source.map(|name| call.arn_of(&name))),
        ("SenderId", Some(ACCOUNT.to_owned())),
        ("SentTimestamp", Some(envelope.sent.to_string())),
    ];

    let is_system_attribute_requested = |name: &str| {
        let mut names = input
            .attribute_names
            .iter()
            .chain(&input.message_system_attribute_names);
        names.any(|requested| requested == "All" || requested == name)
    };
    let system = system_attributes
        .into_iter()
        .filter(|(name, _)| is_system_attribute_requested(name));
    let system = system.filter_map(|(name, value)| Some((name.to_owned(), value?)));

    let is_attribute_requested = |name: &str| {
        input
            .message_attribute_names
            .iter()
            .any(|pattern| matches_pattern(pattern, name))
    };
    let mut attributes = envelope.attributes;
    attributes.retain(|name, _| is_attribute_requested(name));

    Message {
        id: envelope.id,
        receipt: delivery.receipt.0.clone(),
        digest: digest::of_text(body),
        body: body.to_owned(),
        system: system.collect(),
        attributes_digest: digest::of_attributes(&attributes),
        attributes,
    }
}

/// Whether an attribute is asked for: `All`, `.*`, `prefix.*` or its name (API reference, `ReceiveMessage`).
fn matches_pattern(pattern: &str, name: &str) -> bool {
    match pattern.strip_suffix(".*") {
        Some(prefix) => name.starts_with(prefix),
        None => pattern == "All" || pattern == name,
    }
}
