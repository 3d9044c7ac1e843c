//! Applies the tolerances of a load: the share of its responses that may fail a check.
//!
//! With a tolerance of 1 %, 10 failed checks in 1,000 responses are only mentioned in the coverage. With 11, all of
//! them are violations.

use std::collections::BTreeMap;

use tally_history::{Coverage, LoadContract, Op};

use crate::finding::Finding;

/// The results of the checks for a group of responses.
#[derive(Debug, Default)]
pub(super) struct Checked {
    pub(super) examined: u64,
    pub(super) unmet: Finding,
    /// How many of the `unmet` responses failed only because of their duration.
    pub(super) too_slow: u64,
}

#[derive(Debug, Default)]
pub(super) struct Tolerances {
    loads: Vec<LoadContract>,
    /// By load and tolerance.
    by_tolerance: BTreeMap<(usize, usize), Checked>,
    /// The responses that no tolerance covers, among which every failed check is a violation.
    strict: Checked,
}

impl Tolerances {
    pub(super) fn new(loads: &[LoadContract]) -> Self {
        Self {
            loads: loads.to_vec(),
            ..Self::default()
        }
    }

    /// Where the response to `op` counts.
    pub(super) fn counts_for(&mut self, op: &Op) -> &mut Checked {
        let load = usize::from(op.load);
        match self
            .loads
            .get(load)
            .and_then(|load| load.tolerance_index(op.step))
        {
            Some(tolerance) => self.by_tolerance.entry((load, tolerance)).or_default(),
            None => &mut self.strict,
        }
    }

    /// Returns the violations, and adds each share to `coverage`.
    pub(super) fn judge(mut self, coverage: &mut Vec<Coverage>) -> Checked {
        for ((load, index), checked) in self.by_tolerance {
            let Checked {
                examined,
                unmet,
                too_slow,
            } = checked;
            let tolerance = &self.loads[load].tolerances[index];
            let exceeds_tolerance =
                |count: u64| count * 1_000_000 > examined * u64::from(tolerance.millionths);
            let situation = format!(
                "failed checks in {examined} responses of `{}`, {} the tolerated {} %",
                tolerance.name,
                if exceeds_tolerance(unmet.count) {
                    "beyond"
                } else {
                    "within"
                },
                f64::from(tolerance.millionths) / 1e4
            );
            coverage.push(Coverage::optional(situation, unmet.count));

            if exceeds_tolerance(unmet.count) {
                // If only the slow responses make it too many, the whole violation rests on timing.
                self.strict.too_slow += if exceeds_tolerance(unmet.count - too_slow) {
                    too_slow
                } else {
                    unmet.count
                };
                self.strict.unmet.absorb(unmet);
            }
        }
        self.strict
    }
}
