//! Names of requests, tasks, sets and nodes, each with one text form that is used everywhere.

use serde::{Deserialize, Serialize};

use crate::text::{ParseIdError, text_serde};
use crate::{Layer, Operation};

/// A request, 128 bits, 32 lower-case hexadecimal digits. Derived from the idempotency key and the platform's secret, if the
/// client gave a key.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct RequestId(pub u128);

impl std::fmt::Display for RequestId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(hexadecimal(self.0, &mut [0; 32]))
    }
}

/// Writes the number to `buffer` as 32 hexadecimal digits.
fn hexadecimal(number: u128, buffer: &mut [u8; 32]) -> &str {
    const DIGITS: &[u8; 16] = b"0123456789abcdef";
    for (byte, digits) in number.to_be_bytes().iter().zip(buffer.as_chunks_mut::<2>().0) {
        *digits = [byte >> 4, byte & 15].map(|digit| DIGITS[usize::from(digit)]);
    }
    // Digits are ASCII.
    std::str::from_utf8(buffer).unwrap_or_default()
}

impl std::fmt::Debug for RequestId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{self}")
    }
}

impl std::str::FromStr for RequestId {
    type Err = ParseIdError;
    fn from_str(text: &str) -> Result<Self, ParseIdError> {
        let error = ParseIdError {
            expected: "a request id of 32 lower-case hexadecimal digits",
        };
        // `from_str_radix` alone would also accept upper case and a leading `+`.
        let is_lower_hex = |byte: u8| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
        if text.len() != 32 || !text.bytes().all(is_lower_hex) {
            return Err(error);
        }
        u128::from_str_radix(text, 16).map(Self).map_err(|_| error)
    }
}

text_serde!(RequestId);

/// One two-operand task of a request: `<request>.<index>`, indices in dependency order from 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct TaskId {
    /// The request it belongs to.
    pub request: RequestId,
    /// Its index in the request's DAG.
    pub index: u16,
}

impl std::fmt::Display for TaskId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}.{}", self.request, self.index)
    }
}

impl std::str::FromStr for TaskId {
    type Err = ParseIdError;
    fn from_str(text: &str) -> Result<Self, ParseIdError> {
        let error = ParseIdError {
            expected: "a task id such as `<request id>.0`",
        };
        let (request, index) = text.split_once('.').ok_or(error.clone())?;
        Ok(Self {
            request: request.parse()?,
            index: index.parse().map_err(|_| error)?,
        })
    }
}

text_serde!(TaskId);

/// A worker set: one worker and its replicas. `add-3`, `shared-1`, `fn12-4`. Numbers are never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct SetId {
    pub layer: Layer,
    /// Distinguishes sets of the same layer.
    pub number: u32,
}

impl SetId {
    /// All ids of a layer, as a range of a sorted map.
    pub const fn all_of(layer: Layer) -> std::ops::RangeInclusive<Self> {
        Self { layer, number: 0 }..=Self {
            layer,
            number: u32::MAX,
        }
    }
}

impl std::fmt::Display for SetId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}-{}", self.layer, self.number)
    }
}

impl std::str::FromStr for SetId {
    type Err = ParseIdError;
    fn from_str(text: &str) -> Result<Self, ParseIdError> {
        let error = ParseIdError {
            expected: "a set id such as `add-3`",
        };
        let (layer, number) = text.split_once('-').ok_or(error.clone())?;
        let layer = Layer::from_name(layer).ok_or(error.clone())?;
        Ok(Self {
            layer,
            number: number.parse().map_err(|_| error)?,
        })
    }
}

text_serde!(SetId);

/// Counts the memberships of a set; every change of a member raises it by one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Epoch(pub u32);

/// A member of the platform that can send and receive: `control`, `add-3/worker`, `add-3/replica-0`. A replacement keeps
/// the name of the member that it replaces and has a higher incarnation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub enum NodeId {
    /// The control plane (scheduler, cluster service, admin).
    Control,
    /// The worker of a set.
    Worker(SetId),
    /// A replica of a set, by its index from 0.
    Replica(SetId, u8),
}

impl NodeId {
    /// Whether its set takes calls of functions.
    pub fn runs_functions(self) -> bool {
        self.set().is_some_and(|set| set.layer.serves(Operation::Call))
    }

    /// The set it is part of, if any.
    pub const fn set(self) -> Option<SetId> {
        match self {
            Self::Control => None,
            Self::Worker(set) | Self::Replica(set, _) => Some(set),
        }
    }
}

impl std::fmt::Display for NodeId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Control => f.write_str("control"),
            Self::Worker(set) => write!(f, "{set}/worker"),
            Self::Replica(set, index) => write!(f, "{set}/replica-{index}"),
        }
    }
}

impl std::str::FromStr for NodeId {
    type Err = ParseIdError;
    fn from_str(text: &str) -> Result<Self, ParseIdError> {
        let error = ParseIdError {
            expected: "a node id such as `control`, `add-3/worker` or `add-3/replica-0`",
        };
        if text == "control" {
            return Ok(Self::Control);
        }
        let (set, member) = text.split_once('/').ok_or(error.clone())?;
        let set = set.parse()?;
        match member.strip_prefix("replica-") {
            Some(index) => Ok(Self::Replica(set, index.parse().map_err(|_| error)?)),
            None if member == "worker" => Ok(Self::Worker(set)),
            None => Err(error),
        }
    }
}

text_serde!(NodeId);

#[cfg(test)]
mod tests {
    use super::*;

    /// Every id can be written as text and read back.
    #[test]
    fn ids_round_trip_through_text() {
        let set = SetId {
            layer: Layer::Function(12),
            number: 7,
        };
        for node in [NodeId::Control, NodeId::Worker(set), NodeId::Replica(set, 3)] {
            assert_eq!(node.to_string().parse(), Ok(node));
        }
        let task = TaskId {
            request: RequestId(0xfeed),
            index: 41,
        };
        assert_eq!(task.to_string().parse(), Ok(task));
    }

    /// Near misses are refused instead of being read as something else.
    #[test]
    fn malformed_ids_are_refused() {
        for text in [
            "",
            "control ",
            "add/worker",
            "add-1/replica-x",
            "pow-1/worker",
            "add-1/leader",
        ] {
            assert!(text.parse::<NodeId>().is_err(), "{text}");
        }
        for text in ["", "FEED", "../x", "0123456789abcdef0123456789abcdeF"] {
            assert!(text.parse::<RequestId>().is_err(), "{text}");
        }
    }
}
