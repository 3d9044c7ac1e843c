//! The queue receipts of one request or task. There are several if the message was redelivered or sent twice.
//!
//! The leases of all are extended, and all are deleted together. A duplicate that was ignored would be received too often
//! and end its request.

use tally_model::{Instant, QueueName, Receipt};

use super::{Command, delete};

/// Receipts kept per request or task. Others are left to expire.
const MAX_RECEIPTS: usize = 4;

/// Receipts with the end of their leases, oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Receipts(Vec<(Receipt, Instant)>);

impl Receipts {
    pub(super) fn of(receipt: Receipt, lease_end: Instant) -> Self {
        Self(vec![(receipt, lease_end)])
    }

    /// Adds the receipts of another delivery. If there are too many, the oldest are dropped, because they are most likely stale.
    pub(super) fn add(&mut self, more: Self) {
        self.0.extend(more.0);
        let excess = self.0.len().saturating_sub(MAX_RECEIPTS);
        self.0.drain(..excess);
    }

    /// Returns the receipts whose lease ends by `expiring_by`, and records `new_lease_end` for them.
    pub(super) fn renew_leases(
        &mut self,
        expiring_by: Instant,
        new_lease_end: Instant,
    ) -> impl Iterator<Item = Receipt> {
        let expiring = self
            .0
            .iter_mut()
            .filter(move |(_, lease_end)| *lease_end <= expiring_by);
        expiring.map(move |(receipt, lease_end)| {
            *lease_end = new_lease_end;
            receipt.clone()
        })
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn delete(self, queue: QueueName, out: &mut Vec<Command>) {
        out.extend(self.0.into_iter().map(|(receipt, _)| delete(queue, receipt)));
    }
}
