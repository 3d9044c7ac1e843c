//! In PBFT, the replicas never agree on two different batches of requests for one sequence number.

use std::collections::{BTreeMap, BTreeSet};

use tally_model::{Epoch, SetId};

use super::{Invariant, Process, Sent, Violation};
use crate::digest::Digest;
use crate::pbft;

/// Set, epoch and sequence number.
type LogPosition = (SetId, Epoch, u64);

/// Within one view, at most one digest per sequence number gets COMMITs from f+1 honest members.
#[derive(Debug)]
pub(super) struct Agreement {
    /// f+1, where f is the number of faulty replicas that a set tolerates.
    weak_quorum: usize,
    /// The processes that sent a COMMIT, by position, view and batch.
    votes: BTreeMap<(LogPosition, u32, Digest), BTreeSet<Process>>,
    /// The batch that got f+1 COMMITs, by position and view.
    agreed: BTreeMap<(LogPosition, u32), Digest>,
}

impl Agreement {
    pub(super) const fn new(weak_quorum: usize) -> Self {
        Self {
            weak_quorum,
            votes: BTreeMap::new(),
            agreed: BTreeMap::new(),
        }
    }
}

impl Invariant for Agreement {
    fn name(&self) -> &'static str {
        "agreement"
    }

    fn source(&self) -> &'static str {
        "Castro and Liskov, OSDI'99, section 4.2"
    }

    fn on_send(&mut self, sent: &Sent<'_>) -> Result<(), Violation> {
        let (Some((set, epoch, view, pbft::Body::Commit(commit))), Some(process)) =
            (sent.pbft(), sent.process)
        else {
            return Ok(());
        };
        let position = (set, epoch, commit.sequence);
        let votes = self.votes.entry((position, view, commit.digest)).or_default();
        votes.insert(process);
        if votes.len() < self.weak_quorum {
            return Ok(());
        }
        match self.agreed.insert((position, view), commit.digest) {
            Some(earlier_digest) if earlier_digest != commit.digest => Err(Violation(format!(
                "{set} epoch {} view {view}: two batches are prepared at place {}",
                epoch.0, commit.sequence
            ))),
            _ => Ok(()),
        }
    }
}
