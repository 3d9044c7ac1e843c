//! The [`Table`] of a read-back check records what each step of a load was seen to do to the claims of its iteration.
//!
//! A reply makes some [`Fact`]s about a claim true. The rehearsal notes which of them each step flips, and the
//! read-back demands that they stay so until a later step flips them back. Updates, deletes, renames, drafts and second
//! items are just different entries.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tally_history::{Change, Doubt};

use super::reply_forms::Form;

/// Some steps of an iteration. A step is an index among the steps of a scenario, or among the requests of another load.
pub(crate) type Path = BTreeSet<usize>;

/// The facts that a step has changed, each with its new value.
pub(crate) type Flips = BTreeMap<Fact, bool>;

/// Something that a reply may show of a claim. All are false if it does not show the claim's item.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Fact {
    /// It shows the item.
    Shown,
    /// It passes the check.
    Holds,
    /// It passes this one of the parts that `&&` joins.
    Clause(usize),
    /// It has this one of the marks that the write sent.
    Mark(usize),
}

/// What an earlier claim seeks, compared with the claim of a step. One reply may have many entries, as a listing, a cart or a thread
/// has, and a step may end one of them and keep the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Sought {
    /// The same values. Outside a listing, also those of the write just before the step, which its request may name.
    Same,
    /// Another entry of a listing.
    OtherListed,
    /// Other values, which are older than that write.
    Older,
}

/// How a step meets a fact of an earlier claim.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Encounter {
    pub(crate) is_same_item: bool,
    pub(crate) sought: Sought,
    pub(crate) fact: Fact,
    /// The value of the fact before the step.
    pub(crate) value: bool,
}

/// What one step was seen to do.
#[derive(Clone, Debug, Default)]
pub(crate) struct Entry {
    /// What it did to its own claim, by the steps before it.
    pub(crate) flips: BTreeMap<Path, Flips>,
    /// The facts that were true of its own claim afterwards.
    pub(crate) true_after: BTreeSet<Fact>,
    /// The same for each rehearsal of each pass of a loop, counted from 0.
    pub(crate) true_after_pass: BTreeMap<usize, Vec<BTreeSet<Fact>>>,
    /// Whether the check noticed it as the first, second and later write of that step in an iteration.
    pub(crate) noticed_repetitions: BTreeMap<usize, bool>,
    /// The values that clauses read from its item before it, each with the index of its clause.
    pub(crate) earlier_values: BTreeSet<(usize, Vec<String>)>,
    /// Whether it flipped a fact of an earlier claim, by the step of that claim.
    pub(crate) undoes: BTreeMap<Encounter, BTreeMap<usize, bool>>,
    /// The facts that it made true of its own claim, while they stayed true of an earlier one: it adds, and does not replace.
    pub(crate) accumulates: BTreeSet<Fact>,
    /// It creates an item, and whether that always got another key than the earlier ones of its iteration; none if there were none.
    pub(crate) takes_new_key: Option<bool>,
    /// Whether it always ended the claim of the write just before it, by the step of that write.
    pub(crate) replaces: BTreeMap<usize, bool>,
    /// It gave the item another name.
    pub(crate) moves: bool,
    /// It flipped nothing itself, but a later step brought its values to light, as publishing does with a draft.
    pub(crate) is_revealed: bool,
    /// The summary for `rehearsal.json`; none if the check saw no item before or after it.
    pub(crate) change: Option<Change>,
}

impl Entry {
    /// Whether it makes a difference to the check.
    pub(crate) fn is_visible(&self) -> bool {
        self.is_revealed || !self.flips.is_empty()
    }

    /// Whether it was seen to leave an item, and all claims, as they were.
    pub(crate) fn is_harmless(&self) -> bool {
        let mut undone = self.undoes.values().flat_map(BTreeMap::values);
        self.change == Some(Change::Unchanged) && !undone.any(|is_undone| *is_undone)
    }

    /// What it does after the steps of `path`. The flag is false if that is a guess, because each rehearsal had a step
    /// before it that `path` lacks.
    pub(crate) fn flips_after(&self, path: &Path) -> Option<(&Flips, bool)> {
        let covered = self.flips.iter().filter(|(steps, _)| steps.is_subset(path));
        match covered.max_by_key(|(steps, _)| steps.len()) {
            Some((_, flips)) => Some((flips, true)),
            None => (self.flips.iter().min_by_key(|(steps, _)| steps.len())).map(|(_, flips)| (flips, false)),
        }
    }

    /// Whether `fact` was seen to have `value` after this `pass`. In a loop that counts to 3, only the third makes `count == 3`
    /// true. A pass that no rehearsal has reached is held to what all the others did.
    pub(crate) fn is_due(&self, pass: usize, fact: Fact, value: bool) -> bool {
        let had_value = |seen: &Vec<BTreeSet<Fact>>| seen.iter().any(|facts| facts.contains(&fact) == value);
        match self.true_after_pass.get(&pass) {
            Some(seen) => had_value(seen),
            None => self.true_after_pass.values().all(had_value),
        }
    }

