//! Executed prefixes have no gaps, and the state at one sequence number is the same at all correct replicas.

use std::collections::BTreeMap;

use tally_consensus::{Digest, Outgoing};

use super::{Invariant, StepContext};

#[derive(Default)]
pub struct Order {
    states: BTreeMap<u64, Digest>,
    last: BTreeMap<usize, u64>,
}

impl Invariant for Order {
    fn step(&mut self, context: &StepContext<'_>, _out: &[Outgoing]) -> Result<(), String> {
        let replica = &context.instance.replica;
        let executed = replica.last_executed();
        let last = self.last.insert(context.number, executed);
        if last == Some(executed) {
            return Ok(());
        }
        if last.is_some_and(|last| last > executed) {
            return Err(format!(
                "replica {} went back to {executed}",
                context.instance.index
            ));
        }
        let sequences: Vec<u64> = replica.recently_executed().map(|done| done.sequence).collect();
        if sequences.windows(2).any(|pair| pair[0] + 1 != pair[1]) {
            return Err(format!(
                "replica {} left a gap in {sequences:?}",
                context.instance.index
            ));
        }
        let state = replica.state_digest();
        let known = *self.states.entry(executed).or_insert(state);
        if known != state {
            return Err(format!(
                "replica {} has another state at {executed}",
                context.instance.index
            ));
        }
        Ok(())
    }

    fn replaced(&mut self, number: usize) {
        self.last.remove(&number);
    }
}
