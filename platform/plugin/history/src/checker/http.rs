//! Judges the HTTP requests that the platform accepted. The checks of the experiment are the harness's business.
//!
//! | finding | definition |
//! |---|---|
//! | wrong | the platform's outcome, or the status or body that the client got, is not that of Tally's own run of the function |
//! | lost | the gateway responded that the request was accepted and pending, and no answer ever followed |
//! | overdue | the same, but Tally stopped waiting while other answers were still arriving |
//! | non-monotonic | the client got a response, and the platform no longer had it within `retention` |
//!
//! One response that could not be compared is enough for "cannot tell", and so is a function that gave nothing but errors
//! that no check expects.

use std::collections::{BTreeMap, BTreeSet};

use tally_checkers::{CheckReport, Finding, Trial};
use tally_history::{Cause, CheckResult, Coverage, Doubt, Metric, RequestRecord, Result};

use super::function_errors::FunctionErrors;
use super::{NoteWithId as _, quoted_outcome};
use crate::audit_result::AuditResult;
use crate::http_call::{CertificateCheck, Comparison, Found, HttpCall, Obstacle};

/// The name of the checker in reports.
const NAME: &str = "functions";
/// The status with which the gateway says that a request has no response yet.
pub const PENDING_STATUS: u16 = 504;
/// The statuses with which the gateway may withhold a correct response: it is pending, was discarded, or is one large
/// response too many.
const WITHHOLDING_STATUSES: [u16; 3] = [PENDING_STATUS, 410, 503];

#[derive(Debug, Default)]
pub(super) struct HttpCalls {
    /// Responses without an error status. Only a function gives those, so each must have a call.
    successes: u64,
    /// Requests that the client gave up on before the gateway did, so that nobody knows whether they were accepted.
    abandoned: u64,
    /// Requests whose connection broke. Nothing is owed for them.
    broken_off: u64,
    /// The requests whose error status a check expects, or that found a key absent.
    expected_errors: BTreeSet<u64>,
    /// For each function that was compared: whether any of its responses was a success or an expected error.
    has_served: BTreeMap<String, bool>,
    function_errors: Option<FunctionErrors>,
    calls_of_successes: u64,
    compared: u64,
    /// Correct answers in place of which the client got an error of the gateway.
    withheld: u64,
    given_up: u64,
    obstacles: BTreeMap<Obstacle, u64>,
    wrong: Finding,
    lost: Finding,
    overdue: Finding,
    vanished: Finding,
    pub(super) audit: AuditResult,
}

impl HttpCalls {
    pub(super) fn open(trial: &Trial<'_>) -> Result<Self> {
        Ok(Self {
            function_errors: Some(FunctionErrors::open(trial)?),
            ..Self::default()
        })
    }

    pub(super) fn observe_request(&mut self, record: &RequestRecord) {
        let RequestRecord { op, done } = record;
        if done.timing.sent.is_none() || done.elsewhere {
            return;
        }
        if let Some(errors) = &mut self.function_errors {
            errors.observe(record);
        }
        let is_expected = done.cause != Some(Cause::Status) || done.observed.is_some();
        if is_expected && done.status.is_some_and(tally_history::Status::is_error) {
            self.expected_errors.insert(op.id);
        }
        match (done.status, done.cause) {
            (Some(status), _) => self.successes += u64::from(!status.is_error()),
            (None, Some(Cause::Timeout | Cause::Stopped)) => self.abandoned += 1,
            (None, Some(Cause::Reset)) => self.broken_off += 1,
            (None, _) => {}
        }
    }

    pub(super) fn observe_call(&mut self, call: &HttpCall) {
        let (n, id) = (call.n, Some(call.id));
        self.calls_of_successes += u64::from(call.status < 400);
        match &call.found {
            Found::Answer(comparison) => self.compare(call, comparison),
            Found::Failure(failure) if call.status < 500 => self.wrong.note_id(n, id, || {
                format!(
                    "the client got {} for a request that ended in {failure}",
                    call.status
                )
            }),
            Found::Failure(_) => self.given_up += 1,
            Found::Nothing if call.status == PENDING_STATUS => self
                .lost
                .note_id(n, id, || "accepted and pending, and never answered".into()),
            Found::Nothing => self.vanished.note_id(n, id, || {
                format!("the client got {}, and the answer is gone", call.status)
            }),
            Found::Overdue => self
                .overdue
                .note_id(n, id, || "accepted, and still pending at the last poll".into()),
            Found::Unknown(obstacle) => *self.obstacles.entry(*obstacle).or_default() += 1,
        }
    }

