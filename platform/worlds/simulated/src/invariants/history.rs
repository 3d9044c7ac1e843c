//! In PBFT, no member votes on a sequence number that an earlier epoch has executed, unless the set was founded again since.
//!
//! Votes are not stored, so a restarted member that voted without the set's state would break this.

use std::collections::BTreeMap;

use tally_consensus::pbft;
use tally_model::{Epoch, SetId, SetRecord};

use super::foundings::Foundings;
use super::pbft_message;
use crate::invariant::{CheckResult, Invariant, Sent};

/// A REPLY carries the sequence number at which its request was executed.
#[derive(Debug, Default)]
pub(super) struct OneHistory {
    foundings: Foundings,
    /// The highest sequence number of a reply in each epoch.
    executed: BTreeMap<(SetId, Epoch), u64>,
}

impl Invariant for OneHistory {
    fn name(&self) -> &'static str {
        "one-history"
    }

    fn source(&self) -> &'static str {
        "docs/internals/decisions.md"
    }

    fn on_set_record(&mut self, record: &SetRecord) -> CheckResult {
        self.foundings.add(record)
    }

    fn on_send(&mut self, sent: &Sent<'_>) -> CheckResult {
        let Some((set, epoch, _, body)) = pbft_message(sent) else {
            return Ok(());
        };
        let sequence = match body {
            pbft::Body::PrePrepare(pre_prepare) => pre_prepare.sequence,
            pbft::Body::Prepare(vote) => vote.sequence,
            pbft::Body::Commit(vote) => vote.sequence,
            pbft::Body::Reply(reply) => {
                let highest = self.executed.entry((set, epoch)).or_default();
                *highest = reply.sequence.max(*highest);
                return Ok(());
            }
            _ => return Ok(()),
        };
        let founded = self.foundings.of(set, epoch);
        let mut earlier = self.executed.range((set, founded)..(set, epoch));
        match earlier.find(|(_, executed)| sequence <= **executed) {
            Some(((_, earlier), _)) => Err(format!(
                "{} votes on place {sequence} in epoch {}, although epoch {} has executed it",
                sent.from, epoch.0, earlier.0
            )),
            None => Ok(()),
        }
    }
}
