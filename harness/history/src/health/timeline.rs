//! Counts successes and failures over time. The size of the result does not depend on the number of requests.
//!
//! Each group has its own slots. Outages and recoveries are found from their counts.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::MAX_NOISE_DURATION;
use super::reads::Reads;
use crate::contract::Contract;
use crate::history::Line;
use crate::op::{Cause, Outcome, RegisterOp, RequestRecord};
use crate::promises::Promises;
use crate::row::{End, Row};
use crate::time::TrialTime;

/// A slot lasts 10 ms, or as long as keeps the load within [`MAX_SLOTS`].
const SHORTEST_SLOT: u64 = 10_000_000;
const MAX_SLOTS: u64 = 1 << 15;

/// Some requests of a load that are judged on their own, so that the others cannot hide their failures.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum RequestGroup {
    Whole,
    Step(u16),
    Node(u16),
}

/// What a request shows about the service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fate {
    Served,
    /// A timeout, a reset or a server error.
    Failed,
    /// A failure that a working service can give, such as a 403, or that the way to it can cause, such as a refused connection.
    Rejected,
    /// A write got an error status that a check allows. That is no failure, and no sign that writes work.
    Declined,
    /// It was still waiting when Tally stopped.
    CutOff,
}

#[derive(Clone, Copy, Debug)]
struct Request {
    /// The time of sending decides the slot, rather than the due time: requests that Tally sent late, and so all at
    /// once, show only one moment of the service.
    sent: TrialTime,
    end: TrialTime,
    fate: Fate,
}

impl Request {
    /// Splits a stream of events into a success at its first event and, if it was reset, a failure at that moment. The
    /// time for which it stayed open does not count as waiting. Any other request stays whole.
    fn split_stream(self, RequestRecord { op, done }: &RequestRecord) -> [Option<Self>; 2] {
        let Some(wait) = done.time_to_first_event() else {
            return [Some(self), None];
        };
        let opening = Self {
            end: op.intended + wait,
            fate: Fate::Served,
            ..self
        };
        if self.fate == Fate::Served {
            [Some(opening), None]
        } else if done.cause == Some(Cause::Reset) {
            let reset = Self {
                sent: self.end,
                ..self
            };
            [Some(opening), Some(reset)]
        } else {
            [Some(self), None]
        }
    }
}

/// The requests of a group that were sent at about the same time.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Slot {
    pub(super) served: u32,
    /// Those of the successes that took longer than a busy machine explains.
    pub(super) delayed: u32,
    pub(super) failed: u32,
    pub(super) cut_off: u32,
    /// Whether one of the failures is certainly the service's.
    pub(super) has_service_failure: bool,
    pub(super) first_sent: TrialTime,
    /// When the last success was sent.
    pub(super) last_served: TrialTime,
    /// When the last request was sent that failed or was cut off.
    pub(super) last_failed: TrialTime,
    /// When the last declined write was sent.
    pub(super) last_declined: TrialTime,
    /// The shortest time from sending to a success.
    pub(super) shortest_latency: Duration,
    /// When the first successful response arrived.
    pub(super) first_arrival: TrialTime,
    /// When the last one did.
    pub(super) last_arrival: TrialTime,
    /// When the last client stopped waiting.
    pub(super) end: TrialTime,
}

impl Slot {
    pub(super) fn last_sent(&self) -> TrialTime {
        self.last_served.max(self.last_failed).max(self.last_declined)
    }

    fn add(&mut self, Request { sent, end, fate }: Request) {
        self.first_sent = self.first_sent.min(sent);
        self.end = self.end.max(end);
        self.has_service_failure |= fate == Fate::Failed;

        match fate {
            Fate::Served => {
                self.served += 1;
                self.delayed += u32::from(end.since(sent) > MAX_NOISE_DURATION);
                self.last_served = self.last_served.max(sent);
                self.shortest_latency = self.shortest_latency.min(end.since(sent));
                self.first_arrival = self.first_arrival.min(end);
                self.last_arrival = self.last_arrival.max(end);
            }
            Fate::Failed | Fate::Rejected => {
                self.failed += 1;
                self.last_failed = self.last_failed.max(sent);
            }
            Fate::CutOff => {
                self.cut_off += 1;
                self.last_failed = self.last_failed.max(sent);
            }
            Fate::Declined => self.last_declined = self.last_declined.max(sent),
        }
    }
}

/// All that the rule for recovery needs of a history.
#[derive(Debug)]
pub struct Timeline {
    pub(super) contract: Contract,
    pub(super) promises: Promises,
    /// By load and group, in the order of time.
    pub(super) loads: BTreeMap<u16, BTreeMap<RequestGroup, Vec<Slot>>>,
    /// The loads and steps that have had a write acknowledged on which a checker relies.
    acknowledged_writers: BTreeSet<(u16, Option<u16>)>,
    /// By load and start of a slot: the denials that a fault or a lifetime excuses. They are in no group.
    pub(super) excused_denials: BTreeMap<u16, BTreeMap<TrialTime, u32>>,
    pub(super) reads: Reads,
    slot_length: u64,
}

impl Timeline {
    /// A timeline without requests.
    pub fn new(contract: Contract, promises: Promises) -> Self {
        let planned_end = promises.measure.to.finite().unwrap_or(TrialTime::START);
        Self {
            slot_length: SHORTEST_SLOT.max(planned_end.nanos_since(TrialTime::START) / MAX_SLOTS),
            contract,
            promises,
            loads: BTreeMap::new(),
            excused_denials: BTreeMap::new(),
            reads: Reads::default(),
            acknowledged_writers: BTreeSet::new(),
        }
    }

