//! Attacks that need several steps in order, which a swarm hardly ever draws. Each fails with a planted bug (`mutants.rs`).

#![allow(clippy::unwrap_used, reason = "a set-up that fails must fail the test")]

use std::time::Duration;

use tally_model::{
    Bounds, Layer, NodeId, Outcome, PlatformConfig, Scaler, SetState, Step, Suite, Work, WorkDistribution,
    WorkKind,
};
use tally_simulated::{Lie, Options, Timeline, TimelineRequest, World};

pub(crate) fn oracle(text: &str) -> Outcome {
    match tally_expression::parse(text) {
        Ok(expression) => expression.evaluate(),
        Err(error) => Outcome::Error(error.failure),
    }
}

/// One set of `pbft` for each operation, with the invariants checked.
pub(crate) fn one_set() -> Options {
    let config = PlatformConfig {
        suite: Suite::Simulation,
        corruptible: true,
        scaler: Scaler::Fixed(1),
        bounds: Bounds { min: 1, max: 1 },
        ..PlatformConfig::default()
    };
    Options {
        oracle: Some(oracle),
        ..Options::new(config, 1)
    }
}

/// A platform that is ready, and has just begun to get `count` sums at this interval.
pub(crate) fn adding(options: Options, count: u32, interval: Duration) -> World {
    let mut world = World::new(options).unwrap();
    world.settle(Duration::from_secs(20)).unwrap();
    let schedule = (0..count).map(move |n| TimelineRequest {
        n: n.into(),
        due: interval * n,
        expression: format!("{n}+1"),
        work_key: n.into(),
    });
    world.submit_timeline(Timeline {
        schedule: Box::new(schedule),
        users: Vec::new(),
        closed_loop_end: Duration::ZERO,
        drain_start: interval * count,
        tag: "test".to_owned(),
        timeout: Duration::from_secs(30),
    });
    world
}

/// Whether a set has changed its view since the observations were last taken.
pub(crate) fn has_changed_view(world: &mut World) -> bool {
    let mut observations = world.take_observations().into_iter();
    observations.any(|seen| seen.step == Step::ViewEntered && seen.value > Some(0.0))
}

/// A primary delays its messages by a fifth more with every request, which always stays within timeouts that follow it.
/// It must lose its view before the delay reaches `quorum_timeout`.
pub(crate) fn creeping_primary() -> Result<(), String> {
    let mut options = one_set();
    options.config.fallback = false;
    let limit = options.config.timing.quorum_timeout;
    let mut world = adding(options, 30, limit);
    world.advance(limit.saturating_sub(Duration::from_millis(1)));
    let mut delay_millis = 50;
    while Duration::from_millis(delay_millis.into()) < limit {
        world
            .corrupt("add-1-replica-0-0", Lie::Slow(delay_millis))
            .unwrap();
        world.advance(limit);
        assert_eq!(world.violation(), None);
        if has_changed_view(&mut world) {
            // With fixed timeouts it would have been deposed at 375 ms, and the attack would test nothing.
            assert!(delay_millis > 500, "deposed at {delay_millis} ms");
            return Ok(());
        }
        delay_millis += delay_millis / 5;
    }
    Err(format!(
        "a primary that delays every request by almost {limit:?} still leads"
    ))
}

#[test]
fn a_primary_that_stretches_the_timeouts_is_deposed() {
    assert_eq!(creeping_primary(), Ok(()));
}

/// A worker lies, so the scheduler turns to its replicas, of which the quickest lies too. No answer may be wrong.
pub(crate) fn lying_worker_and_replica() -> Result<(), String> {
    let mut options = one_set();
    options.costs.pod_start = Duration::from_secs(1);
    let mut world = adding(options, 200, Duration::from_millis(10));
    world.advance(Duration::from_millis(205));
    world.answer_wrongly("add-1-worker-0", true).unwrap();
    world.corrupt("add-1-replica-0-0", Lie::Wrong).unwrap();
    // The worker would accuse a replica that lies to it, and the liar would lose its vote before the fallback begins.
    let set = "add-1".parse().unwrap();
    world.set_link_cut(NodeId::Replica(set, 0), NodeId::Worker(set), true);
    world.advance(Duration::from_secs(5));
    if let Some(violation) = world.violation() {
        return Err(violation.to_string());
    }

    let requests = world.take_finished();
    let tasks: Vec<_> = requests
        .iter()
        .flat_map(|request| &request.answer)
        .flat_map(|answer| &answer.tasks)
        .collect();
    assert_eq!(tasks.len(), 200);
    assert!(tasks.iter().any(|task| task.fallback), "the attack tests nothing");
    Ok(())
}

#[test]
fn a_lying_worker_and_a_lying_replica_forge_nothing_in_the_fallback() {
    assert_eq!(lying_worker_and_replica(), Ok(()));
}

