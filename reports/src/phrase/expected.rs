//! What became of an expectation on an arm, in words.

use crate::compare::{Comparison, Expected, Outcome};

/// Maximum values shown for one expectation on one arm.
const VALUES: usize = 10;

/// A value that decided, and where it was measured.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct DecidingValue {
    /// `156 ms`; with the number of trials if several gave the same.
    pub(crate) shown: String,
    /// The page of the first of them.
    pub(crate) page: Option<String>,
}

/// `held`, `held in all 10 trials`, `failed in 3 of 10 trials`; none if the arm did not expect it.
pub(crate) fn outcome(comparison: &Comparison, expected: &Expected, arm: usize) -> Option<String> {
    let all = expected.arms.get(arm)?.len();
    let word = match expected.held(arm) {
        Some(true) => "held",
        Some(false) => "failed",
        None => "unknown",
    };
    // A stored run of several trials has judged them together.
    let what = if comparison.arms.get(arm)?.trials.len() == all {
        "trials"
    } else {
        "runs"
    };
    match (all, expected.times(arm)) {
        (0, _) => None,
        (1, _) => Some(word.to_owned()),
        (all, times) if times == all => Some(format!("{word} in all {all} {what}")),
        (all, times) => Some(format!("{word} in {times} of {all} {what}")),
    }
}

/// The distinct values that decided the result, and how many more are not shown.
pub(crate) fn measured(
    comparison: &Comparison,
    expected: &Expected,
    arm: usize,
) -> (Vec<DecidingValue>, usize) {
    let held = expected.held(arm);
    let outcomes = expected.arms.get(arm).into_iter().flatten();
    let mut groups: Vec<(&Outcome, usize)> = Vec::new();
    for outcome in outcomes.filter(|one| one.held == held) {
        match groups.iter_mut().find(|(known, _)| known.shown == outcome.shown) {
            Some((_, times)) => *times += 1,
            None => groups.push((outcome, 1)),
        }
    }
    let several = groups.len() > 1;
    let told = groups.iter().take(VALUES).map(|(outcome, times)| DecidingValue {
        shown: if several && *times > 1 {
            format!("{} ({times} times)", outcome.shown)
        } else {
            outcome.shown.clone()
        },
        page: page(comparison, arm, &outcome.run),
    });
    (told.collect(), groups.len().saturating_sub(VALUES))
}

fn page(comparison: &Comparison, arm: usize, run: &str) -> Option<String> {
    let trials = &comparison.arms.get(arm)?.trials;
    trials.iter().find(|trial| trial.run == run)?.page.clone()
}
