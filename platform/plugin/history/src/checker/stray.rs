//! Answers under ids that no request of the trial is known to have.
//!
//! A request whose response was lost may have been accepted under an id that the client never saw, so an answer that fits
//! it is not unexpected. Any other one belongs to a request that was refused or never sent.

use std::collections::BTreeMap;

use tally_checkers::Finding;
use tally_model::{Outcome, RequestId};

use super::NoteWithId as _;
use super::entry::Mark;
use crate::record::Stray;
use crate::reference::evaluate;

/// Stands for the number of a request that is not known.
const NOBODY: u64 = u64::MAX;

#[derive(Debug)]
struct Answer {
    at: u64,
    mark: Mark,
    shown: String,
    /// The platform gave up, which may end any request.
    gave_up: bool,
}

/// Stray answers, and the requests of unknown outcome that may explain them.
#[derive(Debug, Default)]
pub(crate) struct Strays {
    answers: BTreeMap<RequestId, Vec<Answer>>,
    /// The outcomes that such requests can have, and how many requests have each.
    unknown: BTreeMap<Mark, u64>,
}

impl Strays {
    /// An answer under an id that no request is known to have.
    pub(crate) fn answer(&mut self, stray: &Stray) {
        let gave_up = matches!(&stray.outcome, Outcome::Error(failure) if !failure.is_deterministic());
        self.answers.entry(stray.id).or_default().push(Answer {
            at: stray.at,
            mark: Mark::of(&stray.outcome),
            shown: stray.outcome.to_string(),
            gave_up,
        });
    }

    /// A request of unknown outcome.
    pub(crate) fn unknown(&mut self, expression: &str) {
        *self.unknown.entry(Mark::of(&evaluate(expression))).or_default() += 1;
    }

    /// Reports answers that no such request explains, and ids with two different outcomes.
    pub(crate) fn relate(mut self, unexpected: &mut Finding, conflicting: &mut Finding) {
        let mut given_up = Vec::new();
        for (id, mut answers) in self.answers {
            answers.sort_by_key(|answer| (answer.at, answer.mark));
            let Some(first) = answers.first() else { continue };
            if answers.iter().any(|answer| answer.mark != first.mark) {
                conflicting.note_id(NOBODY, Some(id), || format!("two outcomes under the id {id}"));
            }
            match self.unknown.get_mut(&first.mark).filter(|left| **left > 0) {
                Some(left) => *left -= 1,
                None if first.gave_up => given_up.push((id, first.shown.clone())),
                None => note(unexpected, id, &first.shown),
            }
        }
        let left: u64 = self.unknown.values().sum();
        for (id, shown) in given_up
            .into_iter()
            .skip(usize::try_from(left).unwrap_or(usize::MAX))
        {
            note(unexpected, id, &shown);
        }
    }
}

fn note(unexpected: &mut Finding, id: RequestId, shown: &str) {
    unexpected.note_id(NOBODY, Some(id), || {
        format!("{shown} under the id {id}, which no accepted request was given")
    });
}
