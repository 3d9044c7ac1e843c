//! Runs the [overtime](crate::overtime). A load stops once its outage is no longer open.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tally_core::{Context, Silent};
use tally_history::{FaultRecord, LONGEST_PROOF_TIME, TrialTime};
use tally_trial::TrialError;

use crate::lane::Requests;
use crate::overtime::{Overtime, Unused, overdue_from};
use crate::sender::Sender;

/// The minimum time between two checks of which outages are still open, in nanoseconds.
const REVIEW_INTERVAL: u64 = 100_000_000;

/// Continues each load whose outage is still open, until none is or the time is up. `open_loads` returns the indices of
/// those loads, given the time since the recovery deadline.
pub(crate) fn run(
    sender: &Sender<'_>,
    unused: &Unused,
    faults: &[FaultRecord],
    deadline: Option<Duration>,
    open_loads: &(dyn Fn(Duration) -> Vec<u16> + Sync),
    cx: &dyn Context,
) -> Result<(), TrialError> {
    let plan = sender.plan;
    let began = cx.now();
    let overdue_at = overdue_from(plan, faults, deadline, TrialTime(began));
    let until = (overdue_at + LONGEST_PROOF_TIME).0;
    let open_loads_now = || open_loads(TrialTime(cx.now()).since(overdue_at));

    // A request that hangs is recorded only when it times out, and may then reopen an outage that seemed to be over.
    loop {
        let round_start = cx.now();
        let loads: Vec<_> = open_loads_now()
            .into_iter()
            .map(|load| Overtime::new(plan, load, round_start, until, unused))
            .collect();
        if loads.is_empty() || round_start >= until || cx.is_cancelled() {
            return Ok(());
        }

        let next_review = AtomicU64::new(round_start + REVIEW_INTERVAL);
        // The sender polls this as its cancellation check, which is the occasion to stop loads without an open outage.
        let review = || {
            if cx.now() >= next_review.load(Ordering::Relaxed) {
                let open = open_loads_now();
                for overtime in loads.iter().filter(|overtime| !open.contains(&overtime.load)) {
                    overtime.set_decided();
                }
                // A review takes longer as the record grows, so the interval grows to 1% of the overtime so far.
                let now = cx.now();
                let interval = REVIEW_INTERVAL.max((now - began) / 100);
                next_review.store(now + interval, Ordering::Relaxed);
            }
            cx.is_cancelled()
        };
        let runs = loads
            .iter()
            .map(|overtime| Requests::of_overtime(sender.loads, sender.numbers, overtime));
        let reviewing_cx = Silent(|| cx.now(), review);
        let started_requests = AtomicU64::new(0);
        sender.send_runs(runs.collect(), &reviewing_cx, &started_requests)?;

        // If no load was stopped that way, all have used up their time or their data rows, and another round cannot
        // help.
        if !loads.iter().any(Overtime::is_decided) {
            return Ok(());
        }
    }
}
