//! Decides one expectation: it holds or fails only if it does so for every value that its metrics may have.
//!
//! A metric is an interval rather than one number if responses could not be evaluated, or if a disturbance may have
//! changed it. For example, a maximum latency of 120 ms does not fail a limit of 100 ms if a busy machine can have
//! added 50 ms.
//!
//! After a fault, errors before the deadline do not count. In a result, `held` is none if Tally cannot tell.

use std::time::Duration;

use tally_checkers::AVAILABILITY;
use tally_config::{Expectation, Function, Interval, Limit, Metric, MetricRef, Plan, Sample, Unit, When};
use tally_history::{
    BadWait, FaultRecord, Observations, SETTLING_TIME, TrialTime, Validity, Window, WindowSummary,
};
use tally_reports::{ExpectationLine, Reason};

use super::{Disturbance, Evaluator};

/// An expectation with the requests that it applies to.
#[derive(Clone, Copy)]
pub(super) struct Case<'a> {
    pub(super) trial: &'a Evaluator<'a>,
    pub(super) expectation: &'a Expectation,
    pub(super) plan: &'a Plan,
    /// The requests for the metrics that count errors. They may leave out the time that is allowed for recovery.
    pub(super) error_window: &'a WindowSummary,
    /// The requests for all other metrics.
    pub(super) window: &'a WindowSummary,
    /// The waits of a closed load that count against a limit on errors.
    pub(super) failed_waits: BadWait,
}

/// Whether `occurrence` belongs to the fault `name` of the experiment file, as `crash` and `crash#2` do to `crash`.
fn is_occurrence_of(occurrence: &str, name: &str) -> bool {
    occurrence.split('#').next() == Some(name)
}

