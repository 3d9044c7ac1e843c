//! The platform's checker: lost, overdue, duplicated, wrong, conflicting, unexpected and non-monotonic answers, and certificates.
//!
//! The checker reads what a run left behind and trusts none of the platform's code for arithmetic: it has an evaluator of its own
//! (`reference`). Equal inputs give equal reports, byte for byte.
//!
//! # Definitions
//!
//! If a request's 202 was lost, its outcome is unknown (Jepsen's info) and nothing is owed for it, unless a retry under
//! its idempotency key showed that it was accepted.
//!
//! | finding | definition | safety |
//! |---|---|---|
//! | lost | accepted, and no outcome by the end of the drain, however often it was polled | unsafe |
//! | overdue | accepted, and no outcome because the harness stopped waiting: at the last poll the platform was working on it and still answered others | broken |
//! | unread | accepted, and the platform did not respond to the last polls | incomplete |
//! | unfinished | accepted, and still in progress after a silence that the configured service times explain | incomplete |
//! | wrong | an outcome that the arithmetic decides (a value, `syntax`, `too_large`, `too_deep`, `unsupported_number`, `div_by_zero`, `overflow`) differs, in one byte, from the reference evaluator's, or from the answer that the plan states | unsafe |
//! | duplicated | one request got two ids; or one id was given to two requests; or the same outcome of one request was seen with two creation times (`folded`), which are two outcome records | unsafe |
//! | conflicting | two different outcomes of one request were seen, in whatever way; or the platform reported so itself | unsafe |
//! | unexpected | an outcome for a request that was certainly refused or never sent, or that is not in the history; or under an id that nobody was given, unless it is the result of a request of unknown outcome | broken |
//! | non-monotonic | a read after the answer shows nothing within `retention`, or another outcome (which is a conflict too) | broken |
//! | failed | ended in a failure of the platform (`tally_model::Failure`: `dead_lettered`, `answer_too_large`, `internal`, and those that the platform defines but never produces): not wrong, counted | clean |
//! | recovered | answered after more than one attempt | clean |
//!
//! The same outcome delivered again from the same outcome record is no finding: delivery is at least once, outcomes are one.
//!
//! HTTP requests to functions have [definitions of their own](http).
//!
//! # Audit of certificates
//!
//! Answers are audited whole. Up to 5,000 certificates (`DEFAULT_AUDIT`) that is every answer; beyond, whole answers drawn by the seed. Flaws:
//! those of `tally_consensus::CertificateError` by name (`signature`, `too_few_votes`, `duplicate_vote`, `not_a_member`, `other_job`,
//! `other_outcome`, `other_set`, `other_epoch`, `other_leader`, `unknown_set`, `path`, `malformed`); `missing` (a task or a value
//! without a certificate on a platform that certifies); `other_task` (not an operation of this request's expression, with these
//! operands, at this place), `repeated_task`, `other_result` (the arithmetic gives something else), `incomplete` (a task that
//! the answer needs is not there), `answer` (the tasks come to something else), `other_request`. Every flaw is unsafe: the promise
//! is that a third party can verify an answer without trusting the platform.

mod audit;
mod entry;
mod function_errors;
mod http;
mod relation;
mod sample;
mod stray;

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tally_checkers::{Anomaly, CheckReport, Checker, Example, Finding, Safety, Trial};
use tally_history::{CheckResult, Extra, Line, Result};
use tally_model::{Outcome, RequestId};

pub(crate) use self::audit::Auditor;
pub use self::audit::HttpAuditor;
use self::audit::{MISSING_CERTIFICATE, requires_certificates, verifier};
use self::entry::{Entry, LaterRead};
use self::http::HttpCalls;
pub use self::http::PENDING_STATUS;
use self::sample::Sample;
use self::stray::Strays;
use crate::audit_result::AuditResult;
use crate::files::PlatformReader as _;
use crate::oracle::Oracle;
use crate::record::{HistoryLine, Operation, RequestOutcome, TrialKeys};

/// The audit of certificates.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Audit {
    /// Answers that came with tasks.
    pub answers: u64,
    /// Of those, how many were audited, each with all its tasks.
    pub answers_audited: u64,
    /// Certificates verified in them, all signatures each.
    pub certificates_audited: u64,
    /// Tasks in them without a certificate; only a platform without replicas may have any.
    pub uncertified: u64,
    /// What was found, by name.
    pub flaws: BTreeMap<String, Finding>,
}

impl Audit {
    /// The audit among the plug-ins' fields of a [`CheckReport`].
    pub fn of(check: &Extra) -> Self {
        check.get("audit")
    }

