//! The result of an audit, which the checker computes and a trial may store.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use tally_checkers::Finding;

/// What the audit of some answers found.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct AuditResult {
    pub(crate) answers: u64,
    pub(crate) certificates: u64,
    pub(crate) uncertified: u64,
    pub(crate) flaws: BTreeMap<String, Finding>,
}

impl AuditResult {
    pub(crate) fn merge(&mut self, other: Self) {
        self.answers += other.answers;
        self.certificates += other.certificates;
        self.uncertified += other.uncertified;
        for (name, finding) in other.flaws {
            self.flaws.entry(name).or_default().absorb(finding);
        }
    }
}
