//! What Tally has learned about how one read-back check responds to the steps of a load.
//!
//! A *read-back* reads an *item* (what one iteration wrote, such as an order) to see whether the service kept it. A
//! failed check does not always mean a lost write: with the steps create, pay and delete, `state == 'paid'` rightly
//! fails after the first and the third. So the *rehearsal* runs the steps before the load, and notes what the check
//! finds after each. Later read-backs add to these observations.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tally_config::Effect;
use tally_history::{Change, Found};
use tally_request::Clause;

/// The steps that an item has been through, without those that are known to keep the check true. A step is an index among the
/// steps of a scenario, or among the requests of another load.
pub(crate) type Path = BTreeSet<usize>;

/// How a reply fails the check.
#[derive(Clone, Debug)]
pub(crate) struct Mismatch {
    /// `Changed` if the reply shows something of the item, and otherwise `Gone`.
    pub(crate) state: Found,
    /// The parts of the check's condition, each with its result and the values that it read.
    pub(crate) clauses: Vec<Clause>,
}

impl Mismatch {
    /// Whether both replies show the item, and this one fails no clause that `other` passes.
    fn resembles(&self, other: &Self) -> bool {
        let mut pairs = self.clauses.iter().zip(&other.clauses);
        self.state == Found::Changed
            && other.state == Found::Changed
            && pairs.all(|(clause, other)| clause.holds || !other.holds)
    }
}

/// A rehearsed item after its deletion. It fails the check, but so does a live item that has not had all of its steps yet.
#[derive(Clone, Debug)]
pub(crate) struct Deletion {
    /// The steps that the item had been through.
    pub(crate) steps: Vec<usize>,
    /// How the deleted item failed the check.
    pub(crate) deleted: Mismatch,
    /// How the same item failed the check earlier, before it reached the state that the check expects.
    pub(crate) unfinished: Vec<Mismatch>,
}

impl Deletion {
    /// Whether `reply` is like one of the unfinished states, in a way that the deleted item was not.
    fn is_undone_in(&self, reply: &Mismatch) -> bool {
        let mut similar = self.unfinished.iter().filter(|state| reply.resembles(state));
        similar.any(|state| {
            if !self.deleted.resembles(state) {
                return true;
            }
            // A clause such as `state == 'paid'` fails for both the deleted and the unfinished item, so the values
            // that it read must tell them apart.
            let mut clauses = reply
                .clauses
                .iter()
                .zip(&state.clauses)
                .zip(&self.deleted.clauses);
            clauses
                .any(|((clause, earlier), deleted)| !deleted.holds && clause == earlier && clause != deleted)
        })
    }
}

/// What a step did, if the check reads another name after it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Renaming {
    /// Nothing is left under the old name.
    Moved,
    /// It created a second item. The read-back reads only the last one, so it would miss the loss of the first.
    SecondItem,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Observations {
    /// What each step did in the rehearsal.
    pub(crate) changes: BTreeMap<usize, Change>,
    /// What the check found at the end of each path.
    states: BTreeMap<Path, Found>,
    /// One for each step of the rehearsal from a delete on.
    pub(crate) deletions: Vec<Deletion>,
    /// How the rehearsed items failed the check on their way to the state that it wants.
    pub(crate) unfinished: Vec<Mismatch>,
    /// By step with an `effect`: whether that has ever made a difference to the check.
    visibility: BTreeMap<usize, bool>,
    /// The steps that may have created another item with the id of the deleted one: the check held again after them.
    pub(crate) steps_taking_freed_id: BTreeSet<usize>,
    /// By step after which the check reads another name: what became of the item with the old one.
    pub(crate) renamings: BTreeMap<usize, Renaming>,
    /// The check has passed for a reply that was not empty.
    pub(crate) has_seen_content: bool,
    /// In the rehearsal, it held for a reply that no redirect had led to.
    pub(crate) holds_without_redirect: bool,
    /// It has failed for an item that was not written yet, or was deleted.
    pub(crate) has_seen_absence: bool,
    /// It failed for an item that existed before the load, so it may be a check of deletions.
    pub(crate) fails_for_old_item: bool,
    /// In the rehearsal, a missing item got "not found" or no rows.
    pub(crate) has_seen_empty_reply: bool,
    /// Its request was the same for two items, so it reads a listing, such as that of a category.
    pub(crate) shares_requests: bool,
    /// The cells and variables that it seeks in that listing, of all writes.
    pub(crate) listed_values: Arc<BTreeSet<String>>,
    /// The most entries that a reply has had, if the check reads a listing.
    pub(crate) longest_listing: usize,
}

