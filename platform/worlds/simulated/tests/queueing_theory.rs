//! Validates the queueing of the simulated world against closed-form results.
//!
//! With nothing but the service time costing time, protocol `none`, and one task at a time per worker, a layer is a queue with c
//! servers and one line: M/M/c with exponential service times, M/D/1 with fixed ones.

#![allow(clippy::unwrap_used, reason = "a set-up that fails must fail the test")]

use std::time::Duration;

use rand::{RngExt as _, SeedableRng};
use rand_chacha::ChaCha8Rng;
use tally_model::{
    Bounds, Limits, Operation, PlatformConfig, Pools, Protocol, Scaler, Work, WorkDistribution, WorkKind,
};
use tally_simulated::{Costs, Options, Timeline, TimelineRequest, World};

const MEAN: f64 = 0.05;
const REQUESTS: u64 = 12_000;
/// Requests that are not counted, because the queue begins empty.
const WARMUP: usize = 2_000;
const BATCHES: usize = 20;

fn world(servers: u32, slots: u32, distribution: WorkDistribution, seed: u64) -> World {
    let sets = servers / slots;
    let mut work = [None; 4];
    work[Operation::Add.index()] = Some(Work {
        kind: WorkKind::Delay,
        mean: Duration::from_secs_f64(MEAN),
        distribution,
        replicas: false,
        processor: 0,
    });
    let config = PlatformConfig {
        seed,
        protocol: Protocol::None,
        pools: if slots > 1 {
            Pools::Shared
        } else {
            Pools::PerOperation
        },
        slots,
        scaler: Scaler::Fixed(sets),
        bounds: Bounds { min: sets, max: sets },
        work,
        limits: Limits {
            in_flight: slots as usize,
            ..Limits::default()
        },
        ..PlatformConfig::default()
    };
    let nothing = Duration::ZERO;
    let costs = Costs {
        hop: nothing,
        client_hop: nothing,
        in_memory_call: nothing,
        commit: nothing,
        linger: nothing,
        watch: nothing,
        dial: nothing,
        sign: nothing,
        verify: nothing,
        ..Costs::default()
    };
    let options = Options {
        costs,
        ..Options::new(config, seed)
    };
    let mut world = World::new(options).unwrap();
    world.settle(Duration::from_secs(10)).unwrap();
    world
}

/// Mean time from arrival to answer, and half of its 99 % confidence interval by batch means (Student's t, 19 degrees: 2.861).
fn sojourn(servers: u32, slots: u32, load: f64, distribution: WorkDistribution, seed: u64) -> (f64, f64) {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    let rate = load * f64::from(servers) / MEAN;
    let mut due = 0.0;
    let schedule = (0..REQUESTS).map(move |n| {
        due -= (1.0 - rng.random::<f64>()).ln() / rate;
        TimelineRequest {
            n,
            due: Duration::from_secs_f64(due),
            expression: "1+2".to_owned(),
            work_key: rng.random(),
        }
    });
    let mut world = world(servers, slots, distribution, seed);
    world.submit_timeline(Timeline {
        schedule: Box::new(schedule),
        users: Vec::new(),
        closed_loop_end: Duration::ZERO,
        drain_start: Duration::from_hours(10),
        tag: "truth".to_owned(),
        timeout: Duration::from_secs(1),
    });
    while world.has_more_requests() || world.open_requests() > 0 {
        world.advance(Duration::from_secs(10));
    }
    let mut requests = world.take_finished();
    requests.sort_by_key(|request| request.n);
    let times: Vec<f64> = requests[WARMUP..]
        .iter()
        .map(|request| request.answered_at.unwrap().since(request.due_at).as_secs_f64())
        .collect();
    let size = times.len() / BATCHES;
    let means: Vec<f64> = times
        .chunks(size)
        .take(BATCHES)
        .map(|batch| batch.iter().sum::<f64>() / size as f64)
        .collect();
    let mean = means.iter().sum::<f64>() / BATCHES as f64;
    let variance = means.iter().map(|x| (x - mean).powi(2)).sum::<f64>() / (BATCHES - 1) as f64;
    (mean, 2.861 * (variance / BATCHES as f64).sqrt())
}

/// Erlang's C: the probability that an arrival waits (Gross and Harris, Fundamentals of Queueing Theory, 2.3).
fn erlang_c(servers: u32, load: f64) -> f64 {
    let offered = load * f64::from(servers);
    let (mut term, mut sum) = (1.0, 0.0);
    for k in 0..servers {
        sum += term;
        term *= offered / f64::from(k + 1);
    }
    let waiting = term / (1.0 - load);
    waiting / (sum + waiting)
}

fn mmc(servers: u32, load: f64) -> f64 {
    MEAN + erlang_c(servers, load) * MEAN / (f64::from(servers) * (1.0 - load))
}

/// The mean sojourn time of M/D/1: the Pollaczek-Khinchine formula without variance.
fn md1(load: f64) -> f64 {
    MEAN * (1.0 + load / (2.0 * (1.0 - load)))
}

/// Mean sojourn times of M/M/c cells agree with Erlang's formula.
#[test]
#[ignore = "long: run with --ignored"]
fn mmc_cells_agree_with_erlang() {
    for (seed, (servers, load)) in [(1, 0.5), (1, 0.8), (2, 0.7), (4, 0.6), (4, 0.85)]
        .into_iter()
        .enumerate()
    {
        let (mean, half_width) = sojourn(servers, 1, load, WorkDistribution::Exponential, seed as u64 + 1);
        let expected = mmc(servers, load);
        println!("M/M/{servers} at {load}: {mean:.5} s +- {half_width:.5}, closed form {expected:.5}");
        assert!(
            (mean - expected).abs() <= half_width,
            "M/M/{servers} at {load}: {mean} +- {half_width}, not {expected}"
        );
    }
}

/// The same arrivals and service times take as long on two sets with three slots each as on six sets with one.
#[test]
#[ignore = "long: run with --ignored"]
fn slots_are_the_servers_of_an_mmc_queue() {
    let (pooled, _) = sojourn(6, 3, 0.8, WorkDistribution::Exponential, 21);
    let (separate, _) = sojourn(6, 1, 0.8, WorkDistribution::Exponential, 21);
    assert!((pooled - separate).abs() < 1e-5, "{pooled} and {separate}");
}

/// Mean sojourn times of M/D/1 cells agree with the Pollaczek-Khinchine formula.
#[test]
#[ignore = "long: run with --ignored"]
fn md1_cells_agree_with_pollaczek_and_khinchine() {
    for (seed, load) in [0.3, 0.6, 0.85].into_iter().enumerate() {
        let (mean, half_width) = sojourn(1, 1, load, WorkDistribution::Fixed, seed as u64 + 11);
        let expected = md1(load);
        println!("M/D/1 at {load}: {mean:.5} s +- {half_width:.5}, closed form {expected:.5}");
        assert!(
            (mean - expected).abs() <= half_width,
            "M/D/1 at {load}: {mean} +- {half_width}, not {expected}"
        );
    }
}
