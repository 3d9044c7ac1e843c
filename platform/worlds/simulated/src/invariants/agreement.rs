//! In PBFT, the replicas never agree on two different batches of requests for one sequence number.

use std::collections::{BTreeMap, BTreeSet};

use tally_consensus::{Digest, pbft};
use tally_model::{Epoch, SetId};
use tally_substrate::PodIndex;

use super::pbft_message;
use crate::invariant::{CheckResult, Invariant, Sent};

/// Set, epoch and sequence number.
type LogPosition = (SetId, Epoch, u64);

/// Within one view, at most one digest per sequence number gets COMMITs from f+1 honest members.
#[derive(Debug)]
pub(super) struct Agreement {
    /// f+1, where f is the number of faulty replicas that a set tolerates.
    weak_quorum: usize,
    /// The pods that sent a COMMIT, by position, view and batch.
    votes: BTreeMap<(LogPosition, u32, Digest), BTreeSet<PodIndex>>,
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

    fn on_send(&mut self, sent: &Sent<'_>) -> CheckResult {
        let (Some((set, epoch, view, pbft::Body::Commit(commit))), Some(pod)) =
            (pbft_message(sent), sent.pod)
        else {
            return Ok(());
        };
        let position = (set, epoch, commit.sequence);
        let votes = self.votes.entry((position, view, commit.digest)).or_default();
        votes.insert(pod);
        if votes.len() < self.weak_quorum {
            return Ok(());
        }
        match self.agreed.insert((position, view), commit.digest) {
            Some(earlier_digest) if earlier_digest != commit.digest => Err(format!(
                "{set} epoch {} view {view}: two batches are prepared at place {}",
                epoch.0, commit.sequence
            )),
            _ => Ok(()),
        }
    }
}
