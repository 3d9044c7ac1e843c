//! Members that fall behind and return.

use crate::fixtures::node;
use crate::world::World;

/// The log never grows beyond the window, and the watermark follows the checkpoints.
#[test]
#[ignore = "long: run with --ignored"]
fn checkpoints_empty_the_log() {
    let mut world = World::full(4, 1);
    for _ in 0..105 {
        world.submit(12);
        world.assert_answered_within(1_000);
    }
    world.run(1_000);
    for instance in world.correct() {
        let executed = instance.replica.last_executed();
        assert!(executed > 300, "{executed}");
        assert_eq!(instance.replica.low_watermark(), executed / 32 * 32);
        assert!(instance.replica.log_len() as u64 <= executed % 32);
    }
}

/// A replica that missed more than a window gets a certified state and then executes the same as the others.
#[test]
fn a_replica_that_missed_a_window_gets_a_certified_state() {
    for n in [4, 7] {
        let mut world = World::small(n, 2);
        world.isolate(&[node(2)]);
        for _ in 0..10 {
            world.submit(8);
            world.assert_answered_within(1_000);
        }
        assert_eq!(world.instances[2].replica.last_executed(), 0);
        world.heal();
        world.submit(8);
        world.assert_answered_within(1_000);
        world.run(2_000);
        let digests: Vec<_> = world
            .correct()
            .map(|instance| (instance.replica.last_executed(), instance.replica.state_digest()))
            .collect();
        assert!(
            digests.windows(2).all(|pair| pair[0] == pair[1]),
            "{}",
            world.describe()
        );
        // It votes again: with replica 3 crashed, the quorum needs its vote.
        world.crash(3);
        world.submit(8);
        world.assert_answered_within(1_000);
    }
}

/// A replica whose state came by transfer answers a repeated request from the table instead of executing it again, so its
/// state stays that of the others: the client table is part of what a checkpoint certifies.
#[test]
fn state_transfer_includes_the_client_table() {
    let mut world = World::small(4, 9);
    world.isolate(&[node(3)]);
    // At most one replica can reach the client, so it keeps retransmitting requests that were already executed.
    for index in [0, 1] {
        world.cut.insert((node(index), crate::fixtures::WORKER));
    }
    world.submit(4);
    world.run(3_000);
    assert!(world.certified().is_empty());
    let executed = world.instances[2].replica.last_executed();
    world.heal();
    for _ in 0..8 {
        world.submit(4);
        world.assert_answered_within(1_000);
    }
    world.run(2_000);
    assert!(world.instances[3].replica.last_executed() > executed);
    let mut states = world.correct().map(|instance| instance.replica.state_digest());
    let first = states.next();
    assert!(states.all(|state| Some(state) == first), "{}", world.describe());
}

/// A member cut off while the others change views comes back into their view.
#[test]
fn a_member_that_missed_a_view_change_follows() {
    let mut world = World::small(7, 4);
    world.submit(5);
    world.assert_answered_within(500);
    world.isolate(&[node(4)]);
    world.crash(0);
    world.submit(20);
    world.assert_answered_within(2_000);
    world.heal();
    world.crash(6);
    world.submit(20);
    world.assert_answered_within(2_000);
    assert!(
        world
            .correct()
            .all(|instance| instance.replica.view() == 1 && !instance.replica.is_changing_view()),
        "{}",
        world.describe()
    );
}
