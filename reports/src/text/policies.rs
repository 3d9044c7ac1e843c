//! A comparison of policies for a terminal.

use super::grid::grid;
use super::paint::{Paint, fold};
use crate::chart::bracketed;
use crate::policies::{COST, MEASURES, MISSED, PolicyComparison, Standing};
use crate::unit;

/// Widest that a name makes its column.
const COLUMN: usize = 11;

/// What was found, the table of all cases together, and one table per case, at most `width` columns where words can be wrapped.
pub fn policies_text(comparison: &PolicyComparison, width: usize, color: bool) -> String {
    let mut page = Paint::new(width.clamp(40, 200), color);
    page.heading("Scaling policies on the same arrivals");
    for sentence in comparison.sentences() {
        page.wrapped(2, &sentence);
    }
    let all = comparison.standings();
    if comparison.cases.len() > 1 {
        table("all", &all, &mut page);
    }
    for case in &comparison.cases {
        table(
            &format!("{}: {}", case.name, case.setting),
            &case.standings(),
            &mut page,
        );
    }
    if all
        .iter()
        .any(|standing| standing.estimates[0].interval.is_some())
    {
        page.gap();
        page.heading("medians over seeds, 95 % intervals in brackets");
        for standing in &all {
            let of = |measure: usize| {
                let estimate = &standing.estimates[measure];
                let median = estimate.median.map_or_else(|| "-".into(), unit::digits);
                format!("{median}{}", bracketed(estimate))
            };
            page.line(&format!(
                "{}: target missed in {} % of windows, cost {} set-seconds",
                standing.policy,
                of(MISSED),
                of(COST)
            ));
        }
    }
    page.gap();
    page.wrapped(2, &comparison.effort);
    page.finish()
}

/// Medians over seeds.
fn table(name: &str, standings: &[Standing], page: &mut Paint) {
    let mut cells = head();
    for standing in standings {
        let mut row = vec![standing.policy.clone()];
        let shown = |median: Option<f64>| median.map_or_else(|| "-".into(), unit::digits);
        row.extend(standing.estimates.iter().map(|estimate| shown(estimate.median)));
        cells.push(row);
    }
    page.gap();
    page.heading(name);
    let right: Vec<usize> = (1..=MEASURES.len()).collect();
    for line in grid(&cells, &right) {
        page.line(&line);
    }
}

/// The names of the columns, on as many lines as keep them narrow.
fn head() -> Vec<Vec<String>> {
    let names: Vec<Vec<String>> = MEASURES
        .iter()
        .map(|measure| fold(measure.name, COLUMN))
        .collect();
    let lines = names.iter().map(Vec::len).max().unwrap_or(0);
    let line = |line: usize| {
        // Names are aligned to the bottom, directly above the numbers.
        let cell = |name: &Vec<String>| {
            let at = (line + name.len()).checked_sub(lines);
            at.and_then(|at| name.get(at)).cloned().unwrap_or_default()
        };
        std::iter::once(String::new())
            .chain(names.iter().map(cell))
            .collect()
    };
    (0..lines).map(line).collect()
}
