//! The admin's health-check state for one worker or replica: when to probe it next, and which probes it has missed.
//!
//! A probe is *overdue* after a quarter of its timeout, which may be enough to divert tasks from the member. It is
//! *missed* if it is refused or times out. After enough misses the admin *raises* a fault, so that the member is
//! replaced.

use std::time::Duration;

use tally_model::{Instant, Member, NodeId};

use super::ProbeConfig;

/// A fault is reported again if the member was not replaced after this time.
pub(crate) const RERAISE_INTERVAL: Duration = Duration::from_secs(10);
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
    due: Instant,
    /// When the newest probe was sent.
    last_probe: Option<Instant>,
    in_flight: bool,
    /// Probes missed in a row.
    misses: u32,
    /// The total weight of those misses; a refused probe weighs more than a timeout.
    evidence: u32,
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
            due: now + stagger(member.node, interval),
            last_probe: None,
            in_flight: false,
            misses: 0,
            evidence: 0,
            raised_at: None,
            pace: Pace::Prompt,
            overdue_at: None,
            is_disconnected: false,
        }
    }

    pub(super) const fn due(&self) -> Instant {
        self.due
    }

    /// When it next needs attention.
    pub(super) fn deadline(&self) -> Instant {
        self.overdue_at.map_or(self.due, |at| at.min(self.due))
    }

    /// Marks the probe in flight as overdue once its time has come. Returns true only if the member was prompt until
    /// then, because a member that is always slow is not hanging.
    pub(super) fn check_overdue(&mut self, now: Instant) -> bool {
        self.overdue_at.take_if(|at| *at <= now).is_some()
            && std::mem::replace(&mut self.pace, Pace::Overdue) == Pace::Prompt
    }

    pub(super) fn is_overdue(&self) -> bool {
        self.pace == Pace::Overdue
    }

    pub(super) fn is_healthy(&self) -> bool {
        self.pace == Pace::Prompt && !self.is_silent()
    }

    /// Brings the next probe forward to within `interval`.
    pub(super) fn probe_within(&mut self, now: Instant, node: NodeId, interval: Duration) {
        if !self.in_flight {
            self.due = self.due.min(now + stagger(node, interval));
        }
    }

    /// A member whose stream broke and that misses a probe has most likely exited, so the remaining probes follow at once.
    pub(super) fn confirm_exit(&mut self, now: Instant) {
        if self.is_disconnected {
            self.probe_soon(now);
        }
    }

    pub(super) fn on_disconnect(&mut self, now: Instant) {
        self.is_disconnected = true;
        self.probe_soon(now);
    }

    pub(super) const fn is_being_probed(&self) -> bool {
        self.in_flight
    }

    /// Notes that a probe is sent now.
    pub(super) fn probe(&mut self, now: Instant, config: &ProbeConfig) {
        self.in_flight = true;
        self.last_probe = Some(now);
        self.overdue_at = Some(now + config.timeout / OVERDUE_DIVISOR);
        // The driver answers when the timeout is over. If nothing came after twice the timeout, the answer is lost.
        self.due = now + (config.timeout * 2).max(config.interval);
    }

    /// Probes at once, unless the last probe was sent just now.
    fn probe_soon(&mut self, now: Instant) {
        if !self.in_flight {
            let soonest = self.last_probe.map_or(now, |at| now.max(at + MIN_PROBE_INTERVAL));
            self.due = self.due.min(soonest);
        }
    }

    /// Ends the probe in flight and schedules the next. That time is never in the past, or the admin would conclude
    /// that it is running late itself.
    fn schedule_next_probe(&mut self, now: Instant, interval: Duration) {
        self.in_flight = false;
        self.overdue_at = None;
        if let Some(at) = self.last_probe {
            self.due = now.max(at + interval);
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
        self.misses = 0;
        self.evidence = 0;
        self.raised_at.take().is_some()
    }

    /// Records a miss of the given weight; returns the number of misses in a row and their total weight.
    pub(super) fn record_miss(&mut self, now: Instant, interval: Duration, evidence: u32) -> (u32, u32) {
        self.schedule_next_probe(now, interval);
        self.misses = self.misses.saturating_add(1);
        self.evidence = self.evidence.saturating_add(evidence);
        (self.misses, self.evidence)
    }

    /// Whether it did not answer its last probe.
    pub(super) const fn is_silent(&self) -> bool {
        self.misses > 0
    }

    pub(super) const fn is_raised(&self) -> bool {
        self.raised_at.is_some()
    }

    /// Whether to report a fault: once per member, and again if it was not replaced.
    pub(super) fn may_raise(&self, now: Instant) -> bool {
        self.raised_at.is_none_or(|at| now.since(at) >= RERAISE_INTERVAL)
    }

    pub(super) const fn raise(&mut self, now: Instant) {
        self.raised_at = Some(now);
    }

    pub(super) const fn clear_raised(&mut self) {
        self.raised_at = None;
    }
}

/// A share of `interval` that depends on the member.
fn stagger(node: NodeId, interval: Duration) -> Duration {
    let digest = blake3::hash(node.to_string().as_bytes());
    interval * (u32::from(digest.as_bytes()[0]) + 1) / 256
}
