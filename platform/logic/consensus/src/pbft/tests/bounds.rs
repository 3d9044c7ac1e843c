//! Limits on what a replica stores, orders or installs, even if it is correctly signed.

use std::sync::Arc;

use tally_model::{Epoch, Operation, Suite};

use super::samples::{
    STABLE, checkpoint, commit, deliver, is_untouched, pre_prepare, prepare, request, signed, stable,
};
use super::{receiver, replicas};
use crate::Signature;
use crate::digest::Digest;
use crate::message::pbft::{Body, PrePrepare, Reconfig, State, Status};
use crate::pbft::batch::StoredBatch;
use crate::pbft::execution::{Execution, state_digest};
use crate::pbft::{MAX_MISSING_BATCHES, SLOTS};
use crate::{MAX_BATCH, Refusal};

/// A sequence number n is accepted exactly if h < n <= H (section 4.2).
#[test]
fn only_sequence_numbers_between_the_watermarks_are_accepted() {
    let mut replicas = replicas();
    let mut replica = receiver();
    let window = replica.settings.window;
    replica.log.raise_low_watermark(STABLE);
    for (sequence, accepted) in [
        (STABLE - 1, false),
        (STABLE, false),
        (STABLE + 1, true),
        (STABLE + window, true),
        (STABLE + window + 1, false),
    ] {
        let Body::PrePrepare(mut order) = pre_prepare(&mut replicas, vec![request(0, sequence, 1)]) else {
            unreachable!("built as a PRE-PREPARE")
        };
        order.sequence = sequence;
        let (member, digest) = (1, Digest([7; 32]));
        for body in [
            commit(sequence, member, digest),
            prepare(sequence, member, digest),
            Body::PrePrepare(order),
        ] {
            let (result, _) = deliver(&mut replica, 0, signed(&mut replicas, 0, body));
            let want = if accepted {
                Ok(())
            } else {
                Err(Refusal::OutOfBounds)
            };
            assert_eq!(result, want, "{sequence}");
        }
    }
}

/// A batch that exceeds its limits or belongs to another set is rejected, even if worker and primary signed it.
#[test]
fn a_batch_beyond_its_bounds_is_refused() {
    let mut replicas = replicas();
    let max_jobs = MAX_BATCH as u128;
    let mut other = request(0, 1, 1);
    Arc::make_mut(&mut other.items)[0].job.operation = Operation::Mul;
    let change = Reconfig {
        epoch: Epoch(1),
        membership: Digest([7; 32]),
        view: 0,
    };
    let later = Reconfig {
        epoch: Epoch(2),
        ..change
    };
    for (requests, reconfig, refusal) in [
        (vec![], None, Refusal::OutOfBounds),
        (vec![request(0, 1, 0)], None, Refusal::OutOfBounds),
        (vec![request(0, 1, max_jobs + 1)], None, Refusal::OutOfBounds),
        (
            vec![request(0, 1, max_jobs), request(1, 2, 1)],
            None,
            Refusal::OutOfBounds,
        ),
        (
            vec![request(0, 1, 1), request(0, 2, 1)],
            None,
            Refusal::OutOfBounds,
        ),
        (vec![request(SLOTS, 1, 1)], None, Refusal::OutOfBounds),
        (vec![other], None, Refusal::OtherOperation),
        (vec![], Some(change), Refusal::OutOfBounds),
        (vec![request(0, 1, 1)], Some(later), Refusal::OutOfBounds),
    ] {
        let mut body = pre_prepare(&mut replicas, requests.clone());
        if let Body::PrePrepare(PrePrepare { batch, .. }) = &mut body {
            batch.reconfig = reconfig;
        }
        let (result, _) = deliver(&mut receiver(), 0, signed(&mut replicas, 0, body));
        assert_eq!(result, Err(refusal), "{requests:?}");
        if let ([requested], None) = (&requests[..], reconfig) {
            let body = signed(&mut replicas, 0, Body::Request(requested.clone()));
            assert_eq!(deliver(&mut receiver(), 0, body).0, Err(refusal), "{requested:?}");
        }
    }
    for requests in [
        vec![request(SLOTS - 1, 1, max_jobs)],
        vec![request(0, 1, 1), request(1, 2, max_jobs - 1)],
    ] {
        let body = pre_prepare(&mut replicas, requests);
        assert_eq!(
            deliver(&mut receiver(), 0, signed(&mut replicas, 0, body)).0,
            Ok(())
        );
    }
}

