//! Notices replicas that stopped replying. The set goes on answering while up to f are silent, so only the client, to which all of
//! them reply, can tell.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tally_model::Instant;

/// Quorum timeouts until the same replica is reported again, in case the first report was lost.
const REPORT_AGAIN_TIMEOUTS: u32 = 10;

/// Tracks replicas that have not replied to a request that others answered.
#[derive(Debug)]
pub(super) struct ReplyMonitor {
    timeout: Duration,
    missing: BTreeMap<u8, MissingReplies>,
    has_replied: BTreeSet<u8>,
    /// The number of replicas. It is `u8::MAX` until the first answer, so that the set cannot count as complete before.
    set_size: u8,
    /// Whether all members reply, as it was reported last.
    all_reply: Option<bool>,
}

#[derive(Debug)]
struct MissingReplies {
    /// When to report the replica, or to report it again.
    report_at: Instant,
    reported: bool,
}

impl ReplyMonitor {
    pub(super) const fn new(timeout: Duration) -> Self {
        Self {
            timeout,
            missing: BTreeMap::new(),
            has_replied: BTreeSet::new(),
            set_size: u8::MAX,
            all_reply: None,
        }
    }

    /// A request was answered by `replied`; the others' replies are outstanding from now on.
    pub(super) fn on_request_answered(&mut self, now: Instant, set_size: u8, replied: &[u8]) {
        self.set_size = set_size;
        let report_at = now + self.timeout;
        for member in 0..set_size {
            if replied.contains(&member) {
                self.record_reply(member);
            } else {
                self.missing.entry(member).or_insert(MissingReplies {
                    report_at,
                    reported: false,
                });
            }
        }
    }

    /// Records a reply. Returns whether all members have replied and no reply is outstanding.
    pub(super) fn record_reply(&mut self, member: u8) -> bool {
        self.missing.remove(&member);
        self.has_replied.insert(member);
        self.missing.is_empty() && self.has_replied.len() >= usize::from(self.set_size)
    }

    /// Returns the silent members that are due to be reported, and schedules their next report.
    pub(super) fn take_due_reports(&mut self, now: Instant) -> Vec<u8> {
        let repeat_after = self.timeout * REPORT_AGAIN_TIMEOUTS;
        self.missing
            .iter_mut()
            .filter(|(_, entry)| entry.report_at <= now)
            .map(|(member, entry)| {
                entry.report_at = now + repeat_after;
                entry.reported = true;
                *member
            })
            .collect()
    }

    /// How many were reported and are still silent.
    pub(super) fn silent_count(&self) -> u8 {
        self.missing.values().filter(|entry| entry.reported).count() as u8
    }

    /// Records whether all members reply; returns whether that changed.
    pub(super) fn set_all_reply(&mut self, all_reply: bool) -> bool {
        let changed = self.all_reply != Some(all_reply);
        self.all_reply = Some(all_reply);
        changed
    }

    /// When the next silent replica is due to be reported.
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.missing.values().map(|entry| entry.report_at).min()
    }
}
