//! Counts the outcomes of a service's requests, reports the responses that failed a check, and requires that
//! every step of a scenario was measured.

mod tolerance;

use std::collections::BTreeMap;

use tally_history::{
    Cause, CheckResult, Completion, Contract, Coverage, Doubt, FaultRecord, Line, LoadContract, OWN_LIMIT,
    Op, Outcome, RequestRecord, Result, TrialTime, Window,
};

use crate::checker::{Checker, Trial, step};
use crate::finding::{Example, Finding};
use crate::report::CheckReport;

/// How often the end of one login can turn a step away: once, and again for a value that the old login has left.
const DENIALS_PER_EXPIRY: u64 = 2;
/// A page of the bitmap of ids has 8 words of 64 bits.
const IDS_PER_PAGE: u64 = 8 * 64;

#[expect(clippy::unnecessary_wraps, reason = "it is a `NewChecker`")]
pub(crate) fn new(trial: &Trial<'_>) -> Result<Box<dyn Checker>> {
    let are_all_faults_logged = trial.faults.len() >= trial.contract.planned_faults;
    Ok(Box::new(Responses {
        // With an incomplete fault log, any error may be due to a fault that is missing from it.
        excused_windows: if are_all_faults_logged {
            trial.faults.iter().filter_map(FaultRecord::excused).collect()
        } else {
            vec![Window::ALWAYS]
        },
        tolerances: tolerance::Tolerances::new(&trial.contract.loads),
        measure_end: trial.contract.measure_end,
        ..Responses::default()
    }))
}

/// How the requests of one step fared.
#[derive(Clone, Copy, Debug, Default)]
struct StepCounts {
    sent: u64,
    sent_before_measure_end: u64,
    succeeded: u64,
    sent_outside_faults: u64,
    succeeded_outside_faults: u64,
    /// The denials that the end of a login explains.
    expired_outside_faults: u64,
}

#[derive(Debug, Default)]
struct Responses {
    /// The times in which a fault excuses error responses.
    excused_windows: Vec<Window>,
    measure_end: Option<TrialTime>,
    /// By load and step.
    steps: BTreeMap<(usize, usize), StepCounts>,
    /// Error responses that failed a check during a fault.
    excused: u64,
    /// By load: error responses that failed no check, because none is about the status.
    unchecked_errors: BTreeMap<usize, u64>,
    /// The ids of all operations, as a bitmap in pages of 512.
    seen_ids: BTreeMap<u64, [u64; 8]>,
    malformed: Finding,
    succeeded: u64,
    refused: u64,
    unknown: u64,
    /// By load: responses that were held against its checks.
    examined: Vec<u64>,
    tolerances: tolerance::Tolerances,
    undecided: Finding,
    /// The first limit of Tally's own machine that kept a request from being sent.
    own_limit: Option<Doubt>,
    declined: Finding,
    failed: Finding,
    recovered: Finding,
}

fn is_scenario(load: &LoadContract) -> bool {
    load.model.is_none() && !load.steps.is_empty()
}

/// The method and the path of an HTTP request, or a command with all its arguments.
fn request_label(request: &str) -> &str {
    let Some((_, mut rest)) = request
        .split_once(' ')
        .filter(|(_, path)| path.starts_with(['/', '{']))
    else {
        return request;
    };
    // The spaces of a placeholder such as `{{ env.TOKEN }}` do not end the path.
    while let Some((word, after)) = rest.split_once(' ') {
        match after.split_once("}}") {
            Some((_, after_placeholder)) if word.ends_with("{{") => rest = after_placeholder,
            _ => return &request[..request.len() - after.len() - 1],
        }
    }
    request
}

/// Describes a request and why it failed.
fn request_example(op: &Op, done: &Completion) -> Example {
    let step = step("request", op, done);
    let check = done.failed_check.as_ref().map(|name| format!("{name}: "));
    let reason = done.reason.as_deref().unwrap_or_default();
    Example::new(
        op.id,
        format!(
            "{}: {}{reason}",
            request_label(&step.transcript.request),
            check.unwrap_or_default()
        ),
        vec![step],
    )
}

impl Responses {
    fn is_outside_faults(&self, op: &Op, done: &Completion) -> bool {
        let end = done.timing.done.or(done.timing.gave_up).unwrap_or(op.intended);
        self.excused_windows
            .iter()
            .all(|window| end < window.from || window.to <= op.intended)
    }

