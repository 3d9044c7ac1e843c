//! Which set gets a task when one is silent or degraded.

use std::time::Duration;

use tally_model::{Layer, NodeId, SetId, SetState, TaskMessage};

use super::bench::Bench;
use crate::scheduler::Event;

const TIMEOUT: Duration = Duration::from_secs(1);

fn two_sets() -> (Bench, [SetId; 2]) {
    let mut bench = Bench::new(|config| config.timing.task_timeout = TIMEOUT);
    let sets = [0, 1].map(|number| bench.set_of(Layer::Add, number, SetState::Ready, 4));
    (bench, sets)
}

/// Submits a request of one task, and returns its assignment.
fn submit(bench: &mut Bench, id: u128) -> (NodeId, TaskMessage) {
    bench.take();
    bench.request(id, "1+2");
    for (queue, body) in bench.confirm_sends() {
        bench.deliver(queue, body);
    }
    bench.assigned().remove(0)
}

#[test]
fn a_silent_set_is_avoided_until_it_answers_or_is_tried_again() {
    for answers in [true, false] {
        let (mut bench, sets) = two_sets();
        let (silent, task) = submit(&mut bench, 1);
        let other = NodeId::Worker(sets[1]);

        bench.advance(TIMEOUT);
        assert_eq!(bench.assigned()[0].0, other);
        let (worker, second) = submit(&mut bench, 2);
        assert_eq!(worker, other);
        bench.done(other, task.clone(), "3");
        bench.done(other, second, "3");

        if answers {
            bench.done(silent, task, "3");
        } else {
            bench.advance(TIMEOUT * 2);
        }
        assert_eq!(submit(&mut bench, 3).0, silent);
    }
}

#[test]
fn a_set_that_lost_a_replica_is_the_last_resort() {
    let (mut bench, [degraded, whole]) = two_sets();
    let replica = NodeId::Replica(degraded, 0);

    bench.event(Event::PeerLost(replica));
    assert_eq!(submit(&mut bench, 1).0, NodeId::Worker(whole));
    assert_eq!(submit(&mut bench, 2).0, NodeId::Worker(whole));

    bench.event(Event::PeerUp(replica));
    assert_eq!(submit(&mut bench, 3).0, NodeId::Worker(degraded));

    bench.event(Event::PeerLost(replica));
    bench.event(Event::PeerLost(NodeId::Worker(whole)));
    assert_eq!(submit(&mut bench, 4).0, NodeId::Worker(degraded));
}
