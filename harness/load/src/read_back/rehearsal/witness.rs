//! Learns what a request does to a stored item, from the results of one read-back check before and after it. This is
//! part of the *rehearsal*, a few iterations that Tally sends before the load. A check *holds* when it is true.
//!
//! | the check, around a request | the request is |
//! |---|---|
//! | false, then true | a write |
//! | true, then false | a delete, whether the service removes the item or marks it |
//! | false with the new values, then true | an update |
//! | true, then true | not covered by this check |
//! | false, then false | a step on the way, if the check holds later |

use std::collections::BTreeSet;
use std::time::Duration;

use tally_clients::Exchange;
use tally_config::Effect;
use tally_history::{Change, Doubt, Found};
use tally_request::CellType;
use tally_trial::TrialError;

use super::item::{Action, Item};
use super::other_items::{self, has_other_name};
use crate::empty_reply::Empty;
use crate::outcome::{self, describe, operands};
use crate::read_back::control::UNWRITTEN_NUMBER;
use crate::read_back::listing;
use crate::read_back::unproven::{NEVER_HELD_REMEDY, missing_field_hint};
use crate::requests::observations::{Deletion, Mismatch, Observations, Path, Renaming};
use crate::requests::sample_replies::holds_only_if_absent;
use crate::requests::{ReadBackCheck, Session};
use crate::scenario::read_back::item_variables;

/// The wait for a change that has already failed to appear within the check's `within` once.
const SHORT_WAIT: Duration = Duration::from_millis(200);
/// How often a check waits to see whether a step without an `effect` removes the item some time later.
const MAX_IDLE_WAITS: u32 = 3;
/// How often a missing item is read while the replies are inconclusive, such as a 429.
const MAX_ABSENCE_READS: usize = 2;

/// A result with which the check failed after `steps`. It becomes the expected result after those steps only once the
/// service is known to have worked correctly.
#[derive(Debug)]
struct Miss {
    steps: Vec<usize>,
    state: Found,
    /// The state before the last step; none if that step declares a write.
    before: Option<Found>,
}

/// What the check has seen of the current item.
#[derive(Debug, Default)]
struct ItemView {
    /// The latest reply.
    reply: Option<Exchange>,
    /// The check's result for that reply.
    state: Option<Found>,
    /// The values of the last change.
    values: Option<Session>,
    /// The kind of reply for the item before it was written, if that was empty.
    unwritten_reply: Option<Empty>,
    /// A step has deleted the item, by its declared effect or by observation.
    is_deleted: bool,
    /// The state is unknown, so later steps show nothing.
    is_state_unknown: bool,
    misses: Vec<Miss>,
    /// The ways in which the item failed the check before any step deleted it.
    unfinished: Vec<Mismatch>,
    /// The check held for it, until a step deleted it.
    was_deletion_observed: bool,
}

/// Follows one check through a rehearsal, and collects what the check detects.
pub(super) struct Witness<'a> {
    pub(super) check: &'a ReadBackCheck,
    pub(super) observed: Observations,
    item_view: ItemView,
    /// The misses of earlier items, after which the check did not hold.
    unconfirmed_misses: Vec<Miss>,
    /// The sequences of steps after which the expected result did not appear in time.
    timed_out_paths: BTreeSet<Path>,
    /// See [`MAX_IDLE_WAITS`].
    idle_waits: u32,
    /// Changes may take time to appear.
    may_lag: bool,
    /// The check has held at least once, for any item.
    has_held: bool,
    /// How the service reports a missing item is still to be learnt.
    must_learn_absence: bool,
    /// The steps seen so far that declare a write. The check should hold at or after each of them.
    declared_writes: BTreeSet<usize>,
    /// The steps at or after which the check has held.
    confirmed_steps: BTreeSet<usize>,
    /// The steps without an `effect` that set a compared variable to the value that it had.
    same_value_steps: BTreeSet<usize>,
    /// Describes a write and the read that missed it. Reported if the check never holds.
    evidence: Option<String>,
    /// The steps that sent a number of the rehearsal, and whose write the check then missed.
    missed_with_number: BTreeSet<usize>,
}

