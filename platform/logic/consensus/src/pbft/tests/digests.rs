//! Digests cover all of their input, so that nothing can be substituted under an agreed digest.

use std::collections::BTreeSet;
use std::sync::Arc;

use tally_model::{Epoch, SetRecord, Suite};

use super::samples::request;
use super::{SET, keys, membership, record};
use crate::digest::Digest;
use crate::message::pbft::{Batch, Reconfig, Request};
use crate::pbft::batch::StoredBatch;
use crate::pbft::execution::Execution;
use crate::pbft::statement::RequestDigests;

/// A request's digest covers its jobs, client and timestamp, but not its signature.
#[test]
fn distinct_requests_have_distinct_digests() {
    let changes: [fn(&mut Request); 7] = [
        |_| {},
        |it| it.incarnation += 1,
        |it| it.slot += 1,
        |it| it.timestamp += 1,
        |it| Arc::make_mut(&mut it.items)[1].job.left.push('0'),
        |it| Arc::make_mut(&mut it.items)[1].work_key += 1,
        |it| Arc::make_mut(&mut it.items).swap(0, 1),
    ];
    let digests: BTreeSet<Digest> = changes
        .iter()
        .map(|change| {
            let mut request = request(0, 1, 2);
            change(&mut request);
            RequestDigests::of(Suite::Modern, &request).digest
        })
        .collect();
    assert_eq!(digests.len(), changes.len());
}

/// A batch's digest covers its requests in order, with their signatures, or every field of its reconfiguration.
#[test]
fn distinct_batches_have_distinct_digests() {
    let reconfig = Reconfig {
        epoch: Epoch(2),
        membership: Digest([1; 32]),
        view: 0,
    };
    let of = |requests: Vec<Request>, reconfig| Batch { requests, reconfig };
    let (one, two) = (request(0, 1, 1), request(1, 1, 1));
    let signed = Request {
        signature: vec![1].into(),
        ..one.clone()
    };
    let batches = [
        of(vec![], None),
        of(vec![one.clone()], None),
        of(vec![signed], None),
        of(vec![one.clone(), two.clone()], None),
        of(vec![two, one], None),
        of(vec![], Some(reconfig)),
        of(vec![], Some(Reconfig { view: 1, ..reconfig })),
        of(
            vec![],
            Some(Reconfig {
                epoch: Epoch(3),
                ..reconfig
            }),
        ),
        of(
            vec![],
            Some(Reconfig {
                membership: Digest([2; 32]),
                ..reconfig
            }),
        ),
    ];
    let digests: BTreeSet<Digest> = batches
        .iter()
        .map(|batch| batch.digest(Suite::Modern, &batch.request_digests(Suite::Modern)))
        .collect();
    assert_eq!(digests.len(), batches.len());
}

/// A membership's digest covers epoch, indices, incarnations and keys, the worker's included.
#[test]
fn distinct_memberships_have_distinct_digests() {
    let plain = record(SET, Epoch(1));
    let changes: [fn(&mut SetRecord); 7] = [
        |_| {},
        |it| it.epoch = Epoch(2),
        |it| it.replicas[1].incarnation = 1,
        |it| it.replicas[1].public_key = keys(100).public_key().to_string(),
        |it| it.replicas.truncate(3),
        |it| it.worker.iter_mut().for_each(|it| it.incarnation = 1),
        |it| it.worker = None,
    ];
    let digests: BTreeSet<Digest> = changes
        .iter()
        .map(|change| {
            let mut record = plain.clone();
            change(&mut record);
            membership(&record).digest()
        })
        .collect();
    assert_eq!(digests.len(), changes.len());
}

/// The history digest covers every executed batch in order, not only the last.
#[test]
fn distinct_histories_have_distinct_digests() {
    let [one, two, last] = [1, 2, 3].map(|byte| Digest([byte; 32]));
    let nothing = StoredBatch {
        batch: Batch::default(),
        request_digests: Vec::new(),
    };
    let history = |digests: [Digest; 2]| {
        let mut execution = Execution::default();
        digests.map(|digest| execution.apply(Suite::Modern, digest, &nothing).history)[1]
    };
    let histories = [history([one, last]), history([two, last]), history([last, one])];
    assert_eq!(BTreeSet::from(histories).len(), 3);
}
