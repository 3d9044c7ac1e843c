//! Tests that coverage counters count only the real events, not similar ones.

#![allow(clippy::unwrap_used, reason = "a set-up that fails must fail the test")]

use std::time::Duration;

use tally_model::{NodeId, Outcome, PlatformConfig, Protocol};
use tally_simulated::{Options, Sometimes, World};

const AHEAD: Duration = Duration::from_secs(100);

fn settled() -> World {
    let config = PlatformConfig {
        protocol: Protocol::None,
        ..PlatformConfig::default()
    };
    let options = Options {
        wall_offset: AHEAD,
        oracle: Some(|_| Outcome::Value("0".to_owned())),
        ..Options::new(config, 1)
    };
    let mut world = World::new(options).unwrap();
    world.settle(Duration::from_secs(20)).unwrap();
    world
}

/// Kills a pod and then the control plane, with time for their replacements; returns how often each kind started with a clock
/// that was set back.
fn restart_and_count_setbacks(world: &mut World) -> [u64; 2] {
    let victim = world.pods().find(|pod| pod.node != NodeId::Control).unwrap();
    let name = victim.name.clone();
    world.kill(&name).unwrap();
    world.advance(Duration::from_secs(5));
    world.kill_control();
    world.advance(Duration::from_secs(5));
    let coverage = world.coverage().unwrap();
    [Sometimes::SetBack, Sometimes::ControlSetBack].map(|what| coverage.count(what))
}

/// A clock counts as set back only if a process reads an earlier time than was read before: not after a jump of the
/// predecessor's own clock, nor if it was set back by less than the time that has passed.
#[test]
fn a_clock_is_set_back_if_it_reads_less_than_before() {
    let mut world = settled();
    world.step_control_clock(Duration::from_secs(3));
    assert_eq!(restart_and_count_setbacks(&mut world), [0, 0]);
    world.set_wall_clock_offset(AHEAD + Duration::from_millis(50_001));
    assert_eq!(restart_and_count_setbacks(&mut world), [0, 0]);
    world.set_wall_clock_offset(AHEAD + Duration::from_secs(50));
    assert_eq!(restart_and_count_setbacks(&mut world), [0, 0]);
    world.set_wall_clock_offset(AHEAD);
    let [pods, control] = restart_and_count_setbacks(&mut world);
    assert!(pods > 0 && control == 1, "{pods} {control}");
}