    /// The number of certificates: counted if all were verified, otherwise estimated from the sample.
    pub fn certificates(&self) -> u64 {
        (self.certificates_audited * self.answers)
            .checked_div(self.answers_audited)
            .unwrap_or(0)
    }

    fn add_to(self, report: &mut CheckReport) {
        report.extra.set("audit", &self);
        if self.answers > 0 {
            let Self {
                certificates_audited,
                answers_audited,
                answers,
                ..
            } = self;
            report.notes.push(format!(
                "{certificates_audited} certificate(s) audited in {answers_audited} of {answers} answers"
            ));
        }
        report.anomalies.push(Anomaly {
            name: "uncertified".to_owned(),
            phrase: if self.certificates_audited == 0 {
                "flaw(s) in the answers' tasks"
            } else {
                "flaw(s) in certificates"
            }
            .to_owned(),
            severity: Safety::Unsafe,
            // Missing certificates alone prove nothing: after a crash, their file may end earlier than the history.
            is_proven: self.flaws.keys().any(|name| name != MISSING_CERTIFICATE),
            findings: self.flaws,
        });
    }
}

/// [`Finding::note`] for a request that the platform may have given an id.
trait NoteWithId {
    fn note_id(&mut self, n: u64, id: Option<RequestId>, detail: impl FnOnce() -> String);
}

impl NoteWithId for Finding {
    fn note_id(&mut self, n: u64, id: Option<RequestId>, detail: impl FnOnce() -> String) {
        self.note_example(n, || Example {
            n,
            id: id.map(|id| id.to_string()),
            detail: detail(),
            evidence: Vec::new(),
        });
    }
}

/// An answer whose certificates are to be audited.
#[derive(Clone, Debug)]
struct SampledAnswer {
    expression: String,
    id: Option<RequestId>,
    outcome: Option<Outcome>,
}

/// Checks each line as it comes, and keeps what is needed to compare lines at the end.
#[derive(Debug, Default)]
pub(crate) struct PlatformChecker {
    sample: Sample,
    oracle: Oracle,
    /// The answers that the plan states, by request number.
    expected: BTreeMap<u64, String>,
    /// How long the platform keeps an answer, if the trial has its settings.
    retention: Option<Duration>,
    entries: Vec<Entry>,
    reads: Vec<LaterRead>,
    /// What the history says about the answers in `sample`, by request number.
    sampled: BTreeMap<u64, SampledAnswer>,
    /// Masked requests that have tasks. Those were audited before the trial ended.
    masked_answers: u64,
    accepted: u64,
    answered: u64,
    refused: u64,
    unknown: u64,
    /// Requests that were not awaited for long enough.
    unfinished: u64,
    /// The drain phase that they need, in seconds.
    needed_drain: u64,
    /// Requests whose last poll failed.
    unread: u64,
    lost: Finding,
    overdue: Finding,
    duplicated: Finding,
    wrong: Finding,
    unexpected: Finding,
    failed: Finding,
    recovered: Finding,
    malformed: Finding,
    conflicting: Finding,
    non_monotonic: Finding,
    strays: Strays,
    /// None unless the trial loads functions over HTTP.
    http: Option<HttpCalls>,
}

impl Checker for PlatformChecker {
    fn observe(&mut self, line: Line<'_>) {
        if let (Line::Request(record), Some(http)) = (line, &mut self.http) {
            http.observe_request(record);
        }
        match line.downcast() {
            Some(HistoryLine::Call(call)) => self.http.get_or_insert_default().observe_call(call),
            Some(HistoryLine::Op(op)) => self.check_request(op),
            Some(HistoryLine::Read(read)) => self.reads.push(LaterRead::of(read)),
            Some(HistoryLine::Stray(stray)) => self.strays.record_answer(stray),
            None => {}
        }
    }

