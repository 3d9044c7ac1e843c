//! A request has one id and one outcome, which never changes and never vanishes.

use std::collections::BTreeMap;

use tally_model::{Observation, Outcome, RequestId, Step};

use crate::invariant::{CheckResult, Invariant};
use crate::timeline::{Request, Sighting};

/// The first id and outcome seen for each request.
#[derive(Debug, Default)]
pub(super) struct Outcomes {
    /// By request number: the outcome, and when the platform completed it.
    first_outcomes: BTreeMap<u64, (Outcome, tally_model::Instant)>,
    /// The number of the request that was given each id.
    numbers_by_id: BTreeMap<RequestId, u64>,
}

impl Invariant for Outcomes {
    fn name(&self) -> &'static str {
        "one-outcome"
    }

    fn source(&self) -> &'static str {
        "docs/platform/simulation.md, What must hold"
    }

    fn on_request_finished(&mut self, request: &Request) -> CheckResult {
        if let Some(other) = request.other_ids.first() {
            return Err(format!("request {} was given the second id {other}", request.n));
        }
        if let Some(id) = request.id
            && let Some(other) = self.numbers_by_id.insert(id, request.n)
        {
            return Err(format!("requests {other} and {} have one id {id}", request.n));
        }
        if let Some(answer) = &request.answer {
            self.first_outcomes
                .insert(request.n, (answer.outcome.clone(), answer.folded));
        }
        Ok(())
    }

    fn on_sighting(&mut self, sighting: &Sighting) -> CheckResult {
        let Some((outcome, completed_at)) = self.first_outcomes.get(&sighting.n) else {
            return Ok(());
        };
        match &sighting.outcome {
            None => Err(format!("the answer of request {} vanished", sighting.n)),
            Some(seen) if seen != outcome => Err(format!(
                "request {} was answered `{outcome}`, then `{seen}`",
                sighting.n
            )),
            Some(_) if sighting.completed_at != Some(*completed_at) => {
                Err(format!("request {} has two outcome records", sighting.n))
            }
            Some(_) => Ok(()),
        }
    }

    fn on_observation(&mut self, observation: &Observation) -> CheckResult {
        if observation.step == Step::ConflictingOutcome {
            return Err(observation.note.clone().unwrap_or_default());
        }
        Ok(())
    }
}
