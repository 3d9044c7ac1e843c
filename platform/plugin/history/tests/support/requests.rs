//! Requests and runs for tests of the platform's record.

use std::path::Path;

use tally_history::{Analysis, TrialReader, TrialWriter};
use tally_model::{Outcome, RequestId};
use tally_platform_history::{Operation, PlatformHistory, RequestOutcome};

pub(crate) const MILLI: u64 = 1_000_000;

/// An empty trial in `directory`.
pub(crate) fn trial(directory: &Path) -> (TrialWriter, TrialReader) {
    (
        TrialWriter::create(directory).unwrap(),
        TrialReader::at(directory),
    )
}

pub(crate) fn analyze(trial: &TrialReader, threads: usize) -> Analysis {
    Analysis::read(trial, &[&PlatformHistory], threads).unwrap()
}

/// Request `n`, due at `n` milliseconds, answered after `latency` milliseconds.
pub(crate) fn answered(n: u64, latency: u64) -> Operation {
    let due = n * MILLI;
    Operation {
        sent: Some(due + 10_000),
        first_byte: Some(due + 500_000),
        done: Some(due + latency * MILLI),
        fate: RequestOutcome::Ok,
        status: 202,
        accepted: true,
        id: Some(RequestId(u128::from(n) + 1)),
        outcome: Some(Outcome::Value("16".into())),
        attempts: 1,
        ..Operation::planned(n, 0, "(3+5)*(4/2)", due)
    }
}
