//! Collects the replicas' replies to one of the worker's requests. Once f+1 match, of which at least one is from a
//! correct replica, their signatures become a certificate for each job.

use std::sync::Arc;

use tally_model::{Instant, Outcome};

use super::by_member::ByMember;
use crate::certificate::{Ballot, Certificate, NO_COLLECTOR, Vote};
use crate::collect::leaves;
use crate::digest::Digest;
use crate::membership::Membership;
use crate::merkle::Tree;
use crate::message::pbft::{Reply, Request};
use crate::mutant::{self, Mutant};
use crate::replica::Refusal;

/// Whether f+1 replies match.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ReplyQuorum {
    /// No.
    Waiting,
    /// Yes.
    Reached,
}

#[derive(Debug)]
pub(super) struct InFlightRequest {
    pub(super) request: Request,
    pub(super) sent_at: Instant,
    pub(super) resend_at: Instant,
    job_digests: Arc<[Digest]>,
    /// The first valid reply of each member.
    replies: ByMember<VerifiedReply>,
}

/// A reply whose signature is valid.
#[derive(Debug)]
struct VerifiedReply {
    /// The Merkle tree over its outcomes. Members that sent the same outcomes share it.
    tree: Arc<Tree>,
    reply: Reply,
}

/// What two replies must agree on to match.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Claim {
    sequence: u64,
    root: Digest,
}

impl VerifiedReply {
    fn claim(&self) -> Claim {
        Claim {
            sequence: self.reply.sequence,
            root: self.tree.root(),
        }
    }
}

/// A request that was answered.
#[derive(Debug)]
pub(super) struct Completed {
    /// The outcome and certificate of each job.
    pub(super) results: Vec<(Outcome, Vec<u8>)>,
    /// Whose replies are in the certificate.
    pub(super) signers: Vec<u8>,
    /// Members that sent another answer.
    pub(super) dissenters: Vec<u8>,
}

/// f+1 replies must match: at least one of them is of a correct member.
fn matching_replies_needed(membership: &Membership) -> usize {
    if mutant::is(Mutant::AnyReply) {
        return 1;
    }
    usize::from(membership.weak_quorum())
}

impl InFlightRequest {
    pub(super) fn new(
        request: Request,
        job_digests: Arc<[Digest]>,
        sent_at: Instant,
        resend_at: Instant,
    ) -> Self {
        Self {
            request,
            sent_at,
            resend_at,
            job_digests,
            replies: ByMember::default(),
        }
    }

    /// Records a reply to this request. Of each member the first with a valid signature counts.
    pub(super) fn on_reply(
        &mut self,
        membership: &Membership,
        reply: Reply,
        is_signature_valid: impl FnOnce(&[u8], &[u8]) -> bool,
    ) -> Result<ReplyQuorum, Refusal> {
        if self.replies.get(reply.member).is_some() {
            return Ok(ReplyQuorum::Waiting);
        }
        if reply.outcomes.len() != self.job_digests.len() {
            return Err(Refusal::Outcomes);
        }

        let suite = membership.suite();
        // If another member sent the same outcomes, their tree exists already.
        let same_outcomes = self
            .replies
            .iter()
            .find(|(_, verified)| verified.reply.outcomes == reply.outcomes);
        let tree = match same_outcomes {
            Some((_, verified)) => verified.tree.clone(),
            None => Arc::new(Tree::over(
                suite,
                leaves(suite, &self.job_digests, &reply.outcomes),
            )),
        };

        let ballot = Ballot {
            sequence: reply.sequence,
            leaves: self.job_digests.len() as u16,
            root: tree.root(),
        };
        let statement = ballot.reply_statement(&membership.scope, reply.member);
        if !is_signature_valid(&statement, &reply.signature) {
            return Err(Refusal::Signature);
        }

        let claim = Claim {
            sequence: reply.sequence,
            root: tree.root(),
        };
        self.replies.insert(reply.member, VerifiedReply { tree, reply });
        let matching = self.matching(claim).count();
        Ok(if matching >= matching_replies_needed(membership) {
            ReplyQuorum::Reached
        } else {
            ReplyQuorum::Waiting
        })
    }

    /// The replies that make this claim, each with its Merkle tree.
    fn matching(&self, claim: Claim) -> impl Iterator<Item = (&Tree, &Reply)> {
        self.replies
            .iter()
            .filter(move |(_, verified)| verified.claim() == claim)
            .map(|(_, verified)| (&*verified.tree, &verified.reply))
    }

    /// The answer of f+1 members, with one certificate per job; none if there is no such answer.
    pub(super) fn certify(&self, membership: &Membership) -> Option<Completed> {
        let needed = matching_replies_needed(membership);
        let claim = self
            .replies
            .iter()
            .map(|(_, verified)| verified.claim())
            .find(|claim| self.matching(*claim).count() >= needed)?;
        let (tree, first) = self.matching(claim).next()?;

        let votes: Vec<Vote> = self
            .matching(claim)
            .map(|(_, reply)| Vote {
                member: reply.member,
                signature: reply.signature.clone(),
            })
            .collect();
        let results = tree
            .paths()
            .into_iter()
            .zip(self.job_digests.iter().zip(first.outcomes.iter()))
            .map(|(path, (job, outcome))| {
                let certificate = Certificate {
                    set: membership.set(),
                    epoch: membership.epoch(),
                    // Replies are signed without a view, and no leader collected them.
                    view: 0,
                    sequence: first.sequence,
                    leader: NO_COLLECTOR,
                    job: *job,
                    outcome: outcome.clone(),
                    path,
                    votes: votes.clone(),
                };
                (outcome.clone(), certificate.encode())
            })
            .collect();

        let members: Vec<u8> = votes.iter().map(|vote| vote.member).collect();
        let dissenters = self
            .replies
            .iter()
            .map(|(member, _)| member)
            .filter(|member| !members.contains(member))
            .collect();
        Some(Completed {
            results,
            signers: members,
            dissenters,
        })
    }
}
