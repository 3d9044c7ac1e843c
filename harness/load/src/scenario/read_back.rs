//! Judges the read-back of a scenario's write: the item must be as that write left it, or as a later change may have.

use tally_clients::Exchange;
use tally_config::Effect;
use tally_core::Context;
use tally_history::Found;
use tally_request::{Name, Values};
use tally_trial::TrialError;

use super::step::Steps;
use super::untimed;
use crate::empty_reply::Empty;
use crate::outcome;
use crate::requests::{BoundLoads, Item, ReadBackCheck, RequestPosition};

/// How many users log in at once.
const LOGINS: usize = 8;

/// Whether a write's iteration is still running, so that its item may yet change.
pub(crate) fn is_changing(loads: &BoundLoads, which: RequestPosition) -> bool {
    Steps::of(loads, which.load).is_some_and(|steps| steps.scenario.items.get(which.ordinal).is_none())
}

/// Whether the item of a scenario's write would look the same if that write had been lost; none for the write of a plain load.
pub(crate) fn is_overwritten(loads: &BoundLoads, which: RequestPosition) -> Option<bool> {
    let scenario = Steps::of(loads, which.load)?.scenario;
    let item = scenario.items.get(which.ordinal)?;
    let latest = &item.versions[item.latest];
    let was_written = item
        .versions
        .iter()
        .any(|version| version.effect == Effect::Write);
    Some(latest.n != which.n || (latest.effect == Effect::Delete && was_written))
}

/// The key that the service gave to the item which this write created; none if a step may have deleted it since.
pub(crate) fn assigned_key(loads: &BoundLoads, which: RequestPosition) -> Option<String> {
    let item = Steps::of(loads, which.load)?.scenario.items.get(which.ordinal)?;
    let is_kept = item
        .versions
        .iter()
        .all(|version| version.effect == Effect::Write);
    item.key
        .clone()
        .filter(|_| is_kept && item.versions[0].n == which.n)
}

/// The indices of the variables by which `check` selects an item: those that an iteration sets, or captures from a write.
pub(crate) fn item_variables(loads: &BoundLoads, load: u16, check: &ReadBackCheck) -> Vec<usize> {
    let Some(Steps { scenario, .. }) = Steps::of(loads, load) else {
        return Vec::new();
    };
    let iterated = &scenario.steps[scenario.spec.login.end..scenario.spec.teardown];
    let set = scenario
        .set
        .iter()
        .chain(iterated.iter().flat_map(|step| &step.set));
    let names = scenario.spec.variables();
    let own = set.map(|set| set.variable).chain(scenario.key.iter().copied());
    own.filter(|index| check.item.contains(&Name::Variable(names[*index].clone())))
        .collect()
}

