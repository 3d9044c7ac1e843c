//! Finds who led a cluster, and how soon a new leader took over and acknowledged writes.
//!
//! The holders of a role before a fault show the old leader, and those after it the new one.
//!
//! Writes are the requests that are read back, or that change the state of a model. If an experiment has none of
//! these, every request counts except `GET`, `HEAD`, `OPTIONS` and `SELECT`.

use std::time::Duration;

use super::classes::ClassMatch;
use super::{Analysis, gaps};
use crate::cluster::{ClusterSummary, Failover, RoleObservation, RolePeriod};
use crate::record::FaultRecord;
use crate::selection::Selection;
use crate::time::TrialTime;
use crate::window::{self, Window};

/// A role with one of these words in its name belongs to one node at a time.
const LEADER_WORDS: [&str; 5] = ["leader", "primary", "master", "coordinator", "active"];
/// A leader that is elected later than this after a fault and its outage is not attributed to it.
const MAX_ELECTION_DELAY: Duration = Duration::from_secs(5);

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
        // The periods are sorted by program and role, and only the last period of each role has no end.
        let leader_roles = || {
            self.roles
                .split_inclusive(|period| period.until.is_none())
                .filter(|periods| periods[0].is_leader)
        };
        let of_fault = |fault| leader_roles().find_map(|periods| self.failover(fault, periods, selection));
        self.faults.iter().filter_map(of_fault).collect()
    }

    /// The failover that `fault` caused, if any. `periods` has the periods of one leader role, in order.
    fn failover(
        &self,
        fault: &FaultRecord,
        periods: &[RolePeriod],
        selection: &Selection,
    ) -> Option<Failover> {
        let effective_at = fault.effective.as_ref()?.at;
        let impact = window::of_fault(fault);
        let (before, after) =
            periods.split_at(periods.partition_point(|period| period.seen.at <= effective_at));
        let old_leaders = &before
            .iter()
            .rfind(|period| !period.seen.holders.is_empty())?
            .seen
            .holders;
        let hit_leader = old_leaders
            .iter()
            .find(|leader| fault.scope.victims.iter().any(|victim| victim.node == **leader));

        let until = self.election_cutoff(effective_at, impact, hit_leader);
        let election = after
            .iter()
            .take_while(|period| period.seen.at < until)
            .find_map(|period| {
                let new_leader = period
                    .seen
                    .holders
                    .iter()
                    .find(|node| !old_leaders.contains(node))?;
                Some((new_leader, period.seen.at))
            });
        let (new_leader, elected_at) = election.unzip();
        let old_leader = match hit_leader {
            Some(leader) if !fault.is_operator_action() => leader,
            // An operator's step on the leader, or a fault that missed it, is a failover only if a new leader was elected.
            _ if new_leader.is_some() => old_leaders.first()?,
            _ => return None,
        };

        let is_sharded = periods[0].seen.shard().is_some();
        let current_leader = new_leader.unwrap_or(old_leader);
        let is_counted_class = self.write_classes(selection, |node| {
            // An isolated leader may go on acknowledging writes, which says nothing about its successor.
            let is_deposed = new_leader.is_some() && node == Some(old_leader.as_str());
            // Nor do the writes of other shards.
            let may_be_other_shard = is_sharded && node != Some(current_leader.as_str());
            !is_deposed && !may_be_other_shard
        });

        let span = Window {
            from: effective_at,
            to: elected_at.unwrap_or(impact.to),
        };
        let writes = self.arrivals_around(&[span], &is_counted_class);
        Some(Failover {
            fault: fault.name.clone(),
            old_leader: old_leader.clone(),
            new_leader: new_leader.cloned(),
            time_to_new_leader: elected_at.map(|at| at.nanos_since(effective_at)),
            time_to_first_write: gaps::resumed_at(&writes, span).map(|at| at.nanos_since(effective_at)),
        })
    }

    /// Until when an election is attributed to a fault that took effect at `effective_at`. An election after another fault has
    /// begun belongs to that other fault, unless this fault still held the leader down when the other began.
    fn election_cutoff(
        &self,
        effective_at: TrialTime,
        impact: Window,
        hit_leader: Option<&String>,
    ) -> TrialTime {
        let (sole_cause_until, election_delay) = if hit_leader.is_some() {
            (impact.to, MAX_ELECTION_DELAY)
        } else {
            // The extra nanosecond leaves out this fault's own start.
            (effective_at.next(), Duration::ZERO)
        };
        let fault_starts = self
            .faults
            .iter()
            .filter_map(|other| Some(other.effective.as_ref()?.at));
        fault_starts
            .filter(|at| *at >= sole_cause_until)
            .fold(impact.to + election_delay, Ord::min)
    }

    /// For each class of requests, whether they are writes within `selection` to a node that `is_counted_node` accepts.
    fn write_classes(
        &self,
        selection: &Selection,
        is_counted_node: impl Fn(Option<&str>) -> bool,
    ) -> Vec<bool> {
        let is_write = self.classes.is_write_by_class();
        let selected = self.classes.select(selection);
        self.classes
            .all
            .iter()
            .enumerate()
            .map(|(index, class)| {
                is_write[index]
                    && selected[index] == ClassMatch::Selected
                    && is_counted_node(self.classes.node_name(class))
            })
            .collect()
    }
}
