//! What faults did to files and to requests in flight.

use tally_history::FaultRecord;

use crate::document::{Detail, Document};
use crate::run_report::TrialReport;
use crate::table::{Layout, Table, Text};
use crate::unit;

/// How many files a terminal lists.
const FILES_IN_TERMINAL: usize = 12;

pub(super) fn tables(doc: &mut Document, trial: &TrialReport) {
    shutdowns(doc, trial);
    damaged_files(doc, trial);
}

fn shutdowns(doc: &mut Document, trial: &TrialReport) {
    let rows = trial.faults.iter().flat_map(|fault| {
        fault.aftermath.shutdowns.iter().map(|shutdown| {
            let took = unit::length(shutdown.exited.since(shutdown.signalled));
            [
                format!("{}: {}", fault.name, shutdown.node),
                unit::moment(shutdown.signalled),
                if shutdown.killed {
                    format!("killed after {took}")
                } else {
                    took
                },
                unit::count(shutdown.in_flight),
                unit::count(shutdown.dropped),
            ]
        })
    });
    doc.table(Table::new(["shutdown", "at", "took", "in flight", "dropped"], rows).source("faults.jsonl"));
}

fn damaged_files(doc: &mut Document, trial: &TrialReport) {
    // A fault is blamed if it was never healed, or if it may have lost or corrupted a write.
    let is_blamed = |fault: &FaultRecord| {
        fault.healed.is_none()
            || trial
                .correctness
                .as_ref()
                .is_some_and(|correctness| correctness.suspected_faults().any(|name| *name == fault.name))
    };
    // Lost files are normal, and worth the space only on a page or if they may explain a failure.
    let is_violated = trial
        .correctness
        .as_ref()
        .is_some_and(|correctness| !correctness.violations.is_empty());
    if !doc.shows(Detail::Full) && !is_violated && !trial.faults.iter().any(is_blamed) {
        return;
    }
    // The list may be cut, so the faults that did harm come first.
    let mut faults: Vec<&FaultRecord> = trial.faults.iter().collect();
    faults.sort_by_key(|fault| !is_blamed(fault));
    let rows = faults.iter().flat_map(|fault| {
        fault.aftermath.files.iter().map(|file| {
            [
                Text::from(fault.name.clone()),
                Text::code(format!("{}/{}", file.node, file.path)),
                Text::from(format!("lost {}", file.detail)),
            ]
        })
    });
    let file_count: usize = faults.iter().map(|fault| fault.aftermath.files.len()).sum();
    let limit = doc.limit(FILES_IN_TERMINAL, file_count);
    doc.table(
        Table::new(["power loss", "file", "damage"], rows.take(limit))
            .layout(Layout::Words)
            .source("faults.jsonl"),
    );
    doc.mention_omitted(file_count.saturating_sub(limit), "faults.jsonl");

    if let Some(fault) = faults.first().filter(|fault| is_blamed(fault)) {
        last_calls(doc, fault);
    }
}

/// What the victims of a crash last did to their disks.
fn last_calls(doc: &mut Document, fault: &FaultRecord) {
    for trace in &fault.aftermath.traces {
        let calls = trace.calls.iter().map(|(call, fate)| {
            [
                Text::from(trace.node.clone()),
                Text::code(call.clone()),
                Text::from(fate.clone()),
            ]
        });
        // The crash itself is the last row.
        let crash_row = [trace.node.clone(), fault.name.clone(), trace.plausibility()].map(Text::from);

        doc.table(
            Table::new(["node", "last calls", "at the crash"], calls.chain([crash_row]))
                .layout(Layout::Words)
                .source("faults.jsonl"),
        );
    }
}
