//! NEW-VIEW messages that would undo a decision: through a rule that is too weak, or a primary that signs a lie with its own
//! keys.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use tally_consensus::pbft::{Body, NewView};
use tally_consensus::{Body as Outer, Message};

use crate::fixtures::node;
use crate::new_view_encoding;
use crate::world::World;

fn body(message: &Message) -> Option<&Body> {
    match &message.body {
        Outer::Pbft(body) => Some(body),
        _ => None,
    }
}

/// If two batches were prepared at one sequence number in different views, the later one is ordered again (OSDI'99, section 4.4).
/// Replica 3 alone is prepared in view 0, the others decide otherwise in view 1, and view 2 is opened from the VIEW-CHANGEs of
/// replica 3 and two others.
#[test]
fn a_commit_in_a_later_view_overrides_an_earlier_prepare() {
    let mut world = World::small(4, 1);
    let phase = Rc::new(Cell::new(0));
    let now = phase.clone();
    world.adversary = Some(Box::new(move |from, to, message| {
        let with = |index: u8| node(from as u8) == node(index) || to == node(index);
        let agrees = matches!(body(message), Some(Body::Prepare(_) | Body::Commit(_)));
        let early = agrees && message.view == 0;
        let helps = matches!(
            body(message),
            Some(Body::ViewChange(_) | Body::Batches(_) | Body::Status(_) | Body::Request(_))
        );
        let dropped = match now.get() {
            0 => early && (to != node(3) || matches!(body(message), Some(Body::Commit(_)))),
            1 => early || with(3),
            _ => with(1) || (with(3) && to != crate::fixtures::WORKER && !helps && message.view < 2),
        };
        dropped.then(Vec::new)
    }));
    world.submit(1);
    world.run(20);
    assert_eq!(world.instances[3].replica.prepared().count(), 1);
    assert_eq!(world.instances[1].replica.prepared().count(), 0);
    phase.set(1);
    world.submit(3);
    assert!(world.run_until(Duration::from_secs(5), |world| {
        world.certified().len() == 4
            && world.instances[..3]
                .iter()
                .all(|instance| instance.replica.last_executed() > 0)
    }));
    assert!(
        world.instances[..3]
            .iter()
            .all(|instance| instance.replica.view() == 1)
    );
    let decided = world.instances[0].replica.prepared().next().unwrap().digest;
    assert_ne!(
        world.instances[3].replica.prepared().next().unwrap().digest,
        decided
    );
    phase.set(2);
    world.submit(2);
    world.assert_answered_within(20_000);
    world.heal();
    world.run(3_000);
    let first = |number: usize| {
        world.instances[number]
            .replica
            .recently_executed()
            .next()
            .map(|done| done.digest)
    };
    assert_eq!(first(3), Some(decided), "{}", world.describe());
}

/// Backups compute O for themselves (OSDI'99, section 4.4): they reject a correctly signed NEW-VIEW that omits what its
/// VIEW-CHANGEs prove.
#[test]
fn a_primary_that_forgets_what_was_prepared_is_not_followed() {
    for seed in 0..5 {
        let mut world = World::small(4, seed);
        world.instances[1].correct = false;
        let config = world.config.clone();
        world.adversary = Some(Box::new(move |from, to, message| {
            let commits = matches!(body(message), Some(Body::Commit(_))) && message.view == 0;
            // Sequence number 1 is prepared by all in view 0, and committed by replica 3 alone.
            if commits && to != node(3) {
                return Some(Vec::new());
            }
            // The primary's messages in view 0 are lost, except PRE-PREPAREs and COMMITs.
            if from == 0
                && message.view == 0
                && !matches!(body(message), Some(Body::PrePrepare(_) | Body::Commit(_)))
            {
                return Some(Vec::new());
            }
            match body(message) {
                Some(Body::NewView(new)) if from == 1 && message.view == 1 => {
                    let mut forged = NewView {
                        orders: Vec::new(),
                        ..new.clone()
                    };
                    forged.signature = new_view_encoding::new_view(&config, message, 1, &forged);
                    Some(vec![Message {
                        body: Outer::Pbft(Box::new(Body::NewView(forged))),
                        ..message.clone()
                    }])
                }
                _ => None,
            }
        }));
        world.submit(1);
        world.run(20);
        assert_eq!(
            world.instances[3].replica.last_executed(),
            1,
            "{}",
            world.describe()
        );
        world.submit(9);
        let followed = |world: &World| {
            let mut correct = world.correct();
            correct.any(|instance| instance.replica.view() == 1 && !instance.replica.is_changing_view())
        };
        world.run_until(Duration::from_secs(20), |world| {
            world.certified().len() == 10 || followed(world)
        });
        assert!(!followed(&world), "{}", world.describe());
        world.assert_answered_within(1_000);
    }
}

/// The test's signing code matches the replicas': signing an unchanged NEW-VIEW gives the same signature, and the view is
/// entered.
#[test]
fn an_independently_signed_new_view_is_accepted() {
    let mut world = World::small(4, 2);
    let config = world.config.clone();
    world.adversary = Some(Box::new(move |from, _, message| match body(message) {
        Some(Body::NewView(new)) if from == 1 => {
            let mut again = new.clone();
            again.signature = new_view_encoding::new_view(&config, message, 1, &again);
            assert_eq!(again.signature, new.signature);
            None
        }
        _ => None,
    }));
    world.submit(5);
    world.assert_answered_within(1_000);
    world.crash(0);
    world.submit(5);
    world.assert_answered_within(5_000);
    assert!(
        world
            .correct()
            .filter(|instance| instance.up)
            .all(|instance| instance.replica.view() == 1)
    );
}
