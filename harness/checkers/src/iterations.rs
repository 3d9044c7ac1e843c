//! Requires that the users did what the experiment says: all their iterations, and each to its end.

use std::collections::BTreeMap;

use tally_history::{CheckResult, Coverage, Doubt, Ending, Line, RequestRecord, Result, TrialTime};

use crate::checker::{Checker, Trial};
use crate::finding::Finding;
use crate::report::CheckReport;

#[derive(Debug, Default)]
pub(crate) struct Iterations {
    /// By load: how many iterations reached their end.
    finished_by_load: Vec<u64>,
    /// By load: when the last request of any iteration was due.
    last_due: BTreeMap<usize, TrialTime>,
    /// The iterations that could not be finished, with the reasons.
    stuck: Finding,
    /// When the last request of any iteration ended.
    last_request_end: TrialTime,
}

impl Iterations {
    fn doubt(&self, trial: &Trial<'_>) -> Option<Doubt> {
        let doubt = |cause, remedy: &str| Some(Doubt::new(cause, remedy));
        if let Some(first) = self.stuck.examples.first() {
            let cause = format!(
                "{} iteration(s) could not be finished: {}",
                self.stuck.count, first.detail
            );
            return doubt(
                cause,
                "`tally run --once` shows one iteration; `repeat` bounds a loop",
            );
        }

        let loads = &trial.contract.loads;
        for (index, load) in loads.iter().enumerate() {
            let finished = self.finished_by_load.get(index).copied().unwrap_or(0);
            if let Some(planned) = load.iterations.filter(|planned| finished < *planned) {
                let cause = format!(
                    "the load `{}` finished only {finished} of its {planned} iterations",
                    load.name
                );
                return doubt(
                    cause,
                    "lengthen `phases.measure`, which is their time limit; each agent needs users for its share of them",
                );
            }

            let Some(&last_due) = self.last_due.get(&index) else {
                continue;
            };
            if finished == 0 {
                let cause = format!("no iteration of the load `{}` reached its end", load.name);
                return doubt(
                    cause,
                    "look for a loop that never ends with `tally run --once`, or lengthen the phases",
                );
            }
            if load.iterations.is_some() && trial.contract.measure_end.is_some_and(|end| end <= last_due) {
                let cause = format!(
                    "the iterations of the load `{}` outlasted the measure phase",
                    load.name
                );
                return doubt(cause, "lengthen `phases.measure`, which is their time limit");
            }
        }

        let has_fixed_iterations = !loads.is_empty() && loads.iter().all(|load| load.iterations.is_some());
        // Read-backs test a fault even if it begins after the load has ended.
        let has_read_backs = loads.iter().any(|load| !load.read_backs.is_empty());
        if !has_fixed_iterations || has_read_backs {
            return None;
        }
        let fault_after_load = trial
            .faults
            .iter()
            .find(|fault| fault.planned > self.last_request_end)?;
        let cause = format!(
            "all iterations were done before the fault `{}` began",
            fault_after_load.name
        );
        doubt(cause, "raise `iterations`, or start the fault earlier")
    }
}

impl Checker for Iterations {
    fn observe(&mut self, line: Line<'_>) {
        let Line::Request(RequestRecord { op, done }) = line else {
            return;
        };
        let Some(iteration) = done.iteration else { return };
        let load = usize::from(op.load);
        self.finished_by_load
            .resize(self.finished_by_load.len().max(load + 1), 0);
        self.last_request_end = self.last_request_end.max(
            done.timing
                .done
                .or(done.timing.gave_up)
                .unwrap_or(TrialTime::START),
        );
        let last_due = self.last_due.entry(load).or_default();
        *last_due = op.intended.max(*last_due);
        match iteration.ending {
            Ending::Completed | Ending::Failed => self.finished_by_load[load] += 1,
            Ending::Stuck => self.stuck.note(op.id, || done.reason.clone().unwrap_or_default()),
            Ending::Interrupted => {}
        }
    }

    fn finish(self: Box<Self>, trial: &Trial<'_>, _: &mut CheckReport) -> Result<Option<CheckResult>> {
        let planned: u64 = trial
            .contract
            .loads
            .iter()
            .filter_map(|load| load.iterations)
            .sum();
        let doubt = self.doubt(trial);
        if planned == 0 && doubt.is_none() {
            return Ok(None);
        }

        let mut coverage = Vec::new();
        if planned > 0 {
            coverage.push(Coverage::optional("planned iterations", planned));
        }
        let result = CheckResult::new(
            "iterations",
            &[],
            self.finished_by_load.iter().sum(),
            false,
            doubt,
        );
        Ok(Some(result.covering(coverage)))
    }
}
