//! What the checkers found: `check.json`.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tally_history::{CheckCounts, CheckResult, Doubt, Extra, Loss, Metric, Validity, is_default};

use crate::finding::Finding;

/// The severity of the findings.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Safety {
    /// Nothing found.
    #[default]
    Clean,
    /// Cannot tell: the history has gaps, or a checker could not test its promise.
    Incomplete,
    /// A promise was broken, but no data is known to be lost or corrupt.
    Broken,
    /// A result was lost, wrong, duplicated or in conflict with another.
    Unsafe,
}

/// A kind of violation that a checker defines itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Anomaly {
    /// Its name in lists of counts: `reordered`. A plug-in's [`Source::Checked`](tally_history::Source) metric of this name counts it.
    pub name: String,
    /// The words that follow its count in a sentence: `out of order`.
    pub phrase: String,
    /// [`Safety::Broken`] or [`Safety::Unsafe`].
    pub severity: Safety,
    /// False if lines missing from an unfinished record could explain it.
    pub is_proven: bool,
    /// Its occurrences, by variant.
    pub findings: BTreeMap<String, Finding>,
}

impl Anomaly {
    /// An anomaly without variants, which the recorded lines prove.
    pub fn new(name: &str, severity: Safety, finding: Finding) -> Self {
        Self {
            name: name.to_owned(),
            phrase: name.to_owned(),
            severity,
            is_proven: true,
            findings: BTreeMap::from([(name.to_owned(), finding)]),
        }
    }

    /// How often it occurred.
    pub fn count(&self) -> u64 {
        self.findings.values().map(|finding| finding.count).sum()
    }
}

fn none_occurred(anomalies: &[Anomaly]) -> bool {
    anomalies.iter().all(|anomaly| anomaly.count() == 0)
}

/// Gaps in the record itself: Tally's fault, not the service's.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Gaps {
    /// True if the history ends in a torn frame.
    pub torn_history: bool,
    /// The fields of plug-ins.
    #[serde(flatten)]
    pub extra: Extra,
    /// Acknowledged writes without a conclusive read-back.
    #[serde(default)]
    pub unread: u64,
    /// Planned requests without a line.
    pub unrecorded: u64,
    /// Lines that repeat a request, or contradict themselves.
    pub malformed: Finding,
    /// Gaps in the files of plug-ins, in words.
    #[serde(skip)]
    pub others: Vec<String>,
}

impl Gaps {
    /// Each gap in words, except unread writes, which their checker explains.
    pub fn describe(&self) -> Vec<String> {
        let mut gaps = Vec::new();
        if self.torn_history {
            gaps.push("the history ends in a torn frame".to_owned());
        }
        gaps.extend_from_slice(&self.others);
        if self.unrecorded > 0 {
            gaps.push(format!("{} planned request(s) have no line", self.unrecorded));
        }
        if self.malformed.count > 0 {
            gaps.push(format!("{} line(s) contradict others", self.malformed.count));
        }
        gaps
    }
}

