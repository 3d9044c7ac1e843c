//! Sends a task to all replicas of a set, and accepts the first quorum of results that match: in `direct`, and in the
//! fallback of `pbft`.
//!
//! The quorum masks a replica that lies or stays silent. It is reported all the same, so that the set can mask the next one.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use tally_consensus::mutant::{self, Mutant};
use tally_consensus::{Certificate, CertificateError, Poll};
use tally_model::{
    Accusation, Epoch, FaultEvent, FaultType, Instant, Job, MissedMessage, NodeId, Observation, SetId, Step,
    TaskId, TaskMessage,
};

use super::room::Route;
use super::{Command, Scheduler};
use crate::admin::RERAISE_INTERVAL;
use crate::packet::{Packet, TaskDone};
use crate::worker::longest_service;

/// Rounds that a set keeps beyond those in flight, to check results that come after their quorum.
const PAST_ROUNDS: usize = 64;
/// An operand above this size is large. To save memory, a new round with a large operand drops the decided rounds that
/// have one.
const LARGE_OPERAND_BYTES: usize = 32 << 10;
/// How many quorums in a row a replica must miss to count as silent. A healthy one can miss two: one result is lost,
/// and the next arrives after its quorum.
const MISSED_QUORUMS_UNTIL_SILENT: u32 = 3;

/// The recent tasks of one set, and how its replicas took part.
#[derive(Debug, Default)]
pub(super) struct SetVotes {
    /// Oldest first.
    rounds: VecDeque<Round>,
    /// The replicas that were missing from a quorum and have sent no result since.
    absent: BTreeMap<NodeId, Absence>,
    /// The incarnation that was last reported, and when.
    reported: BTreeMap<NodeId, (u32, Instant)>,
}

/// The results of one set's replicas for one task. It is decided once a quorum of them match.
#[derive(Debug)]
struct Round {
    job: Job,
    /// The signed results so far.
    poll: Poll,
    /// The newest epoch in which each replica has signed one.
    voted: BTreeMap<NodeId, Epoch>,
    /// The replicas that had no room for the task.
    busy: BTreeSet<NodeId>,
    /// The replicas that stopped the call at its time limit.
    out_of_time: BTreeSet<NodeId>,
}

#[derive(Debug)]
struct Absence {
    since: Instant,
    missed_quorums: u32,
}

impl SetVotes {
    fn round_mut(&mut self, task: TaskId) -> Option<&mut Round> {
        self.rounds.iter_mut().rev().find(|round| round.job.task == task)
    }

    /// Begins a round. The votes of an unfinished one for the same job still count.
    fn begin_round(&mut self, job: &Job, capacity: usize) {
        let earlier = self.rounds.iter().position(|round| round.job.task == job.task);
        let poll = earlier
            .and_then(|index| self.rounds.remove(index))
            .filter(|round| round.job == *job && round.poll.certified_outcome().is_none())
            .map_or_else(Poll::default, |round| round.poll);

        if job.right.len() > LARGE_OPERAND_BYTES {
            self.rounds.retain(|round| {
                round.job.right.len() <= LARGE_OPERAND_BYTES || round.poll.certified_outcome().is_none()
            });
        }
        if self.rounds.len() >= capacity {
            self.rounds.pop_front();
        }
        self.rounds.push_back(Round {
            job: job.clone(),
            poll,
            voted: BTreeMap::new(),
            busy: BTreeSet::new(),
            out_of_time: BTreeSet::new(),
        });
    }
}

impl Scheduler {
    pub(super) fn ask_replicas(&mut self, set: SetId, task: &TaskMessage, out: &mut Vec<Command>) {
        let capacity = self.config.limits.in_flight + PAST_ROUNDS;
        self.votes
            .entry(set)
            .or_default()
            .begin_round(&task.job, capacity);

        out.extend((0..self.config.replicas).map(|index| Command::Send {
            to: NodeId::Replica(set, index),
            packet: Packet::Assign(task.clone()),
        }));
    }

