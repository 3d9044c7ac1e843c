//! Members that lie, through altered messages or as twins.

use std::sync::Arc;

use tally_consensus::pbft::{Body, PrePrepare};
use tally_consensus::{Body as Outer, Message};
use tally_model::NodeId;

use crate::fixtures::node;
use crate::world::World;

fn body(message: &Message) -> Option<&Body> {
    match &message.body {
        Outer::Pbft(body) => Some(body),
        _ => None,
    }
}

/// A primary that sends no PRE-PREPAREs is replaced by a view change, and everything is answered.
#[test]
fn a_silent_primary_triggers_a_view_change() {
    let mut world = World::small(4, 1);
    world.instances[0].correct = false;
    world.adversary = Some(Box::new(|from, _, message| {
        (from == 0 && matches!(body(message), Some(Body::PrePrepare(_)))).then(Vec::new)
    }));
    world.submit(30);
    world.assert_answered_within(1_500);
    assert!(world.correct().all(|instance| instance.replica.view() >= 1));
}

/// A primary and its twin order different batches under the same number, each to its own half: the halves never execute
/// different things, and everything is answered in a later view.
#[test]
fn an_equivocating_primary_cannot_make_replicas_diverge() {
    for seed in 0..20 {
        let mut world = World::small(4, seed);
        world.twin(0);
        // Instance 0 sends to replica 1 and instance 4 to the others; requests reach both in a different order.
        world.conditions.delay = (100, 3_000);
        world.adversary = Some(Box::new(|from, to, _| match (from, to) {
            (0, NodeId::Replica(_, index)) if index != 1 => Some(Vec::new()),
            (4, NodeId::Replica(_, 1)) => Some(Vec::new()),
            _ => None,
        }));
        world.submit(60);
        world.assert_answered_within(20_000);
    }
}

/// A primary that starves one slot's requests is replaced too: a backup waits for a particular request, not for just any.
#[test]
fn a_primary_that_starves_one_client_triggers_a_view_change() {
    let mut world = World::small(4, 2);
    world.instances[0].correct = false;
    world.adversary = Some(Box::new(|from, _, message| {
        let starved = |order: &PrePrepare| order.batch.requests.iter().any(|request| request.slot == 1);
        match body(message) {
            Some(Body::PrePrepare(order)) if from == 0 && starved(order) => Some(Vec::new()),
            _ => None,
        }
    }));
    world.submit(10);
    world.assert_answered_within(3_000);
}

/// A primary that sends nothing to some backups cannot keep them from following: the others forward what they have.
#[test]
fn a_backup_that_the_primary_ignores_keeps_up() {
    let mut world = World::small(4, 2);
    world.instances[0].correct = false;
    world.adversary = Some(Box::new(|from, to, _| {
        (from == 0 && to == node(3)).then(Vec::new)
    }));
    world.submit(100);
    world.assert_answered_within(2_000);
    world.run(2_000);
    let most = world
        .correct()
        .map(|instance| instance.replica.last_executed())
        .max();
    assert_eq!(
        Some(world.instances[3].replica.last_executed()),
        most,
        "{}",
        world.describe()
    );
}

/// A replica that answers wrongly is outvoted and named.
#[test]
fn a_wrong_answer_is_outvoted() {
    let mut world = World::small(4, 2);
    world.instances[2].correct = false;
    world.adversary = Some(Box::new(|from, _, message| {
        let Some(Body::Reply(reply)) = body(message).filter(|_| from == 2) else {
            return None;
        };
        let mut wrong = reply.clone();
        for outcome in Arc::make_mut(&mut wrong.outcomes) {
            *outcome = crate::fixtures::answer(999);
        }
        let body = Outer::Pbft(Box::new(Body::Reply(wrong)));
        Some(vec![Message {
            body,
            ..message.clone()
        }])
    }));
    world.submit(30);
    world.assert_answered_within(1_000);
    assert!(
        tally_consensus::Client::refused(&world.client).contains_key(&tally_consensus::Refusal::Signature)
    );
}

/// A new primary whose NEW-VIEW leaves out what was prepared is not followed: backups compute O themselves.
#[test]
fn a_new_view_that_omits_a_pre_prepare_is_rejected() {
    let mut world = World::small(4, 5);
    world.instances[1].correct = false;
    // COMMITs are lost, so that batches are prepared and not committed when the primary dies.
    let in_first_view =
        |message: &Message| message.view == 0 && matches!(body(message), Some(Body::Commit(_)));
    world.adversary = Some(Box::new(move |_, _, message| {
        in_first_view(message).then(Vec::new)
    }));
    world.submit(4);
    world.run(100);
    world.crash(0);
    world.adversary = Some(Box::new(move |from, _, message| {
        if in_first_view(message) {
            return Some(Vec::new());
        }
        let Some(Body::NewView(new)) = body(message).filter(|_| from == 1) else {
            return None;
        };
        let mut short = new.clone();
        assert!(short.orders.pop().is_some(), "nothing was prepared");
        let body = Outer::Pbft(Box::new(Body::NewView(short)));
        Some(vec![Message {
            body,
            ..message.clone()
        }])
    }));
    world.assert_answered_within(3_000);
    for number in [2, 3] {
        assert_eq!(
            world.instances[number].replica.view(),
            2,
            "nobody entered view 1: {}",
            world.describe()
        );
    }
}