    /// Adds a line of the history, if it says something about the service.
    pub fn add(&mut self, line: Line<'_>) {
        match line.overtime_as_request() {
            Line::Request(record) => {
                self.reads.add_request(record);
                if let Some(sent) = record.done.timing.sent.filter(|_| record.done.session_expired) {
                    let start = self.slot_start(sent);
                    let denials = self.excused_denials.entry(record.op.load).or_default();
                    *denials.entry(start).or_default() += 1;
                }
                let Some(request) = self.classify(record) else {
                    return;
                };
                let op = &record.op;
                let parts = request.split_stream(record);
                // A node has a group of its own only if its clients stay with it.
                let node = if self.promises.is_pinned { op.node } else { None };
                let groups = [
                    Some(RequestGroup::Whole),
                    op.step.map(RequestGroup::Step),
                    node.map(RequestGroup::Node),
                ];
                for group in groups.into_iter().flatten() {
                    for part in parts.into_iter().flatten() {
                        self.slot(op.load, group, part.sent).add(part);
                    }
                }
            }
            Line::Plugin(line) if let Some(row) = line.row() => self.add_row(row),
            Line::ReadBack(read) => self.reads.add(read, &self.contract),
            Line::Plugin(_) | Line::Extra(_) => {}
        }
    }

    /// Adds one of the reads with which a model ends.
    pub fn add_final_read(&mut self, record: &RequestRecord) {
        self.reads.add_request(record);
    }

    /// Adds a request of a plug-in.
    pub fn add_row(&mut self, row: Row) {
        if let Some(request) = plugin_request(row) {
            self.slot(self.contract.plugin_load(), RequestGroup::Whole, request.sent)
                .add(request);
        }
    }

    /// What a request shows about the availability of the service; none if it shows nothing.
    /// Also notes its step in `acknowledged_writers` if it is an acknowledged write.
    fn classify(&mut self, record: &RequestRecord) -> Option<Request> {
        let RequestRecord { op, done } = record;
        let is_unsent = done.timing.sent.is_none() && done.cause == Some(Cause::Stopped);
        if done.elsewhere || done.session_expired || is_unsent || done.cause == Some(Cause::Undecided) {
            return None;
        }

        let is_used_by_checker = done.needs_read_back
            || op.input.is_some()
            || matches!(op.register, Some(RegisterOp::Write { .. }));
        if is_used_by_checker && done.is_acknowledged() {
            self.acknowledged_writers.insert((op.load, op.step));
        }
        let lacks_acknowledgement =
            done.unconfirmed && self.acknowledged_writers.contains(&(op.load, op.step));
        // An unconfirmed success has either an error status or a redirect.
        let is_redirect = done.status.is_some_and(|status| !status.is_error());

        let fate = if done.observed.is_some() || done.too_slow || done.is_deterministic || record.is_abort() {
            // These may count as failed requests, but the service did process them.
            Fate::Served
        } else if lacks_acknowledgement && is_redirect {
            Fate::Rejected
        } else if lacks_acknowledgement && done.output.is_none() {
            // With an output, the error status would be a regular result, as for a compare-and-set that did not apply.
            Fate::Declined
        } else if done.outcome == Outcome::Ok {
            Fate::Served
        } else if done.cause == Some(Cause::Stopped) {
            Fate::CutOff
        } else if matches!(done.outage_cause(), None | Some(Cause::Refused)) {
            Fate::Rejected
        } else {
            Fate::Failed
        };
        Some(Request {
            sent: done.timing.sent.unwrap_or(op.intended),
            end: done.timing.done.or(done.timing.gave_up)?,
            fate,
        })
    }

    /// When the slot that contains `sent` begins.
    const fn slot_start(&self, sent: TrialTime) -> TrialTime {
        TrialTime(sent.0 - sent.0 % self.slot_length)
    }

    /// The slot for a request that was sent at `sent`. It is created if it does not exist.
    fn slot(&mut self, load: u16, group: RequestGroup, sent: TrialTime) -> &mut Slot {
        let start = self.slot_start(sent);
        let slots = self.loads.entry(load).or_default().entry(group).or_default();
        let index = slots.partition_point(|slot| slot.first_sent < start);

        if slots
            .get(index)
            .is_none_or(|slot| slot.first_sent.nanos_since(start) >= self.slot_length)
        {
            let empty = Slot {
                first_sent: sent,
                shortest_latency: Duration::MAX,
                first_arrival: TrialTime::NEVER,
                ..Slot::default()
            };
            slots.insert(index, empty);
        }
        &mut slots[index]
    }
}

/// A request that was accepted and never answered is left to the plug-in's checker, which knows whether it is lost.
fn plugin_request(row: Row) -> Option<Request> {
    let fate = match row.end {
        End::Answered | End::TooSlow => Fate::Served,
        End::Failed => Fate::Failed,
        End::Unanswered if !row.accepted => Fate::Failed,
        End::Refused => Fate::Rejected,
        End::Unanswered | End::Dropped | End::Undecided | End::Stopped => return None,
    };
    Some(Request {
        sent: row.window_time + Duration::from_nanos(row.lag()?),
        end: row.window_time + Duration::from_nanos(row.waited().unwrap_or(0)),
        fate,
    })
}