/// Whether `holds` for the values of any version of a write's item; none for the write of a plain load.
pub(crate) fn any_version(
    loads: &BoundLoads,
    which: RequestPosition,
    holds: &dyn Fn(&Values<'_>) -> bool,
) -> Option<bool> {
    let steps = Steps::of(loads, which.load)?;
    let item = steps.scenario.items.get(which.ordinal)?;
    Some(
        item.versions
            .iter()
            .any(|version| holds(&steps.values(&version.session))),
    )
}

/// Runs `describe` with the credentials of a write's reader masked.
pub(crate) fn masked<T>(loads: &BoundLoads, which: RequestPosition, describe: impl FnOnce() -> T) -> T {
    match Steps::of(loads, which.load) {
        Some(steps) => tally_secrets::with_issued(
            loads.values(which, |values| steps.scenario.secrets(values)),
            describe,
        ),
        None => loads.masking_row(which, describe),
    }
}

/// What `exchange` shows of a write, and why; none unless it is a scenario's. While the load runs (`is_early`) nobody logs in again
/// and not all items are known, so a miss proves nothing yet.
pub(crate) fn found(
    loads: &BoundLoads,
    which: RequestPosition,
    check: &ReadBackCheck,
    exchange: &Exchange,
    is_early: bool,
    missing: Option<Empty>,
) -> Option<(Found, String)> {
    let steps = Steps::of(loads, which.load)?;
    let scenario = steps.scenario;
    let item = steps.scenario.items.get(which.ordinal)?;
    let seen: Vec<_> = item
        .versions
        .iter()
        .map(|version| outcome::found(loads, check, exchange, &steps.values(&version.session), missing))
        .collect();
    let own = item.versions.iter().position(|version| version.n == which.n)?;
    let (found, why) = judge(steps, &item, own, &seen);

    if is_early {
        let found = if found == Found::Kept {
            found
        } else {
            Found::Unknown
        };
        return Some((found, why));
    }
    if scenario.spec.login.is_empty() {
        return Some((found, why));
    }

    // A service may hide an item from an expired session instead of refusing the request, so an absence needs a valid session.
    let status = exchange
        .response
        .as_ref()
        .map(|response| check.request.protocol.status(response));
    let is_denied = found == Found::Unknown
        && status.is_some_and(|status| !status.is_error() || status.may_deny_access());

    let mut table = scenario.items.lock();
    let reader = table.readers.entry(item.user).or_default();
    if !is_denied && !is_absent(&seen) {
        reader.has_seen_item |= found != Found::Unknown;
        return Some((found, why));
    }
    if reader.has_tried_login && reader.session.is_none() {
        reader.needs_login = true;
        return Some((Found::Unknown, "its user could not log in again".to_owned()));
    }

    let is_settled = if found == Found::Kept {
        reader.is_reviewed
    } else {
        reader.has_tried_login
    };
    reader.needs_review |= !is_settled;
    reader.needs_login |= is_denied || (found != Found::Kept && reader.session.is_none());
    Some(if is_settled || is_denied {
        (found, why)
    } else {
        (
            Found::Unknown,
            "the item is absent, but its user's session may have expired".to_owned(),
        )
    })
}

/// Whether the response shows no version of the item.
fn is_absent(seen: &[(Found, String)]) -> bool {
    seen.iter()
        .all(|(found, _)| matches!(found, Found::Gone | Found::Changed))
}

/// `seen` is the result of the check with the values of each version; `own` is the index of the write in question.
fn judge(steps: Steps<'_>, item: &Item, own: usize, seen: &[(Found, String)]) -> (Found, String) {
    let scenario = steps.scenario;
    let versions = &item.versions;
    let name = |index: usize| &scenario.spec.steps[versions[index].step].name;
    let first = |wanted: Found| seen.iter().position(|(found, _)| *found == wanted);

    let mut allowed = versions
        .iter()
        .enumerate()
        .filter(|(index, version)| *index >= own || version.may_be_late);
    if allowed.any(|(index, version)| match version.effect {
        Effect::Write => seen[index].0 == Found::Kept,
        Effect::Delete => is_absent(seen) || scenario.items.is_reused(item, version.span.0),
    }) {
        return (Found::Kept, String::new());
    }
    if let Some(index) = first(Found::Unknown).or_else(|| first(Found::Doubled)) {
        return seen[index].clone();
    }
    if let Some(index) =
        (item.latest + 1..versions.len()).find(|index| scenario.steps[versions[*index].step].needs_response)
    {
        return (
            Found::Unknown,
            format!(
                "the step `{}` was not acknowledged, so it is not known what to expect",
                name(index)
            ),
        );
    }
    match (first(Found::Kept), versions[own].effect) {
        (Some(_), Effect::Delete) => (
            Found::Gone,
            format!(
                "the item is still there, although the step `{}` deleted it",
                name(own)
            ),
        ),
        (Some(older), Effect::Write) => (
            Found::Gone,
            format!(
                "the item is as the step `{}` left it, without the later `{}`: {}",
                name(older),
                name(own),
                seen[own].1
            ),
        ),
        (None, _) => seen[own].clone(),
    }
}

/// Logs in the users whose credentials a read-back has put in doubt. Returns whether any read was waiting for that, which
/// happens at most twice per user.
pub(crate) fn log_in_again(loads: &BoundLoads, cx: &dyn Context) -> Result<bool, TrialError> {
    let mut was_waiting = false;
    for steps in Steps::all(loads) {
        let scenario = steps.scenario;
        let Some((_, options)) = scenario.prepared.get() else {
            continue;
        };

        let mut users = Vec::new();
        for (user, reader) in &mut scenario.items.lock().readers {
            let needs_review = std::mem::take(&mut reader.needs_review);
            if std::mem::take(&mut reader.needs_login) || (needs_review && !reader.has_seen_item) {
                reader.has_tried_login = true;
                users.push(*user);
            }
            reader.is_reviewed |= needs_review;
            was_waiting |= needs_review;
        }

        for users in users.chunks(LOGINS).take_while(|_| !cx.is_cancelled()) {
            let sessions = users.iter().map(|user| {
                let mut session = steps.new_session();
                steps.act_as_user(&mut session, *user);
                session
            });
            let sessions = untimed::run(steps, scenario.program.login, sessions.collect(), options)?;
            for (user, session) in users.iter().zip(sessions) {
                scenario.items.lock().readers.entry(*user).or_default().session = session.ok();
            }
        }
    }
    Ok(was_waiting)
}
