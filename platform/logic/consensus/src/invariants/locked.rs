//! In PBFT, a batch that may have been committed in one view is not replaced in a later one.

use std::collections::{BTreeMap, BTreeSet};

use tally_model::{Epoch, SetId};

use super::{Invariant, Process, Sent, Violation};
use crate::digest::Digest;
use crate::pbft;

/// The processes that sent a COMMIT, by view and batch.
type Votes = BTreeMap<(u32, Digest), BTreeSet<Process>>;

/// f+1 honest members that are alive and prepared a batch carry it into every later view.
#[derive(Debug)]
pub(super) struct Locked {
    /// f+1, where f is the number of faulty replicas that a set tolerates.
    weak_quorum: usize,
    /// The votes for each set, epoch and sequence number.
    votes_by_position: BTreeMap<(SetId, Epoch, u64), Votes>,
    gone: BTreeSet<Process>,
}

impl Locked {
    pub(super) const fn new(weak_quorum: usize) -> Self {
        Self {
            weak_quorum,
            votes_by_position: BTreeMap::new(),
            gone: BTreeSet::new(),
        }
    }
}

impl Invariant for Locked {
    fn name(&self) -> &'static str {
        "locked"
    }

    fn source(&self) -> &'static str {
        "Castro and Liskov, OSDI'99, section 4.4"
    }

    fn on_process_gone(&mut self, process: Process) {
        self.gone.insert(process);
    }

    fn on_send(&mut self, sent: &Sent<'_>) -> Result<(), Violation> {
        let (Some((set, epoch, view, pbft::Body::Commit(commit))), Some(process)) =
            (sent.pbft(), sent.process)
        else {
            return Ok(());
        };
        let votes = self
            .votes_by_position
            .entry((set, epoch, commit.sequence))
            .or_default();
        // A retransmitted COMMIT was checked when it was first sent.
        if !votes.entry((view, commit.digest)).or_default().insert(process) {
            return Ok(());
        }
        for ((earlier_view, digest), processes) in votes.iter() {
            let living_voters = processes
                .iter()
                .filter(|process| !self.gone.contains(process))
                .count();
            if *earlier_view < view && *digest != commit.digest && living_voters >= self.weak_quorum {
                return Err(Violation(format!(
                    "{set} epoch {}: what was prepared at place {} in view {earlier_view} is another batch in view {view}",
                    epoch.0, commit.sequence
                )));
            }
        }
        Ok(())
    }
}
