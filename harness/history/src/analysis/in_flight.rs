//! Finds the long requests that a fault caught in flight.
//!
//! An impact window reaches back at most one second, so an older request is counted at the start of the fault instead of its due time.
//! Extending the window would also excuse all other requests of that time.
//!
//! If such a request had already waited twice as long as is ordinary for its endpoint, nothing shows whether it would
//! have succeeded without the fault, so it can neither fail a service nor be left out of a pass. But if it also outlasts the time
//! that the faults excuse, it has failed by itself, and counts at its due time.

use std::collections::BTreeMap;
use std::time::Duration;

use super::classes::ClassMatch;
use super::{Analysis, BadWait, SECOND};
use crate::op::{Cause, Outcome, RequestRecord};
use crate::record::FaultRecord;
use crate::row::Row;
use crate::selection::Selection;
use crate::summary::histogram;
use crate::time::TrialTime;
use crate::window::{self, Window};

/// The share of an endpoint's successes that show its ordinary wait. It leaves out the few slow ones of a cold start.
const ORDINARY_SHARE: f64 = 0.99;

/// A load, a step and a request line.
type Endpoint = (u16, Option<u16>, u16);

/// A request that was stalled when a fault caught it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Stall {
    pub(super) class: u32,
    /// From its due time until the first fault that it met.
    pub(super) wait: Window,
    /// The time that decides its windows.
    counted_at: TrialTime,
}

/// The start of the fault that hit `record`, if that is an open stream or a request that failed.
pub(super) fn hit_at(
    RequestRecord { op, done }: &RequestRecord,
    faults: &[FaultRecord],
) -> Option<TrialTime> {
    let end = done.timing.done.or(done.timing.gave_up)?;
    let after_first_second = op.intended + SECOND..=end;
    if after_first_second.is_empty() {
        return None;
    }
    let (is_ok, is_stream) = (done.outcome == Outcome::Ok, done.time_to_first_event().is_some());
    if is_ok && !is_stream {
        return None;
    }
    if done.cause == Some(Cause::Timeout) && !is_stream {
        // No later fault takes over the victims of an earlier one.
        return first_met(op.intended, faults).filter(|start| after_first_second.contains(start));
    }
    faults.iter().rev().find_map(|fault| {
        let start = window::of_fault(fault).from;
        let fault_window = if is_stream {
            fault.excused()?
        } else {
            fault.active()?
        };
        let is_explained = is_ok || end <= fault_window.to || done.cause == Some(Cause::Timeout);
        (after_first_second.contains(&start) && is_explained).then_some(start)
    })
}

/// When a request that was `due` then would meet its first fault, or the outage after one.
fn first_met(due: TrialTime, faults: &[FaultRecord]) -> Option<TrialTime> {
    let injected = faults.iter().filter(|fault| fault.effective.is_some());
    let not_over = injected.map(window::of_fault).filter(|impact| impact.to > due);
    not_over.map(|impact| impact.from.max(due)).min()
}

impl Analysis {
    /// Indexes the `caught` requests, after all others have shown what is ordinary.
    pub(super) fn add_caught(&mut self, caught: &[Row]) {
        if caught.is_empty() {
            return;
        }
        self.rows.close_chunk();
        let ordinary = self.ordinary_waits(caught.iter().map(|row| self.endpoint(row)));
        self.rows.reopen_chunk();

        for row in caught {
            let wait = self.undisturbed_wait(row);
            let is_overdue = match ordinary.get(&self.endpoint(row)) {
                Some(ordinary) => wait.length() / 2 > *ordinary,
                // A stream or a download may outlast every quiet period, but it begins.
                None => row
                    .first_byte()
                    .is_none_or(|first_byte| first_byte >= wait.nanos()),
            };
            let is_stalled =
                is_overdue && wait.length() >= SECOND && self.is_bad_request(row, BadWait::Failed);
            let mut excuses = self.faults.iter().filter_map(FaultRecord::excused);
            if is_stalled && !excuses.any(|excused| excused.contains(row.ended_at())) {
                self.rows.push(row.move_to(row.due()));
                continue;
            }
            self.rows.push(*row);
            self.stalls.extend(is_stalled.then_some(Stall {
                class: row.class,
                wait,
                counted_at: row.window_time,
            }));
        }
    }

    fn endpoint(&self, row: &Row) -> Endpoint {
        let class = &self.classes.all[row.class as usize];
        (class.load, class.step, class.request)
    }

    /// From when a request was due until it ended or met a fault.
    fn undisturbed_wait(&self, row: &Row) -> Window {
        let met = first_met(row.due(), &self.faults).unwrap_or(TrialTime::NEVER);
        Window {
            from: row.due(),
            to: met.min(row.ended_at()),
        }
    }

    /// The time within which the `endpoints` succeed outside the faults, for those that ever do.
    fn ordinary_waits(&self, endpoints: impl Iterator<Item = Endpoint>) -> BTreeMap<Endpoint, Duration> {
        let mut latencies = BTreeMap::new();
        for endpoint in endpoints {
            latencies.entry(endpoint).or_insert_with(histogram);
        }
        self.rows.scan(&[Window::ALWAYS], |row| {
            if let Some((latency, of_endpoint)) = row.latency().zip(latencies.get_mut(&self.endpoint(row)))
                && self.undisturbed_wait(row).nanos() == latency
            {
                of_endpoint.saturating_record(latency);
            }
        });
        (latencies.into_iter())
            .filter(|(_, latencies)| !latencies.is_empty())
            .map(|(endpoint, latencies)| {
                (
                    endpoint,
                    Duration::from_nanos(latencies.value_at_quantile(ORDINARY_SHARE)),
                )
            })
            .collect()
    }

    /// The selected requests that were stalled within `spans`, but count outside them.
    pub(super) fn stalls_in(&self, selection: &Selection, spans: &[Window]) -> Vec<Stall> {
        let class_matches = self.classes.select(selection);
        let stalls = self.stalls.iter().filter(|stall| {
            class_matches[stall.class as usize] == ClassMatch::Selected
                && !Window::any_contains(spans, stall.counted_at)
                && spans.iter().any(|span| !span.intersect(stall.wait).is_empty())
        });
        stalls.copied().collect()
    }

    /// The waits of the selected requests that were stalled within `spans` until a fault caught them, and so count outside `spans`.
    pub fn stalled_waits(&self, selection: &Selection, spans: &[Window]) -> Vec<Window> {
        let stalls = self.stalls_in(selection, spans);
        stalls.iter().map(|stall| stall.wait).collect()
    }
}
