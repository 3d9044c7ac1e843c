//! Reading what clients send: required fields, numbers in either form, ranges.

use std::ops::RangeInclusive;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer};

use crate::fault::{ErrorKind, SqsError};

/// The input of an action. Unknown fields are ignored, as Amazon does: SDKs are newer than servers.
pub(crate) fn parse_input<T: DeserializeOwned>(body: &[u8]) -> Result<T, SqsError> {
    // A request without a body means one without parameters.
    let body = if body.is_empty() { b"{}" } else { body };
    serde_json::from_slice(body).map_err(|error| {
        SqsError::new(
            ErrorKind::Malformed,
            format!("the request cannot be read: {error}"),
        )
    })
}

/// A field that must be there.
pub(crate) fn required<T>(name: &str, value: Option<T>) -> Result<T, SqsError> {
    value.ok_or_else(|| {
        let message = format!("The request must contain the parameter {name}.");
        SqsError::new(ErrorKind::MissingParameter, message)
    })
}

/// Checks that the parameter `name` is within `range`, which must not include negative numbers.
pub(crate) fn check_range(name: &str, value: i64, range: RangeInclusive<i64>) -> Result<u64, SqsError> {
    if range.contains(&value) {
        Ok(value as u64)
    } else {
        let (min, max) = range.into_inner();
        let message = format!(
            "Value {value} for parameter {name} is invalid. Reason: Must be between {min} and {max}, if provided."
        );
        Err(SqsError::new(ErrorKind::InvalidParameter, message))
    }
}

/// An integer, as a JSON number or a string: Amazon takes both.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LenientInt(pub(crate) i64);

impl<'de> Deserialize<'de> for LenientInt {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        #[derive(Deserialize)]
        #[serde(untagged)]
        enum NumberOrText {
            Number(i64),
            Text(String),
        }
        match NumberOrText::deserialize(deserializer)? {
            NumberOrText::Number(number) => Ok(Self(number)),
            NumberOrText::Text(text) => text.trim().parse().map(Self).map_err(serde::de::Error::custom),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An integer is accepted as a JSON number or a string, and nothing else is.
    #[test]
    fn numbers_come_in_two_forms() {
        for (text, expected) in [
            ("2", Some(2)),
            ("\"2\"", Some(2)),
            ("\"x\"", None),
            ("2.5", None),
            ("[]", None),
        ] {
            assert_eq!(
                serde_json::from_str::<LenientInt>(text).ok().map(|int| int.0),
                expected,
                "{text}"
            );
        }
    }
}
