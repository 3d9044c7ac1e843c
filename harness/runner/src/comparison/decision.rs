//! The verdict of a comparison, and whether its gates need further trials.
//!
//! A comparison with gates replaces spoiled trials, so they do not count against it.

use std::path::Path;

use tally_history::{ArmTrial, Gate};
use tally_output::Exit;
use tally_reports::Comparison;

use super::gather::gather;
use crate::registry;

/// The verdict of a recorded trial.
pub(super) fn exit_of(trial: &ArmTrial) -> Exit {
    let mut all = Exit::ALL.into_iter();
    all.find(|exit| exit.code() == trial.exit_code)
        .unwrap_or(Exit::Bug)
}

/// The verdict of the gates alone. An arm that lost data makes it unsafe.
fn of_gates(comparison: &Comparison) -> Exit {
    let verdicts = comparison.gates.iter().map(|gate| match gate.passed {
        Some(true) => Exit::Pass,
        Some(false) => Exit::Fail,
        None => Exit::Inconclusive,
    });
    let mut trials = comparison.arms.iter().skip(1).flat_map(|arm| &arm.trials);
    let is_unsafe = trials.any(|trial| trial.verdict == Exit::Unsafe.word());
    verdicts
        .chain(is_unsafe.then_some(Exit::Unsafe))
        .fold(Exit::Pass, Exit::worse)
}

/// `trials` is the worst verdict of the trials, if they have just run. Stored runs have a verdict only by their gates.
pub(super) fn verdict(comparison: &Comparison, trials: Option<Exit>) -> Option<Exit> {
    let gates = (!comparison.gates.is_empty()).then(|| of_gates(comparison));
    match trials {
        // The verdict of the trials explains why too few could be compared, so only a finding makes it worse.
        Some(trials) if trials != Exit::Pass && gates == Some(Exit::Inconclusive) => Some(trials),
        _ => gates.into_iter().chain(trials).reduce(Exit::worse),
    }
}

/// Whether another pair may change what `gates` make of the comparison in `directory`, or replace one of the `planned` pairs.
pub(super) fn needs_another_pair(root: &Path, directory: &Path, gates: &[Gate], planned: u32) -> bool {
    let plugins = &registry().reports;
    let Ok(gathered) = gather(root, &[directory.display().to_string()]) else {
        return false;
    };
    if gathered.arms.len() < 2 {
        return false;
    }
    let Ok(mut comparison) = Comparison::of(&gathered.arms, gathered.interleaved, plugins) else {
        return false;
    };
    comparison.apply_gates(gates, &gathered.arms, plugins);
    is_open(&comparison, planned)
}

pub(super) fn is_open(comparison: &Comparison, planned: u32) -> bool {
    let mut gates = comparison.gates.iter();
    matches!(of_gates(comparison), Exit::Pass | Exit::Inconclusive)
        && gates
            .any(|gate| gate.needs_more_trials || (gate.passed.is_some() && gate.trials < planned as usize))
}
