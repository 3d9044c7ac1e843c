//! Computes for each fault the time to detect it, the time to recover, the longest gap between successful
//! responses, and the longest wait of a request.
//!
//! It also reports their coverage, such as the requests during the fault, without which these times mean nothing. A
//! plug-in's trial has no coverage.

use std::collections::BTreeMap;
use std::time::Duration;

use super::classes::ClassMatch;
use super::{Analysis, gaps};
use crate::coverage::Coverage;
use crate::metric::{Function, Metric, Source, of_faults};
use crate::record::FaultRecord;
use crate::row::End;
use crate::selection::Selection;
use crate::summary::{FaultTimes, Summary};
use crate::time::TrialTime;
use crate::window::{self, Window};
use crate::window_name;

impl Analysis {
    /// The times of every fault, in the order of the fault log.
    pub(super) fn fault_times(&self, selection: &Selection) -> Vec<FaultTimes> {
        if self.faults.is_empty() {
            return Vec::new();
        }

        let spans: Vec<Window> = self.faults.iter().map(window::of_fault).collect();
        let arrivals = self.gap_boundaries(selection, &spans);
        let is_of_plugin = self.classes.contract.is_of_plugin();

        let final_gap = arrivals
            .last()
            .map_or(0, |last| self.rows.last_due.nanos_since(*last));
        let times = |fault: &FaultRecord| {
            let since_effect =
                |later: Option<TrialTime>| Some(later?.nanos_since(fault.effective.as_ref()?.at));
            let recovered = match &selection.load {
                Some(load) => fault.recovered_by_load.get(load).copied(),
                None => fault.recovered.as_ref().map(|effect| effect.at),
            };
            let time_to_recover = since_effect(recovered);
            // Without a recovery under load, the gap that is still open when the load ends is this fault's, and its length is unknown.
            let recovered_under_load = recovered.is_some() && recovered <= self.last_arrival;
            let is_known_longest = |gap: &u64| is_of_plugin || recovered_under_load || *gap >= final_gap;
            FaultTimes {
                name: fault.name.clone(),
                time_to_detect: since_effect(fault.detected.as_ref().map(|effect| effect.at)),
                time_to_recover,
                answer_gap: gaps::longest(&arrivals, window::of_fault(fault), self.rows.last_due)
                    .filter(is_known_longest),
                longest_wait: self.longest_wait(selection, window::of_fault(fault)),
            }
        };
        self.faults.iter().map(times).collect()
    }

    /// See [`FaultTimes::longest_wait`]. It can far exceed the time to recover: a service may answer new requests while those
    /// that the fault caught are still waiting.
    fn longest_wait(&self, selection: &Selection, span: Window) -> Option<u64> {
        let class_matches = self.classes.select(selection);
        let candidates = Window {
            from: span.from - Duration::from_nanos(self.longest_duration),
            to: span.to,
        };
        let (mut longest, mut is_known) = (None, true);
        self.rows.scan(&[candidates], |row| {
            if class_matches[row.class as usize] != ClassMatch::Selected {
                return;
            }
            match row.waited() {
                Some(wait) if row.ended_at() >= span.from => {
                    longest = longest.max(Some(wait));
                }
                None if row.end == End::Unanswered => is_known = false,
                _ => {}
            }
        });
        longest.filter(|_| is_known)
    }

    /// The times between which gaps are measured, ascending: the arrivals of successful responses around `fault_spans`.
    fn gap_boundaries(&self, selection: &Selection, fault_spans: &[Window]) -> Vec<TrialTime> {
        let class_matches = self.classes.select(selection).into_iter();
        let is_selected: Vec<bool> = class_matches.map(|class| class == ClassMatch::Selected).collect();
        let mut arrivals = self.arrivals_around(fault_spans, &is_selected);

        // If no success precedes a fault, its gap begins with the first request.
        if !self.classes.contract.is_of_plugin()
            && let Some(&first_success) = arrivals.first()
            && fault_spans.iter().any(|span| span.from < first_success)
        {
            let mut first_due = first_success;
            let before_success = Window {
                from: TrialTime::START,
                to: first_success,
            };
            self.rows.scan(&[before_success], |row| {
                if is_selected[row.class as usize] {
                    first_due = first_due.min(row.window_time);
                }
            });
            arrivals.insert(0, first_due);
        }
        arrivals
    }