    /// Whether `node` owes a result for a task that is in flight at its set, which is in `epoch`.
    pub(super) fn awaits_result(&self, node: NodeId, epoch: Epoch, task: TaskId) -> bool {
        let Some(set) = node.set().filter(|_| self.is_routed_to(node, task)) else {
            return false;
        };
        let rounds = self.votes.get(&set).into_iter().flat_map(|votes| &votes.rounds);
        let round = rounds.rev().find(|round| round.job.task == task);
        round.is_none_or(|round| round.voted.get(&node) != Some(&epoch) && !round.out_of_time.contains(&node))
    }

    /// Begins the round of a job again if newer ones have displaced it, because its votes would be ignored.
    pub(super) fn restore_round(&mut self, set: SetId, job: &Job) {
        if let Some(votes) = self.votes.get_mut(&set)
            && votes.round_mut(job.task).is_none()
        {
            votes.begin_round(job, self.config.limits.in_flight + PAST_ROUNDS);
        }
    }

    /// Repeats the open tasks to a replica that has just connected or entered an epoch: votes of two epochs make no quorum.
    pub(super) fn resend_tasks(&mut self, node: NodeId, out: &mut Vec<Command>) {
        let NodeId::Replica(set, _) = node else { return };
        let Some(votes) = self.votes.get_mut(&set) else {
            return;
        };

        votes.absent.remove(&node);
        let tasks = self
            .tasks
            .assigned_to(set)
            .filter(|task| self.is_routed_to(node, task.job.task));
        out.extend(tasks.map(|task| Command::Send {
            to: node,
            packet: Packet::Assign(task.clone()),
        }));
    }

    /// Verifies one replica's signed result and adds it to its round. Accepts the outcome once a quorum matches, and
    /// reports the replicas that signed a different one.
    pub(super) fn on_vote(&mut self, now: Instant, from: NodeId, mut done: TaskDone, out: &mut Vec<Command>) {
        let (Some(set), Some(route)) = (from.set(), self.route_to(from)) else {
            return;
        };
        let Some(votes) = self.votes.get_mut(&set) else {
            return;
        };
        let round = votes.round_mut(done.job.task);
        if round.as_ref().is_some_and(|round| round.job != done.job) {
            return;
        }
        // If the round is forgotten or already has this outcome, skip the verification. The replica did respond.
        let Some(round) = round.filter(|round| round.poll.certified_outcome() != Some(&done.outcome)) else {
            votes.absent.remove(&from);
            return;
        };

        let result = match self.sets.verify_vote(set, &done) {
            Ok(result) => result,
            Err(CertificateError::OtherEpoch) => return,
            Err(error) => {
                // Nobody is blamed: only a valid signature proves who sent it.
                let refused = Observation::new(now, Step::CertificateRefused).with_node(from);
                out.push(Command::Observe(refused.with_note(error.to_string())));
                return;
            }
        };
        if done.lacks_its_response() {
            // The signature does not cover the response, so nobody is blamed. The replica counts as absent.
            let refused = Observation::new(now, Step::CertificateRefused).with_node(from);
            out.push(Command::Observe(
                refused.with_note("its response is not the signed one"),
            ));
            return;
        }
        let signer = NodeId::Replica(set, result.member());
        let voted_in = round.voted.entry(signer).or_default();
        *voted_in = result.epoch().max(*voted_in);
        if route == Route::Fallback && self.sets.is_reported_faulty(signer) {
            return;
        }
        let counts_worker = route == Route::Fallback && mutant::is(Mutant::WorkerVotes);
        let quorum = usize::from(self.config.max_faulty()) + 1 - usize::from(counts_worker);
        let certificate = round.poll.add(result, quorum);

        // In an earlier epoch, the same index may have been another process.
        let epoch = self.sets.record(set).map(|record| record.epoch);
        let dissent = round
            .poll
            .dissenting_results()
            .filter(|result| Some(result.epoch()) == epoch);
        let liars: Vec<NodeId> = dissent
            .map(|result| NodeId::Replica(set, result.member()))
            .collect();
        votes.absent.remove(&signer);
        for liar in liars {
            self.report_replica(now, liar, "it signed a wrong result", out);
        }

        if let Some(certificate) = certificate
            && !self.tasks.has_different_job(&done.job)
        {
            self.report_absent_replicas(now, &certificate, out);
            done.certificate = Some(certificate.encode());
            self.accept_result(now, set, route, done, out);
        }
    }

