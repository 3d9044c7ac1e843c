//! Converts a plan into the input of the simulation.

use std::sync::Arc;
use std::time::Duration;

use tally_config::{ClosedLoad, Plan};
use tally_platform_config::MAX_CLOSED_LOOP_REQUESTS;
use tally_simulated::{Schedule, Timeline, TimelineRequest, Users};

/// The requests of all simulated clients. Open-loop requests keep their numbers from the plan's schedule. After them,
/// each closed-loop load has a block of `MAX_CLOSED` numbers.
pub(super) fn timeline(plan: &Arc<Plan>, tag: &str) -> Timeline {
    let shared_plan = Arc::clone(plan);
    let schedule = (0..plan.schedule.len() as u64).filter_map(move |n| {
        let request = shared_plan.schedule.get(n)?;
        Some(TimelineRequest {
            n,
            due: Duration::from_nanos(request.due),
            expression: request.payload.to_owned(),
            work_key: request.seed,
        })
    });
    let users = plan.closed.iter().enumerate().map(|(index, load)| Users {
        users: load.users,
        think_time: Duration::from_nanos(load.think),
        requests: closed_load_schedule(load, first_request_number(plan, index)),
    });
    Timeline {
        schedule: Box::new(schedule),
        users: users.collect(),
        closed_loop_end: Duration::from_nanos(plan.measure_end()),
        // The time at which the drain begins, not its length.
        drain_start: Duration::from_nanos(plan.measure_end()),
        tag: tag.to_owned(),
        timeout: plan.phases.drain.max(Duration::from_secs(5)),
    }
}

/// The first request number of a closed load.
fn first_request_number(plan: &Plan, index: usize) -> u64 {
    plan.schedule.len() as u64 + index as u64 * MAX_CLOSED_LOOP_REQUESTS
}

/// The index of the `[[load]]` that request number `n` belongs to.
pub(super) fn load_index_of(plan: &Plan, n: u64) -> u16 {
    match plan.schedule.get(n) {
        Some(request) => request.load as u16,
        None => {
            let index = (n - plan.schedule.len() as u64) / MAX_CLOSED_LOOP_REQUESTS;
            plan.closed.get(index as usize).map_or(0, |load| load.load as u16)
        }
    }
}

/// The users' requests in round-robin order: the first of each, the second of each, and so on.
fn closed_load_schedule(load: &ClosedLoad, first_number: u64) -> Schedule {
    let mut users: Vec<_> = (0..load.users)
        .map(|user| tally_platform_config::user_requests(load, user))
        .collect();
    // Rounded down, so that every user gets the same number of requests.
    let count = MAX_CLOSED_LOOP_REQUESTS - MAX_CLOSED_LOOP_REQUESTS % u64::from(load.users.max(1));
    let requests = (0..count).filter_map(move |index| {
        let user = (index % users.len() as u64) as usize;
        let request = users[user].next()?;
        Some(TimelineRequest {
            n: first_number + index,
            // A user sends after its previous answer, not at a planned time.
            due: Duration::ZERO,
            expression: request.text,
            work_key: request.seed,
        })
    });
    Box::new(requests)
}
