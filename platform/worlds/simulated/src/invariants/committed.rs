//! No member executes a request that was not prepared at f+1 honest members.
//!
//! In PBFT, a COMMIT shows that its sender has prepared a request, and a REPLY that it has executed it.

use std::collections::{BTreeMap, BTreeSet};

use tally_consensus::pbft;
use tally_model::{Epoch, SetId, SetRecord};
use tally_substrate::PodIndex;

use super::foundings::Foundings;
use super::pbft_message;
use crate::invariant::{CheckResult, Invariant, Sent};

/// A REPLY carries the sequence number at which its request was executed.
#[derive(Debug)]
pub(super) struct Committed {
    /// f+1, where f is the number of faulty replicas that a set tolerates.
    weak_quorum: usize,
    foundings: Foundings,
    /// The pods that sent a COMMIT, by set, founding and sequence number.
    prepared: BTreeMap<(SetId, Epoch, u64), BTreeSet<PodIndex>>,
}

impl Committed {
    pub(super) fn new(weak_quorum: usize) -> Self {
        Self {
            weak_quorum,
            foundings: Foundings::default(),
            prepared: BTreeMap::new(),
        }
    }
}

impl Invariant for Committed {
    fn name(&self) -> &'static str {
        "committed-is-prepared"
    }

    fn source(&self) -> &'static str {
        "Castro and Liskov, OSDI'99, section 4.2"
    }

    fn on_set_record(&mut self, record: &SetRecord) -> CheckResult {
        self.foundings.add(record)
    }

    fn on_send(&mut self, sent: &Sent<'_>) -> CheckResult {
        let (Some((set, epoch, _, body)), Some(pod)) = (pbft_message(sent), sent.pod) else {
            return Ok(());
        };
        let founded = self.foundings.of(set, epoch);
        match body {
            pbft::Body::Commit(commit) => {
                self.prepared
                    .entry((set, founded, commit.sequence))
                    .or_default()
                    .insert(pod);
                Ok(())
            }
            pbft::Body::Reply(reply) => {
                let prepared = self
                    .prepared
                    .get(&(set, founded, reply.sequence))
                    .map_or(0, BTreeSet::len);
                if prepared >= self.weak_quorum {
                    return Ok(());
                }
                Err(format!(
                    "{} executed place {} of {set}, which only {prepared} honest member(s) had prepared",
                    sent.from, reply.sequence
                ))
            }
            _ => Ok(()),
        }
    }
}
