//! Replicas execute only requests that a worker sent.

use std::collections::BTreeSet;

use tally_model::SetId;

use super::{Invariant, Sent, Violation};
use crate::message::Body;
use crate::pbft;

/// The requests that workers sent: set, slot, timestamp.
#[derive(Debug, Default)]
pub(super) struct Validity {
    requested: BTreeSet<(SetId, u8, u64)>,
}

impl Invariant for Validity {
    fn name(&self) -> &'static str {
        "validity"
    }

    fn source(&self) -> &'static str {
        "docs/platform/simulation.md, What must hold"
    }

    fn on_send(&mut self, sent: &Sent<'_>) -> Result<(), Violation> {
        let message = sent.message;
        let answered_request = match &message.body {
            Body::Propose(propose) => {
                self.requested
                    .insert((message.set, propose.slot, propose.timestamp));
                return Ok(());
            }
            Body::Reply(reply) => (message.set, reply.slot, reply.timestamp),
            Body::Pbft(body) => match &**body {
                pbft::Body::Request(request) => {
                    self.requested
                        .insert((message.set, request.slot, request.timestamp));
                    return Ok(());
                }
                pbft::Body::Reply(reply) => (message.set, reply.slot, reply.timestamp),
                _ => return Ok(()),
            },
            _ => return Ok(()),
        };
        if self.requested.contains(&answered_request) {
            return Ok(());
        }
        let (set, slot, timestamp) = answered_request;
        Err(Violation(format!(
            "{} replied to request {timestamp} of slot {slot}, which no worker of {set} ever sent",
            sent.from
        )))
    }
}
