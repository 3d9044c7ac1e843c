//! Runs one seed and checks the result.
//!
//! Requests are sent in the safety phase. In the liveness phase the accepted ones must be answered within the bound of
//! `progress.rs`.

use std::time::Duration;

use rand::{RngExt as _, SeedableRng};
use rand_chacha::ChaCha8Rng;
use tally_consensus::SharedSignatureCache;
use tally_model::Instant;

use super::case::SwarmCase;
use super::fault::Undo;
use super::progress;
use crate::checker::Violation;
use crate::coverage::Coverage;
use crate::invariant::Oracle;
use crate::state::Work;
use crate::timeline::{Stray, Timeline, TimelineRequest};
use crate::world::{Options, World};

/// How long a platform may take to come up.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(30);
/// How long the platform may take after the last fault until every accepted request is answered: a few visibility timeouts,
/// restarts and replacements.
const LIVENESS_TIMEOUT: Duration = Duration::from_secs(90);
/// How far the wall clock is ahead of the world's time at first, so that it can be set back.
const WALL_CLOCK_OFFSET: Duration = Duration::from_secs(1_000);
/// The interval between checks in the liveness phase.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Answers that are read again at the end.
const REREAD_COUNT: usize = 32;
/// Salt of the random stream that draws the requests.
const REQUESTS_SALT: u64 = 0x7a11;

/// The result of a seed.
#[derive(Clone, Debug)]
pub struct Report {
    pub seed: u64,
    /// The property that was violated, if any.
    pub violation: Option<Violation>,
    /// The coverage counters.
    pub coverage: Coverage,
    /// Equal for equal seeds.
    pub trace_hash: String,
    /// The events delivered to all state machines, and to the platform's own.
    pub work: Work,
    /// The most packets that honest members and the control plane sent within one second.
    pub peak_packet_rate: u32,
    /// Virtual time that passed.
    pub simulated_time: Duration,
    /// One line per event, if asked for.
    pub trace_lines: Vec<String>,
}

/// Runs a case. With `lines`, the report has one line per event.
pub fn run(case: &SwarmCase, oracle: Oracle, lines: bool) -> Report {
    let _signature_cache_guard = SharedSignatureCache::begin();
    let options = Options {
        oracle: Some(oracle),
        shares_database: case.joint(),
        has_standbys: case.has_takeover(),
        wall_offset: WALL_CLOCK_OFFSET,
        keep_trace_lines: lines,
        ..Options::new(case.config.clone(), case.seed)
    };
    let mut world = match World::new(options) {
        Ok(world) => world,
        Err(error) => return setup_failure(case, error.to_string()),
    };
    if let Err(error) = world.settle(SETTLE_TIMEOUT) {
        return setup_failure(case, error.to_string());
    }

    let start = world.now();
    world.submit_timeline(timeline(case));
    run_safety_phase(&mut world, case, start);
    run_liveness_phase(&mut world);
    if world.violation().is_none() {
        world.check_final_state();
    }

    // Requests were repeated until their acceptance was known, so every answer must belong to a known request by now.
    let stray = world.take_strays().into_iter().next();
    let violation = world
        .violation()
        .cloned()
        .or_else(|| stray.map(stray_violation))
        .or_else(|| {
            let work_keys: Vec<u64> = timeline(case).schedule.map(|request| request.work_key).collect();
            progress::check(case, start, world.finished(), &work_keys)
        })
        .or_else(|| {
            world
                .internal_error()
                .map(|detail| internal_violation(world.now(), detail))
        });

    Report {
        seed: case.seed,
        violation,
        coverage: world.coverage().cloned().unwrap_or_default(),
        trace_hash: world.trace_hash(),
        work: world.work(),
        peak_packet_rate: world.peak_packet_rate(),
        simulated_time: world.now().since(Instant::ZERO),
        trace_lines: world.take_lines(),
    }
}

fn stray_violation(stray: Stray) -> Violation {
    Violation {
        invariant: "owned",
        source: "answers belong to requests that were accepted",
        at: stray.at,
        detail: format!(
            "{} under the id {}, which no request was given",
            stray.outcome, stray.id
        ),
    }
}

fn internal_violation(at: Instant, detail: &str) -> Violation {
    Violation {
        invariant: "sound",
        source: "the simulation itself",
        at,
        detail: detail.to_owned(),
    }
}

