//! What a replica does after every event: order what can be ordered, and choose what to wait for (OSDI'99, section 4.4).

use tally_model::Instant;

use super::replica::Replica;
use super::timer::Watch;
use crate::membership::Membership;
use crate::replica::Outgoing;

impl Replica {
    /// Called after every event.
    pub(super) fn settle(&mut self, now: Instant, membership: &Membership, out: &mut Vec<Outgoing>) {
        if self.enter_next_epoch(membership, out) {
            self.open_epoch(now, out);
            return;
        }
        self.order(membership, out);
        let watch = self.to_watch(membership);
        self.timer.watch(now, watch);
        let done = self.executed() + self.stable();
        let missing = self.is_missing_something();
        self.status_timer.update(now, &self.settings, missing, done);
    }

    /// Handles the messages that came for this epoch before it began here.
    pub(super) fn open_epoch(&mut self, now: Instant, out: &mut Vec<Outgoing>) {
        let Some(fresh) = self.epochs.current() else {
            return;
        };
        self.settle(now, &fresh, out);
        for (from, message) in self.early.release(fresh.epoch()) {
            crate::Replica::handle(self, now, from, message, out);
        }
    }

    /// What a backup waits for: the request it began to wait for, else the oldest, else the next place in the order.
    fn to_watch(&self, membership: &Membership) -> Option<Watch> {
        if !self.is_voter() {
            return None;
        }
        if self.is_changing() {
            let enough = self.changes.at_least(self.view()) >= usize::from(membership.quorum());
            return enough.then_some(Watch::View(self.view()));
        }
        let place = || {
            let next = self.log.ordered_after(self.executed()).next();
            next.map(|_| Watch::Place(self.executed() + 1))
        };
        if self.leads(membership) {
            // Usually the backups time out. But a backup that executed this batch does not wait for it, and one that left the view
            // does not vote on it. If too few left to start a view change, the primary has to time out too.
            let somebody_left = self.changes.at_least(self.view().saturating_add(1)) > 0;
            return place().filter(|_| somebody_left);
        }
        if let Some(Watch::Request(client, timestamp)) = self.timer.watched()
            && self
                .pending
                .get(client)
                .is_some_and(|request| request.timestamp == timestamp)
        {
            return self.timer.watched();
        }
        let oldest = self.pending.oldest();
        oldest
            .map(|(client, timestamp)| Watch::Request(client, timestamp))
            .or_else(place)
            .or_else(|| {
                self.epochs
                    .proposal(membership, self.view())
                    .map(|next| Watch::Epoch(next.epoch))
            })
    }
}
