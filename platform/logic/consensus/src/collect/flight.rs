//! One batch at the worker, from its proposal to its certificate.

use tally_model::{Instant, Outcome};

use crate::certificate::{Ballot, Certificate, CertificateError, Vote};
use crate::digest::Digest;
use crate::membership::Membership;
use crate::merkle::Tree;
use crate::message::{Propose, Reply};

use super::leaves;

#[derive(Debug)]
pub(super) struct InFlightBatch {
    pub(super) propose: Propose,
    pub(super) job_digests: Vec<Digest>,
    pub(super) proposed_at: Instant,
    /// When to send it again.
    pub(super) resend_at: Instant,
    /// When to report the leader as faulty if it has not answered. `None` once it has been reported.
    pub(super) suspect_at: Option<Instant>,
}

#[derive(Debug)]
pub(super) struct CertifiedBatch {
    pub(super) outcomes: Vec<Outcome>,
    /// One encoded certificate per job.
    pub(super) certificates: Vec<Vec<u8>>,
    pub(super) vote_count: u8,
}

impl InFlightBatch {
    /// Verifies the votes once for the whole batch and makes one certificate per job.
    pub(super) fn certify(
        &self,
        reply: Reply,
        membership: &Membership,
        is_signature_valid: impl FnMut(&[u8], &Vote, &crate::PublicKey) -> bool,
    ) -> Result<CertifiedBatch, CertificateError> {
        if reply.outcomes.len() != self.job_digests.len() {
            return Err(CertificateError::Malformed);
        }

        let suite = membership.suite();
        let tree = Tree::over(suite, leaves(suite, &self.job_digests, &reply.outcomes));
        let ballot = Ballot {
            sequence: reply.sequence,
            leaves: self.job_digests.len() as u16,
            root: tree.root(),
        };
        let votes = ballot.verify(&reply.votes, membership, is_signature_valid)?;

        let certificates = tree
            .paths()
            .into_iter()
            .zip(self.job_digests.iter().zip(&reply.outcomes))
            .map(|(path, (job, outcome))| {
                Certificate {
                    set: membership.set(),
                    epoch: membership.epoch(),
                    view: membership.scope.view,
                    sequence: reply.sequence,
                    leader: membership.leader(),
                    job: *job,
                    outcome: outcome.clone(),
                    path,
                    votes: reply.votes.clone(),
                }
                .encode()
            })
            .collect();

        Ok(CertifiedBatch {
            outcomes: reply.outcomes,
            certificates,
            vote_count: votes,
        })
    }
}
