//! Messages are valid in one epoch, view, set and cluster only, and members change epoch only as announced.

use std::sync::Arc;

use tally_model::{Epoch, Instant, NodeId, SetId, SetRecord, Suite};

use super::samples::{
    RECEIVER, STABLE, deliver, is_untouched, message, pre_prepare, request, sample_messages, signed, stable,
    with_bad_signatures,
};
use super::{CLUSTER, SET, identity, member, membership, record, replicas, replicas_of};
use crate::Signature;
use crate::digest::Digest;
use crate::message::pbft::{
    Batch, Body, Checkpoint, CheckpointProof, PrePrepare, PreparedProof, Reconfig, State,
};
use crate::pbft::execution::state_digest;
use crate::pbft::view::View;
use crate::pbft::{Replica, ReplicaStatus};
use crate::{Message, Outgoing, Refusal, Refusals, Replica as _};

/// A founding replica of the given cluster, set and epoch.
pub(super) fn founding_replica(cluster: [u8; 16], set: SetId, epoch: Epoch) -> Replica {
    replicas_of(cluster, &record(set, epoch)).remove(usize::from(RECEIVER))
}

/// A body whose certificates are relabelled with `epoch`.
fn relabelled(mut body: Body, epoch: Epoch) -> Body {
    let relabel = |stable: &mut Option<CheckpointProof>, prepared: &mut [PreparedProof]| {
        if let Some(proof) = stable {
            proof.epoch = epoch;
        }
        for proof in prepared {
            proof.epoch = epoch;
        }
    };
    match &mut body {
        Body::ViewChange(it) => relabel(&mut it.stable, Arc::make_mut(&mut it.prepared)),
        Body::NewView(it) => {
            let changes = it.changes.iter_mut();
            changes.for_each(|it| relabel(&mut it.stable, Arc::make_mut(&mut it.prepared)));
        }
        Body::State(it) => it.proof.epoch = epoch,
        _ => {}
    }
    body
}

/// Messages signed with the same keys for another epoch, set or cluster are rejected, even if relabelled.
#[test]
fn messages_signed_for_another_cluster_set_or_epoch_are_rejected() {
    let other = SetId { number: 2, ..SET };
    for (cluster, set, epoch) in [
        ([2; 16], SET, Epoch(1)),
        (CLUSTER, other, Epoch(1)),
        (CLUSTER, SET, Epoch(2)),
    ] {
        // A PRE-PREPARE without requests has no signature but the primary's.
        let reconfig = Reconfig {
            epoch: Epoch(9),
            membership: Digest([7; 32]),
            view: 0,
        };
        let order = (0, reconfig_pre_prepare(&mut replicas(), reconfig));
        for (view, body) in sample_messages(&mut replicas()).into_iter().chain([order]) {
            let mut replica = founding_replica(cluster, set, epoch);
            let (result, sent) = deliver(&mut replica, view, relabelled(body.clone(), epoch));
            assert_eq!(result, Err(Refusal::Signature), "{set} {epoch:?} {body:?}");
            assert!(is_untouched(&replica) && sent.is_empty(), "{body:?}");
        }
    }
}

/// A certificate is valid only in the epoch that it names, whose keys verify it.
#[test]
fn a_certificate_names_its_epoch() {
    let mut replicas = replicas();
    let certified = |body: &Body| match body {
        Body::ViewChange(it) => it.stable.is_some(),
        Body::State(_) => true,
        _ => false,
    };
    for (view, body) in sample_messages(&mut replicas) {
        if certified(&body) {
            let renamed = signed(&mut replicas, view, relabelled(body, Epoch(2)));
            let mut replica = founding_replica(CLUSTER, SET, Epoch(1));
            assert_eq!(deliver(&mut replica, view, renamed).0, Err(Refusal::OtherEpoch));
            assert!(is_untouched(&replica));
        }
    }
}

/// A vote of one view is rejected in another view with the same primary, even if relabelled.
#[test]
fn messages_signed_for_another_view_are_rejected() {
    for (view, body) in sample_messages(&mut replicas()) {
        let of_view = matches!(
            body,
            Body::PrePrepare(_) | Body::Prepare(_) | Body::Commit(_) | Body::Status(_)
        );
        if of_view {
            let mut replica = founding_replica(CLUSTER, SET, Epoch(1));
            replica.view = View::entered(view + 4);
            let (result, _) = deliver(&mut replica, view + 4, body.clone());
            assert_eq!(result, Err(Refusal::Signature), "{body:?}");
            assert!(is_untouched(&replica), "{body:?}");
        }
    }
}

