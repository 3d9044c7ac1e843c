//! What the scheduler does with the reports of members, true and false.

use std::time::Duration;

use tally_consensus::Keys;
use tally_model::{Epoch, Layer, Machine, NodeId, Protocol, QueueName, SetRecord, SetState};

use super::bench::Bench;
use crate::member::{MemberCommand, MemberEvent};
use crate::packet::{MemberStatus, Packet, Query};
use crate::replica::ReplicaRole;
use crate::scheduler::{Command, Event};

/// The default `probe_interval`.
const INTERVAL: Duration = Duration::from_millis(200);

/// Lets an interval pass, and returns the query that `node` got.
fn next_query(bench: &mut Bench, node: NodeId) -> Option<Query> {
    bench.advance(INTERVAL);
    bench.take().into_iter().find_map(|command| match command {
        Command::Send {
            to,
            packet: Packet::Query(query),
        } if to == node => Some(query),
        _ => None,
    })
}

fn report(bench: &mut Bench, from: NodeId, status: &MemberStatus) {
    let packet = Packet::Status(Box::new(status.clone()));
    bench.event(Event::Packet { from, packet });
}

/// The status of a member that knows `epoch`, and has none of the tasks.
fn empty_handed(query: Query, epoch: u32) -> MemberStatus {
    MemberStatus {
        asked_at: query.asked_at,
        announced: Epoch(epoch),
        missing_tasks: query.tasks,
        abstention: None,
    }
}

#[test]
fn a_record_is_repeated_until_it_is_confirmed() {
    let mut bench = Bench::new(|_| {});
    let worker = NodeId::Worker(bench.set(Layer::Add, 0, SetState::Ready));
    for epoch in [0, 0, 1] {
        let query = next_query(&mut bench, worker).unwrap();
        report(&mut bench, worker, &empty_handed(query, epoch));
        let is_repeated = matches!(
            bench.take()[..],
            [Command::Send {
                packet: Packet::Configure(_),
                ..
            }]
        );
        assert_eq!(is_repeated, epoch == 0);
    }
    assert_eq!(next_query(&mut bench, worker), None);
}

#[test]
fn a_missing_task_is_repeated_once_per_query_to_its_own_set_and_still_expires() {
    let mut bench = Bench::new(|config| config.timing.task_timeout = INTERVAL * 2);
    let [worker, other] = [0, 1].map(|number| NodeId::Worker(bench.set(Layer::Add, number, SetState::Ready)));
    bench.requested("1+2");
    let assigned = bench.assigned();

    let mut status = empty_handed(next_query(&mut bench, worker).unwrap(), 1);
    status.missing_tasks = status.missing_tasks.repeat(3);
    for from in [other, worker, worker] {
        report(&mut bench, from, &status);
    }
    assert_eq!(bench.assigned(), assigned);

    bench.advance(INTERVAL);
    assert_eq!(bench.assigned()[0].0, other);
}

#[test]
fn a_draining_set_keeps_its_tasks_only_while_it_is_intact() {
    let mut bench = Bench::new(|_| {});
    let [set, other] = [0, 1].map(|number| bench.set_of(Layer::Add, number, SetState::Ready, 4));
    bench.requested("1+2");
    bench.take();
    bench.set_of(Layer::Add, 0, SetState::Draining, 4);
    assert_eq!(bench.assigned(), []);
    bench.event(Event::PeerLost(NodeId::Replica(set, 1)));
    assert_eq!(bench.assigned()[0].0, NodeId::Worker(other));
}

/// A set of `pbft` in its second epoch.
struct Stalled {
    bench: Bench,
    record: SetRecord,
}

impl Stalled {
    fn new() -> Self {
        let mut bench = Bench::new(|config| {
            config.protocol = Protocol::Pbft;
            config.suite = tally_model::Suite::Simulation;
        });
        let set = bench.set_of(Layer::Add, 0, SetState::Ready, 4);
        let mut record = bench.scheduler.sets.record(set).unwrap().clone();
        record.epoch = Epoch(2);
        for (index, member) in (0..).zip(record.replicas.iter_mut().chain(&mut record.worker)) {
            member.public_key = Keys::simulated([index; 32]).public_key().to_string();
        }
        bench.store(&record);
        bench.advance(INTERVAL);
        Self { bench, record }
    }

    /// What a real replica reports now, if `epochs` were announced to it and it has heard from no other member.
    fn status(&self, index: u8, epochs: &[u32]) -> MemberStatus {
        let (node, config) = (
            NodeId::Replica(self.record.id, index),
            self.bench.scheduler.config.clone(),
        );
        let mut replica = ReplicaRole::new(config, [7; 16], node, 0, Keys::simulated([index; 32])).unwrap();
        let records = epochs.iter().map(|epoch| SetRecord {
            epoch: Epoch(*epoch),
            ..self.record.clone()
        });
        let query = Packet::Query(Query {
            asked_at: self.bench.now,
            tasks: Vec::new(),
        });
        let mut out = Vec::new();
        for packet in records.map(Packet::Configure).chain([query]) {
            replica.handle(
                self.bench.now,
                MemberEvent::Packet {
                    from: NodeId::Control,
                    packet,
                },
                &mut out,
            );
        }
        match out.pop() {
            Some(MemberCommand::Send {
                packet: Packet::Status(status),
                ..
            }) => *status,
            other => panic!("{other:?}"),
        }
    }

    /// Delivers statuses in the names of replicas 0 and 1, and waits for the next query. Returns whether the set was given up.
    fn is_given_up_on(&mut self, statuses: &[MemberStatus; 2]) -> bool {
        for (index, status) in (0..).zip(statuses) {
            report(&mut self.bench, NodeId::Replica(self.record.id, index), status);
        }
        self.bench.advance(INTERVAL);
        self.bench
            .confirm_sends()
            .iter()
            .any(|(queue, _)| *queue == QueueName::Faults)
    }
}

#[test]
fn two_learners_end_a_set_but_one_cannot_speak_for_two() {
    let mut set = Stalled::new();
    assert!(!set.is_given_up_on(&[0, 0].map(|index| set.status(index, &[2]))));
    assert!(set.is_given_up_on(&[0, 1].map(|index| set.status(index, &[2]))));
}

#[test]
fn voters_of_an_earlier_epoch_get_time_and_their_old_reports_prove_nothing() {
    let mut set = Stalled::new();
    let early = [0, 1].map(|index| set.status(index, &[1, 2]));
    for _ in 0..10 {
        assert!(!set.is_given_up_on(&early));
        let redated = early.clone().map(|status| MemberStatus {
            asked_at: set.bench.now,
            ..status
        });
        assert!(!set.is_given_up_on(&redated));
    }
    assert!(set.is_given_up_on(&[0, 1].map(|index| set.status(index, &[1, 2]))));
}
