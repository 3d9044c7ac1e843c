//! Correctly signed but invalid messages, such as a NEW-VIEW that does not follow from its VIEW-CHANGEs, and the bounds on what a
//! replica buffers.

use tally_model::{
    Epoch, Instant, Job, Layer, Member, NodeId, Operation, PlatformConfig, Protocol, RequestId, SetId,
    SetRecord, SetState, Suite, TaskId,
};

use super::statement::{self, scope};
use super::view_change::NewViewPlan;
use super::{BATCH_BYTES, Replica};
use crate::Signature;
use crate::digest::Digest;
use crate::membership::Membership;
use crate::message::pbft::{Batch, Body, NewView, Order, PrePrepare, PreparedProof, Request, ViewChange};
use crate::{Item, Keys, MAX_BATCH, MemberIdentity, Message, Refusal, Replica as _, Vote};

mod bounds;
mod digests;
mod epoch_end;
mod epochs;
mod fields;
mod first_request;
mod forgeries;
mod samples;
mod slots;
mod views;

const CLUSTER: [u8; 16] = [1; 16];
const SET: SetId = SetId {
    layer: Layer::Add,
    number: 1,
};
const NULL: Digest = Digest([0; 32]);

fn keys(index: u8) -> Keys {
    Keys::generate(Suite::Modern, [index + 1; 32]).unwrap()
}

/// Number of the worker's keys.
const WORKER: u8 = 9;

fn config() -> PlatformConfig {
    PlatformConfig {
        protocol: Protocol::Pbft,
        ..PlatformConfig::default()
    }
}

fn member(node: NodeId, number: u8) -> Member {
    Member {
        node,
        incarnation: 0,
        address: String::new(),
        public_key: keys(number).public_key().to_string(),
    }
}

/// A worker and four replicas that found a set in `epoch`.
fn record(set: SetId, epoch: Epoch) -> SetRecord {
    SetRecord {
        id: set,
        epoch,
        founded: Some(epoch),
        state: SetState::Ready,
        leader: 0,
        worker: Some(member(NodeId::Worker(set), WORKER)),
        replicas: (0..4)
            .map(|index| member(NodeId::Replica(set, index), index))
            .collect(),
        created: Instant::ZERO,
        ready: None,
    }
}

fn identity(cluster: [u8; 16], node: NodeId, number: u8) -> MemberIdentity {
    MemberIdentity {
        cluster,
        node,
        incarnation: 0,
        keys: keys(number),
        config: config(),
    }
}

fn membership(record: &SetRecord) -> Membership {
    Membership::from_record(record, CLUSTER, &config()).unwrap()
}

/// The replicas of a record, in view 0.
fn replicas_of(cluster: [u8; 16], record: &SetRecord) -> Vec<Replica> {
    let made = (0..4).map(|index| {
        let mut replica = Replica::new(identity(cluster, NodeId::Replica(record.id, index), index));
        replica.configure(Instant::ZERO, record, &mut Vec::new()).unwrap();
        replica
    });
    made.collect()
}

/// Four replicas in view 0 of epoch 1.
fn replicas() -> Vec<Replica> {
    replicas_of(CLUSTER, &record(SET, Epoch(1)))
}

/// The replica that receives the messages in most tests, in its initial state.
fn receiver() -> Replica {
    replicas().remove(usize::from(samples::RECEIVER))
}

/// A valid prepared certificate for `digest` at `sequence` in `view`.
fn proof(replicas: &mut [Replica], view: u32, sequence: u64, digest: Digest) -> PreparedProof {
    let membership = replicas[0].membership().unwrap();
    let scope = scope(&membership, view);
    let primary = (view % 4) as u8;
    let order = statement::pre_prepare(&scope, sequence, primary, digest);
    let backups = (0..4).filter(|member| *member != primary).take(2);
    PreparedProof {
        epoch: Epoch(1),
        view,
        sequence,
        digest,
        signature: keys(primary).sign(&order),
        prepares: backups
            .map(|member| Vote {
                member,
                signature: keys(member).sign(&statement::prepare(&scope, sequence, member, digest)),
            })
            .collect(),
    }
}