/// Delivers the messages, and returns the replica's rejection counts by reason.
fn refused(replica: &mut Replica, messages: Vec<Message>) -> Refusals {
    for message in messages {
        let from = NodeId::Replica(message.set, 1);
        replica.handle(Instant::ZERO, from, message, &mut Vec::new());
    }
    replica.refused().clone()
}

fn all_of(replicas: &mut [Replica]) -> Vec<Message> {
    let bodies = sample_messages(replicas);
    let address = |(view, body)| message(&replicas[0], view, body);
    let batches = (0, Body::Batches(vec![Batch::default()]));
    bodies.into_iter().chain([batches]).map(address).collect()
}

/// Messages of a past epoch or another set are rejected, whatever their kind. Up to sixteen of a future epoch are buffered
/// until it begins, except STATUS, which is retransmitted anyway.
#[test]
fn future_epoch_messages_are_buffered_and_past_ones_rejected() {
    let past = all_of(&mut replicas());
    let count = past.len() as u64;
    let mut replica = founding_replica(CLUSTER, SET, Epoch(2));
    let want = Refusals::from([(Refusal::OtherEpoch, count)]);
    assert_eq!(refused(&mut replica, past.clone()), want);
    assert!(is_untouched(&replica));
    let other = SetId { number: 2, ..SET };
    let mut replica = founding_replica(CLUSTER, other, Epoch(1));
    let want = Refusals::from([(Refusal::OtherSet, count)]);
    assert_eq!(refused(&mut replica, past), want);

    let future = all_of(&mut replicas_of(CLUSTER, &record(SET, Epoch(2))));
    let mut replica = founding_replica(CLUSTER, SET, Epoch(1));
    let want = Refusals::from([(Refusal::OtherEpoch, 1)]);
    assert_eq!(refused(&mut replica, future.clone()), want, "STATUS alone");
    let mut replica = founding_replica(CLUSTER, SET, Epoch(1));
    let vote = future.into_iter().nth(2).unwrap();
    let want = Refusals::from([(Refusal::OtherEpoch, 24)]);
    assert_eq!(refused(&mut replica, vec![vote; 64 + 24]), want);
    assert!(is_untouched(&replica));
}

/// The record of `epoch` in which the replicas at `indices` are replaced.
pub(super) fn with_replaced(epoch: Epoch, indices: &[u8]) -> SetRecord {
    let mut next = record(SET, epoch);
    next.founded = Some(Epoch(1));
    for index in indices {
        let node = NodeId::Replica(SET, *index);
        next.replicas[usize::from(*index)] = member(node, 100 + index);
    }
    next
}

/// The primary's PRE-PREPARE for a reconfiguration.
fn reconfig_pre_prepare(replicas: &mut [Replica], reconfig: Reconfig) -> Body {
    let mut body = pre_prepare(replicas, Vec::new());
    if let Body::PrePrepare(PrePrepare { batch, .. }) = &mut body {
        batch.reconfig = Some(reconfig);
    }
    signed(replicas, 0, body)
}

/// How many PREPAREs are sent.
fn votes(sent: &[Outgoing]) -> usize {
    let is_vote = |sent: &&Outgoing| match &sent.message.body {
        crate::Body::Pbft(body) => matches!(**body, Body::Prepare(_)),
        _ => false,
    };
    sent.iter().filter(is_vote).count()
}

/// A reconfiguration that arrives before its announcement gets a PREPARE once announced, unless the replica has left the
/// view.
#[test]
fn an_announcement_during_a_view_change_triggers_no_prepare() {
    let next = with_replaced(Epoch(2), &[3]);
    let reconfig = Reconfig {
        epoch: Epoch(2),
        membership: membership(&next).digest(),
        view: 0,
    };
    for leaves in [false, true] {
        let mut replica = founding_replica(CLUSTER, SET, Epoch(1));
        let (result, sent) = deliver(&mut replica, 0, reconfig_pre_prepare(&mut replicas(), reconfig));
        assert_eq!((result, votes(&sent)), (Ok(()), 0));
        if leaves {
            let known = replica.membership().unwrap();
            replica.start_view_change(&known, 1, &mut Vec::new());
        }
        let mut sent = Vec::new();
        replica.configure(Instant::ZERO, &next, &mut sent).unwrap();
        assert_eq!(votes(&sent), if leaves { 0 } else { 3 });
    }
}

