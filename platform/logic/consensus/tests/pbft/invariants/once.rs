//! OSDI'99, section 4.2: every (client, t) is executed once, at one sequence number, with one result, and t grows per client.

use std::collections::BTreeMap;
use std::sync::Arc;

use tally_consensus::Outgoing;
use tally_consensus::pbft::ClientId;
use tally_model::Outcome;

use super::{Invariant, StepContext};

#[derive(Default)]
pub struct Once {
    sequences: BTreeMap<(ClientId, u64), (u64, Arc<[Outcome]>)>,
    last: BTreeMap<ClientId, BTreeMap<u64, u64>>,
}

impl Invariant for Once {
    fn step(&mut self, context: &StepContext<'_>, _out: &[Outgoing]) -> Result<(), String> {
        for done in context.instance.replica.recently_executed() {
            for (request, outcomes) in done.requests.iter().zip(&done.outcomes) {
                let claimed = (done.sequence, outcomes.clone());
                let known = self.sequences.entry(*request).or_insert_with(|| claimed.clone());
                if *known != claimed {
                    return Err(format!(
                        "{request:?} executed at {} and at {}",
                        known.0, claimed.0
                    ));
                }
                let (client, timestamp) = *request;
                let sequences = self.last.entry(client).or_default();
                sequences.insert(done.sequence, timestamp);
                let before = sequences.range(..done.sequence).next_back();
                if before.is_some_and(|(_, earlier)| *earlier >= timestamp) {
                    return Err(format!("{request:?} executed after a later one"));
                }
            }
        }
        Ok(())
    }
}
