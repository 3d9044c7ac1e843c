//! What clients saw in each window of one trial, and when the victims were replaced.

use std::time::Duration;

use tally_history::{FaultRecord, RunReader, TrialTime, Window};
use tally_model::Protocol;
use tally_platform_history::reference::evaluate;
use tally_platform_history::{HistoryLine, Operation, PlatformFault, PlatformHistory, PlatformReader as _};
use tally_reports::{ComparedRun, TrialReport};

use super::repair::Repairs;
use crate::figures::{answered_at, pod_seconds};

/// The exit codes of a trial that passed, failed, and was inconclusive.
const PASS: u8 = 0;
const FAIL: u8 = 1;
const INCONCLUSIVE: u8 = 3;

/// The results of one window, in nanoseconds.
#[derive(Clone, Debug, Default)]
pub(super) struct WindowResult {
    /// None in the control, and if the fault did not take effect in its window.
    pub(super) fault: Option<FaultRecord>,
    /// The longest wait of a request that was due in the window.
    pub(super) outage: Option<u64>,
    /// The longest time without any response.
    pub(super) pause: Option<u64>,
    pub(super) time_to_quorum: Option<u64>,
    pub(super) time_to_redundancy: Option<u64>,
    /// The number of wrong answers.
    pub(super) wrong: u64,
}

#[derive(Debug)]
pub(super) struct Trial {
    pub(super) is_valid: bool,
    /// The control, then one for each fault.
    pub(super) windows: Vec<WindowResult>,
    pub(super) pod_seconds: Option<f64>,
    /// Accepted requests that never got an outcome.
    pub(super) lost: u64,
    pub(super) exit_code: u8,
}

impl Trial {
    /// Splits the measure phase of a run's only trial evenly into a control and a window for each of `faults`.
    /// `broken_by_lies` lists the expectations that may fail when a worker without replicas lies.
    pub(super) fn read(
        run: &ComparedRun,
        faults: &[String],
        broken_by_lies: &[String],
        is_by_kubelet: bool,
    ) -> Result<Self, Box<dyn std::error::Error + Send + Sync>> {
        let readers = RunReader::open(&run.directory, &run.directory.display().to_string())?.trials()?;
        let (reader, report) = readers
            .first()
            .zip(run.report.trials.first())
            .ok_or("it has no trial")?;
        let measure = report.measure_phase().ok_or("it has no measure phase")?;
        let config = reader.keys()?.ok_or("it has no keys.json")?.config;
        let repairs = Repairs {
            config: &config,
            trial: report,
            is_by_kubelet,
        };

        let lines = PlatformHistory::lines(reader)?.0.into_iter();
        let requests: Vec<Operation> = lines
            .filter_map(|line| match line {
                HistoryLine::Op(request) => Some(request),
                _ => None,
            })
            .collect();

        let window_length = measure.nanos() / (faults.len() as u64 + 1);
        let window_result = |(index, fault_name): (u64, Option<&String>)| {
            let from = measure.from + Duration::from_nanos(index * window_length);
            let span = Window {
                from,
                to: from + Duration::from_nanos(window_length),
            };
            let fault = report.faults.iter().find(|fault| Some(&fault.name) == fault_name);
            let seen_by_clients = client_view(&requests, span, measure.to);
            let has_effect = fault
                .and_then(|fault| fault.effective.as_ref())
                .is_some_and(|effect| span.contains(effect.at));
            // Timings say nothing about a fault that did not take effect in its window. Wrong answers still count.
            if fault_name.is_some() && !has_effect {
                return WindowResult {
                    wrong: seen_by_clients.wrong,
                    ..WindowResult::default()
                };
            }

            // No later fault disturbs the last repair, so it may outlast its window.
            let until = if index == faults.len() as u64 {
                TrialTime::NEVER
            } else {
                span.to
            };
            WindowResult {
                time_to_quorum: fault.and_then(|fault| repairs.time_to_quorum(fault, until)),
                time_to_redundancy: fault.and_then(|fault| repairs.time_to_redundancy(fault, until)),
                fault: fault.cloned(),
                ..seen_by_clients
            }
        };
        let windows: Vec<WindowResult> = (0..)
            .zip(std::iter::once(None).chain(faults.iter().map(Some)))
            .map(window_result)
            .collect();

        let is_valid = report.validity().is_valid();
        // Without replicas, the wrong answers of a lying worker are expected, so the trial is judged on everything else.
        let has_only_expected_violations =
            config.protocol == Protocol::None && only_lies_got_through(report, &windows);
        let failed_another_expectation = run.report.expectations.iter().any(|expectation| {
            expectation.held == Some(false) && !broken_by_lies.contains(&expectation.text)
        });
        let exit_code = if !has_only_expected_violations {
            run.report.exit_code
        } else if failed_another_expectation {
            FAIL
        } else if is_valid && report.faults.iter().all(|fault| fault.problem.is_none()) {
            PASS
        } else {
            INCONCLUSIVE
        };

        Ok(Self {
            is_valid,
            windows,
            pod_seconds: pod_seconds(run, report),
            lost: report
                .correctness
                .as_ref()
                .map_or(0, |correctness| correctness.lost),
            exit_code,
        })
    }
}

