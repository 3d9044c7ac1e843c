//! The expectations of a comparison, arm by arm.

use super::paint::Paint;
use crate::compare::{Comparison, Expected, list};
use crate::phrase::{self, Tone};

/// Most expectations, and most arms of one of them.
const LINES: usize = 40;

/// For each expectation: first the arms on which it did not hold, with values and page, then those on which it did.
pub(super) fn expectations(comparison: &Comparison, page: &mut Paint) {
    if comparison.expectations.is_empty() {
        return;
    }
    page.gap();
    page.heading("expectations, by arm");
    for expected in comparison.expectations.iter().take(LINES) {
        let over = match phrase::window(&expected.when) {
            when if when == phrase::window("") => String::new(),
            when => format!(" ({when})"),
        };
        page.wrapped(2, &format!("{}{over}", expected.text));
        let arms = || 0..comparison.arms.len();
        for arm in arms().filter(|arm| expected.held(*arm) != Some(true)).take(LINES) {
            broken(comparison, expected, arm, page);
        }
        let held: Vec<String> = arms()
            .filter(|arm| expected.held(*arm) == Some(true))
            .map(|arm| comparison.arms[arm].label.clone())
            .collect();
        if !held.is_empty() {
            page.toned_at(4, Tone::Good, "held", &format!(" on {}", list(&held)));
        }
    }
    if comparison.expectations.len() > LINES {
        page.line(&format!(
            "and {} more in results.json",
            comparison.expectations.len() - LINES
        ));
    }
}

fn broken(comparison: &Comparison, expected: &Expected, arm: usize, page: &mut Paint) {
    let Some(outcome) = phrase::outcome(comparison, expected, arm) else {
        return;
    };
    let (values, more) = phrase::measured(comparison, expected, arm);
    let mut shown: Vec<&str> = values.iter().map(|value| value.shown.as_str()).collect();
    let rest = format!("and {more} more");
    if more > 0 {
        shown.push(&rest);
    }
    let word = outcome.split(' ').next().unwrap_or_default();
    let times = &outcome[word.len()..];
    let label = &comparison.arms[arm].label;
    page.toned_at(
        4,
        Tone::of(expected.held(arm)),
        word,
        &format!(" on {label}{times}: {}", shown.join("; ")),
    );
    if let Some(first) = values.iter().find_map(|value| value.page.as_ref()) {
        page.line(&format!("      see {first}"));
    }
}
