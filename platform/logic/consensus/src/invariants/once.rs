//! A request is executed once: every honest member replies with the same outcomes and sequence number.

use std::collections::BTreeMap;

use tally_model::{Epoch, Outcome, SetId};

use super::{Invariant, Sent, Violation};
use crate::message::Body;
use crate::pbft;

/// Identifies a request: set, epoch, and the slot and timestamp that the worker gave it. The epoch tells workers
/// apart, because replacing a worker starts a new epoch.
type Request = (SetId, Epoch, u8, u64);

/// The sequence number and outcomes of the first reply to each request.
#[derive(Debug, Default)]
pub(super) struct ExecutedOnce {
    first_replies: BTreeMap<Request, (u64, Vec<Outcome>)>,
}

impl Invariant for ExecutedOnce {
    fn name(&self) -> &'static str {
        "once"
    }

    fn source(&self) -> &'static str {
        "Castro and Liskov, OSDI'99, section 4.1"
    }

    fn on_send(&mut self, sent: &Sent<'_>) -> Result<(), Violation> {
        let message = sent.message;
        let (slot, timestamp, sequence, outcomes) = match &message.body {
            Body::Reply(reply) => (reply.slot, reply.timestamp, reply.sequence, &reply.outcomes[..]),
            Body::Pbft(body) => match &**body {
                pbft::Body::Reply(reply) => {
                    (reply.slot, reply.timestamp, reply.sequence, &reply.outcomes[..])
                }
                _ => return Ok(()),
            },
            _ => return Ok(()),
        };
        let request = (message.set, message.epoch, slot, timestamp);
        let (first_sequence, first_outcomes) = self
            .first_replies
            .entry(request)
            .or_insert_with(|| (sequence, outcomes.to_vec()));
        if *first_sequence == sequence && *first_outcomes == *outcomes {
            return Ok(());
        }
        Err(Violation(format!(
            "{} replied {outcomes:?} at place {sequence} to request {timestamp} of slot {slot}, others {first_outcomes:?} at {first_sequence}",
            sent.from
        )))
    }
}
