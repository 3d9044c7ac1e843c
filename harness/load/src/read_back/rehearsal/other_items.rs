//! Tells the item of a rehearsed iteration from another one that a later step creates.
//!
//! The check alone cannot. A second order looks like a renamed one if the step captures its id into the same variable, and like a
//! restored one if it gets the id of the deleted order.

use tally_clients::Exchange;
use tally_config::Effect;
use tally_history::Found;
use tally_request::CellType;
use tally_trial::TrialError;

use super::item::{Action, Item};
use crate::outcome;
use crate::read_back::control::serial_number;
use crate::read_back::reuse::reads_assigned_id;
use crate::requests::observations::Renaming;
use crate::requests::{ReadBackCheck, Session};
use crate::scenario::read_back::item_variables;

/// Whether `check` selects another item with the `new` values than with the `old`.
pub(super) fn has_other_name(check: &ReadBackCheck, item: &Item<'_>, old: &Session, new: &Session) -> bool {
    let keys = item_variables(item.reader.loads, item.position.load, check);
    (keys.iter()).any(|key| old.variables[*key].text() != new.variables[*key].text())
}

/// Whether `action` may have created an item that got the serial number of the deleted one, which it neither sent nor captured.
pub(super) fn may_take_freed_id(check: &ReadBackCheck, item: &Item<'_>, action: &Action) -> bool {
    let (loads, load) = (item.reader.loads, item.load());
    let keys = item_variables(loads, item.position.load, check);
    reads_assigned_id(loads, item.position.load, check)
        && load.lacks_id(action.step)
        && !load.captures_id(action.step)
        && (keys.iter()).any(|key| serial_number(action.values.variables[*key].text()).is_some())
}

/// The check found nothing after the item's first write, and holds now. Returns whether that shows the first write too.
///
/// It does for a draft that was published, or a temporary file that was moved, if the check compares a value that only the first
/// write sent. Otherwise that write may have made an item of its own, which nothing reads.
pub(super) fn shows_first_write(item: &Item<'_>) -> bool {
    let (Some(scenario), [first, later @ ..]) = (&item.load().scenario, &item.actions[..]) else {
        return true;
    };
    let compared_in = |action: &Action| &scenario.steps[action.step].compared_in_request;
    let is_sent_again = |name| later.iter().any(|action| compared_in(action).contains(name));
    later
        .iter()
        .all(|action| action.declared_effect != Some(Effect::Write))
        || !compared_in(first).iter().all(is_sent_again)
}

/// If `action` has changed the name that `check` reads, reads the old one. Returns `None` if the name is the same, or the reply
/// shows neither the item nor its absence.
pub(super) fn observe_renaming(
    check: &ReadBackCheck,
    item: &mut Item<'_>,
    action: &Action,
    old_values: &Session,
    holds_without_redirect: bool,
) -> Result<Option<Renaming>, TrialError> {
    let (loads, load) = (item.reader.loads, item.load());
    let keys = item_variables(loads, item.position.load, check);
    let had_name = (keys.iter()).all(|key| old_values.variables[*key].kind() != CellType::Unset);
    if action.declared_effect.is_none()
        || !had_name
        || !has_other_name(check, item, old_values, &action.values)
    {
        return Ok(None);
    }

    let judge = |reply: &Exchange| {
        // A service may forward the old name to the new one.
        if reply.response.iter().any(|response| !response.trail().is_empty()) && holds_without_redirect {
            return Found::Gone;
        }
        outcome::found(loads, check, reply, &old_values.values(&load.rows), None).0
    };
    let is_absent = |found| matches!(found, Found::Gone | Found::Changed);
    let reply = item.with_previous_name(|item| item.read_until(check, check.within, judge, is_absent))?;
    Ok(reply.and_then(|reply| match judge(&reply) {
        Found::Kept => Some(Renaming::SecondItem),
        Found::Gone => Some(Renaming::Moved),
        _ => None,
    }))
}
