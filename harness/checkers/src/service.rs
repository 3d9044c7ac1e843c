//! The checkers of a service's history, and the interface that they share.

mod durability;
mod register;
mod responses;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use tally_history::{
    CheckResult, Completion, Contract, Doubt, FaultRecord, HistoryError, Metric, Observed, Op, ReadBack,
    RegisterOp, RequestRecord, Step, Transcript, Validity, fold_frames, parse_line,
};

use crate::line::Line;
use crate::report::CheckReport;

/// Tests one promise of a service. It sees the lines of the history in any order, and its result must not depend on that order.
pub(crate) trait Checker: Send {
    /// Takes one completed operation.
    fn observe(&mut self, op: &Op, done: &Completion);

    /// Takes one read-back of an acknowledged write.
    fn observe_read_back(&mut self, _read: &ReadBack) {}

    /// Adds the violations to `report` and returns the result; none if the experiment does not make this promise.
    fn finish(
        self: Box<Self>,
        trial: &Trial<'_>,
        report: &mut CheckReport,
    ) -> Result<Option<CheckResult>, HistoryError>;
}

/// Every checker.
pub(crate) fn checkers() -> Vec<Box<dyn Checker>> {
    vec![
        Box::<responses::Responses>::default(),
        Box::<durability::Durability>::default(),
        Box::<register::Register>::default(),
    ]
}

/// What a checker may know besides the operations.
#[derive(Debug)]
pub(crate) struct Trial<'a> {
    pub(crate) contract: &'a Contract,
    pub(crate) faults: &'a [FaultRecord],
    pub(crate) history: &'a Path,
    pub(crate) threads: usize,
}

/// All lines about one operation.
#[derive(Debug, Default)]
struct Lines {
    record: Option<RequestRecord>,
    /// In the order of time.
    read_backs: Vec<ReadBack>,
}

impl Trial<'_> {
    /// Reads the history again for the few operations that serve as evidence, so that checkers need not keep any text.
    fn fetch(&self, ids: &BTreeSet<u64>) -> Result<BTreeMap<u64, Lines>, HistoryError> {
        let mut all = BTreeMap::<u64, Lines>::new();
        if ids.is_empty() {
            return Ok(all);
        }
        let start = <(Vec<RequestRecord>, Vec<ReadBack>)>::default;
        let (parts, _) = fold_frames(self.history, self.threads, start, |part, line, frame| {
            match parse_line(line, frame, self.history)? {
                Line::Asked(record) if ids.contains(&record.op.id) => part.0.push(record),
                Line::Kept(read) if ids.contains(&read.n) => part.1.push(read),
                _ => {}
            }
            Ok(())
        })?;
        for (records, reads) in parts {
            for record in records {
                let id = record.op.id;
                all.entry(id).or_default().record = Some(record);
            }
            for read in reads {
                all.entry(read.n).or_default().read_backs.push(read);
            }
        }
        for lines in all.values_mut() {
            lines.read_backs.sort_by_key(|read| (read.at, read.check));
        }
        Ok(all)
    }

    /// The doubt that a fault tested nothing, if it was due to end before the first write was acknowledged.
    fn untested_fault(&self, first_acknowledged: u64) -> Option<Doubt> {
        let fault = self.faults.iter().find(|fault| {
            let end = fault.planned.saturating_add(fault.duration);
            let effective = fault.effective.as_ref();
            effective.is_some_and(|effect| effect.at.max(end) <= first_acknowledged)
        })?;
        Some(Doubt {
            cause: format!(
                "no write was acknowledged before the fault `{}`, so the fault tested nothing",
                fault.name
            ),
            remedy: "start the fault later, or find out why the first writes failed".to_owned(),
        })
    }
}

/// The result of a checker. `doubt` must be present if nothing was examined.
fn result(
    checker: &str,
    metrics: &[Metric],
    examined: u64,
    violated: bool,
    doubt: Option<Doubt>,
) -> CheckResult {
    debug_assert!(examined > 0 || violated || doubt.is_some());
    CheckResult {
        checker: checker.to_owned(),
        validity: match (violated, &doubt) {
            (true, _) => Validity::Violated,
            (false, Some(_)) => Validity::CannotTell,
            (false, None) => Validity::Valid,
        },
        examined,
        doubt,
        metrics: metrics.to_vec(),
    }
}

/// An operation as evidence.
fn step(action: &str, op: &Op, done: &Completion) -> Step {
    let (key, value) = match (&op.register, &done.observed) {
        (Some(RegisterOp::Write { key, value }), _)
        | (Some(RegisterOp::Read { key }), Some(Observed::Value(value))) => (Some(key), Some(value)),
        (Some(RegisterOp::Read { key }), _) => (Some(key), None),
        (None, _) => (None, None),
    };
    let mut transcript = done.transcript.clone().unwrap_or_else(|| Transcript {
        request: op.function.clone(),
        response: match (done.status, &done.reason) {
            (0, Some(reason)) => reason.clone(),
            (status, _) => status.to_string(),
        },
    });
    if done.attempts > 1 {
        transcript.response += &format!(" (sent {} times)", done.attempts);
    }
    Step {
        action: action.to_owned(),
        op: op.id,
        sent: done.timing.sent,
        done: done.timing.done,
        key: key.cloned(),
        value: value.cloned(),
        transcript,
    }
}
