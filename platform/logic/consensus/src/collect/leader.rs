//! The leader of `collect`: numbers each batch, votes first, collects the followers' votes, and answers as soon as 2f+1
//! match.

use std::collections::BTreeMap;
use std::time::Duration;

use tally_model::{Deadline, Instant, NodeId};

use super::round::{Phase, Round, VoteStatus};
use super::vote_monitor::VoteMonitor;
use super::{
    RESENDS_PER_TIMEOUT, Signer, check_bounds, execute, leaves, message_in_epoch, resend_interval,
    verify_propose, vote_timeout,
};
use crate::Signature;
use crate::certificate::Ballot;
use crate::membership::Membership;
use crate::merkle;
use crate::message::{Body, Commit, Health, NoQuorum, PrePrepare, Propose, Reply};
use crate::replica::{Outgoing, Refusal};

/// Batches kept in full, to be sent again to slow members.
const MAX_FULL_ROUNDS: usize = 16;
/// Batches remembered at all, so that late votes can be distinguished from forged ones.
const MAX_ROUNDS: usize = 256;

/// One leader in one epoch.
#[derive(Debug)]
pub(super) struct Leader {
    index: u8,
    quorum_timeout: Duration,
    last_sequence: u64,
    last_batch_by_slot: BTreeMap<u8, LastBatch>,
    /// The recent batches and their votes, by sequence number.
    rounds: BTreeMap<u64, Round>,
    vote_monitor: VoteMonitor,
}

/// The numbers that the worker and the leader gave to a slot's last batch.
#[derive(Clone, Copy, Debug)]
struct LastBatch {
    timestamp: u64,
    sequence: u64,
}

impl Leader {
    pub(super) const fn new(index: u8, quorum_timeout: Duration) -> Self {
        Self {
            index,
            quorum_timeout,
            last_sequence: 0,
            last_batch_by_slot: BTreeMap::new(),
            rounds: BTreeMap::new(),
            vote_monitor: VoteMonitor::new(quorum_timeout),
        }
    }

    /// How long votes are collected. It is less than the worker waits, so that the worker learns who is missing before it
    /// reports the leader.
    fn vote_timeout(&self) -> Duration {
        vote_timeout(self.quorum_timeout)
    }

    /// Handles the worker's proposal: starts a round for a new batch, or answers a retransmission.
    pub(super) fn on_propose(
        &mut self,
        signer: &mut Signer,
        membership: &Membership,
        now: Instant,
        propose: Propose,
        out: &mut Vec<Outgoing>,
    ) -> Result<(), Refusal> {
        check_bounds(membership, &propose)?;
        if let Some(LastBatch { timestamp, sequence }) = self.last_batch_by_slot.get(&propose.slot).copied() {
            if propose.timestamp < timestamp {
                return Err(Refusal::Stale);
            }
            if propose.timestamp == timestamp {
                return self.on_duplicate(membership, now, &propose, sequence, out);
            }
        }

        let digests = propose.digests(membership.suite());
        verify_propose(signer, membership, &propose, &digests)?;

        self.last_sequence += 1;
        let sequence = self.last_sequence;
        self.last_batch_by_slot.insert(
            propose.slot,
            LastBatch {
                timestamp: propose.timestamp,
                sequence,
            },
        );
        let round = self.start_round(signer, membership, now, propose, digests, out);
        self.rounds.insert(sequence, round);

        self.reply_if_certified(signer, membership, sequence, out);
        self.prune();
        Ok(())
    }

    /// Computes the batch, votes, and sends it to every follower.
    fn start_round(
        &mut self,
        signer: &mut Signer,
        membership: &Membership,
        now: Instant,
        propose: Propose,
        digests: Vec<crate::Digest>,
        out: &mut Vec<Outgoing>,
    ) -> Round {
        let suite = membership.suite();
        let outcomes = execute(&propose.items);
        let ballot = Ballot {
            sequence: self.last_sequence,
            leaves: digests.len() as u16,
            root: merkle::root(suite, leaves(suite, &digests, &outcomes)),
        };
        let signature = signer.sign(&ballot.collect_statement(&membership.scope, self.index));

        let pre_prepare = PrePrepare {
            sequence: self.last_sequence,
            propose,
            outcomes,
            signature: signature.clone(),
        };
        for (member, to) in membership.other_replicas(self.index) {
            self.vote_monitor.on_request(now, member);
            out.push(Outgoing {
                to,
                message: message_in_epoch(membership, Body::PrePrepare(pre_prepare.clone())),
            });
        }

        let mut round = Round::new(ballot, pre_prepare, digests);
        round.record_vote(self.index, ballot.root, signature, Vec::new());
        round.phase = Phase::Collecting {
            until: now + self.vote_timeout(),
        };
        round.resend_at = Some(now + resend_interval(self.quorum_timeout));
        round
    }

