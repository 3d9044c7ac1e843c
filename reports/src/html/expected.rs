//! The table of expectations by arm, and of trials with their pages.

use serde::Serialize;

use super::page::Badge;
use crate::compare::{Arm, Comparison, Expected, short};
use crate::phrase::{self, Tone};

/// Most rows of each table.
const LINES: usize = 200;

/// An expectation with its result on each arm.
#[derive(Debug, Serialize)]
pub(super) struct Expectation {
    text: String,
    when: String,
    arms: Vec<Row>,
}

#[derive(Debug, Serialize)]
struct Row {
    arm: String,
    badge: Badge,
    /// What was measured, each with the page of the trial.
    values: Vec<(String, Option<String>)>,
    more: usize,
}

/// One trial, with its page if that can be linked to.
#[derive(Debug, Serialize)]
pub(super) struct Trial {
    arm: String,
    run: String,
    page: Option<String>,
    facts: [String; 4],
}

pub(super) fn expectations(comparison: &Comparison) -> Vec<Expectation> {
    let most = (LINES / comparison.arms.len().max(1)).max(1);
    let expectations = comparison.expectations.iter().take(most);
    let one = |expected: &Expected| Expectation {
        text: expected.text.clone(),
        when: phrase::window(&expected.when),
        arms: (0..comparison.arms.len())
            .take(LINES)
            .filter_map(|arm| row(comparison, expected, arm))
            .collect(),
    };
    expectations.map(one).collect()
}

fn row(comparison: &Comparison, expected: &Expected, arm: usize) -> Option<Row> {
    let outcome = phrase::outcome(comparison, expected, arm)?;
    let (values, more) = phrase::measured(comparison, expected, arm);
    Some(Row {
        arm: comparison.arms[arm].label.clone(),
        badge: Badge::new(Tone::of(expected.held(arm)), &outcome),
        values: values
            .into_iter()
            .map(|value| (value.shown, value.page))
            .collect(),
        more,
    })
}

pub(super) fn trials(arms: &[Arm]) -> Vec<Trial> {
    let of = |arm: &Arm| -> Vec<Trial> {
        let trials = arm.trials.iter().take(LINES).map(|trial| Trial {
            arm: arm.label.clone(),
            run: trial.run.clone(),
            page: trial.page.clone(),
            facts: [
                trial.seed.to_string(),
                short(&trial.plan).to_owned(),
                trial.verdict.clone(),
                if trial.valid { "on time" } else { "late: void" }.to_owned(),
            ],
        });
        trials.collect()
    };
    arms.iter().flat_map(of).take(LINES).collect()
}
