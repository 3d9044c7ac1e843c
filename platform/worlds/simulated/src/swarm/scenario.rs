//! Scenarios that need several faults at once, and would hardly ever come about if each were drawn independently.

use std::time::Duration;

use rand::RngExt as _;
use rand_chacha::ChaCha8Rng;
use tally_model::{Protocol, Work, WorkDistribution, WorkKind};
use tally_substrate::LinkConditions;

use super::case::{SAFETY_PHASE, SwarmCase, chance};
use super::fault::{Clock, Fault, FaultKind};
use crate::costs::Costs;
use crate::state::PortFaults;

/// The percentage of seeds that get each scenario.
const SCENARIO_PERCENT: u32 = 15;

/// Adds some scenarios at random. Each may change the platform's settings so that it can occur.
pub(super) fn add_random_scenarios(case: &mut SwarmCase, rng: &mut ChaCha8Rng) {
    if chance(rng, SCENARIO_PERCENT) {
        add_swizzle_clog(case, rng);
    }
    if chance(rng, SCENARIO_PERCENT) {
        force_dead_letters(case, rng);
    }
    if chance(rng, SCENARIO_PERCENT) {
        restart_with_busy_workers(case, rng);
    }
    if chance(rng, SCENARIO_PERCENT) {
        add_false_alarm(case, rng);
    }
    if matches!(case.config.protocol, Protocol::Pbft | Protocol::Collect) && chance(rng, 2 * SCENARIO_PERCENT)
    {
        for _ in 0..rng.random_range(1..4) {
            let selector = rng.random();
            add_fault(
                case,
                random_time(rng),
                Duration::ZERO,
                FaultKind::KillLeader(selector),
            );
        }
    }
}

/// A random time in the first two thirds of the safety phase.
fn random_time(rng: &mut ChaCha8Rng) -> Duration {
    Duration::from_millis(rng.random_range(0..SAFETY_PHASE.as_millis() as u64 * 2 / 3))
}

fn draw_millis(rng: &mut ChaCha8Rng, from: u64, to: u64) -> Duration {
    Duration::from_millis(rng.random_range(from..to))
}

fn add_fault(case: &mut SwarmCase, at: Duration, duration: Duration, kind: FaultKind) {
    case.faults.push(Fault { at, duration, kind });
}

/// Swizzle-clog (FoundationDB): the messages of one node after another are held back, and the nodes are released
/// in a different order.
fn add_swizzle_clog(case: &mut SwarmCase, rng: &mut ChaCha8Rng) {
    let start = random_time(rng);
    let (nodes, step) = (rng.random_range(3..8_u32), draw_millis(rng, 10, 200));
    let all_clogged_at = start + step * nodes;
    for node in 0..nodes {
        let at = start + step * node;
        let until = all_clogged_at + draw_millis(rng, 1, 1_500);
        add_fault(case, at, until.saturating_sub(at), FaultKind::Clog(rng.random()));
    }
}

/// Receives get lost until messages end in the dead-letter queue.
fn force_dead_letters(case: &mut SwarmCase, rng: &mut ChaCha8Rng) {
    case.config.limits.receives = 2;
    case.config.timing.visibility = draw_millis(rng, 300, 800);
    let conditions = PortFaults {
        lost_receive: rng.random_range(300_000..800_000),
        ..PortFaults::default()
    };
    add_fault(
        case,
        random_time(rng),
        draw_millis(rng, 1_500, 3_000),
        FaultKind::Ports(conditions),
    );
}

/// A restarted control plane assigns tasks to workers that are still at capacity.
fn restart_with_busy_workers(case: &mut SwarmCase, rng: &mut ChaCha8Rng) {
    case.config.limits.in_flight = rng.random_range(1..3);
    let work = Work {
        kind: WorkKind::Delay,
        mean: draw_millis(rng, 150, 500),
        distribution: WorkDistribution::Exponential,
        replicas: false,
        processor: 0,
    };
    case.config.work = [Some(work); 4];
    case.requests = case.requests.min(40);
    case.every = SAFETY_PHASE / case.requests as u32;
    for _ in 0..rng.random_range(1..4) {
        add_fault(case, random_time(rng), Duration::ZERO, FaultKind::KillControl);
    }
}

