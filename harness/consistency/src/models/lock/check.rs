//! Checks locks in O(n log n).
//!
//! A client certainly holds a lock from the end of its acquire to the start of its first release that may have taken effect, or
//! until its lease may have expired. The history is linearizable exactly if these intervals are disjoint.

use rustc_hash::FxHashMap;

use crate::history::{Action, History, Outcome};
use crate::report::{Anomaly, Report};

/// The interval in which a client certainly held a lock. `acquire` and `release` are indices into the history.
struct Hold {
    acquire: usize,
    release: Option<usize>,
    token: Option<u64>,
    from: i64,
    until: i64,
}

impl Hold {
    /// False if the lease may have expired before the response arrived.
    const fn is_certain(&self) -> bool {
        self.from <= self.until
    }
}

pub(super) fn check(history: &History, lease: Option<u64>, report: &mut Report) {
    let mut is_tested = false;
    for indices in history.by_key() {
        let holds = holds(history, indices, lease);
        let comparable = holds
            .iter()
            .filter(|hold| hold.is_certain() || hold.token.is_some());
        is_tested |= comparable.count() > 1;
        check_exclusion(history, &holds, lease.is_some(), report);
        check_tokens(history, &holds, report);
    }
    if !is_tested {
        report.note_untested("no lock was held more than once");
    }
}

/// The holds of one lock, in the order in which they were granted.
fn holds(history: &History, mut indices: Vec<usize>, lease: Option<u64>) -> Vec<Hold> {
    let ops = &history.operations;
    indices.sort_by_key(|index| ops[*index].start);
    let (mut holds, mut next_releases) = (Vec::new(), FxHashMap::default());
    let mut next_acquires = FxHashMap::default();
    // Going backwards, the two maps have the next release and the next acquire of each client.
    for index in indices.into_iter().rev() {
        let op = &ops[index];
        if matches!(op.action, Action::Acquire(_)) {
            next_acquires.insert(op.client, op.start);
        }
        match op.action {
            Action::Release if op.outcome != Outcome::Fail => {
                next_releases.insert(op.client, (op.start, index));
            }
            // A client that asks for the lock again has given it up, although its release failed.
            Action::Release => {
                if let Some(&next_acquire_start) = next_acquires.get(&op.client) {
                    let end = next_releases
                        .entry(op.client)
                        .or_insert((next_acquire_start, index));
                    *end = (next_acquire_start, index).min(*end);
                }
            }
            Action::Acquire(token) if op.is_ok() => {
                let release = next_releases.get(&op.client).copied();
                let expiry = lease.map_or(i64::MAX, |lease| op.start.saturating_add_unsigned(lease));
                let until = release.map_or(expiry, |(end, _)| end.min(expiry));
                holds.push(Hold {
                    acquire: index,
                    release: release.map(|(_, release)| release),
                    token,
                    from: op.end,
                    until,
                });
            }
            _ => {}
        }
    }
    holds.sort_by_key(|hold| (hold.from, hold.until));
    holds
}

/// For each acquire that had to yield to another client: when that client was granted the lock, and when it was seen to hold it.
pub(super) fn contended_intervals(
    history: &History,
    indices: &[usize],
    lease: Option<u64>,
) -> Vec<(i64, i64)> {
    let ops = &history.operations;
    let mut holds = holds(history, indices.to_vec(), lease);
    holds.retain(Hold::is_certain);
    let all = || indices.iter().map(|index| (*index, &ops[*index]));
    let round_trips = all()
        .filter(|(_, op)| op.is_ok())
        .map(|(_, op)| op.end - op.start);
    // A blocking acquire has waited only if even a lock that excludes nobody would have responded by then.
    let margin = 2 * round_trips.min().unwrap_or(0);
    let rivals =
        all().filter(|(_, op)| matches!(op.action, Action::Acquire(_)) && (op.is_ok() || op.is_declined));
    let yielded = rivals.filter_map(|(index, op)| {
        let earlier = &holds[..holds.partition_point(|hold| hold.from < op.end)];
        let hold = earlier.iter().rfind(|hold| hold.acquire != index)?;
        let (from, until) = (op.start.max(hold.from), op.end.min(hold.until));
        if op.is_declined {
            // Adding 1 keeps the interval from being empty, in which case it would be dropped.
            (from <= until).then_some((hold.from, from + 1))
        } else {
            (from < until - margin).then_some((hold.from, until - margin))
        }
    });
    yielded.collect()
}

fn check_exclusion(history: &History, holds: &[Hold], has_lease: bool, report: &mut Report) {
    let hint = if has_lease {
        ""
    } else {
        ", with no lease that could have expired"
    };
    let mut last_to_end: Option<&Hold> = None;
    for hold in holds.iter().filter(|hold| hold.is_certain()) {
        if let Some(other) = last_to_end.filter(|other| hold.from < other.until) {
            report.add(Anomaly::TwoHolders, || {
                let (second, first) = (history.name(hold.acquire), history.name(other.acquire));
                let sentence = format!(
                    "{second} was granted {} while the client of {first} still held it{hint}",
                    history.subject(hold.acquire)
                );
                (
                    sentence,
                    [hold.acquire, other.acquire]
                        .into_iter()
                        .chain(other.release)
                        .collect(),
                )
            });
        }
        if last_to_end.is_none_or(|other| other.until <= hold.until) {
            last_to_end = Some(hold);
        }
    }
}

/// Reports each fencing token that repeats another, or is not above the token of a grant that certainly came earlier.
fn check_tokens(history: &History, holds: &[Hold], report: &mut Report) {
    // The highest token of each prefix of `holds`, with its acquire.
    let mut highest: Vec<Option<(u64, usize)>> = vec![None];
    let (mut last_certain_hold, mut acquire_of_token) = (None::<&Hold>, FxHashMap::default());
    for (at, hold) in holds.iter().enumerate() {
        highest.push(highest[at].max(hold.token.map(|token| (token, hold.acquire))));
        let Some(token) = hold.token else { continue };
        let start = history.operations[hold.acquire].start;
        let granted_before_request = highest[holds[..at].partition_point(|other| other.from < start)];
        let held_before_grant =
            last_certain_hold.filter(|other| hold.is_certain() && other.until < hold.from);
        let held_before_grant = held_before_grant.and_then(|other| Some((other.token?, other.acquire)));
        let duplicate = acquire_of_token
            .insert(token, hold.acquire)
            .map(|other| (token, other));
        let highest_earlier = granted_before_request.max(held_before_grant).max(duplicate);
        if let Some((earlier_token, other)) = highest_earlier
            && earlier_token >= token
        {
            report.add(Anomaly::StaleToken, || {
                let (name, lock) = (history.name(hold.acquire), history.subject(other));
                let sentence = format!(
                    "{name} got fencing token {token} for {lock}, after {} had got {earlier_token}",
                    history.name(other)
                );
                (sentence, vec![hold.acquire, other])
            });
        }
        if hold.is_certain() {
            last_certain_hold = Some(hold);
        }
    }
}
