//! Counts how often each check of responses passed and failed.

use std::collections::BTreeMap;

use crate::contract::Contract;
use crate::op::{Cause, RequestRecord};
use crate::summary::CheckCounts;

#[derive(Debug, Default)]
pub(super) struct CheckCounter {
    pub(super) counts: Vec<CheckCounts>,
    /// By load and step: the indices of its checks in `counts`. A check may cover several loads and steps.
    checks_by_step: BTreeMap<(u16, Option<u16>), Vec<usize>>,
}

impl CheckCounter {
    pub(super) fn new(contract: &Contract) -> Self {
        let mut counter = Self::default();
        let mut index_by_check = BTreeMap::new();
        for (load_index, load) in (0..).zip(&contract.loads) {
            for check in &load.checks {
                let index = *index_by_check
                    .entry((&check.name, &check.that))
                    .or_insert_with(|| {
                        counter.counts.push(CheckCounts {
                            name: check.name.clone(),
                            that: check.that.clone(),
                            ..CheckCounts::default()
                        });
                        counter.counts.len() - 1
                    });
                counter
                    .checks_by_step
                    .entry((load_index, check.step))
                    .or_default()
                    .push(index);
            }
        }
        counter
    }

    pub(super) fn add(&mut self, RequestRecord { op, done }: &RequestRecord) {
        let of_step = self.checks_by_step.get(&(op.load, op.step));
        let Some(check_indices) = of_step.or_else(|| self.checks_by_step.get(&(op.load, None))) else {
            return;
        };
        // After a new login, the checks apply to the repeated request.
        if done.session_expired || done.timing.sent.is_none() {
            return;
        }

        // A check without a recorded result has passed if the request succeeded. The same holds for `Cause::Check`,
        // since a capture or a loop can fail a response that has passed its checks.
        let default_result = matches!(done.cause, None | Some(Cause::Check)).then_some(true);
        for (position, index) in check_indices.iter().enumerate() {
            let counts = &mut self.counts[*index];
            match done.checks.get(position).copied().unwrap_or(default_result) {
                Some(true) => counts.passed += 1,
                Some(false) => counts.failed += 1,
                None => counts.not_evaluated += 1,
            }
        }
    }
}
