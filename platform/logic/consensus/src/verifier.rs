//! Checks certificates of many sets: knows a few recent epochs of each, and never checks the same signature twice.

use std::collections::{BTreeMap, VecDeque};

use tally_model::{Epoch, Instant, Job, Outcome, PlatformConfig, SetId, SetRecord, Suite};

use crate::abstention::{self, Abstention};
use crate::certificate::{Ballot, Certificate, CertificateError, Verified, Vote};
use crate::digest::{Domain, digest, job_digest};
use crate::membership::{Membership, MembershipError};
use crate::proven::SignatureCache;
use crate::statement::ClusterId;

/// Epochs remembered per set: a certificate made just before a change still counts just after it. Not more than two, so that an
/// attacker with the keys of replaced members (at most f per change) cannot gather f+1 keys of an epoch that still counts.
const ACCEPTED_EPOCHS: usize = 2;
/// Capacity of the cache of verified signatures.
const CACHE_CAPACITY: usize = 4096;

/// One replica's result in `direct`, with a signature that was verified.
#[derive(Clone, Debug)]
pub struct SignedResult {
    pub(crate) vote: Vote,
    /// The certificate that this vote supports. Its own list of votes is still empty.
    pub(crate) certificate: Certificate,
}

impl SignedResult {
    /// The index of the replica that signed it.
    pub const fn member(&self) -> u8 {
        self.vote.member
    }

    /// The epoch in which it was signed.
    pub const fn epoch(&self) -> Epoch {
        self.certificate.epoch
    }
}

/// Verifies certificates for a scheduler or a checker.
#[derive(Debug)]
pub struct Verifier {
    cluster: ClusterId,
    config: PlatformConfig,
    /// How many epochs of each set are remembered.
    epochs_per_set: usize,
    /// The remembered epochs of each set, in the order in which they were learned.
    memberships: BTreeMap<SetId, VecDeque<Membership>>,
    cache: SignatureCache,
    signatures_verified: u64,
}

impl Verifier {
    /// For one cluster; knows no set yet. Remembers the last two epochs of a set.
    pub const fn new(cluster: ClusterId, config: PlatformConfig) -> Self {
        Self::with_epochs(cluster, config, ACCEPTED_EPOCHS)
    }

    /// As [`Verifier::new`] with another number of epochs per set, at least 1: an audit needs all of them.
    pub const fn with_epochs(cluster: ClusterId, config: PlatformConfig, epochs_per_set: usize) -> Self {
        Self {
            cluster,
            config,
            epochs_per_set,
            memberships: BTreeMap::new(),
            cache: SignatureCache::new(CACHE_CAPACITY),
            signatures_verified: 0,
        }
    }

    /// Learns a membership. The same epoch again replaces what was known of it.
    ///
    /// # Errors
    /// [`MembershipError`] if the record describes none; nothing changes then.
    pub fn learn(&mut self, record: &SetRecord) -> Result<(), MembershipError> {
        let membership = Membership::from_record(record, self.cluster, &self.config)?;
        let known = self.memberships.entry(record.id).or_default();
        known.retain(|old| old.epoch() != membership.epoch());
        known.push_back(membership);
        while known.len() > self.epochs_per_set.max(1) {
            known.pop_front();
        }
        Ok(())
    }

    /// Whether the replica `member` signed `abstention` for the newest epoch of `set`, in answer to the query of `asked_at`.
    pub fn verify_abstention(
        &self,
        set: SetId,
        member: u8,
        asked_at: Instant,
        abstention: &Abstention,
    ) -> bool {
        let Some(membership) = self.memberships.get(&set).and_then(VecDeque::back) else {
            return false;
        };
        let statement = abstention::statement(membership, member, asked_at, abstention.is_learner);
        membership
            .replica(member)
            .is_some_and(|peer| peer.key.verify(&statement, &abstention.signature))
    }

    /// Forgets a set that is gone.
    pub fn forget(&mut self, set: SetId) {
        self.memberships.remove(&set);
    }

    /// Whether `bytes` prove that `set` computed `outcome` for `job`, in an epoch that is remembered.
    ///
    /// # Errors
    /// The first [`CertificateError`].
    pub fn verify(
        &mut self,
        set: SetId,
        job: &Job,
        outcome: &Outcome,
        bytes: &[u8],
    ) -> Result<Verified, CertificateError> {
        let certificate = Certificate::decode(bytes).map_err(|_| CertificateError::Malformed)?;
        if certificate.set != set {
            return Err(CertificateError::OtherSet);
        }
        if certificate.outcome != *outcome {
            return Err(CertificateError::OtherOutcome);
        }

        let known = self.memberships.get(&set).ok_or(CertificateError::UnknownSet)?;
        let membership = known
            .iter()
            .find(|membership| membership.epoch() == certificate.epoch)
            .ok_or(CertificateError::OtherEpoch)?;

        // The cache key must not be weaker than the signature, so it is never MD5.
        let suite = match membership.suite() {
            Suite::Modern | Suite::Report => Suite::Modern,
            Suite::Simulation => Suite::Simulation,
        };
        let mut newly_verified = Vec::new();
        let result = certificate.verify_with(job, membership, |statement, vote, key| {
            let cache_key = digest(suite, Domain::Proof, &[statement, &vote.signature, &key.bytes()]);
            if self.cache.contains(&cache_key) {
                return true;
            }
            self.signatures_verified += 1;
            let valid = key.verify(statement, &vote.signature);
            if valid {
                newly_verified.push(cache_key);
            }
            valid
        });

        for cache_key in newly_verified {
            self.cache.insert(cache_key);
        }
        result
    }

    /// Checks that `bytes` are one replica's vote for `outcome`, as [`crate::Voter`] makes it.
    ///
    /// # Errors
    /// The first [`CertificateError`].
    pub fn verify_vote(
        &mut self,
        set: SetId,
        job: &Job,
        outcome: &Outcome,
        bytes: &[u8],
    ) -> Result<SignedResult, CertificateError> {
        let claimed = Certificate::decode(bytes).map_err(|_| CertificateError::Malformed)?;
        let [vote] = <[Vote; 1]>::try_from(claimed.votes).map_err(|_| CertificateError::Malformed)?;
        let known = self.memberships.get(&set).ok_or(CertificateError::UnknownSet)?;
        let membership = known
            .iter()
            .find(|membership| membership.epoch() == claimed.epoch)
            .ok_or(CertificateError::OtherEpoch)?;
        let signer = membership
            .replica(vote.member)
            .ok_or(CertificateError::NotAMember(vote.member))?;

        // Only the vote and the epoch are taken from the replica. The rest is derived here, so that
        // a faulty replica cannot spoil the certificate that its vote ends up in.
        let digest_of_job = job_digest(membership.suite(), job);
        let (ballot, certificate) = Ballot::for_single_job(&membership.scope, digest_of_job, outcome.clone());
        self.signatures_verified += 1;
        if !signer.key.verify(
            &ballot.reply_statement(&membership.scope, vote.member),
            &vote.signature,
        ) {
            return Err(CertificateError::Signature(vote.member));
        }
        Ok(SignedResult { vote, certificate })
    }

    /// Signatures verified so far, not counting cache hits.
    pub const fn signatures_verified(&self) -> u64 {
        self.signatures_verified
    }
}
