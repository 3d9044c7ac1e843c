//! Members that are replaced.

use std::time::Duration;

use tally_consensus::Refusal;
use tally_consensus::Replica as _;
use tally_consensus::pbft::ReplicaStatus;

use crate::fixtures::{WORKER, node, with_replaced};
use crate::world::World;

/// A new member copies the state, then votes: everything is answered even when the quorum needs its vote.
#[test]
fn a_new_member_catches_up_and_then_votes() {
    for index in 0..4 {
        for jobs in [0, 3, 40] {
            let mut world = World::small(4, u64::from(index));
            world.submit(jobs);
            world.assert_answered_within(1_000);
            world.crash(index);
            world.replace(index);
            world.submit(20);
            world.assert_answered_within(3_000);
            world.run(2_000);
            assert!(
                world
                    .correct()
                    .all(|instance| instance.replica.replica_status() == ReplicaStatus::Voter),
                "{}",
                world.describe()
            );
            world.crash((index + 1) % 4);
            world.submit(20);
            world.assert_answered_within(3_000);
        }
    }
}

/// A batch that was or may have been committed before a replacement is executed at the same sequence number after it. A member
/// is replaced at any moment of a stream of requests.
#[test]
fn a_replacement_loses_and_duplicates_nothing() {
    for seed in 0..40 {
        let mut world = World::small(4, seed);
        world.conditions.delay = (100, 2_000);
        world.submit(60);
        world.run_until(Duration::from_micros(500 * seed), |_| false);
        world.replace((seed % 4) as u8);
        world.assert_answered_within(5_000);
        world.submit(10);
        world.assert_answered_within(5_000);
    }
}

/// A silent primary is replaced while nothing is in flight. Neither the backups nor the worker then wait for a timeout.
#[test]
fn requests_do_not_wait_for_a_replaced_primary() {
    for seed in 0..10 {
        let mut world = World::full(4, seed);
        world.submit(3);
        world.assert_answered_within(1_000);
        world.crash(0);
        world.replace(0);
        world.submit(3);
        let shortest_timeout = world.config.timing.quorum_timeout / 16;
        world.assert_answered_within(shortest_timeout.as_millis() as u64 / 2);
    }
}

/// A replacement joins at any stage of the requests in flight: before they are ordered, or after the old epoch executed
/// them. Nothing waits for a retransmission, even if every slot is in use.
#[test]
fn requests_in_flight_do_not_wait_after_a_change_of_epoch() {
    for (jobs, seeds) in [(2, 24), (1_000, 8)] {
        for seed in 0..seeds {
            let mut world = World::full(4, seed);
            world.conditions.delay = (100, 1_000);
            let victim = (seed % 4) as u8;
            world.crash(victim);
            world.submit(1);
            world.assert_answered_within(3_000);
            world.submit(jobs);
            world.run_until(Duration::from_micros(3_000 * seed / seeds), |_| false);
            world.replace(victim);
            let shortest_timeout = world.config.timing.quorum_timeout / 16;
            world.assert_answered_within(shortest_timeout.as_millis() as u64 / 2);
        }
    }
}

/// Every member is replaced in turn, and ordering continues.
#[test]
fn every_replica_can_be_replaced_in_turn() {
    let mut world = World::small(4, 7);
    for round in 0..2 {
        for index in 0..4 {
            world.submit(7);
            world.assert_answered_within(3_000);
            world.run(1_000);
            world.replace(index);
            assert_eq!(world.record.epoch.0, 2 + round * 4 + u32::from(index));
        }
    }
    world.submit(7);
    world.assert_answered_within(3_000);
}

/// A replacement that cannot reach anybody costs the others only its vote.
#[test]
fn a_partitioned_learner_does_not_stop_the_others() {
    let mut world = World::small(4, 7);
    world.submit(7);
    world.assert_answered_within(3_000);
    world.isolate(&[node(1)]);
    world.replace(1);
    world.submit(20);
    world.assert_answered_within(3_000);
    world.heal();
    world.run(1_000);
    world.submit(20);
    world.assert_answered_within(3_000);
    world.run(1_000);
    assert_eq!(
        world.instances[1].replica.replica_status(),
        ReplicaStatus::Voter,
        "{}",
        world.describe()
    );
}

