//! Every signature is verified, however deeply it is nested, and each member has one vote.

use super::samples::{
    RECEIVER, STABLE, checkpoint, commit, deliver, is_untouched, pre_prepare, prepare, request,
    sample_messages, signed, stable, with_bad_signatures,
};
use super::{keys, proof, receiver, replicas};
use crate::digest::Digest;
use crate::message::pbft::Body;
use crate::pbft::statement;
use crate::{Refusal, Vote};

/// A certificate with just enough votes becomes invalid if any vote is corrupted, missing, duplicated or from a non-member.
#[test]
fn every_signature_of_a_certificate_counts() {
    let mut replicas = replicas();
    let membership = replicas[0].membership().unwrap();
    let digest = Digest([7; 32]);
    let checkpoint = stable(&replicas, STABLE, digest);
    let prepared = proof(&mut replicas, 0, 1, digest);
    let signer = &mut replicas[usize::from(RECEIVER)].signer;
    let wrong = |votes: &[Vote]| {
        let corrupted = (0..votes.len()).map(|index| {
            let mut votes = votes.to_vec();
            votes[index].signature[0] ^= 1;
            (votes, Refusal::Signature)
        });
        let missing = (0..votes.len()).map(|index| {
            let mut votes = votes.to_vec();
            votes.remove(index);
            (votes, Refusal::Certificate)
        });
        let twice = (1..votes.len()).map(|index| {
            let mut votes = votes.to_vec();
            votes[index] = votes[0].clone();
            (votes, Refusal::Certificate)
        });
        let non_member = (0..votes.len()).map(|index| {
            let mut votes = votes.to_vec();
            votes[index].member = 4;
            (votes, Refusal::NotAMember)
        });
        corrupted
            .chain(missing)
            .chain(twice)
            .chain(non_member)
            .collect::<Vec<_>>()
    };
    for (votes, refusal) in wrong(&checkpoint.votes) {
        let mut bad = checkpoint.clone();
        bad.votes = votes;
        assert_eq!(bad.check(signer, &membership), Err(refusal), "{bad:?}");
    }
    for (prepares, refusal) in wrong(&prepared.prepares) {
        let mut bad = prepared.clone();
        bad.prepares = prepares;
        assert_eq!(bad.check(signer, &membership), Err(refusal), "{bad:?}");
    }
    // A PREPARE from the primary adds nothing to its PRE-PREPARE.
    let mut bad = prepared.clone();
    let statement = statement::prepare(&membership.scope, 1, 0, digest);
    bad.prepares[0] = Vote {
        member: 0,
        signature: keys(0).sign(&statement),
    };
    assert_eq!(bad.check(signer, &membership), Err(Refusal::Certificate));
    assert_eq!(checkpoint.check(signer, &membership), Ok(()));
    assert_eq!(prepared.check(signer, &membership), Ok(()));
}

/// Every signature and MAC in every kind of message is verified. If one is corrupted the whole message is rejected, even if the
/// faulty sender signs the enclosing parts again.
#[test]
fn every_signature_in_every_message_counts() {
    let mut replicas = replicas();
    let mut tried = 0;
    for (view, body) in sample_messages(&mut replicas) {
        assert_eq!(deliver(&mut receiver(), view, body.clone()).0, Ok(()), "{body:?}");
        for bad in with_bad_signatures(&mut replicas, view, &body) {
            let mut replica = receiver();
            let (result, sent) = deliver(&mut replica, view, bad.clone());
            assert_eq!(result, Err(Refusal::Signature), "{bad:?}");
            assert!(is_untouched(&replica) && sent.is_empty(), "{bad:?}");
            tried += 1;
        }
    }
    // One in each of five kinds, 3 in the PRE-PREPARE, 1 + 7 in VIEW-CHANGEs, 4 + 23 in NEW-VIEWs, 3 in the STATE.
    assert_eq!(tried, 5 + 3 + (1 + 7) + (4 + 23) + 3);
}

/// The signature of a PREPARE is invalid on a CHECKPOINT with the same member, sequence number and digest, and vice versa.
#[test]
fn a_signature_is_not_valid_for_another_message_kind() {
    let mut replicas = replicas();
    let (sequence, member, digest) = (STABLE, 1, Digest([7; 32]));
    let good = [
        signed(&mut replicas, 0, prepare(sequence, member, digest)),
        signed(&mut replicas, 0, checkpoint(sequence, member, digest)),
    ];
    let mut forged = good.clone();
    if let [Body::Prepare(one), Body::Checkpoint(other)] = &mut forged {
        std::mem::swap(&mut one.signature, &mut other.signature);
    }
    for (forged, good) in forged.into_iter().zip(good) {
        let mut replica = receiver();
        assert_eq!(deliver(&mut replica, 0, forged).0, Err(Refusal::Signature));
        assert_eq!(deliver(&mut replica, 0, good).0, Ok(()));
    }
}

