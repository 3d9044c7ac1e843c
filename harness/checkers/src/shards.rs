//! Requires that each fault hit a shard which had some of the data that is checked.

use std::collections::BTreeMap;

use tally_history::{CheckResult, Doubt, FaultRecord, Line, Outcome, RequestRecord, Result, TrialTime};

use crate::checker::{Checker, Trial};
use crate::report::CheckReport;

#[derive(Debug, Default)]
pub(crate) struct Shards {
    /// By load and node: when the first request that succeeded there was due.
    first_success: BTreeMap<(usize, usize), TrialTime>,
}

impl Shards {
    /// Whether `fault` hit only shards that `load` had not used by its end.
    fn hit_only_unused_shards(&self, load: usize, fault: &FaultRecord, trial: &Trial<'_>) -> bool {
        let contract = &trial.contract;
        let end = fault.planned_end();
        let is_victim = |name: &String| fault.scope.victims.iter().any(|victim| victim.node == *name);
        let nodes = contract.nodes.iter().zip(&contract.shards);
        let hit_shards: Vec<_> = nodes
            .filter(|(name, _)| is_victim(name))
            .map(|(_, shard)| shard)
            .collect();
        let was_used = |node| {
            self.first_success
                .get(&(load, node))
                .is_some_and(|first_success| *first_success < end)
        };
        let mut shard_by_node = contract.shards.iter().enumerate();
        let hit_used_shard = shard_by_node.any(|(node, shard)| hit_shards.contains(&shard) && was_used(node));
        !hit_shards.is_empty() && !hit_used_shard
    }
}

impl Checker for Shards {
    fn observe(&mut self, line: Line<'_>) {
        if let Line::Request(RequestRecord { op, done }) = line
            && let (Some(node), Outcome::Ok) = (op.node, done.outcome)
        {
            self.first_success
                .entry((op.load.into(), node.into()))
                // Requests are recorded as they end, which is not the order in which they were due.
                .and_modify(|first_success| *first_success = op.intended.min(*first_success))
                .or_insert(op.intended);
        }
    }

    fn finish(self: Box<Self>, trial: &Trial<'_>, _: &mut CheckReport) -> Result<Option<CheckResult>> {
        let loads = trial.contract.loads.iter().enumerate();
        let mut loads_with_data_checks =
            loads.filter(|(_, load)| load.model.is_some() || load.reads_keys || !load.read_backs.is_empty());
        let doubt = loads_with_data_checks.find_map(|(index, load)| {
            // A fault that is a step is skipped: it may run on one node and change others.
            let fault = trial.faults.iter().find(|fault| {
                !fault.is_operator_action() && self.hit_only_unused_shards(index, fault, trial)
            })?;
            Some(Doubt::new(
                format!(
                    "the fault `{}` hit a shard that had no key of the load `{}`",
                    fault.name, load.name
                ),
                "use more keys, such as `keys = 32` for a model, or hit all shards with `pick = \"all\"`",
            ))
        });
        Ok(doubt.map(|doubt| CheckResult::new("shards", &[], 0, false, Some(doubt))))
    }
}

#[cfg(test)]
mod tests {
    use tally_history::{Completion, Op, Timing};

    use super::*;

    #[test]
    fn the_first_use_of_a_node_does_not_depend_on_the_order_of_the_history() {
        for due_times in [[5, 9], [9, 5]] {
            let mut shards = Shards::default();
            for due in due_times {
                let op = Op {
                    node: Some(2),
                    ..Op::new(0, 0, "SET", TrialTime(due))
                };
                let done = Completion::new(Outcome::Ok, None, Timing::default());
                shards.observe(Line::Request(&RequestRecord { op, done }));
            }
            assert_eq!(shards.first_success[&(0, 2)], TrialTime(5));
        }
    }
}
