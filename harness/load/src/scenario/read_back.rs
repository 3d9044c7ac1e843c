//! What the read-back needs of a scenario's users: a valid session, and masked credentials.

use tally_base::nanos;
use tally_core::Context;
use tally_history::Found;
use tally_trial::TrialError;

use super::step::Steps;
use super::untimed;
use crate::requests::{BoundLoads, BoundScenario, RequestPosition};
use crate::transport::Transport;

/// How many users log in at once.
const CONCURRENT_LOGINS: usize = 8;

/// Whether a write's iteration is still running, so that its item may yet change.
pub(crate) fn is_changing(loads: &BoundLoads, position: RequestPosition) -> bool {
    Steps::of(loads, position.load).is_some_and(|steps| steps.scenario.items.get(position.ordinal).is_none())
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

/// Notes that a login under which `user` has written may be over from `end` on. Its items are read with that login at first.
pub(super) fn note_login_end(scenario: &BoundScenario, user: u32, end: u64) {
    let mut table = scenario.items.lock();
    let earliest = table
        .readers
        .entry(user)
        .or_default()
        .login_end
        .get_or_insert(end);
    *earliest = end.min(*earliest);
}

/// Notes that a read which was sent `at` this time has found an item of `step`.
pub(crate) fn note_hit(scenario: &BoundScenario, user: u32, step: usize, at: u64) {
    let mut table = scenario.items.lock();
    let latest = table
        .readers
        .entry(user)
        .or_default()
        .last_hits
        .entry(step)
        .or_default();
    *latest = at.max(*latest);
}

/// Notes that a write is settled as kept. One that is read in every round would put the misses behind it in doubt for ever.
pub(crate) fn note_kept(scenario: &BoundScenario) {
    scenario.items.lock().has_kept_since_logins = true;
}

/// Whether the login of `user` is still that of the load, or has worked before.
pub(crate) fn may_new_login_help(scenario: &BoundScenario, user: u32) -> bool {
    let table = scenario.items.lock();
    let reader = table.readers.get(&user);
    reader.is_none_or(|reader| !reader.has_tried_login || !reader.last_hits.is_empty())
}

/// Whether the current session of `user` still showed items of `step` after the time `at`. It then hid none before.
pub(crate) fn was_valid_at(scenario: &BoundScenario, user: u32, step: usize, at: u64) -> bool {
    let table = scenario.items.lock();
    let latest = table
        .readers
        .get(&user)
        .and_then(|reader| reader.last_hits.get(&step));
    latest.is_some_and(|latest| *latest >= at)
}

/// Updates the login state of `user` after a read that was answered `at` this time, and returns why the result `found` does not count, if it does not.
///
/// A service may hide an item from an expired session instead of refusing the request, so an absence needs a valid session.
pub(crate) fn review_session(
    scenario: &BoundScenario,
    (user, at): (u32, u64),
    found: Found,
    is_absent: bool,
    may_be_denied: bool,
) -> Option<&'static str> {
    let mut table = scenario.items.lock();
    let has_kept = table.has_kept_since_logins;
    let reader = table.readers.entry(user).or_default();
    if !may_be_denied && !is_absent {
        reader.has_seen_item |= found != Found::Unknown;
        return None;
    }
    if reader.has_tried_login && reader.session.is_none() {
        reader.needs_login = true;
        return Some("its user could not log in again");
    }

    // Misses that follow other reads look just like sessions that have ended meanwhile. The next round begins with them.
    let is_late_miss = found.is_miss() && (has_kept || !reader.last_hits.is_empty());
    let is_over = reader.login_end.is_some_and(|end| end <= at);
    let may_be_hidden = (is_over || reader.has_paused_since_login || is_late_miss) && !may_be_denied;
    reader.needs_login |= may_be_hidden;
    let is_trusted = match found {
        // The session may have expired, so the user logs in before the read counts.
        _ if may_be_hidden => false,
        // The write passes because its item is absent, which an expired session could also cause.
        Found::Kept => reader.is_reviewed,
        _ => reader.has_tried_login,
    };
    reader.needs_review |= !is_trusted;
    reader.needs_login |= may_be_denied || (found != Found::Kept && reader.session.is_none());
    if is_trusted || may_be_denied {
        None
    } else {
        Some("the item is absent, but its user's session may have expired")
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
                reader.last_hits.clear();
                users.push(*user);
            }
            reader.is_reviewed |= needs_review;
            was_waiting |= needs_review;
        }

        scenario.items.lock().has_kept_since_logins &= users.is_empty();
        for users in users.chunks(CONCURRENT_LOGINS).take_while(|_| !cx.is_cancelled()) {
            let sessions = users.iter().map(|user| {
                let mut session = steps.new_session();
                steps.act_as_user(&mut session, *user);
                session
            });
            let began = transport.now();
            let logins = untimed::log_in(steps, sessions.collect(), transport)?;
            let mut table = scenario.items.lock();
            for (user, (lifetime, session)) in users.iter().zip(logins) {
                let reader = table.readers.entry(*user).or_default();
                reader.session = session;
                reader.login_end = lifetime.map(|lifetime| began.saturating_add(nanos(lifetime)));
            }
        }
    }
    Ok(was_waiting)
}