const fn is_absent(found: Found) -> bool {
    matches!(found, Found::Gone | Found::Changed)
}

impl<'a> Witness<'a> {
    pub(super) fn new(check: &'a ReadBackCheck) -> Self {
        let observed = check.observed().clone();
        Self {
            check,
            must_learn_absence: check.reads_beyond_status && !check.is_listing && observed.changes.is_empty(),
            observed,
            item_view: ItemView::default(),
            unconfirmed_misses: Vec::new(),
            timed_out_paths: BTreeSet::new(),
            idle_waits: 0,
            may_lag: check.states_within && !check.within.is_zero(),
            has_held: false,
            declared_writes: BTreeSet::new(),
            confirmed_steps: BTreeSet::new(),
            same_value_steps: BTreeSet::new(),
            evidence: None,
            missed_with_number: BTreeSet::new(),
        }
    }

    /// Turns to a new item.
    pub(super) fn begin_item(&mut self) {
        self.unconfirmed_misses
            .extend(std::mem::take(&mut self.item_view).misses);
    }

    /// Whether the check has held at or after every write, so that another iteration would show nothing new.
    pub(super) fn is_satisfied(&self) -> bool {
        let seems_unchanged = |step: &usize| self.observed.changes.get(step) == Some(&Change::Unchanged);
        self.has_held
            && self.declared_writes.is_subset(&self.confirmed_steps)
            && !self.same_value_steps.iter().any(seems_unchanged)
    }

    /// The doubt to report if the check failed after a declared write and held at no other time.
    pub(super) fn never_held(&self) -> Option<Doubt> {
        if self.has_held || self.check.is_trusted {
            return None;
        }
        Some(Doubt::new(self.evidence.clone()?, NEVER_HELD_REMEDY))
    }

    /// Forgets all that it has seen, if the numbers of the rehearsal may be why a write never appeared. They are far above those of
    /// the load, and a correct service may round or clamp them. The load's own items then show whether the check works.
    pub(super) fn forget_if_misled_by_numbers(&mut self) {
        if !self.missed_with_number.is_subset(&self.confirmed_steps) {
            let fails_for_old_item = self.observed.fails_for_old_item;
            *self = Self::new(self.check);
            self.observed.fails_for_old_item = fails_for_old_item;
        }
    }

    /// Whether `action` is meant to write, and `n` or a counter may be a part of what it wrote.
    fn writes_number(&self, item: &Item<'_>, action: &Action) -> bool {
        let (load, session) = (item.load(), &action.values);
        let writes = match action.declared_effect {
            Some(effect) => effect == Effect::Write,
            None => load.sets_compared_variable(action.step),
        };
        // An id has the number too, but as a part of a name.
        let number = item.position.n.to_string();
        let mut beside_ids = session
            .variables
            .iter()
            .flat_map(|value| value.text().split(&session.id));
        writes
            && (load.sends_numbers || self.check.uses_number || beside_ids.any(|text| text.contains(&number)))
    }

    /// Accepts the misses after steps that promise no write, if they began in the state that is expected.
    pub(super) fn finish(&mut self) {
        self.begin_item();
        for Miss { steps, state, before } in std::mem::take(&mut self.unconfirmed_misses) {
            if before.is_some() && self.observed.state_after(&steps[..steps.len() - 1]) == before {
                self.observed.note_state(&steps, state);
            }
        }
    }

    fn judge(&self, item: &Item<'_>, reply: &Exchange, values: &Session) -> Found {
        let values = values.values(&item.load().rows);
        outcome::found(
            item.reader.loads,
            self.check,
            reply,
            &values,
            self.item_view.unwritten_reply,
        )
        .0
    }