    fn count_step(&mut self, op: &Op, done: &Completion) {
        let is_decided = !matches!(done.cause, Some(Cause::Stopped | Cause::Undecided));
        if done.timing.sent.is_none() || !is_decided {
            return;
        }
        let Some(step) = op.step else {
            return;
        };
        let is_ok = done.outcome == Outcome::Ok;
        let is_outside = self.is_outside_faults(op, done);
        let counts = self.steps.entry((op.load.into(), step.into())).or_default();
        counts.sent += 1;
        counts.sent_before_measure_end += u64::from(self.measure_end.is_none_or(|end| op.intended < end));
        counts.succeeded += u64::from(is_ok);
        counts.sent_outside_faults += u64::from(is_outside);
        counts.succeeded_outside_faults += u64::from(is_ok && is_outside);
        counts.expired_outside_faults += u64::from(done.session_expired && is_outside);
    }

    /// Marks a request as seen. An id that appears twice is a defect of the history.
    fn record_id(&mut self, id: u64) {
        let page = self.seen_ids.entry(id / IDS_PER_PAGE).or_default();
        let word = &mut page[(id % IDS_PER_PAGE / 64) as usize];
        let bit = 1 << (id % 64);
        if *word & bit != 0 {
            self.malformed.note(id, || "recorded twice".into());
        }
        *word |= bit;
    }

    /// Counts how a response fared against the checks of its load.
    fn count_checks(&mut self, op: &Op, done: &Completion) {
        let load = usize::from(op.load);
        self.examined.resize(self.examined.len().max(load + 1), 0);

        let has_error_status = done.cause == Some(Cause::Status);
        let failed_check = done.failed_check.is_some();
        // Whether the failed check counts against the service. An error status does so only if no fault can explain it.
        let is_unmet = failed_check
            && match done.outcome {
                Outcome::Ok => false,
                _ if has_error_status => done.is_deterministic || self.is_outside_faults(op, done),
                Outcome::Fail => done.too_slow,
                Outcome::Unknown => true,
            };
        self.examined[load] += u64::from(done.outcome == Outcome::Ok || is_unmet);
        if has_error_status && failed_check {
            self.excused += u64::from(!is_unmet);
        } else if has_error_status && done.observed.is_none() && !done.session_expired {
            *self.unchecked_errors.entry(load).or_default() += 1;
        }

        let checked = self.tolerances.counts_for(op);
        checked.examined += u64::from(done.outcome == Outcome::Ok || is_unmet);
        if is_unmet {
            checked.too_slow += u64::from(done.too_slow);
            checked.unmet.note_example(op.id, || request_example(op, done));
        }
    }

    fn count_outcome(&mut self, op: &Op, done: &Completion) {
        let example = || request_example(op, done);
        if self.own_limit.is_none() && done.code.as_deref() == Some(OWN_LIMIT) {
            let parts = done.reason.as_deref().and_then(|reason| reason.split_once("; "));
            self.own_limit = parts.map(|(limit, remedy)| Doubt::new(limit, remedy));
        }
        match done.outcome {
            Outcome::Ok => {
                self.succeeded += 1;
                // A resend after the close of an idle connection is not a recovery from an error.
                if done.attempts > done.resent + 1 {
                    let detail = || format!("succeeded after {} attempts", done.attempts);
                    self.recovered.note(op.id, detail);
                }
            }
            Outcome::Fail if done.timing.sent.is_none() => {}
            Outcome::Fail => {
                self.refused += 1;
                if done.cause == Some(Cause::Undecided) {
                    self.undecided.note_example(op.id, example);
                } else {
                    self.declined.note_example(op.id, example);
                }
            }
            // `count_checks` has counted this response as a failed check.
            Outcome::Unknown if done.failed_check.is_some() && done.cause != Some(Cause::Status) => {}
            Outcome::Unknown => {
                self.unknown += 1;
                if done.cause == Some(Cause::Undecided) {
                    self.undecided.note_example(op.id, example);
                } else if done.status.is_some() {
                    self.failed.note_example(op.id, example);
                }
            }
        }
    }