    fn compare(&mut self, call: &HttpCall, comparison: &Comparison) {
        let (n, id) = (call.n, Some(call.id));
        let Comparison {
            function,
            outcome,
            computed,
            ..
        } = comparison;
        self.compared += 1;
        *self.has_served.entry(function.clone()).or_default() |=
            call.status < 400 || self.expected_errors.contains(&n);
        if outcome != computed {
            let (computed, outcome) = (quoted_outcome(computed), quoted_outcome(outcome));
            self.wrong
                .note_id(n, id, || format!("`{function}` gives {computed}, not {outcome}"));
        } else if !comparison.was_received && WITHHOLDING_STATUSES.contains(&call.status) {
            self.withheld += 1;
        } else if !comparison.was_received {
            self.wrong.note_id(n, id, || {
                format!(
                    "the client got a response with status {} that `{function}` does not give",
                    call.status
                )
            });
        }

        self.audit.answers += 1;
        match &comparison.certificate {
            CertificateCheck::Valid => self.audit.certificates += 1,
            CertificateCheck::NotIssued => self.audit.uncertified += 1,
            CertificateCheck::Flawed { name, detail } => {
                self.audit.certificates += 1;
                let flaws = self.audit.flaws.entry(name.clone()).or_default();
                flaws.note_id(n, id, || detail.clone());
            }
        }
    }

    fn doubt(&self) -> Option<Doubt> {
        if let Some((obstacle, count)) = self.obstacles.first_key_value() {
            let (cause, remedy) = obstacle.describe();
            return Some(Doubt::new(
                format!("{count} answer(s) of functions were not compared, because {cause}"),
                remedy,
            ));
        }
        if let missing @ 1.. = self.successes.saturating_sub(self.calls_of_successes) {
            return Some(Doubt::new(
                format!("{missing} response(s) were not compared with their functions"),
                "let the run finish, send only to functions, and send at most a million requests in a trial",
            ));
        }
        if self.abandoned == 0
            && let Some((function, _)) = self.has_served.iter().find(|(_, has_served)| !**has_served)
        {
            let doubt = Doubt::new(
                format!("no request to the function `{function}` succeeded"),
                "check the causes of its errors; if their status is intended, expect it with a `check`",
            );
            return Some(doubt.untested());
        }
        (self.abandoned > 0).then(|| {
            Doubt::new(
                format!("{} request(s) got no response in time, so they may have been accepted and lost", self.abandoned),
                "make `phases.drain` longer than `wait` of [platform], and faults of the control plane shorter",
            )
        })
    }

    /// Adds the findings to `report`, except those of the audit.
    pub(super) fn finish(mut self, report: &mut CheckReport) -> (CheckResult, AuditResult) {
        let function_errors = self.function_errors.take().and_then(FunctionErrors::finish);
        let is_violated = self.wrong.count + self.lost.count + self.vanished.count > 0
            || !self.audit.flaws.is_empty()
            || function_errors.is_some();
        report.anomalies.extend(function_errors);
        let mut coverage = vec![Coverage::required(
            "responses compared with a run of their function",
            self.compared,
            "check the causes of the failures",
        )];
        let occurred = [
            ("certificates of responses verified", self.audit.certificates),
            ("correct answers that the client did not get", self.withheld),
            ("requests that the platform gave up on", self.given_up),
            ("requests whose connection broke", self.broken_off),
        ];
        let occurred = occurred.into_iter().filter(|(_, count)| *count > 0);
        coverage.extend(occurred.map(|(situation, count)| Coverage::optional(situation, count)));
        let result = CheckResult::new(
            NAME,
            &[Metric::Lost, Metric::Wrong],
            self.compared,
            is_violated,
            self.doubt(),
        );

        report.notes.push(format!(
            "{} response(s) compared with a run of their function in the same engine",
            self.compared
        ));
        report.reads += self.compared;
        report.wrong.absorb(self.wrong);
        report.lost.absorb(self.lost);
        report.overdue.absorb(self.overdue);
        report.non_monotonic.absorb(self.vanished);
        (result.covering(coverage), self.audit)
    }
}