/// A backup that missed the PRE-PREPARE of a reconfiguration gets it in answer to its STATUS, and votes in the same view.
#[test]
fn a_lost_reconfiguration_is_resent() {
    let next = with_replaced(Epoch(2), &[3]);
    let mut replicas = replicas();
    let known = replicas[0].membership().unwrap();
    let mut lost = Vec::new();
    for replica in &mut replicas[..2] {
        replica.configure(Instant::ZERO, &next, &mut lost).unwrap();
    }
    replicas[0].send_pre_prepares(&known, &mut lost);

    let mut sent = Vec::new();
    replicas[1].send_status(&known, &mut sent);
    for (from, to) in [(1_u8, 0_u8), (0, 1)] {
        for outgoing in std::mem::take(&mut sent) {
            if outgoing.to == NodeId::Replica(SET, to) {
                let sender = NodeId::Replica(SET, from);
                replicas[usize::from(to)].handle(Instant::ZERO, sender, outgoing.message, &mut sent);
            }
        }
    }
    assert!(votes(&sent) >= 3, "{sent:?}");
}

/// A member agrees to a change of members if exactly that was announced to it, if it keeps all but f of them, and if the first
/// primary is one that stays; for any other it sends no PREPARE, although the primary signed it.
#[test]
fn a_member_agrees_only_to_what_was_announced_to_it() {
    let (one, two) = (with_replaced(Epoch(2), &[3]), with_replaced(Epoch(3), &[1, 3]));
    let good = Reconfig {
        epoch: Epoch(2),
        membership: membership(&one).digest(),
        view: 0,
    };
    let bad = [
        Reconfig {
            membership: Digest([7; 32]),
            ..good
        },
        Reconfig {
            epoch: Epoch(4),
            ..good
        },
        Reconfig { view: 3, ..good },
        Reconfig { view: 4, ..good },
        Reconfig {
            epoch: Epoch(3),
            membership: membership(&two).digest(),
            view: 0,
        },
    ];
    let mut replicas = replicas();
    for (reconfig, agrees) in bad.map(|bad| (bad, false)).into_iter().chain([(good, true)]) {
        let body = reconfig_pre_prepare(&mut replicas, reconfig);
        let mut replica = founding_replica(CLUSTER, SET, Epoch(1));
        for record in [&one, &two] {
            replica.configure(Instant::ZERO, record, &mut Vec::new()).unwrap();
        }
        let (result, sent) = deliver(&mut replica, 0, body);
        assert_eq!(result, Ok(()), "{reconfig:?}");
        assert_eq!(votes(&sent), if agrees { 3 } else { 0 }, "{reconfig:?}");
    }
    // Nor does a primary propose what nobody may agree to.
    let mut primary = replicas.remove(0);
    primary.configure(Instant::ZERO, &two, &mut Vec::new()).unwrap();
    let known = primary.membership().unwrap();
    assert_eq!(primary.epochs.reconfig_to_propose(&known, 0), None);
    primary.configure(Instant::ZERO, &one, &mut Vec::new()).unwrap();
    assert_eq!(primary.epochs.reconfig_to_propose(&known, 0), Some(good));
}

/// Replica 2 just before epoch 1 ends, with something in every part of its per-epoch state.
fn busy(next: &SetRecord) -> Replica {
    let mut replicas = replicas();
    let mut replica = founding_replica(CLUSTER, SET, Epoch(1));
    for (view, body) in sample_messages(&mut replicas) {
        let certified = matches!(&body, Body::ViewChange(it) if it.stable.is_some());
        if !certified && !matches!(body, Body::NewView(_) | Body::State(_)) {
            assert_eq!(deliver(&mut replica, view, body).0, Ok(()));
        }
    }
    let later = pre_prepare(&mut replicas, vec![request(0, 3, 1)]);
    let later = signed(&mut replicas, 7, later);
    assert_eq!(deliver(&mut replica, 7, later).0, Ok(()));
    replica.configure(Instant::ZERO, next, &mut Vec::new()).unwrap();
    replica
}

