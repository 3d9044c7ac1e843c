//! Converts the results of simulated clients into lines of the run directory.

use tally_model::{Instant, Outcome};
use tally_platform_history::{Operation, Read, RequestOutcome, Sight};
use tally_simulated::{Missing, Request, Sighting};

/// The simulated instant at which the trial began.
#[derive(Clone, Copy, Debug)]
pub(super) struct TrialStart(pub(super) Instant);

impl TrialStart {
    /// Nanoseconds from the start of the trial to `instant`; 0 for an earlier instant.
    pub(super) const fn nanos_until(self, instant: Instant) -> u64 {
        instant.as_nanos().saturating_sub(self.0.as_nanos())
    }
}

/// Converts a request that finished, or that was still open when the trial ended.
pub(super) fn to_operation(trial_start: TrialStart, load: u16, request: Request) -> Operation {
    let mut operation = Operation::planned(
        request.n,
        load,
        request.expression,
        trial_start.nanos_until(request.due_at),
    );
    operation.sent = Some(trial_start.nanos_until(request.sent));
    operation.first_byte = request.first_byte.map(|at| trial_start.nanos_until(at));
    operation.done = request.answered_at.map(|at| trial_start.nanos_until(at));
    operation.status = request.status;
    operation.accepted = request.accepted;
    operation.id = request.id;
    operation.other_ids = request.other_ids;
    operation.attempts = request.attempts;
    // `Fail` means that the request certainly had no effect, and `Unknown` that it may have. Status 0 stands for
    // no response.
    let (fate, reason) = match (request.missing, request.status) {
        _ if request.answer.is_some() => (RequestOutcome::Ok, None),
        (Some(Missing::Refused), _) => (RequestOutcome::Fail, Some("no attempt reached the platform")),
        (Some(Missing::Unknown), _) | (None, 0) => {
            (RequestOutcome::Unknown, Some("sent, and no response came"))
        }
        (None, 200 | 202) => (RequestOutcome::Unknown, None),
        (None, 503) => (RequestOutcome::Unknown, Some("unavailable")),
        (None, 429) => (RequestOutcome::Fail, Some("busy")),
        (None, _) => (RequestOutcome::Fail, Some("refused")),
    };
    operation.fate = fate;
    operation.reason = reason.map(str::to_owned);
    if let Some(answer) = request.answer {
        operation.folded = Some(answer.folded.as_nanos());
        if matches!(answer.outcome, Outcome::Error(_)) {
            operation.reason.clone_from(&answer.detail);
        }
        operation.outcome = Some(answer.outcome.clone());
        operation.tasks.clone_from(&answer.tasks);
    }
    operation
}

/// Converts a repeated observation of an outcome.
pub(super) fn to_read_record(trial_start: TrialStart, sighting: Sighting) -> Read {
    Read {
        n: sighting.n,
        at: trial_start.nanos_until(sighting.at),
        sight: if sighting.delivered {
            Sight::Delivery
        } else {
            Sight::Read
        },
        outcome: sighting.outcome,
        folded: sighting.completed_at.map(Instant::as_nanos),
    }
}
