//! The fault log: when each fault took effect and was healed, and how the system coped.

use std::collections::BTreeMap;

use tally_history::{CheckResult, Effect, FaultRecord, TrialTime};

use crate::document::Detail::{Full, Summary};
use crate::document::Document;
use crate::plugin::Subject;
use crate::run_report::{Correctness, RunReport, TrialReport};
use crate::table::{Layout, Table, Text, Tone, named_row};
use crate::{phrase, unit};

pub(super) const LOST_WRITES: &str = "writes lost or corrupted";
const NOT_OBSERVED: &str = "(not observed)";

pub(super) fn log(doc: &mut Document, trial: &TrialReport, subject: &Subject) {
    let is_page = doc.shows(Full);
    let correctness = trial.correctness.as_ref();
    let is_terminal = doc.shows(Summary) && !is_page;
    let has_losses = correctness.is_some_and(|correctness| correctness.suspected_faults().next().is_some());
    let has_problems = trial.faults.iter().any(|fault| why_unverified(fault).is_some());
    let has_waits = trial
        .faults
        .iter()
        .any(|fault| longest_wait(trial, fault).is_some());
    let time_cell = |nanos: Option<u64>| Text::from(nanos.map_or_default(unit::nanos));
    let step_cell = |fault: &FaultRecord, step: Option<&Effect>| {
        let evidence = match step {
            Some(step) if is_page => step.evidence.as_str(),
            _ => "",
        };
        Text::from(since_effect(fault, step)).note(evidence)
    };

    // Each column: its heading, whether it is shown, and its cell for a fault.
    let columns: [(&str, bool, &dyn Fn(&FaultRecord) -> Text); 10] = [
        ("planned", is_page || has_problems, &|fault| {
            format!(
                "at {} for {}",
                unit::moment(fault.planned),
                unit::length(fault.duration)
            )
            .into()
        }),
        ("took effect", true, &|fault| match &fault.effective {
            Some(effect) => Text::from(format!("at {}", unit::moment(effect.at))).note(&effect.evidence),
            None => NOT_OBSERVED.into(),
        }),
        ("first symptom", is_page && subject.detects_faults, &|fault| {
            step_cell(fault, fault.symptom.as_ref())
        }),
        ("detected", subject.detects_faults, &|fault| {
            step_cell(fault, fault.detected.as_ref())
        }),
        ("recovered", true, &|fault| {
            if fault.had_no_outage() {
                "(no outage)".into()
            } else {
                let mut cell = step_cell(fault, fault.recovered.as_ref());
                if let Some(since_end) = recovery_since_end(fault) {
                    cell = cell.then(format!(" ({since_end})"));
                }
                cell
            }
        }),
        ("ended", true, &|fault| step_cell(fault, fault.healed.as_ref())),
        ("longest gap in responses", true, &|fault| {
            time_cell(longest_gap(trial, fault))
        }),
        ("longest wait", has_waits, &|fault| {
            time_cell(longest_wait(trial, fault))
        }),
        (
            LOST_WRITES,
            subject.needs_read_back && (is_page || has_losses),
            &|fault| lost_writes_cell(correctness, &fault.name).into(),
        ),
        ("problem", has_problems, &|fault| match why_unverified(fault) {
            // A terminal gives a note its own line.
            Some(problem) if is_terminal => Text::default().note(format!("problem: {problem}")),
            problem => problem.unwrap_or_default().into(),
        }),
    ];

    let columns = || columns.iter().filter(|(_, is_shown, _)| *is_shown);
    let rows = trial.faults.iter().enumerate().map(|(index, fault)| {
        let (tone, word) = verification_badge(fault);
        // Charts label faults by these numbers.
        let number = if is_page {
            format!("F{} ", index + 1)
        } else {
            String::new()
        };
        let name = Text::badge(tone, word)
            .then(number + &fault.name)
            .note(phrase::describe_fault(fault));
        named_row(name, columns().map(|(_, _, cell)| cell(fault)))
    });

    let head = ["fault"].into_iter().chain(columns().map(|(name, ..)| *name));
    doc.table(
        Table::new(head, rows)
            .layout(Layout::Records)
            .source("faults.jsonl"),
    );
    if trial.faults.is_empty() {
        doc.note("No faults were injected.");
        return;
    }
    let mut note =
        "Times with \u{201c}after\u{201d} count from when the fault was observed to take effect.".to_owned();
    if let Some(warmup) = warmup_length(trial) {
        note += &format!(" Those with \u{201c}at\u{201d} include {warmup} of warm-up.");
    }
    doc.note(note);
}

