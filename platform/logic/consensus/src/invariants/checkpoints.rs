//! Honest members have the same state at the same sequence number.

use std::collections::BTreeMap;

use tally_model::{Epoch, SetId};

use super::{Invariant, Sent, Violation};
use crate::digest::Digest;
use crate::pbft;

/// The digest of a CHECKPOINT covers the client table and everything executed before it.
#[derive(Debug, Default)]
pub(super) struct Checkpoints {
    /// The first state digest reported for each set, epoch and sequence number.
    states: BTreeMap<(SetId, Epoch, u64), Digest>,
}

impl Invariant for Checkpoints {
    fn name(&self) -> &'static str {
        "checkpoints"
    }

    fn source(&self) -> &'static str {
        "Castro and Liskov, OSDI'99, section 4.3"
    }

    fn on_send(&mut self, sent: &Sent<'_>) -> Result<(), Violation> {
        let Some((set, epoch, _, pbft::Body::Checkpoint(checkpoint))) = sent.pbft() else {
            return Ok(());
        };
        let state = self
            .states
            .entry((set, epoch, checkpoint.sequence))
            .or_insert(checkpoint.digest);
        if *state == checkpoint.digest {
            return Ok(());
        }
        Err(Violation(format!(
            "{} has another state at place {} of {set} than others",
            sent.from, checkpoint.sequence
        )))
    }
}
