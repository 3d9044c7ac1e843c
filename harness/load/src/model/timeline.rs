//! Tells the generator of a consistency model's operations when the faults are planned, so that it can prepare for
//! each.

use tally_base::nanos;
use tally_config::{Plan, Think};
use tally_consistency::{Timeline, Window};

/// A request that is sent this many nanoseconds before a fault has time to be acknowledged.
const ACK_MARGIN_NS: u64 = 250_000_000;

/// The timeline of `load`. Each fault is announced early enough for one more iteration to be acknowledged before it.
/// `pause` is the longest time between two iterations of a closed loop's user, in nanoseconds and without `think`.
pub(super) fn for_load(plan: &Plan, load: u16, think: Option<Think>, pause: u64) -> Timeline {
    let is_closed_loop = plan.loads[usize::from(load)].pattern.max_users().is_some();
    let iteration_gap = pause + think.map_or(0, |think| nanos(think.max));
    let mut arrivals = plan.schedule.iter().peekable();
    let mut last_arrival = 0;
    let faults = plan.faults.iter().map(|fault| {
        let send_by = fault.start.saturating_sub(ACK_MARGIN_NS);
        while let Some(arrival) = arrivals.next_if(|arrival| arrival.due <= send_by) {
            if arrival.load == u32::from(load) {
                last_arrival = arrival.due;
            }
        }
        Window {
            announced: if is_closed_loop {
                send_by.saturating_sub(iteration_gap)
            } else {
                last_arrival
            },
            start: fault.start,
            end: fault.end,
        }
    });
    Timeline {
        faults: faults.collect(),
        ended: 0,
        load_end: plan.measure_end(),
    }
}
