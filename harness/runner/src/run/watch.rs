//! Judges a trial while it runs, and stops it in two cases: an expectation for the time before the faults fails, or
//! an expectation with `abort` keeps failing for its `grace` period.
//!
//! Each check reads the record so far, in which only finished requests count. Faults are recorded when they end;
//! until then, a fault that has begun is assumed to have an effect.

use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::sync::{Mutex, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use tally_checkers::{AuditLimit, Options};
use tally_clients::is_valid;
use tally_config::{Expectation, Experiment, Plan, When};
use tally_core::FaultSpec;
use tally_history::{
    Analysis, FaultRecord, InvalidReason, Result, TrialReader, TrialTime, TrialValidity, window_name,
};
use tally_reports::ExpectationLine;

use super::expectations::{Evaluator, measure_window};

/// Interval between two checks of whether the trial must be stopped.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// After each check there is a pause this many times as long, so that checks use at most a twentieth of one CPU.
const PAUSE_FACTOR: u32 = 20;
/// The state before the first fault is judged this long before the fault is due, so that the fault is not late.
const LEAD_BEFORE_FAULT: Duration = Duration::from_millis(200);
/// Interval for polling whether a wait was cancelled.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Why a trial was stopped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stop {
    /// When it was stopped.
    pub at: TrialTime,
    pub(super) expectation_index: usize,
    /// The condition of the expectation, as it is shown in reports.
    condition: String,
    /// The part of the trial to which it applies.
    when: String,
    /// The expectation's measured values at that moment.
    pub(super) shown: String,
    /// How long it had failed; none if it was about the service's health before the first fault.
    failed_for: Option<Duration>,
}

impl Stop {
    /// True if no fault was injected because the service was unhealthy.
    pub(super) const fn is_before_faults(&self) -> bool {
        self.failed_for.is_none()
    }

    /// Says when the trial was stopped, by which expectation, and by how much that was missed.
    pub(super) fn sentence(&self) -> String {
        let condition = &self.condition;
        let when = &self.when;
        let shown = &self.shown;
        let at = self.at.as_secs_f64();
        match self.failed_for {
            None => format!(
                "stopped at {at:.1} s, nothing was injected: `{condition}` ({when}) does not hold before the first fault: {shown}"
            ),
            Some(duration) => format!(
                "stopped at {at:.1} s: `{condition}` ({when}) did not hold for {:.1} s: {shown}",
                duration.as_secs_f64()
            ),
        }
    }

    /// What to do about it.
    pub(super) const fn remedy(&self) -> &'static str {
        if self.is_before_faults() {
            "the service was unhealthy before the first fault: check its logs, lower the rate, or lengthen the warm-up"
        } else {
            "to run the rest of the trial anyway, remove `abort` or set a longer `grace`"
        }
    }
}

/// Tracks since when an expectation has been failing.
#[derive(Clone, Copy, Debug, Default)]
struct Failing {
    since: Option<TrialTime>,
}

impl Failing {
    /// Adds the result of a check at `now`. Returns how long the expectation has failed, if that is `grace` or more.
    /// Missing data is no failure, and one success resets the time.
    fn record_check(&mut self, held: Option<bool>, now: TrialTime, grace: Duration) -> Option<Duration> {
        if held != Some(false) {
            self.since = None;
            return None;
        }
        let since = *self.since.get_or_insert(now);
        let failed_for = now.since(since);
        (failed_for >= grace).then_some(failed_for)
    }
}

/// Watches one trial.
#[derive(Debug)]
pub struct Watch<'a> {
    experiment: &'a Experiment,
    plan: &'a Plan,
    directory: PathBuf,
    /// One entry for each expectation of the experiment, in the same order.
    failing: Mutex<Vec<Failing>>,
    /// The records of faults that have ended.
    fault_log: Mutex<Vec<FaultRecord>>,
    stop: OnceLock<Stop>,
}

