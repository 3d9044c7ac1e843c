//! Places a load with a model among the faults of its plan.

use tally_base::nanos;
use tally_config::{Plan, Think};
use tally_consistency::{Timeline, Window};

/// What is sent this many nanoseconds before a fault has time to be acknowledged.
const ACK_MARGIN: u64 = 250_000_000;

/// `pause` is the longest between two iterations of a closed loop's user, besides its `think` time.
pub(super) fn of(plan: &Plan, load: u16, think: Option<Think>, pause: u64) -> Timeline {
    let is_closed = plan.loads[usize::from(load)].pattern.users().is_some();
    let pause = pause + think.map_or(0, |think| nanos(think.max));
    let mut arrivals = plan.schedule.iter().peekable();
    let mut last_arrival = 0;
    let faults = plan.faults.iter().map(|fault| {
        let deadline = fault.start.saturating_sub(ACK_MARGIN);
        while let Some(arrival) = arrivals.next_if(|arrival| arrival.due <= deadline) {
            if arrival.load == u32::from(load) {
                last_arrival = arrival.due;
            }
        }
        Window {
            announced: if is_closed {
                deadline.saturating_sub(pause)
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
