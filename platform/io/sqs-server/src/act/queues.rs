//! Queue actions: create, look up, describe, update, purge and delete.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::attributes::{Attributes, unknown_attribute};
use crate::batch::EmptyResponse;
use crate::fault::{ErrorKind, SqsError};
use crate::input::{LenientInt, check_range, required};
use crate::registry::Entry;
use crate::service::{Call, StringMap};

/// The maximum number of queues per list response.
const MAX_PAGE_SIZE: i64 = 1000;
/// Attributes that are counted or derived, beside those that are set.
const DERIVED_ATTRIBUTES: &[&str] = &[
    "ApproximateNumberOfMessages",
    "ApproximateNumberOfMessagesDelayed",
    "ApproximateNumberOfMessagesNotVisible",
    "CreatedTimestamp",
    "LastModifiedTimestamp",
    "QueueArn",
];

/// The input of `CreateQueue`.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Create {
    queue_name: Option<String>,
    attributes: Option<StringMap>,
    #[serde(rename = "tags")]
    tags: Option<Value>,
}

/// An answer with the URL of a queue.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct QueueUrlResponse {
    queue_url: String,
}

pub(crate) async fn create(call: Call<'_>, input: Create) -> Result<QueueUrlResponse, SqsError> {
    let name = required("QueueName", input.queue_name)?;
    let is_valid_byte = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-' || byte == b'_';
    if name.strip_suffix(".fifo").is_some() {
        return Err(SqsError::new(
            ErrorKind::Unsupported,
            "FIFO queues are not offered by this server.",
        ));
    }
    if !(1..=80).contains(&name.len()) || !name.bytes().all(is_valid_byte) {
        let message = "Can only include alphanumeric characters, hyphens, or underscores. 1 to 80 in length";
        return Err(SqsError::new(ErrorKind::InvalidParameter, message));
    }
    // An empty map sets no tag, so it is accepted.
    let is_empty_map = |tags: &Value| tags.as_object().is_some_and(serde_json::Map::is_empty);
    if input.tags.is_some_and(|tags| !is_empty_map(&tags)) {
        return Err(SqsError::new(
            ErrorKind::Unsupported,
            "Tags are not offered by this server.",
        ));
    }
    let service = call.service;
    let max_bytes = service.config.message_bytes;
    let attributes_to_set = Attributes::parse(input.attributes.unwrap_or_default(), max_bytes)?;
    service
        .registry
        .create(&service.store, &name, attributes_to_set, max_bytes)
        .await?;
    Ok(QueueUrlResponse {
        queue_url: call.url_of(&name),
    })
}

/// Input of an action that needs only a queue.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct OfQueue {
    queue_url: Option<String>,
}

pub(crate) async fn delete(call: Call<'_>, input: OfQueue) -> Result<EmptyResponse, SqsError> {
    let (name, _) = call.find_queue(input.queue_url.as_deref())?;
    call.service.registry.delete(&call.service.store, &name).await?;
    Ok(EmptyResponse {})
}

pub(crate) fn purge(call: Call<'_>, input: OfQueue) -> Result<EmptyResponse, SqsError> {
    let (_, entry) = call.find_queue(input.queue_url.as_deref())?;
    call.service.store.purge(entry.id());
    Ok(EmptyResponse {})
}

/// The input of `GetQueueUrl`.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Named {
    queue_name: Option<String>,
}

pub(crate) fn get_url(call: Call<'_>, input: Named) -> Result<QueueUrlResponse, SqsError> {
    let name = required("QueueName", input.queue_name)?;
    // Fails if the queue does not exist.
    call.service.registry.get(&name)?;
    Ok(QueueUrlResponse {
        queue_url: call.url_of(&name),
    })
}

/// The input of `ListQueues`.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct List {
    queue_name_prefix: Option<String>,
    max_results: Option<LenientInt>,
    next_token: Option<String>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct ListQueuesResponse {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    queue_urls: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    next_token: Option<String>,
}

