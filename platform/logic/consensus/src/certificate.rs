//! The proof of a result for third parties: enough members signed the batch that it is part of.
//!
//! It takes 2f+1 votes in `collect`, and f+1 signed replies in `pbft` and `vote`: at least one of those comes from a correct
//! member.
//!
//! Each replica signs the root of a Merkle tree over a batch's jobs and outcomes. A job's certificate holds those
//! signatures and the path from its leaf to the root.

use std::collections::BTreeSet;

use tally_model::{Epoch, Job, Outcome, Protocol, SetId, Suite};

use crate::Signature;
use crate::digest::{Digest, job_digest, leaf};
use crate::membership::Membership;
use crate::merkle::{self, Path};
use crate::statement::{Kind, Scope, Statement};

mod codec;

pub use codec::{DecodeError, MAX_OUTCOME, MAX_SIGNATURE, max_outcome_bytes};

/// A member's signature over a batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Vote {
    /// Index of the member.
    pub member: u8,
    /// The signature over the batch's statement.
    pub signature: Signature,
}

/// The `leader` of a certificate whose votes went to the worker directly, as in `pbft` and `vote`.
pub const NO_COLLECTOR: u8 = u8::MAX;

/// The proof of one job's outcome.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Certificate {
    /// The set that computed it.
    pub set: SetId,
    /// The set's epoch at that time.
    pub epoch: Epoch,
    /// The view; 0 in `collect`.
    pub view: u32,
    /// The batch's sequence number.
    pub sequence: u64,
    /// Index of the leader that collected; [`NO_COLLECTOR`] in `pbft`, whose replies go to the client directly.
    pub leader: u8,
    pub job: Digest,
    /// The certified outcome.
    pub outcome: Outcome,
    /// The Merkle path from (job, outcome) to the signed root.
    pub path: Path,
    /// The signatures, by member.
    pub votes: Vec<Vote>,
}

/// What is wrong with a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CertificateError {
    /// Not the bytes of a certificate.
    Malformed,
    /// Names a set that is unknown here.
    UnknownSet,
    /// Names another set.
    OtherSet,
    /// Names another epoch than the membership's, or one that was forgotten.
    OtherEpoch,
    /// Names a leader or view that the epoch does not have.
    OtherLeader,
    /// Certifies another job.
    OtherJob,
    /// Certifies another outcome than the one claimed.
    OtherOutcome,
    /// Its path does not fit its index.
    Path,
    /// Signed by a non-member.
    NotAMember(u8),
    /// One member counted twice.
    DuplicateVote(u8),
    /// A signature that this member did not make over this batch.
    Signature(u8),
    /// Too few votes that count.
    TooFewVotes {
        /// Votes that count.
        have: u8,
        /// Votes needed: 2f+1 in `collect`, f+1 in `pbft` and `vote`.
        need: u8,
    },
}

impl std::fmt::Display for CertificateError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Malformed => f.write_str("not the bytes of a certificate"),
            Self::UnknownSet => f.write_str("certificate of an unknown set"),
            Self::OtherSet => f.write_str("certificate of another set"),
            Self::OtherEpoch => f.write_str("certificate of another or forgotten epoch"),
            Self::OtherLeader => f.write_str("certificate of another leader or view"),
            Self::OtherJob => f.write_str("certificate of another job"),
            Self::OtherOutcome => f.write_str("certificate of another outcome"),
            Self::Path => f.write_str("certificate whose path does not fit"),
            Self::NotAMember(member) => write!(f, "vote of {member}, which is not a member"),
            Self::DuplicateVote(member) => write!(f, "replica {member} counted twice"),
            Self::Signature(member) => write!(f, "signature of replica {member} does not hold"),
            Self::TooFewVotes { have, need } => write!(f, "{have} votes where {need} are needed"),
        }
    }
}

impl std::error::Error for CertificateError {}

/// What a valid certificate proves.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Verified {
    /// The certified outcome.
    pub outcome: Outcome,
    /// Votes in it that count.
    pub votes: u8,
    /// The number of replicas in the set, n.
    pub members: u8,
}

impl Certificate {
    /// Checks everything: set, epoch, leader, job, path, distinct members, every signature, and that enough votes count
    /// ([`Membership::certificate_quorum`]).
    ///
    /// # Errors
    /// The first [`CertificateError`].
    pub fn verify(&self, job: &Job, membership: &Membership) -> Result<Verified, CertificateError> {
        self.verify_with(job, membership, |statement, vote, key| {
            key.verify(statement, &vote.signature)
        })
    }

