//! Notices followers that stopped voting. The leader answers after 2f+1 votes, so nobody else can tell whether all members vote.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tally_model::Instant;

/// Tracks the outstanding votes of each follower, in one epoch.
#[derive(Debug)]
pub(super) struct VoteMonitor {
    timeout: Duration,
    /// By member: since when it has owed a vote.
    pending_since: BTreeMap<u8, Instant>,
    silent: BTreeSet<u8>,
    /// When to report the silent ones again.
    next_report: Option<Instant>,
    /// All members have voted on one batch since a member was last silent.
    all_voted: bool,
    /// How many reports were sent.
    pub(super) number: u64,
}

impl VoteMonitor {
    pub(super) const fn new(timeout: Duration) -> Self {
        Self {
            timeout,
            pending_since: BTreeMap::new(),
            silent: BTreeSet::new(),
            next_report: None,
            all_voted: false,
            number: 0,
        }
    }

    /// `member` was asked to vote.
    pub(super) fn on_request(&mut self, now: Instant, member: u8) {
        self.pending_since.entry(member).or_insert(now);
    }

    /// `member` voted; `behind` if its votes on later batches are still outstanding.
    pub(super) fn on_vote(&mut self, now: Instant, member: u8, behind: bool) {
        self.silent.remove(&member);
        if behind {
            self.pending_since.insert(member, now);
        } else {
            self.pending_since.remove(&member);
        }
    }

    /// All members voted on one batch. True if that was not so before.
    pub(super) fn on_unanimous(&mut self) -> bool {
        let changed = !self.all_voted && self.silent.is_empty();
        self.all_voted |= changed;
        changed
    }

    /// Finds followers that fell silent. True if they have to be reported, for the first time or again.
    pub(super) fn check(&mut self, now: Instant) -> bool {
        let late: Vec<u8> = self
            .pending_since
            .iter()
            .filter(|(member, since)| now.since(**since) >= self.timeout && !self.silent.contains(member))
            .map(|(member, _)| *member)
            .collect();
        let changed = !late.is_empty();
        self.silent.extend(late);
        if self.silent.is_empty() {
            self.next_report = None;
            return false;
        }
        self.all_voted = false;
        let is_repeat_due = self.next_report.is_some_and(|at| at <= now);
        if changed || is_repeat_due {
            self.next_report = Some(now + self.timeout);
        }
        changed || is_repeat_due
    }

    pub(super) fn silent(&self) -> Vec<u8> {
        self.silent.iter().copied().collect()
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.pending_since
            .iter()
            .filter(|(member, _)| !self.silent.contains(member))
            .map(|(_, since)| *since + self.timeout)
            .chain(self.next_report)
            .min()
    }
}