    /// The same proposal again: sends the answer again, or collects votes again if that had failed.
    fn on_duplicate(
        &mut self,
        membership: &Membership,
        now: Instant,
        propose: &Propose,
        sequence: u64,
        out: &mut Vec<Outgoing>,
    ) -> Result<(), Refusal> {
        let until = now + self.vote_timeout();
        let round = self.rounds.get_mut(&sequence).ok_or(Refusal::UnknownSequence)?;
        let pre_prepare = round.pre_prepare.as_ref().ok_or(Refusal::UnknownSequence)?;
        if pre_prepare.propose.signature != propose.signature {
            return Err(Refusal::Conflict);
        }

        match &round.phase {
            Phase::Collecting { .. } => {}
            Phase::Certified(reply) => out.push(to_worker(membership, Body::Reply((**reply).clone()))),
            Phase::Failed => {
                round.phase = Phase::Collecting { until };
                round.resend_count = 0;
                round.resend_at = Some(now);
            }
        }
        Ok(())
    }

    /// Verifies and records a follower's vote, and answers the worker if it completes a quorum.
    pub(super) fn on_commit(
        &mut self,
        signer: &mut Signer,
        membership: &Membership,
        now: Instant,
        commit: Commit,
        out: &mut Vec<Outgoing>,
    ) -> Result<(), Refusal> {
        let Commit {
            sequence,
            member,
            root,
            ..
        } = commit;
        let has_later_batches = sequence < self.last_sequence;
        let round = self.rounds.get_mut(&sequence).ok_or(Refusal::UnknownSequence)?;
        if member == self.index || membership.replica(member).is_none() {
            return Err(Refusal::NotAMember);
        }
        match round.classify(&commit) {
            VoteStatus::New => {}
            VoteStatus::Repeated => return Ok(()),
            VoteStatus::Different => return Err(Refusal::DoubleVote),
        }

        let ballot = Ballot {
            root,
            ..round.leader_ballot
        };
        let statement = ballot.collect_statement(&membership.scope, member);
        signer.verify_replica(membership, member, &statement, &commit.signature)?;
        // A vote that differs from the leader's carries its own outcomes, which must match the root that it signed.
        // A compacted round has dropped its jobs along with its `pre_prepare`, so it cannot check that.
        if root != round.leader_ballot.root && round.pre_prepare.is_some() {
            let suite = membership.suite();
            if merkle::root(suite, leaves(suite, &round.job_digests, &commit.outcomes)) != root
                || commit.outcomes.len() != round.job_digests.len()
            {
                return Err(Refusal::Outcomes);
            }
        }

        round.record_vote(member, root, commit.signature, commit.outcomes);
        let unanimous = round.is_unanimous(membership);
        self.vote_monitor.on_vote(now, member, has_later_batches);
        self.reply_if_certified(signer, membership, sequence, out);

        if unanimous && self.vote_monitor.on_unanimous() {
            self.report_health(signer, membership, out);
        }
        // No more votes can come. Only the last batch of a slot is kept, because the worker may ask for its answer
        // again.
        if unanimous
            && self
                .last_batch_by_slot
                .values()
                .all(|last| last.sequence != sequence)
        {
            self.rounds.remove(&sequence);
        }
        Ok(())
    }

    /// Answers the worker if 2f+1 votes match and it has no answer yet.
    fn reply_if_certified(
        &mut self,
        signer: &mut Signer,
        membership: &Membership,
        sequence: u64,
        out: &mut Vec<Outgoing>,
    ) {
        let index = self.index;
        let Some(round) = self.rounds.get_mut(&sequence) else {
            return;
        };
        if matches!(round.phase, Phase::Certified(_)) {
            return;
        }
        let (Some((outcomes, votes)), Some(pre_prepare)) =
            (round.certified_result(membership), &round.pre_prepare)
        else {
            return;
        };

        let mut reply = Reply {
            slot: pre_prepare.propose.slot,
            timestamp: pre_prepare.propose.timestamp,
            sequence,
            outcomes,
            votes,
            signature: Signature::new(),
        };
        reply.signature = signer.sign(&reply.statement(&membership.scope, index));
        round.phase = Phase::Certified(Box::new(reply.clone()));
        out.push(to_worker(membership, Body::Reply(reply)));
    }

