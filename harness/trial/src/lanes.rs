//! Runs the lanes of a trial side by side, and ends them.

use std::time::Duration;

use tally_agents::LaneReport;
use tally_clients::{Control, LoadError, Loop, Report};
use tally_core::Context;

use crate::error::TrialError;

const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// What a lane sends, and how it is stopped.
#[derive(Debug)]
pub struct Lane<S> {
    /// The requests to send.
    pub source: S,
    /// Whether requests follow a schedule (open) or wait for earlier responses (closed).
    pub mode: Loop,
    /// Stops the lane from another thread.
    pub control: Control,
}

impl<S> Lane<S> {
    /// Whether its requests have fixed due times.
    pub fn is_open(&self) -> bool {
        self.mode == Loop::Open
    }
}

/// Calls `run` for all lanes at once, and returns when the last has ended. Closed lanes get `end_closed` from `measure_end` on, and
/// all are stopped if `cx` is cancelled.
///
/// # Errors
/// That of the first lane that failed.
pub fn run_lanes<S: Sync>(
    lanes: &[Lane<S>],
    measure_end: u64,
    end_closed: fn(&Control),
    cx: &dyn Context,
    run: &(dyn Fn(&Lane<S>) -> Result<Report, LoadError> + Sync),
) -> Result<Vec<LaneReport>, TrialError> {
    let results: Vec<_> = std::thread::scope(|scope| {
        let threads: Vec<_> = lanes.iter().map(|lane| scope.spawn(move || run(lane))).collect();
        while threads.iter().any(|thread| !thread.is_finished()) {
            let is_cancelled = cx.is_cancelled();
            let is_measure_over = cx.now() >= measure_end;
            for lane in lanes {
                if is_cancelled {
                    lane.control.stop();
                } else if is_measure_over && !lane.is_open() {
                    end_closed(&lane.control);
                }
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        threads.into_iter().map(|thread| thread.join()).collect()
    });

    let reports = lanes.iter().zip(results).map(|(lane, result)| {
        let outcome = result.map_err(|_| TrialError::Panicked("a sending thread"))?;
        Ok(LaneReport {
            agent: None,
            open: lane.is_open(),
            report: outcome?,
        })
    });
    reports.collect()
}