impl WindowResult {
    /// Whether the window's fault made a process return wrong results.
    pub(super) fn has_liar(&self) -> bool {
        self.fault.as_ref().is_some_and(PlatformFault::is_corruption)
    }
}

/// Whether the trial has violations, and all of them are wrong answers in the window of a lying worker.
fn only_lies_got_through(report: &TrialReport, windows: &[WindowResult]) -> bool {
    let lies: u64 = windows
        .iter()
        .filter(|window| window.has_liar())
        .map(|window| window.wrong)
        .sum();
    report.correctness.as_ref().is_some_and(|correctness| {
        lies > 0
            && correctness.wrong == lies
            && correctness.lost_or_corrupted() + correctness.unexpected + correctness.non_monotonic == lies
    })
}

pub(crate) fn is_wrong(request: &Operation) -> bool {
    answered_at(request).is_some() && request.outcome != Some(evaluate(&request.expression))
}

/// The longest wait, the longest pause and the wrong answers in `span`. A request that is never answered waits until
/// `end`.
fn client_view(requests: &[Operation], span: Window, end: TrialTime) -> WindowResult {
    let due = || {
        requests
            .iter()
            .filter(|request| span.contains(TrialTime(request.intended)))
    };
    let responses = requests
        .iter()
        .filter_map(answered_at)
        .map(TrialTime)
        .filter(|at| span.contains(*at));
    let mut moments: Vec<TrialTime> = responses.chain([span.from, span.to]).collect();
    moments.sort_unstable();
    WindowResult {
        outage: due()
            .map(|request| {
                answered_at(request)
                    .unwrap_or(end.0)
                    .saturating_sub(request.intended)
            })
            .max(),
        pause: moments.windows(2).map(|pair| pair[1].nanos_since(pair[0])).max(),
        wrong: due().filter(|request| is_wrong(request)).count() as u64,
        ..WindowResult::default()
    }
}

#[cfg(test)]
mod tests {
    use tally_model::Outcome;

    use super::*;

    const SPAN: Window = Window {
        from: TrialTime(100),
        to: TrialTime(200),
    };

    fn request(intended: u64, done: u64, value: &str) -> Operation {
        Operation {
            done: Some(done),
            outcome: Some(Outcome::Value(value.into())),
            ..Operation::planned(0, 0, "1+1", intended)
        }
    }

    #[test]
    fn a_stuck_request_is_an_outage_although_others_are_answered() {
        let mut requests: Vec<_> = (0..30).map(|n| request(n * 10, n * 10 + 1, "2")).collect();
        let seen = |requests: &[Operation]| {
            let seen = client_view(requests, SPAN, TrialTime(300));
            (seen.outage, seen.pause, seen.wrong)
        };
        requests.push(request(5, 95, "3"));
        assert_eq!(seen(&requests), (Some(1), Some(10), 0));
        requests.push(request(150, 230, "3"));
        assert_eq!(seen(&requests), (Some(80), Some(10), 1));
        assert_eq!(
            seen(&[Operation::planned(0, 0, "1+1", 110)]),
            (Some(190), Some(100), 0)
        );
    }
}
