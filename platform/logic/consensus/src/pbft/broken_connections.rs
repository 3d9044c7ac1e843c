//! Members whose connection broke. A silent process may only be slow; one whose connection ended has probably died.
//!
//! Nobody can prove to others that a connection broke, so it has the effect of an expired timer and no other: a backup leaves the
//! view of that primary. A message read in the first half of the grace period may have been sent before the peer died and is
//! ignored; a later one shows that the peer is alive.

use std::collections::BTreeMap;
use std::time::Duration;

use tally_model::{Instant, NodeId};

/// How long after its connection broke a member is presumed dead. It only has to cover messages that are already on their way,
/// so it does not grow with the timeouts, which allow for slow members.
pub(super) const DISCONNECT_GRACE: Duration = Duration::from_millis(10);

/// The broken connections, by the index of the member.
#[derive(Debug, Default)]
pub(super) struct BrokenConnections(BTreeMap<u8, Disconnect>);

#[derive(Debug)]
struct Disconnect {
    /// Messages read before this time do not count: what a dead member sent on one stream may be read after another of its streams
    /// has ended. None if no message counts.
    ignore_until: Option<Instant>,
    /// When the member is presumed dead.
    dead_at: Instant,
}

impl BrokenConnections {
    /// The connection to `member` broke; after `grace` it is presumed dead. Returns false if that was recorded before.
    pub(super) fn on_disconnect(&mut self, now: Instant, member: u8, grace: Duration) -> bool {
        let newly_broken = !self.contains(member);
        self.0.entry(member).or_insert(Disconnect {
            ignore_until: Some(now + grace / 2),
            dead_at: now + grace,
        });
        newly_broken
    }

    /// The control plane is replacing `member`. Messages under its number are those of its successor, which cannot lead yet.
    pub(super) fn on_replacement(&mut self, now: Instant, member: u8) {
        let replaced = Disconnect {
            ignore_until: None,
            dead_at: now,
        };
        self.0.insert(member, replaced);
    }

    /// Takes a message as a sign that its sender is alive, unless it may have been sent before the connection broke.
    pub(super) fn on_message(&mut self, now: Instant, from: NodeId) {
        if let NodeId::Replica(_, member) = from
            && let Some(disconnect) = self.0.get(&member)
            && disconnect.ignore_until.is_some_and(|until| until <= now)
        {
            self.0.remove(&member);
        }
    }

    pub(super) fn contains(&self, member: u8) -> bool {
        self.0.contains_key(&member)
    }

    pub(super) fn presumed_dead_at(&self, member: u8) -> Option<Instant> {
        self.0.get(&member).map(|disconnect| disconnect.dead_at)
    }

    pub(super) fn is_presumed_dead(&self, now: Instant, member: u8) -> bool {
        self.presumed_dead_at(member).is_some_and(|at| at <= now)
    }

    /// Forgets members that were replaced.
    pub(super) fn retain(&mut self, stays: impl Fn(u8) -> bool) {
        self.0.retain(|member, _| stays(*member));
    }
}

#[cfg(test)]
mod tests {
    use tally_model::{Layer, SetId};

    use super::*;

    /// Only messages read in the second half of the grace period or later show that a member is alive.
    #[test]
    fn messages_sent_before_a_disconnect_do_not_prove_liveness() {
        let set = SetId {
            layer: Layer::Add,
            number: 1,
        };
        let at = |millis| Instant::ZERO + Duration::from_millis(millis);
        let result = |received| {
            let mut broken = BrokenConnections::default();
            assert!(broken.on_disconnect(at(100), 2, Duration::from_millis(16)));
            assert!(
                !broken.on_disconnect(at(101), 2, Duration::from_millis(16)),
                "recorded before"
            );
            broken.on_message(at(received), NodeId::Replica(set, 1));
            broken.on_message(at(received), NodeId::Replica(set, 2));
            (
                broken.contains(2),
                broken.is_presumed_dead(at(115), 2),
                broken.is_presumed_dead(at(116), 2),
            )
        };
        assert_eq!(result(101), (true, false, true));
        assert_eq!(result(108), (false, false, false));
    }
}
