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
    /// The members that have owed a vote for the whole timeout.
    silent: BTreeSet<u8>,
    /// When to report the silent ones again.
    next_report: Option<Instant>,
    /// All members have voted on one batch since a member was last silent.
    all_voted: bool,
    /// How many reports were sent.
    pub(super) reports_sent: u64,
}

impl VoteMonitor {
    pub(super) const fn new(timeout: Duration) -> Self {
        Self {
            timeout,
            pending_since: BTreeMap::new(),
            silent: BTreeSet::new(),
            next_report: None,
            all_voted: false,
            reports_sent: 0,
        }
    }

    /// `member` was asked to vote.
    pub(super) fn on_request(&mut self, now: Instant, member: u8) {
        self.pending_since.entry(member).or_insert(now);
    }

    /// Records a vote of `member`. If it still owes votes on later batches, its timeout starts again.
    pub(super) fn on_vote(&mut self, now: Instant, member: u8, owes_later_votes: bool) {
        self.silent.remove(&member);
        if owes_later_votes {
            self.pending_since.insert(member, now);
        } else {
            self.pending_since.remove(&member);
        }
    }

    /// Records that all members voted on one batch. True if that is news, which the worker should be told.
    pub(super) fn on_unanimous(&mut self) -> bool {
        let changed = !self.all_voted && self.silent.is_empty();
        self.all_voted |= changed;
        changed
    }

    /// Finds followers that fell silent. True if they have to be reported, for the first time or again.
    pub(super) fn detect_silence(&mut self, now: Instant) -> bool {
        let newly_silent: Vec<u8> = self
            .pending_since
            .iter()
            .filter(|(member, since)| now.since(**since) >= self.timeout && !self.silent.contains(member))
            .map(|(member, _)| *member)
            .collect();
        let has_newly_silent = !newly_silent.is_empty();
        self.silent.extend(newly_silent);
        if self.silent.is_empty() {
            self.next_report = None;
            return false;
        }
        self.all_voted = false;
        let is_repeat_due = self.next_report.is_some_and(|at| at <= now);
        let should_report = has_newly_silent || is_repeat_due;
        if should_report {
            self.next_report = Some(now + self.timeout);
        }
        should_report
    }

    pub(super) fn silent_members(&self) -> Vec<u8> {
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