impl<'a> Watch<'a> {
    /// Creates a watch for the trial that is recorded in `directory`.
    pub fn new(experiment: &'a Experiment, plan: &'a Plan, directory: &Path) -> Self {
        Self {
            experiment,
            plan,
            directory: directory.to_owned(),
            failing: Mutex::new(vec![Failing::default(); experiment.expectations.len()]),
            fault_log: Mutex::default(),
            stop: OnceLock::new(),
        }
    }

    /// Why the trial was stopped, if it was.
    pub fn stop_reason(&self) -> Option<&Stop> {
        self.stop.get()
    }

    /// Records that a fault has ended; repeated calls change nothing.
    pub fn fault_ended(&self, record: &FaultRecord) {
        let mut fault_log = self.fault_log.lock().unwrap_or_else(PoisonError::into_inner);
        if fault_log.iter().all(|known| known.name != record.name) {
            fault_log.push(record.clone());
        }
    }

    /// Whether any expectation can stop the trial.
    pub fn may_abort(&self) -> bool {
        self.experiment
            .expectations
            .iter()
            .any(|expectation| expectation.abort)
    }

    /// When the first fault is due, if the service's health is checked before it.
    pub fn first_fault(&self) -> Option<TrialTime> {
        if !self.experiment.expectations.iter().any(is_before) {
            return None;
        }
        self.plan.faults.iter().map(|fault| TrialTime(fault.start)).min()
    }

    /// Checks the expectations for the time before the first fault, and stops the trial if one fails.
    ///
    /// # Errors
    /// If the record cannot be read.
    pub fn check_before_faults(&self, now: TrialTime) -> Result<()> {
        let judged = self.judge(now, is_before)?;
        if let Some((index, line)) = judged.into_iter().find(|(_, line)| line.held == Some(false)) {
            self.stop_by(index, line, now, None);
        }
        Ok(())
    }

    /// Checks the expectations that can stop the trial.
    ///
    /// # Errors
    /// If the record cannot be read.
    pub fn check(&self, now: TrialTime) -> Result<()> {
        for (index, line) in self.judge(now, |expectation| expectation.abort)? {
            let grace = self.experiment.expectations[index].grace;
            let mut failing = self.failing.lock().unwrap_or_else(PoisonError::into_inner);
            if let Some(failed_for) = failing[index].record_check(line.held, now, grace) {
                self.stop_by(index, line, now, Some(failed_for));
            }
        }
        Ok(())
    }

    /// Stops the trial because of expectation `index`, unless it has been stopped already.
    fn stop_by(&self, index: usize, judged: ExpectationLine, at: TrialTime, failed_for: Option<Duration>) {
        let ExpectationLine {
            text: condition,
            when,
            shown,
            ..
        } = judged;
        self.stop.get_or_init(|| Stop {
            at,
            expectation_index: index,
            condition,
            when,
            shown,
            failed_for,
        });
    }

