//! Recognises a reply that means "no such data", in any protocol.

use std::time::Duration;

use serde_json::Value;
use tally_clients::Exchange;
use tally_request::Status;

use crate::protocol::PreparedRequest;

/// Longer replies are not parsed: an empty one takes about 40 bytes per command.
const MAX_EMPTY_REPLY_BYTES: usize = 1_024;

/// A kind of empty reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Empty {
    /// 404, `NOT_FOUND`, nil, an empty array, or no rows.
    Nothing,
    /// A count of zero, as from `EXISTS` or `SELECT count(*)`.
    Zero,
}

impl Empty {
    /// None if the response has content, is an error, or never came.
    pub(crate) fn of(request: &PreparedRequest, exchange: &Exchange) -> Option<Self> {
        let response = exchange.response.as_ref()?;
        match request.status(response) {
            // Only protocols of commands, such as Redis and SQL, have this status. Their content has to be examined.
            Status::OK => request
                .decode(response, Duration::ZERO, |view| {
                    if view.size() > MAX_EMPTY_REPLY_BYTES {
                        return None;
                    }
                    Self::of_json(view.json()?)
                })
                .ok()?,
            status => status.is_gone().then_some(Self::Nothing),
        }
    }

    fn of_json(reply: &Value) -> Option<Self> {
        let is_zero = |value: &Value| value.as_u64() == Some(0) || value.as_bool() == Some(false);
        match reply {
            Value::Null => Some(Self::Nothing),
            // An array is empty if all its elements are. It counts as `Zero` if any element does.
            Value::Array(elements) => elements.iter().try_fold(Self::Nothing, |kind, element| {
                Some(kind.max(Self::of_json(element)?))
            }),
            // The result of an SQL statement.
            Value::Object(result) => match result.get("rows")?.as_array()?.as_slice() {
                // No rows were returned, and `count` says whether any were affected.
                [] => is_zero(result.get("count")?).then_some(Self::Nothing),
                // The single row of `SELECT count(*)` or `SELECT EXISTS (...)`.
                [row] => is_zero(row.get("count").or_else(|| row.get("exists"))?).then_some(Self::Zero),
                _ => None,
            },
            value => is_zero(value).then_some(Self::Zero),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stored_zero_or_empty_string_is_content() {
        for (reply, expected) in [
            ("null", Some(Empty::Nothing)),
            ("[null, []]", Some(Empty::Nothing)),
            (r#"{"rows": [], "value": null, "count": 0}"#, Some(Empty::Nothing)),
            ("0", Some(Empty::Zero)),
            (
                r#"{"rows": [{"count": 0}], "value": 0, "count": 1}"#,
                Some(Empty::Zero),
            ),
            (r#"{"rows": [{"amount": 0}], "value": 0, "count": 1}"#, None),
            (r#"{"rows": [], "value": null, "count": 1}"#, None),
            (r#"[null, "0"]"#, None),
            (r#""""#, None),
        ] {
            assert_eq!(
                Empty::of_json(&serde_json::from_str(reply).unwrap()),
                expected,
                "{reply}"
            );
        }
    }
}