/// What the checkers found in one trial. Its findings are the common vocabulary, to which any checker may add.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckReport {
    /// `tally_history::SCHEMA_VERSION`.
    pub schema_version: u32,
    /// The overall result.
    pub safety: Safety,
    /// The result of each checker that the experiment calls for.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub checkers: Vec<CheckResult>,
    /// Planned requests with a line.
    pub requests: u64,
    /// Known to be accepted.
    pub accepted: u64,
    /// Requests with a result.
    pub answered: u64,
    /// Definitely rejected.
    pub refused: u64,
    /// Sent, with an unknown outcome.
    pub unknown: u64,
    /// Later reads of results that were compared.
    pub reads: u64,
    /// Acknowledged, and then gone or never completed.
    pub lost: Finding,
    /// Acknowledged elements of queues that were never delivered, but that dequeues with an unknown outcome may have taken.
    #[serde(default, skip_serializing_if = "is_default")]
    pub undelivered: u64,
    /// Why the `undelivered` elements leave the number of lost elements open, even if their checker's result is valid.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub loss_doubt: Option<Doubt>,
    /// Accepted, and still in progress when Tally stopped waiting.
    #[serde(default)]
    pub overdue: Finding,
    /// Took effect more than once.
    pub duplicated: Finding,
    /// A result that cannot be right.
    pub wrong: Finding,
    /// Results that contradict each other.
    pub conflicting: Finding,
    /// A response that failed a check. A rejection or an error counts only outside the faults.
    #[serde(default)]
    pub unmet: Finding,
    /// How many of the `unmet` responses failed only because of their duration.
    #[serde(default, skip_serializing_if = "is_default")]
    pub too_slow: u64,
    /// For an outage of nothing but timeouts: how much time without CPU would explain that it missed its deadline.
    #[serde(skip)]
    pub stall_overrun: Option<Duration>,
    /// A response that Tally could not decode or evaluate.
    #[serde(default, skip_serializing_if = "is_default")]
    pub undecided: Finding,
    /// An acknowledged write that one read-back missed and a later one found. No violation by itself.
    #[serde(default, skip_serializing_if = "is_default")]
    pub late: Finding,
    /// A result for a request that was rejected or never sent.
    pub unexpected: Finding,
    /// A later read that shows nothing or something else, or a late write that breaks read-your-writes.
    pub non_monotonic: Finding,
    /// The service reported an error of its own. No violation.
    pub failed: Finding,
    /// Rejected requests, with the reasons.
    #[serde(default)]
    pub declined: Finding,
    /// Succeeded after more than one attempt.
    pub recovered: Finding,
    /// How many acknowledged writes were lost, wrong or duplicated, by the fault that they are attributed to.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub by_fault: BTreeMap<String, u64>,
    /// How many more each fault may have caused. Such a write counts for every fault that it met since it was last seen.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub maybe_by_fault: BTreeMap<String, u64>,
    /// The same writes, and those that met no fault, by node and fault.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub losses: Vec<Loss>,
    /// The results of each check with `when = "after"`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub read_backs: Vec<CheckCounts>,
    /// The outages, in the order of time.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub outages: Vec<tally_history::Outage>,
    /// Whether there were faults, and the service was seen to recover from each in time.
    #[serde(skip)]
    pub has_recovered: bool,
    /// The violations that checkers define themselves.
    #[serde(default, skip_serializing_if = "none_occurred")]
    pub anomalies: Vec<Anomaly>,
    /// The fields of plug-ins.
    #[serde(flatten)]
    pub extra: Extra,
    /// Gaps in the record.
    pub gaps: Gaps,
    /// Remarks on the extent of the check, for the line of counts.
    #[serde(skip)]
    pub notes: Vec<String>,
    /// Whether requests are accepted first and completed later, so that responses have no checks and results can be outstanding.
    #[serde(skip)]
    pub is_asynchronous: bool,
}

impl CheckReport {
    /// The name of the result that [`Self::excuse_outstanding`] adds.
    pub const COMPLETION: &str = "completion";

    /// The overall result that follows from the findings.
    pub fn judge(&self) -> Safety {
        let any_occurred = |findings: &[&Finding]| findings.iter().any(|finding| finding.count > 0);
        let has_result = |validity| self.checkers.iter().any(|result| result.validity == validity);
        let has_gaps = self.gaps.unread > 0 || !self.gaps.describe().is_empty();
        let common_severity = if any_occurred(&[&self.lost, &self.wrong, &self.duplicated, &self.conflicting])
        {
            Safety::Unsafe
        } else if any_occurred(&[&self.overdue, &self.unexpected, &self.non_monotonic, &self.unmet])
            || has_result(Validity::Violated)
        {
            Safety::Broken
        } else if has_gaps || has_result(Validity::CannotTell) || self.doubts().next().is_some() {
            Safety::Incomplete
        } else {
            Safety::Clean
        };
        self.occurred_anomalies()
            .map(|anomaly| anomaly.severity)
            .fold(common_severity, Safety::max)
    }

    fn occurred_anomalies(&self) -> impl Iterator<Item = &Anomaly> {
        self.anomalies.iter().filter(|anomaly| anomaly.count() > 0)
    }

    /// Why checkers could not test all that they had to.
    pub fn doubts(&self) -> impl Iterator<Item = &Doubt> {
        self.checkers.iter().filter_map(|result| result.doubt.as_ref())
    }

    /// Why a count of 0 for `metric` would prove nothing; none if it would.
    pub fn doubt_about(&self, metric: Metric) -> Option<&Doubt> {
        let mut results_with_metric = self
            .checkers
            .iter()
            .filter(|result| result.metrics.contains(&metric));
        let loss_doubt = if metric == Metric::Lost {
            self.loss_doubt.as_ref()
        } else {
            None
        };
        results_with_metric
            .find_map(|result| result.doubt.as_ref())
            .or(loss_doubt)
    }

