//! Measures the metrics that expectations name, from the record of a finished or running trial.
//!
//! An expectation applies to a window, such as the time during a fault. This file finds the window and the values, and
//! `decide` turns them into a result. A value is none if the trial gives no evidence for it.

mod decide;
mod disturbance;
mod parts;
mod steps;

pub(super) use disturbance::Disturbance;

use tally_checkers::CheckReport;
use tally_config::{Expectation, Experiment, Function, Metric, MetricRef, Plan, Sample, Unit, When};
use tally_history::{
    Analysis, BadWait, InvalidReason, Summary, TrialTime, TrialValidity, Window, WindowSummary, window_name,
};
use tally_reports::{ExpectationLine, Reason};

use self::decide::Case;

/// Everything known about a trial.
pub(super) struct Evaluator<'a> {
    pub(super) analysis: &'a Analysis,
    pub(super) summary: &'a Summary,
    /// What the checker found; none if nobody asks for it.
    pub(super) check: Option<&'a CheckReport>,
    /// True while the trial is running: metrics that are known only at its end have no data.
    pub(super) is_running: bool,
    pub(super) validity: &'a TrialValidity,
    /// Causes outside the service, such as a busy machine, that may explain a failed expectation.
    pub(super) disturbances: &'a [Disturbance],
}

pub(super) fn measure_window(plan: &Plan) -> Window {
    Window {
        from: TrialTime(plan.measure_start()),
        to: TrialTime(plan.measure_end()),
    }
}

