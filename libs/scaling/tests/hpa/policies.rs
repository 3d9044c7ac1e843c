//! The policies `hpa`, `keda` and `kpa` on signals of a layer.

use std::time::Duration;

use proptest::prelude::*;
use tally_scaling::hpa::HpaPolicy;
use tally_scaling::{Bounds, Keda, Kpa, Policy, Reading, Rules, Signal};

use super::at;

fn rules(min: u32, max: u32) -> Rules {
    let (after, stale) = (Duration::from_secs(10), Duration::from_secs(1));
    Rules::new(Bounds { min, max }, 4, after, stale)
}

fn signal(seconds: u64, depth: u64, ready: u32) -> Signal {
    let now = at(seconds);
    Signal {
        now,
        arrivals: 0,
        reading: Some(Reading {
            at: now,
            visible: depth,
            in_flight: 0,
        }),
        interval: None,
        start_delay: None,
        ready,
        starting: 0,
    }
}

/// Feeds `depth` to the policy once a second and returns each decision. Sets are ready at once.
fn simulate(policy: &mut dyn Policy, seconds: std::ops::Range<u64>, depth: u64, mut ready: u32) -> Vec<u32> {
    let decide = |second| {
        ready = policy.decide(&signal(second, depth, ready)).wanted;
        ready
    };
    seconds.map(decide).collect()
}

/// Where the numbers change, as (second from the start, sets).
fn changes(wanted: &[u32]) -> Vec<(usize, u32)> {
    let mut found: Vec<(usize, u32)> = wanted.iter().copied().enumerate().collect();
    found.dedup_by_key(|(_, sets)| *sets);
    found
}

/// A burst of 40: to 4 at the first sync, to double and then to 10 at the next ones; down after the window.
#[test]
fn an_hpa_syncs_every_15_seconds_and_at_most_doubles() {
    let mut hpa = HpaPolicy::new(rules(1, 20));
    let _ = hpa.start(None);
    assert_eq!(
        changes(&simulate(&mut hpa, 0..60, 40, 1)),
        [(0, 4), (15, 8), (30, 10)]
    );
    // The last recommendation of 10 was at 45 s, which is still in the window of the sync at 345 s.
    assert_eq!(changes(&simulate(&mut hpa, 60..400, 2, 10)), [(0, 10), (300, 1)]);
}

#[test]
fn up_pods_replaces_the_limit_on_scaling_up() {
    let steps = |up_pods| {
        let mut rules = rules(1, 20);
        rules.hpa.up_pods = Some(up_pods);
        let mut hpa = HpaPolicy::new(rules);
        let _ = hpa.start(None);
        changes(&simulate(&mut hpa, 0..60, 40, 1))
    };
    assert_eq!(steps(20), [(0, 10)]);
    assert_eq!(steps(3), [(0, 4), (15, 7), (30, 10)]);
}

/// At zero until a poll finds work; back to zero after the cooldown.
#[test]
fn keda_scales_to_and_from_zero() {
    let mut keda = Keda::new(rules(0, 20));
    assert_eq!(keda.start(None).wanted, 0);
    assert_eq!(changes(&simulate(&mut keda, 0..10, 0, 0)), [(0, 0)]);
    let busy = simulate(&mut keda, 10..40, 12, 0);
    assert_eq!(
        changes(&busy),
        [(0, 0), (20, 1), (21, 3)],
        "poll in second 30, sync in second 31"
    );
    let idle = simulate(&mut keda, 40..500, 0, 3);
    assert_eq!(*idle.last().unwrap(), 0);
    assert!(idle[..290].iter().all(|sets| *sets > 0), "{:?}", changes(&idle));
}

/// A burst triggers panic mode: it scales up at once, and not down until a stable window has passed without panic.
#[test]
fn kpa_panic_mode_scales_up_and_delays_scale_down() {
    let mut kpa = Kpa::new(rules(1, 50));
    let _ = kpa.start(None);
    assert_eq!(changes(&simulate(&mut kpa, 0..10, 80, 1)), [(0, 20)]);
    let calm = simulate(&mut kpa, 10..200, 4, 20);
    assert!(calm[..50].iter().all(|sets| *sets == 20), "{:?}", changes(&calm));
    assert_eq!(*calm.last().unwrap(), 1);
}

proptest! {
    /// For any input the bounds hold, and a stale or missing reading holds the last decision with a reason.
    #[test]
    fn bounds_hold_and_bad_readings_decide_nothing(
        min in 0..4_u32,
        room in 0..30_u32,
        signals in prop::collection::vec((0..40_u64, any::<u64>(), any::<u32>(), 0..4_u8), 1..60),
    ) {
        let rules = rules(min, min + room);
        let policies: [Box<dyn Policy>; 3] =
            [Box::new(HpaPolicy::new(rules)), Box::new(Keda::new(rules)), Box::new(Kpa::new(rules))];
        for mut policy in policies {
            let mut before = policy.start(None).wanted;
            let mut now = 0;
            for &(pause, depth, ready, health) in &signals {
                now += pause;
                let mut signal = signal(now, depth, ready);
                match (health, &mut signal.reading) {
                    (0, reading) => *reading = None,
                    (1, Some(reading)) => reading.at = reading.at - Duration::from_secs(2),
                    _ => {}
                }
                let decision = policy.decide(&signal);
                prop_assert!((min..=min + room).contains(&decision.wanted), "{}: {decision:?}", policy.name());
                prop_assert_eq!(decision.held, health < 2, "{}: {:?}", policy.name(), decision);
                prop_assert!(!decision.held || decision.wanted == before);
                prop_assert!(!decision.why.is_empty());
                before = decision.wanted;
            }
        }
    }
}