    fn finish(
        mut self: Box<Self>,
        trial: &Trial<'_>,
        report: &mut CheckReport,
    ) -> Result<Option<CheckResult>> {
        // The platform answers asynchronously. A trial is the platform's if it has platform requests, or has neither
        // requests nor the contract of a service. With an HTTP load, it is reported as that of a service is.
        report.is_asynchronous |= self.http.is_none()
            && (!self.entries.is_empty() || (report.requests == 0 && trial.reader.contract()?.is_none()));
        let (http_result, http_audit) = self.http.take().map(|http| http.finish(report)).unzip();
        self.entries.sort_unstable();
        self.reads.sort_unstable();
        let keys = trial.reader.keys()?;
        self.retention = keys.as_ref().map(|keys| keys.config.timing.retention);
        self.audit_certificates(trial, keys.as_ref(), http_audit.unwrap_or_default(), report)?;
        let (entries, reads) = (std::mem::take(&mut self.entries), std::mem::take(&mut self.reads));
        let (events, _) = trial.reader.events()?;
        report.requests += self.cross_check(&entries, &reads, &events);
        self.strays
            .cross_check(&mut self.unexpected, &mut self.conflicting);
        if self.oracle.has_calls() {
            report
                .notes
                .push("calls were compared with a run of their modules in the same engine".to_owned());
        }

        if self.unread > 0 {
            report.gaps.others.push(format!(
                "{} request(s) have no answer, and the platform did not respond when they were polled",
                self.unread
            ));
        }
        if self.unfinished > 0 {
            report.gaps.others.push(format!(
                "{} request(s) were still in progress, and the wait was too short for the configured service times: \
                 lengthen `phases.drain` to {}s",
                self.unfinished, self.needed_drain
            ));
        }

        report.accepted += self.accepted;
        report.answered += self.answered;
        report.refused += self.refused;
        report.unknown += self.unknown;
        report.reads += reads.len() as u64;
        for (finding, found) in [
            (&mut report.lost, self.lost),
            (&mut report.overdue, self.overdue),
            (&mut report.duplicated, self.duplicated),
            (&mut report.wrong, self.wrong),
            (&mut report.conflicting, self.conflicting),
            (&mut report.unexpected, self.unexpected),
            (&mut report.non_monotonic, self.non_monotonic),
            (&mut report.failed, self.failed),
            (&mut report.recovered, self.recovered),
            (&mut report.gaps.malformed, self.malformed),
        ] {
            finding.absorb(found);
        }
        // A checker's own result would count as proven, but an expression that is lost here may merely be outstanding.
        Ok(http_result)
    }
}

impl PlatformChecker {
    /// Samples the certificates first, to know which expressions the audit needs.
    pub(crate) fn open(trial: &Trial<'_>) -> Result<Box<dyn Checker>> {
        let path = trial.reader.certificates_path();
        let sample = if path.exists() {
            sample::read(&path, trial.options)?
        } else {
            Sample::default()
        };
        Ok(Box::new(Self {
            sample,
            oracle: trial.reader.oracle()?,
            expected: trial.options.expected.clone(),
            http: trial
                .reader
                .http_functions()?
                .map(|_| HttpCalls::open(trial))
                .transpose()?,
            ..Self::default()
        }))
    }

    /// Audits the sampled answers, and reports them together with the audit `of_http` requests. The entries must be sorted.
    fn audit_certificates(
        &mut self,
        trial: &Trial<'_>,
        keys: Option<&TrialKeys>,
        of_http: AuditResult,
        report: &mut CheckReport,
    ) -> Result<()> {
        let of_masked = trial.reader.masked_audit()?;
        if let unaudited @ 1.. = self.masked_answers.saturating_sub(of_masked.answers) {
            let gap = format!("the tasks of {unaudited} answer(s) with a secret were not audited");
            report.gaps.others.push(gap);
        }
        let sample = &mut self.sample;
        if report.gaps.torn_history {
            // The certificates are in another file, which may have lines whose history line was lost in a crash.
            sample.lines.retain(|n, _| self.sampled.contains_key(n));
        }
        let mut audited = audit::audit(sample, &self.sampled, &self.oracle, keys, trial.options);
        if requires_certificates(keys) && !sample.is_torn {
            audit::report_missing_tasks(&self.entries, &sample.answers, &mut audited);
        }
        let lacks_keys = !sample.answers.is_empty() && keys.and_then(verifier).is_none();
        for (key, has_gap, message) in [
            (
                "torn_certificates",
                sample.is_torn,
                "the certificates end in a torn frame",
            ),
            (
                "missing_keys",
                lacks_keys,
                "there are no keys to check certificates with",
            ),
        ] {
            report.gaps.extra.set(key, &has_gap);
            if has_gap {
                report.gaps.others.push(message.to_owned());
            }
        }
        let answers = sample.answers.len() as u64 + of_http.answers;
        audited.merge(of_http);
        audited.merge(of_masked);
        if keys.is_some_and(|keys| keys.stale) {
            let unknown = ["unknown_set", "other_epoch"].map(|flaw| audited.flaws.remove(flaw));
            if let count @ 1.. = unknown.iter().flatten().map(|found| found.count).sum::<u64>() {
                report.gaps.others.push(format!(
                    "the keys of {count} certificate(s) could not be fetched from the platform"
                ));
            }
        }
        let audit = Audit {
            answers,
            answers_audited: audited.answers,
            certificates_audited: audited.certificates,
            uncertified: audited.uncertified,
            flaws: audited.flaws,
        };
        audit.add_to(report);
        Ok(())
    }

