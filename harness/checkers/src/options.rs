//! How to check.

use std::collections::BTreeMap;

use tally_model::Outcome;

/// Certificates audited by default: all in a small run, a sample in a larger one.
///
/// Each costs three signatures (0.1 ms). If one certificate in a thousand has a flaw, a sample of 5,000 misses all of them
/// with a probability of 0.999^5000 = 0.7 %.
pub const DEFAULT_AUDIT: u64 = 5_000;

/// How many certificates to audit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AuditLimit {
    /// Audit every certificate.
    All,
    /// Audit about this many, as whole answers chosen by the seed.
    Sample(u64),
}

/// How to check. The default suits a run of any size on this machine.
#[derive(Clone, Debug)]
pub struct Options {
    /// Threads to read and verify with; the report does not depend on it.
    pub threads: usize,
    /// The seed for sampling certificates.
    pub seed: u64,
    /// How many certificates to audit.
    pub audit: AuditLimit,
    /// How many entries the plan has, so that lines missing from the history are noticed; none if unknown.
    pub planned: Option<u64>,
    /// Answers that the plan states, by number. They are checked besides the reference evaluator's and override nothing.
    pub expected: BTreeMap<u64, Outcome>,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            threads: std::thread::available_parallelism().map_or(1, std::num::NonZero::get),
            seed: 0,
            audit: AuditLimit::Sample(DEFAULT_AUDIT),
            planned: None,
            expected: BTreeMap::new(),
        }
    }
}