    /// Whether it flips the fact in `encounter` of a claim of the step `earlier`; none if it has never met such a fact. If it
    /// has not met that step, the others stand in for it.
    pub(crate) fn undoes(&self, earlier: usize, encounter: Encounter) -> Option<bool> {
        let seen = |sought| {
            let by_step = self.undoes.get(&Encounter { sought, ..encounter })?;
            by_step.get(&earlier).or(by_step.values().max()).copied()
        };
        match encounter.sought {
            Sought::OtherListed => seen(Sought::OtherListed),
            Sought::Older => seen(Sought::Older).or_else(|| seen(Sought::Same)),
            // A step that ends the oldest entry ends this one if there is no other.
            Sought::Same => seen(Sought::Same).max(seen(Sought::Older)),
        }
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Table {
    /// The entry of each step that was rehearsed.
    pub(crate) steps: Arc<BTreeMap<usize, Entry>>,
    /// Whether the check knows an item by a mark that it does not compare; none until an item was shown.
    pub(crate) returns_marks: Option<bool>,
    /// The writes of the load that were found, each as its step and the steps of its iteration. They vouch for the check
    /// where the rehearsal does not.
    pub(crate) found_paths: BTreeSet<(usize, Path)>,
    /// The steps that were not rehearsed, and after which an earlier claim with other values still held.
    pub(crate) accumulating_steps: BTreeSet<usize>,
    /// The steps whose effect the check cannot follow. No miss after them proves a loss.
    pub(crate) unclear_steps: BTreeSet<usize>,
    /// The steps after which a rehearsal has waited in vain.
    pub(crate) slow_steps: BTreeSet<usize>,
    /// Why the check cannot show that the service keeps its writes.
    pub(crate) doubts: Vec<Doubt>,
    /// The check has passed for a reply that was not empty.
    pub(crate) has_seen_content: bool,
    /// In the rehearsal, it held for a reply that no redirect had led to.
    pub(crate) holds_without_redirect: bool,
    /// Where redirects led its reads in the rehearsal, such as the page for a missing item. Without their queries.
    pub(crate) destinations: BTreeSet<String>,
    /// The paths of the fields that its replies had in the rehearsal.
    pub(crate) known_fields: BTreeSet<String>,
    /// Those outside its lists until the first write, each with its value if that is a flag or null.
    pub(crate) known_outline: BTreeSet<String>,
    pub(crate) is_outline_complete: bool,
    /// The fields of each rehearsed reply for an item that was not written; none for a 404.
    pub(crate) absent_replies: Vec<Form>,
    /// A rehearsed reply was a success with content, and failed the check.
    pub(crate) has_failing_content: bool,
    /// A planned key had an item before the load.
    pub(crate) has_old_items: bool,
    /// The service may ignore a write whose number an earlier run has sent.
    pub(crate) may_know_numbers: bool,
    /// It has failed for an item that was not written yet, or was deleted.
    pub(crate) has_seen_absence: bool,
    /// It failed for an item that existed before the load, so it may be a check of deletions.
    pub(crate) fails_for_old_item: bool,
    /// Its request was the same for two items, so it reads a listing, such as that of a category.
    pub(crate) shares_requests: bool,
    /// The cells and variables that it seeks in that listing, of all writes.
    pub(crate) listed_values: Arc<BTreeSet<String>>,
    /// The most entries that a reply has had, if the check reads a listing.
    pub(crate) longest_listing: usize,
}

impl Table {
    /// The entry of `step`, which thereby counts as rehearsed.
    pub(crate) fn entry(&mut self, step: usize) -> &mut Entry {
        Arc::make_mut(&mut self.steps).entry(step).or_default()
    }

    /// Notes where the redirects of a rehearsed read have led.
    pub(crate) fn note_destination(&mut self, reply: &tally_clients::Exchange) {
        let destination = reply
            .response
            .as_ref()
            .and_then(tally_clients::Response::redirected_to);
        self.destinations.extend(destination.map(str::to_owned));
    }

    /// Whether each repetition of `step` makes a difference to the check; empty if there was no occasion to see.
    pub(crate) fn sees(&self, step: usize) -> BTreeMap<usize, bool> {
        let Some(entry) = self.steps.get(&step) else {
            return BTreeMap::new();
        };
        let mut seen = entry.noticed_repetitions.clone();
        seen.entry(0).or_insert(true);
        for is_seen in seen.values_mut() {
            *is_seen = entry.is_visible() && (*is_seen || entry.is_revealed);
        }
        seen
    }
}

/// Whether a step has a repetition whose `effect` at least one check misses, and none sees. `sightings` has [`Table::sees`] of each.
pub(crate) fn is_unseen(sightings: impl Iterator<Item = BTreeMap<usize, bool>>) -> bool {
    let mut by_any_check = BTreeMap::<usize, bool>::new();
    for (repetition, is_seen) in sightings.flatten() {
        *by_any_check.entry(repetition).or_default() |= is_seen;
    }
    by_any_check.values().any(|is_seen| !is_seen)
}