    /// Judges the chosen expectations on the record so far; returns them with their indices.
    fn judge(
        &self,
        now: TrialTime,
        is_chosen: fn(&Expectation) -> bool,
    ) -> Result<Vec<(usize, ExpectationLine)>> {
        let expectations = self.experiment.expectations.iter().enumerate();
        let chosen: Vec<_> = expectations
            .filter(|(_, expectation)| is_chosen(expectation))
            .collect();
        let reader = TrialReader::at(&self.directory);
        let mut metrics = chosen.iter().flat_map(|(_, expectation)| expectation.metrics());

        let checkers = &crate::registry().history;
        let faults = self.fault_log_at(now);
        // Only safety metrics need the checkers. They get one thread and little time, because the load is still running.
        let (mut analysis, check) = if metrics.any(|metric| metric.is_safety()) {
            let options = Options {
                threads: 1,
                audit: AuditLimit::Sample(0),
                time_limit: CHECK_INTERVAL,
                expected: self.plan.expected_responses(),
                ..Options::default()
            };
            let (analysis, check) = checkers.analyze(&reader, faults, &options)?;
            (analysis, Some(check))
        } else {
            (
                Analysis::observe(&reader, checkers.plugins(), 1, faults, &mut |_| {})?,
                None,
            )
        };
        let measure = measure_window(self.plan);
        analysis.set_measure_start(measure.from);
        analysis.set_load_end(now.min(measure.to));
        let summary = analysis.summary(measure);

        // While the generator is late, latencies do not stop the trial.
        let p99_ns = summary
            .window(window_name::ALWAYS)
            .map_or(0, |window| window.latency.p99);
        let is_generator_late = !is_valid(&analysis.lags(), Duration::from_nanos(p99_ns));
        let evaluator = Evaluator {
            analysis: &analysis,
            summary: &summary,
            check: check.as_ref(),
            is_running: true,
            validity: &TrialValidity::with(is_generator_late.then_some(InvalidReason::GeneratorLate)),
            disturbances: &[],
        };

        let judge = |(index, expectation)| (index, evaluator.judge_one(expectation, self.plan));
        let judged = chosen.into_iter().map(judge).collect();
        analysis.verify()?;
        Ok(judged)
    }

    /// The records of all faults that have begun; one without a record counts as having an effect since it was due.
    fn fault_log_at(&self, now: TrialTime) -> Vec<FaultRecord> {
        let mut fault_log = self
            .fault_log
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone();
        let begun = self
            .plan
            .faults
            .iter()
            .filter(|fault| TrialTime(fault.start) <= now);
        let ongoing: Vec<_> = begun
            .filter(|fault| fault_log.iter().all(|record| record.name != fault.name))
            .map(in_effect_since_due)
            .collect();
        fault_log.extend(ongoing);
        fault_log
    }

    /// Waits until shortly before the first fault and checks the service's health; `flush` writes the record to disk.
    /// Returns at once if there is nothing to check, or when the trial has `ended`.
    pub(super) fn wait_for_faults(
        &self,
        flush: &dyn Fn(),
        now: &dyn Fn() -> TrialTime,
        ended: &dyn Fn() -> bool,
    ) {
        let Some(first) = self.first_fault() else { return };
        let due = first - LEAD_BEFORE_FAULT;
        while now() < due {
            if ended() {
                return;
            }
            std::thread::sleep(POLL_INTERVAL.min(due.since(now())));
        }
        flush();
        warn_if_unreadable(self.check_before_faults(now()));
    }

    /// Repeats the checks until the other end of `load_ended` is closed or the trial is stopped.
    pub(super) fn run(&self, flush: &dyn Fn(), now: &dyn Fn() -> TrialTime, load_ended: &Receiver<()>) {
        if !self.may_abort() {
            return;
        }
        let mut pause = CHECK_INTERVAL;
        while self.stop_reason().is_none() && load_ended.recv_timeout(pause) == Err(RecvTimeoutError::Timeout)
        {
            let began = Instant::now();
            flush();
            warn_if_unreadable(self.check(now()));
            pause = CHECK_INTERVAL.max(began.elapsed() * PAUSE_FACTOR);
        }
    }
}

fn is_before(expectation: &Expectation) -> bool {
    expectation.when == When::Before
}

/// An unreadable record fails the trial at its end, when everything is read again.
fn warn_if_unreadable(checked: Result<()>) {
    if let Err(error) = checked {
        tracing::warn!(%error, "the record so far could not be judged");
    }
}

/// The record of a fault that has not ended.
fn in_effect_since_due(fault: &FaultSpec) -> FaultRecord {
    let kind = fault.kind.name();
    let role = fault.selector.name();
    let start = TrialTime(fault.start);
    let endless_duration = TrialTime::NEVER.since(start);
    FaultRecord {
        requested: Some(start),
        ..FaultRecord::planned(&fault.name, kind, role, start, endless_duration)
    }
}

#[cfg(test)]
mod tests;
