//! Holds each step and endpoint to the default success rate, and each load of a plug-in. One that gets less than 1 % of
//! the requests could otherwise fail all of them.
//!
//! Such a [`Part`] may have few requests, so it misses the rate only if its errors are too many to be chance.

use tally_config::{Experiment, Metric, Plan, When};
use tally_history::{DEFAULT_ERROR_BUDGET, FaultRecord, Part, Window, WindowSummary};
use tally_reports::{ExpectationLine, Reason};

use super::{Disturbance, Evaluator};

/// A trial in which every part keeps the default rate is accused at most once in so many.
const PROOF_ODDS: f64 = 10_000.0;
/// How many parts are named.
const MAX_LINES: usize = 3;

impl Evaluator<'_> {
    /// A line for each part that misses the default or never succeeded, the worst first. A file that allows a load more
    /// errors also leaves open which of its requests have them.
    pub(super) fn judge_parts(&self, experiment: &Experiment, plan: &Plan) -> Vec<ExpectationLine> {
        let when = if plan.faults.is_empty() {
            When::Measure
        } else {
            When::Steady
        };
        let window = self.window(&when, plan);
        if window.counts.answered == window.counts.sent || !self.can_measure(Metric::SuccessRate) {
            return Vec::new();
        }
        let excused = self.analysis.faults().iter().filter_map(FaultRecord::excused);
        let spans = window.spans.iter().flat_map(|span| span.without(excused.clone()));
        let parts = self.analysis.parts(&spans.collect::<Vec<Window>>());
        let limits = experiment.error_limits();

        let mut lines = Vec::new();
        for part in &parts {
            let Some(load) = experiment.loads.get(usize::from(part.load)) else {
                continue;
            };
            let name = match &part.step {
                Some(step) => format!("{}.{step}", load.name),
                None if part.request.is_empty() => load.name.clone(),
                None => format!("{}, {}", load.name, part.request),
            };
            // The only part of a load, or of the trial, has an expectation to itself.
            let is_of_plugin = part.step.is_none() && part.request.is_empty();
            let peers = parts
                .iter()
                .filter(|other| is_of_plugin || other.load == part.load);
            let limit = limits.iter().find(|limit| limit.name == load.name);
            if let Some(limit) = limit.filter(|limit| !limit.is_relaxed() && peers.count() > 1)
                && let Some((held, reason, shown)) = self.judge_part(part, parts.len(), &window)
            {
                lines.push(ExpectationLine {
                    text: format!("{} [load {name}]", limit.condition()),
                    when: when.to_string(),
                    held,
                    shown,
                    reason,
                });
            }
        }
        lines.sort_by_key(|line| line.held.is_none());
        lines.truncate(MAX_LINES);
        lines
    }

    /// The result, its reason and its text, unless `part` passes. It is one of `count` in `window`.
    fn judge_part(
        &self,
        Part { counts, .. }: &Part,
        count: usize,
        window: &WindowSummary,
    ) -> Option<(Option<bool>, Reason, String)> {
        let failed = counts.sent - counts.answered - counts.undecided - counts.outstanding;
        let is_proof = |failed| evidence(failed, counts.sent) >= (PROOF_ODDS * count as f64).ln();
        let seen = format!("{failed} of its {} request(s) failed", counts.sent);
        if !is_proof(failed) {
            let shown = format!("{seen}, too few to tell whether it works");
            return (failed == counts.sent).then_some((None, Reason::NoData, shown));
        }
        // At best, all failures that disturbances can have caused in the window were this part's.
        let max_failures = |disturbance: &Disturbance| disturbance.max_failures(window);
        let explained: u64 = self.disturbances.iter().map(max_failures).sum();
        if !is_proof(failed.saturating_sub(explained.min(counts.timeout + counts.late)))
            && let Some(disturbance) = self
                .disturbances
                .iter()
                .max_by_key(|disturbance| max_failures(disturbance))
        {
            let (reason, excuse) = disturbance.reason();
            return Some((None, reason, format!("cannot tell: {seen}, but {excuse}")));
        }
        let shown = format!(
            "{seen} (default expectation; expect its status with a `check`, or a lower `success_rate`, to allow that)"
        );
        Some((Some(false), Reason::Missed, shown))
    }
}

/// The logarithm of the odds against `failed` errors among `sent` requests at the default rate, by Chernoff's bound.
fn evidence(failed: u64, sent: u64) -> f64 {
    let (failed, sent) = (failed as f64, sent as f64);
    let expected = sent * DEFAULT_ERROR_BUDGET;
    if failed <= expected {
        return 0.0;
    }
    let term = |seen: f64, expected: f64| {
        if seen > 0.0 {
            seen * (seen / expected).ln()
        } else {
            0.0
        }
    };
    term(failed, expected) + term(sent - failed, sent - expected)
}
