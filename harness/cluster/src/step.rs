//! Runs a fault of the kind `step` on one node.
//!
//! A step is a one-way action, such as promoting a replica. Its optional proof is a probe that must fail before the
//! action and succeed after it.

use std::time::{Duration, Instant};

use tally_core::{Context, sleep_until};

use crate::action::{Action, Failure};
use crate::nodes::Nodes;

/// The pause between two tries.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// A step with the values of its node filled in.
#[derive(Debug)]
pub(crate) struct BoundStep {
    pub(crate) fault_name: String,
    pub(crate) action: Action,
    pub(crate) proof: Option<Action>,
    /// How long the action may take. The proof then gets the same time again.
    pub(crate) timeout: Duration,
}

impl BoundStep {
    /// Returns the evidence of its effect, or what went wrong.
    pub(crate) fn run(
        &self,
        nodes: &dyn Nodes,
        node: usize,
        cx: &dyn Context,
    ) -> Result<&'static str, String> {
        let is_cancelled = || cx.is_cancelled();
        let run_once = |action: &Action| -> Result<(), Failure> {
            action.judge(&action.call(nodes, node, self.timeout, &is_cancelled)?)
        };
        let run_until_success = |action: &Action| -> Result<(), Failure> {
            let deadline = Instant::now() + self.timeout;
            loop {
                let result = run_once(action);
                let next_attempt = Instant::now() + POLL_INTERVAL;
                if result.is_ok() || next_attempt >= deadline || !sleep_until(next_attempt, &is_cancelled) {
                    return result;
                }
            }
        };

        if self.proof.as_ref().is_some_and(|proof| run_once(proof).is_ok()) {
            return Err("`proof` holds before anything was done, so it proves nothing".to_owned());
        }

        let result = if self.action.spec.wait {
            run_until_success(&self.action)
        } else {
            run_once(&self.action)
        };
        result.map_err(|why| format!("`do` failed: {}", String::from(why)))?;

        let Some(proof) = &self.proof else {
            return Ok("`do` succeeded; there is no `proof` of its effect");
        };
        run_until_success(proof).map_err(|why| {
            format!(
                "`proof` did not hold within {:?}: {}",
                self.timeout,
                String::from(why)
            )
        })?;
        Ok("`proof` holds, and did not before")
    }
}
