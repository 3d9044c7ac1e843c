//! The claims of one iteration, and what a reply shows of each.
//!
//! An item has one place, unless it is renamed. Places and items are named by the index of their first version.

use std::collections::BTreeMap;
use std::sync::Arc;

use tally_clients::Exchange;
use tally_config::Effect;
use tally_history::{Change, Found};
use tally_request::{Clause, ResponseView};

use crate::empty_reply::Empty;
use crate::outcome::{self, decoded, looks_unwritten};
use crate::requests::table::{Encounter, Entry, Fact, Sought, Table};
use crate::requests::{BoundLoad, Identity, ReadBackCheck, Session, Version};

/// What one reply shows of one claim.
#[derive(Debug)]
pub(super) struct Row {
    pub(super) found: Found,
    /// Why the check does not hold.
    pub(super) why: String,
    pub(super) is_shown: bool,
    /// The reply passes the check, but has none of the item's marks.
    pub(super) is_foreign: bool,
    /// The reply has neither the value that the check wants nor a mark: it shows another item, or this one damaged.
    pub(super) is_unidentified: bool,
    /// Empty if the item is not shown, or is sought in a listing.
    pub(super) clauses: Vec<Clause>,
    /// Whether the reply has each mark of the claim's write.
    marks: Vec<bool>,
}

impl Row {
    /// The row for an item that does not exist.
    pub(super) const ABSENT: Self = Self {
        found: Found::Gone,
        why: String::new(),
        is_shown: false,
        is_foreign: false,
        is_unidentified: false,
        clauses: Vec::new(),
        marks: Vec::new(),
    };

    pub(super) fn holds(&self) -> bool {
        self.found == Found::Kept
    }

    pub(super) fn has(&self, fact: Fact) -> bool {
        match fact {
            Fact::Shown => self.is_shown,
            Fact::Holds => self.holds(),
            Fact::Clause(index) => self.holds() || self.clauses.get(index).is_some_and(|clause| clause.holds),
            Fact::Mark(index) => self.marks.get(index) == Some(&true),
        }
    }

    /// The facts that may be true in this row or in the `other`.
    pub(super) fn facts_with(&self, other: &Self) -> impl Iterator<Item = Fact> + use<> {
        let clauses = (0..self.clauses.len().max(other.clauses.len())).map(Fact::Clause);
        let marks = (0..self.marks.len().max(other.marks.len())).map(Fact::Mark);
        [Fact::Shown, Fact::Holds].into_iter().chain(clauses).chain(marks)
    }
}

pub(super) struct Claims<'a> {
    load: &'a BoundLoad,
    check: &'a ReadBackCheck,
    pub(super) versions: &'a [Version],
    /// The place of each version.
    pub(super) places: Vec<usize>,
    /// The item of each version.
    pub(super) items: Vec<usize>,
    entries: Arc<BTreeMap<usize, Entry>>,
    /// Whether a reply shows an item only if it has one of its marks, or passes a check that compares one.
    needs_mark: bool,
    /// Whether a row in which the check holds needs its clauses and marks too.
    pub(super) needs_details: bool,
}

/// The values in `session` by which `check` selects an item.
pub(super) fn key<'a>(check: &ReadBackCheck, session: &'a Session) -> Vec<&'a str> {
    let cells = check.key_variables.iter().map(|index| &session.variables[*index]);
    cells.map(tally_request::Cell::text).collect()
}

impl BoundLoad {
    /// Whether `step` captures one of `variables`.
    pub(super) fn captures(&self, step: usize, variables: &[usize]) -> bool {
        let mut captures = self
            .scenario
            .iter()
            .flat_map(|scenario| &scenario.steps[step].captures);
        captures.any(|(variable, _)| variables.contains(variable))
    }

    /// Whether the request of `step` has one of `variables`.
    pub(super) fn sends_any(&self, step: usize, variables: &[usize]) -> bool {
        let mut sent = self
            .scenario
            .iter()
            .flat_map(|scenario| &scenario.steps[step].sent_variables);
        sent.any(|variable| variables.contains(variable))
    }

    /// Whether `step` does not say which item it means, although the service names them. It may then create one.
    pub(super) fn lacks_key(&self, step: usize) -> bool {
        (self.scenario.as_ref())
            .is_some_and(|scenario| !scenario.key_variables.is_empty() && !scenario.steps[step].sends_key)
    }
}

