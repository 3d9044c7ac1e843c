//! What a listener is owed, and in which order.
//!
//! A socket is *subscribed* from the first message that it got live: a handshake or an answer may come before the server has
//! registered it. It is *served* at a time if the server answered on it then, and again after the *patience* with no fault in
//! between, so that all it had was passed on. A message is *accepted* once the service has acknowledged it, a listener has it, or
//! its sender's socket was served after its pong.
//!
//! A socket is *owed* a message that was sent after it was subscribed, and accepted before it was last served.

use std::collections::{BTreeMap, BTreeSet};

use tally_history::{Deliveries, Listening, SentMessage, Socket, Window};

/// By how many nanoseconds the clocks of two agents may differ.
const CLOCK_MARGIN: u64 = 5_000_000;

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
    pub(super) times: [u64; 2],
}

/// What the sockets of one load got.
#[derive(Debug, Default)]
pub(super) struct Findings {
    pub(super) violations: BTreeMap<Kind, Vec<Violation>>,
    pub(super) patience: u64,
    pub(super) delivered: u64,
    pub(super) delivered_after_faults: u64,
    pub(super) owed_after_faults: u64,
    /// The deliveries that were owed and never made, whether or not they are promised.
    pub(super) missed: u64,
    /// The deliveries that had to follow an earlier one.
    pub(super) ordered: u64,
    /// The sockets that would be owed a message, had anything shown that they were subscribed.
    pub(super) deaf: u64,
    /// Whether a socket got more than was noted.
    pub(super) is_cut: bool,
    /// Whether messages must not be duplicated, and none arrived only once.
    pub(super) repeats_all: bool,
}

fn has_fault(faults: &[Window], from: u64, to: u64) -> bool {
    faults.iter().any(|fault| fault.from <= to && from < fault.to)
}

/// The last time at which `socket` was served, and the last at which the server answered on it.
fn last_served(socket: &Socket, patience: u64, faults: &[Window]) -> Option<[u64; 2]> {
    let arrivals = socket.heard.iter().map(|(_, at)| *at);
    let mut signs: Vec<u64> = socket.answers.iter().copied().chain(arrivals).collect();
    signs.sort_unstable();
    let served = signs.iter().rev().find(|at| {
        let next = signs.partition_point(|later| *later < at.saturating_add(patience));
        signs
            .get(next)
            .is_some_and(|later| !has_fault(faults, **at, *later))
    });
    Some([*served?, *signs.last()?])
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
    let mut first_arrivals = BTreeMap::<u32, u64>::new();
    let mut longest = 0;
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
                longest = longest.max(at.saturating_sub(message.sent));
            }
        }
    }
    let patience = listening.within.max(2 * longest);
    let served: BTreeMap<u32, _> = (deliveries.sockets.iter())
        .filter_map(|(number, socket)| Some((*number, last_served(socket, patience, faults)?)))
        .collect();

    // Each accepted message with the time of that, in the order in which they were sent.
    let messages = deliveries.messages.get(&listening.sender).into_iter().flatten();
    let accepted = messages.filter_map(|(id, message)| {
        let was_served = |done: &u64| {
            message
                .socket
                .and_then(|socket| served.get(&socket))
                .is_some_and(|[at, _]| done <= at)
        };
        let done = message
            .done
            .filter(|done| listening.is_acknowledged || was_served(done));
        let at = done.into_iter().chain(first_arrivals.get(id).copied()).min()?;
        Some((*id, message, at))
    });
    let mut accepted: Vec<_> = accepted.collect();
    accepted.sort_by_key(|(_, message, _)| message.sent);

    let faults_end = faults
        .iter()
        .map(|fault| fault.to)
        .filter(|end| *end < u64::MAX)
        .max()
        .unwrap_or(0);
    let mut found = Findings {
        patience,
        ..Findings::default()
    };
    let mut has_single = false;
    for (number, socket) in sockets() {
        if socket.is_cut {
            found.is_cut = true;
            continue;
        }
        let live = || deliveries.live(*number, listening);
        let arrivals = found.compare(*number, live(), listening, faults_end, &mut has_single);
        let (Some(&[until, last]), Some(opened)) = (served.get(number), socket.opened) else {
            continue;
        };
        let subscribed = live().next().map(|(.., at)| at);
        let from = subscribed.unwrap_or(opened + patience) + CLOCK_MARGIN;
        let later = accepted[accepted.partition_point(|(_, message, _)| message.sent < from)..].iter();
        let later = later.take_while(|(_, message, _)| message.sent <= until);
        let mut owed = later.filter(|(_, message, at)| *at <= until && message.socket != Some(*number));
        let Some(subscribed) = subscribed else {
            found.deaf += u64::from(owed.next().is_some());
            continue;
        };
        for (id, message, _) in owed {
            found.owed_after_faults += u64::from(message.sent >= faults_end);
            let is_missed = !arrivals.contains_key(id);
            found.missed += u64::from(is_missed);
            if is_missed && listening.loses_none {
                found.add(Kind::Lost, message, *number, None, [subscribed, last]);
            }
        }
    }
    if !has_single && found.violations.remove(&Kind::Duplicated).is_some() {
        found.repeats_all = true;
    }
    found
}

impl Findings {
    fn add(&mut self, kind: Kind, message: &SentMessage, socket: u32, other: Option<u64>, times: [u64; 2]) {
        let violation = Violation {
            op: message.op,
            socket,
            other,
            times,
        };
        self.violations.entry(kind).or_default().push(violation);
    }

    /// Compares what a socket got `live` with what it got before. Returns when each message first arrived, and how often it did.
    /// Sets `has_single` if one arrived once.
    fn compare<'a>(
        &mut self,
        socket: u32,
        live: impl Iterator<Item = (u32, &'a SentMessage, u64)>,
        listening: &Listening,
        faults_end: u64,
        has_single: &mut bool,
    ) -> BTreeMap<u32, (u64, u32)> {
        let mut arrivals = BTreeMap::new();
        // For each sending socket, the message that was sent last of those that have arrived. All of HTTP is one sender.
        let mut newest = BTreeMap::<Option<u32>, (&SentMessage, u64)>::new();
        let mut subscribed = None;
        for (id, message, at) in live {
            let (first, count) = arrivals.entry(id).or_insert((at, 0));
            *count += 1;
            if *count == 1 {
                self.delivered += 1;
                self.delivered_after_faults += u64::from(message.sent >= faults_end);
            }
            // What was sent while it subscribed may come both live and in a replay.
            if message.is_repeated || message.sent < *subscribed.get_or_insert(at) + CLOCK_MARGIN {
                continue;
            }
            if *count == 2 && listening.duplicates_none {
                self.add(Kind::Duplicated, message, socket, None, [*first, at]);
            }
            if *count > 1 || !listening.fifo {
                continue;
            }
            let (other, other_at) = newest.entry(message.socket).or_insert((message, at));
            if precedes(message, other) {
                self.add(Kind::Reordered, message, socket, Some(other.op), [*other_at, at]);
            }
            self.ordered += u64::from(precedes(message, other) || precedes(other, message));
            if message.sent > other.sent {
                (*other, *other_at) = (message, at);
            }
        }
        // The last of them may have been cut off from its twin.
        let last = arrivals.values().map(|(first, _)| *first).max();
        *has_single |= arrivals
            .values()
            .any(|(first, count)| *count == 1 && Some(*first) != last);
        arrivals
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