/// Makes replicas 1 to 3 start a change to view 1, and returns their VIEW-CHANGEs.
fn view_changes(replicas: &mut [Replica], proof: &PreparedProof) -> Vec<ViewChange> {
    let membership = replicas[0].membership().unwrap();
    (1..4)
        .map(|index| {
            let replica = &mut replicas[index];
            replica.log.entry(proof.sequence).prepared_proof = Some(proof.clone());
            replica.start_view_change(&membership, 1, &mut Vec::new());
            replica.view_changes.get(index as u8).unwrap().clone()
        })
        .collect()
}

/// A NEW-VIEW for view 1 with arbitrary PRE-PREPAREs, signed by its primary.
fn new_view(replicas: &[Replica], changes: Vec<ViewChange>, orders: &[(u64, Digest)]) -> NewView {
    let membership = replicas[0].membership().unwrap();
    let scope = scope(&membership, 1);
    let order = |(sequence, digest): &(u64, Digest)| Order {
        sequence: *sequence,
        digest: *digest,
        signature: keys(1).sign(&statement::pre_prepare(&scope, *sequence, 1, *digest)),
    };
    let mut new = NewView {
        changes,
        orders: orders.iter().map(order).collect(),
        signature: Signature::new(),
    };
    new.signature = keys(1).sign(&statement::new_view(&membership, 1, 1, &new));
    new
}

/// Backups compute O themselves (section 4.4). They reject a correctly signed NEW-VIEW in which a PRE-PREPARE is dropped,
/// replaced, added or moved, and one with too few or duplicate VIEW-CHANGEs.
#[test]
fn a_new_view_that_contradicts_its_view_changes_is_rejected() {
    let mut replicas = replicas();
    let prepared = Digest([7; 32]);
    let proof = proof(&mut replicas, 0, 1, prepared);
    let changes = view_changes(&mut replicas, &proof);
    let membership = replicas[0].membership().unwrap();
    let wrong: [&[(u64, Digest)]; 5] = [
        &[],
        &[(1, NULL)],
        &[(1, Digest([8; 32]))],
        &[(1, prepared), (2, NULL)],
        &[(2, prepared)],
    ];
    for orders in wrong {
        let new = new_view(&replicas, changes.clone(), orders);
        let refused = replicas[2].on_new_view(&membership, 1, new, &mut Vec::new());
        assert_eq!(refused, Err(Refusal::Conflict), "{orders:?}");
    }
    let two = changes[..2].to_vec();
    let twice = vec![changes[0].clone(), changes[1].clone(), changes[1].clone()];
    for short in [two, twice] {
        let new = new_view(&replicas, short, &[(1, prepared)]);
        let refused = replicas[2].on_new_view(&membership, 1, new, &mut Vec::new());
        assert_eq!(refused, Err(Refusal::Certificate));
    }
    let new = new_view(&replicas, changes, &[(1, prepared)]);
    assert_eq!(
        replicas[2].on_new_view(&membership, 1, new, &mut Vec::new()),
        Ok(())
    );
    assert_eq!((replicas[2].view(), replicas[2].is_changing_view()), (1, false));
}

/// Of two batches prepared at one sequence number, that of the higher view is ordered again, whoever lists it. Gaps get
/// the null request, and nothing is ordered at or below the epoch's base.
#[test]
fn the_highest_view_decides_what_is_ordered_again() {
    let mut replicas = replicas();
    let (old, new) = (Digest([3; 32]), Digest([4; 32]));
    let low = proof(&mut replicas, 0, 2, old);
    let high = proof(&mut replicas, 5, 2, new);
    let change = |member, prepared: &PreparedProof| ViewChange {
        view: 6,
        member,
        stable: None,
        prepared: [prepared.clone()].into(),
        signature: Signature::new(),
    };
    for (first, second) in [(&low, &high), (&high, &low)] {
        let changes = [change(1, first), change(2, second)];
        assert_eq!(NewViewPlan::of(&changes, NULL, 0).orders, [(1, NULL), (2, new)]);
        assert_eq!(NewViewPlan::of(&changes, NULL, 1).orders, [(2, new)]);
    }
}

