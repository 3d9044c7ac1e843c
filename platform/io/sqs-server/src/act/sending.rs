//! Checking a message before it is stored.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::Value;
use tally_embedded::QueueId;

use crate::digest;
use crate::envelope::{Attribute, Envelope};
use crate::fault::{ErrorKind, SqsError};
use crate::input::{LenientInt, check_range, required};
use crate::number::is_number;

/// The maximum number of attributes per message.
const MAX_ATTRIBUTES: usize = 10;

/// A message as it is sent; the fields of `SendMessage` without its queue, and of an entry of `SendMessageBatch`.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Draft {
    message_body: Option<String>,
    delay_seconds: Option<LenientInt>,
    message_attributes: Option<BTreeMap<String, Attribute>>,
    message_system_attributes: Option<Value>,
    message_deduplication_id: Option<Value>,
    message_group_id: Option<Value>,
}

/// A message that may be stored.
#[derive(Debug)]
pub(crate) struct Validated {
    pub(crate) id: String,
    /// The metadata and the body in their stored form; see [`Envelope::encode`].
    pub(crate) stored: String,
    /// How long the message stays invisible after it is sent; `None` for the queue's default.
    pub(crate) delay_seconds: Option<u64>,
    /// The size of the body and the attributes, which the size limits apply to.
    pub(crate) bytes: usize,
    pub(crate) body_digest: String,
    pub(crate) attributes_digest: Option<String>,
}

impl Draft {
    /// Checks everything but the size of a batch; `max_bytes` is the limit of `queue` in bytes.
    pub(crate) fn check(self, queue: QueueId, max_bytes: usize) -> Result<Validated, SqsError> {
        for (name, given) in [
            ("MessageSystemAttributes", self.message_system_attributes),
            ("MessageDeduplicationId", self.message_deduplication_id),
            ("MessageGroupId", self.message_group_id),
        ] {
            if given.is_some_and(|value| !value.is_null()) {
                let message = format!("{name} is not offered by this server.");
                return Err(SqsError::new(ErrorKind::Unsupported, message));
            }
        }

        let body = required("MessageBody", self.message_body)?;
        if body.is_empty() {
            return Err(SqsError::new(
                ErrorKind::MissingParameter,
                "The request must contain the parameter MessageBody.",
            ));
        }
        if let Some(character) = body.chars().find(|&character| !is_xml_character(character)) {
            let message = format!(
                "Invalid character {} in the message body.",
                character.escape_unicode()
            );
            return Err(SqsError::new(ErrorKind::InvalidContents, message));
        }

        let attributes = self.message_attributes.unwrap_or_default();
        check_attributes(&attributes)?;
        let attribute_bytes = |(name, attribute): (&String, &Attribute)| name.len() + attribute.size_bytes();
        let bytes = body.len() + attributes.iter().map(attribute_bytes).sum::<usize>();
        if bytes > max_bytes {
            let message = format!(
                "One or more parameters are invalid. Reason: Message must be shorter than {max_bytes} bytes."
            );
            return Err(SqsError::new(ErrorKind::InvalidParameter, message));
        }

        let delay = self
            .delay_seconds
            .map(|int| check_range("DelaySeconds", int.0, 0..=900));
        let attributes_digest = digest::of_attributes(&attributes);
        let envelope = Envelope::new(queue, attributes);
        let stored = envelope.encode(&body);
        Ok(Validated {
            stored: stored.map_err(|error| SqsError::new(ErrorKind::Internal, error.to_string()))?,
            id: envelope.id,
            delay_seconds: delay.transpose()?,
            bytes,
            body_digest: digest::of_text(&body),
            attributes_digest,
        })
    }
}

/// The characters of XML 1.0, which are all that SQS carries (API reference, `SendMessage`).
fn is_xml_character(character: char) -> bool {
    matches!(character, '\t' | '\n' | '\r' | '\u{20}'..='\u{d7ff}' | '\u{e000}'..='\u{fffd}' | '\u{10000}'..)
}

fn check_attributes(attributes: &BTreeMap<String, Attribute>) -> Result<(), SqsError> {
    let invalid = |message: String| Err(SqsError::new(ErrorKind::InvalidParameter, message));
    if attributes.len() > MAX_ATTRIBUTES {
        return invalid(format!(
            "Number of message attributes [{}] exceeds the allowed maximum [{MAX_ATTRIBUTES}].",
            attributes.len()
        ));
    }

    for (name, attribute) in attributes {
        let is_valid_byte = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
        let has_misplaced_dot = name.starts_with('.') || name.ends_with('.') || name.contains("..");
        let lowercase_name = name.to_ascii_lowercase();
        let is_reserved = lowercase_name.starts_with("aws.") || lowercase_name.starts_with("amazon.");
        if !(1..=256).contains(&name.len())
            || !name.bytes().all(is_valid_byte)
            || has_misplaced_dot
            || is_reserved
        {
            return invalid(format!("Message attribute name '{name}' is invalid."));
        }

        // A type may have a custom suffix, as in `Number.float`.
        let base_type = attribute.data_type.split('.').next().unwrap_or_default();
        let has_text = attribute
            .string_value
            .as_ref()
            .is_some_and(|text| !text.is_empty());
        let has_value_of_type = match base_type {
            "String" | "Number" => has_text && attribute.binary_value.is_none(),
            "Binary" => {
                attribute.string_value.is_none()
                    && attribute.decode_binary().is_some_and(|bytes| !bytes.is_empty())
            }
            _ => {
                return invalid(format!(
                    "The type of message attribute '{name}' is invalid. You must use only the following supported type prefixes: Binary, Number, String."
                ));
            }
        };

        if !has_value_of_type {
            return invalid(format!(
                "The message attribute '{name}' must contain a non-empty value of its type."
            ));
        }
        if base_type == "Number" && !attribute.string_value.as_deref().is_some_and(is_number) {
            return invalid(format!(
                "Can't cast the value of message (user) attribute '{name}' to a number."
            ));
        }
    }
    Ok(())
}