/// Batches are stored only if they were requested, and no more at once than one STATUS may request.
#[test]
fn unsolicited_batches_are_rejected() {
    let mut replicas = replicas();
    let Body::PrePrepare(known) = pre_prepare(&mut replicas, vec![request(0, 1, 1)]) else {
        unreachable!("built as a PRE-PREPARE")
    };
    let batches = |count| Body::Batches(vec![known.batch.clone(); count]);
    let mut replica = receiver();
    assert_eq!(
        deliver(&mut replica, 0, batches(1)).0,
        Err(Refusal::UnknownSequence)
    );
    let contents = known.batch.request_digests(Suite::Modern);
    let digest = known.batch.digest(Suite::Modern, &contents);
    assert!(replica.batches.get(digest).is_none());
    replica.log.entry(1).committed_digest = Some(digest);
    assert_eq!(
        deliver(&mut replica, 0, batches(MAX_MISSING_BATCHES + 1)).0,
        Err(Refusal::OutOfBounds)
    );
    assert_eq!(deliver(&mut replica, 0, batches(1)).0, Ok(()));
    assert_eq!(replica.last_executed(), 1);
    let oversized = Body::Status(Status {
        member: 1,
        executed: 0,
        stable: 0,
        changing: false,
        asks: true,
        missing: vec![digest; MAX_MISSING_BATCHES + 1],
        tag: Signature::new(),
    });
    let oversized = signed(&mut replicas, 0, oversized);
    assert_eq!(deliver(&mut replica, 0, oversized).0, Err(Refusal::OutOfBounds));
}

/// A snapshot is installed only if every byte, the client table included, is what 2f+1 members certified. It is restored in
/// full.
#[test]
fn every_byte_of_a_state_is_certified() {
    let mut replicas = replicas();
    let Body::PrePrepare(known) = pre_prepare(&mut replicas, vec![request(0, 1, 1), request(1, 2, 1)]) else {
        unreachable!("built as a PRE-PREPARE")
    };
    let (suite, batch) = (Suite::Modern, known.batch);
    let contents = batch.request_digests(suite);
    let digest = batch.digest(suite, &contents);
    let mut execution = replicas[0].execution.clone();
    let first = execution.snapshot();
    execution.apply(
        suite,
        digest,
        &StoredBatch {
            batch,
            request_digests: contents,
        },
    );
    let snapshot = execution.snapshot();
    assert!(snapshot.len() > first.len() + 80, "it has the client table");
    let restored = Execution::restore(&snapshot);
    assert_eq!(restored.as_ref(), Some(&execution));
    let proof = stable(&replicas, 1, state_digest(suite, &snapshot));
    let state = |snapshot| {
        Body::State(State {
            proof: proof.clone(),
            snapshot,
        })
    };
    let mut replica = receiver();
    for index in 0..snapshot.len() {
        let mut bad = snapshot.clone();
        bad[index] ^= 1;
        assert_eq!(
            deliver(&mut replica, 0, state(bad)).0,
            Err(Refusal::Certificate),
            "{index}"
        );
        assert!(is_untouched(&replica));
    }
    assert_eq!(deliver(&mut replica, 0, state(snapshot)).0, Ok(()));
    assert_eq!(replica.execution, execution);
}

/// A CHECKPOINT evicts only the oldest one of the same member. Of the votes for a future view, the first 32 are buffered.
#[test]
fn stored_votes_are_bounded_per_member() {
    let mut replicas = replicas();
    let mut replica = receiver();
    for (member, votes) in [(3, 1), (1, 20)] {
        for sequence in 1..=votes {
            let vote = checkpoint(sequence, member, Digest([7; 32]));
            assert_eq!(deliver(&mut replica, 0, signed(&mut replicas, 0, vote)).0, Ok(()));
        }
    }
    let kept = |member| {
        let votes = replica.checkpoints.own_votes_after(member, 0).into_iter();
        votes.map(|vote| vote.sequence).collect::<Vec<_>>()
    };
    assert_eq!((kept(1), kept(3)), ((13..=20).collect(), vec![1]));
    for sequence in 1..=40 {
        let vote = prepare(sequence, 1, Digest([7; 32]));
        let want = if sequence <= 32 {
            Ok(())
        } else {
            Err(Refusal::OtherView)
        };
        assert_eq!(deliver(&mut replica, 7, vote).0, want, "{sequence}");
    }
}
