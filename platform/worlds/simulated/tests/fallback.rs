//! A set of `pbft` answers while it cannot order, and orders again once it is repaired.

#![allow(clippy::unwrap_used, reason = "a set-up that fails must fail the test")]

use std::time::Duration;

use tally_consensus::{Certificate, hexadecimal};
use tally_model::Step::{CallAccepted, PodReady};
use tally_model::{
    Dispatch, PlatformConfig, Pools, Protocol, SetState, Step, Work, WorkDistribution, WorkKind,
};
use tally_simulated::World;

use crate::attacks::{adding, one_set};

const SERVICE: Duration = Duration::from_millis(50);
const POD_START: Duration = Duration::from_secs(2);
const REQUESTS: u32 = 300;

struct Seen {
    longest_wait: Duration,
    /// Tasks that were certified without an order.
    unordered: usize,
    steps: Vec<Step>,
    has_changed_view: bool,
}

impl Seen {
    /// When pods were created and when they were up, in order.
    fn starts(&self) -> Vec<Step> {
        let steps = self.steps.iter().copied();
        steps
            .filter(|step| matches!(step, CallAccepted | PodReady))
            .collect()
    }
}

/// Ten seconds of load, with a cluster's timeouts and a fault after one second.
fn under(fault: impl Fn(&mut World), configure: impl Fn(&mut PlatformConfig)) -> Seen {
    let mut options = one_set();
    let config = &mut options.config;
    config.slots = 16;
    config.timing.quorum_timeout = Duration::from_secs(10);
    config.timing.task_timeout = Duration::from_secs(10);
    config.work = [Some(Work {
        kind: WorkKind::Delay,
        mean: SERVICE,
        distribution: WorkDistribution::Fixed,
        replicas: true,
        processor: 0,
    }); 4];
    configure(config);
    options.costs.pod_start = POD_START + config.scaling.start_delay.unwrap_or_default();

    let mut world = adding(options, REQUESTS, Duration::from_millis(33));
    world.advance(Duration::from_secs(1));
    world.take_observations();
    fault(&mut world);
    world.advance(Duration::from_secs(25));
    assert_eq!(world.violation(), None);
    assert!(
        world.sets().all(|set| set.state == SetState::Ready),
        "no set is left over"
    );

    let requests = world.take_finished();
    let tasks: Vec<_> = requests
        .iter()
        .flat_map(|request| &request.answer)
        .flat_map(|answer| &answer.tasks)
        .collect();
    assert_eq!(tasks.len(), REQUESTS as usize);
    assert!(!tasks.last().unwrap().fallback, "the set orders again");
    for task in &tasks {
        let bytes = hexadecimal::decode(task.certificate.as_ref().unwrap()).unwrap();
        assert_eq!(Certificate::decode(&bytes).unwrap().sequence == 0, task.fallback);
    }
    let waits = requests
        .iter()
        .map(|request| request.answered_at.unwrap().since(request.due_at));
    let observations = world.take_observations();
    Seen {
        longest_wait: waits.max().unwrap(),
        unordered: tasks.iter().filter(|task| task.fallback).count(),
        steps: observations.iter().map(|seen| seen.step).collect(),
        has_changed_view: observations
            .iter()
            .any(|seen| seen.step == Step::ViewEntered && seen.value > Some(0.0)),
    }
}

fn kill(members: &[&str]) -> impl Fn(&mut World) {
    move |world| {
        for member in members {
            world.kill(&format!("add-1-{member}-0")).unwrap();
        }
    }
}

/// A task that the fault catches begins again, so it takes up to two service times.
#[test]
fn with_two_replicas_left_nobody_waits_for_a_pod() {
    for victims in [
        &["worker"][..],
        &["replica-1", "replica-2"],
        &["worker", "replica-0", "replica-3"],
    ] {
        let seen = under(kill(victims), |_| {});
        assert!(
            seen.longest_wait < SERVICE * 2 + Duration::from_millis(10),
            "{victims:?}: {:?}",
            seen.longest_wait
        );
        let fallbacks = seen.steps.iter().filter(|step| **step == Step::FallbackUsed);
        assert_eq!(fallbacks.count(), 1, "{victims:?}");
    }
}

