//! The admin's health-check state for one worker or replica: when to probe it next, and which probes it has missed.
//!
//! An overdue probe may be enough to divert tasks from the member. After enough missed probes the admin raises a fault,
//! so that the member is replaced.

use std::time::Duration;

use tally_model::{Instant, Member, NodeId};

use super::ProbeConfig;

/// A fault is reported again if the member was not replaced after this time.
pub const RERAISE_INTERVAL: Duration = Duration::from_secs(10);
/// The shortest time between two probes, however many streams break.
const MIN_PROBE_INTERVAL: Duration = Duration::from_millis(10);
/// A probe is overdue after its timeout divided by this.
const OVERDUE_DIVISOR: u32 = 4;

/// How promptly a member responds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Pace {
    Prompt,
    /// It has not responded since a probe became overdue.
    Overdue,
    /// Its last response came late.
    Slow,
}

/// The probe schedule and the misses of one member.
#[derive(Debug)]
pub(super) struct ProbedMember {
    pub(super) incarnation: u32,
    pub(super) address: String,
    /// When to probe next; while a probe is in flight, when to stop waiting for it.
    due_at: Instant,
    /// When the newest probe was sent.
    last_probe_at: Option<Instant>,
    is_probe_in_flight: bool,
    /// Probes missed in a row.
    consecutive_misses: u32,
    /// The total weight of those misses; a refused probe weighs more than a timeout.
    total_miss_weight: u32,
    /// When a fault of this member was last reported.
    raised_at: Option<Instant>,
    pace: Pace,
    /// When the probe in flight becomes overdue; none once it has.
    overdue_at: Option<Instant>,
    /// A stream to it broke since its last response.
    is_disconnected: bool,
}

impl ProbedMember {
    /// The first probe comes at a time that depends on the member, so that probes do not come in bursts.
    pub(super) fn new(member: &Member, now: Instant, interval: Duration) -> Self {
        Self {
            incarnation: member.incarnation,
            address: member.address.clone(),
            due_at: now + stagger(member.node, interval),
            last_probe_at: None,
            is_probe_in_flight: false,
            consecutive_misses: 0,
            total_miss_weight: 0,
            raised_at: None,
            pace: Pace::Prompt,
            overdue_at: None,
            is_disconnected: false,
        }
    }

    pub(super) const fn due_at(&self) -> Instant {
        self.due_at
    }

    /// When it next needs attention.
    pub(super) fn deadline(&self) -> Instant {
        self.overdue_at.map_or(self.due_at, |at| at.min(self.due_at))
    }

    /// Marks the probe in flight as overdue once its time has come. Returns true only if the member was prompt until
    /// then, because a member that is always slow is not hanging.
    pub(super) fn mark_overdue_if_due(&mut self, now: Instant) -> bool {
        if self.overdue_at.take_if(|at| *at <= now).is_none() {
            return false;
        }
        let was_prompt = self.pace == Pace::Prompt;
        self.pace = Pace::Overdue;
        was_prompt
    }

    pub(super) fn is_overdue(&self) -> bool {
        self.pace == Pace::Overdue
    }

    pub(super) fn is_healthy(&self) -> bool {
        self.pace == Pace::Prompt && !self.missed_last_probe()
    }

    /// Brings the next probe forward to within `interval`.
    pub(super) fn probe_within(&mut self, now: Instant, node: NodeId, interval: Duration) {
        if !self.is_probe_in_flight {
            self.due_at = self.due_at.min(now + stagger(node, interval));
        }
    }

    /// A member whose stream broke and that misses a probe has most likely exited, so the remaining probes follow at once.
    pub(super) fn probe_soon_if_disconnected(&mut self, now: Instant) {
        if self.is_disconnected {
            self.probe_soon(now);
        }
    }

    pub(super) fn on_disconnect(&mut self, now: Instant) {
        self.is_disconnected = true;
        self.probe_soon(now);
    }

    pub(super) const fn is_being_probed(&self) -> bool {
        self.is_probe_in_flight
    }

    pub(super) fn record_probe_sent(&mut self, now: Instant, config: &ProbeConfig) {
        self.is_probe_in_flight = true;
        self.last_probe_at = Some(now);
        self.overdue_at = Some(now + config.timeout / OVERDUE_DIVISOR);
        // The driver answers when the timeout is over. If nothing came after twice the timeout, the answer is lost.
        self.due_at = now + (config.timeout * 2).max(config.interval);
    }

    /// Probes at once, unless the last probe was sent just now.
    fn probe_soon(&mut self, now: Instant) {
        if !self.is_probe_in_flight {
            let soonest = self
                .last_probe_at
                .map_or(now, |at| now.max(at + MIN_PROBE_INTERVAL));
            self.due_at = self.due_at.min(soonest);
        }
    }

    /// Ends the probe in flight and schedules the next. That time is never in the past, or the admin would conclude
    /// that it is running late itself.
    fn schedule_next_probe(&mut self, now: Instant, interval: Duration) {
        self.is_probe_in_flight = false;
        self.overdue_at = None;
        if let Some(at) = self.last_probe_at {
            self.due_at = now.max(at + interval);
        }
    }

    /// Records an answer; true if a fault had been reported.
    pub(super) fn record_success(&mut self, now: Instant, interval: Duration) -> bool {
        // `overdue_at` is still set only if the response came before the probe was overdue.
        self.pace = if self.overdue_at.is_some() {
            Pace::Prompt
        } else {
            Pace::Slow
        };
        self.is_disconnected = false;
        self.schedule_next_probe(now, interval);
        self.consecutive_misses = 0;
        self.total_miss_weight = 0;
        self.raised_at.take().is_some()
    }

    /// Records a miss of the given weight; returns the number of misses in a row and their total weight.
    pub(super) fn record_miss(&mut self, now: Instant, interval: Duration, weight: u32) -> (u32, u32) {
        self.schedule_next_probe(now, interval);
        self.consecutive_misses = self.consecutive_misses.saturating_add(1);
        self.total_miss_weight = self.total_miss_weight.saturating_add(weight);
        (self.consecutive_misses, self.total_miss_weight)
    }

    /// Whether it did not answer its last probe.
    pub(super) const fn missed_last_probe(&self) -> bool {
        self.consecutive_misses > 0
    }

    pub(super) const fn is_fault_raised(&self) -> bool {
        self.raised_at.is_some()
    }

    /// Whether to report a fault: once per member, and again if it was not replaced.
    pub(super) fn may_raise_fault(&self, now: Instant) -> bool {
        self.raised_at.is_none_or(|at| now.since(at) >= RERAISE_INTERVAL)
    }

    pub(super) const fn mark_fault_raised(&mut self, now: Instant) {
        self.raised_at = Some(now);
    }

    pub(super) const fn clear_raised(&mut self) {
        self.raised_at = None;
    }
}

/// Between 1/256 and all of `interval`, chosen by a hash of the member's name.
fn stagger(node: NodeId, interval: Duration) -> Duration {
    let digest = blake3::hash(node.to_string().as_bytes());
    interval * (u32::from(digest.as_bytes()[0]) + 1) / 256
}