    /// Whether a checker's result is "violated" for a reason other than slow responses. Such a result rests only on lines that are
    /// in the history, so it stands however the run ended and however late the load generator was.
    pub fn has_proven_violation(&self) -> bool {
        let violated = self
            .checkers
            .iter()
            .filter(|result| result.validity == Validity::Violated);
        let only_slow = self.unmet.count > 0 && self.unmet.count == self.too_slow;
        // Slow responses account for one violated result, that of the `responses` checker.
        let violated_by_slowness = usize::from(only_slow);
        violated.count() > violated_by_slowness
    }

    /// For a trial that was stopped early: replaces the requests without a result by a doubt. Tally did not wait for them,
    /// so they are neither lost nor overdue. A loss that a checker has proven, such as by a read-back, stands.
    pub fn excuse_outstanding(&mut self) {
        let outstanding = self.lost.count + self.overdue.count;
        if outstanding == 0 || self.has_proven_violation() {
            return;
        }

        self.lost = Finding::default();
        self.overdue = Finding::default();
        let doubt = Doubt::new(
            format!("{outstanding} accepted request(s) were still outstanding when the run was stopped"),
            "let the run finish",
        );
        self.checkers.push(CheckResult::new(
            Self::COMPLETION,
            &[Metric::Lost],
            self.accepted,
            false,
            Some(doubt),
        ));
        self.safety = self.judge();
    }

    /// Replaces the lost writes by a doubt, because they may only wait for the program `dead`, such as the worker of a queue.
    /// They stand beside any other damage to the data, which no waiting explains.
    pub(crate) fn excuse_waiting_for(&mut self, dead: &str) {
        let others = [
            &self.wrong,
            &self.duplicated,
            &self.conflicting,
            &self.non_monotonic,
        ];
        if self.lost.count == 0 || others.iter().any(|finding| finding.count > 0) {
            return;
        }

        let missed = std::mem::take(&mut self.lost).count;
        let doubt = Doubt::new(
            format!(
                "{missed} acknowledged write(s) were not found, but may be waiting for `{dead}`, which had exited"
            ),
            "find out why it exited; its `restart` policy should be the one that it has in production",
        );
        for result in &mut self.checkers {
            if result.validity == Validity::Violated && result.metrics.contains(&Metric::Lost) {
                result.validity = Validity::CannotTell;
                result.doubt = Some(doubt.clone());
                result.anomalies.clear();
            }
        }
        for counts in &mut self.read_backs {
            counts.not_evaluated += std::mem::take(&mut counts.failed);
        }
        self.by_fault.clear();
        self.maybe_by_fault.clear();
        self.losses.clear();
    }

    /// Whether there is a violation that missing lines cannot explain, in a record whose writer was killed.
    pub fn has_violation_despite_gaps(&self) -> bool {
        self.has_proven_violation()
            || self.wrong.count + self.duplicated.count + self.conflicting.count > 0
            || self.occurred_anomalies().any(|anomaly| anomaly.is_proven)
    }

    /// The common violations with their names, in the order in which they are shown.
    pub const fn violations(&self) -> [(&'static str, &Finding); 8] {
        [
            ("lost", &self.lost),
            ("overdue", &self.overdue),
            ("duplicated", &self.duplicated),
            ("wrong", &self.wrong),
            ("conflicting", &self.conflicting),
            ("unexpected", &self.unexpected),
            ("non_monotonic", &self.non_monotonic),
            ("unmet", &self.unmet),
        ]
    }

    /// The count of every kind of violation, by name.
    pub fn counts(&self) -> impl Iterator<Item = (&str, u64)> {
        let common = self.violations().map(|(name, finding)| (name, finding.count));
        let anomalies = self
            .anomalies
            .iter()
            .map(|anomaly| (anomaly.name.as_str(), anomaly.count()));
        common.into_iter().chain(anomalies)
    }

    /// The count of a correctness metric; none for any other metric.
    pub fn count(&self, metric: Metric) -> Option<u64> {
        self.counts()
            .find_map(|(name, count)| (name == metric.name()).then_some(count))
    }
}