/// A member leaves its epoch for a state that 2f+1 of the next one certified, and for no other; no message of the old epoch
/// carries over.
#[test]
fn a_certified_state_of_the_next_epoch_clears_the_current_one() {
    let next = with_replaced(Epoch(2), &[]);
    let mut next_replicas = replicas_of(CLUSTER, &record(SET, Epoch(2)));
    let state = Body::State(State {
        proof: stable(&next_replicas, STABLE, Digest([7; 32])),
        snapshot: Vec::new(),
    });
    let mut replica = busy(&next);
    for bad in with_bad_signatures(&mut next_replicas, 0, &state) {
        let bad = message(&next_replicas[0], 0, bad);
        replica.handle(Instant::ZERO, NodeId::Replica(SET, 1), bad, &mut Vec::new());
        assert_eq!(
            (replica.epoch(), replica.replica_status()),
            (Some(Epoch(1)), ReplicaStatus::Voter)
        );
    }
    let has_state = !replica.pending.is_empty() && !replica.future_votes.is_empty() && replica.log_len() > 0;
    assert!(has_state && replica.view_changes.get(1).is_some());
    let good = message(&next_replicas[0], 0, state);
    replica.handle(Instant::ZERO, NodeId::Replica(SET, 1), good, &mut Vec::new());
    assert_eq!(
        (replica.epoch(), replica.replica_status()),
        (Some(Epoch(2)), ReplicaStatus::Learner)
    );
    let ahead = replica.checkpoints.unreached_proof.take();
    assert_eq!(ahead.map(|proof| proof.epoch), Some(Epoch(2)));
    assert!(is_untouched(&replica));
    let again = Checkpoint {
        sequence: STABLE,
        member: 1,
        digest: Digest([7; 32]),
        signature: Signature::new(),
    };
    assert!(replica.checkpoints.is_new_vote(&again));
}

/// A new member does not vote until it has a state certified in its epoch, and then starts at the epoch's base. A replica whose
/// key or incarnation differs from the record is an outsider.
#[test]
fn a_learner_votes_only_after_state_transfer() {
    let next = with_replaced(Epoch(2), &[]);
    let mut next_replicas = replicas_of(CLUSTER, &record(SET, Epoch(2)));
    let ordered = pre_prepare(&mut next_replicas, vec![request(0, 1, 1)]);
    let ordered = signed(&mut next_replicas, 0, ordered);
    let node = NodeId::Replica(SET, RECEIVER);
    let mut again = identity(CLUSTER, node, RECEIVER);
    again.incarnation = 1;
    for non_member in [again, identity(CLUSTER, node, 100)] {
        let mut replica = Replica::new(non_member);
        replica.configure(Instant::ZERO, &next, &mut Vec::new()).unwrap();
        assert_eq!(replica.replica_status(), ReplicaStatus::Outsider);
        let (result, sent) = deliver(&mut replica, 0, ordered.clone());
        assert_eq!((result, sent), (Err(Refusal::NotAMember), Vec::new()));
        assert!(is_untouched(&replica));
    }
    let mut replica = Replica::new(identity(CLUSTER, node, RECEIVER));
    replica.configure(Instant::ZERO, &next, &mut Vec::new()).unwrap();
    assert_eq!(replica.replica_status(), ReplicaStatus::Learner);
    assert_eq!(deliver(&mut replica, 0, ordered), (Ok(()), Vec::new()));

    let mut execution = next_replicas[0].execution.clone();
    (execution.epoch, execution.epoch_start, execution.last_executed) = (Epoch(2), STABLE, STABLE);
    execution.first_view = 3;
    let snapshot = execution.snapshot();
    let proof = stable(&next_replicas, STABLE, state_digest(Suite::Modern, &snapshot));
    let state = Body::State(State { proof, snapshot });
    assert_eq!(deliver(&mut replica, 0, state).0, Ok(()));
    assert_eq!(replica.replica_status(), ReplicaStatus::Voter);
    assert_eq!(
        (
            replica.epochs.start_sequence(),
            replica.low_watermark(),
            replica.view()
        ),
        (STABLE, STABLE, 3)
    );
}

/// A survivor must not return to an epoch whose votes it has forgotten, however late that epoch's record arrives.
#[test]
fn a_new_founding_is_entered_at_once_and_no_earlier_record_undoes_it() {
    let mut replica = founding_replica(CLUSTER, SET, Epoch(1));
    let others: Vec<u8> = (0..4).filter(|index| *index != RECEIVER).collect();
    let mut configure = |epoch, founded: Option<u32>| {
        let mut next = with_replaced(Epoch(epoch), &others);
        next.founded = founded.map(Epoch);
        replica.configure(Instant::ZERO, &next, &mut Vec::new()).unwrap();
        (replica.epoch().unwrap().0, replica.replica_status())
    };
    assert_eq!(configure(4, None), (1, ReplicaStatus::Voter));
    assert_eq!(configure(5, Some(5)), (5, ReplicaStatus::Voter));
    assert_eq!(configure(1, Some(1)), (5, ReplicaStatus::Voter));
    // It has missed the founding in epoch 8, and what was ordered since.
    assert_eq!(configure(9, Some(8)), (9, ReplicaStatus::Learner));
    assert_eq!(configure(8, Some(8)), (9, ReplicaStatus::Learner));
}
