//! Only requests of the client are executed.

use std::collections::BTreeSet;

use tally_consensus::pbft::{Body, ClientId};
use tally_consensus::{Message, Outgoing};

use super::{Invariant, StepContext};

#[derive(Default)]
pub struct Validity(BTreeSet<(ClientId, u64)>);

impl Invariant for Validity {
    fn on_request(&mut self, message: &Message) {
        if let tally_consensus::Body::Pbft(body) = &message.body
            && let Body::Request(request) = &**body
        {
            let client = ClientId {
                incarnation: request.incarnation,
                slot: request.slot,
            };
            self.0.insert((client, request.timestamp));
        }
    }

    fn step(&mut self, context: &StepContext<'_>, _out: &[Outgoing]) -> Result<(), String> {
        for done in context.instance.replica.recently_executed() {
            for request in &done.requests {
                if !self.0.contains(request) {
                    return Err(format!("executed {request:?}, which nobody asked for"));
                }
            }
        }
        Ok(())
    }
}
