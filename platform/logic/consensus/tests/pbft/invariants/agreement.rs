//! OSDI'99, section 4.2: no two correct replicas execute different batches at one sequence number, in any views and epochs.

use std::collections::BTreeMap;

use tally_consensus::{Digest, Outgoing};

use super::{Invariant, StepContext};

#[derive(Default)]
pub struct Agreement(BTreeMap<u64, (Digest, Digest)>);

impl Invariant for Agreement {
    fn step(&mut self, context: &StepContext<'_>, _out: &[Outgoing]) -> Result<(), String> {
        for done in context.instance.replica.recently_executed() {
            let claimed = (done.digest, done.history);
            let known = *self.0.entry(done.sequence).or_insert(claimed);
            if known != claimed {
                return Err(format!(
                    "agreement: replica {} executed {:?} at {}, another {:?}",
                    context.instance.index, claimed.0, done.sequence, known.0
                ));
            }
        }
        Ok(())
    }
}
