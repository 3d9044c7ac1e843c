//! What clients saw of a node that was killed. Times are in nanoseconds.

use tally_platform_history::Operation;
use tally_reports::{ComparedRun, TrialReport};

use super::{answered_at, requests};

pub(crate) const ACCEPTED_WAIT: &str = "accepted_wait";
pub(crate) const NEW_WAIT: &str = "new_wait";
pub(crate) const IN_FLIGHT: &str = "in_flight_at_kill";

/// The keys of the metrics that a topic on a lost node shows. The two waits come first.
pub const LOST_NODE_METRICS: &[&str] = &[
    ACCEPTED_WAIT,
    NEW_WAIT,
    IN_FLIGHT,
    "latency_p50",
    "cpu_seconds",
    "success_rate",
];

/// The waits of a trial's requests, apart from those that were over before the kill.
#[derive(Debug, Default, PartialEq, Eq)]
struct Waits {
    /// Of those that had been accepted.
    accepted: Vec<u64>,
    /// Of the others.
    new: Vec<u64>,
}

impl Waits {
    /// None unless the kill took effect.
    fn read(run: &ComparedRun, trial: &TrialReport) -> Option<Self> {
        let killed = trial.faults.first()?.effective.as_ref()?.at;
        Some(Self::of(requests(run)?, killed.0, trial.measure_phase()?.to.0))
    }

    /// Leaving out unanswered requests would reward an arm for refusing them. So one that was not accepted, or failed, waits
    /// until a later one is answered. One that stays open, or has no such successor, waits until the last answer of the trial
    /// or `load_end`, whichever is later.
    fn of(mut requests: Vec<Operation>, killed: u64, load_end: u64) -> Self {
        requests.sort_by_key(|request| request.intended);
        let end = requests.iter().filter_map(answered_at).fold(load_end, u64::max);
        let mut next_answer = end;
        let mut waits = Self::default();
        for request in requests.iter().rev() {
            let answer = answered_at(request);
            next_answer = next_answer.min(answer.unwrap_or(end));
            let is_open = request.accepted && request.done.is_none();
            let served = answer.unwrap_or(if is_open { end } else { next_answer });
            if request.done.unwrap_or(served) < killed {
                continue;
            }
            let was_accepted = request.accepted && request.first_byte.is_some_and(|at| at < killed);
            let group = if was_accepted {
                &mut waits.accepted
            } else {
                &mut waits.new
            };
            group.push(served.saturating_sub(request.intended));
        }
        waits
    }
}

/// None if the kill caught no accepted request.
pub(super) fn accepted_wait(run: &ComparedRun, trial: &TrialReport) -> Option<f64> {
    Some(Waits::read(run, trial)?.accepted.into_iter().max()? as f64)
}

pub(super) fn new_wait(run: &ComparedRun, trial: &TrialReport) -> Option<f64> {
    Some(Waits::read(run, trial)?.new.into_iter().max()? as f64)
}

pub(super) fn in_flight(run: &ComparedRun, trial: &TrialReport) -> Option<f64> {
    Some(Waits::read(run, trial)?.accepted.len() as f64)
}

/// Whether a request got neither a value nor an arithmetic error. That includes those that were lost.
pub(crate) fn has_failed(request: &Operation) -> bool {
    answered_at(request).is_none()
}

#[cfg(test)]
mod tests {
    use tally_model::Outcome;

    use super::*;

    fn request(intended: u64, accepted: Option<u64>, done: Option<u64>) -> Operation {
        Operation {
            accepted: accepted.is_some(),
            first_byte: accepted,
            done,
            outcome: done.map(|_| Outcome::Value("2".into())),
            ..Operation::planned(0, 0, "1+1", intended)
        }
    }

    #[test]
    fn waits_are_split_at_the_kill_and_a_refusal_does_not_shorten_them() {
        let requests = vec![
            request(0, Some(1), Some(99)),
            request(80, Some(81), None),
            request(90, Some(91), Some(130)),
            request(95, Some(120), Some(125)),
            request(110, None, None),
            request(150, Some(151), Some(160)),
            request(170, None, None),
        ];
        let expected = Waits {
            accepted: vec![40, 120],
            new: vec![30, 10, 50, 30],
        };
        assert_eq!(Waits::of(requests, 100, 200), expected);
    }
}
