//! Judges the read-back of a scenario's write: the item must be as that write left it, or as a later change may have.
//!
//! An item has a *version* for each request that may have changed it. A reply is checked with the values of each version
//! that matters to the check, which shows the version that the service holds.
//!
//! For example, an iteration creates an order, updates it, and sends a delete that times out. The updated order and a
//! missing order are both correct. The order as it was created shows that the update was lost.

use std::collections::BTreeSet;

use tally_clients::Exchange;
use tally_config::Effect;
use tally_core::Context;
use tally_history::{Change, Found};
use tally_request::{CellType, Name};
use tally_trial::TrialError;

use super::step::Steps;
use super::untimed;
use crate::credential_names::is_credential_name;
use crate::empty_reply::Empty;
use crate::outcome;
use crate::requests::observations::{Mismatch, Observations};
use crate::requests::{BoundLoads, BoundScenario, Item, ReadBackCheck, RequestPosition, Session, Version};
use crate::transport::Transport;

/// How many users log in at once.
const CONCURRENT_LOGINS: usize = 8;
/// The most names besides the latest under which an item is sought.
const MAX_OTHER_NAMES: usize = 8;

/// The reply to a read-back, and its circumstances.
#[derive(Clone, Copy)]
pub(crate) struct Read<'a> {
    pub(crate) exchange: &'a Exchange,
    /// The kind of empty reply that is a miss even if it passes the check.
    pub(crate) missing: Option<Empty>,
    /// The load is still running. Nobody logs in again and not all items are known, so a miss proves nothing yet.
    pub(crate) is_during_load: bool,
    /// A miss is followed by a read under another name.
    pub(crate) has_more_names: bool,
}

/// Whether a write's iteration is still running, so that its item may yet change.
pub(crate) fn is_changing(loads: &BoundLoads, position: RequestPosition) -> bool {
    Steps::of(loads, position.load).is_some_and(|steps| steps.scenario.items.get(position.ordinal).is_none())
}

/// A version that makes a difference to one check.
struct RelevantChange<'a> {
    /// Its index among the versions of the item.
    index: usize,
    version: &'a Version,
    effect: Effect,
    /// Whether the check must show it.
    is_certain: bool,
}

/// The versions of `item` that write or delete it as far as one check can tell, in order.
fn relevant_changes<'a>(
    scenario: &BoundScenario,
    item: &'a Item,
    observed: &Observations,
) -> Vec<RelevantChange<'a>> {
    let changes = item.versions.iter().enumerate().filter_map(|(index, version)| {
        let known_effect = observed.effect(version.step, version.effect);
        // It may be an update that happened to send the same value in the rehearsal.
        let may_write = scenario.steps[version.step].sets_compared_variable;
        let effect = known_effect.or(may_write.then_some(Effect::Write))?;
        // A receipt, for example, outlives the deletion of its order.
        let survives_delete =
            effect == Effect::Delete && observed.changes.get(&version.step) == Some(&Change::Unchanged);
        Some(RelevantChange {
            index,
            version,
            effect,
            is_certain: version.is_acknowledged && known_effect.is_some() && !survives_delete,
        })
    });
    changes.collect()
}

fn steps_of(item: &Item) -> Vec<usize> {
    item.versions.iter().map(|version| version.step).collect()
}

/// Whether the item of a scenario's write would look the same if that write had been lost; none for the write of a plain load.
pub(crate) fn is_overwritten(
    loads: &BoundLoads,
    position: RequestPosition,
    check: &ReadBackCheck,
) -> Option<bool> {
    let scenario = Steps::of(loads, position.load)?.scenario;
    let item = scenario.items.get(position.ordinal)?;
    let observed = check.observed();
    let changes = relevant_changes(scenario, &item, &observed);
    let was_written = changes.iter().any(|change| change.effect == Effect::Write);
    let last = changes.iter().rfind(|change| change.is_certain)?;
    let expects_miss = last.effect == Effect::Delete
        || observed
            .state_after(&steps_of(&item)[..=last.index])
            .is_some_and(Found::is_miss);
    let has_later_effect = item.versions[item.latest].n != position.n;
    Some(has_later_effect || (expects_miss && was_written))
}