    /// Reads the item before its first write, if `values` name it already.
    pub(super) fn read_before(&mut self, item: &Item<'_>, values: &Session) -> Result<(), TrialError> {
        let (check, load) = (self.check, item.load());
        let request_values = values.values(&load.rows);
        let key_variables = item_variables(item.reader.loads, item.position.load, check);
        let service_assigns_key = load
            .scenario
            .as_ref()
            .is_some_and(|scenario| !scenario.key_variables.is_empty());
        let is_key_known = !check.needs_captured_value
            && !service_assigns_key
            && key_variables
                .iter()
                .all(|key| request_values.variables[*key].kind() != CellType::Unset)
            && check.request.bound.check(&request_values).is_ok();
        if !is_key_known {
            return Ok(());
        }
        let Some(reply) = item.reader.read_extra(check, item.position, &request_values)? else {
            return Ok(());
        };

        // An empty reply that passes is a miss, unless absence is what the check is for.
        let wants_absence = self.observed.fails_for_old_item || holds_only_if_absent(check, &request_values);
        if !load.is_single_write() || !wants_absence {
            self.item_view.unwritten_reply = Empty::of(&check.request, &reply);
        }
        self.observed.has_seen_empty_reply |= self.item_view.unwritten_reply == Some(Empty::Nothing);
        let state = self.judge(item, &reply, values);
        self.has_held |= state == Found::Kept;
        self.observed.has_seen_absence |= is_absent(state);
        self.item_view.state = Some(state);
        self.item_view.reply = Some(reply);
        Ok(())
    }

    /// Learns how a missing item fails the check. If the service names its items, this reads a name that it has not given.
    fn learn_absence(&self, item: &Item<'_>, action: &Action) -> Result<(), TrialError> {
        let (check, reader) = (self.check, item.reader);
        let mut reply = self.item_view.reply.clone();
        let judge = |reply: &Exchange| self.judge(item, reply, &action.values);
        for _ in 0..MAX_ABSENCE_READS {
            if reply.as_ref().is_some_and(|reply| judge(reply) != Found::Unknown) {
                break;
            }
            let request_values = action.values.values(&item.load().rows);
            reply = reader.with_unwritten_values(
                check,
                item.position.load,
                &request_values,
                UNWRITTEN_NUMBER,
                |values, names_other_item| {
                    if names_other_item {
                        reader.read_extra(check, item.position, values)
                    } else {
                        Ok(None)
                    }
                },
            )?;
        }

        if let Some(reply) = reply.filter(|reply| judge(reply) == Found::Changed)
            && let Some(absent) = operands(check, &reply).filter(|absent| !absent.is_empty())
        {
            check.unwritten_item_values.get_or_init(|| absent);
        }
        Ok(())
    }