/// The control plane dies while it accepts a request: the message can be received, but is not durable yet. That lasts about a
/// millisecond, so a kill at a random time hardly ever meets it.
pub(super) fn crash_while_accepting(case: &mut SwarmCase, rng: &mut ChaCha8Rng) {
    let costs = Costs::default();
    // With a store of its own, the request's record is committed before its message is sent.
    let earlier_commits = u32::from(!case.joint());
    let until_mid_commit = costs.client_hop + costs.commit * earlier_commits + costs.commit / 2;

    for _ in 0..rng.random_range(2..4) {
        let due = case.every * rng.random_range(0..case.requests as u32 * 2 / 3);
        add_fault(
            case,
            due + until_mid_commit,
            Duration::ZERO,
            FaultKind::KillControl,
        );
    }
}

/// The wall clock is set back or forward, by a moment or by more than any timeout, and processes are restarted afterwards.
pub(super) fn add_wall_clock_jumps(case: &mut SwarmCase, rng: &mut ChaCha8Rng) {
    for _ in 0..rng.random_range(1..4) {
        // Each doubling from 8 ms to about nine minutes is equally likely.
        let power_of_two = 1 << rng.random_range(3..19_u32);
        let jump_millis = power_of_two + rng.random_range(0..power_of_two);
        let at = random_time(rng);
        let sign = if chance(rng, 60) { -1 } else { 1 };
        add_fault(
            case,
            at,
            Duration::ZERO,
            FaultKind::Clock(Clock::Wall, sign * jump_millis),
        );
        let selector = rng.random();
        let kill_control_at = at + draw_millis(rng, 0, 800);
        let kill_pod_at = at + draw_millis(rng, 0, 800);
        add_fault(case, kill_control_at, Duration::ZERO, FaultKind::KillControl);
        add_fault(case, kill_pod_at, Duration::ZERO, FaultKind::Kill(selector));
    }
}

/// A paused member is suspected, and answers again before it is replaced, because fault reports arrive late.
fn add_false_alarm(case: &mut SwarmCase, rng: &mut ChaCha8Rng) {
    let timing = &mut case.config.timing;
    timing.probe_interval = draw_millis(rng, 20, 60);
    timing.probe_timeout = draw_millis(rng, 20, 60);
    timing.probe_misses = 1;
    let conditions = PortFaults {
        late: rng.random_range(500_000..1_000_000),
        late_by: draw_millis(rng, 300, 900),
        ..PortFaults::default()
    };
    let start = random_time(rng);
    add_fault(
        case,
        start,
        draw_millis(rng, 2_000, 3_000),
        FaultKind::Ports(conditions),
    );
    for _ in 0..rng.random_range(3..6) {
        let at = start + draw_millis(rng, 0, 1_500);
        add_fault(
            case,
            at,
            draw_millis(rng, 150, 600),
            FaultKind::Pause(rng.random()),
        );
    }
}

/// One set loses f+1 replicas: at once, or one by one while messages are lost, so that the first replacement is up but
/// has no state yet.
pub(super) fn lose_quorum(case: &mut SwarmCase, rng: &mut ChaCha8Rng) {
    let (start, set) = (random_time(rng), rng.random());
    let mut step = Duration::ZERO;
    if chance(rng, 50) {
        step = draw_millis(rng, 50, 400);
        let conditions = LinkConditions {
            drop: rng.random_range(300_000..900_000),
            ..LinkConditions::with_delay(Costs::default().hop)
        };
        add_fault(
            case,
            start,
            draw_millis(rng, 300, 1_200),
            FaultKind::Links(conditions),
        );
    }
    let first = rng.random_range(0..case.config.replicas);
    for number in 0..=case.config.max_faulty() {
        let kind = FaultKind::KillReplica(set, (first + number) % case.config.replicas);
        add_fault(case, start + step * u32::from(number), Duration::ZERO, kind);
    }
}
