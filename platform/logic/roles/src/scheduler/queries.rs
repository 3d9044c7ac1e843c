//! Asks members what they have, and repairs what differs from the scheduler's view, because any packet may be lost.
//!
//! | a member reports | the scheduler |
//! |---|---|
//! | an old epoch | sends the set's record again |
//! | that it lacks a task | sends the task again; if only the result was lost, the member repeats that |
//! | that it cannot vote | has the set founded again, once f+1 replicas have signed so |
//!
//! A member is asked until it has confirmed the current epoch, and while it owes a result for longer than one interval. A
//! false report never extends a task's timeout, and gets its sender only packets that were meant for it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tally_consensus::mutant::{self, Mutant};
use tally_model::{Deadline, Instant, NodeId, SetId, SetState};

use super::{Command, Scheduler};
use crate::admin::RERAISE_INTERVAL;
use crate::packet::{MAX_QUERIED_TASKS, MemberStatus, Packet, Query};

/// The shortest interval between queries, whatever `probe_interval` is. Most tasks are answered sooner, and cause none.
const MIN_INTERVAL: Duration = Duration::from_millis(100);

/// When the members are next asked, and what they have reported.
#[derive(Debug, Default)]
pub(super) struct Queries {
    /// None while there is nothing to ask.
    due_at: Option<Instant>,
    by_set: BTreeMap<SetId, Reports>,
}

/// What the members of a set have reported about its current epoch.
#[derive(Debug, Default)]
struct Reports {
    /// The members that owe a status. One is taken per query, so a flood of them causes no flood of tasks.
    awaited: BTreeSet<NodeId>,
    /// The members that know the epoch and, if they are replicas, vote in it.
    confirmed: BTreeSet<NodeId>,
    abstainers: BTreeMap<NodeId, Abstainer>,
    /// When it was last rebuilt.
    given_up_at: Option<Instant>,
}

/// A replica that has signed that it cannot vote.
#[derive(Debug)]
struct Abstainer {
    is_learner: bool,
    /// When its first abstention arrived.
    since: Instant,
    /// The time of the latest query that it answered with one.
    until: Instant,
}

impl Reports {
    /// Whether too few replicas can vote for the set ever to answer again.
    ///
    /// A learner needs a checkpoint that 2f+1 voters of its epoch signed, so f+1 learners wait for ever. Voters of an earlier
    /// epoch may still be agreeing on the change, and get `grace` for it.
    fn has_lost_quorum(&self, max_faulty: usize, grace: Duration) -> bool {
        let abstainers = self.abstainers.values();
        let stuck =
            abstainers.filter(|replica| replica.is_learner || replica.until.since(replica.since) >= grace);
        stuck.count() > max_faulty
    }
}

impl Queries {
    pub(super) fn deadline(&self) -> Option<Deadline> {
        self.due_at.map(|at| Deadline {
            at,
            reason: "ask members what they lack",
        })
    }

    /// Forgets the reports of a set that has a new epoch or is gone.
    pub(super) fn reset(&mut self, set: SetId) {
        self.by_set.remove(&set);
    }
}

impl Scheduler {
    fn query_interval(&self) -> Duration {
        self.config.timing.probe_interval.max(MIN_INTERVAL)
    }

    /// Makes sure that a round of queries follows a packet that was just sent.
    pub(super) fn schedule_queries(&mut self, now: Instant) {
        let at = now + self.query_interval();
        self.queries.due_at.get_or_insert(at);
    }

    pub(super) fn send_due_queries(&mut self, now: Instant, out: &mut Vec<Command>) {
        if self.queries.due_at.take_if(|at| *at <= now).is_none() {
            return;
        }
        let mut overdue = self
            .tasks
            .in_flight_for(now, self.query_interval(), MAX_QUERIED_TASKS);
        let mut needs_another_round = false;

        for record in self.sets.records() {
            let has_tasks = self.tasks.in_flight_at(record.id) > 0;
            if !has_tasks && matches!(record.state, SetState::Starting | SetState::Draining) {
                continue;
            }
            needs_another_round |= has_tasks;
            let overdue = overdue.remove(&record.id).unwrap_or_default();

            for node in record.members().map(|member| member.node) {
                let tasks: Vec<_> = overdue
                    .iter()
                    .copied()
                    .filter(|task| self.awaits_result(node, record.epoch, *task))
                    .collect();
                let reports = self.queries.by_set.entry(record.id).or_default();
                if tasks.is_empty() && reports.confirmed.contains(&node) {
                    continue;
                }
                needs_another_round = true;
                reports.awaited.insert(node);
                out.push(Command::Send {
                    to: node,
                    packet: Packet::Query(Query { asked_at: now, tasks }),
                });
            }
        }
        if needs_another_round {
            self.schedule_queries(now);
        }
    }

    pub(super) fn on_member_status(
        &mut self,
        now: Instant,
        from: NodeId,
        status: &MemberStatus,
        out: &mut Vec<Command>,
    ) {
        let Some(record) = from.set().and_then(|set| self.sets.record(set)) else {
            return;
        };
        let set = record.id;
        let reports = self.queries.by_set.entry(set).or_default();
        if status.asked_at > now || !reports.awaited.remove(&from) {
            return;
        }

        match (&status.abstention, from) {
            _ if status.announced < record.epoch => {
                if !mutant::is(Mutant::AnnounceOnce) {
                    out.push(Command::Send {
                        to: from,
                        packet: Packet::Configure(record.clone()),
                    });
                }
            }
            (None, _) => {
                reports.abstainers.remove(&from);
                reports.confirmed.insert(from);
            }
            (Some(abstention), NodeId::Replica(_, index))
                if self
                    .sets
                    .verifier()
                    .verify_abstention(set, index, status.asked_at, abstention) =>
            {
                let since = reports.abstainers.get(&from).map_or(now, |known| known.since);
                let abstainer = Abstainer {
                    is_learner: abstention.is_learner,
                    since,
                    until: status.asked_at,
                };
                reports.abstainers.insert(from, abstainer);
                self.rebuild_if_without_quorum(now, set, out);
            }
            (Some(_), _) => {}
        }
        self.resend_missing_tasks(from, status, out);
    }

    fn resend_missing_tasks(&mut self, to: NodeId, status: &MemberStatus, out: &mut Vec<Command>) {
        let Some(set) = self.set_served_by(to).filter(|_| !mutant::is(Mutant::AssignOnce)) else {
            return;
        };
        let missing: BTreeSet<_> = status.missing_tasks.iter().copied().collect();
        for id in missing {
            // The status says nothing about an assignment that followed its query.
            let Some(task) = self.tasks.assigned_before(id, set, status.asked_at).cloned() else {
                continue;
            };
            if !self.is_routed_to(to, id) {
                continue;
            }
            if self.is_voter(to) {
                self.restore_round(set, &task.job);
            }
            out.push(Command::Send {
                to,
                packet: Packet::Assign(task),
            });
        }
    }

    fn rebuild_if_without_quorum(&mut self, now: Instant, set: SetId, out: &mut Vec<Command>) {
        // Four times what a replica waits for its primary, so a change of members may need several views.
        let grace = self.config.timing_of(set.layer).quorum_timeout / 2;
        let reports = self.queries.by_set.entry(set).or_default();
        if reports.has_lost_quorum(usize::from(self.config.max_faulty()), grace)
            && reports
                .given_up_at
                .is_none_or(|at| now.since(at) >= RERAISE_INTERVAL)
            && !mutant::is(Mutant::IgnoreAbstentions)
        {
            reports.given_up_at = Some(now);
            self.rebuild(now, set, "too few of its set can vote", out);
        }
    }
}
