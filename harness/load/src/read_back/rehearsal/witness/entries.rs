//! Enters into a check's table what the latest step did, from the replies before and after it. The parent module gets those replies.

use std::collections::{BTreeMap, BTreeSet};

use tally_clients::Exchange;
use tally_config::Effect;
use tally_history::{Change, Doubt, Found};

use super::{Witness, flips};
use crate::empty_reply::Empty;
use crate::read_back::claims::{Claims, Row};
use crate::read_back::doubts::MARK_REMEDY;
use crate::read_back::rehearsal::item::Item;
use crate::read_back::rehearsal::relation::is_about;
use crate::requests::Version;
use crate::requests::table::{Fact, Flips};

impl Witness<'_> {
    /// Enters what the latest step did, given the replies before it.
    pub(super) fn note_step(
        &mut self,
        item: &Item<'_>,
        claims: &Claims<'_>,
        old_replies: &BTreeMap<usize, Exchange>,
    ) {
        let (load, last) = (item.load(), claims.versions.len() - 1);
        let Version { step, effect, .. } = claims.versions[last];
        // A claim is read where its item is.
        let rows = |version: usize| {
            let place_before = |end: usize| {
                claims
                    .of_item(version)
                    .rfind(|other| *other < end)
                    .map(|other| claims.places[other])
            };
            let old_reply = old_replies.get(&place_before(last).unwrap_or(last));
            let reply = place_before(last + 1).and_then(|place| self.view.replies.get(&place));
            reply.map(|reply| {
                (
                    self.row(claims, version, old_reply),
                    self.row(claims, version, Some(reply)),
                )
            })
        };
        let Some((mut before, after)) = rows(last) else {
            return;
        };
        let earlier: Vec<_> = (0..last)
            .filter_map(|version| Some((version, rows(version)?)))
            .collect();
        let is_new_place = claims.places[last] == last;
        if last == 0 && effect == Some(Effect::Write) {
            // What passed before the first write is for the negative control, and the reads of the planned keys, to judge.
            before = Row::ABSENT;
        } else if effect == Some(Effect::Delete) && !before.is_shown && !after.is_shown {
            return;
        }
        let mut flips = flips(&before, &after, effect.is_some());
        if is_new_place && claims.items[last] != last && after.is_shown {
            flips.retain(|fact, _| !matches!(fact, Fact::Mark(_)));
            flips.insert(Fact::Shown, true);
        }

        let is_revived = |(version, (_, after)): &(usize, (Row, Row))| {
            after.is_shown && self.view.removed.contains(&claims.items[*version])
        };
        // A step without a key, such as one that empties a cart, may be about any item.
        let has_own_key = is_new_place || load.sends_any(step, &self.check.key_variables);
        let is_harmed = |(version, (before, after)): &(usize, (Row, Row))| {
            let seems_moved = is_new_place && claims.items[*version] == claims.items[last];
            let newest = claims.of_item(*version).rfind(|other| *other < last);
            has_own_key
                && before.holds()
                && (seems_moved || after.found.is_miss())
                && !self.check.is_listing
                && newest.is_some_and(|newest| !is_about(item, self.check, claims, newest))
        };
        let is_harmful = earlier.iter().any(is_harmed);
        let problem = if is_harmful {
            Some((
                "removes or changes an earlier item, which its request does not name",
                "if the step renames that item, compare a value that it keeps and does not send; if the service replaces items on purpose, write one in each iteration; otherwise the service has lost it",
            ))
        } else if load.lacks_key(step) && earlier.iter().any(is_revived) {
            Some((
                "may create an item that gets the id of a deleted one, and has its values",
                "give each item values of its own, as with `{{ uuid }}`",
            ))
        } else if effect.is_none() && is_new_place && after.is_shown && !flips.is_empty() {
            Some((
                "writes an item that is not read back",
                "give it `effect = \"write\"`",
            ))
        } else if effect.is_none() && before.is_shown && after.is_foreign {
            Some(("replaces every value by which the item is known", MARK_REMEDY))
        } else {
            None
        };
        if let Some((what, remedy)) = problem {
            let cause = format!("the step `{}.{}` {what}", load.name, load.step_name(step));
            if self.table.unclear_steps.insert(step) {
                let doubt = Doubt::new(cause, remedy);
                self.harm = self.harm.take().or(is_harmful.then(|| doubt.clone()));
                self.table.doubts.push(doubt);
            }
            self.view.is_blind = true;
            return;
        }

        self.note_earlier_claims(claims, &earlier, after.holds(), &flips);
        if !flips.is_empty() {
            load.reply_forms.note_found((step, claims.versions[last].n));
        }
        if effect == Some(Effect::Write) {
            self.note_repetition(item, [&before, &after], &flips);
        }
        self.note_own_claim(claims, &after, flips);
        if after.holds() {
            self.confirm(item, claims, &earlier, &after);
        }
    }

    /// Enters whether the check noticed the latest write, which may be one of several by the same step.
    fn note_repetition(&mut self, item: &Item<'_>, [before, after]: [&Row; 2], flips: &Flips) {
        let Some((Version { step, .. }, earlier)) = item.versions.split_last() else {
            return;
        };
        // A count on its way to what the check wants flips nothing yet. A compared value may be the old one by chance.
        let mut clauses = before.clauses.iter().zip(&after.clauses);
        let advances = clauses.any(|(old, new)| !new.holds && old.operands != new.operands);
        let is_noticed = !flips.is_empty() || advances || item.load().sets_compared_variable(*step);
        let repetition = earlier.iter().filter(|version| version.step == *step).count();
        let noticed = &mut self.table.entry(*step).noticed_repetitions;
        *noticed.entry(repetition).or_default() |= is_noticed;
    }

    /// Enters what the latest step did to the `earlier` claims. Its own has these `flips`, and now `holds` or not.
    fn note_earlier_claims(
        &mut self,
        claims: &Claims<'_>,
        earlier: &[(usize, (Row, Row))],
        holds: bool,
        flips: &Flips,
    ) {
        let last = claims.versions.len() - 1;
        let Version { step, effect, .. } = claims.versions[last];
        let is_new_place = claims.places[last] == last;
        // A write that can make the check hold shows what it undoes only when it does so. Otherwise the service has damaged it.
        let is_sufficient = self.sufficient_steps.contains(&step);
        let is_damaged = effect == Some(Effect::Write) && is_sufficient && !holds;
        let entry = self.table.entry(step);
        if effect == Some(Effect::Write) && !is_sufficient && holds {
            entry.undoes.clear();
        }
        for (version, (before, after)) in earlier.iter().filter(|_| !is_damaged) {
            if is_new_place && before.is_shown {
                let is_new_key = !claims.has_same_key(*version, last);
                entry.takes_new_key = Some(is_new_key && entry.takes_new_key != Some(false));
            }
            let is_same_item = claims.items[*version] == claims.items[last];
            if is_same_item && before.holds() && claims.next_write(*version) == Some(last) {
                let has_ended = !after.holds() || entry.moves;
                *entry
                    .replaces
                    .entry(claims.versions[*version].step)
                    .or_insert(true) &= has_ended;
            }
            for fact in after.facts_with(before).filter(|_| after.found != Found::Unknown) {
                let value = before.has(fact);
                let encounter = claims.encounter([*version, last], fact, value);
                let by_step = entry.undoes.entry(encounter).or_default();
                *by_step.entry(claims.versions[*version].step).or_default() |= after.has(fact) != value;
                if is_same_item
                    && value
                    && after.has(fact)
                    && flips.get(&fact) == Some(&true)
                    && !is_new_place
                {
                    entry.accumulates.insert(fact);
                }
            }
        }
    }

    /// Enters the `flips` of the latest step, whose row is now `after`.
    fn note_own_claim(&mut self, claims: &Claims<'_>, after: &Row, flips: Flips) {
        let last = claims.versions.len() - 1;
        let Version { step, effect, .. } = claims.versions[last];
        let (view, own_item) = (&mut self.view, claims.items[last]);
        let change = if flips.is_empty() {
            after.is_shown.then_some(Change::Unchanged)
        } else if flips.values().all(|value| !value) && effect != Some(Effect::Write) {
            view.removed.insert(own_item);
            self.table.has_seen_absence = true;
            Some(Change::Delete)
        } else if view.removed.remove(&own_item) || own_item == last || !view.has_held {
            Some(Change::Write)
        } else {
            Some(Change::Update)
        };

        let entry = self.table.entry(step);
        entry.change = entry.change.max(change);
        let true_after: BTreeSet<_> = after.facts_with(after).filter(|fact| after.has(*fact)).collect();
        entry.true_after.extend(&true_after);
        entry
            .true_after_pass
            .entry(claims.pass(last))
            .or_default()
            .push(true_after);
        let values: BTreeSet<_> = after
            .clauses
            .iter()
            .map(|clause| clause.operands.clone())
            .enumerate()
            .collect();
        let earlier_values = view.values.entry(own_item).or_default();
        entry.earlier_values.extend(earlier_values.iter().cloned());
        entry.earlier_values.retain(|value| !values.contains(value));
        earlier_values.extend(values);
        if !flips.is_empty() {
            entry.flips.entry(view.path.clone()).or_default().extend(flips);
        }
        if effect.is_some() || change != Some(Change::Unchanged) {
            view.path.insert(step);
        }
    }

    /// The check holds, so the states of this item in which it did not were steps on the way.
    fn confirm(&mut self, item: &Item<'_>, claims: &Claims<'_>, earlier: &[(usize, (Row, Row))], own: &Row) {
        let last = claims.versions.len() - 1;
        let Some(reply) = self.view.replies.get(&claims.places[last]) else {
            return;
        };
        (self.has_held, self.view.has_held) = (true, true);
        self.table.holds_without_redirect |= reply.response.iter().all(|reply| reply.trail().is_empty());
        self.table.has_seen_content |= Empty::of(&self.check.request, reply).is_none();
        self.sufficient_steps.insert(claims.versions[last].step);
        for version in claims.of_item(last) {
            let paths = self
                .confirmed_steps
                .entry(claims.versions[version].step)
                .or_default();
            let is_shown = claims.compared(version) == claims.compared(last)
                || (earlier.iter()).any(|(other, (_, after))| *other == version && after.holds());
            paths.extend(self.view.paths.get(&version).filter(|_| is_shown).cloned());
        }

        // A write that nothing showed at first is seen now, if the check compares a value that no later write sent.
        let Some(scenario) = &item.load().scenario else {
            return;
        };
        let compared_in = |version: usize| &scenario.steps[claims.versions[version].step].compared_in_request;
        for (version, (before, _)) in earlier {
            let later_writes = || {
                let later = claims.of_item(last).filter(|later| later > version);
                later.filter(|later| claims.versions[*later].effect == Some(Effect::Write))
            };
            let is_sent_again = |name| later_writes().any(|later| compared_in(later).contains(name));
            let is_own_value_shown =
                later_writes().next().is_none() || !compared_in(*version).iter().all(is_sent_again);
            let was_hidden = !before.is_shown && own.is_shown && claims.items[*version] == claims.items[last];
            if was_hidden && is_own_value_shown && claims.entry(*version).is_some() {
                self.table.entry(claims.versions[*version].step).is_revealed = true;
            }
        }
    }
}