/// The key that the service gave to the item which this write created; none if a step may have deleted it since.
pub(crate) fn assigned_key(
    loads: &BoundLoads,
    position: RequestPosition,
    check: &ReadBackCheck,
) -> Option<String> {
    let scenario = Steps::of(loads, position.load)?.scenario;
    let item = scenario.items.get(position.ordinal)?;
    let changes = relevant_changes(scenario, &item, &check.observed());
    let has_no_delete = changes.iter().all(|change| change.effect == Effect::Write);
    if has_no_delete && item.versions[0].n == position.n {
        item.key.clone()
    } else {
        None
    }
}

/// The user whose iteration sent this write; none for the write of a plain load, and without a login.
pub(crate) fn user_of(loads: &BoundLoads, position: RequestPosition) -> Option<u32> {
    let steps = Steps::of(loads, position.load).filter(|steps| steps.load.has_login())?;
    Some(steps.scenario.items.get(position.ordinal)?.user)
}

/// A step at which the iteration of this write may have ended, and after which the result of `check` has never been seen.
pub(crate) fn unseen_request(
    loads: &BoundLoads,
    position: RequestPosition,
    check: &ReadBackCheck,
) -> Option<String> {
    let scenario = Steps::of(loads, position.load)?.scenario;
    let item = scenario.items.get(position.ordinal)?;
    let steps = steps_of(&item);
    let last_acknowledged = item
        .versions
        .iter()
        .rposition(|version| version.is_acknowledged)?;
    let observed = check.observed();
    let last =
        (last_acknowledged..steps.len()).find(|last| observed.state_after(&steps[..=*last]).is_none())?;
    Some(scenario.steps[steps[last]].line().to_owned())
}

/// The indices of the variables by which `check` selects an item: those that an iteration sets, or captures from a write.
pub(crate) fn item_variables(loads: &BoundLoads, load: u16, check: &ReadBackCheck) -> Vec<usize> {
    let Some(Steps { scenario, .. }) = Steps::of(loads, load) else {
        return Vec::new();
    };
    let iteration_steps = &scenario.steps[scenario.spec.login.end..scenario.spec.teardown];
    let set = scenario
        .set
        .iter()
        .chain(iteration_steps.iter().flat_map(|step| &step.set));
    let names = scenario.spec.variables();
    let candidates = set
        .map(|set| set.variable)
        .chain(scenario.key_variables.iter().copied());
    candidates
        .filter(|index| {
            check
                .item_placeholders
                .contains(&Name::Variable(names[*index].clone()))
        })
        .collect()
}

/// A session for each name besides the latest that the item has had, or may have got, since this write.
pub(crate) fn sessions_for_other_names(
    loads: &BoundLoads,
    position: RequestPosition,
    check: &ReadBackCheck,
) -> Vec<Session> {
    let Some(Steps { scenario, .. }) = Steps::of(loads, position.load) else {
        return Vec::new();
    };
    let Some(item) = scenario.items.get(position.ordinal) else {
        return Vec::new();
    };
    let since_write = item.versions.iter().skip_while(|version| version.n != position.n);
    let writes = since_write.filter(|version| version.effect == Some(Effect::Write));

    let keys = item_variables(loads, position.load, check);
    let name = |version: &Version| {
        let cells = keys.iter().map(|key| &version.session.variables[*key]);
        let texts = cells.map(|cell| (cell.kind() != CellType::Unset).then(|| cell.text().to_owned()));
        texts.collect::<Option<Vec<String>>>()
    };
    // `None` stands for a name with an unset variable. Listing it as known skips such versions.
    let mut known_names = BTreeSet::from([None, name(&item.versions[item.latest])]);
    let renamed = writes.filter(|version| known_names.insert(name(version)));
    let sessions = renamed.map(|version| scenario.read_back_session_at(&item, version));
    sessions.take(MAX_OTHER_NAMES).collect()
}

/// Whether `check` selects an item by a key that the service gave to it.
pub(crate) fn reads_assigned_key(loads: &BoundLoads, load: u16, check: &ReadBackCheck) -> bool {
    let used = item_variables(loads, load, check);
    Steps::of(loads, load)
        .is_some_and(|steps| steps.scenario.key_variables.iter().any(|key| used.contains(key)))
}

