//! A workload on Kubernetes: how its autoscaler reacted, in stages.

use super::grid::grid;
use super::paint::Paint;
use crate::run_report::TrialReport;
use crate::workload::{notes, rise, sentence, stages};

/// Most reactions listed.
const LINES: usize = 12;

/// One row per rise of the load, each stage counted from it.
pub(super) fn workload(trial: &TrialReport, page: &mut Paint) {
    let Some(summary) = &trial.workload else {
        return;
    };
    page.gap();
    page.heading("reaction in stages, from the rise of the load");
    if summary.rises.is_empty() {
        page.line("the load did not rise, and nobody asked for more pods");
    } else {
        let rows = summary.rises.iter().take(LINES).map(rise);
        let cells: Vec<Vec<String>> = std::iter::once(stages()).chain(rows).collect();
        for row in grid(&cells, &[1, 2, 3, 4, 5, 6, 7, 8, 9]) {
            page.line(&row);
        }
    }
    page.wrapped(2, &sentence(summary));
    for note in notes(summary) {
        page.wrapped(2, &note);
    }
}
