//! Checks the loads with `reads` and `writes` for linearizability.
//!
//! In these loads the experiment *declares* the key and value of each request, whereas Tally generates them for a load
//! with a `model`. The loads may share keys, so their requests form one history of the register model.

use serde_json::Value;
use tally_consistency::models::register::Register;
use tally_consistency::{AnyModel, History, exposure};
use tally_history::{
    CheckResult, Coverage, Doubt, LOST_AGENTS, Line, Metric, ModelInput, ModelOutput, Observed, Outcome,
    RegisterOp, RequestRecord, Result,
};

use super::recorded::push;
use super::{add_findings, check_history, examples, model_result};
use crate::checker::{Checker, Trial, step};
use crate::report::CheckReport;

/// Two clocks drift apart by at most one part in this many: 100 ppm, twice the tolerance of a common quartz.
const CLOCK_DRIFT_DIVISOR: u64 = 10_000;

/// The largest error of a `time` that an agent measured, in nanoseconds: the `uncertainty` of its clock at the start of
/// the trial, plus the drift since then.
pub(crate) const fn margin(uncertainty: u64, time: i64) -> i64 {
    (uncertainty + time as u64 / CLOCK_DRIFT_DIVISOR) as i64
}

pub(super) fn empty() -> History {
    History::new(AnyModel::Register(Register {}))
}

/// Adds a request, if it is a read or a write. `stored_form` may shorten its key and value.
pub(super) fn add(history: &mut History, record: &RequestRecord, stored_form: fn(&str) -> String) {
    let (function, key, value, output) = match &record.op.register {
        None => return,
        Some(RegisterOp::Write { key, value }) => (
            "write",
            key,
            stored_form(value).into(),
            record.done.is_acknowledged().then_some(ModelOutput::Applied),
        ),
        Some(RegisterOp::Read { key }) => {
            let value = record.done.observed.as_ref().map(|observed| match observed {
                Observed::Absent => Value::Null,
                Observed::Value(value) => stored_form(value).into(),
            });
            ("read", key, Value::Null, value.map(ModelOutput::Value))
        }
    };
    let input = ModelInput {
        f: function.to_owned(),
        value,
        ..ModelInput::default()
    };
    let pushed = push(history, record, stored_form(key).into(), input, output);
    debug_assert!(pushed.is_ok(), "a register takes any value");
}

/// The start of a long text and a digest of it, so that memory does not grow with the size of values.
fn abridged(text: &str) -> String {
    const MAX_CHARS: usize = 80;
    match text.char_indices().nth(MAX_CHARS) {
        Some((at, _)) => format!(
            "{}... #{:.32}",
            &text[..at],
            blake3::hash(text.as_bytes()).to_hex().as_str()
        ),
        None => text.to_owned(),
    }
}

#[derive(Debug)]
pub(crate) struct Declared {
    history: History,
    reads: u64,
    writes: u64,
    /// Whether any read returned a value.
    has_read_value: bool,
    /// Whether a read found no value in a successful response that looks like a JSON object.
    has_object_without_value: bool,
}

impl Default for Declared {
    fn default() -> Self {
        Self {
            history: empty(),
            reads: 0,
            writes: 0,
            has_read_value: false,
            has_object_without_value: false,
        }
    }
}

impl Checker for Declared {
    fn observe(&mut self, line: Line<'_>) {
        let Line::Request(record) = line else { return };
        match record.op.register {
            Some(RegisterOp::Write { .. }) if record.done.outcome != Outcome::Fail => self.writes += 1,
            Some(RegisterOp::Read { .. }) if record.done.observed.is_some() => self.reads += 1,
            _ => return,
        }
        let done = &record.done;
        match done.observed {
            Some(Observed::Value(_)) => self.has_read_value = true,
            Some(Observed::Absent) if done.status.is_some_and(tally_history::Status::is_success) => {
                self.has_object_without_value |= done
                    .transcript
                    .as_ref()
                    .is_some_and(|transcript| transcript.response.contains('{'));
            }
            _ => {}
        }
        add(&mut self.history, record, abridged);
    }

    fn finish(self: Box<Self>, trial: &Trial<'_>, report: &mut CheckReport) -> Result<Option<CheckResult>> {
        let Self {
            mut history,
            reads,
            writes,
            has_read_value,
            has_object_without_value,
        } = *self;
        if reads == 0 && trial.contract.loads.iter().all(|load| !load.reads_keys) {
            return Ok(None);
        }

        let metrics = [Metric::Wrong, Metric::Conflicting];
        let cannot_tell = |cause: &str, remedy: &str| {
            let doubt = Doubt::new(cause, remedy);
            Some(CheckResult::new("register", &metrics, 0, false, Some(doubt)))
        };
        if trial.reader.document::<Vec<String>>(LOST_AGENTS)?.is_some() {
            return Ok(cannot_tell(
                "the reads were not checked, because a lost agent may have written values that it did not report",
                "run it again",
            ));
        }
        if has_object_without_value && !has_read_value && trial.contract.has_coverage {
            return Ok(cannot_tell(
                "no read returned a value, although responses had content",
                "compare `value` of `reads` with the responses: `--once` prints one",
            ));
        }

        report.reads += reads;
        history.declare(trial.contract.initial);
        history.sort();
        let acknowledged = history
            .operations()
            .iter()
            .filter(|op| op.is_acknowledged_write());
        let first_acknowledged = acknowledged.map(|op| op.end as u64).min();
        let coverage = coverage(&history, trial);

        if let Some(uncertainty) = trial.contract.clock_uncertainty {
            history.widen(|time| margin(uncertainty, time));
        }
        let model_report = check_history(&history, trial.options, &|| {});
        let (mut examples, cited) = examples(&history, &model_report);
        let lines = trial.fetch(&cited)?;
        for cited in examples.iter_mut().flat_map(|(_, example)| &mut example.evidence) {
            if let Some(RequestRecord { op, done }) =
                lines.get(&cited.op).and_then(|lines| lines.record.as_ref())
            {
                *cited = step(if cited.action == "read" { "read" } else { "write" }, op, done);
            }
        }

        add_findings(&model_report, examples, report);
        let doubt = model_result("register", &model_report, None)
            .doubt
            .or_else(|| trial.untested_fault_doubt(first_acknowledged?));
        let result = CheckResult::new(
            "register",
            &metrics,
            reads + writes,
            !model_report.counts.is_empty(),
            doubt,
        );
        Ok(Some(result.covering(coverage)))
    }
}

/// A write counts only if a read returned it after it was acknowledged. It tests a fault only if that read came
/// after the fault began.
fn coverage(history: &History, trial: &Trial<'_>) -> Vec<Coverage> {
    let retained = exposure(history).retained;
    let witnessed_writes = retained
        .iter()
        .map(|(acknowledged, last_read)| (*acknowledged as u64, *last_read as u64));
    let mut coverage = vec![Coverage::required(
        "writes that a later read returned",
        retained.len() as u64,
        "raise the rate of the load with `reads`",
    )];
    let shielded = crate::restarts::ShieldedLosses::of_history(trial, history);
    coverage.extend(crate::restarts::coverage(trial, &shielded));
    coverage.extend(trial.fault_coverage(
            witnessed_writes,
            "use more keys, or read more often than you write, so that a key is read after the fault before it is overwritten",
        ));
    coverage
}
