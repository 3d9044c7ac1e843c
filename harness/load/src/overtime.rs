//! What a load sends in the overtime.
//!
//! The overtime continues the load's request numbers and data rows, so it sends what a longer load would have sent. Its
//! rate is no higher than the load's, so it cannot cause the errors that it looks for.

use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;

use tally_config::{Arrival, MAX_OVERTIME_PACE, Plan};
use tally_history::{FaultRecord, TrialTime};
use tally_workloads::{Pattern, next_active};

use crate::requests::RequestPosition;

const SECOND: u64 = 1_000_000_000;

/// The time from which a recovery is overdue: `deadline` (or the plan's default) after the last fault ended,
/// but not before the overtime `began`.
pub(crate) fn overdue_from(
    plan: &Plan,
    faults: &[FaultRecord],
    deadline: Option<Duration>,
    began: TrialTime,
) -> TrialTime {
    let last_fault_end = faults
        .iter()
        .filter_map(FaultRecord::end)
        .max()
        .unwrap_or(TrialTime::START);
    let recover_by = last_fault_end + deadline.unwrap_or_else(|| plan.default_deadline());
    recover_by.max(began)
}

/// The next unused request number of the trial, and the next unused ordinal (index of a request or iteration) of each
/// load.
#[derive(Debug)]
pub(crate) struct Unused {
    next_number: AtomicU32,
    next_ordinals: Vec<AtomicU32>,
}

impl Unused {
    pub(crate) fn of(plan: &Plan) -> Self {
        Self {
            next_number: AtomicU32::new(plan.schedule.len() as u32),
            next_ordinals: plan.loads.iter().map(|_| AtomicU32::new(0)).collect(),
        }
    }

    /// Marks everything up to `position` as used.
    pub(crate) fn mark_used(&self, position: RequestPosition) {
        self.next_number
            .fetch_max(position.n.saturating_add(1), Ordering::Relaxed);
        self.next_ordinals[usize::from(position.load)]
            .fetch_max(position.ordinal.saturating_add(1), Ordering::Relaxed);
    }
}

/// How one load goes on. Times are nanoseconds since the start of the trial.
#[derive(Debug)]
pub(crate) struct Overtime<'a> {
    pub(crate) load: u16,
    /// When its first iteration is due.
    pub(crate) from: u64,
    /// No iteration begins from then on.
    pub(crate) until: u64,
    /// The users of a closed load.
    pub(crate) users: Option<u32>,
    /// The time between the arrivals of an open load.
    interval: u64,
    pub(crate) first_ordinal: u32,
    unused: &'a Unused,
    /// Set once its outage is no longer open.
    is_decided: AtomicBool,
}

impl<'a> Overtime<'a> {
    pub(crate) fn new(plan: &Plan, load: u16, from: u64, until: u64, unused: &'a Unused) -> Self {
        let planned = &plan.loads[usize::from(load)];
        let users = planned
            .pattern
            .max_users()
            .map(|peak_users| match &planned.pattern {
                // The peak of the stages may overload the service, so only the users that were active when the last fault
                // began go on.
                Pattern::Users { stages } => {
                    let last_fault = plan.faults.iter().map(|fault| fault.start).max().unwrap_or(0);
                    let active = (0..peak_users)
                        .take_while(|user| next_active(stages, *user, last_fault) == Some(last_fault));
                    active.count() as u32
                }
                _ => peak_users,
            });
        let average_interval = plan.measure_end() / planned.requests.max(1);
        let shortest_interval = SECOND / u64::from(MAX_OVERTIME_PACE);
        Self {
            load,
            from,
            until,
            users: users.map(|users| users.clamp(1, MAX_OVERTIME_PACE)),
            interval: average_interval.max(shortest_interval),
            first_ordinal: unused.next_ordinals[usize::from(load)].load(Ordering::Relaxed),
            unused,
            is_decided: AtomicBool::new(false),
        }
    }

    pub(crate) fn set_decided(&self) {
        self.is_decided.store(true, Ordering::Relaxed);
    }

    pub(crate) fn is_decided(&self) -> bool {
        self.is_decided.load(Ordering::Relaxed)
    }

    pub(crate) fn take_number(&self) -> u32 {
        self.unused.next_number.fetch_add(1, Ordering::Relaxed)
    }

    /// The arrival of an open load's iteration.
    pub(crate) fn arrival(&self, ordinal: u64) -> Option<Arrival> {
        let due = self.from + (ordinal - u64::from(self.first_ordinal)) * self.interval;
        if due >= self.until {
            return None;
        }
        Some(Arrival {
            n: self.take_number(),
            load: self.load,
            ordinal: ordinal as u32,
            due,
        })
    }
}
