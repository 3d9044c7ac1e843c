//! Members that stop.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use tally_consensus::pbft::Body;
use tally_consensus::{Body as Outer, ClientEvent, Message};
use tally_model::{FaultType, NodeId};

use crate::fixtures::node;
use crate::world::World;

/// f crashed backups cost no answer and no view, and the client names them.
#[test]
fn crashed_backups_are_masked_and_named() {
    for (n, dead) in [(4, vec![2]), (7, vec![2, 5])] {
        let mut world = World::small(n, 1);
        for index in &dead {
            world.crash(*index);
        }
        world.submit(60);
        world.assert_answered_within(1_000);
        assert!(world.correct().all(|instance| instance.replica.view() == 0));
        world.run(3_000);
        for index in dead {
            let named = world.reported.iter().any(|event| {
                matches!(event, ClientEvent::Suspect { node: of, kind: FaultType::Follower, .. } if *of == node(index))
            });
            assert!(named, "replica {index} of {n}");
        }
    }
}

/// A crashed primary, with requests in flight, costs one view change; everything is answered within a second.
#[test]
fn a_crashed_primary_costs_one_view() {
    for n in [4, 7] {
        for seed in 0..10 {
            let mut world = World::small(n, seed);
            world.submit(40);
            world.run_until(Duration::from_micros(300 + 200 * seed), |_| false);
            world.crash(0);
            world.submit(40);
            world.assert_answered_within(1_000);
            assert!(
                world.correct().all(|instance| instance.replica.view() == 1),
                "{}",
                world.describe()
            );
        }
    }
}

/// f primaries in a row are dead: f view changes, each waited for twice as long as the one before, and answers.
#[test]
fn f_dead_primaries_in_a_row_cost_f_views() {
    let mut world = World::small(7, 3);
    world.crash(0);
    world.crash(1);
    world.submit(20);
    world.assert_answered_within(2_000);
    assert!(
        world.correct().all(|instance| instance.replica.view() == 2),
        "{}",
        world.describe()
    );
}

/// With f+1 dead nothing is answered, nothing wrong is sent, and view numbers do not keep growing: nobody moves without 2f+1.
#[test]
fn without_a_quorum_nothing_is_answered_and_views_stand_still() {
    let mut world = World::small(4, 3);
    world.crash(0);
    world.crash(3);
    world.submit(20);
    world.run(60_000);
    assert!(world.certified().is_empty());
    assert!(
        world.correct().all(|instance| instance.replica.view() == 1),
        "{}",
        world.describe()
    );
}

/// One member has executed and waits for nothing, one has crashed, and one has left the view. The primary lacks the COMMITs of
/// the last two. As the only member still waiting it must leave the view too, or nobody could join the view change.
#[test]
fn a_stalled_primary_joins_the_view_change() {
    let mut world = World::small(4, 3);
    let dropping = Rc::new(Cell::new(true));
    let still_dropping = dropping.clone();
    let lost = |from: usize, to: NodeId, message: &Message| {
        let Outer::Pbft(body) = &message.body else {
            return false;
        };
        let missing = [(3, 0), (3, 1), (1, 0), (2, 1)];
        match **body {
            Body::Commit(_) => missing.iter().any(|(a, b)| *a == from && node(*b) == to),
            Body::Reply(_) => from == 3,
            _ => false,
        }
    };
    world.adversary = Some(Box::new(move |from, to, message| {
        (still_dropping.get() && lost(from, to, message)).then(Vec::new)
    }));
    world.submit(1);
    let limit = Duration::from_secs(5);
    assert!(world.run_until(limit, |world| world.instances[2].replica.last_executed() == 1));
    world.crash(3);
    assert!(world.run_until(limit, |world| world.instances[1].replica.is_changing_view()));
    dropping.set(false);
    assert!(world.certified().is_empty(), "it is not in that state");
    world.assert_answered_within(10_000);
}