    /// Reads the item after its latest request, and learns what that did.
    pub(super) fn read_after(&mut self, item: &mut Item<'_>) -> Result<(), TrialError> {
        let Some(action) = item.actions.last().cloned() else {
            return Ok(());
        };
        if self.item_view.is_state_unknown {
            return Ok(());
        }
        if std::mem::take(&mut self.must_learn_absence) {
            self.learn_absence(item, &action)?;
        }
        let old_values = self
            .item_view
            .values
            .clone()
            .unwrap_or_else(|| action.values.clone());
        let Some(reply) = self.settled_reply(item, &action, &old_values)? else {
            self.item_view.is_state_unknown = true;
            return Ok(());
        };

        let entries = listing::entry_count(item.reader.loads, self.check, &reply);
        self.observed.longest_listing = self.observed.longest_listing.max(entries);
        if action.declared_effect == Some(Effect::Write) {
            self.declared_writes.insert(action.step);
        }

        // One reply is judged twice: with the values from before the request, and with those after it.
        let found_with_old = self.judge(item, &reply, &old_values);
        let found_with_new = self.judge(item, &reply, &action.values);
        let holds = [found_with_old, found_with_new].contains(&Found::Kept);
        if self.item_view.is_deleted {
            // The deletion was under the old name, which the read-back does not ask for.
            if action.declared_effect == Some(Effect::Write)
                && has_other_name(self.check, item, &old_values, &action.values)
            {
                self.observed.renamings.insert(action.step, Renaming::SecondItem);
            }
            if holds && other_items::may_take_freed_id(self.check, item, &action) {
                self.observed.steps_taking_freed_id.insert(action.step);
                // Under load, that id goes to other iterations too, so the step promises nothing that it does not declare.
                if action.declared_effect.is_none() {
                    self.item_view.is_state_unknown = true;
                    return Ok(());
                }
            }
        } else if !self.observed.renamings.contains_key(&action.step)
            && let Some(renaming) = other_items::observe_renaming(
                self.check,
                item,
                &action,
                &old_values,
                self.observed.holds_without_redirect,
            )?
        {
            self.observed.renamings.insert(action.step, renaming);
        }

        if is_absent(found_with_new) && self.writes_number(item, &action) {
            self.missed_with_number.insert(action.step);
        }
        let is_write = match action.declared_effect {
            Some(effect) => effect == Effect::Write,
            None => found_with_new == Found::Kept && self.item_view.state != Some(Found::Kept),
        };
        let state = if found_with_old == Found::Kept && !is_write {
            if found_with_new == Found::Kept && item.load().sets_compared_variable(action.step) {
                self.same_value_steps.insert(action.step);
            }
            self.note_untouched(item, &action);
            Found::Kept
        } else if found_with_new == Found::Kept {
            self.note_written(item, &action, &reply);
            Found::Kept
        } else if is_absent(found_with_old) && is_absent(found_with_new) {
            let mismatch = outcome::mismatch(
                self.check,
                &reply,
                &action.values.values(&item.load().rows),
                found_with_new,
            );
            let state = mismatch.state;
            self.note_absent(item, &action, &reply, state);
            self.note_mismatch(item, mismatch);
            state
        } else {
            // An update did not appear, the item is doubled, or the reply says nothing. Later steps can still be
            // judged only in the last case, and only if the check did not hold before this step.
            self.item_view.is_state_unknown =
                found_with_new != Found::Unknown || self.item_view.state == Some(Found::Kept);
            // The deleted state was not observed, so it cannot be told from that of an unfinished item.
            if action.declared_effect == Some(Effect::Delete) && !self.item_view.unfinished.is_empty() {
                self.observed.note_visibility(action.step, false);
            }
            found_with_new
        };

        if state == Found::Kept {
            self.confirm_earlier_steps(item, &reply);
        } else if action.declared_effect == Some(Effect::Write) {
            self.evidence = Some(self.describe(item, &action, &reply));
        }
        if action.declared_effect.is_some()
            || (found_with_new == Found::Kept && found_with_old != Found::Kept)
        {
            self.item_view.values = Some(action.values);
        }
        self.item_view.state = Some(state);
        self.item_view.reply = Some(reply);
        Ok(())
    }

