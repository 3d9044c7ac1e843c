//! Buffers messages that arrive ahead of their epoch. Members learn of a new epoch at different times, so a peer may
//! use it before this member knows its keys.

use tally_model::{Epoch, NodeId, SetId};

use crate::message::Message;
use crate::replica::Refusal;

/// Buffer capacity: a request from each of the worker's slots, and room for what faster replicas send about them.
/// A message that does not fit has to wait for its retransmission.
const CAPACITY: usize = 64;

/// Sender and message, in order of arrival.
#[derive(Debug, Default)]
pub(crate) struct EarlyMessages(Vec<(NodeId, Message)>);

impl EarlyMessages {
    pub(crate) fn push(&mut self, from: NodeId, message: Message) -> Result<(), Refusal> {
        if self.0.len() >= CAPACITY {
            return Err(Refusal::OtherEpoch);
        }
        self.0.push((from, message));
        Ok(())
    }

    /// Returns a message that is for a member of `own_set` in `own_epoch`, and keeps one of a later epoch.
    pub(crate) fn admit(
        &mut self,
        own_set: Option<SetId>,
        own_epoch: Option<Epoch>,
        from: NodeId,
        message: Message,
    ) -> Result<Option<Message>, Refusal> {
        match own_epoch {
            _ if Some(message.set) != own_set => Err(Refusal::OtherSet),
            Some(own_epoch) if message.epoch == own_epoch => Ok(Some(message)),
            Some(own_epoch) if message.epoch < own_epoch => Err(Refusal::OtherEpoch),
            _ => self.push(from, message).map(|()| None),
        }
    }

    /// Removes and returns the messages for `epoch`, in order of arrival, and discards those of earlier epochs.
    pub(crate) fn release(&mut self, epoch: Epoch) -> Vec<(NodeId, Message)> {
        let (due, later): (Vec<_>, Vec<_>) = std::mem::take(&mut self.0)
            .into_iter()
            .filter(|(_, message)| message.epoch >= epoch)
            .partition(|(_, message)| message.epoch == epoch);
        self.0 = later;
        due
    }
}
