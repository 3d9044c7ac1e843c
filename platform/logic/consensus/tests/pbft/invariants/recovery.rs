//! A new member does not vote before it has a certified state, nor on sequence numbers up to that checkpoint.

use std::collections::BTreeMap;

use tally_consensus::Outgoing;
use tally_consensus::pbft::{Body, ReplicaStatus};
use tally_model::SetRecord;

use super::{Invariant, StepContext};

#[derive(Default)]
pub struct Recovery {
    learning: BTreeMap<usize, bool>,
    /// The checkpoint from which an instance votes.
    checkpoint: BTreeMap<usize, u64>,
    /// Replicas in the set.
    size: u32,
}

impl Invariant for Recovery {
    fn learn(&mut self, record: &SetRecord) {
        self.size = record.replicas.len() as u32;
    }

    fn step(&mut self, context: &StepContext<'_>, out: &[Outgoing]) -> Result<(), String> {
        let replica = &context.instance.replica;
        let is_learner = replica.replica_status() == ReplicaStatus::Learner;
        let was_learner = self.learning.insert(context.number, is_learner) == Some(true);
        if was_learner && !is_learner {
            self.checkpoint.insert(context.number, replica.low_watermark());
        }
        for sent in out {
            let tally_consensus::Body::Pbft(body) = &sent.message.body else {
                continue;
            };
            let sequence = match &**body {
                Body::PrePrepare(order)
                    if replica.view() % self.size == u32::from(context.instance.index) =>
                {
                    order.sequence
                }
                Body::Prepare(vote) => vote.sequence,
                Body::Commit(vote) => vote.sequence,
                Body::ViewChange(_) => u64::MAX,
                _ => continue,
            };
            let checkpoint = self.checkpoint.get(&context.number).copied().unwrap_or(0);
            if is_learner || sequence <= checkpoint {
                return Err(format!(
                    "replica {} votes at {sequence}, before {checkpoint}",
                    context.instance.index
                ));
            }
        }
        Ok(())
    }

    fn replaced(&mut self, number: usize) {
        self.learning.remove(&number);
        self.checkpoint.remove(&number);
    }
}
