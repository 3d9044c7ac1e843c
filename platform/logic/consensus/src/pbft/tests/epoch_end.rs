//! The end of an epoch: nothing is ordered after its last batch, and no replica leaves it before that checkpoint is
//! stable.

use tally_model::{Epoch, NodeId};

use super::epochs::{founding_replica, with_replaced};
use super::samples::{
    RECEIVER, STABLE, deliver, message, request, sample_messages, signed, stable, with_bad_signatures,
};
use super::{CLUSTER, SET, membership, replicas};
use crate::digest::Digest;
use crate::message::pbft::{Batch, Body};
use crate::pbft::Replica;
use crate::{Outgoing, Refusal};

/// The batches in the PRE-PREPAREs that were sent.
fn ordered_batches(sent: &[Outgoing]) -> Vec<Batch> {
    let ordered = |sent: &Outgoing| match &sent.message.body {
        crate::Body::Pbft(body) => match &**body {
            Body::PrePrepare(order) => Some(order.batch.clone()),
            _ => None,
        },
        _ => None,
    };
    sent.iter()
        .filter(|sent| sent.to == NodeId::Replica(SET, RECEIVER))
        .filter_map(ordered)
        .collect()
}

/// A primary orders nothing after the last batch of its epoch, neither when that is ordered nor when it is executed.
#[test]
fn nothing_is_ordered_after_the_end_of_an_epoch() {
    let requested = |timestamp| signed(&mut replicas(), 0, Body::Request(request(0, timestamp, 1)));
    let known = replicas()[0].membership().unwrap();
    let mut primary = replicas().remove(0);
    assert_eq!(
        ordered_batches(&deliver(&mut primary, 0, requested(1)).1).len(),
        1
    );

    let mut ordered = replicas().remove(0);
    let next = membership(&with_replaced(Epoch(2), &[3]));
    ordered.epochs.announce(next);
    let mut sent = Vec::new();
    ordered.send_pre_prepares(&known, &mut sent);
    let [change] = &ordered_batches(&sent)[..] else {
        panic!("the change is ordered once: {sent:?}")
    };
    assert!(change.reconfig.is_some());
    let (result, sent) = deliver(&mut ordered, 0, requested(1));
    assert_eq!((result, ordered_batches(&sent)), (Ok(()), Vec::new()));
    assert!(
        !ordered.pending.is_empty(),
        "the request waits for the next epoch"
    );

    let mut executed = replicas().remove(0);
    executed.execution.epoch = Epoch(2);
    let (result, sent) = deliver(&mut executed, 0, requested(1));
    assert_eq!((result, ordered_batches(&sent)), (Ok(()), Vec::new()));
    assert!(
        !executed.pending.is_empty(),
        "the request waits for the next epoch"
    );
}

/// The next epoch begins once the checkpoint at its base is stable; an earlier one is not enough. A lagging member gets the
/// final state of the previous epoch if its STATUS is authentic.
#[test]
fn the_next_epoch_waits_for_a_stable_final_checkpoint() {
    let mut replicas = replicas();
    let (digest, end) = (Digest([7; 32]), STABLE + 1);
    let mut bodies = sample_messages(&mut replicas).into_iter();
    let is_status = |(_, body): &(u32, Body)| matches!(body, Body::Status(_));
    let (_, status_request) = bodies.find(is_status).unwrap();
    for (sequence, enters) in [(STABLE, false), (end, true)] {
        let mut replica = founding_replica(CLUSTER, SET, Epoch(1));
        let next = with_replaced(Epoch(2), &[3]);
        replica.epochs.announce(membership(&next));
        let execution = &mut replica.execution;
        (execution.epoch, execution.epoch_start, execution.last_executed) = (Epoch(2), end, end);
        replica.checkpoints.snapshots.insert(end, (digest, vec![1]));
        replica.adopt_checkpoint(stable(&replicas, sequence, digest));
        // Nothing of this epoch is executed after its last batch.
        replica.log.entry(end + 1).committed_digest = Some(digest);
        replica.batches.insert(digest, Batch::default(), Vec::new());
        let known = replica.membership().unwrap();
        replica.execute_committed(&known, &mut Vec::new());
        assert_eq!(replica.last_executed(), end);
        assert_eq!(replica.enter_next_epoch(&known, &mut Vec::new()), enters);
        assert_eq!(replica.epoch(), Some(Epoch(if enters { 2 } else { 1 })));
        if enters {
            for bad in with_bad_signatures(&mut replicas, 0, &status_request) {
                let (result, sent) = deliver_past_epoch(&mut replica, &replicas[0], bad);
                assert_eq!((result, sent), (Err(Refusal::Signature), 0));
            }
            assert_eq!(
                deliver_past_epoch(&mut replica, &replicas[0], status_request.clone()),
                (Ok(()), 1)
            );
            let mut further = status_request.clone();
            if let Body::Status(status) = &mut further {
                status.executed = end + 1;
            }
            let further = signed(&mut replicas, 0, further);
            assert_eq!(
                deliver_past_epoch(&mut replica, &replicas[0], further),
                (Err(Refusal::Stale), 0)
            );
        }
    }
}

/// Delivers a message of the epoch that `sender` is in. Returns the result and the number of messages sent.
fn deliver_past_epoch(replica: &mut Replica, sender: &Replica, body: Body) -> (Result<(), Refusal>, usize) {
    let mut out = Vec::new();
    let result = replica.on_past_epoch(&message(sender, 0, body), &mut out);
    (result, out.len())
}