#[test]
fn a_set_that_can_order_does() {
    for victims in [&[][..], &["replica-0"], &["replica-2"]] {
        assert_eq!(under(kill(victims), |_| {}).unordered, 0, "{victims:?}");
    }
}

/// One replica certifies nothing, so one pod has to start. The others follow when it is up.
#[test]
fn after_a_lost_quorum_requests_wait_for_one_pod_and_the_survivors_stay() {
    let seen = under(kill(&["replica-1", "replica-2", "replica-3"]), |_| {});
    let one_start = POD_START..POD_START + SERVICE * 6;
    assert!(one_start.contains(&seen.longest_wait), "{:?}", seen.longest_wait);
    assert!(seen.unordered > 0 && !seen.steps.contains(&Step::DrainStarted));
    assert_eq!(
        seen.starts(),
        [
            CallAccepted,
            PodReady,
            CallAccepted,
            CallAccepted,
            PodReady,
            PodReady
        ]
    );
}

#[test]
fn in_a_shared_pool_one_spare_hides_a_lost_quorum() {
    let kill = |world: &mut World| {
        for index in 1..=3 {
            world.kill(&format!("shared-1-replica-{index}-0")).unwrap();
        }
    };
    let seen = under(kill, |config| {
        config.pools = Pools::Shared;
        config.scaling.spares = Some(1);
    });
    assert!(seen.longest_wait < SERVICE * 4, "{:?}", seen.longest_wait);
}

#[test]
fn without_the_fallback_all_replacements_start_at_once() {
    let seen = under(kill(&["replica-1", "replica-2", "replica-3"]), |config| {
        config.fallback = false;
    });
    assert_eq!(seen.starts(), [[CallAccepted; 3], [PodReady; 3]].concat());
    assert!(
        seen.longest_wait < POD_START + SERVICE * 10,
        "{:?}",
        seen.longest_wait
    );
}

#[test]
fn a_set_without_survivors_is_repaired_in_place() {
    let everyone = ["worker", "replica-0", "replica-1", "replica-2", "replica-3"];
    let seen = under(kill(&everyone), |_| {});
    assert!(
        seen.longest_wait < POD_START + SERVICE * 6,
        "{:?}",
        seen.longest_wait
    );
    assert!(!seen.steps.contains(&Step::DrainStarted));
}

/// A pod that never starts would otherwise hold them back until its `start_timeout`.
#[test]
fn the_other_replacements_wait_at_most_three_seconds_for_the_first() {
    let seen = under(kill(&["replica-1", "replica-2", "replica-3"]), |config| {
        config.scaling.start_delay = Some(Duration::from_millis(1_500));
    });
    assert_eq!(seen.starts(), [[CallAccepted; 3], [PodReady; 3]].concat());
}

/// The timer of a view takes almost two seconds here, and a replacement longer.
#[test]
fn a_hung_worker_or_leader_is_bypassed_once_its_probe_is_overdue() {
    for victim in ["worker", "replica-0"] {
        let hang = |world: &mut World| world.pause(&format!("add-1-{victim}-0")).unwrap();
        let seen = under(hang, |_| {});
        assert!(
            seen.longest_wait < Duration::from_millis(450),
            "{victim}: {:?}",
            seen.longest_wait
        );
        assert_eq!(seen.has_changed_view, victim != "worker");
    }
}

#[test]
fn the_key_and_the_reports_design_keep_the_order() {
    let settings: [fn(&mut PlatformConfig); 3] = [
        |config| config.fallback = false,
        |config| config.protocol = Protocol::Collect,
        |config| config.dispatch = Dispatch::Report,
    ];
    for configure in settings {
        let seen = under(kill(&["worker"]), configure);
        assert!(seen.unordered == 0 && seen.longest_wait > POD_START);
    }
}
