//! Counts the outcomes of a service's requests, and reports the responses that failed a check.

use std::collections::BTreeMap;

use tally_history::{Cause, CheckResult, Doubt, Line, Outcome, RequestRecord, Result};

use crate::checker::{Checker, Trial, step};
use crate::finding::{Example, Finding};
use crate::report::CheckReport;

#[derive(Debug, Default)]
pub(crate) struct Responses {
    /// The ids of all operations, as a bitmap in pages of 512.
    ids: BTreeMap<u64, [u64; 8]>,
    malformed: Finding,
    succeeded: u64,
    refused: u64,
    unknown: u64,
    too_slow: u64,
    /// By load: responses that were held against its checks.
    examined: Vec<u64>,
    unmet: Finding,
    undecided: Finding,
    declined: Finding,
    failed: Finding,
    recovered: Finding,
}

impl Checker for Responses {
    fn observe(&mut self, line: Line<'_>) {
        let Line::Request(RequestRecord { op, done }) = line else {
            return;
        };
        let (word, bit) = (
            &mut self.ids.entry(op.id / 512).or_default()[(op.id / 64 % 8) as usize],
            1 << (op.id % 64),
        );
        if *word & bit != 0 {
            self.malformed.note(op.id, || "recorded twice".into());
        }
        *word |= bit;
        let load = usize::from(op.load);
        self.examined.resize(self.examined.len().max(load + 1), 0);
        self.examined[load] += u64::from(done.outcome == Outcome::Ok || done.failed_check.is_some());
        let example = || {
            let step = step("request", op, done);
            let mut line: Vec<&str> = step.transcript.request.split(' ').collect();
            // Method and path identify an HTTP request; a command needs its arguments.
            if line.get(1).is_some_and(|path| path.starts_with(['/', '{'])) {
                line.truncate(2);
            }
            let check = done.failed_check.as_ref().map(|name| format!("{name}: "));
            let reason = done.reason.as_deref().unwrap_or_default();
            Example::new(
                op.id,
                format!("{}: {}{reason}", line.join(" "), check.unwrap_or_default()),
                vec![step],
            )
        };
        match done.outcome {
            Outcome::Ok => {
                self.succeeded += 1;
                if done.attempts > done.resent + 1 {
                    let detail = || format!("succeeded after {} attempts", done.attempts);
                    self.recovered.note(op.id, detail);
                }
            }
            Outcome::Fail if done.timing.sent.is_none() => {}
            Outcome::Fail => {
                self.refused += 1;
                self.declined.note_example(op.id, example);
            }
            Outcome::Unknown if done.failed_check.is_some() => {
                self.too_slow += u64::from(done.too_slow);
                self.unmet.note_example(op.id, example);
            }
            Outcome::Unknown => {
                self.unknown += 1;
                if done.cause == Some(Cause::Undecided) {
                    self.undecided.note_example(op.id, example);
                } else if done.status > 0 {
                    self.failed.note_example(op.id, example);
                }
            }
        }
    }

    fn finish(self: Box<Self>, trial: &Trial<'_>, report: &mut CheckReport) -> Result<Option<CheckResult>> {
        report.requests += self
            .ids
            .values()
            .flatten()
            .map(|word| u64::from(word.count_ones()))
            .sum::<u64>();
        report.accepted += self.succeeded;
        report.answered += self.succeeded;
        report.refused += self.refused;
        report.unknown += self.unknown;
        report.too_slow += self.too_slow;
        report.gaps.malformed.absorb(self.malformed);
        report.declined.absorb(self.declined);
        report.failed.absorb(self.failed);
        report.recovered.absorb(self.recovered);
        report.unmet.absorb(self.unmet);
        report.undecided.absorb(self.undecided);

        let loads = trial.contract.loads.iter().zip(&self.examined);
        let checked: Vec<_> = loads.filter(|(load, _)| load.has_checks).collect();
        let examined = checked.iter().map(|(_, count)| **count).sum::<u64>();
        let undecided = report.undecided.examples.first().map(|first| Doubt {
            cause: format!(
                "Tally could not evaluate {} response(s), such as that to request {}: {}",
                report.undecided.count, first.n, first.detail
            ),
            remedy: "they count neither as successes nor as failures of the service".to_owned(),
        });
        let doubt = undecided.or_else(|| {
            let (load, _) = checked.iter().find(|(_, count)| **count == 0)?;
            Some(Doubt {
                cause: format!(
                    "no request of the load `{}` succeeded, so its checks were never applied",
                    load.name
                ),
                remedy: "check the causes of the failures".to_owned(),
            })
        });
        let violated = report.unmet.count > 0;
        let applies = !checked.is_empty() || violated || doubt.is_some();
        let examined = examined.max(report.unmet.count);
        Ok(applies.then(|| CheckResult::new("responses", &[], examined, violated, doubt)))
    }
}
