//! Which founding of its set each epoch belongs to. Sequence numbers begin anew with each.

use std::collections::BTreeMap;

use tally_model::{Epoch, SetId, SetRecord};

use crate::invariant::CheckResult;

/// The founding epoch, by set and epoch.
#[derive(Debug, Default)]
pub(super) struct Foundings(BTreeMap<(SetId, Epoch), Epoch>);

impl Foundings {
    /// Fails if an earlier record put the same epoch into another founding.
    pub(super) fn add(&mut self, record: &SetRecord) -> CheckResult {
        let Some(founded) = record.founded else {
            return Ok(());
        };
        match self.0.insert((record.id, record.epoch), founded) {
            Some(other) if other != founded => Err(format!(
                "epoch {} of {} belongs to two foundings",
                record.epoch.0, record.id
            )),
            _ => Ok(()),
        }
    }

    /// An epoch without a record counts as a founding of its own.
    pub(super) fn of(&self, set: SetId, epoch: Epoch) -> Epoch {
        self.0.get(&(set, epoch)).copied().unwrap_or(epoch)
    }
}