    /// Like [`Analysis::number_of`], but returns a lower bound on a fault's time, such as its time to recover.
    /// It exists even if an outage never ended.
    pub fn lower_bound(
        &self,
        selection: &Selection,
        function: Function,
        metric: Metric,
        fault: &str,
    ) -> Option<f64> {
        let Source::Faults(extract) = metric.source() else {
            return None;
        };
        if function == Function::Count {
            return None;
        }

        let selected = self.classes.select(selection);
        let mut last_success = TrialTime::START;
        self.rows.scan(&[Window::ALWAYS], |row| {
            if selected[row.class as usize] == ClassMatch::Selected {
                last_success = last_success.max(row.arrival().unwrap_or(TrialTime::START));
            }
        });
        let mut lower_bounds = self.fault_times(selection);
        for (times, fault) in lower_bounds.iter_mut().zip(&self.faults) {
            let Some(effect) = &fault.effective else { continue };
            let latest_of_selected_loads = |by_load: &BTreeMap<String, TrialTime>| match &selection.load {
                Some(load) => by_load.get(load).copied(),
                None => by_load.values().max().copied(),
            };

            let proven_until = latest_of_selected_loads(&fault.aftermath.proven_by_load);
            let failing_until = latest_of_selected_loads(&fault.failing_by_load);
            // Without an outage, the time until the next success is only the spacing of the requests, so the bound is 0.
            let unharmed = latest_of_selected_loads(&fault.recovered_by_load).map(|_| TrialTime::START);
            if let Some(until) = proven_until.or(failing_until).or(unharmed) {
                times.time_to_recover = Some(until.nanos_since(effect.at));
            }
            if let Some(until) = failing_until.or(proven_until) {
                // The requests sent after the planned end of the load are not among the rows, and some of them may have succeeded.
                let until = until.min(self.rows.last_due);
                times
                    .answer_gap
                    .get_or_insert(until.nanos_since(last_success.max(effect.at)));
            }
        }
        of_faults(&lower_bounds, extract, function, fault)
    }

    /// The situations that the times of faults and failovers need. Where one is missing, such a time has no value.
    pub(super) fn recovery_coverage(&self, summary: &Summary) -> Vec<Coverage> {
        let faults = || self.faults.iter().filter(|fault| fault.effective.is_some());
        if self.classes.contract.is_of_plugin() || faults().next().is_none() {
            return Vec::new();
        }

        let requests_due = summary
            .window(window_name::DURING)
            .map_or(0, |during| during.counts.offered);
        let outages = faults().filter(|fault| !fault.had_no_outage());
        let outage_count = outages.clone().count() as u64;
        let mut coverage = vec![
            Coverage::required(
                "requests in impact windows",
                requests_due,
                "move the faults to a time with load, or raise the rate",
            ),
            Coverage::optional("faults with an outage", outage_count),
        ];
        if outage_count > 0 {
            coverage.push(Coverage::required(
                "outages that ended",
                outages.filter(|fault| fault.recovered.is_some()).count() as u64,
                "find out why the service is still down",
            ));
        }

        let failovers = summary
            .cluster
            .as_ref()
            .map_or(&[][..], |cluster| &cluster.failovers);
        if !failovers.is_empty() {
            let elected = failovers.iter().filter(|failover| failover.new_leader.is_some());
            let written = failovers
                .iter()
                .filter(|failover| failover.time_to_first_write.is_some());
            coverage.extend([
                Coverage::optional("new leaders", elected.count() as u64),
                Coverage::optional("failovers followed by a write", written.count() as u64),
            ]);
        }
        coverage
    }
}