/// Whether a new login has changed what `check` asks for. That happens if each login registers an account and
/// captures its id.
fn has_login_changed_read(
    loads: &BoundLoads,
    position: RequestPosition,
    check: &ReadBackCheck,
    scenario: &BoundScenario,
    item: &Item,
) -> bool {
    let names = scenario.spec.variables();
    loads.values(position, |values| {
        names
            .iter()
            .zip(values.variables)
            .enumerate()
            .any(|(index, (name, current_value))| {
                check.item_placeholders.contains(&Name::Variable(name.clone()))
                    && item
                        .versions
                        .iter()
                        .all(|version| version.session.variables[index].text() != current_value.text())
                    && !is_credential_name(name)
            })
    })
}

/// Runs `describe` with the credentials of a write's reader masked.
pub(crate) fn with_credentials_masked<T>(
    loads: &BoundLoads,
    position: RequestPosition,
    describe: impl FnOnce() -> T,
) -> T {
    match Steps::of(loads, position.load) {
        Some(steps) => tally_secrets::with_issued(
            loads.values(position, |values| steps.scenario.secrets(values)),
            describe,
        ),
        None => loads.with_row_masked(position, describe),
    }
}

/// What `read` shows of the write at `position`, and why; `None` if its load has no scenario.
pub(crate) fn judge_read(
    loads: &BoundLoads,
    position: RequestPosition,
    check: &ReadBackCheck,
    read: Read<'_>,
) -> Option<(Found, String)> {
    let Read {
        exchange, missing, ..
    } = read;
    let steps = Steps::of(loads, position.load)?;
    let scenario = steps.scenario;
    let item = steps.scenario.items.get(position.ordinal)?;
    let changes = relevant_changes(scenario, &item, &check.observed());
    let results: Vec<_> = changes
        .iter()
        .map(|change| {
            outcome::found(
                loads,
                check,
                exchange,
                &steps.values(&change.version.session),
                missing,
            )
        })
        .collect();
    let own_index = changes.iter().position(|change| change.version.n == position.n)?;
    let mut mismatches = Vec::new();
    if is_absent(&results) {
        mismatches.extend(changes.iter().zip(&results).map(|(change, (found, _))| {
            outcome::mismatch(check, exchange, &steps.values(&change.version.session), *found)
        }));
    }
    let evidence = Evidence {
        scenario,
        item: &item,
        changes: &changes,
        results: &results,
        mismatches: &mismatches,
    };
    let (mut found, mut why) = evidence.judge(own_index, &check.observed());
    if !read.has_more_names {
        learn_from_read(&item, &changes, &results, &mut check.observed());
        if matches!(found, Found::Gone | Found::Changed)
            && let Some(step) = unanswered_step(scenario, &item, &changes)
        {
            found = Found::Unknown;
            why = format!("the step `{step}` was not acknowledged, so it is not known what to expect");
        }
    }

    if read.is_during_load {
        if found != Found::Kept {
            found = Found::Unknown;
        }
        return Some((found, why));
    }
    if scenario.spec.login.is_empty() {
        return Some((found, why));
    }

    if found.is_miss() && has_login_changed_read(loads, position, check, scenario, &item) {
        let why = "it was missing, and a new login changed the read: log in to the same account each time";
        return Some((Found::Unknown, why.to_owned()));
    }

    let status = exchange
        .response
        .as_ref()
        .map(|response| check.request.protocol.status(response));
    // An undecided reply without an error status may be a denial too, such as a sign-in page.
    let is_denied = found == Found::Unknown
        && status.is_some_and(|status| !status.is_error() || status.may_deny_access());

    Some(match evidence.review_session(found, is_denied) {
        Some(doubt) => (Found::Unknown, doubt.to_owned()),
        None => (found, why),
    })
}

/// The name of an unacknowledged step at the end of the iteration, whose response is needed to know where the item is
/// or what it should contain.
fn unanswered_step<'a>(
    scenario: &'a BoundScenario,
    item: &Item,
    changes: &[RelevantChange<'_>],
) -> Option<&'a str> {
    let unanswered = changes.iter().find(|change| {
        change.index > item.latest
            && !change.version.is_acknowledged
            && scenario.steps[change.version.step].needs_response
    })?;
    Some(&scenario.spec.steps[unanswered.version.step].name)
}