fn setup_failure(case: &SwarmCase, detail: String) -> Report {
    Report {
        seed: case.seed,
        violation: Some(internal_violation(Instant::ZERO, &detail)),
        coverage: Coverage::default(),
        trace_hash: String::new(),
        work: Work::default(),
        peak_packet_rate: 0,
        simulated_time: Duration::ZERO,
        trace_lines: Vec::new(),
    }
}

/// Injects and ends each fault at its time; stops at the first violation.
fn run_safety_phase(world: &mut World, case: &SwarmCase, start: Instant) {
    let mut upcoming = case.faults.iter().peekable();
    let mut active_faults: Vec<(Instant, Undo)> = Vec::new();
    let end = start + case.every * case.requests as u32;
    loop {
        let now = world.now();
        while let Some(fault) = upcoming.next_if(|fault| start + fault.at <= now) {
            let undo = world.inject(fault.kind);
            active_faults.push((now + fault.duration, undo));
        }
        let due: Vec<_> = active_faults.extract_if(.., |(at, _)| *at <= now).collect();
        for (_, undo) in due {
            world.undo(undo);
        }
        let next_fault = upcoming.peek().map(|fault| start + fault.at);
        let next_change = active_faults.iter().map(|(at, _)| *at).chain(next_fault).min();
        let next_stop = next_change.unwrap_or(end).min(end);
        if world.violation().is_some() || now >= end {
            break;
        }
        world.advance(next_stop.since(now).max(Duration::from_nanos(1)));
    }
    for (_, undo) in active_faults {
        world.undo(undo);
    }
}

/// All faults have ended: every accepted request has to be answered.
fn run_liveness_phase(world: &mut World) {
    let until = world.now() + LIVENESS_TIMEOUT;
    run_until_quiescent(world, until);
    if world.violation().is_none() {
        let answered: Vec<_> = world
            .finished()
            .iter()
            .filter(|request| request.answer.is_some())
            .filter_map(|request| Some((request.n, request.id?)))
            .take(REREAD_COUNT)
            .collect();
        world.read_again(answered);
        world.advance(Duration::from_secs(1));
        // A set that is being deleted just then may still leave a message in the queue of fault reports.
        run_until_quiescent(world, until);
        world.abandon_open_requests();
    }
}

/// Runs until every accepted request is answered, at two checks in a row.
fn run_until_quiescent(world: &mut World, until: Instant) {
    let mut quiet_checks = 0;
    while world.now() < until && world.violation().is_none() && quiet_checks < 2 {
        world.advance(POLL_INTERVAL);
        quiet_checks = if world.is_quiescent() { quiet_checks + 1 } else { 0 };
    }
}

/// The requests of a case.
fn timeline(case: &SwarmCase) -> Timeline {
    let mut rng = ChaCha8Rng::seed_from_u64(case.seed ^ REQUESTS_SALT);
    let every = case.every;
    let functions: Vec<&String> = case.config.functions.keys().collect();
    let schedule: Vec<TimelineRequest> = (0..case.requests)
        .map(|n| TimelineRequest {
            n,
            due: every * n as u32,
            expression: expression(&mut rng, &functions),
            work_key: rng.random(),
        })
        .collect();
    Timeline {
        schedule: Box::new(schedule.into_iter()),
        users: Vec::new(),
        closed_loop_end: Duration::ZERO,
        drain_start: every * case.requests as u32,
        tag: format!("seed-{}", case.seed),
        timeout: Duration::from_mins(1),
    }
}

/// Short expressions of all kinds; some divide by zero, some are invalid. Their parts may pass through `functions`.
fn expression(rng: &mut ChaCha8Rng, functions: &[&String]) -> String {
    const OPERATORS: [char; 4] = ['+', '-', '*', '/'];
    if rng.random_range(0..50) == 0 {
        return "1+".to_owned();
    }
    let mut text = rng.random_range(0..20).to_string();
    for _ in 0..rng.random_range(0..5) {
        if !functions.is_empty() && rng.random_range(0..2) == 0 {
            text = format!("{}({text})", functions[rng.random_range(0..functions.len())]);
            continue;
        }
        let operator = OPERATORS[rng.random_range(0..4)];
        let operand = rng.random_range(0..20);
        text = if rng.random_range(0..2) == 0 {
            format!("({text}{operator}{operand})")
        } else {
            format!("({operand}{operator}{text})")
        };
    }
    text
}
