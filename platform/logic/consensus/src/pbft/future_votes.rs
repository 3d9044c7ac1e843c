//! Votes for a view that this replica has not entered yet. They are buffered, up to a limit per sender, until it does.

use std::collections::BTreeMap;

use tally_model::NodeId;

use super::BATCH_BYTES;
use super::settings::Settings;
use crate::membership::Membership;
use crate::message::pbft::Body;
use crate::replica::Refusal;

/// Messages kept per sender, so that a faulty one cannot crowd out the others.
const MAX_MESSAGES_PER_SENDER: usize = 32;

/// Per sender: the view of each message, and the message.
#[derive(Debug, Default)]
pub(super) struct FutureVotes(BTreeMap<u8, Vec<(u32, Body)>>);

impl FutureVotes {
    /// Buffers a message from `from`, unless that is not a member or already has as many messages or bytes here as a correct
    /// member can have in flight. Neither the signature nor the sender has been verified yet.
    pub(super) fn push(
        &mut self,
        membership: &Membership,
        settings: &Settings,
        from: NodeId,
        view: u32,
        body: Body,
    ) -> Result<(), Refusal> {
        let member = match from {
            NodeId::Replica(set, index) if set == membership.set() && membership.replica(index).is_some() => {
                index
            }
            _ => return Err(Refusal::NotAMember),
        };
        if let Body::PrePrepare(pre_prepare) = &body {
            pre_prepare.batch.check_bounds(&membership.scope)?;
        }

        let buffered = self.0.entry(member).or_default();
        let buffered_bytes: usize = buffered.iter().map(|(_, body)| operand_bytes(body)).sum();
        let max_bytes = BATCH_BYTES * settings.max_batches_in_flight as usize;
        if buffered.len() >= MAX_MESSAGES_PER_SENDER || buffered_bytes + operand_bytes(&body) > max_bytes {
            return Err(Refusal::OtherView);
        }
        buffered.push((view, body));
        Ok(())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.values().all(Vec::is_empty)
    }

    /// Bytes of operands that are kept, of all senders.
    #[cfg(test)]
    pub(super) fn bytes(&self) -> usize {
        self.0
            .values()
            .flatten()
            .map(|(_, body)| operand_bytes(body))
            .sum()
    }

    /// Removes and returns the messages for `view`, and discards those of earlier views.
    pub(super) fn release(&mut self, view: u32) -> Vec<Body> {
        let mut due = Vec::new();
        for buffered in self.0.values_mut() {
            let (of_this_view, of_later_views): (Vec<_>, Vec<_>) = std::mem::take(buffered)
                .into_iter()
                .filter(|(message_view, _)| *message_view >= view)
                .partition(|(message_view, _)| *message_view == view);
            due.extend(of_this_view.into_iter().map(|(_, body)| body));
            *buffered = of_later_views;
        }
        due
    }
}

/// Bytes of the operands in a message, the only part of it whose length varies.
fn operand_bytes(body: &Body) -> usize {
    match body {
        Body::PrePrepare(pre_prepare) => pre_prepare.batch.bytes(),
        _ => 0,
    }
}