pub(crate) fn list(call: Call<'_>, input: List) -> Result<ListQueuesResponse, SqsError> {
    let requested = input.max_results.map_or(MAX_PAGE_SIZE, |int| int.0);
    let limit = check_range("MaxResults", requested, 1..=MAX_PAGE_SIZE)? as usize;
    let prefix = input.queue_name_prefix.unwrap_or_default();
    // The token is the last name of the page before.
    let after = input.next_token.as_deref();
    // One extra name shows whether another page follows.
    let mut names = call.service.registry.names(&prefix, after, limit + 1);
    let has_more = names.len() > limit;
    names.truncate(limit);
    Ok(ListQueuesResponse {
        next_token: if has_more { names.last().cloned() } else { None },
        queue_urls: names.iter().map(|name| call.url_of(name)).collect(),
    })
}

/// The response of `ListDeadLetterSourceQueues`. It has the only list in the API whose name does not begin with a capital letter.
#[derive(Debug, Serialize)]
pub(crate) struct DeadLetterSourcesResponse {
    #[serde(rename = "queueUrls")]
    queue_urls: Vec<String>,
}

pub(crate) fn list_dead_letter_sources(
    call: Call<'_>,
    input: OfQueue,
) -> Result<DeadLetterSourcesResponse, SqsError> {
    let (name, _) = call.find_queue(input.queue_url.as_deref())?;
    let names = call.service.registry.dead_letter_sources(&call.arn_of(&name));
    Ok(DeadLetterSourcesResponse {
        queue_urls: names.iter().map(|name| call.url_of(name)).collect(),
    })
}

/// The input of `SetQueueAttributes`.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Set {
    queue_url: Option<String>,
    attributes: Option<StringMap>,
}

pub(crate) async fn set_attributes(call: Call<'_>, input: Set) -> Result<EmptyResponse, SqsError> {
    let (name, _) = call.find_queue(input.queue_url.as_deref())?;
    let attributes_to_set = required("Attributes", input.attributes)?;
    let attributes_to_set = Attributes::parse(attributes_to_set, call.service.config.message_bytes)?;
    call.service
        .registry
        .set_attributes(&call.service.store, &name, attributes_to_set)
        .await?;
    Ok(EmptyResponse {})
}

/// The input of `GetQueueAttributes`.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Describe {
    queue_url: Option<String>,
    attribute_names: Option<Vec<String>>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct GetAttributesResponse {
    #[serde(skip_serializing_if = "StringMap::is_empty")]
    attributes: StringMap,
}

pub(crate) fn get_attributes(call: Call<'_>, input: Describe) -> Result<GetAttributesResponse, SqsError> {
    let (name, entry) = call.find_queue(input.queue_url.as_deref())?;
    let requested = input.attribute_names.unwrap_or_default();
    let names: Vec<&str> = if requested.iter().any(|attribute| attribute == "All") {
        DERIVED_ATTRIBUTES
            .iter()
            .copied()
            .chain(entry.attributes.names())
            .collect()
    } else {
        requested.iter().map(String::as_str).collect()
    };
    let mut attributes = StringMap::new();
    for requested in names {
        if let Some(value) = attribute_value(call, &name, &entry, requested)? {
            attributes.insert(requested.to_owned(), value);
        }
    }
    Ok(GetAttributesResponse { attributes })
}

/// The value of an attribute; `None` for one that is known and not set.
fn attribute_value(
    call: Call<'_>,
    name: &str,
    entry: &Entry,
    requested: &str,
) -> Result<Option<String>, SqsError> {
    let counts = || call.service.store.message_counts(entry.id());
    Ok(Some(match requested {
        "ApproximateNumberOfMessages" => counts()?.visible.to_string(),
        "ApproximateNumberOfMessagesDelayed" => counts()?.delayed.to_string(),
        "ApproximateNumberOfMessagesNotVisible" => counts()?.in_flight.to_string(),
        "CreatedTimestamp" => entry.created.to_string(),
        "LastModifiedTimestamp" => entry.modified.to_string(),
        "QueueArn" => call.arn_of(name),
        // The only attribute without a default. The size limit (0 here) does not affect it.
        "RedrivePolicy" => return Ok(entry.attributes.value_or_default(requested, 0)),
        other => entry
            .attributes
            .value_or_default(other, call.service.config.message_bytes)
            .ok_or_else(|| unknown_attribute(other))?,
    }))
}
