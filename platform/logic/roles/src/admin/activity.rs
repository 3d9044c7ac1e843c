//! Tells from the scheduler's load reports whether the platform is idle.

use std::time::Duration;

use tally_model::Instant;

use crate::load::LoadReport;

/// How long no task must have arrived or ended.
const IDLE_AFTER: Duration = Duration::from_secs(5);

/// The counters of the newest report.
#[derive(Debug, Default)]
pub(super) struct Activity {
    /// The arrivals and completions of each layer.
    counters: Option<Vec<(u64, u64)>>,
    changed_at: Instant,
    is_idle: bool,
}

impl Activity {
    pub(super) fn on_report(&mut self, now: Instant, report: &LoadReport) {
        let counters = report
            .layers
            .iter()
            .map(|(_, totals)| (totals.arrivals, totals.completions))
            .collect();
        if self.counters.as_ref() != Some(&counters) {
            self.counters = Some(counters);
            self.changed_at = now;
        }
        self.is_idle = now.since(self.changed_at) >= IDLE_AFTER;
    }

    pub(super) const fn is_idle(&self) -> bool {
        self.is_idle
    }
}
