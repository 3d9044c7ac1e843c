//! The attributes of a queue that this server keeps, with their ranges and defaults.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::fault::{ErrorKind, SqsError};

/// Only the attributes that were set, without defaults, because `CreateQueue` compares only those that it is given.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Attributes(BTreeMap<String, String>);

struct NumericAttribute {
    name: &'static str,
    min: u64,
    max: u64,
    default: u64,
}

/// `MaximumMessageSize` is also bounded by the server's limit, which the functions below take as `max_bytes`.
const NUMERIC_ATTRIBUTES: &[NumericAttribute] = &[
    NumericAttribute {
        name: "DelaySeconds",
        min: 0,
        max: 900,
        default: 0,
    },
    NumericAttribute {
        name: "MaximumMessageSize",
        min: 1024,
        max: u64::MAX,
        default: u64::MAX,
    },
    NumericAttribute {
        name: "MessageRetentionPeriod",
        min: 60,
        max: 1_209_600,
        default: 345_600,
    },
    NumericAttribute {
        name: "ReceiveMessageWaitTimeSeconds",
        min: 0,
        max: 20,
        default: 0,
    },
    NumericAttribute {
        name: "VisibilityTimeout",
        min: 0,
        max: 43_200,
        default: 30,
    },
];
/// The attribute that names a dead-letter queue.
const REDRIVE: &str = "RedrivePolicy";

/// A redrive policy, as the client wrote it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RedrivePolicy {
    pub(crate) dead_letter_arn: String,
    /// How often a message may be received before it moves there (`maxReceiveCount`).
    pub(crate) max_receives: u32,
}

impl Attributes {
    /// Parses the attributes that a client sets; `max_bytes` bounds `MaximumMessageSize`. Fails as a whole if
    /// any is invalid.
    pub(crate) fn parse(given: BTreeMap<String, String>, max_bytes: usize) -> Result<Self, SqsError> {
        let mut validated = BTreeMap::new();
        for (name, value) in given {
            let value = match NUMERIC_ATTRIBUTES.iter().find(|attribute| attribute.name == name) {
                Some(&NumericAttribute { min, max, .. }) => {
                    normalize_number(&name, &value, min, max.min(server_maximum(&name, max_bytes)))?
                }
                // An empty value asks for the policy to be removed.
                None if name == REDRIVE && value.is_empty() => value,
                None if name == REDRIVE => {
                    parse_redrive_policy(&value)?;
                    value
                }
                None => return Err(unknown_attribute(&name)),
            };
            validated.insert(name, value);
        }
        Ok(Self(validated))
    }

    /// Overwrites attributes with those of `given`. An empty redrive policy removes the policy.
    pub(crate) fn merge(&mut self, given: Self) {
        self.0.extend(given.0);
        self.0.retain(|name, value| name != REDRIVE || !value.is_empty());
    }

    /// The first attribute here whose value differs from that of `queue`.
    pub(crate) fn first_difference(&self, queue: &Self, max_bytes: usize) -> Option<&str> {
        let differs = |(name, value): &(&String, &String)| {
            let current = queue.value_or_default(name, max_bytes);
            // An empty value equals an attribute that is not set.
            current.as_deref() != Some(value.as_str()) && !(value.is_empty() && current.is_none())
        };
        self.0.iter().find(differs).map(|(name, _)| name.as_str())
    }

    /// The value of an attribute as clients see it. A numeric attribute that is not set has its default.
    pub(crate) fn value_or_default(&self, name: &str, max_bytes: usize) -> Option<String> {
        let explicit = self.0.get(name).cloned();
        explicit.or_else(|| {
            let attribute = NUMERIC_ATTRIBUTES
                .iter()
                .find(|attribute| attribute.name == name)?;
            // The default, capped by the server.
            Some(attribute.default.min(server_maximum(name, max_bytes)).to_string())
        })
    }

    /// Names of everything that has a value.
    pub(crate) fn names(&self) -> impl Iterator<Item = &str> {
        let redrive = self.0.contains_key(REDRIVE).then_some(REDRIVE);
        NUMERIC_ATTRIBUTES
            .iter()
            .map(|attribute| attribute.name)
            .chain(redrive)
    }

    /// The value of a numeric attribute; 0 for any other name.
    pub(crate) fn number(&self, name: &str, max_bytes: usize) -> u64 {
        let text = self.value_or_default(name, max_bytes);
        text.and_then(|text| text.parse().ok()).unwrap_or(0)
    }

    /// Where dead letters go.
    pub(crate) fn redrive_policy(&self) -> Option<RedrivePolicy> {
        parse_redrive_policy(self.0.get(REDRIVE)?).ok()
    }
}

/// The server's own bound of an attribute.
fn server_maximum(name: &str, max_bytes: usize) -> u64 {
    if name == "MaximumMessageSize" {
        max_bytes as u64
    } else {
        u64::MAX
    }
}