impl Observations {
    /// Reduces `steps` to those that may change whether the check holds.
    pub(crate) fn path(&self, steps: impl IntoIterator<Item = usize>) -> Path {
        let matters =
            |step: &usize| !matches!(self.changes.get(step), Some(Change::Unchanged | Change::Update));
        steps.into_iter().filter(matters).collect()
    }

    /// What the check finds after `steps` while nothing is broken; none if that has not been seen.
    pub(crate) fn state_after(&self, steps: &[usize]) -> Option<Found> {
        let path = self.path(steps.iter().copied());
        let last = steps.iter().rfind(|step| path.contains(step));
        let is_deleted = last.is_some_and(|step| self.changes.get(step) == Some(&Change::Delete));
        let seen = self.states.get(&path).copied();
        seen.or(is_deleted.then_some(Found::Gone))
    }

    /// Notes what the check found after `steps`, unless that is known already.
    pub(crate) fn note_state(&mut self, steps: &[usize], state: Found) {
        let path = self.path(steps.iter().copied());
        self.states.entry(path).or_insert(state);
    }

    /// Notes that the check held after `steps` in the rehearsal. An earlier miss there was then a lost write, and no state to expect.
    pub(crate) fn note_held(&mut self, steps: &[usize]) {
        let path = self.path(steps.iter().copied());
        self.states.insert(path, Found::Kept);
    }

    /// Whether a deleted item has come back: `reply` shows a live item, although `steps` deleted it in the rehearsal.
    pub(crate) fn has_reappeared(&self, steps: &[usize], reply: &Mismatch) -> bool {
        let flips_check =
            |step: &&usize| matches!(self.changes.get(*step), Some(Change::Write | Change::Delete));
        // A delete may do something else to an item for which the check has never held.
        let comparable = self.deletions.iter().filter(|deletion| {
            deletion.steps.last() == steps.last()
                && deletion
                    .steps
                    .iter()
                    .filter(flips_check)
                    .all(|step| steps.contains(step))
        });
        let mut comparable = comparable.peekable();
        comparable.peek().is_some() && comparable.all(|deletion| deletion.is_undone_in(reply))
    }

    /// Whether `reply` fails the check only by values that a rehearsed item had before one of its steps.
    pub(crate) fn is_unfinished(&self, reply: &Mismatch) -> bool {
        self.unfinished.iter().any(|state| {
            let mut pairs = reply.clauses.iter().zip(&state.clauses);
            reply.resembles(state) && pairs.all(|(clause, earlier)| clause.holds || clause == earlier)
        })
    }

    /// Notes what `step` did to an item.
    ///
    /// A step may do nothing in one iteration and something in the next, so the greater change counts.
    pub(crate) fn note_change(&mut self, step: usize, change: Change) {
        let known = self.changes.entry(step).or_insert(change);
        *known = change.max(*known);
    }

    /// Notes whether the effect of `step` made a difference to the check.
    ///
    /// One difference is enough: an update may happen to send the value that the item has.
    pub(crate) fn note_visibility(&mut self, step: usize, is_visible: bool) {
        *self.visibility.entry(step).or_default() |= is_visible;
    }

    /// Whether the `effect` of a step makes a difference to the check; none if there was no occasion to see.
    pub(crate) fn sees_effect_of(&self, step: usize) -> Option<bool> {
        self.visibility.get(&step).copied()
    }

    /// What a step does to the item: its `declared` effect, or else what it was seen to do.
    pub(crate) fn effect(&self, step: usize, declared: Option<Effect>) -> Option<Effect> {
        declared.or_else(|| match self.changes.get(&step)? {
            Change::Unchanged => None,
            Change::Write | Change::Update => Some(Effect::Write),
            Change::Delete => Some(Effect::Delete),
        })
    }
}
