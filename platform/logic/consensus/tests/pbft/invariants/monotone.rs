//! The low watermark and (epoch, view) never go back.

use std::collections::BTreeMap;

use tally_consensus::Outgoing;

use super::{Invariant, StepContext};

#[derive(Default)]
pub struct Monotone {
    low: BTreeMap<usize, u64>,
    view: BTreeMap<usize, (u32, u32)>,
}

impl Invariant for Monotone {
    fn step(&mut self, context: &StepContext<'_>, _out: &[Outgoing]) -> Result<(), String> {
        let replica = &context.instance.replica;
        let low = self.low.insert(context.number, replica.low_watermark());
        if low.is_some_and(|low| low > replica.low_watermark()) {
            return Err(format!(
                "replica {} lowered its watermark",
                context.instance.index
            ));
        }
        if let Some(epoch) = replica.epoch() {
            let at = (epoch.0, replica.view());
            let before = self.view.insert(context.number, at);
            if before.is_some_and(|before| before > at) {
                return Err(format!(
                    "replica {} went from {before:?} to {at:?}",
                    context.instance.index
                ));
            }
        }
        Ok(())
    }

    fn replaced(&mut self, number: usize) {
        self.low.remove(&number);
        self.view.remove(&number);
    }
}