/// Whether the response shows no version of the item.
fn is_absent(results: &[(Found, String)]) -> bool {
    results
        .iter()
        .all(|(found, _)| matches!(found, Found::Gone | Found::Changed))
}

/// Adds what a read shows about the check, for the flows that the rehearsal did not take.
fn learn_from_read(
    item: &Item,
    changes: &[RelevantChange<'_>],
    results: &[(Found, String)],
    observed: &mut Observations,
) {
    let Some(last) = changes.iter().rposition(|change| change.is_certain) else {
        return;
    };
    let (found, _) = results[last];
    // Only a read that agrees with the last certain change shows how a correct service responds.
    match changes[last].effect {
        Effect::Write if found == Found::Kept => {
            if let Some(before) = last.checked_sub(1)
                && changes[before].effect == Effect::Write
            {
                // The write is visible to the check if the values of the write before it no longer pass.
                observed.note_visibility(changes[last].version.step, results[before].0.is_miss());
            }
        }
        Effect::Delete if is_absent(results) => {}
        Effect::Write | Effect::Delete => return,
    }
    if item.versions.iter().all(|version| version.is_acknowledged) {
        observed.note_state(&steps_of(item), found);
    }
}

/// One reply, checked against every relevant version of its item.
struct Evidence<'a> {
    scenario: &'a BoundScenario,
    item: &'a Item,
    changes: &'a [RelevantChange<'a>],
    /// The result of the check with the values of each of `changes`.
    results: &'a [(Found, String)],
    /// How the check fails with each of `changes`; empty unless it fails with all of them.
    mismatches: &'a [Mismatch],
}

