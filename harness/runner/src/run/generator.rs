//! How well the load generator kept its schedule.
//!
//! The figures come from the reports of its lanes: one for all open loads, and one for each closed load.

use std::collections::BTreeSet;
use std::time::Duration;

use hdrhistogram::Histogram;
use tally_clients::{is_valid, lag_bound, sent_beyond};
use tally_reports::{AgentFacts, GeneratorFacts};
use tally_trial::LaneReport;

/// Whether a closed load used up its planned requests before its time was over. For such a load, `dropped` counts the
/// planned requests that were left over.
pub(super) fn ran_dry(reports: &[LaneReport]) -> bool {
    let mut closed_loads = reports.iter().filter(|lane| !lane.open).map(|lane| &lane.report);
    closed_loads.any(|report| !report.scripted && report.dropped == 0 && report.sent > 0)
}

/// How well the generator kept its schedule.
#[derive(Clone, Debug)]
pub(super) struct Generator {
    pub(super) facts: GeneratorFacts,
    /// Requests that were sent later than the bound allows, or never.
    pub(super) late_requests: u64,
    /// Requests of open loads that were due but never sent.
    pub(super) dropped: u64,
    /// For how long Tally competed with the service for CPUs; zero if that was too brief to matter.
    pub(super) crowded: Duration,
}

impl Generator {
    /// From the reports of all lanes; lags are compared with `latency_p99`. If the trial ended early, unsent requests do
    /// not count against the generator.
    pub(super) fn of(reports: &[LaneReport], latency_p99: u64, ended_early: bool) -> Self {
        Self::with_lag(&merged_lags(reports), reports, latency_p99, ended_early)
    }

    /// The same, with the lags from another source than the reports.
    pub(super) fn with_lag(
        lag: &Histogram<u64>,
        reports: &[LaneReport],
        latency_p99: u64,
        ended_early: bool,
    ) -> Self {
        let lag_at = |quantile: f64| lag.value_at_quantile(quantile);
        // The lanes run at the same time, so their times do not add up.
        let crowded = reports
            .iter()
            .filter(|lane| lane.open && lane.report.is_crowded())
            .map(|lane| lane.report.crowded)
            .max()
            .unwrap_or_default();
        // Latency that may be Tally's own doing must not excuse its lag.
        let latency_p99 = Duration::from_nanos(if crowded.is_zero() { latency_p99 } else { 0 });
        let bound = lag_bound(latency_p99);

        // A closed load has more planned requests than it can send; the unsent ones were not due.
        let dropped: u64 = reports
            .iter()
            .filter(|lane| lane.open && !ended_early)
            .map(|lane| lane.report.dropped)
            .sum();

        let facts = GeneratorFacts {
            lag_p50: lag_at(0.5),
            lag_p99: lag_at(0.99),
            lag_p999: lag_at(0.999),
            lag_max: lag_at(1.0),
            bound: bound.as_nanos() as u64,
            valid: dropped == 0 && is_valid(lag, latency_p99),
            realtime: !reports.is_empty() && reports.iter().all(|lane| lane.report.realtime),
            crowded: !crowded.is_zero(),
            lacked_connections: super::lateness::lacked_connections(
                reports,
                Duration::from_nanos(lag_at(1.0)),
            ),
            relieved: reports.iter().map(|lane| lane.report.relieved).sum(),
            cpu_seconds: reports.iter().map(|lane| lane.report.cpu_seconds).sum(),
            agents: agent_facts(reports),
        };
        Self {
            facts,
            late_requests: sent_beyond(lag, bound) + dropped,
            dropped,
            crowded,
        }
    }

    /// Whether it sent every request, at no less than nine tenths of the rate planned for `load_duration`.
    pub(super) fn kept_up(&self, load_duration: Duration) -> bool {
        self.dropped == 0 && Duration::from_nanos(self.facts.lag_max) <= load_duration / 10
    }
}

/// The lags of every agent, in their order.
fn agent_facts(reports: &[LaneReport]) -> Vec<AgentFacts> {
    let agents: BTreeSet<u32> = reports.iter().filter_map(|lane| lane.agent).collect();
    let facts = |agent: u32| {
        let agent_lanes = || reports.iter().filter(move |lane| lane.agent == Some(agent));
        let lag = merged_lags(agent_lanes());
        AgentFacts {
            agent,
            sent: agent_lanes().map(|lane| lane.report.sent).sum(),
            lag_p50: lag.value_at_quantile(0.5),
            lag_p99: lag.value_at_quantile(0.99),
            lag_p999: lag.value_at_quantile(0.999),
            lag_max: lag.value_at_quantile(1.0),
        }
    };
    agents.into_iter().map(facts).collect()
}

/// The lags of all lanes.
fn merged_lags<'a>(reports: impl IntoIterator<Item = &'a LaneReport>) -> Histogram<u64> {
    let mut all = tally_clients::nanos_histogram();
    for LaneReport { report, .. } in reports {
        // The histograms have equal bounds, so adding cannot fail.
        let _ = all.add(&report.lag);
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lane(open: bool, sent: u64, dropped: u64) -> LaneReport {
        let mut report = tally_clients::Report::default();
        (report.sent, report.dropped) = (sent, dropped);
        LaneReport {
            agent: None,
            open,
            report,
        }
    }

    /// A closed load that was ended by its time limit still has requests left.
    #[test]
    fn a_closed_load_without_requests_differs_from_one_whose_time_is_over() {
        assert!(!ran_dry(&[lane(true, 9, 0), lane(false, 7, 2)]));
        assert!(ran_dry(&[lane(true, 9, 0), lane(false, 7, 2), lane(false, 9, 0)]));
    }

    /// Requests that were not sent because the trial was stopped do not count against the generator.
    #[test]
    fn a_generator_that_was_stopped_is_not_late() {
        let lanes = [lane(true, 9, 5)];
        assert!(!Generator::of(&lanes, 0, false).facts.valid);
        assert!(Generator::of(&lanes, 0, true).facts.valid);
    }
}
