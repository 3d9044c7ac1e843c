//! Checks each load that has a consistency `model`, such as a register or a queue.
//!
//! `tally_consistency` finds the violations. This module gives it the recorded operations, attaches the requests and
//! responses as evidence, and adds a doubt if the load did not put the model to the test.

mod coverage;
mod recorded;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use tally_consistency::{Anomaly, Budget, Class, History, Report, Violation};
use tally_history::{
    CheckResult, Doubt, Line, Metric, ModelStep, Plugin, Result, Step, Tail, TrialReader, Validity,
    read_history,
};

use self::recorded::{Recorded, Recordings};
use crate::checker::{Checker, Options, Trial, step};
use crate::finding::{Example, Finding};
use crate::model_time::trial_time;
use crate::report::CheckReport;

pub(crate) fn new(trial: &Trial<'_>) -> Result<Box<dyn Checker>> {
    Ok(Box::new(Recordings::open(trial.reader, &trial.contract)?))
}

/// Checks a history within the limits of `options`; `on_poll` is called now and then during a long search.
pub fn check_history(history: &History, options: &Options, on_poll: &dyn Fn()) -> Report {
    let start = Instant::now();
    let is_expired = || {
        on_poll();
        start.elapsed() >= options.time_limit
    };
    tally_consistency::check(
        history,
        &Budget {
            is_expired: &is_expired,
            memory: options.memory_limit,
        },
    )
}

/// The result of the checker `name`, with `doubt` in place of its own if there is one.
pub fn model_result(name: &str, model_report: &Report, doubt: Option<Doubt>) -> CheckResult {
    let model_doubt = model_report
        .undecided
        .clone()
        .or_else(|| model_report.unexplained.clone())
        .map(|model_doubt| Doubt::new(model_doubt.cause, model_doubt.remedy));
    let metrics = [
        Metric::Lost,
        Metric::Duplicated,
        Metric::Wrong,
        Metric::Conflicting,
    ];
    CheckResult {
        anomalies: model_report
            .counts
            .iter()
            .map(|(anomaly, count)| (anomaly.to_string(), *count))
            .collect(),
        ..CheckResult::new(
            name,
            &metrics,
            model_report.examined,
            !model_report.counts.is_empty(),
            doubt.or(model_doubt),
        )
    }
}

/// A violation with its operations, in the order of its cycle or else of time. They have no transcripts.
pub fn model_example(history: &History, violation: &Violation) -> Example {
    let ops = history.operations();
    let steps = violation
        .operations
        .iter()
        .map(|index| &ops[*index])
        .enumerate()
        .map(|(position, op)| Step {
            action: op.verb().to_owned(),
            op: op.id,
            sent: Some(trial_time(op.start)),
            // `i64::MAX` stands for an operation that was not seen to end.
            done: (op.end < i64::MAX).then_some(trial_time(op.end)),
            model: Some(ModelStep {
                summary: history.describe(op),
                client: op.client,
                node: None,
                dependency: violation.cycle.get(position).cloned(),
            }),
            ..Step::default()
        });
    let mut steps: Vec<_> = steps.collect();
    if violation.cycle.is_empty() {
        steps.sort_by_key(|step| (step.sent, step.op));
    }
    Example::new(ops[violation.operations[0]].id, violation.sentence.clone(), steps)
}

impl Checker for Recordings {
    fn observe(&mut self, line: Line<'_>) {
        if let Line::Request(record) = line {
            self.add(record);
        }
    }

    fn finish(self: Box<Self>, trial: &Trial<'_>, report: &mut CheckReport) -> Result<Option<CheckResult>> {
        for mut recorded in self.close(report.gaps.torn_history) {
            if recorded.is_misread {
                // Drops every operation: a misread history would show violations that did not happen.
                recorded.history.truncate(i64::MIN);
            }
            check(&mut recorded, trial, report)?;
        }
        // Each load has its own result, which `check` has added to the report.
        Ok(None)
    }
}

fn check(recorded: &mut Recorded, trial: &Trial<'_>, report: &mut CheckReport) -> Result<()> {
    let mut model_report = check_history(&recorded.history, trial.options, &|| {});
    // A violation counts only if it remains without the replies that may be errors.
    if !model_report.counts.is_empty()
        && let Some(doubt) = recorded.discount_doubtful_replies()
    {
        model_report = check_history(&recorded.history, trial.options, &|| {});
        recorded.doubt = model_report.counts.is_empty().then_some(doubt);
    }
    let history = &recorded.history;
    let examples = examples_with_transcripts(recorded, &model_report, trial)?;
    add_findings(&model_report, examples, report);
    report.reads += model_report.examined;
    let doubt = recorded
        .doubt
        .clone()
        .or_else(|| doubt_if_untested(recorded, trial));
    let name = format!("{}: {}", recorded.load, history.model());
    let mut result = model_result(
        &name,
        &model_report,
        doubt.or_else(|| coverage::doubt_if_stalled(recorded, trial)),
    );
    if model_report.counts.is_empty() {
        result = result.covering(coverage::situations(recorded, &model_report, trial));
    }

    report.undelivered += model_report.undelivered;
    if model_report.undelivered > 0 && result.validity == Validity::Valid {
        let cause = format!(
            "{} acknowledged element(s) of the load `{}` were never delivered, probably because the responses to their dequeues were lost",
            model_report.undelivered, recorded.load
        );
        let remedy = "to decide `lost == 0`, give the load an `ack`";
        report.loss_doubt.get_or_insert_with(|| Doubt::new(cause, remedy));
    }
    report.checkers.push(result);
    Ok(())
}

