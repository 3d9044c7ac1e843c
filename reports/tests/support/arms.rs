//! Synthetic arms of a comparison: the synthetic run, slower or faster.

use tally_history::Environment;
use tally_reports::{Arm, ComparedRun};

use crate::synthetic;

/// The machine that made it.
fn machine() -> Environment {
    Environment {
        schema_version: 1,
        tally: "0.1.0".into(),
        commit: None,
        modified: None,
        rustc: None,
        profile: "release".into(),
        kernel: Some("Linux 6.12".into()),
        cpu: None,
        cores: 2,
        memory: None,
        governor: None,
        load_before: Some([0.5; 3]),
        load_after: None,
    }
}

/// One trial of an arm whose latencies are `factor` times those of the synthetic run, give or take a few percent by `seed`.
pub(crate) fn run(scaler: &str, seed: u64, factor: f64) -> ComparedRun {
    let mut report = synthetic::run(60);
    report.verdict = "PASS".into();
    report.exit_code = 0;
    let wobble = 1.0 + ((seed * 7_919 + scaler.len() as u64 * 31) % 13) as f64 / 200.0;
    for trial in &mut report.trials {
        synthetic::slow_down(trial, factor, wobble);
    }
    ComparedRun {
        id: format!("{scaler}/burst/run-{seed}"),
        seed,
        plan: format!("{seed:064x}"),
        target: "local".into(),
        settings: synthetic::settings(scaler),
        environment: machine(),
        report,
        directory: std::path::PathBuf::new(),
        page: Some(format!("{scaler}/burst/run-{seed}/report.html")),
        changed_files: None,
    }
}

/// An arm of `trials` trials with seeds of their own.
pub(crate) fn arm(scaler: &str, factor: f64, trials: u64) -> Arm {
    Arm {
        label: scaler.to_owned(),
        runs: (42..42 + trials).map(|seed| run(scaler, seed, factor)).collect(),
    }
}

/// A fast policy between two slow ones that are nearly alike.
pub(crate) fn three(trials: u64) -> Vec<Arm> {
    [("hpa", 1.0), ("kalman", 0.4), ("threshold", 0.98)]
        .map(|(name, factor)| arm(name, factor, trials))
        .to_vec()
}