    /// The reply once `action` has had the time to take effect; none if there is no time for that.
    fn settled_reply(
        &mut self,
        item: &mut Item<'_>,
        action: &Action,
        old_values: &Session,
    ) -> Result<Option<Exchange>, TrialError> {
        let (check, reader, load) = (self.check, item.reader, item.load());
        let unwritten_reply = self.item_view.unwritten_reply;
        let judge = |reply: &Exchange, values: &Session| {
            outcome::found(
                reader.loads,
                check,
                reply,
                &values.values(&load.rows),
                unwritten_reply,
            )
            .0
        };
        let judge_old_or_new = |reply: &Exchange| match judge(reply, old_values) {
            Found::Kept => Found::Kept,
            _ => judge(reply, &action.values),
        };
        let holds = |found| found == Found::Kept;
        self.may_lag |= action.may_apply_later;

        if action.declared_effect.is_none() && self.item_view.state == Some(Found::Kept) {
            // The step declares no effect, so only waiting can rule out a delayed one. A miss may also come from a lagging replica.
            // A step that happened to send the value that the item had has shown nothing yet.
            let is_retried = self.same_value_steps.contains(&action.step);
            let is_effect_known = self.observed.changes.contains_key(&action.step) && !is_retried;
            let reply = item.read_until(check, Duration::ZERO, judge_old_or_new, holds)?;
            let is_there = reply.as_ref().is_some_and(|reply| holds(judge_old_or_new(reply)));
            if is_there && (is_effect_known || !self.may_lag) {
                return Ok(reply);
            }
            if is_there && !is_retried && self.idle_waits == MAX_IDLE_WAITS {
                return Ok(None);
            }
            if is_there && !is_retried {
                self.idle_waits += 1;
            }
            reader
                .cx
                .status(&format!("rehearsing the check `{}`", check.name));
            reader.transport.sleep(check.within, &|| reader.cx.is_cancelled());
            return item.read_until(check, Duration::ZERO, judge_old_or_new, holds);
        }

        // If the result has already failed to appear after these steps, the full wait is not repeated.
        let path = self.observed.path(item.steps());
        if self.timed_out_paths.contains(&path) {
            item.timeout = item.timeout.min(SHORT_WAIT);
        }
        let wait = match action.declared_effect {
            None if self.item_view.is_deleted => Duration::ZERO,
            _ if self.timed_out_paths.contains(&path) => check.within.min(SHORT_WAIT),
            _ => check.within,
        };
        let is_wanted = |found| match action.declared_effect {
            Some(Effect::Delete) => is_absent(found),
            Some(Effect::Write) | None => holds(found),
        };
        let (mut has_missed, mut has_wanted_result) = (false, false);
        let judge_and_track = |reply: &Exchange| {
            let found = match action.declared_effect {
                Some(Effect::Write) => judge(reply, &action.values),
                Some(Effect::Delete) | None => judge_old_or_new(reply),
            };
            has_wanted_result = is_wanted(found);
            // A reply that says nothing, such as a 403 or a 429, may hide a delay too.
            has_missed |= !has_wanted_result;
            found
        };
        let reply = item.read_until(check, wait, judge_and_track, is_wanted)?;
        self.may_lag |= has_missed && has_wanted_result;
        if !has_wanted_result {
            self.timed_out_paths.insert(path);
        }
        Ok(reply)
    }

    /// The check holds with the values from before a step that is no write.
    fn note_untouched(&mut self, item: &Item<'_>, action: &Action) {
        if self.item_view.state == Some(Found::Kept) {
            self.observed.note_change(action.step, Change::Unchanged);
        }
        if action.declared_effect.is_some() {
            self.observed.note_visibility(action.step, false);
        }
        self.observed.note_held(&item.steps());
    }

    /// The check holds with the values of `action`.
    fn note_written(&mut self, item: &Item<'_>, action: &Action, reply: &Exchange) {
        let is_renamed = (self.item_view.values.as_ref())
            .is_some_and(|old_values| has_other_name(self.check, item, old_values, &action.values));
        let held_before = (self.item_view.reply.as_ref())
            .is_some_and(|before| !is_renamed && self.judge(item, before, &action.values) == Found::Kept);

        let is_first_action = item.actions.len() == 1;
        // A check that holds before the first write is for the negative control to judge.
        if is_first_action && held_before {
            return;
        }
        let change = if held_before {
            Change::Unchanged
        } else if !is_first_action && self.item_view.state == Some(Found::Kept) {
            Change::Update
        } else {
            Change::Write
        };
        self.observed.note_change(action.step, change);
        self.observed
            .note_visibility(action.step, change != Change::Unchanged);
        self.observed.note_held(&item.steps());
        self.observed.has_seen_content |= Empty::of(&self.check.request, reply).is_none();
        self.item_view.is_deleted = false;
        self.item_view.was_deletion_observed = false;
    }