    /// Notes that a replica stopped a call at its time limit. True once f+1 replicas have, so that one of them is
    /// correct.
    pub(super) fn add_timeout_vote(&mut self, set: SetId, from: NodeId, task: TaskId) -> bool {
        let Some(round) = self.votes.get_mut(&set).and_then(|votes| votes.round_mut(task)) else {
            return false;
        };
        round.out_of_time.insert(from);
        round.out_of_time.len() > usize::from(self.config.max_faulty())
    }

    /// Takes a task back once so many replicas are full that the others cannot form a quorum.
    pub(super) fn on_replica_busy(
        &mut self,
        now: Instant,
        from: NodeId,
        task: TaskId,
        out: &mut Vec<Command>,
    ) {
        let votes = from.set().and_then(|set| self.votes.get_mut(&set));
        let Some(round) = votes.and_then(|votes| votes.round_mut(task)) else {
            return;
        };

        // With n - f replicas busy only f are left, one short of a quorum. `==` takes the task back only once.
        if round.busy.insert(from)
            && round.busy.len() == usize::from(self.config.replicas - self.config.max_faulty())
        {
            self.on_worker_busy(now, from, task, out);
        }
    }

    /// Reports the replicas that have sent no result for a quorum timeout, while the others did.
    fn report_absent_replicas(&mut self, now: Instant, certificate: &Certificate, out: &mut Vec<Command>) {
        let set = certificate.set;
        let timeout =
            self.config.timing_of(set.layer).quorum_timeout + longest_service(&self.config, set.layer);

        for index in 0..self.config.replicas {
            if certificate.votes.iter().any(|vote| vote.member == index) {
                continue;
            }
            let node = NodeId::Replica(set, index);
            let absent = &mut self.votes.entry(set).or_default().absent;
            let absence = absent.entry(node).or_insert(Absence {
                since: now,
                missed_quorums: 0,
            });
            absence.missed_quorums = absence.missed_quorums.saturating_add(1);
            if absence.missed_quorums >= MISSED_QUORUMS_UNTIL_SILENT && now.since(absence.since) >= timeout {
                self.report_replica(now, node, MissedMessage::DirectResult.reason(), out);
            }
        }
    }

    /// Reports a replica once, and again if it was not replaced, because the fault event may have been lost.
    fn report_replica(&mut self, now: Instant, node: NodeId, reason: &str, out: &mut Vec<Command>) {
        let Some(record) = node.set().and_then(|set| self.sets.record(set)) else {
            return;
        };
        let Some(member) = record.members().find(|member| member.node == node) else {
            return;
        };
        let incarnation = member.incarnation;

        let reported = &mut self.votes.entry(record.id).or_default().reported;
        if reported.get(&node).is_some_and(|(last_incarnation, at)| {
            *last_incarnation == incarnation && now.since(*at) < RERAISE_INTERVAL
        }) {
            return;
        }
        reported.insert(node, (incarnation, now));

        let event = FaultEvent {
            kind: FaultType::Follower,
            node,
            incarnation,
            source: Accusation {
                accuser: NodeId::Control,
                reason,
            }
            .to_string(),
            noticed: now,
        };
        self.raise_fault(&event, now, out);
    }
}