/// The length of the warm-up, if there is one. The `at` of a fault in the experiment counts from its end.
fn warmup_length(trial: &TrialReport) -> Option<String> {
    let length = trial.measure_phase()?.from.since(TrialTime::START);
    (!length.is_zero()).then(|| unit::length(length))
}

/// `310 ms after its end`: the part of the time to recover that was the service's. None if it recovered during the fault.
pub(super) fn recovery_since_end(fault: &FaultRecord) -> Option<String> {
    let end = fault.healed.as_ref().filter(|_| !fault.aftermath.one_way)?;
    let recovered = fault
        .recovered
        .as_ref()
        .filter(|recovered| recovered.at >= end.at)?;
    Some(format!(
        "{} after its end",
        unit::length(recovered.at.since(end.at))
    ))
}

/// The word says whether a fault was seen to take effect, and the tone whether all else about it was seen too.
fn verification_badge(fault: &FaultRecord) -> (Tone, &'static str) {
    match why_unverified(fault) {
        Some(_) if fault.effective.is_none() => (Tone::Doubtful, "unconfirmed"),
        Some(_) => (Tone::Doubtful, "injected"),
        None if fault.aftermath.unproven => (Tone::Doubtful, "ran"),
        None => (Tone::Good, "injected"),
    }
}

/// Whether all that remained of a fault is slowness, or errors that the experiment allows. The checker of availability reports
/// anything worse.
fn is_only_degraded(trial: &TrialReport, fault: &FaultRecord) -> bool {
    let has_no_availability_result = (trial.correctness.as_ref()).is_some_and(|correctness| {
        correctness
            .checkers
            .iter()
            .all(|result| result.checker != CheckResult::AVAILABILITY)
    });
    has_no_availability_result && fault.aftermath.deadline.is_some() && !fault.failing_by_load.is_empty()
}

pub(super) fn summary_line(trial: &TrialReport, fault: &FaultRecord) -> Text {
    let (tone, word) = verification_badge(fault);
    let mut result = if let Some(problem) = why_unverified(fault) {
        crate::incident::without_log_lines(problem).to_owned()
    } else if fault.had_no_outage() {
        "no outage".to_owned()
    } else if fault.recovered.is_some() {
        let since_end = recovery_since_end(fault).map(|time| format!(" ({time})"));
        format!(
            "recovered {}{}",
            since_effect(fault, fault.recovered.as_ref()),
            since_end.unwrap_or_default()
        )
    } else if is_only_degraded(trial, fault) {
        "errors or slow responses went on".to_owned()
    } else {
        "no recovery was observed".to_owned()
    };
    if fault.aftermath.unproven && why_unverified(fault).is_none() {
        result.insert_str(0, "no `proof` of its effect; ");
    }
    if let Some(wait) = longest_wait(trial, fault).filter(|_| why_unverified(fault).is_none()) {
        result += &format!(", longest wait {}", unit::nanos(wait));
    }
    let mut files: Vec<_> = fault.aftermath.files.iter().collect();
    // Only a few are named, and those of a program's own state have shorter names than its data.
    files.sort_by_key(|file| file.path.len());
    // If the program does not come back, a file that it needs may be among them.
    if !files.is_empty() && fault.recovered.is_none() {
        let mut names: Vec<String> = files
            .iter()
            .take(3)
            .map(|file| format!("`{}`", file.path))
            .collect();
        names.extend((files.len() > names.len()).then(|| format!("{} more", files.len() - 3)));
        result += &format!("; it damaged {}", unit::list(&names));
    }
    let mut at = unit::moment(fault.effective.as_ref().map_or(fault.planned, |effect| effect.at));
    if let Some(warmup) = warmup_length(trial) {
        at += &format!(" (with {warmup} of warm-up)");
    }
    let what = super::breakdown::shortened(&phrase::describe_fault(fault), 60);
    Text::badge(tone, &format!("{word} {}", fault.name)).then(format!("{what} at {at}; {result}"))
}

