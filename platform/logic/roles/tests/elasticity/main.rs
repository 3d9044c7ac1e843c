//! Autoscaler, fleet and admin together, over a model store and fake pods: they scale, replace and drain, and the fleet may
//! die at any command.

#![allow(clippy::unwrap_used, reason = "a test that finds nothing there has failed")]

mod pods;
mod world;

use std::time::Duration;

use tally_model::{
    Bounds, Layer, LeaderChange, MemberRole, NodeId, PlatformConfig, PodSpec, Protocol, Scaler, SetId, Step,
};

use world::World;

const SECOND: Duration = Duration::from_secs(1);

/// Nothing runs until there is work, so that a scenario stays small.
fn config() -> PlatformConfig {
    let mut config = PlatformConfig {
        bounds: Bounds { min: 0, max: 4 },
        ..PlatformConfig::default()
    };
    config.timing.scale_down_after = 2 * SECOND;
    config.timing.drain_timeout = SECOND;
    config.timing.start_timeout = SECOND;
    config
}

fn set(number: u32) -> SetId {
    SetId {
        layer: Layer::Add,
        number,
    }
}

/// The name of the pod that has this role in the first set.
fn pod_of(world: &World, role: MemberRole) -> Option<(NodeId, String)> {
    let records = world.records();
    let record = records.values().next()?;
    let member = record
        .members()
        .find(|member| record.role_of(member.node) == Some(role))?;
    let spec = PodSpec {
        node: member.node,
        incarnation: member.incarnation,
        config: String::new(),
    };
    Some((member.node, spec.name()))
}

/// Keeps the depth of the layer at `depth` for a while.
fn hold_depth(world: &mut World, depth: u64, duration: Duration) {
    let step = Duration::from_millis(25);
    for _ in 0..duration.as_millis() / step.as_millis() {
        let missing = depth.saturating_sub(world.depths[0]);
        if missing > 0 {
            world.enqueue(Layer::Add, missing);
        }
        world.run_for(step);
    }
}

/// Grow to three sets, lose a worker, a leader and a follower, shrink to one, end at none.
fn scenario(world: &mut World, context: &str) {
    world.run_for(SECOND);
    hold_depth(world, 12, 2 * SECOND);
    world.assert_converged([3, 0, 0, 0], context);
    for role in [MemberRole::Worker, MemberRole::Leader, MemberRole::Follower] {
        let (_, name) = pod_of(world, role).unwrap();
        world.kill(&name);
        hold_depth(world, 12, 3 * SECOND);
        world.assert_converged([3, 0, 0, 0], &format!("{context}, {role:?} replaced"));
    }
    hold_depth(world, 2, 7 * SECOND);
    world.assert_converged([1, 0, 0, 0], &format!("{context}, shrunk"));
    world.run_for(5 * SECOND);
    world.assert_converged([0; 4], &format!("{context}, ended"));
}

/// Sets follow the load up and down, each of the three kinds of member is replaced, and nothing is left over.
#[test]
fn sets_follow_the_load_and_lost_members_are_replaced() {
    let mut world = World::new(&config(), 1);
    scenario(&mut world, "undisturbed");
    let kinds: Vec<_> = world
        .observed(Step::FaultRaised)
        .iter()
        .filter_map(|seen| seen.note.clone())
        .collect();
    assert_eq!(
        kinds,
        ["type I from admin", "type II from admin", "type III from admin"]
    );
    assert_eq!(
        world.observed(Step::SetReady).len(),
        3 + 1,
        "three sets, and one that lost its worker: lost replicas are masked"
    );
    assert_eq!(world.observed(Step::SetDeleted).len(), 3);
    assert_eq!(world.observed(Step::PodReady).len(), 3 * 5 + 3);
    let steps = [
        Step::OverThreshold,
        Step::MetricVisible,
        Step::Decision,
        Step::CallAccepted,
        Step::PodStarted,
    ];
    let first: Vec<_> = steps.iter().map(|&step| world.observed(step)[0].at).collect();
    assert!(first[0] <= first[1] && first[3] < first[4], "{first:?}");
    assert_eq!(world.observed(Step::BacklogDrained).len(), 1);
}

/// A fleet that is killed before any one of its commands leaves a world that the next one completes: wanted sets, no orphan,
/// no name used twice, no epoch going back.
#[test]
#[ignore = "long: run with --ignored"]
fn the_fleet_may_die_at_any_command() {
    let mut baseline = World::new(&config(), 2);
    scenario(&mut baseline, "baseline");
    let commands = baseline.fleet_commands;
    assert!(commands > 100);
    for point in 1..=commands {
        let mut world = World::new(&config(), 2);
        // The second crash hits the next fleet while it is still starting up.
        world.crash_at = [point, point + 9 + point % 23].into();
        scenario(&mut world, &format!("killed at command {point}"));
    }
}

