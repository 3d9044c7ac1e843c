//! The rule for every read-back: an item must be as its write left it, or as a later change may have.
//!
//! A reply is checked with the values of each version that matters to the check, which shows the version that the service
//! holds. For example, an iteration creates an order, updates it, and sends a delete that times out. The updated order and a
//! missing order are both correct. The order as it was created shows that the update was lost.

use tally_clients::Exchange;
use tally_config::Effect;
use tally_history::{Change, Found};

use super::control::demands_absence;
use super::subject::{RelevantChange, Subject};
use crate::empty_reply::Empty;
use crate::outcome;
use crate::requests::observations::{Mismatch, Observations, Renaming};

/// One reply, checked against every relevant version of its item.
pub(super) struct Evidence<'a> {
    subject: &'a Subject<'a>,
    changes: Vec<RelevantChange<'a>>,
    /// The result of the check with the values of each of `changes`.
    results: Vec<(Found, String)>,
    /// How the check fails with each of `changes`; empty unless it fails with all of them.
    mismatches: Vec<Mismatch>,
}

impl<'a> Evidence<'a> {
    /// `missing` is the kind of empty reply that is a miss even if it passes the check.
    pub(super) fn new(subject: &'a Subject<'a>, reply: &Exchange, missing: Option<Empty>) -> Self {
        let (check, changes) = (subject.check, subject.changes());
        let values = (changes.iter()).map(|change| change.version.session.values(&subject.load.rows));
        let found = |values| outcome::found(subject.loads, check, reply, &values, missing);
        let results: Vec<_> = values.clone().map(found).collect();
        let mut mismatches = Vec::new();
        if (results.iter()).all(|(found, _)| matches!(found, Found::Gone | Found::Changed)) {
            for (values, (found, _)) in values.zip(&results) {
                mismatches.push(outcome::mismatch(check, reply, &values, *found));
            }
        }
        Self {
            subject,
            changes,
            results,
            mismatches,
        }
    }

    /// Whether the reply shows no version of the item.
    pub(super) const fn is_absent(&self) -> bool {
        !self.mismatches.is_empty()
    }

    /// Decides whether the reply shows a state that is allowed after the write, and if not, why.
    pub(super) fn judge(&self) -> (Found, String) {
        let observed = &*self.subject.check.observed();
        let required = self.required_change();
        if self.shows_allowed_version(required, observed) || self.ended_unfinished(required, observed) {
            return (Found::Kept, String::new());
        }
        match (self.first_with(Found::Unknown)).or_else(|| self.first_with(Found::Doubled)) {
            Some(index) => self.results[index].clone(),
            None => self.explain_miss(required, observed),
        }
    }

    /// The name of an unacknowledged step at the end of the iteration, whose response is needed to know where the item is
    /// or what it should contain.
    pub(super) fn unanswered_step(&self) -> Option<&str> {
        let scenario = self.subject.scenario?;
        let unanswered = self.changes.iter().find(|change| {
            change.index > self.subject.item.latest
                && !change.version.is_acknowledged
                && scenario.steps[change.version.step].needs_response
        })?;
        Some(self.subject.load.step_name(unanswered.version.step))
    }

    /// Adds what the reply shows about the check, for the flows that the rehearsal did not take.
    pub(super) fn learn(&self, has_content: bool) {
        let (subject, changes, check) = (self.subject, &self.changes, self.subject.check);
        for step in subject.later_creations() {
            check
                .observed()
                .renamings
                .entry(step)
                .or_insert(Renaming::SecondItem);
        }

        let Some(last) = changes.iter().rposition(|change| change.is_certain) else {
            return;
        };
        let (found, _) = self.results[last];
        let wants_absence = || subject.with_values(|values| demands_absence(subject.load, check, values));
        // Only a read that agrees with the last certain change shows how a correct service responds.
        match changes[last].effect {
            Effect::Write if found == Found::Kept && (has_content || wants_absence()) => {
                let mut observed = check.observed();
                observed.has_seen_content |= has_content;
                if last > 0 && changes[last - 1].effect == Effect::Write {
                    // The write is visible to the check if the values of the write before it no longer pass.
                    observed.note_visibility(changes[last].version.step, self.results[last - 1].0.is_miss());
                }
            }
            Effect::Delete if self.is_absent() => {}
            Effect::Write | Effect::Delete => return,
        }
        if (subject.item.versions.iter()).all(|version| version.is_acknowledged) {
            check.observed().note_state(&subject.steps(), found);
        }
    }