    /// Retransmits batches, and tells the worker about rounds that timed out and followers that fell silent.
    pub(super) fn wake(
        &mut self,
        signer: &mut Signer,
        membership: &Membership,
        now: Instant,
        out: &mut Vec<Outgoing>,
    ) {
        for round in self.rounds.values_mut() {
            resend(round, membership, self.index, self.quorum_timeout, now, out);
            let Phase::Collecting { until } = round.phase else {
                continue;
            };
            if now < until {
                continue;
            }
            let Some(pre_prepare) = &round.pre_prepare else {
                continue;
            };

            let mut report = NoQuorum {
                slot: pre_prepare.propose.slot,
                timestamp: pre_prepare.propose.timestamp,
                sequence: pre_prepare.sequence,
                missing: round.members_without_matching_vote(membership),
                signature: Signature::new(),
            };
            report.signature = signer.sign(&report.statement(&membership.scope, self.index));
            round.phase = Phase::Failed;
            out.push(to_worker(membership, Body::NoQuorum(report)));
        }

        if self.vote_monitor.detect_silence(now) {
            self.report_health(signer, membership, out);
        }
    }

    fn report_health(&mut self, signer: &mut Signer, membership: &Membership, out: &mut Vec<Outgoing>) {
        self.vote_monitor.reports_sent += 1;
        let mut health = Health {
            number: self.vote_monitor.reports_sent,
            silent: self.vote_monitor.silent_members(),
            signature: Signature::new(),
        };
        health.signature = signer.sign(&health.statement(&membership.scope, self.index));
        out.push(to_worker(membership, Body::Health(health)));
    }

    pub(super) fn deadline(&self) -> Option<Deadline> {
        let collecting = self.rounds.values().filter_map(|round| match round.phase {
            Phase::Collecting { until } => Some(until),
            Phase::Certified(_) | Phase::Failed => None,
        });
        let resends = self.rounds.values().filter_map(|round| round.resend_at);
        let votes = collecting.chain(resends).min().map(|at| Deadline {
            at,
            reason: "votes are missing",
        });
        let overdue = self.vote_monitor.deadline().map(|at| Deadline {
            at,
            reason: "a member owes votes",
        });
        Deadline::earlier(votes, overdue)
    }

    /// Drops old batches. The last batch of a slot is kept in full, so that its answer can be sent again.
    fn prune(&mut self) {
        while self.rounds.len() > MAX_ROUNDS {
            self.rounds.pop_first();
        }
        let last_of_each_slot: Vec<u64> = self
            .last_batch_by_slot
            .values()
            .map(|last| last.sequence)
            .collect();
        for (sequence, round) in self.rounds.iter_mut().rev().skip(MAX_FULL_ROUNDS) {
            // This round is already compacted, so an earlier call has visited the older ones.
            if round.pre_prepare.is_none() {
                break;
            }
            if !last_of_each_slot.contains(sequence) {
                round.compact();
            }
        }
    }
}

/// Sends the batch again to members that have not voted.
fn resend(
    round: &mut Round,
    membership: &Membership,
    leader: u8,
    quorum_timeout: Duration,
    now: Instant,
    out: &mut Vec<Outgoing>,
) {
    if round.resend_at.is_none_or(|at| at > now) {
        return;
    }

    let mut is_vote_missing = false;
    if let Some(pre_prepare) = &round.pre_prepare {
        for (member, to) in membership.other_replicas(leader) {
            if !round.has_vote(member) {
                is_vote_missing = true;
                out.push(Outgoing {
                    to,
                    message: message_in_epoch(membership, Body::PrePrepare((**pre_prepare).clone())),
                });
            }
        }
    }

    round.resend_count += 1;
    round.resend_at = (is_vote_missing && round.resend_count < RESENDS_PER_TIMEOUT)
        .then(|| now + resend_interval(quorum_timeout));
}

fn to_worker(membership: &Membership, body: Body) -> Outgoing {
    Outgoing {
        to: NodeId::Worker(membership.set()),
        message: message_in_epoch(membership, body),
    }
}