    /// The check is false with the values from before and after `action`.
    fn note_absent(&mut self, item: &Item<'_>, action: &Action, reply: &Exchange, state: Found) {
        let is_write = action.declared_effect == Some(Effect::Write);
        let held_before = self.item_view.state == Some(Found::Kept);
        self.item_view.is_deleted |= action.declared_effect == Some(Effect::Delete);
        if held_before && !is_write {
            self.observed.note_change(action.step, Change::Delete);
            self.observed.note_visibility(action.step, true);
            self.observed.has_seen_absence = true;
            self.observed.has_seen_empty_reply |=
                Empty::of(&self.check.request, reply) == Some(Empty::Nothing);
            self.item_view.is_deleted = true;
            self.item_view.was_deletion_observed = true;
            return;
        }

        if is_write && item.actions.len() > 1 {
            let operands = |reply: &Exchange| operands(self.check, reply);
            let is_same = self.item_view.state == Some(state)
                && self.item_view.reply.as_ref().and_then(operands) == operands(reply);
            self.observed.note_visibility(action.step, !is_same);
        }
        self.item_view.misses.push(Miss {
            steps: item.steps(),
            state,
            before: if is_write { None } else { self.item_view.state },
        });
    }

    /// Keeps what tells the deleted item from the unfinished one.
    fn note_mismatch(&mut self, item: &Item<'_>, mismatch: Mismatch) {
        if self.item_view.was_deletion_observed {
            self.observed.deletions.push(Deletion {
                steps: item.steps(),
                deleted: mismatch,
                unfinished: self.item_view.unfinished.clone(),
            });
        } else if !self.item_view.is_deleted {
            self.observed.unfinished.push(mismatch.clone());
            self.item_view.unfinished.push(mismatch);
        }
    }

    /// The check holds, so the states in which it did not were steps on the way.
    fn confirm_earlier_steps(&mut self, item: &Item<'_>, reply: &Exchange) {
        self.has_held = true;
        self.observed.holds_without_redirect |= reply.response.iter().all(|reply| reply.trail().is_empty());
        self.confirmed_steps.extend(item.steps());
        for miss in std::mem::take(&mut self.item_view.misses) {
            if let ([first], Found::Gone, None) = (&miss.steps[..], miss.state, miss.before) {
                self.observed
                    .note_visibility(*first, other_items::shows_first_write(item));
            }
            self.observed.note_state(&miss.steps, miss.state);
        }
        // The check detects a step if the reply passes with the values after that step, but not with those before it.
        for pair in item.actions.windows(2) {
            let [before, after] = [&pair[0], &pair[1]].map(|action| self.judge(item, reply, &action.values));
            if before.is_miss() && after == Found::Kept {
                self.observed.note_visibility(pair[1].step, true);
            }
        }
    }

    fn describe(&self, item: &Item<'_>, action: &Action, reply: &Exchange) -> String {
        let (check, load) = (self.check, item.load());
        let values = item.values_for_read();
        let values = values.values(&load.rows);
        let secrets = match &load.scenario {
            Some(scenario) => scenario.secrets(&values),
            None => load.credentials(values.row),
        };
        tally_secrets::with_issued(secrets, || {
            let (_, why) = outcome::found(
                item.reader.loads,
                check,
                reply,
                &values,
                self.item_view.unwritten_reply,
            );
            let cause = format!(
                "the check `{}` never held before the load `{}` began: after {}, the read was {} -> {} ({why}){}",
                check.name,
                load.name,
                action.evidence,
                check.request.transcript(&values),
                describe(reply, &check.request),
                missing_field_hint(check, reply)
            );
            tally_secrets::mask(&cause).into_owned()
        })
    }
}
