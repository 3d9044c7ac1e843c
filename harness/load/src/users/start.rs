//! Staggers the starts of the users of a closed loop.
//!
//! If 100 users with a think time of 1 s all started together, they would send a burst each second, and measure the
//! queue that the burst causes. So their starts are spread over that second.

use tally_base::nanos;
use tally_config::Think;
use tally_workloads::{Pattern, next_active};

use crate::requests::BoundLoad;

/// The nanoseconds over which to spread users with this think time: its minimum or half its maximum, whichever is
/// longer.
fn stagger_period(think: Think) -> u64 {
    nanos(think.min.max(think.max / 2))
}

/// The nanoseconds over which the starts of the `users` are spread, as if the trial began during their longest pause.
/// `think` is the load's think time, and `iterations` the total for all users, if that is fixed.
pub(super) fn spread(
    load: &BoundLoad,
    think: Think,
    users: u32,
    iterations: Option<u64>,
    measure_end: u64,
) -> u64 {
    let pace = load.iterations.pace.map_or(0, nanos);
    let scenario = load.scenario.as_ref().map(|scenario| &scenario.spec);
    let iteration_pauses = nanos(scenario.map_or(think.max, |spec| spec.pauses(think.max)));
    // A long pause that is rarely taken does not set the rhythm.
    let longest_period = scenario.and_then(|spec| spec.explicit_think_times().map(stagger_period).max());
    let spread = stagger_period(think)
        .max(pace)
        .max(longest_period.unwrap_or(0).min(iteration_pauses));

    let iterations_per_user = iterations.map(|count| count.div_ceil(users.max(1).into()));
    match iterations_per_user {
        // Without a fixed count, every user runs for at least half of the time.
        None if users == 1 => stagger_period(think).min(measure_end / 2),
        None => spread.min(measure_end / 2),
        // One iteration for each user is a burst on purpose.
        Some(per_user) if per_user == 1 || users == 1 => 0,
        // The last user must still have the time for all of its iterations.
        Some(per_user) => {
            let time_needed = per_user.saturating_mul(pace.max(iteration_pauses));
            let time_to_spare = measure_end.saturating_sub(time_needed);
            spread.min(time_to_spare / 2)
        }
    }
}

/// When `user` is next active, from `earliest` on; `None` if never. A user that a stage adds starts at least `offset`
/// after that stage has begun, so that a jump in users is staggered like the start of the trial.
pub(super) fn next_start(pattern: &Pattern, user: u32, earliest: u64, offset: u64) -> Option<u64> {
    let Pattern::Users { stages } = pattern else {
        return Some(earliest);
    };
    let due = next_active(stages, user, earliest)?;
    if due == earliest {
        return Some(due);
    }

    let stage_ends = stages.iter().scan(0_u64, |end, stage| {
        *end = end.saturating_add(nanos(stage.length));
        Some(*end)
    });
    let stage_start = stage_ends.take_while(|end| *end <= due).last().unwrap_or(0);
    let delayed = due.max(stage_start.saturating_add(offset));
    let is_still_active = next_active(stages, user, delayed) == Some(delayed);
    Some(if is_still_active { delayed } else { due })
}
