//! Valid and invalid certificates.

use proptest::prelude::*;
use tally_model::{Epoch, Job, Layer, Outcome, Suite};

use super::network::{CLUSTER, Network, SET, config, job, keys};
use crate::{Certificate, CertificateError, DecodeError, Verifier, Vote};

/// A network that certified ten jobs in three batches, and the certificate of the last.
fn sample(suite: Suite, count_leader_vote: bool) -> (Network, Job, Certificate) {
    let mut network = Network::new(config(suite, 4, count_leader_vote));
    network.submit(1..=10);
    network.run(0);
    let (job, _, bytes) = network.certificates().pop().unwrap();
    let certificate = Certificate::decode(&bytes).unwrap();
    (network, job, certificate)
}

/// A change to a valid certificate, and the error that it must cause.
type Case = (&'static str, fn(&mut Certificate), CertificateError);

const CASES: &[Case] = &[
    ("another set", |c| c.set.number += 1, CertificateError::OtherSet),
    (
        "another epoch",
        |c| c.epoch = Epoch(2),
        CertificateError::OtherEpoch,
    ),
    ("another view", |c| c.view = 1, CertificateError::OtherLeader),
    ("another leader", |c| c.leader = 1, CertificateError::OtherLeader),
    (
        "another sequence",
        |c| c.sequence += 1,
        CertificateError::Signature(0),
    ),
    (
        "another job digest",
        |c| c.job.0[0] ^= 1,
        CertificateError::OtherJob,
    ),
    (
        "another outcome",
        |c| c.outcome = Outcome::Value("1".into()),
        CertificateError::Signature(0),
    ),
    (
        "another place in the batch",
        |c| c.path.index ^= 1,
        CertificateError::Signature(0),
    ),
    (
        "another size of batch",
        |c| c.path.leaves -= 1,
        CertificateError::Path,
    ),
    (
        "a path too long",
        |c| c.path.siblings.push(crate::Digest([0; 32])),
        CertificateError::Path,
    ),
    (
        "no votes",
        |c| c.votes.clear(),
        CertificateError::TooFewVotes { have: 0, need: 3 },
    ),
    (
        "one vote fewer",
        |c| {
            c.votes.pop();
        },
        CertificateError::TooFewVotes { have: 2, need: 3 },
    ),
    (
        "one vote twice",
        |c| c.votes[1] = c.votes[0].clone(),
        CertificateError::DuplicateVote(0),
    ),
    (
        "one vote under two names",
        |c| c.votes[1].signature = c.votes[0].signature.clone(),
        CertificateError::Signature(1),
    ),
    (
        "a non-member",
        |c| c.votes[2].member = 4,
        CertificateError::NotAMember(4),
    ),
    (
        "a fourth vote that is false",
        |c| {
            c.votes.push(Vote {
                member: 3,
                signature: vec![0; 64].into(),
            });
        },
        CertificateError::Signature(3),
    ),
    (
        "a signature too short",
        |c| c.votes[0].signature.truncate(63),
        CertificateError::Signature(0),
    ),
];

/// Each way of tampering with a certificate gives the matching error.
#[test]
fn each_invalid_certificate_gives_its_own_error() {
    let (network, job, good) = sample(Suite::Modern, true);
    let membership = network.membership();
    assert!(good.verify(&job, &membership).is_ok());
    for (name, tamper, error) in CASES {
        let mut bad = good.clone();
        tamper(&mut bad);
        assert_eq!(bad.verify(&job, &membership), Err(*error), "{name}");
    }
}

/// A certificate is invalid for another job, in both suites.
#[test]
fn a_certificate_is_invalid_for_another_request() {
    for suite in [Suite::Modern, Suite::Report] {
        let (network, mut job, good) = sample(suite, true);
        job.task.index += 1;
        assert_eq!(
            good.verify(&job, &network.membership()),
            Err(CertificateError::OtherJob)
        );
    }
}

/// The same members and keys in another cluster, or at another set, verify nothing.
#[test]
fn a_certificate_is_invalid_in_another_cluster() {
    let (network, job, good) = sample(Suite::Modern, true);
    let other = crate::Membership::from_record(&network.record, [8; 16], &network.config).unwrap();
    assert_eq!(good.verify(&job, &other), Err(CertificateError::Signature(0)));
}

/// With `count_leader_vote = false` the leader's vote does not count, whoever made the certificate.
#[test]
fn without_the_leader_vote_a_quorum_needs_three_followers() {
    let (network, job, good) = sample(Suite::Modern, true);
    assert!(good.votes.iter().any(|vote| vote.member == 0));
    let mut literal = network.config.clone();
    literal.count_leader_vote = false;
    let membership = crate::Membership::from_record(&network.record, CLUSTER, &literal).unwrap();
    assert_eq!(
        good.verify(&job, &membership),
        Err(CertificateError::TooFewVotes { have: 2, need: 3 })
    );
    let (network, job, good) = sample(Suite::Modern, false);
    assert!(good.verify(&job, &network.membership()).is_ok());
    assert!(good.votes.iter().all(|vote| vote.member != 0));
}

/// A verifier knows recent epochs and forgets old ones; a certificate of one incarnation is not valid for another.
#[test]
fn a_verifier_accepts_recent_epochs_only() {
    let mut network = Network::new(config(Suite::Modern, 4, true));
    let mut verifier = Verifier::new(CLUSTER, network.config.clone());
    network.submit([1]);
    network.run(0);
    let (job, outcome, bytes) = network.certificates().remove(0);
    assert_eq!(
        verifier.verify(SET, &job, &outcome, &bytes),
        Err(CertificateError::UnknownSet)
    );
    verifier.learn(&network.record).unwrap();
    for round in 0..2 {
        assert!(
            verifier.verify(SET, &job, &outcome, &bytes).is_ok(),
            "{round} epochs later"
        );
        network.replace(1, 0);
        verifier.learn(&network.record).unwrap();
    }
    assert_eq!(
        verifier.verify(SET, &job, &outcome, &bytes),
        Err(CertificateError::OtherEpoch)
    );
    let relabelled = Certificate {
        epoch: network.record.epoch,
        ..Certificate::decode(&bytes).unwrap()
    };
    assert!(
        verifier
            .verify(SET, &job, &outcome, &relabelled.encode())
            .is_err()
    );
    verifier.forget(SET);
    assert_eq!(
        verifier.verify(SET, &job, &outcome, &bytes),
        Err(CertificateError::UnknownSet)
    );
}

/// A verifier also compares the claimed set and outcome, and a cached proof validates no other claim.
#[test]
fn a_verifier_compares_the_claim() {
    let (network, job, good) = sample(Suite::Modern, true);
    let mut verifier = Verifier::new(CLUSTER, network.config.clone());
    verifier.learn(&network.record).unwrap();
    let (bytes, outcome) = (good.encode(), good.outcome.clone());
    verifier.verify(SET, &job, &outcome, &bytes).unwrap();
    let mut other_set = SET;
    other_set.layer = Layer::Div;
    assert_eq!(
        verifier.verify(other_set, &job, &outcome, &bytes),
        Err(CertificateError::OtherSet)
    );
    let wrong_outcome = Outcome::Value("1".into());
    assert_eq!(
        verifier.verify(SET, &job, &wrong_outcome, &bytes),
        Err(CertificateError::OtherOutcome)
    );
    let mut bad = good;
    bad.outcome = wrong_outcome.clone();
    assert_eq!(
        verifier.verify(SET, &job, &wrong_outcome, &bad.encode()),
        Err(CertificateError::Signature(0))
    );
    assert_eq!(
        verifier.verify(SET, &job, &outcome, &bytes[1..]),
        Err(CertificateError::Malformed)
    );
}

/// A verifier caches one signature under one key. The cache validates neither another signature over the same bytes,
/// however often it is presented, nor the same signature after the key has changed.
#[test]
fn the_verifier_cache_validates_no_other_signature() {
    let (network, job, good) = sample(Suite::Modern, true);
    let mut verifier = Verifier::new(CLUSTER, network.config.clone());
    verifier.learn(&network.record).unwrap();
    let mut bad = good.clone();
    bad.votes[0].signature[0] ^= 1;
    let verify = |verifier: &mut Verifier, certificate: &Certificate| {
        verifier
            .verify(SET, &job, &good.outcome, &certificate.encode())
            .map(drop)
    };
    for certificate in [&bad, &bad, &good, &bad, &bad] {
        let want = if *certificate == good {
            Ok(())
        } else {
            Err(CertificateError::Signature(0))
        };
        assert_eq!(verify(&mut verifier, certificate), want);
    }
    let mut record = network.record.clone();
    record.replicas[0].public_key = keys(Suite::Modern, 77).public_key().to_string();
    verifier.learn(&record).unwrap();
    assert_eq!(verify(&mut verifier, &good), Err(CertificateError::Signature(0)));
}

/// No byte of a certificate can be changed, left out or added without its being refused.
#[test]
fn every_byte_of_a_certificate_counts() {
    let (network, job, good) = sample(Suite::Modern, true);
    let membership = network.membership();
    let bytes = good.encode();
    let holds =
        |bytes: &[u8]| Certificate::decode(bytes).is_ok_and(|read| read.verify(&job, &membership).is_ok());
    assert!(holds(&bytes));
    for at in 0..bytes.len() {
        for flip in [1, 0x80] {
            let mut changed = bytes.clone();
            changed[at] ^= flip;
            assert!(!holds(&changed), "byte {at}");
        }
        assert!(!holds(&bytes[..at]));
    }
    assert_eq!(
        Certificate::decode(&[&bytes[..], &[0]].concat()),
        Err(DecodeError)
    );
    // The figures in the documentation.
    assert!(bytes.len() < 450, "{}", bytes.len());
}

/// RSA certificates survive their encoding as well.
#[test]
fn certificates_round_trip_in_both_suites() {
    for suite in [Suite::Modern, Suite::Report] {
        let (network, job, good) = sample(suite, true);
        let read = Certificate::decode(&good.encode()).unwrap();
        assert_eq!(read, good);
        assert!(read.verify(&job, &network.membership()).is_ok());
    }
}

/// With MD5 digests two jobs of one digest would share a certificate: the binding is only as good as the suite's digest.
#[test]
fn the_suite_decides_how_long_the_digest_is() {
    let digest = crate::job_digest(Suite::Report, &job(1));
    assert_eq!(digest.0[16..], [0; 16]);
    assert_eq!(keys(Suite::Report, 0).sign(b"x").len(), 256);
}

proptest! {
    /// Arbitrary bytes are a certificate or an error, never a panic; what is read encodes to the same bytes.
    #[test]
    fn garbage_never_panics(bytes in prop::collection::vec(any::<u8>(), 0..400)) {
        if let Ok(read) = Certificate::decode(&bytes) {
            prop_assert_eq!(read.encode(), bytes);
        }
    }
}
