//! Shrinks a failing schedule by removing every fault that the failure does not need (delta debugging, Zeller and
//! Hildebrandt, IEEE TSE 2002).

use super::case::SwarmCase;
use super::run::run;
use crate::invariant::Oracle;

/// Maximum number of runs; each takes a fraction of a second.
const MAX_RUNS: usize = 400;

/// A smaller schedule that violates the same invariant; calls `on_progress` with the number of faults left as it shrinks.
pub fn shrink(case: &SwarmCase, oracle: Oracle, mut on_progress: impl FnMut(usize)) -> SwarmCase {
    let violated_invariant = |case: &SwarmCase| {
        run(case, oracle, false)
            .violation
            .map(|violation| violation.invariant)
    };
    let Some(invariant) = violated_invariant(case) else {
        return case.clone();
    };
    let mut smallest = case.clone();
    let mut runs = 0;
    let mut chunk = smallest.faults.len().div_ceil(2);
    while chunk > 0 && runs < MAX_RUNS {
        let mut from = 0;
        while from < smallest.faults.len() && runs < MAX_RUNS {
            let mut candidate = smallest.clone();
            let to = (from + chunk).min(candidate.faults.len());
            candidate.faults.drain(from..to);
            runs += 1;
            if violated_invariant(&candidate) == Some(invariant) {
                smallest = candidate;
                on_progress(smallest.faults.len());
            } else {
                from += chunk;
            }
        }
        chunk /= 2;
    }
    smallest
}
