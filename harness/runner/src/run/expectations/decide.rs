//! Decides one expectation: it holds or fails only if it does so for every value that its metrics may have.
//!
//! A metric is an interval rather than one number if responses could not be evaluated, or if a disturbance may have
//! changed it. For example, a maximum latency of 120 ms does not fail a limit of 100 ms if a busy machine can have
//! added 50 ms.

use tally_checkers::AVAILABILITY;
use tally_config::{Expectation, Function, Interval, Limit, Metric, MetricRef, Plan, Sample, Unit, When};
use tally_history::{FaultRecord, SETTLING, Validity, Window, WindowSummary};
use tally_reports::{ExpectationLine, Reason};

use super::{Disturbance, Evaluator};

/// An expectation with the requests that it applies to.
#[derive(Clone, Copy)]
pub(super) struct Case<'a> {
    pub(super) trial: &'a Evaluator<'a>,
    pub(super) expectation: &'a Expectation,
    pub(super) plan: &'a Plan,
    /// The requests for the metrics that count errors. They may leave out the time that is allowed for recovery.
    pub(super) errors: &'a WindowSummary,
    /// The requests for all other metrics.
    pub(super) window: &'a WindowSummary,
}

impl Case<'_> {
    /// A miss outside the faults counts only if it remains without the time in which the service could still recover.
    pub(super) fn judge(self) -> ExpectationLine {
        let whole_window = self.decide();
        if whole_window.held == Some(false) && self.is_about_ineffective_fault() {
            let shown = format!("cannot tell: {}, but the fault had no effect", whole_window.shown);
            return self.unknown(Reason::FaultUnconfirmed, shown);
        }
        if !matches!(self.expectation.when, When::Steady | When::After(_)) {
            return whole_window;
        }
        if let Some(line) = self.judge_lasting_outage() {
            return line;
        }
        if whole_window.held == Some(true) {
            return whole_window;
        }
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
            return whole_window;
        }
        let Some(last) = self.window.spans.last() else {
            return whole_window;
        };

        // Once the service has recovered, only its stray errors are still excused.
        let has_recovered = faults.clone().all(|fault| fault.recovered.is_some());
        let decide_within = |spans: Vec<Window>| {
            let errors = &self.trial.narrowed(self.expectation, spans);
            Case {
                errors,
                window: if has_recovered { self.window } else { errors },
                ..self
            }
            .decide()
        };
        let final_span = Window {
            from: last.to.saturating_sub(SETTLING),
            to: last.to,
        }
        .intersect(*last);
        let is_end_unexcused = Window::any_contains(&unexcused_spans, final_span.from);

        let mut line = decide_within(unexcused_spans);
        match line.held {
            // A pass also needs evidence that the service was healthy at the end of the window.
            Some(true)
                if is_end_unexcused
                    || (has_recovered && decide_within(vec![final_span]).held == Some(true)) =>
            {
                line.shown += " (without the time allowed for recovery)";
                line
            }
            Some(false) if whole_window.held.is_none() => line,
            _ if line.held == Some(false) || whole_window.held.is_none() => whole_window,
            _ => self.unknown(
                Reason::NoRecovery,
                format!(
                    "{}, but the load ended before the deadline for recovery",
                    whole_window.shown
                ),
            ),
        }
    }

    /// Whether it describes the time during faults of which none took effect. It may well ask for the errors or the latency
    /// that they should have caused. A fault that cannot be proved may have had its effect all the same.
    fn is_about_ineffective_fault(self) -> bool {
        let When::During(meant) = &self.expectation.when else {
            return false;
        };
        let is_meant = |name: &str| {
            let meant = meant.as_deref();
            meant.is_none_or(|meant| meant == name || name.split('#').next() == Some(meant))
        };

        let mut planned = self.plan.faults.iter().filter(|fault| is_meant(&fault.name));
        let recorded = self.trial.analysis.faults().iter();
        let mut recorded = recorded.filter(|fault| is_meant(&fault.name)).peekable();
        recorded.peek().is_some()
            && recorded.all(|fault| fault.effective.is_none() && fault.problem.is_some())
            && planned.all(|fault| fault.kind.unprovable().is_none())
    }

    /// If the overtime has proven an outage beyond its deadline, the end of the load shows the service's lasting state, however
    /// short that time is. None if there is no such outage, or if the expectation holds in that time too.
    fn judge_lasting_outage(self) -> Option<ExpectationLine> {
        let load_end = self.plan.measure_end();
        let fault = self.trial.analysis.faults().iter().rfind(|fault| {
            let proven = match &self.expectation.selection.load {
                Some(load) => fault.aftermath.proven_by_load.get(load),
                None => fault.aftermath.proven_by_load.values().max(),
            };
            let deadline = fault.aftermath.deadline;
            deadline >= Some(load_end) && proven.copied() > deadline
        })?;
        if matches!(&self.expectation.when, When::After(Some(name)) if *name != fault.name) {
            return None;
        }

        // An outage may consist of slow successes, and then errors before the deadline are still excused.
        let mut results = self.trial.check?.checkers.iter();
        let has_failed =
            results.any(|result| result.checker == AVAILABILITY && result.validity == Validity::Violated);
        let mut limits = self.expectation.condition.limits();
        if !limits.any(|limit| match limit {
            Limit::Latency { .. } => true,
            Limit::Errors(_) => has_failed,
            Limit::Recovery(_) => false,
        }) {
            return None;
        }

        let tail = Window {
            from: fault.end()?.min(load_end),
            to: load_end,
        };
        let window = &self.trial.narrowed(self.expectation, vec![tail]);
        if window.counts.offered == 0 {
            let shown = format!(
                "the service did not recover from `{}`, which outlasted the load",
                fault.name
            );
            return Some(self.unknown(Reason::NoRecovery, shown));
        }
        let mut line = Case {
            errors: window,
            window,
            ..self
        }
        .decide();
        line.shown += &format!(
            " (after `{}`, from which the service did not recover)",
            fault.name
        );
        (line.held != Some(true)).then_some(line)
    }

    fn decide(self) -> ExpectationLine {
        let held = self.holds(&[]);
        if held.is_none() {
            return self.undecided();
        }

        let all_disturbances = self.trial.disturbances;
        if held == Some(false) && self.holds(all_disturbances) != Some(false) {
            let sufficient_alone = all_disturbances
                .iter()
                .find(|disturbance| self.holds(&[**disturbance]) != Some(false));
            let (reason, words) = sufficient_alone.unwrap_or(&all_disturbances[0]).reason();
            return self.unknown(reason, format!("cannot tell: {}, but {words}", self.shown(held)));
        }
        ExpectationLine {
            held,
            ..self.unknown(Reason::Missed, self.shown(held))
        }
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
            Sample::One(SuccessRate | ErrorRate | Failed | Refused | Timeout | Responses) => self.errors,
            _ => self.window,
        }
    }

    fn measured(self, metric: &MetricRef) -> Option<f64> {
        self.trial
            .lookup(metric, self.expectation, self.window_of(metric))
    }

    fn interval(self, metric: &MetricRef, disturbances: &[Disturbance]) -> Option<Interval> {
        let mut interval = match (
            self.trial.at_least(metric, self.expectation),
            self.measured(metric),
        ) {
            (Some(least), value) => Interval::exactly(least).including(value.unwrap_or(f64::INFINITY)),
            (None, value) => Interval::exactly(value?),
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
            disturbance.mend(&mut best);
            interval = disturbance.widen(interval, metric, &best, &|other| self.measured(other));
        }
        let others = [best, worst]
            .into_iter()
            .filter(|other| other.counts != window.counts);
        let values = others.filter_map(|other| self.trial.lookup(metric, self.expectation, &other));
        Some(values.fold(interval, Interval::including))
    }

    /// The users of a closed load send nothing while they wait, so a stall hardly shows in a share of requests. This
    /// applies each limit to the share of their time instead, and returns the first limit that is missed, with that
    /// share.
    fn overlong_wait(self, disturbances: &[Disturbance]) -> Option<(Limit, f64)> {
        let selection = &self.expectation.selection;
        if self.trial.so_far || selection.status.is_some() || !self.trial.knows(Metric::SuccessRate) {
            return None;
        }

        self.expectation.condition.limits().find_map(|limit| {
            let (window, latency_limit, allowed_share) = match limit {
                Limit::Errors(share) => (self.errors, None, share),
                Limit::Latency { nanos, beyond } => (self.window, Some(nanos), beyond),
                Limit::Recovery(_) => return None,
            };
            let waiting = |latency_limit| -> f64 {
                let loads = self.plan.closed.iter();
                loads
                    .map(|load| {
                        self.trial.analysis.waiting_share(
                            selection,
                            &window.spans,
                            load.load as u16,
                            load.users,
                            latency_limit,
                        )
                    })
                    .sum()
            };

            // Disturbances explain a wait only if they can have hit so many requests, for so long.
            let share = waiting(latency_limit);
            let disturbed_share: f64 = disturbances
                .iter()
                .map(|disturbance| disturbance.share(window))
                .sum();
            let delay: f64 = disturbances
                .iter()
                .map(|disturbance| disturbance.delay(Function::Max, true))
                .sum();
            let is_too_long = || match latency_limit {
                Some(latency_limit) => {
                    waiting(Some(latency_limit.saturating_add((delay * 1e9) as u64))) > allowed_share
                }
                None => !disturbances.iter().any(|disturbance| {
                    matches!(
                        disturbance,
                        Disturbance::Driver
                            | Disturbance::Busy {
                                may_time_out: true,
                                ..
                            }
                    )
                }),
            };
            (share > allowed_share && (share - disturbed_share > allowed_share || is_too_long()))
                .then_some((limit, share))
        })
    }

    /// Says why the metrics decide nothing.
    fn undecided(self) -> ExpectationLine {
        let trial = self.trial;
        let metrics = self.expectation.metrics();
        let mut counted = metrics.iter().flat_map(|metric| metric.metrics());
        let lacks = |wanted: [Metric; 2]| {
            let mut named = metrics
                .iter()
                .filter(|metric| wanted.map(Sample::One).contains(&metric.sample));
            named.any(|metric| {
                self.interval(metric, &[])
                    .is_none_or(|known| known.low < known.high)
            })
        };

        let (reason, shown) = if !trial.so_far && trial.due(self.window) == 0 && trial.validity.counts() {
            (Reason::NoData, "no request was due".to_owned())
        } else if let Some(doubt) = counted
            .clone()
            .find_map(|metric| trial.check?.doubt_about(metric))
        {
            let reason = if doubt.is_untested {
                Reason::Untested
            } else {
                Reason::Unchecked
            };
            (reason, "cannot tell: not tested, see the warnings".to_owned())
        } else if let Some(invalid) = trial.validity.reasons().last()
            && counted.any(|metric| !trial.knows(metric))
        {
            ((*invalid).into(), format!("cannot tell: {}", invalid.reason()))
        } else if let undecided @ 1.. = self.window.counts.undecided {
            (
                Reason::Unchecked,
                format!("cannot tell: {undecided} response(s) could not be evaluated"),
            )
        } else if lacks([Metric::TimeToNewLeader, Metric::TimeToFirstWrite]) {
            (Reason::NoFailover, self.shown(None))
        } else if lacks([Metric::TimeToRecover, Metric::AnswerGap]) {
            (Reason::NoRecovery, self.shown(None))
        } else {
            (Reason::NoData, self.shown(None))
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

    /// The measured values, with what a reader needs to know about them.
    fn shown(self, held: Option<bool>) -> String {
        let expectation = self.expectation;
        let measured = expectation.evaluate(&|metric| self.measured(metric));
        let shown = measured.shown;

        if measured.held != held {
            if let Some((limit, share)) = self.overlong_wait(&[]) {
                let requests = if matches!(limit, Limit::Errors(_)) {
                    "requests that failed"
                } else {
                    "slower responses"
                };
                return format!(
                    "{shown} by count, but users spent {} of the time waiting for {requests}",
                    Unit::Share.with_digits(share)
                );
            }
            let least = expectation
                .evaluate(&|metric| Some(self.interval(metric, &[])?.low))
                .shown;
            return match held {
                Some(_) => format!("{least} (and the outage had not ended by then)"),
                None => format!("{shown}, but the requests prove only {least}"),
            };
        }

        let counts = &self.window.counts;
        let metrics = expectation.metrics();
        let has_latency = metrics
            .iter()
            .any(|metric| metric.sample == Sample::One(Metric::Latency));
        let is_one_of_several = self.plan.loads.len() > 1 && !expectation.selection.is_all();
        if held == Some(true) && counts.timeout > 0 && has_latency {
            format!("{shown} (without {} unanswered)", counts.timeout)
        } else if expectation.is_default && counts.tolerated > 0 {
            format!(
                "{shown} (default expectation, without {} failed checks under `tolerate`)",
                counts.tolerated
            )
        } else if expectation.is_default && counts.session_expired > 0 {
            format!(
                "{shown} (default expectation, without {} expired sessions)",
                counts.session_expired
            )
        } else if expectation.is_default {
            format!("{shown} (default expectation)")
        } else if is_one_of_several && metrics.iter().any(|metric| metric.is_safety()) {
            format!("{shown} (violations of all loads)")
        } else {
            shown
        }
    }
}