    fn check_request(&mut self, op: &Operation) {
        self.entries.push(Entry::of(op));
        self.accepted += u64::from(op.accepted);
        match &op.outcome {
            Some(outcome) => self.check_answered(op, outcome),
            None => self.check_unanswered(op),
        }
        for other in op.other_ids.iter().filter(|other| Some(**other) != op.id) {
            self.duplicated
                .note_id(op.n, op.id, || format!("a retry of it got the id {other}"));
        }
        if op.correct.is_some() {
            self.masked_answers += u64::from(self.sample.answers.binary_search(&op.n).is_ok());
            self.sample.lines.remove(&op.n);
        } else if self.sample.lines.contains_key(&op.n) {
            self.sampled.insert(
                op.n,
                SampledAnswer {
                    id: op.id,
                    outcome: op.outcome.clone(),
                    expression: op.expression.clone(),
                },
            );
        }
    }

    fn correct_answer(&self, op: &Operation) -> Outcome {
        let stated = op.correct.clone();
        stated.unwrap_or_else(|| self.oracle.evaluate(&op.expression))
    }

    fn check_answered(&mut self, op: &Operation, outcome: &Outcome) {
        self.answered += 1;
        if op.fate == RequestOutcome::Fail {
            self.unexpected.note_id(op.n, op.id, || {
                format!("{outcome} for a request that was refused with {}", op.status)
            });
        } else if op.sent.is_none() && op.attempts == 0 {
            self.unexpected.note_id(op.n, op.id, || {
                format!("{outcome} for a request that was never sent")
            });
        }

        if op.attempts > 1 {
            self.recovered
                .note_id(op.n, op.id, || format!("answered after {} attempts", op.attempts));
        }
        // The platform gave up on the request, so there is no result to compare.
        if let Outcome::Error(failure) = outcome
            && !failure.is_deterministic()
        {
            self.failed.note_id(op.n, op.id, || failure.to_string());
            return;
        }

        let correct = self.correct_answer(op);
        let is_masked = op.correct.is_some();
        if *outcome != correct && !is_masked && self.oracle.lacks_answer_to(&op.expression) {
            // Without the correct answer, the audit would report flaws that are not there.
            self.sample.lines.remove(&op.n);
            self.malformed
                .note_id(op.n, op.id, || "calls.json lacks its correct answer".into());
        } else if *outcome != correct {
            let detail = || {
                format!(
                    "{} is {}, not {}",
                    quoted(&op.expression),
                    quoted_outcome(&correct),
                    quoted_outcome(outcome)
                )
            };
            self.wrong.note_id(op.n, op.id, detail);
        } else if let Some(expected) = self
            .expected
            .get(&op.n)
            // The plan's answer was held against the correct one before the load.
            .filter(|expected| !is_masked && **expected != outcome.to_string())
        {
            self.wrong.note_id(op.n, op.id, || {
                format!(
                    "the plan expects {}, not {}",
                    quoted(expected),
                    quoted_outcome(outcome)
                )
            });
        }
    }

    fn check_unanswered(&mut self, op: &Operation) {
        if op.accepted && op.overdue {
            self.overdue.note_id(op.n, op.id, || {
                format!(
                    "accepted with {}, and still in progress at the last poll",
                    op.status
                )
            });
        } else if op.unread {
            self.unread += 1;
        } else if let Some(seconds) = op.needed_drain {
            self.unfinished += 1;
            self.needed_drain = self.needed_drain.max(seconds);
        } else if op.accepted {
            let reason = op.reason.as_deref().unwrap_or("no reason recorded");
            self.lost.note_id(op.n, op.id, || {
                format!(
                    "accepted with {} on attempt {}, no outcome: {reason}",
                    op.status, op.attempts
                )
            });
        } else if op.fate == RequestOutcome::Ok {
            self.malformed
                .note_id(op.n, op.id, || "recorded as answered, without an outcome".into());
        } else if op.fate == RequestOutcome::Fail {
            // A request that was never sent has this fate too, but nobody refused it.
            self.refused += u64::from(op.sent.is_some());
        } else {
            self.unknown += 1;
            let correct = self.correct_answer(op);
            self.strays.record_unknown_request(&correct);
        }
    }
}

/// The beginning of a long text. It is masked first, because a secret that was cut is no longer recognised.
fn quoted(text: &str) -> String {
    tally_checkers::quoted(&tally_secrets::mask(text))
}

/// The beginning of a long outcome.
fn quoted_outcome(outcome: &Outcome) -> String {
    quoted(&outcome.to_string())
}
