//! Decides when the scheduler asks the replicas of a set of `pbft` itself, because the set cannot order its tasks.
//!
//! Tasks are pure, so their certificate needs no order, only f+1 replicas that signed the same. The worker is no voter: it
//! may be faulty besides f replicas, and they would then be f+1 liars.
//!
//! Slowness alone is no reason to fall back. Each unordered task costs a signature of every replica, which would add to an
//! overload. A worker or leader that hangs is found by the admin's probes, which mark it as unready.
//!
//! A set that can order is preferred while it has room. A killed leader is left to the view change, which is quicker
//! than computing its tasks again. A replica whose replacement was requested has no vote.

use tally_model::{Change, Instant, NodeId, SetId, SetState};

use super::{Set, Sets};
use crate::scheduler::room::Route;
use crate::scheduler::{Command, Scheduler};

/// What the fallback has to remember about one set.
#[derive(Debug, Default)]
pub(super) struct Fallback {
    /// Whether the worker's connection has broken. One that is still being opened has not.
    pub(super) is_worker_lost: bool,
    /// Whether the worker was sent a task since a member became unready.
    is_worker_prompted: bool,
    episode: Episode,
}

/// How far a set is in one use of the fallback, which is observed once.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Episode {
    #[default]
    None,
    /// Its replicas were asked, and have certified nothing yet.
    Asked,
    /// They have. The episode ends with the next task that the set is to order.
    Observed,
}

impl Set {
    /// Whether more replicas are disconnected or reported as faulty than `pbft` can order without.
    fn has_lost_quorum(&self, max_faulty: usize) -> bool {
        let missing = self.lost_replicas.union(&self.reported_faulty);
        missing.filter(|node| is_replica(node)).count() > max_faulty
    }
}

const fn is_replica(node: &NodeId) -> bool {
    matches!(node, NodeId::Replica(..))
}

impl Sets {
    /// Whether a set gets its tasks by the fallback now.
    pub(super) fn uses_fallback(&self, now: Instant, set: &Set) -> bool {
        let cannot_order = set.record.state == SetState::Fenced
            || set.fallback.is_worker_lost
            || self.has_unready_member(set)
            || set.is_quarantined(now)
            || set.has_lost_quorum(self.config.max_faulty().into());
        cannot_order && self.can_vote_unordered(set)
    }

    fn has_unready_member(&self, set: &Set) -> bool {
        self.unready.is_some_and(|unready| {
            let mut members = set.record.members();
            members.any(|member| member.node == unready.node && member.incarnation == unready.incarnation)
        })
    }

    /// Whether a set has f+1 replicas to ask, and is still in service.
    pub(super) fn can_vote_unordered(&self, set: &Set) -> bool {
        let max_faulty = usize::from(self.config.max_faulty());
        let is_in_service = matches!(set.record.state, SetState::Ready | SetState::Fenced);
        let voters = set
            .connected
            .difference(&set.reported_faulty)
            .filter(|node| is_replica(node));
        self.config.falls_back() && voters.count() > max_faulty && is_in_service
    }

    /// Whether the replacement of a member was requested. It has no vote in the fallback, because it may be known to lie.
    pub(in crate::scheduler) fn is_reported_faulty(&self, node: NodeId) -> bool {
        let set = node.set().and_then(|id| self.by_id.get(&id));
        set.is_some_and(|set| set.reported_faulty.contains(&node))
    }

    /// True once for each time that a member is unready: the worker should get this task too. Backups replace a hung primary
    /// only if they wait for a request.
    pub(in crate::scheduler) fn should_prompt_worker(&mut self, now: Instant, id: SetId) -> bool {
        let is_due = |set: &Set| self.has_unready_member(set) && !set.is_quarantined(now);
        self.by_id.get(&id).is_some_and(is_due)
            && self
                .by_id
                .get_mut(&id)
                .is_some_and(|set| !std::mem::replace(&mut set.fallback.is_worker_prompted, true))
    }

    /// Notes by which route a set has got a task.
    pub(in crate::scheduler) fn mark_route(&mut self, id: SetId, route: Route) {
        let Some(set) = self.by_id.get_mut(&id) else {
            return;
        };
        set.fallback.episode = match (set.fallback.episode, route) {
            (Episode::None, Route::Fallback) => Episode::Asked,
            (Episode::Observed, Route::Normal) => Episode::None,
            (episode, _) => episode,
        };
    }

    /// Notes that a set has certified a task without an order. Returns true for the first one of an episode.
    pub(in crate::scheduler) fn mark_unordered(&mut self, id: SetId) -> bool {
        let asked = self
            .by_id
            .get_mut(&id)
            .filter(|set| set.fallback.episode == Episode::Asked);
        asked
            .map(|set| set.fallback.episode = Episode::Observed)
            .is_some()
    }
}

impl Scheduler {
    /// The admin has marked a member as unready, or none any more.
    pub(in crate::scheduler) fn on_unready_changed(
        &mut self,
        now: Instant,
        changes: &[Change],
        out: &mut Vec<Command>,
    ) {
        let Some(change) = changes.last() else { return };
        self.sets.unready = change
            .value
            .as_ref()
            .and_then(|stored| serde_json::from_str(&stored.value).ok());
        if let Some(id) = self.sets.unready.and_then(|unready| unready.node.set())
            && let Some(set) = self.sets.by_id.get_mut(&id)
        {
            set.fallback.is_worker_prompted = false;
            self.move_stranded_tasks(now, id.layer, out);
        }
        self.dispatch_all(now, out);
    }
}