    /// As [`Certificate::verify`], with the caller's own check of a signature, which may cache or count.
    pub(crate) fn verify_with(
        &self,
        job: &Job,
        membership: &Membership,
        verify_signature: impl FnMut(&[u8], &Vote, &crate::PublicKey) -> bool,
    ) -> Result<Verified, CertificateError> {
        let scope = membership.scope;
        if self.set != scope.set {
            return Err(CertificateError::OtherSet);
        }
        if self.epoch != scope.epoch {
            return Err(CertificateError::OtherEpoch);
        }
        let collector = match membership.protocol() {
            Protocol::Pbft | Protocol::Vote | Protocol::Direct => NO_COLLECTOR,
            Protocol::Collect | Protocol::None => membership.leader(),
        };
        if self.view != scope.view || self.leader != collector {
            return Err(CertificateError::OtherLeader);
        }
        if self.job != job_digest(scope.suite, job) {
            return Err(CertificateError::OtherJob);
        }

        let root = self.root(scope.suite).ok_or(CertificateError::Path)?;
        let ballot = Ballot {
            sequence: self.sequence,
            leaves: self.path.leaves,
            root,
        };
        let votes = ballot.verify(&self.votes, membership, verify_signature)?;
        Ok(Verified {
            outcome: self.outcome.clone(),
            votes,
            members: membership.size(),
        })
    }

    fn root(&self, suite: Suite) -> Option<Digest> {
        self.path.root(suite, leaf(suite, self.job, &self.outcome))
    }
}

/// What a vote signs: a batch's sequence number, and the size and root of the Merkle tree over its results.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Ballot {
    pub(crate) sequence: u64,
    pub(crate) leaves: u16,
    pub(crate) root: Digest,
}

impl Ballot {
    /// The ballot for a single job without a sequence number (`direct`), and its certificate without votes.
    pub(crate) fn for_single_job(scope: &Scope, job: Digest, outcome: Outcome) -> (Self, Certificate) {
        let ballot = Self {
            sequence: 0,
            leaves: 1,
            root: merkle::root(scope.suite, vec![leaf(scope.suite, job, &outcome)]),
        };
        let certificate = Certificate {
            set: scope.set,
            epoch: scope.epoch,
            view: scope.view,
            sequence: ballot.sequence,
            leader: NO_COLLECTOR,
            job,
            outcome,
            path: Path {
                index: 0,
                leaves: ballot.leaves,
                siblings: Vec::new(),
            },
            votes: Vec::new(),
        };
        (ballot, certificate)
    }

    /// The bytes `member` signs in `collect`.
    pub(crate) fn collect_statement(&self, scope: &Scope, member: u8) -> Statement {
        scope.vote_statement(self.sequence, member, self.leaves, self.root)
    }

    /// The bytes `member` signs in `pbft` and `vote`.
    pub(crate) fn reply_statement(&self, scope: &Scope, member: u8) -> Statement {
        scope.result_statement(Kind::Executed, self.sequence, member, self.leaves, self.root)
    }

    fn statement_for_protocol(&self, membership: &Membership, member: u8) -> Statement {
        match membership.protocol() {
            Protocol::Pbft | Protocol::Vote | Protocol::Direct => {
                self.reply_statement(&membership.scope, member)
            }
            Protocol::Collect | Protocol::None => self.collect_statement(&membership.scope, member),
        }
    }

    /// How many votes count, if all are valid and there are enough. Cheap checks come before signatures.
    pub(crate) fn verify(
        &self,
        votes: &[Vote],
        membership: &Membership,
        mut verify_signature: impl FnMut(&[u8], &Vote, &crate::PublicKey) -> bool,
    ) -> Result<u8, CertificateError> {
        let mut voters = BTreeSet::new();
        for vote in votes {
            if membership.replica(vote.member).is_none() {
                return Err(CertificateError::NotAMember(vote.member));
            }
            if !voters.insert(vote.member) {
                return Err(CertificateError::DuplicateVote(vote.member));
            }
        }

        let need = membership.certificate_quorum();
        // The configuration may exclude the leader's own vote from the count.
        let have = voters
            .iter()
            .filter(|member| membership.counts_vote_of(**member))
            .count() as u8;
        if have < need {
            return Err(CertificateError::TooFewVotes { have, need });
        }

        for vote in votes {
            let is_valid = membership.replica(vote.member).is_some_and(|peer| {
                verify_signature(
                    &self.statement_for_protocol(membership, vote.member),
                    vote,
                    &peer.key,
                )
            });
            if !is_valid {
                return Err(CertificateError::Signature(vote.member));
            }
        }
        Ok(have)
    }
}