/// Checks that `value` is a number from `min` to `max`, and returns it in canonical form.
fn normalize_number(name: &str, value: &str, min: u64, max: u64) -> Result<String, SqsError> {
    let number = value.trim().parse::<u64>().ok();
    match number.filter(|number| (min..=max).contains(number)) {
        Some(number) => Ok(number.to_string()),
        None => Err(SqsError::new(
            ErrorKind::InvalidAttributeValue,
            format!("Invalid value for the parameter {name}: must be between {min} and {max}."),
        )),
    }
}

/// Reads a policy as Amazon takes it: the count as a number or as a text.
fn parse_redrive_policy(text: &str) -> Result<RedrivePolicy, SqsError> {
    let invalid = |reason: &str| {
        let message = format!("Value {text} for parameter RedrivePolicy is invalid. Reason: {reason}.");
        SqsError::new(ErrorKind::InvalidParameter, message)
    };
    let policy: Value =
        serde_json::from_str(text).map_err(|_| invalid("Redrive policy is not a valid JSON map"))?;
    let target = policy["deadLetterTargetArn"]
        .as_str()
        .ok_or_else(|| invalid("Redrive policy does not contain mandatory attribute: deadLetterTargetArn"))?;
    let count = &policy["maxReceiveCount"];
    let count = count
        .as_u64()
        .or_else(|| count.as_str()?.trim().parse().ok())
        .filter(|count| (1..=1000).contains(count))
        .ok_or_else(|| invalid("maxReceiveCount must be a number between 1 and 1000"))?;
    Ok(RedrivePolicy {
        dead_letter_arn: target.to_owned(),
        max_receives: count as u32,
    })
}

/// An attribute that this server does not keep.
pub(crate) fn unknown_attribute(name: &str) -> SqsError {
    let message = format!("The attribute {name} is unknown, or not offered by this server.");
    SqsError::new(ErrorKind::InvalidAttributeName, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    const LARGEST: usize = 1 << 20;

    fn read(name: &str, value: &str) -> Result<Attributes, SqsError> {
        Attributes::parse(BTreeMap::from([(name.to_owned(), value.to_owned())]), LARGEST)
    }

    /// The count of a redrive policy may be a number or a string, as at Amazon; the other cases are refused.
    #[test]
    fn redrive_policies_are_read_as_amazon_does() {
        for (count, expected) in [
            ("3", Some(3)),
            ("\"3\"", Some(3)),
            ("0", None),
            ("\"x\"", None),
            ("1001", None),
        ] {
            let policy = format!("{{\"deadLetterTargetArn\":\"arn:x\",\"maxReceiveCount\":{count}}}");
            let receives = read("RedrivePolicy", &policy)
                .ok()
                .and_then(|read| read.redrive_policy());
            assert_eq!(receives.map(|policy| policy.max_receives), expected, "{count}");
        }
        assert!(read("RedrivePolicy", "{}").is_err());
        assert!(read("RedrivePolicy", "[").is_err());
        assert_eq!(
            read("RedrivePolicy", "").map(|read| read.redrive_policy()),
            Ok(None)
        );
    }

    /// Numbers keep to their ranges, unknown names are refused, defaults are those of SQS.
    #[test]
    fn numbers_keep_to_their_ranges() {
        for (name, value, good) in [
            ("VisibilityTimeout", "0", true),
            ("VisibilityTimeout", "43200", true),
            ("VisibilityTimeout", "43201", false),
            ("DelaySeconds", "901", false),
            ("MaximumMessageSize", "1048576", true),
            ("MaximumMessageSize", "1048577", false),
            ("MaximumMessageSize", "1023", false),
            ("ReceiveMessageWaitTimeSeconds", "x", false),
            ("FifoQueue", "true", false),
        ] {
            assert_eq!(read(name, value).is_ok(), good, "{name} = {value}");
        }
        let defaults = Attributes::default();
        assert_eq!(defaults.number("VisibilityTimeout", LARGEST), 30);
        assert_eq!(defaults.number("MaximumMessageSize", LARGEST), 1 << 20);
    }

    /// Only given attributes are compared, a default equals the same value set explicitly, and a missing policy equals
    /// an empty one.
    #[test]
    fn only_given_attributes_are_compared() {
        let Ok(queue) = read("VisibilityTimeout", "7") else {
            panic!("it is right")
        };
        for (name, value, differs) in [
            ("VisibilityTimeout", "7", false),
            ("VisibilityTimeout", "8", true),
            ("DelaySeconds", "0", false),
            ("RedrivePolicy", "", false),
        ] {
            let given = read(name, value).expect("it is right");
            assert_eq!(
                given.first_difference(&queue, LARGEST).is_some(),
                differs,
                "{name} = {value}"
            );
        }
    }
}