/// A new worker starts its timestamps again and is served: clients are distinguished by the worker's incarnation.
#[test]
fn a_new_worker_is_served() {
    let mut world = World::small(4, 7);
    world.submit(30);
    world.assert_answered_within(1_000);
    let record = with_replaced(&world.config, &world.record, WORKER);
    world.new_worker(&record);
    world.submit(30);
    world.assert_answered_within(3_000);
}

#[test]
fn messages_of_a_past_epoch_are_refused() {
    let mut world = World::small(4, 7);
    world.conditions.delay = (1_000, 50_000);
    world.submit(10);
    world.run(20);
    world.replace(2);
    world.assert_answered_within(5_000);
    assert!(
        world
            .correct()
            .any(|instance| instance.replica.refused().contains_key(&Refusal::OtherEpoch))
    );
}

/// A member that is cut off during a change of members gets the end of its epoch; after two changes it copies the state like a
/// new member. Either way it votes again.
#[test]
fn a_replica_that_missed_a_reconfiguration_catches_up() {
    for changes in 1..=2 {
        let mut world = World::small(4, changes);
        world.submit(7);
        world.assert_answered_within(1_000);
        world.isolate(&[node(3)]);
        for index in 0..changes as u8 {
            world.replace(index);
            world.submit(7);
            // Three of four are a quorum, but the new member counts only after it has learned from all three others.
            world.run(2_000);
            if changes == 1 {
                break;
            }
            world.heal();
            world.run(2_000);
            world.isolate(&[node(3)]);
        }
        world.heal();
        world.assert_answered_within(5_000);
        world.run(2_000);
        for instance in world.correct() {
            assert_eq!(
                instance.replica.replica_status(),
                ReplicaStatus::Voter,
                "{}",
                world.describe()
            );
            assert_eq!(instance.replica.epoch(), Some(world.record.epoch));
        }
    }
}

/// A change that replaces more than f members at once is not ordered: nobody leaves the epoch that knows what was
/// committed.
#[test]
fn replacing_more_than_f_members_at_once_is_not_ordered() {
    let mut world = World::small(4, 3);
    world.submit(7);
    world.assert_answered_within(1_000);
    let record = with_replaced(&world.config, &world.record, node(0));
    let record = with_replaced(&world.config, &record, node(1));
    world.announce(&record);
    world.run(3_000);
    for instance in world.correct() {
        assert_eq!(instance.replica.epoch().map(|epoch| epoch.0), Some(1));
    }
}

/// The control plane proposes a membership and the members decide on it. A member that got another record, or none, does not vote
/// for it, and two of four that got it cannot enter it alone.
#[test]
fn a_membership_must_be_announced_to_a_quorum() {
    let mut world = World::small(4, 3);
    world.submit(7);
    world.assert_answered_within(1_000);
    let record = with_replaced(&world.config, &world.record, node(3));
    for number in 0..2 {
        world.announce_to(number, &record);
    }
    world.run(2_000);
    assert!(
        world
            .correct()
            .all(|instance| instance.replica.epoch().map(|epoch| epoch.0) == Some(1))
    );
    world.announce_to(2, &record);
    world.run(4_000);
    for instance in world.correct().filter(|instance| instance.index < 3) {
        assert_eq!(
            instance.replica.epoch().map(|epoch| epoch.0),
            Some(2),
            "{}",
            world.describe()
        );
    }
}

/// Nobody votes under an identity whose votes it may have forgotten. A restarted process is a new incarnation with a new key, and
/// its messages are refused until the others have entered an epoch that names it.
#[test]
fn a_restarted_replica_does_not_vote_as_the_one_before() {
    let mut world = World::small(4, 5);
    world.submit(20);
    world.assert_answered_within(1_000);
    world.crash(2);
    let record = world.record.clone();
    world.restart(2, 1);
    world.announce(&record);
    world.submit(20);
    world.assert_answered_within(3_000);
    let restarted = world
        .instances
        .iter()
        .find(|instance| instance.index == 2)
        .unwrap();
    assert_eq!(restarted.replica.replica_status(), ReplicaStatus::Outsider);
    assert_eq!(restarted.replica.effort().signed, 0, "it signed nothing");
    world.announce(&with_replaced(&world.config, &record, node(2)));
    world.assert_answered_within(3_000);
    world.run(2_000);
    let restarted = world
        .instances
        .iter()
        .find(|instance| instance.index == 2)
        .unwrap();
    assert_eq!(
        restarted.replica.replica_status(),
        ReplicaStatus::Voter,
        "{}",
        world.describe()
    );
}