impl Evidence<'_> {
    /// Decides whether the reply shows a state that is allowed after the write `changes[own_index]`, and if not, why.
    fn judge(&self, own_index: usize, observed: &Observations) -> (Found, String) {
        let required = self.required_change(own_index);
        if self.shows_allowed_version(required, observed) || self.ended_unfinished(required, observed) {
            return (Found::Kept, String::new());
        }
        if let Some(index) = self
            .first_with(Found::Unknown)
            .or_else(|| self.first_with(Found::Doubled))
        {
            return self.results[index].clone();
        }
        self.explain_miss(required, observed)
    }

    /// The index of the first change with whose values the check has the result `wanted`.
    fn first_with(&self, wanted: Found) -> Option<usize> {
        self.results.iter().position(|(found, _)| *found == wanted)
    }

    /// The index of the change that the reply must show, unless it shows a later or a delayed one.
    fn required_change(&self, own_index: usize) -> usize {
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
        let steps_taken = steps_of(self.item);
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
                (is_absent(self.results) && !self.has_reappeared_after(change.index, observed))
                    || self.scenario.items.is_reused(self.item, change.version.span.0)
            }
        })
    }

    /// Whether the iteration may have ended on its way to the state that the check wants.
    fn ended_unfinished(&self, required: usize, observed: &Observations) -> bool {
        let steps_taken = steps_of(self.item);
        let ends = (self.changes[required].index..steps_taken.len())
            .filter(|last| !self.has_reappeared_after(*last, observed));
        let mut states = ends.filter_map(|last| observed.state_after(&steps_taken[..=last]));
        is_absent(self.results)
            && states.any(|state| state == Found::Gone || state == self.mismatches[required].state)
    }

    /// Says what the reply shows instead of the change `required`.
    fn explain_miss(&self, required: usize, observed: &Observations) -> (Found, String) {
        let Self {
            scenario,
            changes,
            results,
            mismatches,
            ..
        } = *self;
        let (_, check_failure) = &results[required];
        let step_name = |index: usize| &scenario.spec.steps[changes[index].version.step].name;
        // The values of a step without an `effect` go into later writes, although the service may always ignore them.
        let is_ignored = |index: &usize| {
            let step = changes[*index].version.step;
            !changes[*index].is_certain
                && results[*index].0.is_miss()
                && observed.changes.get(&step) == Some(&Change::Unchanged)
                && observed.sees_effect_of(step) != Some(true)
        };
        match (self.first_with(Found::Kept), changes[required].effect) {
            (Some(older), Effect::Write) if let Some(index) = (older..required).find(is_ignored) => (
                Found::Unknown,
                format!(
                    "the check wants the values of the step `{}`, which was never seen to change an item",
                    step_name(index)
                ),
            ),
            (kept, Effect::Delete)
                if kept.is_some() || self.has_reappeared_after(changes[required].index, observed) =>
            {
                (
                    Found::Gone,
                    format!(
                        "the item is still there, although the step `{}` deleted it",
                        step_name(required)
                    ),
                )
            }
            (Some(older), Effect::Write) => (
                Found::Gone,
                format!(
                    "the item is as the step `{}` left it, without the later `{}`: {}",
                    step_name(older),
                    step_name(required),
                    check_failure
                ),
            ),
            (None, Effect::Write) if mismatches.iter().any(|reply| observed.is_unfinished(reply)) => (
                Found::Gone,
                format!(
                    "the item is as it was before the step `{}`: {}",
                    step_name(required),
                    check_failure
                ),
            ),
            _ => results[required].clone(),
        }
    }

    /// Updates the login state of the item's user, and returns why the result `found` does not count, if it does not.
    ///
    /// A service may hide an item from an expired session instead of refusing the request, so an absence needs a valid
    /// session.
    fn review_session(&self, found: Found, is_denied: bool) -> Option<&'static str> {
        let mut table = self.scenario.items.lock();
        let reader = table.readers.entry(self.item.user).or_default();
        if !is_denied && !is_absent(self.results) {
            reader.has_seen_item |= found != Found::Unknown;
            return None;
        }
        if reader.has_tried_login && reader.session.is_none() {
            reader.needs_login = true;
            return Some("its user could not log in again");
        }

        let may_be_hidden = reader.has_paused_since_login && !is_denied;
        reader.needs_login |= may_be_hidden;
        let is_trusted = match found {
            // The session may have expired during a pause, so the user logs in before the read counts.
            _ if may_be_hidden => false,
            // The write passes because its item is absent, which an expired session could also cause.
            Found::Kept => reader.is_reviewed,
            _ => reader.has_tried_login,
        };
        reader.needs_review |= !is_trusted;
        reader.needs_login |= is_denied || (found != Found::Kept && reader.session.is_none());
        if is_trusted || is_denied {
            None
        } else {
            Some("the item is absent, but its user's session may have expired")
        }
    }
}

/// Notes a pause in the read-back. An item that is absent after it may be hidden from a session that has expired again.
pub(crate) fn age_sessions(loads: &BoundLoads) {
    for steps in Steps::all(loads) {
        for reader in steps.scenario.items.lock().readers.values_mut() {
            reader.has_paused_since_login = true;
        }
    }
}

/// Logs in the users whose credentials a read-back has put in doubt. Returns whether any read was waiting for that.
pub(crate) fn log_in_again(
    loads: &BoundLoads,
    transport: &dyn Transport,
    cx: &dyn Context,
) -> Result<bool, TrialError> {
    let mut was_waiting = false;
    for steps in Steps::all(loads) {
        let scenario = steps.scenario;
        let mut users = Vec::new();
        for (user, reader) in &mut scenario.items.lock().readers {
            let needs_review = std::mem::take(&mut reader.needs_review);
            if std::mem::take(&mut reader.needs_login) || (needs_review && !reader.has_seen_item) {
                reader.has_tried_login = true;
                reader.has_paused_since_login = false;
                users.push(*user);
            }
            reader.is_reviewed |= needs_review;
            was_waiting |= needs_review;
        }

        for users in users.chunks(CONCURRENT_LOGINS).take_while(|_| !cx.is_cancelled()) {
            let sessions = users.iter().map(|user| {
                let mut session = steps.new_session();
                steps.act_as_user(&mut session, *user);
                session
            });
            let sessions = untimed::log_in(steps, sessions.collect(), transport)?;
            for (user, session) in users.iter().zip(sessions) {
                scenario.items.lock().readers.entry(*user).or_default().session = session;
            }
        }
    }
    Ok(was_waiting)
}
