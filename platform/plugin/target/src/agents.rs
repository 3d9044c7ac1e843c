//! The messages that load agents send to the harness during a trial of the platform.

mod agent;
#[cfg(test)]
mod exact;

use tally_agents::Data;
use tally_model::RequestId;

use crate::gateway::Answer;

pub use agent::work;

/// One thing that happened at an agent.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Frame {
    Sent(tally_clients::Sent),
    Answer(Answer),
    /// Answers may have been missed; the value is how many are known to have been dropped.
    Missed(u64),
}

impl Frame {
    fn data(&self) -> Data {
        let (kind, body) = match self {
            // It has only numbers, which always serialise.
            Self::Sent(sent) => (1, serde_json::to_vec(sent).unwrap_or_default()),
            Self::Answer(Answer { id, at_ns, json }) => {
                (2, [&at_ns.to_le_bytes()[..], &id.0.to_le_bytes(), json].concat())
            }
            Self::Missed(dropped) => (3, dropped.to_le_bytes().to_vec()),
        };
        Data { kind, body }
    }

    pub(crate) fn read(Data { kind, body }: &Data) -> Option<Self> {
        match kind {
            1 => serde_json::from_slice(body).ok().map(Self::Sent),
            2 => {
                let (at, rest) = body.split_first_chunk()?;
                let (id, json) = rest.split_first_chunk()?;
                Some(Self::Answer(Answer {
                    id: RequestId(u128::from_le_bytes(*id)),
                    at_ns: u64::from_le_bytes(*at),
                    json: json.to_vec(),
                }))
            }
            _ => Some(Self::Missed(u64::from_le_bytes(*body.first_chunk()?))),
        }
    }
}
