//! What a listener is owed, and in which order.
//!
//! A socket is owed a message that was sent after it was subscribed, and accepted before it was last served. Where order
//! is promised, it is also owed one that it has got the successor of.
//!
//! Only a live message proves a subscription, since a handshake or an answer may come before the server has registered the
//! socket. Only a second answer proves that the server has passed on all that it had at the first.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tally_history::{Deliveries, Listening, SentMessage, Socket, TrialTime, Window};

/// A message that was overtaken is not suspected before this time has passed.
const MIN_OVERDUE: Duration = Duration::from_millis(250);
/// By how much the clocks of two agents may differ.
const CLOCK_MARGIN: Duration = Duration::from_millis(5);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    Lost,
    Duplicated,
    Reordered,
}

/// One message at one listener.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Violation {
    /// The request that sent it.
    pub(super) op: u64,
    pub(super) socket: u32,
    /// The request of the message that overtook it.
    pub(super) other: Option<u64>,
    /// If it is lost: when the socket was subscribed, and last answered. Otherwise the times of the two arrivals.
    pub(super) times: [TrialTime; 2],
}

/// What the sockets of one load got.
#[derive(Debug, Default)]
pub(super) struct Findings {
    pub(super) violations: BTreeMap<Kind, Vec<Violation>>,
    pub(super) delivered: u64,
    pub(super) delivered_after_faults: u64,
    pub(super) owed_after_faults: u64,
    /// The messages that were overtaken and are overdue, but not owed yet.
    pub(super) overdue: u64,
    /// The deliveries that were owed and never made, if they are not promised.
    pub(super) missed: u64,
    /// The deliveries that had to follow an earlier one.
    pub(super) ordered: u64,
    /// The sockets that would be owed a message, had anything shown that they were subscribed.
    pub(super) deaf: u64,
    /// Whether a socket got more than was noted.
    pub(super) is_cut: bool,
    /// Whether some message arrived once.
    has_single: bool,
    /// Whether messages must not be duplicated, and none arrived only once.
    pub(super) repeats_all: bool,
}

fn has_fault(faults: &[Window], from: TrialTime, to: TrialTime) -> bool {
    faults.iter().any(|fault| fault.from <= to && from < fault.to)
}

/// The times at which something came from the server.
fn signs(socket: &Socket) -> impl Iterator<Item = TrialTime> {
    let arrivals = socket.heard.iter().map(|(_, at)| *at);
    socket.answers.iter().copied().chain(arrivals)
}

/// The last time at which `socket` was served.
fn last_served(socket: &Socket, patience: Duration, faults: &[Window]) -> Option<TrialTime> {
    let mut signs: Vec<TrialTime> = signs(socket).collect();
    signs.sort_unstable();
    signs.iter().rev().copied().find(|at| {
        let next = signs.partition_point(|later| *later < *at + patience);
        signs
            .get(next)
            .is_some_and(|later| !has_fault(faults, *at, *later))
    })
}

/// Examines the sockets of the `load` that is `listening`.
pub(super) fn examine(
    deliveries: &Deliveries,
    load: u16,
    listening: &Listening,
    faults: &[Window],
) -> Findings {
    let sockets = || {
        deliveries
            .sockets
            .iter()
            .filter(|(_, socket)| socket.load == load)
    };
    let mut first_arrivals = BTreeMap::<u32, TrialTime>::new();
    let mut longest = Duration::ZERO;
    for (number, _) in sockets() {
        let mut seen = BTreeSet::new();
        for (id, message, at) in deliveries
            .live(*number, listening)
            .filter(|(id, ..)| seen.insert(*id))
        {
            first_arrivals
                .entry(id)
                .and_modify(|first| *first = at.min(*first))
                .or_insert(at);
            if !has_fault(faults, message.sent, at) {
                longest = longest.max(at.since(message.sent));
            }
        }
    }
    let patience = listening.within.max(2 * longest);
    let served: BTreeMap<u32, _> = (deliveries.sockets.iter())
        .filter_map(|(number, socket)| Some((*number, last_served(socket, patience, faults)?)))
        .collect();

    // Each message with the time at which it was accepted, in the order in which they were sent.
    let messages = deliveries.messages.get(&listening.sender).into_iter().flatten();
    let sent = messages.map(|(id, message)| {
        let was_served = |done: &TrialTime| {
            message
                .socket
                .and_then(|socket| served.get(&socket))
                .is_some_and(|at| done <= at)
        };
        let done = message
            .done
            .filter(|done| listening.is_acknowledged || was_served(done));
        let at = done.into_iter().chain(first_arrivals.get(id).copied()).min();
        (*id, message, at)
    });
    let mut sent: Vec<_> = sent.collect();
    sent.sort_by_key(|(_, message, _)| message.sent);

    let faults_end = faults
        .iter()
        .filter_map(|fault| fault.to.finite())
        .max()
        .unwrap_or(TrialTime::START);
    let mut found = Findings::default();
    // The messages that are missing although a later one of their sender came, and that are not owed yet.
    let mut skipped = Vec::new();
    for (number, socket) in sockets() {
        if socket.is_cut {
            found.is_cut = true;
            continue;
        }
        let live = || deliveries.live(*number, listening);
        let got = found.compare(*number, live(), listening, faults_end);
        let (Some(opened), Some(last)) = (socket.opened, signs(socket).max()) else {
            continue;
        };
        let until = served.get(number).copied().unwrap_or(TrialTime::START);
        let subscribed = live().next().map(|(.., at)| at);
        let from = subscribed.unwrap_or(TrialTime::NEVER).min(opened + patience) + CLOCK_MARGIN;
        let later = sent[sent.partition_point(|(_, message, _)| message.sent < from)..].iter();
        let later = later.take_while(|(_, message, _)| message.sent <= last);
        let mut is_deaf = false;
        for (id, message, accepted) in later.filter(|(_, message, _)| message.socket != Some(*number)) {
            let is_missed = !got.arrivals.contains_key(id);
            let is_owed = accepted.is_some_and(|at| at <= until);
            let Some(subscribed) = subscribed.filter(|at| *at + CLOCK_MARGIN <= message.sent) else {
                is_deaf |= is_owed && is_missed && !has_fault(faults, opened, message.sent);
                continue;
            };
            let violation = Violation::of(message, *number, None, [subscribed, last]);
            found.owed_after_faults += u64::from(is_owed && message.sent >= faults_end);
            if is_missed && is_owed {
                found.add(Kind::Lost, violation);
            } else if is_missed && got.has_overtaken(message) {
                skipped.push((violation, last.since(message.sent)));
            }
        }
        found.deaf += u64::from(is_deaf);
    }

    if listening.fifo && !found.violations.contains_key(&Kind::Reordered) {
        // It could no longer come in order.
        for (violation, _) in skipped {
            found.add(Kind::Lost, violation);
        }
    } else {
        let overdue = listening.within.min(MIN_OVERDUE.max(3 * longest));
        found.overdue = skipped.iter().filter(|(_, waited)| *waited > overdue).count() as u64;
    }
    if !listening.loses_none {
        found.missed = found
            .violations
            .remove(&Kind::Lost)
            .map_or(0, |all| all.len() as u64);
    }
    found.repeats_all = !found.has_single && found.violations.remove(&Kind::Duplicated).is_some();
    found
}

