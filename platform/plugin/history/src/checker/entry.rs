//! Fixed-size summaries of the lines of a history. The checker keeps one for every request and reread, to compare them
//! at the end, so they hold a digest of the outcome and no expression.

use tally_model::{Outcome, RequestId};

use crate::record::{Operation, Read, RequestOutcome, Sight};

/// A request's id as bytes, which need no alignment and sort as the number does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Id([u8; 16]);

impl Id {
    pub(crate) const fn request_id(self) -> RequestId {
        RequestId(u128::from_be_bytes(self.0))
    }

    /// The low 64 bits, which are compared first in the search for shared ids.
    pub(crate) fn low_bits(self) -> u64 {
        self.request_id().0 as u64
    }
}

/// The last byte of a digest that holds a hash.
const HASHED_TAG: u8 = 255;
/// The last byte of a digest that holds the code of a failure.
const FAILURE_TAG: u8 = 254;

/// A digest of an outcome; different outcomes practically never have the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct OutcomeDigest([u8; 16]);

impl OutcomeDigest {
    /// Short texts are stored as they are, longer ones as their BLAKE3 hash.
    pub(crate) fn of(outcome: &Outcome) -> Self {
        let mut digest = [0; 16];
        match outcome {
            Outcome::Value(text) if text.len() < 16 => {
                digest[..text.len()].copy_from_slice(text.as_bytes());
                // The last byte stays 0, which differs from both tags.
            }
            Outcome::Value(_) | Outcome::Text(_) | Outcome::FailedCall(..) => {
                digest.copy_from_slice(&blake3::hash(outcome.text().as_bytes()).as_bytes()[..16]);
                digest[15] = HASHED_TAG;
            }
            Outcome::Error(failure) => {
                digest[0] = *failure as u8;
                digest[15] = FAILURE_TAG;
            }
        }
        Self(digest)
    }
}

/// The summary of one request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Entry {
    /// The number of the request in the plan.
    pub(crate) n: u64,
    /// The id that the platform gave the request.
    pub(crate) id_bytes: Option<Id>,
    pub(crate) outcome: Option<OutcomeDigest>,
    /// When the platform computed the answer, by its own clock.
    pub(crate) stored_at: Option<u64>,
    pub(crate) fate: RequestOutcome,
    /// When the request was due, in nanoseconds since the trial began. Its answer is not older than this.
    pub(crate) intended: u64,
    /// Whether the request was sent at all.
    pub(crate) was_sent: bool,
    /// The answer is a value, so that all of its tasks must be there.
    pub(crate) is_value: bool,
    /// The expression has operations, so that there must be tasks.
    pub(crate) needs_tasks: bool,
}

impl Entry {
    pub(crate) fn of(op: &Operation) -> Self {
        Self {
            n: op.n,
            id_bytes: op.id.map(|id| Id(id.0.to_be_bytes())),
            outcome: op.outcome.as_ref().map(OutcomeDigest::of),
            stored_at: op.folded,
            fate: op.fate,
            intended: op.intended,
            was_sent: op.sent.is_some() || op.attempts > 0,
            is_value: matches!(op.outcome, Some(Outcome::Value(_) | Outcome::Text(_))),
            needs_tasks: has_tasks(&op.expression),
        }
    }

    pub(crate) fn id(&self) -> Option<RequestId> {
        self.id_bytes.map(Id::request_id)
    }
}

/// Whether a valid expression has an operation or a call. A number with signs and parentheses has neither.
fn has_tasks(expression: &str) -> bool {
    // `-(5)` leaves `5)`, which has no task; `(1+2)` leaves `1+2)`, and `f(1)` keeps the `(` of its call.
    let from_first_operand = expression.trim_start_matches(|c: char| !c.is_ascii_alphanumeric());
    from_first_operand.contains(['+', '-', '*', '/', '('])
}

/// A later read or delivery of an outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct LaterRead {
    pub(crate) n: u64,
    /// When the read was received, in nanoseconds since the trial began.
    pub(crate) at: u64,
    pub(crate) sight: Sight,
    pub(crate) outcome: Option<OutcomeDigest>,
    pub(crate) stored_at: Option<u64>,
}

impl LaterRead {
    pub(crate) fn of(read: &Read) -> Self {
        Self {
            n: read.n,
            at: read.at,
            sight: read.sight,
            outcome: read.outcome.as_ref().map(OutcomeDigest::of),
            stored_at: read.folded,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tally_model::Failure;

    /// Different outcomes have different digests, across the boundary between short and long texts too.
    #[test]
    fn different_outcomes_have_different_digests() {
        let mut outcomes: Vec<Outcome> = Failure::ALL.into_iter().map(Outcome::Error).collect();
        outcomes.extend((1..40).map(|length| Outcome::Value("1".repeat(length))));
        let mut digests: Vec<OutcomeDigest> = outcomes.iter().map(OutcomeDigest::of).collect();
        digests.sort();
        digests.dedup();
        assert_eq!(digests.len(), outcomes.len());
    }
}
