//! The pass rate of each check.

use tally_history::CheckCounts;

use super::breakdown::step_label;
use crate::document::Document;
use crate::run_report::TrialReport;
use crate::table::{Layout, Table, Text, Tone};
use crate::{row, unit};

pub(super) fn checks(doc: &mut Document, trial: &TrialReport) {
    let Some(breakdown) = &trial.summary.breakdown else {
        return;
    };

    let mut rows = Vec::new();
    for check in &breakdown.checks {
        let step = breakdown.endpoints.iter().find(|group| group.name == check.name);
        let name = step.map_or_else(
            || check.name.clone(),
            |step| step_label(step, &breakdown.endpoints),
        );
        rows.push(check_row(&name, check, Text::code(&check.that)));
    }
    for check in trial
        .correctness
        .iter()
        .flat_map(|correctness| &correctness.read_backs)
    {
        rows.push(check_row(
            &check.name,
            check,
            "read-back of acknowledged writes".into(),
        ));
    }

    let head = [
        "check",
        "pass rate",
        "passed",
        "failed",
        "not evaluated",
        "condition",
    ];
    doc.short_table(Table::new(head, rows).layout(Layout::Details), "checks");
}

fn check_row(name: &str, check: &CheckCounts, condition: Text) -> Vec<Text> {
    let share = unit::share(check.passed, check.passed + check.failed);
    let rate = match (check.passed, check.failed) {
        (0, 0) => Text::badge(Tone::Doubtful, "never applied"),
        (_, 0) => share.into(),
        _ => Text::badge(Tone::Bad, &share),
    };
    row![
        name,
        rate,
        unit::count(check.passed),
        unit::count(check.failed),
        unit::count(check.not_evaluated),
        condition
    ]
}