/// The explained violations, with the request, response and node of each operation that they cite.
fn examples_with_transcripts(
    recorded: &Recorded,
    model_report: &Report,
    trial: &Trial<'_>,
) -> Result<Vec<(Anomaly, Example)>> {
    let (mut examples, cited) = examples(&recorded.history, model_report);
    let lines = trial.fetch(&cited)?;
    let records = lines
        .values()
        .filter_map(|lines| lines.record.as_ref())
        .chain(&recorded.final_reads);
    let records: BTreeMap<_, _> = records.map(|record| (record.op.id, record)).collect();
    for (anomaly, example) in &mut examples {
        for cited in &mut example.evidence {
            if let (Some(record), Some(model)) = (records.get(&cited.op), &mut cited.model) {
                cited.transcript = step("", &record.op, &record.done).transcript;
                model.node = record
                    .op
                    .node
                    .and_then(|node| trial.contract.nodes.get(usize::from(node)).cloned());
            }
        }
        if !matches!(anomaly, Anomaly::Lost | Anomaly::Duplicated) {
            example.detail = format!("{anomaly}: {}", example.detail);
        }
    }

    Ok(examples)
}

/// Adds the violations to the findings of their classes.
fn add_findings(model_report: &Report, mut examples: Vec<(Anomaly, Example)>, report: &mut CheckReport) {
    for (anomaly, count) in &model_report.counts {
        let finding = match anomaly.class() {
            Class::Lost => &mut report.lost,
            Class::Duplicated => &mut report.duplicated,
            Class::Wrong => &mut report.wrong,
            Class::Conflicting => &mut report.conflicting,
        };
        let of_this_anomaly = examples
            .extract_if(.., |(kind, _)| kind == anomaly)
            .map(|(_, example)| example);
        finding.absorb(Finding {
            count: *count,
            examples: of_this_anomaly.collect(),
        });
    }
}

/// The violations that are explained, and the ids of their operations.
fn examples(history: &History, model_report: &Report) -> (Vec<(Anomaly, Example)>, BTreeSet<u64>) {
    let examples: Vec<_> = model_report
        .violations
        .iter()
        .map(|violation| (violation.anomaly, model_example(history, violation)))
        .collect();
    let cited = examples
        .iter()
        .flat_map(|(_, example)| &example.evidence)
        .map(|step| step.op)
        .collect();
    (examples, cited)
}

/// The doubt if there was nothing to lose before a fault, or nothing to show a loss after it.
fn doubt_if_untested(recorded: &Recorded, trial: &Trial<'_>) -> Option<Doubt> {
    let ops = recorded.history.operations();
    let load = &recorded.load;
    let acknowledged_writes = || ops.iter().filter(|op| op.is_acknowledged_write());
    let first_write = acknowledged_writes().map(|op| trial_time(op.end)).min()?;
    if let Some(doubt) = trial.untested_fault_doubt(first_write) {
        return Some(doubt);
    }

    let kind = recorded.history.model().kind();
    let is_lock = kind.has_holders;
    let lacks_final_reads = || {
        let expected = recorded.final_reads.len().max(1);
        ops.iter().filter(|op| op.is_final).count() < expected
    };
    let cause = if is_lock {
        let last_acquire = acknowledged_writes()
            .filter(|op| op.function() == "acquire")
            .map(|op| trial_time(op.end))
            .max()?;
        let fault = trial.faults.iter().find(|fault| {
            fault
                .effective
                .as_ref()
                .is_some_and(|effect| last_acquire < effect.at)
        })?;
        format!(
            "the load `{load}` acquired no lock after the fault `{}`",
            fault.name
        )
    } else if kind.needs_final_reads && lacks_final_reads() {
        let failed = recorded
            .final_reads
            .iter()
            .rfind(|read| read.done.cause.is_some());
        let reply = failed.map(|read| format!(": {}", step("", &read.op, &read.done).transcript.response));
        format!(
            "some keys of the load `{load}` could not be read at the end{}",
            reply.unwrap_or_default()
        )
    } else {
        return None;
    };
    Some(Doubt::new(
        cause,
        "check that the service recovers, and give it more time after the last fault",
    ))
}

/// The name and history of each load with a model, and whether it is misread.
pub(crate) fn histories(
    reader: &TrialReader,
    plugins: &[&dyn Plugin],
) -> Result<Vec<(String, History, bool)>> {
    let contract = reader.contract()?.unwrap_or_default();
    let mut recordings = Recordings::open(reader, &contract)?;
    let tail = read_history(&reader.history_path(), plugins, |line| {
        if let Line::Request(record) = line.overtime_as_request() {
            recordings.add(record);
        }
    })?;
    let recorded = recordings.close(tail != Tail::Clean).into_iter();
    let recorded = recorded.map(|recorded| (recorded.load, recorded.history, recorded.is_misread));
    Ok(recorded.collect())
}
