//! Judges stray answers.
//!
//! A request whose response was lost may have been accepted under an id that the client never saw, so an answer that fits
//! it is not unexpected. Any other one belongs to a request that was refused or never sent.

use std::collections::BTreeMap;

use tally_checkers::Finding;
use tally_model::{Outcome, RequestId};

use super::NoteWithId as _;
use super::entry::OutcomeDigest;
use crate::record::Stray;

/// Stands for the number of a request that is not known.
pub(super) const UNKNOWN_REQUEST: u64 = u64::MAX;

#[derive(Debug)]
struct Answer {
    at: u64,
    digest: OutcomeDigest,
    text: String,
    /// The platform gave up, which may end any request.
    is_platform_failure: bool,
}

/// Stray answers, and the requests of unknown outcome that may explain them.
#[derive(Debug, Default)]
pub(crate) struct Strays {
    answers: BTreeMap<RequestId, Vec<Answer>>,
    /// For each correct answer, how many requests of unknown outcome could still explain a stray with it.
    unmatched_requests: BTreeMap<OutcomeDigest, u64>,
}

impl Strays {
    /// An answer under an id that no request is known to have.
    pub(crate) fn record_answer(&mut self, stray: &Stray) {
        let is_platform_failure =
            matches!(&stray.outcome, Outcome::Error(failure) if !failure.is_deterministic());
        self.answers.entry(stray.id).or_default().push(Answer {
            at: stray.at,
            digest: OutcomeDigest::of(&stray.outcome),
            text: stray.outcome.to_string(),
            is_platform_failure,
        });
    }

    /// A request of unknown outcome, by its correct answer.
    pub(crate) fn record_unknown_request(&mut self, correct: &Outcome) {
        *self
            .unmatched_requests
            .entry(OutcomeDigest::of(correct))
            .or_default() += 1;
    }

    /// Reports answers that no such request explains, and ids with two different outcomes.
    pub(crate) fn cross_check(mut self, unexpected: &mut Finding, conflicting: &mut Finding) {
        let mut platform_failures = Vec::new();
        for (id, mut answers) in self.answers {
            answers.sort_by_key(|answer| (answer.at, answer.digest));
            let Some(first) = answers.first() else { continue };
            if answers.iter().any(|answer| answer.digest != first.digest) {
                conflicting.note_id(UNKNOWN_REQUEST, Some(id), || {
                    format!("two outcomes under the id {id}")
                });
            }
            match self
                .unmatched_requests
                .get_mut(&first.digest)
                .filter(|remaining| **remaining > 0)
            {
                Some(remaining) => *remaining -= 1,
                None if first.is_platform_failure => platform_failures.push((id, first.text.clone())),
                None => report_unexpected(unexpected, id, &first.text),
            }
        }
        // Each request of unknown outcome that is still unmatched can explain one failure of the platform.
        let remaining: u64 = self.unmatched_requests.values().sum();
        for (id, text) in platform_failures
            .into_iter()
            .skip(usize::try_from(remaining).unwrap_or(usize::MAX))
        {
            report_unexpected(unexpected, id, &text);
        }
    }
}

fn report_unexpected(unexpected: &mut Finding, id: RequestId, text: &str) {
    unexpected.note_id(UNKNOWN_REQUEST, Some(id), || {
        format!("{text} under the id {id}, which no accepted request was given")
    });
}