/// Calls that fail, whether they had an effect or not, and pods that die while they start delay the end but do not change it.
#[test]
fn port_errors_and_startup_crashes_only_delay_convergence() {
    for seed in 0..20 {
        let mut world = World::new(&config(), seed);
        world.error_percent = 20;
        world.startup_crash_percent = 20;
        hold_depth(&mut world, 12, 6 * SECOND);
        world.error_percent = 0;
        world.startup_crash_percent = 0;
        hold_depth(&mut world, 12, 25 * SECOND);
        world.assert_converged([3, 0, 0, 0], &format!("seed {seed}"));
    }
}

/// After any order of events, the world converges to the desired state once the faults stop.
#[test]
#[ignore = "long: run with --ignored"]
fn the_fleet_converges_after_random_faults() {
    for seed in 0..25 {
        let mut world = World::new(&config(), seed);
        world.error_percent = 5;
        world.startup_crash_percent = 5;
        for _ in 0..150 {
            random_step(&mut world);
            let millis = world.pick(200) as u64;
            world.run_for(Duration::from_millis(millis));
        }
        world.error_percent = 0;
        world.startup_crash_percent = 0;
        for pod in world.pods.all() {
            world.pods.pause(&pod.name, false);
        }
        world.run_for(60 * SECOND);
        world.assert_converged([0; 4], &format!("seed {seed}"));
        hold_depth(&mut world, 8, 5 * SECOND);
        world.assert_converged([2, 0, 0, 0], &format!("seed {seed}, again"));
    }
}

fn random_step(world: &mut World) {
    let pods = world.pods.all();
    let victim = (!pods.is_empty()).then(|| pods[world.pick(pods.len())].clone());
    match (world.pick(12), victim) {
        (0..4, _) => {
            let layer = Layer::OPERATORS[world.pick(2)];
            let count = world.pick(40) as u64;
            world.enqueue(layer, count);
        }
        (4..6, Some(pod)) => {
            world.kill(&pod.name);
            world.peer_lost(pod.node);
        }
        (6, Some(pod)) => world.pods.pause(&pod.name, true),
        (7, Some(pod)) => world.pods.pause(&pod.name, false),
        (8, _) => world.restart_fleet(),
        (9, _) => world.restart_autoscaler(),
        (10, _) => world.restart_admin(),
        _ => {}
    }
}

/// A worker that hangs or is unreachable for longer than the probes allow is replaced like a dead one, and its successor stays.
#[test]
fn a_silent_worker_is_replaced_like_a_dead_one() {
    for cut_off in [false, true] {
        let mut world = World::new(&config(), 3);
        hold_depth(&mut world, 4, SECOND);
        let (node, name) = pod_of(&world, MemberRole::Worker).unwrap();
        if cut_off {
            world.pods.cut_off(&name);
        } else {
            world.pods.pause(&name, true);
        }
        hold_depth(&mut world, 4, 10 * SECOND);
        assert_eq!(world.observed(Step::FaultRaised).len(), 1, "cut off: {cut_off}");
        assert!(!world.pods.all().iter().any(|pod| pod.name == name));
        let worker = world.records()[&set(1)].worker.clone().unwrap();
        assert_eq!((worker.node, worker.incarnation), (node, 1));
        world.assert_converged([1, 0, 0, 0], "replaced");
    }
}

/// With `leader = "election"`, another replica takes over from a lost leader, in a newer epoch.
#[test]
fn a_lost_leader_is_followed_by_another() {
    let config = PlatformConfig {
        protocol: Protocol::Collect,
        ..config()
    };
    for seed in 0..5 {
        let mut world = World::new(&config, seed);
        hold_depth(&mut world, 4, SECOND);
        let before = world.records()[&set(1)].clone();
        let (_, name) = pod_of(&world, MemberRole::Leader).unwrap();
        world.kill(&name);
        hold_depth(&mut world, 4, 3 * SECOND);
        let after = world.records()[&set(1)].clone();
        assert_ne!(before.leader, after.leader);
        assert!(after.epoch > before.epoch);
        world.assert_converged([1, 0, 0, 0], "led again");
    }
}

