//! Finds who led a cluster, and how soon a new leader took over and acknowledged writes.

use super::{Analysis, gaps};
use crate::cluster::{ClusterSummary, Failover, RoleObservation, RolePeriod};
use crate::record::FaultRecord;
use crate::selection::Selection;
use crate::window::{self, Window};

/// A role with one of these words in its name belongs to one node at a time.
const LEADER_WORDS: [&str; 5] = ["leader", "primary", "master", "coordinator", "active"];
/// A leader that is elected later than this after a fault and its outage is not attributed to it.
const MAX_ELECTION_DELAY: u64 = 5 * super::SECOND;

/// Turns observations into periods, each of which lasts until the next observation of the same program and role.
pub(super) fn periods(mut observations: Vec<RoleObservation>) -> Vec<RolePeriod> {
    observations.sort_by(|a, b| (&a.program, &a.role, a.at).cmp(&(&b.program, &b.role, b.at)));
    let mut periods: Vec<RolePeriod> = Vec::new();
    for seen in observations {
        if let Some(last) = periods
            .last_mut()
            .filter(|last| (&last.seen.program, &last.seen.role) == (&seen.program, &seen.role))
        {
            last.until = Some(seen.at);
        }
        let is_leader = seen
            .role
            .split(['-', '_'])
            .any(|word| LEADER_WORDS.contains(&word));
        periods.push(RolePeriod {
            seen,
            until: None,
            is_leader,
        });
    }
    periods
}

impl Analysis {
    /// None unless the trial has roles or several nodes.
    pub(super) fn cluster(&self) -> Option<ClusterSummary> {
        let mut nodes = self.classes.contract.nodes.clone();
        if nodes.len() < 2 && self.roles.is_empty() {
            return None;
        }
        let probed = self
            .roles
            .iter()
            .flat_map(|period| period.seen.holders.iter().chain(&period.seen.unreachable));
        let victims = self
            .faults
            .iter()
            .flat_map(|fault| &fault.scope.victims)
            .map(|victim| &victim.node);
        for node in probed.chain(victims) {
            if !nodes.contains(node) {
                nodes.push(node.clone());
            }
        }
        Some(ClusterSummary {
            nodes,
            roles: self.roles.clone(),
            failovers: self.failovers(Selection::ALL),
        })
    }

    /// The failovers, timed by the writes among `selection`.
    pub(super) fn failovers(&self, selection: &Selection) -> Vec<Failover> {
        let roles = || {
            self.roles
                .split_inclusive(|period| period.until.is_none())
                .filter(|role| role[0].is_leader)
        };
        let of_fault = |fault| roles().find_map(|role| self.failover(fault, role, selection));
        self.faults.iter().filter_map(of_fault).collect()
    }

    /// `role` are the periods of one role, in order.
    fn failover(&self, fault: &FaultRecord, role: &[RolePeriod], selection: &Selection) -> Option<Failover> {
        let from = fault.effective.as_ref()?.at;
        let impact = window::of_fault(fault);
        let (before, after) = role.split_at(role.partition_point(|period| period.seen.at <= from));
        let leaders = &before
            .iter()
            .rfind(|period| !period.seen.holders.is_empty())?
            .seen
            .holders;
        let hit_leader = leaders
            .iter()
            .find(|leader| fault.scope.victims.iter().any(|victim| victim.node == **leader));

        // A change of leader after another fault has begun belongs to that one, unless this one still holds the leader down.
        let (attributed_until, election_delay) = if hit_leader.is_some() {
            (impact.to, MAX_ELECTION_DELAY)
        } else {
            (from + 1, 0)
        };
        let fault_starts = self
            .faults
            .iter()
            .filter_map(|other| Some(other.effective.as_ref()?.at));
        let until = fault_starts
            .filter(|at| *at >= attributed_until)
            .fold(impact.to.saturating_add(election_delay), u64::min);

        let elected = after
            .iter()
            .take_while(|period| period.seen.at < until)
            .find_map(|period| {
                Some((
                    period.seen.holders.iter().find(|node| !leaders.contains(node))?,
                    period.seen.at,
                ))
            });
        // A step that ran on the leader, or a fault that missed it, is a failover only if a new leader was elected.
        let old_leader = hit_leader
            .filter(|_| !fault.is_step())
            .or(elected.and(leaders.first()))?;

        // An isolated leader may go on acknowledging writes, which says nothing about its successor.
        let classes = self
            .classes
            .all
            .iter()
            .zip(self.classes.writes())
            .zip(self.classes.select(selection));
        // Nor do the writes of other shards.
        let shard_leader = role[0]
            .seen
            .shard()
            .map(|_| elected.map_or(old_leader, |(node, _)| node));
        let is_counted_class: Vec<bool> = classes
            .map(|((class, is_write), selected)| {
                is_write
                    && selected == Some(true)
                    && shard_leader.is_none_or(|shard_leader| self.classes.node(class) == Some(shard_leader))
                    && (elected.is_none() || self.classes.node(class) != Some(old_leader))
            })
            .collect();

        let span = Window {
            from,
            to: elected.map_or(impact.to, |(_, at)| at),
        };
        let writes = self.arrivals_around(&[span], &is_counted_class);
        Some(Failover {
            fault: fault.name.clone(),
            old_leader: old_leader.clone(),
            new_leader: elected.map(|(node, _)| node.clone()),
            time_to_new_leader: elected.map(|(_, at)| at - from),
            time_to_first_write: gaps::resumed(&writes, span).map(|at| at - from),
        })
    }
}