impl Evaluator<'_> {
    /// Every expectation of the experiment. A default does not apply to a load without a request outside the faults, unless
    /// a fault has taken over some that were stalled there.
    pub(super) fn judge(&self, experiment: &Experiment, plan: &Plan) -> Vec<ExpectationLine> {
        let judge = |expectation: &Expectation| {
            let window = self.selected_requests(expectation, plan);
            let has_stalls = || {
                !self
                    .analysis
                    .stalled_waits(&expectation.selection, &window.spans)
                    .is_empty()
            };
            (!expectation.is_default || window.counts.offered > 0 || has_stalls()).then(|| {
                let line = self.judge_in(&window, expectation, plan);
                self.allow_for_steps(line, expectation, experiment, plan)
            })
        };
        let mut lines: Vec<ExpectationLine> = experiment.expectations.iter().filter_map(judge).collect();
        if lines.iter().all(|line| line.held != Some(false)) {
            lines.extend(self.judge_parts(experiment, plan));
        }
        lines
    }

    pub(super) fn judge_one(&self, expectation: &Expectation, plan: &Plan) -> ExpectationLine {
        self.judge_in(&self.selected_requests(expectation, plan), expectation, plan)
    }

    /// Judges an expectation whose requests are in `window`.
    fn judge_in(&self, window: &WindowSummary, expectation: &Expectation, plan: &Plan) -> ExpectationLine {
        Case {
            trial: self,
            expectation,
            plan,
            error_window: window,
            window,
            failed_waits: BadWait::Failed,
        }
        .judge()
    }

    /// The cause outside the service, if any, that can explain all responses that were overdue or too slow for a
    /// check.
    pub(super) fn slow_excuse(&self) -> Option<Reason> {
        let check = self.check?;
        let measured = self.summary.window(window_name::ALWAYS)?;
        let slow_responses = (check.too_slow + check.overdue.count) as f64;
        let sufficient_disturbance = self.disturbances.iter().find(|disturbance| {
            slow_responses > 0.0
                && slow_responses <= disturbance.delayed_share(measured) * check.requests as f64
        });

        // A trial that did not offer the planned load excuses any slowness.
        if !self.can_measure(Metric::Goodput)
            && let Some(invalidity) = self.validity.reasons().last()
        {
            return Some((*invalidity).into());
        }
        let (reason, _) = sufficient_disturbance?.reason();
        Some(reason)
    }

    /// Whether the trial ran well enough for a metric to say something about the planned load.
    fn can_measure(&self, metric: Metric) -> bool {
        let is_harmless_lag = |disturbance: &Disturbance| match disturbance {
            // A generator that fell far behind did not offer the planned rate. Latency includes its lag even then.
            Disturbance::Late { kept_up, .. } => *kept_up || metric == Metric::Latency,
            _ => false,
        };
        self.validity.reasons().iter().all(|reason| match reason {
            InvalidReason::RecordIncomplete => false,
            // These are plain counts, which need only a complete record.
            _ if matches!(metric, Metric::Offered | Metric::DroppedInFlight) => true,
            InvalidReason::GeneratorLate => self.disturbances.iter().any(is_harmless_lag),
            _ => false,
        })
    }

    /// A lower bound in seconds on a fault metric, such as the time to recover. It exists even if the outage never
    /// ended.
    fn proven_lower_bound(&self, metric: &MetricRef, expectation: &Expectation) -> Option<f64> {
        let Sample::One(base_metric) = metric.sample else {
            return None;
        };
        if self.is_running || !self.can_measure(base_metric) {
            return None;
        }
        let fault = fault_name_filter(&expectation.when)?;
        let nanos = self
            .analysis
            .lower_bound(&expectation.selection, metric.function, base_metric, fault);
        Some(nanos? / 1e9)
    }

    /// The number of requests for an expectation over `window`; correctness counters use the whole measure phase.
    fn requests_due(&self, window: &WindowSummary) -> u64 {
        let measured = self.summary.window(window_name::ALWAYS);
        measured
            .map_or(0, |measured| measured.counts.offered)
            .max(window.counts.offered)
    }

    /// The requests that an expectation applies to.
    fn selected_requests(&self, expectation: &Expectation, plan: &Plan) -> WindowSummary {
        let window = self.window(&expectation.when, plan);
        if expectation.selection.is_all() {
            return without_exempt(expectation, window);
        }
        self.selected_in_spans(expectation, window.spans)
    }

    /// The requests that an expectation selects, among those that were due in `spans`.
    fn selected_in_spans(&self, expectation: &Expectation, spans: Vec<Window>) -> WindowSummary {
        // The steps of a group may have names of their own.
        let selection = if expectation.uses_group_duration() {
            &expectation.selection.whole_load()
        } else {
            &expectation.selection
        };
        let window = self
            .analysis
            .window_of(selection, expectation.when.to_string(), spans);
        without_exempt(expectation, window)
    }

    /// All requests that were due in the period `when`.
    fn window(&self, when: &When, plan: &Plan) -> WindowSummary {
        if *when == When::Always {
            return self.analysis.window("whole".into(), vec![Window::ALWAYS]);
        }

        // The summary's window `always` covers only the measure phase, unlike `When::Always`.
        let name = match when {
            When::Measure | When::Always => window_name::ALWAYS.to_owned(),
            other => other.to_string(),
        };
        // If the first fault comes at the start of the measure phase, only the warm-up is before it.
        let first_fault_start = plan.faults.iter().map(|fault| fault.start).min();
        let is_warmup =
            *when == When::Before && first_fault_start.is_some_and(|start| start <= plan.measure_start());
        match self.summary.window(&name) {
            Some(window) if !is_warmup => window.clone(),
            _ => {
                let spans = plan.windows(when);
                let spans = spans
                    .into_iter()
                    .map(|span| Window {
                        from: TrialTime(span.start),
                        to: TrialTime(span.end),
                    })
                    .collect();
                self.analysis.window(name, spans)
            }
        }
    }

    /// A metric in the units of expectations: seconds, bytes, shares, counts.
    fn lookup(&self, metric: &MetricRef, expectation: &Expectation, window: &WindowSummary) -> Option<f64> {
        let function = metric.function;
        let base_metric = match metric.sample {
            Sample::One(base_metric) => base_metric,
            Sample::Ratio(numerator, denominator) => {
                if !self.validity.is_valid() {
                    return None;
                }
                return self
                    .analysis
                    .ratio(function, numerator, denominator, &window.spans);
            }
        };

        // Losses are already known for a service that was read back after a fault.
        let is_proven_loss = base_metric == Metric::Lost
            && self
                .check
                .is_some_and(|check| check.lost.count > 0 && check.has_proven_violation());
        if self.is_running && base_metric.needs_finished_trial() && !is_proven_loss {
            return None;
        }

        if base_metric.is_safety() {
            return self.safety_value(function, base_metric, expectation, window);
        }

        let has_no_requests =
            window.counts.offered == 0 && base_metric.is_request_count() && base_metric != Metric::Offered;
        if has_no_requests || !self.can_measure(base_metric) {
            return None;
        }
        let value = self.analysis.number_of(
            &expectation.selection,
            function,
            base_metric,
            window,
            fault_name_filter(&expectation.when),
        )?;
        Some(match metric.unit() {
            Unit::Time => value / 1e9,
            _ => value,
        })
    }

    /// Whether `metric` is `lost` and zero, while read-backs found items with other content: an emptied item has lost its write.
    fn may_hide_losses(&self, metric: Metric) -> bool {
        let is_hidden =
            |check: &CheckReport| check.reads > 0 && check.lost.count == 0 && check.wrong.count > 0;
        metric == Metric::Lost && self.check.is_some_and(is_hidden)
    }

    /// The count or rate of a kind of violation that the checkers report, such as lost writes.
    fn safety_value(
        &self,
        function: Function,
        base_metric: Metric,
        expectation: &Expectation,
        window: &WindowSummary,
    ) -> Option<f64> {
        let count = self.check?.count(base_metric)?;
        // A count of zero proves nothing if no requests were due, or its checker could not test them.
        let is_untested_zero =
            count == 0 && (self.requests_due(window) == 0 || self.check?.doubt_about(base_metric).is_some());
        // An incomplete record lacks some requests, so their responses would look unexpected.
        let lacks_requests = base_metric.counts_unexpected_responses()
            && self.validity.reasons().contains(&InvalidReason::RecordIncomplete);
        if is_untested_zero || lacks_requests || self.may_hide_losses(base_metric) {
            return None;
        }
        let offered = if expectation.selection.is_all() {
            window.counts.offered
        } else {
            self.requests_due(window)
        };
        share_or_count(function, count, offered)
    }
}

/// For a default expectation, removes from the requests sent the failures that a correct service has too: expired
/// sessions, transactions that lost a conflict, and failed checks under `tolerate`, which have their own limit.
/// Requests that were accepted and are still outstanding are left to the checker, which may need a longer drain.
const fn without_exempt(expectation: &Expectation, mut window: WindowSummary) -> WindowSummary {
    if expectation.is_default {
        let counts = &mut window.counts;
        let exempt = counts.session_expired + counts.aborted + counts.tolerated + counts.outstanding;
        counts.timeout -= counts.outstanding;
        counts.sent = counts.sent.saturating_sub(exempt);
    }
    window
}

/// The name of the fault that `when` refers to. An empty name means all faults, and none means a period without
/// faults.
fn fault_name_filter(when: &When) -> Option<&str> {
    match when {
        When::During(name) | When::After(name) => Some(name.as_deref().unwrap_or_default()),
        When::Measure | When::Always => Some(""),
        When::Before | When::Steady => None,
    }
}

fn share_or_count(function: Function, count: u64, offered: u64) -> Option<f64> {
    match function {
        Function::Rate => (offered > 0).then(|| count as f64 / offered as f64),
        _ => Some(count as f64),
    }
}

#[cfg(test)]
mod tests;