/// With `leader = "admin-replace"`, the leader's replacement leads, in a newer epoch.
#[test]
fn a_replaced_leader_leads_again() {
    let config = PlatformConfig {
        protocol: Protocol::Collect,
        leader: Some(LeaderChange::AdminReplace),
        ..config()
    };
    for seed in 0..5 {
        let mut world = World::new(&config, seed);
        hold_depth(&mut world, 4, SECOND);
        let before = world.records()[&set(1)].clone();
        let (node, name) = pod_of(&world, MemberRole::Leader).unwrap();
        world.kill(&name);
        hold_depth(&mut world, 4, 3 * SECOND);
        let after = world.records()[&set(1)].clone();
        assert_eq!(before.leader, after.leader);
        assert!(after.epoch > before.epoch);
        let leader = after.members().find(|member| member.node == node).unwrap();
        assert_eq!(leader.incarnation, 1);
        world.assert_converged([1, 0, 0, 0], "led again");
    }
}

/// No record names a leader that does not hold the lock of its set, wherever the fleet dies and whatever write fails,
/// and no lock outlives its set. The test checks every record that is written.
#[test]
fn the_leader_always_holds_the_lock() {
    let config = PlatformConfig {
        protocol: Protocol::Collect,
        leader_lock: true,
        ..config()
    };
    let mut baseline = World::new(&config, 7);
    scenario(&mut baseline, "baseline");
    for point in (1..=baseline.fleet_commands).step_by(3) {
        let mut world = World::new(&config, 7);
        world.crash_at = [point, point + 9 + point % 23].into();
        scenario(&mut world, &format!("killed at command {point}"));
    }
    for seed in 0..20 {
        let mut world = World::new(&config, seed);
        world.error_percent = 20;
        hold_depth(&mut world, 12, 2 * SECOND);
        if let Some((_, name)) = pod_of(&world, MemberRole::Leader) {
            world.kill(&name);
        }
        hold_depth(&mut world, 12, 3 * SECOND);
        world.error_percent = 0;
        hold_depth(&mut world, 12, 25 * SECOND);
        world.assert_converged([3, 0, 0, 0], &format!("seed {seed}"));
    }
}

/// A `pbft` set takes tasks while f replicas are replaced, without a pause; one that lost more keeps its survivors, and is
/// founded again.
#[test]
fn a_set_tolerates_f_lost_replicas_and_is_founded_again_beyond_that() {
    let mut world = World::new(&config(), 6);
    hold_depth(&mut world, 4, SECOND);
    let (node, name) = pod_of(&world, MemberRole::Follower).unwrap();
    world.kill(&name);
    hold_depth(&mut world, 4, 3 * SECOND);
    let record = world.records()[&set(1)].clone();
    let member = record.members().find(|member| member.node == node).unwrap();
    assert_eq!(member.incarnation, 1);
    assert!(record.founded.is_some_and(|founded| founded < record.epoch));
    assert_eq!(
        world.observed(Step::SetReady).len(),
        1,
        "it never stopped taking tasks"
    );
    for member in record.replicas.iter().take(2) {
        let spec = PodSpec {
            node: member.node,
            incarnation: member.incarnation,
            config: String::new(),
        };
        world.kill(&spec.name());
        world.peer_lost(member.node);
    }
    hold_depth(&mut world, 4, 8 * SECOND);
    let repaired = world.records()[&set(1)].clone();
    assert!(repaired.epoch > record.epoch && repaired.founded == Some(repaired.epoch));
    assert_eq!(
        (&repaired.worker, &repaired.replicas[2..]),
        (&record.worker, &record.replicas[2..])
    );
    world.assert_converged([1, 0, 0, 0], "founded again");
}

/// A fixed number of sets is there from the start and stays, and the minimum holds for every operation.
#[test]
fn a_fixed_number_of_sets_is_kept() {
    let mut config = config();
    config.bounds.min = 1;
    config.scaler = Scaler::Fixed(2);
    let mut world = World::new(&config, 4);
    world.run_for(2 * SECOND);
    world.assert_converged([2; 4], "fixed");
    world.enqueue(Layer::Mul, 500);
    world.run_for(10 * SECOND);
    world.assert_converged([2; 4], "fixed under load");
}

/// A restarted autoscaler resumes with its last decision, not at the minimum.
#[test]
fn a_restarted_autoscaler_resumes() {
    let mut world = World::new(&config(), 5);
    hold_depth(&mut world, 12, 2 * SECOND);
    world.restart_autoscaler();
    hold_depth(&mut world, 7, 2 * SECOND);
    world.assert_converged([3, 0, 0, 0], "resumed");
    let decisions = world
        .observed(Step::Decision)
        .iter()
        .filter(|d| d.operation == Some(Layer::Add))
        .count();
    assert!(
        decisions <= 3,
        "the initial decision, the growth, and nothing on resuming"
    );
}
