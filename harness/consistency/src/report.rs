//! The result of a check.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

/// How many violations of one kind are explained. All are counted.
const MAX_EXPLAINED: u64 = 8;

/// A kind of violation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Anomaly {
    /// An acknowledged element is missing at the end.
    Lost,
    /// An element appears more often than it was written.
    Duplicated,
    /// A value that nothing can have written.
    Unexpected,
    /// No order of a register's operations explains their results.
    Nonlinearizable,
    /// A read before the final ones misses an acknowledged change.
    Stale,
    /// An element of a FIFO queue overtook another.
    Reordered,
    /// A lock had two holders.
    TwoHolders,
    /// A fencing token did not grow.
    StaleToken,
    /// Adya's G1a: a read of an aborted write.
    AbortedRead,
    /// Adya's G1b: a read of a transaction's intermediate state.
    IntermediateRead,
    /// A read contradicts the order of operations within a transaction.
    Internal,
    /// Neither of two reads of a list is a prefix of the other.
    IncompatibleOrder,
    /// Two transactions read the same version of a key, and both wrote it.
    LostUpdate,
    /// The balances of a bank do not add up to its total.
    WrongTotal,
    /// The final balances of a bank do not follow from its transfers.
    WrongBalance,
    /// A dependency cycle.
    Cycle {
        /// Adya's name, such as `G2-item`.
        name: &'static str,
        /// Whether it includes real-time order.
        realtime: bool,
    },
}

/// The metric under which expectations count an [`Anomaly`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Class {
    /// Something that was acknowledged is gone.
    Lost,
    /// Something took effect more than once.
    Duplicated,
    /// A result that nothing explains.
    Wrong,
    /// Results that contradict each other.
    Conflicting,
}

impl Anomaly {
    /// The metric that counts this anomaly.
    pub const fn class(self) -> Class {
        match self {
            Self::Lost => Class::Lost,
            Self::Duplicated => Class::Duplicated,
            Self::Unexpected | Self::AbortedRead | Self::WrongTotal | Self::WrongBalance => Class::Wrong,
            _ => Class::Conflicting,
        }
    }
}

impl fmt::Display for Anomaly {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Lost => "lost",
            Self::Duplicated => "duplicated",
            Self::Unexpected => "unexpected",
            Self::Nonlinearizable => "nonlinearizable",
            Self::Stale => "stale",
            Self::Reordered => "reordered",
            Self::TwoHolders => "two-holders",
            Self::StaleToken => "stale-token",
            Self::AbortedRead => "G1a",
            Self::IntermediateRead => "G1b",
            Self::Internal => "internal",
            Self::IncompatibleOrder => "incompatible-order",
            Self::LostUpdate => "lost-update",
            Self::WrongTotal => "wrong-total",
            Self::WrongBalance => "wrong-balance",
            Self::Cycle {
                name,
                realtime: false,
            } => name,
            Self::Cycle { name, .. } => return write!(f, "{name}-realtime"),
        })
    }
}

/// Why a transaction must precede the next one of a cycle.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Dependency {
    /// `ww`, `wr`, `rw` or `rt`.
    pub kind: String,
    /// The evidence in words, such as `T4 did not see T7's append of 3 to key 1`.
    pub reason: String,
}

/// A violation and its proof.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// Its kind.
    pub anomaly: Anomaly,
    /// What happened.
    pub sentence: String,
    /// Indices into [`History::operations`](crate::History::operations). The first is the one whose result is impossible.
    pub operations: Vec<usize>,
    /// For a cycle, the dependency from each of `operations` to the next.
    pub cycle: Vec<Dependency>,
}

/// Why a history could not be checked completely.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Undecided {
    /// What happened.
    pub cause: String,
    /// What to do about it.
    pub remedy: &'static str,
}

/// What a check found. The history is valid if there are no violations, and nothing is undecided or unexplained.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// The operations that took effect or may have.
    pub examined: u64,
    /// The number of violations of each kind that occurred.
    pub counts: BTreeMap<Anomaly, u64>,
    /// The first few of each kind.
    pub violations: Vec<Violation>,
    /// The first reason why there may be other violations.
    pub undecided: Option<Undecided>,
    /// The acknowledged elements of queues that were never delivered, but that dequeues with an unknown outcome may have taken.
    pub undelivered: u64,
    /// Set if the undelivered elements are too many, or were enqueued too late, to put them down to lost responses.
    pub unexplained: Option<Undecided>,
}

impl Report {
    /// Counts a violation, and returns whether it is to be explained.
    pub(crate) fn count(&mut self, anomaly: Anomaly) -> bool {
        let count = self.counts.entry(anomaly).or_default();
        *count += 1;
        *count <= MAX_EXPLAINED
    }

    /// Counts a violation; `explain` returns its sentence and operations.
    pub(crate) fn add(&mut self, anomaly: Anomaly, explain: impl FnOnce() -> (String, Vec<usize>)) {
        if self.count(anomaly) {
            let (sentence, mut operations) = explain();
            let mut seen = std::collections::BTreeSet::new();
            operations.retain(|index| seen.insert(*index));
            self.violations.push(Violation {
                anomaly,
                sentence,
                operations,
                cycle: Vec::new(),
            });
        }
    }

    /// Notes that the check is incomplete. Only the first cause is kept.
    pub(crate) fn cannot_tell(&mut self, cause: String, remedy: &'static str) {
        self.undecided.get_or_insert(Undecided { cause, remedy });
    }

    /// Notes that the history has nothing that could have violated the model.
    pub(crate) fn note_untested(&mut self, cause: &str) {
        if self.counts.is_empty() {
            self.cannot_tell(
                cause.to_owned(),
                "check the causes of the failures, and the requests of the model",
            );
        }
    }
}
