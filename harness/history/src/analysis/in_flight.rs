//! Finds the long requests that a fault caught in flight.
//!
//! An impact window reaches back at most one second, so an older request is counted at the start of the fault instead of its due time.
//! Extending the window would also excuse all other requests of that time.

use super::SECOND;
use crate::op::{Cause, Outcome, RequestRecord};
use crate::record::FaultRecord;
use crate::window::{self, Window};

/// By load: the nanoseconds that its slowest success outside the faults has taken so far.
#[derive(Debug, Default)]
pub(super) struct InFlight(Vec<Option<u64>>);

impl InFlight {
    /// Whether a request of `load` that had `waited` so long when a fault began was failing without it: no success took half as long.
    pub(super) fn was_overdue(&self, load: u16, waited: u64) -> bool {
        let slowest = self.0.get(usize::from(load)).copied().flatten();
        slowest.is_some_and(|slowest| waited / 2 > slowest)
    }

    /// The start of the fault that hit `record`, if that is an open stream, a request that lost its connection, or one that failed
    /// although it was not overdue yet. Takes the records in the order of the history.
    pub(super) fn hit_at(
        &mut self,
        RequestRecord { op, done }: &RequestRecord,
        faults: &[FaultRecord],
    ) -> Option<u64> {
        let end = done.timing.done.or(done.timing.gave_up)?;
        let load = usize::from(op.load);
        self.0.resize(self.0.len().max(load + 1), None);
        let slowest = &mut self.0[load];
        let wait = Window {
            from: op.intended,
            to: end,
        };
        let is_ok = done.outcome == Outcome::Ok;
        if is_ok && Some(wait.length()) > *slowest {
            let mut disturbed = faults.iter().filter_map(FaultRecord::active);
            if disturbed.all(|window| window.intersect(wait).length() == 0) {
                *slowest = Some(wait.length());
            }
        }

        let after_first_second = op.intended.saturating_add(SECOND)..=end;
        let is_stream = done.time_to_first_event().is_some();
        if after_first_second.is_empty() || (is_ok && !is_stream) {
            return None;
        }
        faults.iter().rev().find_map(|fault| {
            let start = window::of_fault(fault).from;
            let fault_window = if is_stream {
                fault.excused()?
            } else {
                fault.active()?
            };
            let was_overdue = self.was_overdue(op.load, start.saturating_sub(op.intended));
            let may_be_hit = is_stream || done.cause == Some(Cause::Reset) || !was_overdue;
            let is_explained = is_ok || end <= fault_window.to || done.cause == Some(Cause::Timeout);
            (after_first_second.contains(&start) && may_be_hit && is_explained).then_some(start)
        })
    }
}