impl Violation {
    const fn of(message: &SentMessage, socket: u32, other: Option<u64>, times: [TrialTime; 2]) -> Self {
        Self {
            op: message.op,
            socket,
            other,
            times,
        }
    }
}

/// What one socket got.
#[derive(Default)]
struct Got<'a> {
    /// By message: when it first arrived, and how often it did.
    arrivals: BTreeMap<u32, (TrialTime, u32)>,
    /// For each sending socket, the message that was sent last of those that have arrived. All of HTTP is one sender.
    newest: BTreeMap<Option<u32>, (&'a SentMessage, TrialTime)>,
}

impl Got<'_> {
    /// Whether a message has arrived that its sender sent after the success of `message`.
    fn has_overtaken(&self, message: &SentMessage) -> bool {
        let newest = self.newest.get(&message.socket);
        message.done.is_some() && newest.is_some_and(|(other, _)| precedes(message, other))
    }
}

impl Findings {
    fn add(&mut self, kind: Kind, violation: Violation) {
        self.violations.entry(kind).or_default().push(violation);
    }

    /// Compares each message that a socket got `live` with those before it.
    fn compare<'a>(
        &mut self,
        socket: u32,
        live: impl Iterator<Item = (u32, &'a SentMessage, TrialTime)>,
        listening: &Listening,
        faults_end: TrialTime,
    ) -> Got<'a> {
        let mut got = Got::default();
        let (mut subscribed, mut compared) = (None, Vec::new());
        for (id, message, at) in live {
            let (first, count) = got.arrivals.entry(id).or_insert((at, 0));
            *count += 1;
            if *count == 1 {
                self.delivered += 1;
                self.delivered_after_faults += u64::from(message.sent >= faults_end);
            }
            // What was sent while it subscribed may come both live and in a replay.
            if message.sent < *subscribed.get_or_insert(at) + CLOCK_MARGIN || message.is_repeated {
                continue;
            }
            if *count == 2 && listening.duplicates_none {
                self.add(
                    Kind::Duplicated,
                    Violation::of(message, socket, None, [*first, at]),
                );
            }
            if *count > 1 {
                continue;
            }
            compared.push(id);
            let (other, other_at) = got.newest.entry(message.socket).or_insert((message, at));
            if listening.fifo && precedes(message, other) {
                self.add(
                    Kind::Reordered,
                    Violation::of(message, socket, Some(other.op), [*other_at, at]),
                );
            }
            self.ordered += u64::from(precedes(message, other) || precedes(other, message));
            if message.sent > other.sent {
                (*other, *other_at) = (message, at);
            }
        }
        // The last may have been cut off from its twin.
        self.has_single |= compared.iter().rev().skip(1).any(|id| got.arrivals[id].1 == 1);
        got
    }
}

/// Whether one message of a sender was certainly before the other: on its socket, or acknowledged before the other was sent.
fn precedes(one: &SentMessage, other: &SentMessage) -> bool {
    match one.socket {
        Some(_) => one.sent < other.sent,
        None => one.done.is_some_and(|done| done + CLOCK_MARGIN < other.sent),
    }
}

#[cfg(test)]
mod tests;
