//! Counts the situations that make up the exposure of a history. A history that lacks them proves nothing, even if the
//! checker finds no violation.

use crate::history::{History, Operation, Outcome};

pub(crate) const LONGER_RUN_REMEDY: &str =
    "raise `rate` or lengthen the run, and check the causes of the failures";
pub(crate) const CONCURRENCY_REMEDY: &str = "raise `rate`, or use several `users` with little `think` time";
const UNKNOWN_OUTCOMES_REMEDY: &str = "writes with an unknown outcome could hide a loss: leave more time before the fault, use fewer `users`, or test a `set`";

/// What a history has put to the test.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Exposure {
    /// The intervals `(from, until)` over which the service provably kept something. Each runs from an
    /// acknowledgement to the latest evidence: from a write to a read of its value, from an enqueue to the delivery,
    /// or from the grant of a lock to an acquire that had to yield.
    pub retained: Vec<(i64, i64)>,
    /// What reports call the `retained` intervals, such as "writes that were read back".
    pub name: &'static str,
    /// The advice to the user if `retained` is empty.
    pub remedy: &'static str,
    /// What reports call the intervals that span a fault. `FAULT` is a placeholder for the fault.
    pub across_fault_name: &'static str,
    /// The advice to the user if no interval spans a fault.
    pub across_fault_remedy: &'static str,
    /// What else has to occur.
    pub situations: Vec<Situation>,
}

/// Something without which a pass would mean nothing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Situation {
    /// A plural noun phrase.
    pub name: &'static str,
    /// How often it occurred.
    pub count: u64,
    /// How to make it occur.
    pub remedy: &'static str,
    /// It is required only of a load that has this operation.
    pub operation: Option<&'static str>,
}

impl Exposure {
    pub(crate) const fn new(name: &'static str) -> Self {
        Self {
            retained: Vec::new(),
            name,
            remedy: LONGER_RUN_REMEDY,
            across_fault_name: "writes from before FAULT read after it",
            across_fault_remedy: "leave more time before and after the fault, or raise `rate`",
            situations: Vec::new(),
        }
    }

    /// The exposure of a model in which the last read of a key reflects all writes to it, such as a set.
    pub(crate) fn of_accumulation(name: &'static str, history: &History, read_your_writes: bool) -> Self {
        let mut exposure = Self::new(name);
        // Reads that follow an acknowledged write while the load still runs.
        let mut early_reads = 0;
        for ops in history.successes_by_key() {
            let (writes, reads): (Vec<&Operation>, Vec<_>) = ops.into_iter().partition(|op| op.is_write());
            if let Some(last) = reads.last() {
                exposure
                    .retained
                    .extend(writes.iter().map(|write| (write.end, last.start)));
            }
            let first_acknowledged = writes.iter().map(|write| write.end).min().unwrap_or(i64::MAX);
            early_reads += reads
                .iter()
                .filter(|read| !read.is_final && first_acknowledged < read.start)
                .count() as u64;
        }
        if read_your_writes {
            exposure.require("reads soon after an add", early_reads, LONGER_RUN_REMEDY);
        }
        exposure
    }

    /// Notes that some acknowledged writes prove nothing, because of others with an unknown outcome.
    pub(crate) const fn blame_unknown_outcomes(&mut self) {
        (self.remedy, self.across_fault_remedy) = (UNKNOWN_OUTCOMES_REMEDY, UNKNOWN_OUTCOMES_REMEDY);
    }

    pub(crate) fn require(&mut self, name: &'static str, count: u64, remedy: &'static str) {
        self.situations.push(Situation {
            name,
            count,
            remedy,
            operation: None,
        });
    }

    /// Requires that the operation `verb` had this outcome, if the load has it.
    pub(crate) fn require_outcome(
        &mut self,
        name: &'static str,
        history: &History,
        verb: &'static str,
        outcome: Outcome,
    ) {
        let matching = history
            .operations
            .iter()
            .filter(|op| op.outcome == outcome && op.verb() == verb);
        self.situations.push(Situation {
            name,
            count: matching.count() as u64,
            remedy: LONGER_RUN_REMEDY,
            operation: Some(verb),
        });
    }
}

/// Counts the operations that overlap in time with an earlier operation on the same key that `conflicts` with them.
/// Only one of the two has to succeed, because a correct service may resolve the conflict by aborting the other.
pub(crate) fn races(history: &History, conflicts: impl Fn(&Operation, &Operation) -> bool) -> u64 {
    /// Looking no further back keeps this linear, and can only lower the count.
    const MAX_LOOKBACK: usize = 16;
    let mut count = 0;
    for indices in history.by_key() {
        let ops = indices.into_iter().map(|index| &history.operations[index]);
        let mut ops: Vec<_> = ops.filter(|op| op.outcome != Outcome::Unknown).collect();
        ops.sort_by_key(|op| op.start);
        for (position, op) in ops.iter().enumerate() {
            let mut earlier = ops[..position].iter().rev().take(MAX_LOOKBACK);
            let is_race = earlier
                .any(|other| op.start <= other.end && (op.is_ok() || other.is_ok()) && conflicts(other, op));
            count += u64::from(is_race);
        }
    }
    count
}