impl<'a> Claims<'a> {
    pub(super) fn new(
        load: &'a BoundLoad,
        (check, table): (&'a ReadBackCheck, &Table),
        versions: &'a [Version],
    ) -> Self {
        let (mut places, mut items) = (Vec::<usize>::new(), Vec::<usize>::new());
        let mut place_by_key = BTreeMap::new();
        for (index, version) in versions.iter().enumerate() {
            let key = key(check, &version.session);
            let captures_key = load.captures(version.step, &check.key_variables);
            let place = match (version.effect, places.last()) {
                // What a mere read captures names no item of this iteration.
                (None, Some(previous)) if captures_key => *previous,
                // A creation makes a new item, even if that gets the id of an earlier one.
                (Some(_), _) if captures_key && load.lacks_key(version.step) => index,
                _ => place_by_key.get(&key).copied().unwrap_or(index),
            };
            place_by_key.insert(key, place);
            let moves = table.steps.get(&version.step).is_some_and(|entry| entry.moves);
            let item = match items.last() {
                Some(previous) if place == index && moves => *previous,
                _ => items.get(place).copied().unwrap_or(index),
            };
            places.push(place);
            items.push(item);
        }

        let returns_marks = table.returns_marks == Some(true);
        Self {
            load,
            check,
            versions,
            places,
            items,
            entries: Arc::clone(&table.steps),
            needs_details: true,
            needs_mark: match check.identity {
                Identity::Marked => false,
                Identity::Assigned { compares_mark } => compares_mark || returns_marks,
                Identity::Planned { has_number } => has_number && returns_marks,
            },
        }
    }

    /// What the step of version `index` was seen to do; none if it was not rehearsed.
    pub(super) fn entry(&self, index: usize) -> Option<&Entry> {
        self.entries.get(&self.versions[index].step)
    }

    /// The versions of the same item as version `index`.
    pub(super) fn of_item(&self, index: usize) -> impl DoubleEndedIterator<Item = usize> {
        (0..self.versions.len()).filter(move |other| self.items[*other] == self.items[index])
    }

    /// How often the step of version `index` had been acknowledged for the same item before. It is 0 outside a loop.
    pub(super) fn pass(&self, index: usize) -> usize {
        let step = self.versions[index].step;
        let earlier = self.of_item(index).take_while(|other| *other < index);
        earlier
            .filter(|other| self.versions[*other].step == step && self.versions[*other].is_acknowledged)
            .count()
    }

    /// The first version of the same item after `index` that declares an effect.
    pub(super) fn next_write(&self, index: usize) -> Option<usize> {
        self.of_item(index)
            .find(|later| *later > index && self.versions[*later].effect.is_some())
    }

    /// The values that the check compares for version `index`.
    pub(super) fn compared(&self, index: usize) -> Vec<&str> {
        let values = self.versions[index].session.values(&self.load.rows);
        self.check.compared_values(&values).collect()
    }

    /// How the step of the `later` version meets a `fact` of the `earlier` claim, which has this `value`.
    pub(super) fn encounter(&self, [earlier, later]: [usize; 2], fact: Fact, value: bool) -> Encounter {
        let is_same_item = self.items[earlier] == self.items[later];
        let sought = if self.compared(earlier) == self.compared(later) {
            Sought::Same
        } else if self.check.is_listing {
            Sought::OtherListed
        } else if is_same_item && self.next_write(earlier).is_some_and(|next| next < later) {
            Sought::Older
        } else {
            Sought::Same
        };
        Encounter {
            is_same_item,
            sought,
            fact,
            value,
        }
    }

    /// Whether the `earlier` claim seeks other values than the `later` one, and was seen to hold after what that step does.
    pub(super) fn outlasts(&self, earlier: usize, later: usize) -> bool {
        let encounter = self.encounter([earlier, later], Fact::Holds, true);
        self.compared(earlier) != self.compared(later)
            && (self.entry(later)).is_some_and(|entry| {
                entry.is_visible() && entry.undoes(self.versions[earlier].step, encounter) == Some(false)
            })
    }

    /// Whether `reply` has a mark of the item of version `index`, or was requested by one.
    pub(super) fn has_mark(&self, index: usize, reply: &Exchange) -> bool {
        let key = key(self.check, &self.versions[index].session);
        let has_mark = |view: &ResponseView<'_>| {
            let text = view.text();
            let versions = self.of_item(index).map(|other| &self.versions[other]);
            // Any other step may have created another item, whose marks these are.
            let writes =
                versions.filter(|version| version.effect.is_some() || !self.load.lacks_key(version.step));
            // A reply may echo the id if the read itself sends that.
            let echoes = usize::from(self.check.sends_id);
            let mut marks = writes.flat_map(|version| self.load.marks(version).into_iter().skip(echoes));
            Some(marks.any(|mark| text.contains(&mark) || key.iter().any(|part| part.contains(&mark))))
        };
        decoded(self.check, reply, has_mark).unwrap_or(false)
    }