    /// The index of the first change with whose values the check has the result `wanted`.
    pub(super) fn first_with(&self, wanted: Found) -> Option<usize> {
        self.results.iter().position(|(found, _)| *found == wanted)
    }

    /// The index of the change that the reply must show, unless it shows a later or a delayed one.
    fn required_change(&self) -> usize {
        let is_own = |change: &RelevantChange<'_>| change.version.n == self.subject.write.position.n;
        let own_index = (self.changes.iter().position(is_own)).unwrap_or(self.changes.len() - 1);
        // A step without an `effect` is not read back itself, so the read-back of the write before it covers it.
        let undeclared = self.changes[own_index + 1..]
            .iter()
            .take_while(|change| change.version.effect.is_none());
        let covered = &self.changes[..=own_index + undeclared.count()];
        covered.iter().rposition(|change| change.is_certain).unwrap_or(0)
    }

    /// Whether the item is back, although the steps up to its version `last` removed it.
    fn has_reappeared_after(&self, last: usize, observed: &Observations) -> bool {
        // A write that timed out may have been applied after the delete.
        let has_late_write = self
            .changes
            .iter()
            .any(|change| change.effect == Effect::Write && change.version.may_be_late);
        let steps_taken = self.subject.steps();
        !has_late_write
            && self
                .mismatches
                .iter()
                .any(|reply| observed.has_reappeared(&steps_taken[..=last], reply))
    }

    /// Whether the reply shows the change `required`, a later one, or an earlier one that may have been delayed.
    fn shows_allowed_version(&self, required: usize, observed: &Observations) -> bool {
        let mut allowed = self
            .changes
            .iter()
            .enumerate()
            .filter(|(index, change)| *index >= required || change.version.may_be_late);
        allowed.any(|(index, change)| match change.effect {
            Effect::Write => self.results[index].0 == Found::Kept,
            Effect::Delete => {
                let Subject { scenario, item, .. } = self.subject;
                (self.is_absent() && !self.has_reappeared_after(change.index, observed))
                    || scenario.is_some_and(|scenario| scenario.items.is_reused(item, change.version.span.0))
            }
        })
    }

    /// Whether the iteration may have ended on its way to the state that the check wants.
    fn ended_unfinished(&self, required: usize, observed: &Observations) -> bool {
        let steps_taken = self.subject.steps();
        let ends = (self.changes[required].index..steps_taken.len())
            .filter(|last| !self.has_reappeared_after(*last, observed));
        let mut states = ends.filter_map(|last| observed.state_after(&steps_taken[..=last]));
        self.is_absent()
            && states.any(|state| state == Found::Gone || state == self.mismatches[required].state)
    }

    /// Says what the reply shows instead of the change `required`.
    fn explain_miss(&self, required: usize, observed: &Observations) -> (Found, String) {
        let (changes, results) = (&self.changes, &self.results);
        let is_unfinished = |reply: &Mismatch| changes.len() > 1 && observed.is_unfinished(reply);
        let (_, check_failure) = &results[required];
        let step_name = |index: usize| self.subject.load.step_name(changes[index].version.step);
        let step = step_name(required);
        // The values of a step without an `effect` go into later writes, although the service may always ignore them.
        let is_ignored = |index: &usize| {
            let step = changes[*index].version.step;
            !changes[*index].is_certain
                && results[*index].0.is_miss()
                && observed.changes.get(&step) == Some(&Change::Unchanged)
                && observed.sees_effect_of(step) != Some(true)
        };
        let why = match (self.first_with(Found::Kept), changes[required].effect) {
            (Some(older), Effect::Write) if let Some(index) = (older..required).find(is_ignored) => {
                let why = format!(
                    "the check wants the values of the step `{}`, which was never seen to change an item",
                    step_name(index)
                );
                return (Found::Unknown, why);
            }
            (kept, Effect::Delete)
                if kept.is_some() || self.has_reappeared_after(changes[required].index, observed) =>
            {
                format!("the item is still there, although the step `{step}` deleted it")
            }
            (Some(older), Effect::Write) => format!(
                "the item is as the step `{}` left it, without the later `{step}`: {check_failure}",
                step_name(older)
            ),
            (None, Effect::Write) if self.mismatches.iter().any(is_unfinished) => {
                format!("the item is as it was before the step `{step}`: {check_failure}")
            }
            _ => return results[required].clone(),
        };
        (Found::Gone, why)
    }
}
