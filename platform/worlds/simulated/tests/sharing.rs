//! Processes that share the CPUs of one machine are slower, but still correct.

#![allow(clippy::unwrap_used, reason = "a set-up that fails must fail the test")]

use std::time::Duration;

use tally_model::{Bounds, PlatformConfig, Protocol, Scaler, Step, Suite, Work, WorkDistribution, WorkKind};
use tally_simulated::{Costs, Host, Options, Request, Timeline, TimelineRequest, World};

/// Sets of each of the four operations.
const SETS: u32 = 3;

fn world(cpus: Option<u32>, protocol: Protocol) -> World {
    let work = Work {
        kind: WorkKind::Spin,
        mean: Duration::from_millis(5),
        distribution: WorkDistribution::Exponential,
        replicas: false,
        processor: 0,
    };
    let config = PlatformConfig {
        protocol,
        suite: Suite::Simulation,
        scaler: Scaler::Fixed(SETS),
        bounds: Bounds { min: SETS, max: SETS },
        work: [Some(work); 4],
        ..PlatformConfig::default()
    };
    let costs = Costs {
        // Cheaper than on kind, where one CPU could not carry sixty members.
        host: cpus.map(|count| Host {
            cpu_per_event: Duration::from_micros(100),
            ..Host::new(count)
        }),
        ..Costs::default()
    };
    let mut world = World::new(Options {
        costs,
        ..Options::new(config, 1)
    })
    .unwrap();
    world.settle(Duration::from_mins(5)).unwrap();
    world
}

/// Two hundred sums a second for two seconds; all are answered.
fn requests(world: &mut World) -> Vec<Request> {
    requests_of(world, "((3+5)*(4/2))-1")
}

/// The same with another expression whose value is 15.
fn requests_of(world: &mut World, expression: &'static str) -> Vec<Request> {
    let schedule = (0..400_u64).map(move |n| TimelineRequest {
        n,
        due: Duration::from_millis(5 * n),
        expression: expression.to_owned(),
        work_key: n,
    });
    world.submit_timeline(Timeline {
        schedule: Box::new(schedule),
        users: Vec::new(),
        closed_loop_end: Duration::ZERO,
        drain_start: Duration::from_secs(2),
        tag: "sharing".to_owned(),
        timeout: Duration::from_mins(5),
    });
    for _ in 0..600 {
        if !world.has_more_requests() && world.open_requests() == 0 {
            break;
        }
        world.advance(Duration::from_secs(1));
    }
    assert_eq!(world.internal_error(), None);
    let requests = world.take_finished();
    assert_eq!(requests.len(), 400);
    for request in &requests {
        let answer = request.answer.as_ref().unwrap_or_else(|| panic!("{request:?}"));
        assert_eq!(answer.outcome.to_string(), "15");
    }
    requests
}

/// From the creation of the platform to its last ready set.
fn start(cpus: Option<u32>) -> Duration {
    let mut world = world(cpus, Protocol::None);
    let observations = world.take_observations().into_iter();
    let ready = observations.filter(|observation| observation.step == Step::SetReady);
    let last = ready.map(|observation| observation.at).max();
    last.unwrap().since(tally_model::Instant::ZERO)
}

/// Pods that start together wait for each other where there are fewer CPUs than pods, and only there.
#[test]
fn pods_that_start_together_share_the_cpus() {
    let [none, many, two, one] = [None, Some(64), Some(2), Some(1)].map(start);
    assert!(none < many, "{none:?} {many:?}: a start costs CPU time");
    assert!(many < two && two < one, "{many:?} {two:?} {one:?}");
    let work = Host::new(1).pod_start * 4 * SETS;
    assert!(
        one >= work && two >= work / 2,
        "{two:?} {one:?} for {work:?} of work"
    );
}

/// On a busy machine requests take longer but are answered once and correctly, also by replicas that wait for a CPU to
/// sign.
#[test]
#[ignore = "long: run with --ignored"]
fn a_saturated_host_is_slower_but_correct() {
    for protocol in [Protocol::None, Protocol::Pbft, Protocol::Collect] {
        let mean = |cpus| {
            let requests = requests(&mut world(cpus, protocol));
            let times = requests
                .iter()
                .filter_map(|request| Some(request.answered_at?.since(request.due_at)));
            times.sum::<Duration>() / 400
        };
        let (alone, shared) = (mean(None), mean(Some(1)));
        assert!(alone < shared, "{protocol}: {alone:?} and {shared:?}");
    }
}

/// Sharing a host keeps runs deterministic.
#[test]
#[ignore = "long: run with --ignored"]
fn runs_on_a_shared_host_are_deterministic() {
    let trace = || {
        let mut world = world(Some(2), Protocol::Pbft);
        requests(&mut world);
        world.trace_hash()
    };
    assert_eq!(trace(), trace());
}

/// As on kind, a single start takes most of a busy machine, also from a layer that it has nothing to do with.
#[test]
fn one_pod_start_halves_the_throughput_of_a_busy_host() {
    let answered_early = |has_start: bool| {
        let config = PlatformConfig {
            protocol: Protocol::None,
            scaler: Scaler::Fixed(1),
            ..PlatformConfig::default()
        };
        let costs = Costs {
            host: Some(Host::new(2)),
            ..Costs::default()
        };
        let mut world = World::new(Options {
            costs,
            ..Options::new(config, 1)
        })
        .unwrap();
        world.settle(Duration::from_mins(5)).unwrap();
        if has_start {
            world.kill("mul-1-worker-0").unwrap();
        }
        let requests = requests_of(&mut world, "7+8");
        let until = requests.iter().map(|request| request.due_at).min().unwrap() + Duration::from_millis(400);
        requests
            .iter()
            .filter(|request| request.answered_at.is_some_and(|done| done < until))
            .count()
    };
    let (calm, starting) = (answered_early(false), answered_early(true));
    assert!(calm > 70 && starting < calm / 2, "{calm} {starting}");
}
