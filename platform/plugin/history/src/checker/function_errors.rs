//! Holds the errors that functions cause themselves to the success rate of their load.
//!
//! Expectations leave out the time in which a fault excuses errors. No fault excuses these, so they are judged here if any of them
//! falls in that time. Those that failed a check are already violations of that check.

use std::collections::BTreeMap;

use tally_checkers::{Anomaly, Finding, Safety, Trial};
use tally_history::{Cause, FaultRecord, Promises, RequestRecord, Result, Window};

/// The share of requests that may fail if the file states none, as in the default expectation.
const DEFAULT_ERROR_BUDGET: f64 = 0.01;

#[derive(Debug, Default)]
struct LoadErrors {
    requests: u64,
    errors: Finding,
    is_any_under_fault: bool,
}

#[derive(Debug)]
pub(super) struct FunctionErrors {
    promises: Promises,
    excused_windows: Vec<Window>,
    loads: BTreeMap<u16, LoadErrors>,
}

impl FunctionErrors {
    pub(super) fn open(trial: &Trial<'_>) -> Result<Self> {
        Ok(Self {
            promises: trial.reader.promises()?.unwrap_or(Promises::UNSTATED),
            excused_windows: trial.faults.iter().filter_map(FaultRecord::excused).collect(),
            loads: BTreeMap::new(),
        })
    }

    pub(super) fn observe(&mut self, RequestRecord { op, done }: &RequestRecord) {
        if !Window::any_contains(&[self.promises.measure], op.intended) {
            return;
        }
        let load = self.loads.entry(op.load).or_default();
        load.requests += 1;
        // With an observed value or an expired session, the error is a regular result.
        let is_regular = done.observed.is_some() || done.output.is_some() || done.session_expired;
        if done.is_deterministic
            && done.cause == Some(Cause::Status)
            && done.failed_check.is_none()
            && !is_regular
        {
            let reason = done.reason.as_deref().unwrap_or_default();
            load.errors.note(op.id, || format!("{}: {reason}", op.function));
            load.is_any_under_fault |= Window::any_contains(&self.excused_windows, op.intended);
        }
    }

    /// The errors of the loads that have too many.
    pub(super) fn finish(self) -> Option<Anomaly> {
        let mut excessive = Finding::default();
        for (index, load) in self.loads {
            let stated = self.promises.loads.get(usize::from(index));
            let budget = stated
                .and_then(|load| load.error_budget)
                .unwrap_or(DEFAULT_ERROR_BUDGET);
            if load.is_any_under_fault && load.errors.count as f64 / load.requests as f64 > budget {
                excessive.absorb(load.errors);
            }
        }
        (excessive.count > 0).then(|| Anomaly {
            phrase: "error(s) of the function itself, which no fault excuses".to_owned(),
            ..Anomaly::new("function_error", Safety::Broken, excessive)
        })
    }
}
