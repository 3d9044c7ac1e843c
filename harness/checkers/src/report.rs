//! What the checker found: serialisable, and the same bytes for the same run.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use tally_history::{CheckResult, Doubt, Metric, Validity, is_default};

use crate::finding::Finding;

/// The severity of the findings.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Safety {
    /// Nothing found.
    Clean,
    /// Cannot tell: the history has gaps, or a checker could not test its promise.
    Incomplete,
    /// A guarantee other than the content of answers was broken: an answer was unexpected, vanished later, or was overdue.
    Broken,
    /// An answer was lost, wrong, doubled or in conflict, or its certificate does not hold.
    Unsafe,
}

/// The audit of certificates.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Audit {
    /// Answers that came with tasks.
    pub answers: u64,
    /// Of those, how many were audited, each with all its tasks.
    pub answers_audited: u64,
    /// Certificates verified in them, all signatures each.
    pub certificates_audited: u64,
    /// Tasks in them without a certificate; only a platform without replicas may have any.
    pub uncertified: u64,
    /// What was found, by name; see the crate's page.
    pub flaws: BTreeMap<String, Finding>,
}

/// Gaps in the record itself: the harness's fault, not the platform's.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Gaps {
    /// True if the history ends in a torn frame.
    pub torn_history: bool,
    /// True if the certificate file ends in a torn frame.
    pub torn_certificates: bool,
    /// True if there are certificates and no usable keys to check them with.
    pub missing_keys: bool,
    /// Acknowledged writes without a conclusive read-back.
    #[serde(default)]
    pub unread: u64,
    /// Plan entries without a line.
    pub unrecorded: u64,
    /// Lines that repeat a plan entry and say the same, or contradict themselves (`ok` without an outcome).
    pub malformed: Finding,
}

impl Gaps {
    fn any(&self) -> bool {
        self.torn_history
            || self.torn_certificates
            || self.missing_keys
            || self.unread > 0
            || self.unrecorded > 0
            || self.malformed.count > 0
    }
}

/// What the checker found. The definitions are on the crate's page.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckReport {
    /// `tally_history::SCHEMA_VERSION`.
    pub schema_version: u32,
    /// The overall result.
    pub safety: Safety,
    /// For a service: the result of each checker that the experiment calls for.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub checkers: Vec<CheckResult>,
    /// Plan entries with a line.
    pub requests: u64,
    /// Known to be accepted.
    pub accepted: u64,
    /// Requests with an outcome.
    pub answered: u64,
    /// Certainly refused.
    pub refused: u64,
    /// Sent, and neither known to be accepted nor refused nor answered: nothing is owed.
    pub unknown: u64,
    /// Later reads and deliveries of outcomes that were compared.
    pub reads: u64,
    /// Accepted, and no outcome.
    pub lost: Finding,
    /// Accepted, and still in progress when the harness stopped waiting, while the platform was answering other requests.
    #[serde(default)]
    pub overdue: Finding,
    /// One request, two ids; one id, two requests; or two outcome records.
    pub duplicated: Finding,
    /// Not what the arithmetic gives.
    pub wrong: Finding,
    /// Two different outcomes.
    pub conflicting: Finding,
    /// An answer of a service that did not pass its check, and was neither a refusal nor a failure.
    #[serde(default)]
    pub unmet: Finding,
    /// How many of these failed only because of their duration.
    #[serde(default, skip_serializing_if = "is_default")]
    pub too_slow: u64,
    /// A response of a service that Tally could not decode or evaluate.
    #[serde(default, skip_serializing_if = "is_default")]
    pub undecided: Finding,
    /// An acknowledged write that a read-back missed, and a later one found. No violation by itself.
    #[serde(default, skip_serializing_if = "is_default")]
    pub late: Finding,
    /// An outcome for a request that was refused or never sent.
    pub unexpected: Finding,
    /// A later read that shows nothing or something else; for a service, a late write that breaks read-your-writes.
    pub non_monotonic: Finding,
    /// Ended in a failure of the platform (`dead_lettered`, `answer_too_large`, `internal`, or one that is defined but never
    /// produced). This is an outcome, and does not count as wrong.
    pub failed: Finding,
    /// Refused by a service, and why.
    #[serde(default)]
    pub declined: Finding,
    /// Answered after more than one attempt.
    pub recovered: Finding,
    /// For a service: how many acknowledged requests were lost, wrong or duplicated, by the fault that they are attributed to.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub by_fault: BTreeMap<String, u64>,
    /// The certificates.
    pub audit: Audit,
    /// Gaps in the record.
    pub gaps: Gaps,
}

impl CheckReport {
    /// The overall result that follows from the findings.
    pub(crate) fn judge(&self) -> Safety {
        let any = |findings: &[&Finding]| findings.iter().any(|finding| finding.count > 0);
        if any(&[&self.lost, &self.wrong, &self.duplicated, &self.conflicting])
            || !self.audit.flaws.is_empty()
        {
            Safety::Unsafe
        } else if any(&[&self.overdue, &self.unexpected, &self.non_monotonic, &self.unmet]) {
            Safety::Broken
        } else if self.gaps.any() || self.doubts().next().is_some() {
            Safety::Incomplete
        } else {
            Safety::Clean
        }
    }

    /// Why checkers could not test all that they had to.
    pub fn doubts(&self) -> impl Iterator<Item = &Doubt> {
        self.checkers.iter().filter_map(|result| result.doubt.as_ref())
    }

    /// Why a count of 0 for `metric` would prove nothing; none if it would.
    pub fn doubt_about(&self, metric: Metric) -> Option<&Doubt> {
        let mut counting = self
            .checkers
            .iter()
            .filter(|result| result.metrics.contains(&metric));
        counting.find_map(|result| result.doubt.as_ref())
    }

    /// Whether a checker of a service found a violation other than a slow response. It rests only on lines that are in the
    /// history, so it stands however the run ended and however late the generator was.
    pub fn has_proven_violation(&self) -> bool {
        let mut violated = self
            .checkers
            .iter()
            .filter(|result| result.validity == Validity::Violated);
        violated.any(|result| !result.metrics.is_empty() || self.unmet.count > self.too_slow)
    }

    /// The count of a correctness metric; none for any other metric.
    pub fn count(&self, metric: Metric) -> Option<u64> {
        let finding = match metric {
            Metric::Lost => &self.lost,
            Metric::Duplicated => &self.duplicated,
            Metric::Wrong => &self.wrong,
            Metric::Conflicting => &self.conflicting,
            Metric::Unexpected => &self.unexpected,
            _ => return None,
        };
        Some(finding.count)
    }
}
