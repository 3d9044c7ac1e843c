//! Where a worker sends its first request.

use tally_model::{Epoch, Instant, NodeId, SetRecord};

use super::samples::item;
use super::{CLUSTER, SET, WORKER, identity, record};
use crate::pbft::Client;
use crate::{Client as _, ClientEvent};

/// Who gets the first request of a worker that begins in `epoch` of a set that was founded in epoch 1.
fn receivers(epoch: Epoch) -> Vec<NodeId> {
    let joined = SetRecord {
        founded: Some(Epoch(1)),
        ..record(SET, epoch)
    };
    let mut client = Client::new(identity(CLUSTER, NodeId::Worker(SET), WORKER));
    let mut out = Vec::new();
    client.configure(Instant::ZERO, &joined, &mut out).unwrap();
    client.submit(Instant::ZERO, item(1), &mut out);
    client.wake(Instant::ZERO, &mut out);
    let receiver = |event: &ClientEvent| match event {
        ClientEvent::Send(sent) => Some(sent.to),
        _ => None,
    };
    out.iter().filter_map(receiver).collect()
}

#[test]
fn a_founding_worker_asks_only_the_primary_of_view_0() {
    assert_eq!(receivers(Epoch(1)), [NodeId::Replica(SET, 0)]);
}

#[test]
fn a_worker_that_joins_later_asks_all_replicas() {
    let all = [0, 1, 2, 3].map(|index| NodeId::Replica(SET, index));
    assert_eq!(receivers(Epoch(2)), all);
}