    /// The result of the check alone. `missing` is the kind of empty reply that is a miss even if it passes.
    fn found(&self, index: usize, reply: &Exchange, missing: Option<Empty>) -> (Found, String) {
        let values = self.versions[index].session.values(&self.load.rows);
        outcome::found(self.check, reply, &values, missing)
    }

    /// Whether `reply` can only be about the item of version `index`.
    fn is_identified(&self, index: usize, reply: &Exchange) -> bool {
        let passes = |other| matches!(self.found(other, reply, None).0, Found::Kept | Found::Doubled);
        self.has_mark(index, reply)
            || (self.check.identity == Identity::Assigned { compares_mark: true }
                && self.of_item(index).rev().any(passes))
    }

    /// The later creations of the iteration that have, or without a response may have, the key of version `index`, although they
    /// make another item: its own was deleted by then, or they were never seen to get the key of one that exists. Marks may not
    /// tell such items apart, because `id` is the same for the whole iteration.
    fn successors(&self, index: usize) -> impl Iterator<Item = usize> {
        let deletes = |version: usize| {
            let is_seen = self
                .entry(version)
                .is_some_and(|entry| entry.change == Some(Change::Delete));
            self.versions[version].is_acknowledged
                && (is_seen || self.versions[version].effect == Some(Effect::Delete))
        };
        (index + 1..self.versions.len()).filter(move |&later| {
            let is_freed = || {
                self.of_item(index)
                    .any(|version| version < later && deletes(version))
            };
            let takes_new_key = || {
                self.entry(later)
                    .is_some_and(|entry| entry.takes_new_key == Some(true))
            };
            let version = &self.versions[later];
            self.items[later] == later
                && self.load.captures(version.step, &self.check.key_variables)
                && if version.is_acknowledged {
                    self.has_same_key(index, later) && (is_freed() || takes_new_key())
                } else {
                    is_freed()
                }
        })
    }

    pub(super) fn has_same_key(&self, one: usize, other: usize) -> bool {
        key(self.check, &self.versions[one].session) == key(self.check, &self.versions[other].session)
    }

    /// What `reply` shows of the claim of version `index`.
    pub(super) fn row(&self, index: usize, reply: &Exchange, missing: Option<Empty>) -> Row {
        let (check, version) = (self.check, &self.versions[index]);
        let (found, why) = self.found(index, reply, missing);
        let passes = matches!(found, Found::Kept | Found::Doubled);
        let is_empty = Empty::of(&check.request, reply).is_some();
        let absent = |found, why| Row {
            found,
            why,
            ..Row::ABSENT
        };
        if found == Found::Unknown
            || (!passes && (is_empty || check.is_listing || looks_unwritten(check, reply)))
        {
            return absent(found, why);
        }
        if self.needs_mark && !is_empty && !self.is_identified(index, reply) {
            let why = if passes { String::new() } else { why + ", and " };
            return Row {
                is_foreign: passes,
                is_unidentified: found == Found::Changed,
                ..absent(
                    Found::Gone,
                    why + "the reply has no value that only this write sent",
                )
            };
        }

        for later in self.successors(index) {
            let is_shown = || self.found(later, reply, missing).0 == Found::Kept;
            if self.versions[later].is_acknowledged || (is_shown() && !passes) {
                return absent(Found::Gone, "a later item of its iteration got its id".to_owned());
            } else if is_shown() {
                let why = "a later creation without a response may have got its id, and has the same values";
                return absent(Found::Unknown, why.to_owned());
            }
        }

        if found == Found::Kept && !self.needs_details {
            return Row {
                is_shown: true,
                ..absent(found, why)
            };
        }

        let details = decoded(check, reply, |view| {
            let text = view.text();
            let marks = self
                .load
                .marks(version)
                .into_iter()
                .map(|mark| text.contains(&mark));
            let clauses = if check.is_listing {
                Vec::new()
            } else {
                check.that.clauses(view, &version.session.values(&self.load.rows))
            };
            Some((clauses, marks.collect::<Vec<_>>()))
        });
        let (clauses, marks) = details.unwrap_or_default();
        // A field that a later step adds is missing, but the item is there if another field is right.
        let is_right =
            |clause: &Clause| clause.holds && clause.operands.iter().any(|value| !value.is_empty());
        let is_partial = found == Found::Changed || clauses.iter().any(is_right);
        // If no clause fails, it is `count` that found nothing.
        if !(passes || (is_partial && clauses.iter().any(|clause| !clause.holds))) {
            return absent(found, why);
        }
        Row {
            found,
            why,
            is_shown: true,
            is_foreign: false,
            is_unidentified: false,
            clauses,
            marks,
        }
    }
}