/// A VIEW-CHANGE is valid only with valid certificates (section 4.4): of earlier views, between the watermarks, by the primary
/// of that view and 2f distinct backups.
#[test]
fn a_view_change_with_a_bad_proof_is_refused() {
    let mut replicas = replicas();
    let good = proof(&mut replicas, 0, 1, Digest([7; 32]));
    let bad = |change: fn(&mut PreparedProof)| {
        let mut proof = good.clone();
        change(&mut proof);
        proof
    };
    let proofs = [
        bad(|proof| proof.digest = NULL),
        bad(|proof| proof.view = 1),
        bad(|proof| proof.sequence = 0),
        bad(|proof| proof.sequence = 300),
        bad(|proof| proof.epoch = Epoch(2)),
        bad(|proof| proof.prepares.truncate(1)),
        bad(|proof| proof.prepares[1] = proof.prepares[0].clone()),
        bad(|proof| proof.prepares[0].member = 0),
        bad(|proof| proof.signature = proof.prepares[0].signature.clone()),
    ];
    let membership = replicas[0].membership().unwrap();
    let mut is_valid = |proof: PreparedProof| {
        let mut change = ViewChange {
            view: 1,
            member: 1,
            stable: None,
            prepared: [proof].into(),
            signature: Signature::new(),
        };
        change.signature = keys(1).sign(&statement::view_change(&membership, &change));
        let replica = &mut replicas[2];
        change
            .check(&mut replica.signer, &membership, 0, 256, |_| false)
            .is_ok()
    };
    for proof in proofs {
        assert!(!is_valid(proof.clone()), "{proof:?}");
    }
    assert!(is_valid(good));
}

/// A PRE-PREPARE for a future view, with `jobs` jobs that have the longest operands.
fn large_pre_prepare(sequence: u64, jobs: usize) -> Message {
    let item = Item {
        job: Job {
            task: TaskId {
                request: RequestId(1),
                index: 0,
            },
            operation: Operation::Add,
            expression: None,
            left: "9".repeat(2_600),
            right: "9".repeat(2_600),
        },
        work_key: 0,
        result: None,
    };
    let request = Request {
        incarnation: 0,
        slot: 0,
        timestamp: sequence,
        items: vec![item; jobs].into(),
        signature: Signature::new(),
    };
    let batch = Batch {
        requests: vec![request],
        reconfig: None,
    };
    Message {
        set: SET,
        epoch: Epoch(1),
        view: 7,
        body: crate::Body::Pbft(Box::new(Body::PrePrepare(PrePrepare {
            sequence,
            batch,
            signature: Signature::new(),
        }))),
    }
}

/// PRE-PREPAREs for future views are buffered unverified, so each sender is limited to what a correct primary has in flight.
/// Oversized batches and messages from non-members are not buffered at all.
#[test]
fn buffering_of_future_pre_prepares_is_bounded() {
    let mut replica = replicas().remove(0);
    let now = Instant::ZERO;
    let mut buffered_bytes = |from: NodeId, jobs| {
        for sequence in 1..=40 {
            replica.handle(now, from, large_pre_prepare(sequence, jobs), &mut Vec::new());
        }
        replica.future_votes.bytes()
    };
    let max_bytes = BATCH_BYTES * 8;
    assert_eq!(buffered_bytes(NodeId::Replica(SET, 1), MAX_BATCH + 1), 0);
    let other = SetId { number: 2, ..SET };
    for non_member in [
        NodeId::Replica(SET, 4),
        NodeId::Replica(other, 1),
        NodeId::Worker(SET),
    ] {
        assert_eq!(buffered_bytes(non_member, 1), 0);
    }
    let one = buffered_bytes(NodeId::Replica(SET, 1), MAX_BATCH);
    assert!(0 < one && one <= max_bytes, "{one}");
    assert_eq!(buffered_bytes(NodeId::Replica(SET, 1), MAX_BATCH), one);
    assert_eq!(buffered_bytes(NodeId::Replica(SET, 2), MAX_BATCH), 2 * one);
    let refused = crate::Replica::refused(&replica).get(&Refusal::NotAMember);
    assert_eq!(refused, Some(&120));
}