impl Case<'_> {
    /// Decides the expectation, allowing for faults that had no effect and for the time that the service has to
    /// recover.
    pub(super) fn judge(self) -> ExpectationLine {
        let whole_window_result = self.decide();
        if whole_window_result.held == Some(false) && self.is_about_ineffective_fault() {
            let shown = format!(
                "cannot tell: {}, but the fault had no effect",
                whole_window_result.shown
            );
            return self.unknown(Reason::FaultUnconfirmed, shown);
        }
        if !matches!(self.expectation.when, When::Steady | When::After(_)) {
            return whole_window_result;
        }
        if let Some(line) = self.judge_lasting_outage() {
            return line;
        }
        if whole_window_result.held == Some(true) {
            return whole_window_result;
        }
        self.judge_without_recovery_time(whole_window_result)
    }

    /// Decides again without the time in which the service was still allowed to recover. `whole_window_result` is the result
    /// with that time, and is not a pass. A failure counts only if it remains.
    fn judge_without_recovery_time(self, whole_window_result: ExpectationLine) -> ExpectationLine {
        let faults = self
            .trial
            .analysis
            .faults()
            .iter()
            .filter(|fault| fault.aftermath.deadline.is_some());
        let excused = faults.clone().filter_map(FaultRecord::excused);
        let unexcused_spans: Vec<Window> = self
            .window
            .spans
            .iter()
            .flat_map(|span| span.without(excused.clone()))
            .collect();
        // No fault excuses any part of the window.
        if unexcused_spans == self.window.spans {
            return whole_window_result;
        }
        let Some(last_span) = self.window.spans.last() else {
            return whole_window_result;
        };

        // Once the service has recovered, only its stray errors are still excused.
        let has_recovered = faults.clone().all(|fault| fault.recovered.is_some());
        let decide_within = |spans: Vec<Window>| {
            let errors = &self.trial.selected_in_spans(self.expectation, spans);
            Case {
                error_window: errors,
                window: if has_recovered { self.window } else { errors },
                ..self
            }
            .decide()
        };
        let final_span = Window {
            from: last_span.to - SETTLING_TIME,
            to: last_span.to,
        }
        .intersect(*last_span);
        let is_end_unexcused = Window::any_contains(&unexcused_spans, final_span.from);

        let line = self.after_own_values(
            "without the time allowed for recovery",
            decide_within(unexcused_spans),
        );
        match line.held {
            // A pass also needs evidence that the service was healthy at the end of the window. A default leaves
            // that to the availability checker, which also has the requests after the load.
            Some(true)
                if (self.expectation.is_default
                    && (has_recovered || !self.availability_is(Validity::CannotTell)))
                    || is_end_unexcused
                    || (has_recovered && decide_within(vec![final_span]).held == Some(true)) =>
            {
                line
            }
            Some(false) if whole_window_result.held.is_none() => line,
            // The failure remains, or the whole window was undecided anyway.
            _ if line.held == Some(false) || whole_window_result.held.is_none() => whole_window_result,
            _ => self.unknown(
                Reason::NoRecovery,
                format!(
                    "{}, but this counts requests in the time allowed for recovery",
                    whole_window_result.shown
                ),
            ),
        }
    }

    fn availability_is(self, validity: Validity) -> bool {
        let mut results = self.trial.check.iter().flat_map(|check| &check.checkers);
        results.any(|result| result.checker == AVAILABILITY && result.validity == validity)
    }

    /// Whether the expectation covers the time during faults of which none took effect. It may expect the errors or
    /// the latency that they should have caused. False for a kind of fault that can never be confirmed, since that
    /// may have had its effect.
    fn is_about_ineffective_fault(self) -> bool {
        let When::During(wanted_name) = &self.expectation.when else {
            return false;
        };
        let is_wanted = |name: &str| {
            let wanted_name = wanted_name.as_deref();
            wanted_name.is_none_or(|wanted_name| is_occurrence_of(name, wanted_name))
        };

        let mut planned = self.plan.faults.iter().filter(|fault| is_wanted(&fault.name));
        let recorded = self.trial.analysis.faults().iter();
        let mut recorded = recorded.filter(|fault| is_wanted(&fault.name)).peekable();
        recorded.peek().is_some()
            && recorded.all(|fault| fault.effective.is_none() && fault.problem.is_some())
            && planned.all(|fault| fault.kind.unprovable().is_none())
    }

    /// Decides on the time from a fault's end to the load's end, if requests sent after the load proved that the
    /// outage outlasted its deadline. However short that time is, it then shows the service's lasting state. None if
    /// there is no such outage, or if the expectation holds in that time too.
    fn judge_lasting_outage(self) -> Option<ExpectationLine> {
        let load_end = TrialTime(self.plan.measure_end());
        let unrecovered = self.trial.analysis.faults().iter().filter(|fault| {
            let outage_proven_until = match &self.expectation.selection.load {
                Some(load) => fault.aftermath.proven_by_load.get(load),
                None => fault.aftermath.proven_by_load.values().max(),
            };
            fault.aftermath.deadline.is_some_and(|deadline| {
                deadline >= load_end && outage_proven_until.is_some_and(|until| *until > deadline)
            })
        });
        let fault = unrecovered.clone().rfind(|fault| match &self.expectation.when {
            When::After(Some(name)) => is_occurrence_of(&fault.name, name),
            _ => true,
        })?;

        // An outage may consist of slow successes, and then errors before the deadline are still excused.
        self.trial.check?;
        let is_availability_violated = self.availability_is(Validity::Violated);
        let mut limits = self.expectation.condition.limits();
        let has_affected_limit = limits.any(|limit| match limit {
            Limit::Latency { .. } => true,
            Limit::Errors(_) => is_availability_violated,
            Limit::Recovery(_) => false,
        });
        if !has_affected_limit {
            return None;
        }

        // Overlapping faults share an outage, and the lasting state shows only once all of them have ended.
        let tail = Window {
            from: unrecovered.filter_map(FaultRecord::end).max()?.min(load_end),
            to: load_end,
        };
        let window = &self.trial.selected_in_spans(self.expectation, vec![tail]);
        if window.counts.offered == 0 {
            let shown = format!(
                "the outage after `{}` outlasted the load and its deadline",
                fault.name
            );
            return Some(self.unknown(Reason::NoRecovery, shown));
        }
        let line = Case {
            error_window: window,
            window,
            ..self
        }
        .decide();
        let period = format!(
            "since the end of `{}`, and no better after its deadline",
            fault.name
        );
        (line.held != Some(true)).then(|| self.after_own_values(&period, line))
    }

    /// Puts the values of the expectation's own window before those of `line`, which was decided on another `period`. A
    /// report labels the result with that window, and shows the same window's figures in its tables.
    fn after_own_values(self, period: &str, line: ExpectationLine) -> ExpectationLine {
        let own = self.expectation.evaluate(&|metric| self.measured(metric)).shown;
        ExpectationLine {
            shown: format!("{own}; {period}: {}", line.shown),
            ..line
        }
    }

    /// Decides on the windows as they are. A failure that disturbances can explain becomes unknown.
    fn decide(self) -> ExpectationLine {
        let held = self.holds(&[]);
        if held.unwrap_or(self.error_window.counts.offered == 0)
            && let Some(line) = self.doubt_stalls()
        {
            return line;
        }
        if held.is_none() {
            return self.explain_undecided();
        }

        let all_disturbances = self.trial.disturbances;
        if held == Some(false) && self.holds(all_disturbances) != Some(false) {
            let sufficient_alone = all_disturbances
                .iter()
                .find(|disturbance| self.holds(&[**disturbance]) != Some(false));
            let (reason, excuse) = sufficient_alone.unwrap_or(&all_disturbances[0]).reason();
            return self.unknown(
                reason,
                format!("cannot tell: {}, but {excuse}", self.describe_values(held)),
            );
        }
        ExpectationLine {
            held,
            ..self.unknown(Reason::Missed, self.describe_values(held))
        }
    }

    /// An unknown result, if the expectation holds, or has no data, only because a fault took over requests that had
    /// long been waiting in vain.
    fn doubt_stalls(self) -> Option<ExpectationLine> {
        let spans = &self.error_window.spans;
        let waits = (self.trial.analysis).stalled_waits(&self.expectation.selection, spans);
        let longest = waits.iter().map(|wait| wait.nanos()).max()?;

        let due_within = waits.iter().filter(|wait| Window::any_contains(spans, wait.from));
        let timed_out = due_within.count() as u64;
        let mut worst = self.error_window.clone();
        worst.counts.offered += timed_out;
        worst.counts.sent += timed_out;
        worst.counts.timeout += timed_out;
        let had_they_failed = Case {
            error_window: &worst,
            failed_waits: BadWait::FailedOrStalled,
            ..self
        };
        (had_they_failed.holds(&[]) != Some(true)).then(|| {
            let shown = format!(
                "cannot tell: {} request(s) had waited for up to {} when a fault began, and may have failed without it",
                waits.len(),
                Unit::Time.format_value(longest as f64 / 1e9)
            );
            self.unknown(Reason::Stalled, shown)
        })
    }

    /// Whether it holds for all values that the service can have had without `disturbances`.
    fn holds(self, disturbances: &[Disturbance]) -> Option<bool> {
        if self.overlong_wait(disturbances).is_some() {
            return Some(false);
        }
        self.expectation
            .condition
            .decide(&|metric| self.interval(metric, disturbances))
    }

    fn window_of(&self, metric: &MetricRef) -> &WindowSummary {
        use Metric::{ErrorRate, Failed, Refused, Responses, SuccessRate, Timeout};
        match metric.sample {
            Sample::One(SuccessRate | ErrorRate | Failed | Refused | Timeout | Responses) => {
                self.error_window
            }
            _ => self.window,
        }
    }

    fn measured(self, metric: &MetricRef) -> Option<f64> {
        self.trial
            .lookup(metric, self.expectation, self.window_of(metric))
    }

    /// For a metric that Tally observes from time to time: those observations, and the values that they leave possible.
    fn observed(self, metric: &MetricRef) -> Option<(Observations, Interval)> {
        let Sample::One(base_metric) = metric.sample else {
            return None;
        };
        let trial = self.trial;
        if (trial.is_running && base_metric.needs_finished_trial()) || !trial.can_measure(base_metric) {
            return None;
        }
        let (selection, spans) = (&self.expectation.selection, &self.window.spans);
        let observed = trial
            .analysis
            .observed(selection, metric.function, base_metric, spans)?;
        let scale = if metric.unit() == Unit::Time { 1e9 } else { 1.0 };
        let (low, high) = (observed.bounds.low / scale, observed.bounds.high / scale);
        Some((observed, Interval { low, high }))
    }

    /// The range of values that `metric` may have had without `disturbances`; none if there is no data.
    fn interval(self, metric: &MetricRef, disturbances: &[Disturbance]) -> Option<Interval> {
        let mut interval = match (
            self.observed(metric),
            self.trial.proven_lower_bound(metric, self.expectation),
            self.measured(metric),
        ) {
            (Some((_, possible)), ..) => possible,
            (None, Some(lower_bound), value) => {
                Interval::exactly(lower_bound).including(value.unwrap_or(f64::INFINITY))
            }
            (None, None, value) => Interval::exactly(value?),
        };

        // A response that Tally could not evaluate may have been a success or a failure.
        let window = self.window_of(metric);
        let undecided = window.counts.undecided;
        let mut worst = window.clone();
        worst.counts.failed += undecided;
        let mut best = window.clone();
        best.counts.answered += undecided;
        best.counts.accepted += undecided;
        best.counts.completed = best.counts.completed.map(|completed| completed + undecided);

        for disturbance in disturbances {
            disturbance.excuse_failures(&mut best);
            interval = disturbance.widen(interval, metric, &best, &|other| self.measured(other));
        }
        let extremes = [best, worst]
            .into_iter()
            .filter(|other| other.counts != window.counts);
        let values = extremes.filter_map(|other| self.trial.lookup(metric, self.expectation, &other));
        Some(values.fold(interval, Interval::including))
    }

    /// The users of a closed load send nothing while they wait, so a stall hardly shows in a share of requests. This
    /// applies each limit to the share of their time instead, and returns the first limit that is missed, with that
    /// share.
    fn overlong_wait(self, disturbances: &[Disturbance]) -> Option<(Limit, f64)> {
        let selection = &self.expectation.selection;
        if self.trial.is_running || selection.status.is_some() || !self.trial.can_measure(Metric::SuccessRate)
        {
            return None;
        }

        if self.expectation.is_default && self.error_window.counts.outstanding > 0 {
            return None;
        }

        self.expectation.condition.limits().find_map(|limit| {
            let share = self.excessive_waiting_share(limit, disturbances)?;
            Some((limit, share))
        })
    }

    /// The share of their time that users waited, if it exceeds what `limit` allows and `disturbances` cannot explain it.
    fn excessive_waiting_share(self, limit: Limit, disturbances: &[Disturbance]) -> Option<f64> {
        let (window, bad, allowed_share) = match limit {
            Limit::Errors(share) => (self.error_window, self.failed_waits, share),
            Limit::Latency { nanos, beyond } => (
                self.window,
                BadWait::SlowerThan(Duration::from_nanos(nanos)),
                beyond,
            ),
            Limit::Recovery(_) => return None,
        };
        let share = self.waiting_share(window, bad);

        // Disturbances explain a wait only if they can have hit so many requests, for so long.
        let disturbed_share: f64 = disturbances
            .iter()
            .map(|disturbance| disturbance.delayed_share(window))
            .sum();
        let is_too_widespread = share - disturbed_share > allowed_share;
        let is_too_long = || match bad {
            BadWait::SlowerThan(latency_limit) => {
                let is_of_requests = true;
                let delay: f64 = disturbances
                    .iter()
                    .map(|disturbance| disturbance.max_delay_seconds(Function::Max, is_of_requests))
                    .sum();
                let relaxed_limit = latency_limit.saturating_add(Duration::from_nanos((delay * 1e9) as u64));
                self.waiting_share(window, BadWait::SlowerThan(relaxed_limit)) > allowed_share
            }
            BadWait::Failed | BadWait::FailedOrStalled => !disturbances
                .iter()
                .any(|disturbance| disturbance.may_cause_timeouts()),
        };
        let is_excessive = share > allowed_share && (is_too_widespread || is_too_long());
        is_excessive.then_some(share)
    }

    /// The share of `window` in which users waited for `bad` requests. It is summed over the closed loads.
    fn waiting_share(self, window: &WindowSummary, bad: BadWait) -> f64 {
        let shares = self.plan.closed.iter().map(|load| {
            self.trial.analysis.waiting_share(
                &self.expectation.selection,
                &window.spans,
                load.load as u16,
                load.users,
                bad,
            )
        });
        shares.sum()
    }

    /// Says why the metrics decide nothing.
    fn explain_undecided(self) -> ExpectationLine {
        let trial = self.trial;
        let metrics = self.expectation.metrics();
        let mut base_metrics = metrics.iter().flat_map(|metric| metric.metrics());
        let lacks_exact_value = |wanted: [Metric; 2]| {
            let mut named = metrics
                .iter()
                .filter(|metric| wanted.map(Sample::One).contains(&metric.sample));
            named.any(|metric| {
                self.interval(metric, &[])
                    .is_none_or(|known| known.low < known.high)
            })
        };

        let (reason, shown) = if !trial.is_running
            && trial.requests_due(self.window) == 0
            && trial.validity.is_valid()
        {
            (Reason::NoData, "no request was due".to_owned())
        } else if let Some(doubt) = base_metrics
            .clone()
            .find_map(|metric| trial.check?.doubt_about(metric))
        {
            let reason = if doubt.is_untested {
                Reason::Untested
            } else {
                Reason::Unchecked
            };
            (reason, "cannot tell: not tested, see the warnings".to_owned())
        } else if base_metrics.clone().any(|metric| trial.may_hide_losses(metric)) {
            let shown =
                "cannot tell: writes came back with other content, which counts as `wrong` and may be a loss";
            (Reason::Unchecked, shown.to_owned())
        } else if let Some(invalid) = trial.validity.reasons().last()
            && base_metrics.any(|metric| !trial.can_measure(metric))
        {
            ((*invalid).into(), format!("cannot tell: {}", invalid.reason()))
        } else if self.window.counts.undecided > 0 {
            let undecided = self.window.counts.undecided;
            (
                Reason::Unchecked,
                format!("cannot tell: {undecided} response(s) could not be evaluated"),
            )
        } else if lacks_exact_value([Metric::TimeToNewLeader, Metric::TimeToFirstWrite]) {
            (Reason::NoFailover, self.describe_values(None))
        } else if lacks_exact_value([Metric::TimeToRecover, Metric::AnswerGap]) {
            (Reason::NoRecovery, self.describe_values(None))
        } else if metrics.iter().all(|metric| self.interval(metric, &[]).is_some())
            && let Some(observations) = self.describe_observations()
        {
            (Reason::Imprecise, observations)
        } else {
            (Reason::NoData, self.describe_values(None))
        };
        self.unknown(reason, shown)
    }

    fn unknown(self, reason: Reason, shown: String) -> ExpectationLine {
        ExpectationLine {
            text: self.expectation.text(),
            when: self.expectation.when.to_string(),
            held: None,
            shown,
            reason,
        }
    }

    /// Says what the observations of a metric leave open, if the expectation has such a metric.
    fn describe_observations(self) -> Option<String> {
        self.expectation.metrics().into_iter().find_map(|metric| {
            let (Observations { count, missing, .. }, Interval { low, high }) = self.observed(metric)?;
            if metric.sample != Sample::One(Metric::TimeToVisible) {
                let all = count as u64 + missing;
                return (missing > 0)
                    .then(|| format!("{missing} of {all} scrapes gave no value, with no fault to excuse it"));
            }
            let show = |seconds| Unit::Time.format_value(seconds);
            Some(if high.is_finite() {
                format!(
                    "between {} and {}, from {count} sampled writes",
                    show(low),
                    show(high)
                )
            } else {
                let needed = tally_history::samples_for_upper_bound(metric.function.share()?);
                format!(
                    "at least {}, from {count} sampled writes; an upper bound needs more than {needed} that are found",
                    show(low)
                )
            })
        })
    }

    /// The measured values, with what a reader needs to know about them.
    fn describe_values(self, held: Option<bool>) -> String {
        let expectation = self.expectation;
        if let Some(observations) = self.describe_observations() {
            // A failure rests on the lower bound.
            let value = |metric: &MetricRef| {
                let low = self
                    .interval(metric, &[])
                    .map(|known| known.low)
                    .filter(|low| low.is_finite());
                let rests_on_low = held == Some(false) && metric.unit() == Unit::Time;
                self.measured(metric).filter(|_| !rests_on_low).or(low)
            };
            return format!("{} ({observations})", expectation.evaluate(&value).shown);
        }
        let measured = expectation.evaluate(&|metric| self.measured(metric));
        let shown = measured.shown;

        // The plain values suggest another result than the one reached, so say what decided.
        if measured.held != held {
            if let Some((limit, share)) = self.overlong_wait(&[]) {
                let requests = if matches!(limit, Limit::Errors(_)) {
                    "requests that failed"
                } else {
                    "slower responses"
                };
                return format!(
                    "{shown} by count, but users spent {} of the time waiting for {requests}",
                    Unit::Share.format_value(share)
                );
            }
            let lower_bounds = expectation
                .evaluate(&|metric| Some(self.interval(metric, &[])?.low))
                .shown;
            return match held {
                Some(_) => format!("{lower_bounds} (and the outage had not ended by then)"),
                None => format!(
                    "cannot tell: no request shows when the service recovered. At the earliest, {lower_bounds}; at the latest, {shown}"
                ),
            };
        }

        let counts = &self.window.counts;
        let metrics = expectation.metrics();
        let has_latency = metrics
            .iter()
            .any(|metric| metric.sample == Sample::One(Metric::Latency));
        let selects_among_several_loads = self.plan.loads.len() > 1 && !expectation.selection.is_all();
        if held == Some(true) && counts.timeout > 0 && has_latency {
            format!("{shown} (without {} unanswered)", counts.timeout)
        } else if expectation.is_default && counts.tolerated > 0 {
            format!(
                "{shown} (default expectation, without {} failed checks under `tolerate`)",
                counts.tolerated
            )
        } else if expectation.is_default && counts.session_expired > 0 {
            format!(
                "{shown} (default expectation, without {} expired sessions; see `relogin`)",
                counts.session_expired
            )
        } else if expectation.is_default && counts.aborted > 0 {
            format!(
                "{shown} (default expectation, without {} aborted transactions)",
                counts.aborted
            )
        } else if expectation.is_default && held == Some(false) {
            format!(
                "{shown} (default expectation; expect a `success_rate` of this load to allow more errors)"
            )
        } else if expectation.is_default {
            format!("{shown} (default expectation)")
        } else if selects_among_several_loads && metrics.iter().any(|metric| metric.is_safety()) {
            format!("{shown} (violations of all loads)")
        } else {
            shown
        }
    }
}
