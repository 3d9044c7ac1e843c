//! The messages between harness and agents.
//!
//! An agent's frame is its kind (one byte), the length of its body (four bytes, little endian) and its body.

use std::io::{self, Read};

use serde::{Deserialize, Serialize};
use tally_config::{Experiment, Share};

use crate::error::AgentError;

/// The size limit of a body, in bytes. It has room for a response with thousands of certificates.
const BODY_MAX: usize = 64 << 20;
/// The kind and the length of the body.
const HEADER_BYTES: usize = 5;
/// The kind of a [`Status`] frame. All other kinds are [`Data`].
const STATUS_KIND: u8 = 0;
const MAX_KIND: u8 = 3;

/// What an agent has to do.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Assignment {
    /// Every agent makes the plan from this; hashes show whether the plans are equal.
    pub experiment: Experiment,
    /// The agent's index, from 0.
    pub index: u32,
    /// The total number of agents.
    pub of: u32,
    /// The address at which the agent reaches the system under test.
    pub address: std::net::SocketAddr,
    /// The other addresses of that system, if it has several.
    #[serde(default)]
    pub others: Vec<std::net::SocketAddr>,
    /// Names the run in the ids of requests.
    pub tag: String,
    /// The trial number, from 1.
    pub trial: u32,
    /// Extra settings for this kind of system under test. They may contain secrets.
    pub details: serde_json::Value,
}

impl Assignment {
    /// The agent's part of the plan.
    ///
    /// # Errors
    /// If there is no such part.
    pub fn share(&self) -> Result<Share, AgentError> {
        let Self { index, of, .. } = *self;
        Share::new(index, of).ok_or(AgentError::NoSuchShare { index, of })
    }
}

/// A message from the harness to an agent.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Instruction {
    /// The agent's assignment; always the first instruction.
    Assign(Box<Assignment>),
    /// Report the current wall-clock time.
    Clock,
    /// The trial begins when the wall clock shows this, in nanoseconds since 1970.
    Start(u64),
    /// Something that the load depends on has changed. It may contain secrets.
    Update(serde_json::Value),
    /// Send nothing more.
    Stop,
    /// The harness waits for no more responses: report what remains and finish.
    Finish,
    /// The harness has read all reports; the agent may exit.
    Dismiss,
}

/// A message from an agent to the harness.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Frame {
    Status(Status),
    Data(Data),
}

/// The result of a request. Its encoding is specific to the kind of system under test.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Data {
    /// Identifies the encoding of the body; from 1 to 3.
    pub kind: u8,
    /// At most 64 MiB.
    pub body: Vec<u8>,
}

/// The report of one lane.
#[derive(Debug)]
pub struct LaneReport {
    /// The agent that ran it; none for this process.
    pub agent: Option<u32>,
    /// Whether its requests had fixed due times.
    pub open: bool,
    /// See [`tally_clients::Report`].
    pub report: tally_clients::Report,
}

/// A control message: anything other than the result of a request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Status {
    /// Ready to start; has the [`tally_config::Plan::hash`] of the agent's plan.
    Ready(String),
    /// The wall clock, in nanoseconds since 1970.
    Clock(u64),
    /// A heartbeat.
    Alive,
    /// All requests of one lane have been sent.
    Lane {
        /// Whether its requests had fixed due times.
        open: bool,
        report: Box<tally_clients::Report>,
    },
    /// All lanes have been sent.
    Sent,
    /// The agent cannot continue, for this reason.
    #[serde(rename = "trouble")]
    Error(String),
    /// The last frame: the number of frames before it, and the BLAKE3 hash of all their bytes. `held` is the longest time
    /// that the agent waited for space in its outbox, in nanoseconds.
    Done { frames: u64, hash: String, held: u64 },
}

impl Frame {
    pub(crate) fn encode(&self) -> Vec<u8> {
        // Our own types always serialise: all keys of their maps are strings.
        let (kind, body) = match self {
            Self::Status(status) => (STATUS_KIND, &serde_json::to_vec(status).unwrap_or_default()),
            Self::Data(data) => (data.kind, &data.body),
        };
        let mut bytes = Vec::with_capacity(HEADER_BYTES + body.len());
        bytes.push(kind);
        bytes.extend_from_slice(&(body.len() as u32).to_le_bytes());
        bytes.extend_from_slice(body);
        bytes
    }

    /// Reads the next frame, and returns it with its raw bytes for the checksum; none if the stream ends between two frames.
    ///
    /// # Errors
    /// If the stream breaks, ends within a frame, or holds something else than frames.
    pub(crate) fn read_from(from: &mut impl Read) -> io::Result<Option<(Self, Vec<u8>)>> {
        let mut bytes = Vec::with_capacity(HEADER_BYTES);
        from.by_ref().take(HEADER_BYTES as u64).read_to_end(&mut bytes)?;
        let (kind, length) = match bytes[..] {
            [] => return Ok(None),
            [kind, a, b, c, d] => (kind, u32::from_le_bytes([a, b, c, d]) as usize),
            _ => return Err(io::ErrorKind::UnexpectedEof.into()),
        };
        if kind > MAX_KIND || length > BODY_MAX {
            return Err(invalid("the output is not a frame"));
        }
        bytes.resize(HEADER_BYTES + length, 0);
        from.read_exact(&mut bytes[HEADER_BYTES..])?;
        let frame = Self::decode_body(kind, &bytes[HEADER_BYTES..])
            .ok_or_else(|| invalid("a frame cannot be parsed"))?;
        Ok(Some((frame, bytes)))
    }

    fn decode_body(kind: u8, body: &[u8]) -> Option<Self> {
        match kind {
            STATUS_KIND => serde_json::from_slice(body).ok().map(Self::Status),
            _ => Some(Self::Data(Data {
                kind,
                body: body.to_vec(),
            })),
        }
    }
}

fn invalid(reason: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, reason)
}

#[cfg(test)]
mod tests {
    use std::io::Cursor;

    use proptest::prelude::*;
    use tally_clients::{Report, nanos_histogram};

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(48))]

        /// The agents' histograms of lags, added up, are the histogram of all lags.
        #[test]
        fn lags_add_up(of in 1_u32..7, lags in proptest::collection::vec(1_u64..3_600_000_000_000, 0..200)) {
            let mut whole = nanos_histogram();
            let mut parts = vec![nanos_histogram(); of as usize];
            for (n, lag) in lags.iter().enumerate() {
                whole.saturating_record(*lag);
                parts[Share::part_of_request(n as u64, of) as usize].saturating_record(*lag);
            }
            let mut added = nanos_histogram();
            for part in parts {
                let report = Report { lag: part, malformed_reason: Some("no status line".into()), ..Report::default() };
                let report = Box::new(report);
                let sent = Frame::Status(Status::Lane { open: true, report });
                let (received, _) = Frame::read_from(&mut Cursor::new(sent.encode())).unwrap().unwrap();
                prop_assert_eq!(&received, &sent);
                let Frame::Status(Status::Lane { report, .. }) = received else { panic!("{received:?}") };
                added.add(&report.lag).unwrap();
            }
            prop_assert_eq!(added, whole);
        }
    }
}
