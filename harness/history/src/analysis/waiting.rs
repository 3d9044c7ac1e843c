//! Computes the share of their time that the users of a closed load lost to bad requests.
//!
//! These users send nothing while they wait. If a service hangs for half of a trial, it may fail only one request per
//! user, so the share of failed requests would hide the outage.
//!
//! The caller says which requests count. Those without a response after `SETTLING_TIME` or more are also counted apart.

use std::collections::BTreeMap;
use std::time::Duration;

use tally_base::nanos;

use super::classes::ClassMatch;
use super::{Analysis, LAST_SECOND, SECOND};
use crate::health::SETTLING_TIME;
use crate::record::FaultRecord;
use crate::row::{End, Row};
use crate::selection::Selection;
use crate::window::{Window, merged};

/// The requests whose wait is lost time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BadWait {
    /// Those that failed.
    Failed,
    /// Also those that were stalled until a fault caught them, which may have failed without it.
    FailedOrStalled,
    /// Those that took longer than this.
    SlowerThan(Duration),
}

/// The requests of one load that were pending at one node in one second.
#[derive(Clone, Copy, Debug, Default)]
struct Pending {
    requests: u64,
    bad_requests: u64,
    /// The nanoseconds of this second that users spent on the bad ones.
    wasted_nanos: u64,
    /// The part of `wasted_nanos` that was spent on requests that hung.
    hung_nanos: u64,
}

impl Pending {
    /// The nanoseconds of the users' time that count as lost. If hung requests took more than half of the users' time,
    /// all wasted time counts. Otherwise it is weighted by the share of bad requests.
    fn lost_nanos(&self, users: u32) -> f64 {
        if 2 * self.hung_nanos > u64::from(users) * nanos(SECOND) {
            return self.wasted_nanos as f64;
        }
        self.wasted_nanos as f64 * self.bad_requests as f64 / self.requests as f64
    }
}

impl Analysis {
    /// The share of `spans` in which the `users` of `load` waited for `bad` requests. The result is weighted by this load's share of the
    /// selected requests.
    pub fn waiting_share(
        &self,
        selection: &Selection,
        spans: &[Window],
        load: u16,
        users: u32,
        bad: BadWait,
    ) -> f64 {
        let spans = merged(spans.iter().map(|span| span.intersect(self.load_window())));
        let class_matches = self.classes.select(selection);
        let selected_endpoint = |row: &Row| {
            let class = &self.classes.all[row.class as usize];
            (class.load == load && class_matches[row.class as usize] == ClassMatch::Selected)
                .then_some((class.step, class.request))
        };
        let is_bad = |row: &Row| self.is_bad_request(row, bad);

        let mut has_bad_request = false;
        self.rows
            .scan(&[Window::ALWAYS], |row| has_bad_request |= is_bad(row));
        if !has_bad_request {
            // The passes below cost several times as much.
            return 0.0;
        }

        // The waits for an endpoint whose requests are mostly bad do not count as lost time, because the share of bad
        // requests already shows them.
        let mut good_minus_bad = BTreeMap::<_, i64>::new();
        let (mut requests_of_load, mut requests_of_all_loads) = (0_u64, 0_u64);
        self.rows.scan(&spans, |row| {
            requests_of_all_loads += u64::from(class_matches[row.class as usize] != ClassMatch::Excluded);
            if let Some(endpoint) = selected_endpoint(row) {
                requests_of_load += 1;
                *good_minus_bad.entry(endpoint).or_default() += if is_bad(row) { -1 } else { 1 };
            }
        });

        let faults: Vec<Window> = self.faults.iter().filter_map(FaultRecord::active).collect();

        // The successes of one node say nothing about the users who wait for another.
        let mut pending_by_node = BTreeMap::<Option<u16>, BTreeMap<u64, Pending>>::new();
        self.rows.scan(&[Window::ALWAYS], |row| {
            let Some(endpoint) = selected_endpoint(row) else {
                return;
            };
            // The wait of a request that a fault caught begins with that fault.
            let wait = Window {
                from: row.window_time,
                to: row.ended_at(),
            };
            let Some(span) = spans.get(spans.partition_point(|span| span.to <= wait.from)) else {
                return;
            };

            let is_mostly_good = || good_minus_bad.get(&endpoint).is_none_or(|balance| *balance > 0);
            let counts_as_bad = is_bad(row) && is_mostly_good();
            let has_hung = counts_as_bad && row.duration().is_none() && is_long(wait);
            // A request that was due before the span counts in it only if it hung after a fault.
            if span.contains(wait.from) || (has_hung && follows_fault(wait, &faults)) {
                let seconds = pending_by_node
                    .entry(self.classes.all[row.class as usize].node)
                    .or_default();
                add_wait(seconds, wait.intersect(*span), counts_as_bad, has_hung);
            }
        });

        if bad == BadWait::FailedOrStalled {
            for stall in self.stalls_in(selection, &spans) {
                requests_of_all_loads += 1;
                let class = &self.classes.all[stall.class as usize];
                if class.load == load {
                    requests_of_load += 1;
                    let seconds = pending_by_node.entry(class.node).or_default();
                    let parts = spans.iter().map(|span| span.intersect(stall.wait));
                    for part in parts.filter(|part| !part.is_empty()) {
                        add_wait(seconds, part, true, is_long(stall.wait));
                    }
                }
            }
        }

        let users_per_node = users.div_ceil(pending_by_node.len().max(1) as u32);
        let seconds = pending_by_node.values().flat_map(BTreeMap::values);
        let lost_nanos: f64 = seconds.map(|second| second.lost_nanos(users_per_node)).sum();
        let length: u64 = spans.iter().map(|span| span.nanos()).sum();
        let share_of_load = requests_of_load as f64 / requests_of_all_loads.max(1) as f64;
        let total_user_nanos = length.max(1) as f64 * f64::from(users.max(1));
        (lost_nanos / total_user_nanos).min(1.0) * share_of_load
    }

    pub(super) fn is_bad_request(&self, row: &Row, bad: BadWait) -> bool {
        match bad {
            // Until it is sent, a request may be waiting for Tally.
            BadWait::SlowerThan(limit) => {
                row.latency() > Some(nanos(limit).saturating_add(row.lag().unwrap_or(0)))
            }
            _ if self.classes.is_exempt(&self.classes.all[row.class as usize]) => false,
            _ => matches!(
                row.end,
                End::Refused | End::Failed | End::Unanswered | End::Stopped
            ),
        }
    }
}

/// Whether `wait` is long enough to be a hang.
fn is_long(wait: Window) -> bool {
    wait.length() >= SETTLING_TIME
}

/// Whether `wait` began after one of `faults` had ended, and overlaps none of them.
fn follows_fault(wait: Window, faults: &[Window]) -> bool {
    faults.iter().any(|fault| fault.to <= wait.from)
        && faults.iter().all(|fault| fault.intersect(wait).is_empty())
}

/// Counts one request in every second that its `wait` overlaps.
fn add_wait(seconds: &mut BTreeMap<u64, Pending>, wait: Window, is_bad: bool, has_hung: bool) {
    for second in wait.from.second()..=wait.to.second().min(LAST_SECOND) {
        let length = wait.intersect(Window::of_second(second)).nanos();
        let pending = seconds.entry(second).or_default();
        pending.requests += 1;
        pending.bad_requests += u64::from(is_bad);
        pending.wasted_nanos += if is_bad { length } else { 0 };
        pending.hung_nanos += if has_hung { length } else { 0 };
    }
}