    /// The loads that this checker judges, each with the number of its responses that were examined.
    fn checked_loads<'a>(&self, contract: &'a Contract) -> Vec<(&'a LoadContract, u64)> {
        let loads = contract
            .loads
            .iter()
            .zip(self.examined.iter().copied().chain(std::iter::repeat(0)));
        loads
            .filter(|(load, _)| load.has_checks || is_scenario(load))
            .collect()
    }

    /// How many steps of scenarios succeeded, the first that did not, and the error responses that are no violation.
    fn coverage(&self, contract: &Contract) -> Vec<Coverage> {
        const FAILING: &str = "check the causes of its errors; if its status is intended, expect it with a `check`, and a redirect with one of `response.url`";
        const EXPIRED: &str = "the service denies it, or logins end before it: let them last longer";
        const UNREACHED: &str = "it was never reached: check its `if` or `chance`, or lengthen the measure phase; `optional = true` allows this";

        let mut measured = 0;
        let mut skipped = 0;
        let mut missing = Vec::new();
        let loads = contract.loads.iter().enumerate();
        for (index, load) in loads.filter(|(_, load)| is_scenario(load)) {
            for (step, name) in load.steps.iter().enumerate() {
                let counts = self.steps.get(&(index, step)).copied().unwrap_or_default();
                let is_optional = load.optional_steps.contains(&(step as u16));
                if counts.sent == 0 && is_optional {
                    skipped += 1;
                    continue;
                }
                let (period, remedy) = if counts.sent == 0 {
                    ("", UNREACHED)
                } else if counts.succeeded == 0 {
                    ("", FAILING)
                } else if counts.sent_outside_faults > 0 && counts.succeeded_outside_faults == 0 {
                    (" outside the faults", FAILING)
                } else if counts.expired_outside_faults > DENIALS_PER_EXPIRY * counts.succeeded_outside_faults
                {
                    (" under most of its logins", EXPIRED)
                } else if counts.sent_before_measure_end == 0 && !is_optional {
                    (
                        " in the measure phase",
                        "it was reached only later: lengthen `phases.measure`",
                    )
                } else {
                    measured += 1;
                    continue;
                };
                let is_name_shared = load.steps.iter().filter(|other| *other == name).count() > 1;
                let which = if is_name_shared {
                    "one of the steps"
                } else {
                    "the step"
                };
                let situation = format!("successes of {which} `{}.{name}`{period}", load.name);
                missing.push(Coverage::required(situation, 0, remedy));
            }
        }

        let unchecked_errors = self.unchecked_errors.iter();
        let unchecked_errors = unchecked_errors
            .filter(|(load, _)| contract.loads.get(**load).is_some_and(|load| load.has_checks));
        let counts = [
            ("steps that succeeded", measured),
            ("optional steps that were never reached", skipped),
            ("error responses excused by a fault", self.excused),
            (
                "error responses that no check covers",
                unchecked_errors.map(|(_, count)| count).sum(),
            ),
        ];
        let occurred = counts.into_iter().filter(|(_, count)| *count > 0);
        let occurred = occurred.map(|(situation, count)| Coverage::optional(situation, count));
        occurred.chain(missing.into_iter().take(1)).collect()
    }
}

impl Checker for Responses {
    fn counts_load(&self) -> bool {
        true
    }

    fn observe(&mut self, line: Line<'_>) {
        let Line::Request(RequestRecord { op, done }) = line else {
            return;
        };

        self.record_id(op.id);
        self.count_step(op, done);
        self.count_checks(op, done);
        self.count_outcome(op, done);
    }

    fn finish(self: Box<Self>, trial: &Trial<'_>, report: &mut CheckReport) -> Result<Option<CheckResult>> {
        let contract = &trial.contract;
        let mut coverage = self.coverage(&trial.contract);
        let checked = self.checked_loads(contract);
        let violations = self.tolerances.judge(&mut coverage);
        report.requests += self
            .seen_ids
            .values()
            .flatten()
            .map(|word| u64::from(word.count_ones()))
            .sum::<u64>();
        report.accepted += self.succeeded;
        report.answered += self.succeeded;
        report.refused += self.refused;
        report.unknown += self.unknown;
        report.too_slow += violations.too_slow;
        report.gaps.malformed.absorb(self.malformed);
        report.declined.absorb(self.declined);
        report.failed.absorb(self.failed);
        report.recovered.absorb(self.recovered);
        report.unmet.absorb(violations.unmet);
        report.undecided.absorb(self.undecided);

        let examined = checked.iter().map(|(_, count)| count).sum::<u64>();
        let undecided = report.undecided.examples.first().map(|first| {
            Doubt::new(
                format!(
                    "Tally could not evaluate {} response(s): request {}, {}",
                    report.undecided.count, first.n, first.detail
                ),
                "they count neither as successes nor as failures of the service",
            )
        });
        let doubt = self.own_limit.or(undecided).or_else(|| {
            let (load, _) = checked.iter().find(|(_, count)| *count == 0)?;
            Some(Doubt::new(
                format!(
                    "no request of the load `{}` succeeded, so its checks were never applied",
                    load.name
                ),
                "check the causes of the failures",
            ))
        });
        let violated = report.unmet.count > 0;
        if checked.is_empty() && !violated && doubt.is_none() {
            return Ok(None);
        }
        let examined = examined.max(report.unmet.count);
        let result = CheckResult::new(CheckResult::RESPONSES, &[], examined, violated, doubt);
        Ok(Some(result.covering(coverage)))
    }
}