/// A member has one vote per sequence number and kind: a duplicate changes nothing, a conflicting vote is rejected, and
/// votes for different digests do not add up.
#[test]
fn a_member_has_one_vote() {
    let mut replicas = replicas();
    let (one, two) = (Digest([7; 32]), Digest([8; 32]));
    let prepare = |member, digest| prepare(1, member, digest);
    let commit = |member, digest| commit(1, member, digest);
    let checkpoint = |member, digest| checkpoint(STABLE, member, digest);
    let mut replica = receiver();
    let mut send = |body| {
        let body = signed(&mut replicas, 0, body);
        deliver(&mut replica, 0, body).0
    };
    assert_eq!(send(prepare(1, one)), Ok(()));
    assert_eq!(send(prepare(1, one)), Ok(()));
    assert_eq!(send(prepare(1, two)), Err(Refusal::DoubleVote));
    assert_eq!(send(prepare(0, one)), Err(Refusal::Misdirected), "the primary");
    assert_eq!(send(commit(1, one)), Ok(()));
    assert_eq!(send(commit(1, one)), Ok(()));
    assert_eq!(send(commit(1, two)), Err(Refusal::DoubleVote));
    for (member, digest) in [
        (1, one),
        (1, one),
        (1, two),
        (3, one),
        (3, one),
        (0, two),
        (0, one),
    ] {
        assert_eq!(send(checkpoint(member, digest)), Ok(()));
    }
    for own in [
        prepare(RECEIVER, one),
        commit(RECEIVER, one),
        checkpoint(RECEIVER, one),
    ] {
        assert_eq!(send(own), Err(Refusal::Misdirected), "its own vote, relayed");
    }
    let entry = replica.log.get(1).unwrap();
    assert_eq!(entry.prepares.iter().count(), 1);
    assert_eq!(entry.commits.iter().count(), 1);
    assert_eq!(
        replica.checkpoints.unreached_proof, None,
        "two of one, and one of another"
    );
    let mut replica = receiver();
    let conflict = Err(Refusal::Conflict);
    for (timestamp, want, votes) in [(1, Ok(()), 3), (2, conflict, 0), (1, Ok(()), 0)] {
        let body = pre_prepare(&mut replicas, vec![request(0, timestamp, 1)]);
        let body = signed(&mut replicas, 0, body);
        let (result, sent) = deliver(&mut replica, 0, body);
        assert_eq!((result, sent.len()), (want, votes), "one vote per PRE-PREPARE");
    }
    for member in [0, 1, 3] {
        let vote = signed(&mut replicas, 0, checkpoint(member, one));
        assert_eq!(deliver(&mut replica, 0, vote).0, Ok(()));
    }
    assert!(replica.checkpoints.unreached_proof.is_some());
}

/// Only the worker's current incarnation is served, and a request is verified even if another one of its slot is pending.
#[test]
fn only_requests_of_the_current_worker_are_ordered() {
    let mut replicas = replicas();
    for incarnation in [1, 7] {
        let mut non_member = request(0, 1, 1);
        non_member.incarnation = incarnation;
        let body = signed(&mut replicas, 0, Body::Request(non_member.clone()));
        assert_eq!(deliver(&mut receiver(), 0, body).0, Err(Refusal::NotAMember));
        let body = pre_prepare(&mut replicas, vec![non_member]);
        let body = signed(&mut replicas, 0, body);
        assert_eq!(deliver(&mut receiver(), 0, body).0, Err(Refusal::NotAMember));
    }
    let mut replica = receiver();
    let pending = signed(&mut replicas, 0, Body::Request(request(0, 1, 1)));
    assert_eq!(deliver(&mut replica, 0, pending).0, Ok(()));
    let mut other = pre_prepare(&mut replicas, vec![request(0, 1, 1)]);
    other = signed(&mut replicas, 0, other);
    if let Body::PrePrepare(order) = &mut other {
        order.batch.requests[0].items = request(0, 1, 2).items;
    }
    let result = deliver(&mut replica, 0, other).0;
    assert_eq!(result, Err(Refusal::Signature), "posing as the pending request");
    for timestamp in [1, 2] {
        let mut forged = pre_prepare(&mut replicas, vec![request(0, timestamp, 2)]);
        if let Body::PrePrepare(order) = &mut forged {
            order.batch.requests[0].signature[0] ^= 1;
        }
        let forged = signed(&mut replicas, 0, forged);
        assert_eq!(
            deliver(&mut replica, 0, forged).0,
            Err(Refusal::Signature),
            "{timestamp}"
        );
    }
}