/// Three followers restart, so that the set is founded again around its primary. Then that restarts too. Each time the members
/// that have forgotten their votes meet some that have not, and in the end all of them must order together.
pub(crate) fn restarts_around_a_lost_quorum() -> Result<(), String> {
    let mut options = one_set();
    options.config.fallback = false;
    // So dense that a request is open whenever a member joins.
    let mut world = adding(options, 1_000, Duration::from_millis(1));
    world.advance(Duration::from_millis(100));
    for (victims, millis) in [(&[1, 2, 3][..], 500), (&[0], 5_000)] {
        for index in victims {
            world.kill(&format!("add-1-replica-{index}-0")).unwrap();
        }
        world.advance(Duration::from_millis(millis));
    }
    if let Some(violation) = world.violation() {
        return Err(violation.to_string());
    }

    let requests = world.take_finished();
    assert_eq!(requests.iter().flat_map(|request| &request.answer).count(), 1_000);
    let set = world.sets().find(|set| set.id.layer == Layer::Add).unwrap();
    let incarnations: Vec<u32> = set.members().map(|member| member.incarnation).collect();
    assert_eq!(incarnations, [0, 1, 1, 1, 1], "only the victims are replaced");
    Ok(())
}

#[test]
fn restarted_members_contradict_no_vote_that_they_have_forgotten() {
    assert_eq!(restarts_around_a_lost_quorum(), Ok(()));
}

/// A set loses its quorum while a scale-down waits for its last tasks. The fleet does not repair it, so they have to move.
pub(crate) fn quorum_lost_in_a_scale_down() -> Result<(), String> {
    let mut options = one_set();
    let config = &mut options.config;
    (config.scaler, config.bounds.max, config.slots) = (Scaler::Threshold, 2, 16);
    config.timing.scale_down_after = Duration::ZERO;
    config.timing.task_timeout = Duration::from_hours(1);
    config.work = [Some(Work {
        kind: WorkKind::Delay,
        mean: Duration::from_secs(2),
        distribution: WorkDistribution::Fixed,
        replicas: false,
        processor: 0,
    }); 4];
    let mut world = adding(options, 100, Duration::from_millis(25));
    let draining = (0..1_000).find_map(|_| {
        world.advance(Duration::from_millis(10));
        let mut sets = world.sets();
        sets.find(|set| set.state == SetState::Draining).map(|set| set.id)
    });
    for index in [1, 2] {
        world
            .kill(&format!("{}-replica-{index}-0", draining.unwrap()))
            .unwrap();
    }
    world.advance(Duration::from_secs(5));
    match world.open_requests() {
        0 => Ok(()),
        open => Err(format!("{open} request(s) wait for a set that cannot order")),
    }
}

#[test]
fn a_draining_set_that_loses_its_quorum_gives_its_tasks_back() {
    assert_eq!(quorum_lost_in_a_scale_down(), Ok(()));
}

/// Replica 3 alone prepares a batch in view 0. The others commit another one in its place in view 1, and view 2 hears of both.
pub(crate) fn two_batches_prepared_in_one_place() -> Result<(), String> {
    let mut options = one_set();
    options.config.fallback = false;
    // No replacement may end the epoch meanwhile.
    options.costs.pod_start = Duration::from_secs(5);
    let mut world = adding(options, 2, Duration::from_millis(20));
    let set = "add-1".parse().unwrap();
    // For this long, replicas reach each other only by these links.
    let mut connect = |links: &[(u8, u8)], millis, victim: Option<&str>| {
        for (from, to) in (0..4).flat_map(|from| (0..4).map(move |to| (from, to))) {
            let is_cut = !links.contains(&(from, to));
            world.set_link_cut(NodeId::Replica(set, from), NodeId::Replica(set, to), is_cut);
        }
        if let Some(victim) = victim {
            world.kill(victim).unwrap();
        }
        world.advance(Duration::from_millis(millis));
    };
    let among = |[a, b, c]: [u8; 3]| [(a, b), (b, a), (a, c), (c, a), (b, c), (c, b)];
    connect(&[(0, 2), (0, 3), (2, 3)], 450, None);
    connect(&among([0, 1, 2]), 600, None);
    connect(&among([0, 1, 2]), 100, Some("add-1-replica-1-0"));
    connect(&among([0, 2, 3]), 800, None);
    if let Some(violation) = world.violation() {
        return Err(violation.to_string());
    }

    let mut seen = world.take_observations().into_iter();
    let has_third_view = seen.any(|seen| seen.step == Step::ViewEntered && seen.value >= Some(2.0));
    assert!(
        has_third_view && world.open_requests() == 0,
        "the attack tests nothing"
    );
    Ok(())
}

#[test]
fn a_new_view_keeps_the_batch_that_was_prepared_last() {
    assert_eq!(two_batches_prepared_in_one_place(), Ok(()));
}