/// The writes that `fault` lost or corrupted; a range if another fault may have lost some of them.
fn lost_writes_cell(correctness: Option<&Correctness>, fault: &str) -> String {
    const NOT_CHECKED: &str = "(not checked)";
    let Some(correctness) = correctness else {
        return NOT_CHECKED.to_owned();
    };
    let certain = correctness.by_fault.get(fault).copied().unwrap_or(0);
    let possible = correctness.maybe_by_fault.get(fault).copied().unwrap_or(0);
    if possible > 0 {
        format!(
            "{} to {} ({} may be due to another fault)",
            unit::count(certain),
            unit::count(certain + possible),
            unit::count(possible)
        )
    } else if certain == 0 && correctness.reads == 0 {
        NOT_CHECKED.to_owned()
    } else if let Some(note) = correctness.unread_note() {
        format!("{} ({note})", unit::count(certain))
    } else {
        unit::count(certain)
    }
}

/// When a later step of a fault, such as its healing, was observed, relative to its effect: `after 1.2 s`.
fn since_effect(fault: &FaultRecord, step: Option<&Effect>) -> String {
    match (fault.effective.as_ref(), step) {
        (Some(effect), Some(step)) if step.at >= effect.at => {
            format!("after {}", unit::length(step.at.since(effect.at)))
        }
        (Some(effect), Some(step)) => format!(
            "{} before its effect was observed",
            unit::length(effect.at.since(step.at))
        ),
        (None, Some(step)) => format!("at {}", unit::moment(step.at)),
        (_, None) => NOT_OBSERVED.into(),
    }
}

/// Why a fault is unverified; none if both its effect and its end were observed.
pub(super) fn why_unverified(fault: &FaultRecord) -> Option<&str> {
    if let Some(problem) = &fault.problem {
        Some(problem)
    } else if fault.effective.is_none() {
        Some("no effect was observed")
    } else if fault.healed.is_none() {
        Some("its end was not observed")
    } else {
        None
    }
}

fn longest_gap(trial: &TrialReport, fault: &FaultRecord) -> Option<u64> {
    let mut times = trial.summary.faults.iter();
    times.find(|times| times.name == fault.name)?.answer_gap
}

pub(super) fn longest_wait(trial: &TrialReport, fault: &FaultRecord) -> Option<u64> {
    let mut times = trial.summary.faults.iter();
    times.find(|times| times.name == fault.name)?.longest_wait
}

/// Writes percentiles (by nearest rank) of the longest gap in responses, for each kind and role of fault that was
/// injected more than once.
pub(super) fn response_gaps(doc: &mut Document, report: &RunReport) {
    let mut gaps_by_fault = BTreeMap::<String, Vec<u64>>::new();
    for trial in &report.trials {
        for fault in &trial.faults {
            let gaps = gaps_by_fault
                .entry(format!("{} of {}", fault.kind, fault.role))
                .or_default();
            gaps.extend(longest_gap(trial, fault));
        }
    }
    let rows = gaps_by_fault
        .into_iter()
        .filter(|(_, gaps)| gaps.len() > 1)
        .map(|(label, mut gaps)| {
            gaps.sort_unstable();
            let percentile = |percent: usize| unit::nanos(gaps[(gaps.len() * percent).div_ceil(100) - 1]);
            [
                label,
                gaps.len().to_string(),
                percentile(50),
                percentile(99),
                percentile(100),
            ]
        });
    doc.table(Table::new(["fault", "count", "p50", "p99", "max"], rows));
}
