//! Messages that are sent in another member's name, carry jobs that nobody requested, or are replayed late.

use tally_model::{Epoch, NodeId, PlatformConfig, Protocol, Suite};

use super::network::{Network, SET, WORKER, WORKER_KEY, answer, config, item, keys, replica_node};
use crate::Signature;
use crate::certificate::Ballot;
use crate::collect::leaves;
use crate::message::{Body, Health, Message};
use crate::pbft::{self, Request, RequestDigests, request_statement};
use crate::{Refusal, job_digest, merkle};

fn network() -> Network {
    Network::new(config(Suite::Modern, 4, true))
}

/// Followers do not vote on a batch that the worker did not propose, even if the leader signs its PRE-PREPARE correctly.
#[test]
fn a_pre_prepare_of_an_unproposed_batch_gets_no_votes() {
    let mut network = network();
    let membership = network.membership();
    network.adversary = Box::new(move |_, _, mut message| {
        if let Body::PrePrepare(pre_prepare) = &mut message.body {
            let suite = membership.suite();
            pre_prepare.propose.items = vec![item(2)];
            pre_prepare.outcomes = vec![answer(2)];
            let jobs = [job_digest(suite, &item(2).job)];
            let ballot = Ballot {
                sequence: pre_prepare.sequence,
                leaves: 1,
                root: merkle::root(suite, leaves(suite, &jobs, &pre_prepare.outcomes)),
            };
            pre_prepare.signature = keys(suite, 0).sign(&ballot.collect_statement(&membership.scope, 0));
        }
        vec![message]
    });
    network.submit([1]);
    network.run(0);
    for follower in &network.replicas[1..] {
        assert_eq!(follower.refused().get(&Refusal::Signature), Some(&1));
        assert_eq!(follower.effort().signed, 0);
    }
}

/// A PRE-PREPARE that the leader did not sign gets no vote and uses up no sequence number: the real one is accepted later.
#[test]
fn a_forged_pre_prepare_consumes_no_sequence_number() {
    let mut network = network();
    network.adversary = Box::new(|_, _, message| match &message.body {
        Body::PrePrepare(_) => {
            let mut forged = message.clone();
            if let Body::PrePrepare(pre_prepare) = &mut forged.body {
                pre_prepare.signature[0] ^= 1;
            }
            vec![forged, message]
        }
        _ => vec![message],
    });
    network.submit([1]);
    network.run(0);
    network.assert_certified(1);
    for follower in &network.replicas[1..] {
        assert_eq!(follower.refused().get(&Refusal::Signature), Some(&1));
        assert_eq!(follower.effort().signed, 1);
    }
}

/// Nobody is suspected for a report that the leader did not make.
#[test]
fn an_altered_report_blames_nobody_it_names() {
    let mut network = network();
    network.adversary = Box::new(|from, _, mut message| match (from, &mut message.body) {
        (NodeId::Replica(_, 1 | 3), _) => Vec::new(),
        (_, Body::NoQuorum(report)) => {
            report.missing = vec![2];
            vec![message]
        }
        _ => vec![message],
    });
    network.submit([1]);
    network.run(3_000);
    assert!(network.client.refused().contains_key(&Refusal::Signature));
    assert!(!network.suspects().contains(&replica_node(2)));
}

/// A replay of the leader's old health report is ignored after a newer one.
#[test]
fn a_replayed_health_report_is_ignored() {
    let mut network = network();
    let membership = network.membership();
    let health_report = |number, silent| {
        let mut health = Health {
            number,
            silent,
            signature: Signature::new(),
        };
        health.signature = keys(Suite::Modern, 0).sign(&health.statement(&membership.scope, 0));
        Message {
            set: membership.set(),
            epoch: membership.epoch(),
            view: 0,
            body: Body::Health(health),
        }
    };
    let (degraded, healthy) = (health_report(1, vec![2]), health_report(2, Vec::new()));
    for message in [degraded.clone(), healthy] {
        network.deliver(replica_node(0), WORKER, message);
    }
    let reported = network.reported.len();
    network.deliver(replica_node(0), WORKER, degraded);
    assert_eq!(network.reported.len(), reported);
    assert_eq!(network.client.refused().get(&Refusal::Stale), Some(&1));
}

/// A worker's request to a replica of `vote`, signed for the network's current epoch.
fn request(network: &Network, incarnation: u32, timestamp: u64) -> Request {
    let mut request = Request {
        incarnation,
        slot: 0,
        timestamp,
        items: [item(1)].into(),
        signature: Signature::new(),
    };
    let digest = RequestDigests::of(Suite::Modern, &request).digest;
    let statement = request_statement(&network.membership().scope, digest);
    request.signature = keys(Suite::Modern, WORKER_KEY).sign(&statement);
    request
}

/// A replica of `vote` answers requests that the current worker signed in this epoch. It answers the last request again
/// without signing again, and no earlier one. A replaced replica answers nothing.
#[test]
fn a_replica_of_vote_answers_what_its_worker_signed() {
    let mut network = Network::new(PlatformConfig {
        protocol: Protocol::Vote,
        ..config(Suite::Modern, 3, true)
    });
    let now = network.now;
    let send = |network: &mut Network, epoch, request: &Request| {
        let (replica, mut sent) = (&mut network.replicas[0], Vec::new());
        let before: u64 = replica.refused().values().sum();
        let message = Message {
            set: SET,
            epoch: Epoch(epoch),
            view: 0,
            body: Body::Pbft(Box::new(pbft::Body::Request(request.clone()))),
        };
        replica.handle(now, WORKER, message, &mut sent);
        let after: u64 = replica.refused().values().sum();
        (sent.len(), after - before, replica.effort().signed)
    };
    let good = request(&network, 0, 2);
    let mut bad_signature = good.clone();
    bad_signature.signature[0] ^= 1;
    let mut other = good.clone();
    other.items = [item(2)].into();
    let (non_member, early) = (request(&network, 1, 3), request(&network, 0, 1));
    for (request, want) in [
        (&bad_signature, (0, 1, 0)),
        (&other, (0, 1, 0)),
        (&non_member, (0, 1, 0)),
        (&good, (1, 0, 1)),
        (&good, (1, 0, 1)),
        (&early, (0, 1, 1)),
    ] {
        assert_eq!(send(&mut network, 1, request), want, "{request:?}");
    }
    let mut record = network.record.clone();
    record.epoch = Epoch(2);
    network.configure(&record);
    let again = request(&network, 0, 2);
    assert_eq!(
        send(&mut network, 1, &again),
        (0, 1, 1),
        "of an epoch that is over"
    );
    assert_eq!(send(&mut network, 2, &good), (0, 1, 1), "signed in another");
    assert_eq!(send(&mut network, 2, &again), (1, 0, 2));
    record.epoch = Epoch(3);
    record.replicas[0].public_key = keys(Suite::Modern, 77).public_key().to_string();
    network.configure(&record);
    let again = request(&network, 0, 4);
    assert_eq!(send(&mut network, 3, &again), (0, 1, 2), "no longer a member");
}
