//! What a checker concludes, and the operations that it cites for a violation.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::coverage::Coverage;
use crate::metric::Metric;
use crate::model::ModelStep;
use crate::op::Transcript;
use crate::time::TrialTime;

/// The three results of a checker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Validity {
    /// It examined operations, and all are as promised.
    Valid,
    /// The history proves a violation.
    Violated,
    /// It found no violation, but could not test the promise.
    CannotTell,
}

/// Why a checker could not test all that it had to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Doubt {
    /// What happened.
    pub cause: String,
    /// What to do about it.
    pub remedy: String,
    /// Whether the only trouble is that no situation occurred that tests the promise.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub is_untested: bool,
}

impl Doubt {
    /// A doubt that may hide a violation.
    pub fn new(cause: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self {
            cause: cause.into(),
            remedy: remedy.into(),
            is_untested: false,
        }
    }

    /// Marks the doubt as one that hides no violation: the situation that tests the promise never occurred.
    pub fn untested(self) -> Self {
        Self {
            is_untested: true,
            ..self
        }
    }
}

/// The lost, wrong or duplicated writes that one node acknowledged, and that the same faults may have harmed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Loss {
    /// The node; none without a cluster.
    pub node: Option<String>,
    /// The names of the faults.
    pub faults: Vec<String>,
    /// The number of writes.
    pub count: u64,
    /// When the first of them was acknowledged.
    pub from: TrialTime,
    /// When the last one was.
    pub to: TrialTime,
}

/// The result of one checker.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckResult {
    /// Its name, such as `durability`.
    pub checker: String,
    /// See [`Validity`].
    pub validity: Validity,
    /// How many operations it examined.
    pub examined: u64,
    /// Always present with `CannotTell`; with `Violated` it means that there may be further violations.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub doubt: Option<Doubt>,
    /// The metrics that it counts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub metrics: Vec<Metric>,
    /// For a model: the number of violations of each kind, such as `G2-item`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub anomalies: BTreeMap<String, u64>,
    /// What was tested. Empty for a plug-in's trial.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub coverage: Vec<Coverage>,
}

impl CheckResult {
    /// The name of the checker of interrupted writes.
    pub const ATOMICITY: &str = "atomicity";
    /// The name of the checker of recovery from faults.
    pub const AVAILABILITY: &str = "availability";
    /// The name of the checker of messages to listeners.
    pub const DELIVERY: &str = "delivery";
    /// The name of the checker of acknowledged writes.
    pub const DURABILITY: &str = "durability";
    /// The name of the checker of the load's own responses.
    pub const RESPONSES: &str = "responses";

    /// The result of `checker`, which counts `metrics`. A checker that examined nothing cannot tell, whatever `doubt` is.
    pub fn new(
        checker: &str,
        metrics: &[Metric],
        examined: u64,
        violated: bool,
        doubt: Option<Doubt>,
    ) -> Self {
        let doubt = doubt.or_else(|| {
            (examined == 0 && !violated).then(|| {
                Doubt::new(
                    format!("the `{checker}` checker had no operation to examine"),
                    "check the causes of the failures",
                )
            })
        });
        Self {
            checker: checker.to_owned(),
            validity: if violated {
                Validity::Violated
            } else if doubt.is_some() {
                Validity::CannotTell
            } else {
                Validity::Valid
            },
            examined,
            doubt,
            metrics: metrics.to_vec(),
            anomalies: BTreeMap::new(),
            coverage: Vec::new(),
        }
    }

    /// The same result, with what was tested. [`CheckResult::require_coverage`] draws the consequences.
    pub fn covering(self, coverage: Vec<Coverage>) -> Self {
        Self { coverage, ..self }
    }

    /// Turns "valid" into "cannot tell" if a required situation never occurred.
    pub fn require_coverage(&mut self) {
        // Only a required situation that never occurred has a remedy.
        let missing = self
            .coverage
            .iter()
            .find_map(|coverage| Some((&coverage.situation, coverage.remedy.clone()?)));
        if self.validity == Validity::Valid
            && let Some((situation, remedy)) = missing
        {
            let cause = format!(
                "`{}` was not tested, because there were no {situation}",
                self.checker
            );
            self.validity = Validity::CannotTell;
            self.doubt = Some(Doubt::new(cause, remedy).untested());
        }
    }

    /// The end of a sentence: `; reads after the fault: 12`, or nothing.
    pub fn coverage_in_words(&self) -> String {
        let parts: Vec<_> = self
            .coverage
            .iter()
            .map(|coverage| format!("; {coverage}"))
            .collect();
        parts.concat()
    }

    /// The end of a sentence: `: 2 G-single, 1 lost`, or nothing.
    pub fn anomalies_in_words(&self) -> String {
        let counts: Vec<_> = self
            .anomalies
            .iter()
            .map(|(name, count)| format!("{count} {name}"))
            .collect();
        if counts.is_empty() {
            return String::new();
        }
        format!(": {}", counts.join(", "))
    }
}

/// One operation that takes part in a violation.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Step {
    /// `request`, `write`, `read`, `read-back`, or the function of a model.
    pub action: String,
    /// The id of the operation; for a read-back, that of the write.
    pub op: u64,
    /// When it was sent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sent: Option<TrialTime>,
    /// When its response was complete.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub done: Option<TrialTime>,
    /// The key that it read or wrote.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// The value that it read or wrote; none for a read that found the key absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<String>,
    /// What it did, if its load has a model.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub model: Option<ModelStep>,
    /// The request and its response.
    #[serde(flatten)]
    pub transcript: Transcript,
}

impl Step {
    /// The action of a read.
    pub const READ: &str = "read";
    /// The action of a read that checks an earlier write.
    pub const READ_BACK: &str = "read-back";
    /// The action of a transaction.
    pub const TRANSACTION: &str = "txn";

    /// `write 12`, `read-back of 12`, or `T12` for a transaction.
    pub fn name(&self) -> String {
        match self.action.as_str() {
            Self::TRANSACTION => format!("T{}", self.op),
            Self::READ_BACK => format!("read-back of {}", self.op),
            action => format!("{action} {}", self.op),
        }
    }

    /// `1.2034 s to 1.2051 s`.
    pub fn interval(&self) -> String {
        let seconds = |at: TrialTime| format!("{:.4} s", at.as_secs_f64());
        match (self.sent, self.done) {
            (Some(sent), Some(done)) => format!("{} to {}", seconds(sent), seconds(done)),
            (Some(sent), None) => format!("from {}", seconds(sent)),
            (None, Some(done)) => format!("until {}", seconds(done)),
            (None, None) => "never sent".to_owned(),
        }
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The statements of a transaction do not fit on a line.
        if let Some(model) = &self.model
            && self.action == Self::TRANSACTION
        {
            return write!(f, "{}, {}: {}", self.name(), self.interval(), model.summary);
        }
        let Transcript { request, response } = &self.transcript;
        write!(f, "{}, {}: {request} -> {response}", self.name(), self.interval())
    }
}
