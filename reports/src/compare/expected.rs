//! What became of every expectation on every arm.

use serde::{Deserialize, Serialize};

use super::input::{ComparedRun, Contestant, Entry};
use crate::run_report::ExpectationLine;

/// An expectation of the experiment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Expected {
    /// As written: `p99(latency) < 800ms`.
    pub text: String,
    /// The window it is about: `always`, `steady`; empty is `always`.
    pub when: String,
    /// Its results by arm; empty for an arm without this expectation.
    pub arms: Vec<Vec<Outcome>>,
}

/// An expectation in one run of an arm. With `--against` each run is one trial.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outcome {
    /// The run.
    pub run: String,
    /// Whether it held; none if that cannot be told.
    pub held: Option<bool>,
    /// What was measured, or why nothing was.
    pub shown: String,
}

impl Expected {
    /// Whether it held on an arm: true if in all runs, false if it failed in any, none if some are unknown and none failed.
    pub fn held(&self, arm: usize) -> Option<bool> {
        let outcomes = self.arms.get(arm).map_or(&[][..], Vec::as_slice);
        if outcomes.iter().any(|one| one.held == Some(false)) {
            return Some(false);
        }
        (!outcomes.is_empty() && outcomes.iter().all(|one| one.held == Some(true))).then_some(true)
    }

    /// In how many runs of an arm it came out like [`Self::held`].
    pub fn times(&self, arm: usize) -> usize {
        let held = self.held(arm);
        let outcomes = self.arms.get(arm).into_iter().flatten();
        outcomes.filter(|one| one.held == held).count()
    }
}

/// Every expectation of any run that is compared, in the order in which they first appear.
pub(super) fn expected(contestants: &[Contestant], compared: &[Vec<Entry<'_>>]) -> Vec<Expected> {
    let mut all: Vec<Expected> = Vec::new();
    for (arm, (contestant, trials)) in contestants.iter().zip(compared).enumerate() {
        // A run of several trials has judged them together.
        let is_compared = |run: &&ComparedRun| trials.iter().any(|entry| std::ptr::eq(entry.run, *run));
        for run in contestant.runs.iter().filter(is_compared) {
            for line in &run.report.expectations {
                let outcome = Outcome {
                    run: run.id.clone(),
                    held: line.held,
                    shown: line.shown.clone(),
                };
                place(&mut all, line, contestants.len())[arm].push(outcome);
            }
        }
    }
    all
}

/// The outcomes of this expectation by arm.
fn place<'a>(all: &'a mut Vec<Expected>, line: &ExpectationLine, arms: usize) -> &'a mut Vec<Vec<Outcome>> {
    let known = all
        .iter()
        .position(|one| one.text == line.text && one.when == line.when);
    let at = known.unwrap_or(all.len());
    if known.is_none() {
        all.push(Expected {
            text: line.text.clone(),
            when: line.when.clone(),
            arms: vec![Vec::new(); arms],
        });
    }
    &mut all[at].arms
}
