//! Scans the store for expired answers whose removal is not scheduled in memory: those of other gateway processes,
//! and those that did not fit into the schedule.
//!
//! The store lists keys by prefix, so answers are read in the order of their ids: a prefix with too many answers for one
//! page is divided into its sixteen longer ones, and only the current prefix is kept. There is a second sweep after the
//! start, and further ones only while answers come whose removal is not scheduled (see `retention.rs`).

use tally_model::{Instant, Versioned};

use super::interface::GatewayCommand;
use super::ledger::{Ledger, PendingCall, RETRY_AFTER};
use super::naming::ANSWER_PREFIX;
use crate::port::PortCommand;

/// Answers per page. If a page is full, its prefix is divided.
pub(super) const PAGE: usize = 64;
/// Pause between two pages, so that a sweep takes little of the gateway's time. It reads about 2,000 answers a second.
const PAUSE_BETWEEN_PAGES: std::time::Duration = std::time::Duration::from_millis(10);
/// How many sweeps may begin in one retention period while the store is short of room.
const HURRIED_SWEEPS: u32 = 8;

/// The position of the sweep, and when the next one is due.
#[derive(Debug, Default)]
pub(super) struct Sweep {
    /// When the next page, or the next sweep, is due.
    due: Option<Instant>,
    /// First digits of the ids of the next page; `None` between two sweeps.
    id_prefix: Option<String>,
    /// When this sweep began, or the last one.
    began_at: Instant,
    /// The latest time at which an answer without a scheduled removal may expire.
    untracked_until: Option<Instant>,
    is_reading_page: bool,
}

impl Sweep {
    /// Called once at the start. The retention of answers of earlier processes ends within one retention from now; a first
    /// sweep comes halfway, in case this process does not live that long.
    pub(super) fn start(&mut self, now: Instant, ledger: &Ledger) {
        self.untracked_until = Some(now + ledger.timing.retention);
        self.due = Some(now + ledger.timing.retention / 2);
    }

    /// Notes that an answer which expires at `until` has no scheduled removal, so a sweep must find it.
    pub(super) fn add_untracked(&mut self, until: Instant) {
        self.untracked_until = self.untracked_until.max(Some(until));
        if self.id_prefix.is_none() && self.due.is_none() {
            self.due = Some(until);
        }
    }

    /// Brings the next sweep forward, if one is planned.
    pub(super) fn hurry(&mut self, now: Instant, ledger: &Ledger) {
        if self.id_prefix.is_none() {
            let earliest = now.max(self.began_at + ledger.timing.retention / HURRIED_SWEEPS);
            self.due = self.due.map(|due| due.min(earliest));
        }
    }

    /// Reads the next page if it is due; only one at a time, and only while there is room for removals.
    pub(super) fn wake(&mut self, now: Instant, ledger: &mut Ledger, out: &mut Vec<GatewayCommand>) {
        if self.deadline(ledger).is_none_or(|due| due > now) {
            return;
        }
        if self.id_prefix.is_none() {
            self.began_at = now;
        }
        let digits = self.id_prefix.get_or_insert_default();
        self.is_reading_page = true;
        out.push(GatewayCommand::Port(PortCommand::List {
            token: ledger.register_call(PendingCall::ListForSweep),
            prefix: format!("{ANSWER_PREFIX}{digits}"),
            limit: PAGE,
        }));
    }

    /// Schedules a retry of a page that could not be read.
    pub(super) fn on_page_failed(&mut self, now: Instant) {
        self.is_reading_page = false;
        self.due = Some(now + RETRY_AFTER);
    }

    /// Handles a page; returns its answers if they are all that the prefix has.
    pub(super) fn on_page<T>(&mut self, now: Instant, page: Vec<T>, ledger: &Ledger) -> Vec<T> {
        self.is_reading_page = false;
        let digits = self.id_prefix.take().unwrap_or_default();
        let is_page_full = page.len() >= PAGE;
        self.id_prefix = if is_page_full {
            // The page may be cut off, so list the same ids again in smaller parts: `3` becomes `30` to `3f`.
            Some(digits + "0")
        } else {
            next_prefix(digits)
        };
        self.due = if self.id_prefix.is_some() {
            Some(now + PAUSE_BETWEEN_PAGES)
        } else {
            // This sweep is over. Another is needed only if an answer without a scheduled removal may have
            // expired after this one began.
            let last_expiry = self.untracked_until.filter(|until| *until > self.began_at);
            let latest_next_sweep = self.began_at + ledger.timing.retention;
            last_expiry.map(|expiry| expiry.min(latest_next_sweep).max(now))
        };
        if is_page_full { Vec::new() } else { page }
    }

    /// When [`Sweep::wake`] is next due.
    pub(super) fn deadline(&self, ledger: &Ledger) -> Option<Instant> {
        if self.is_reading_page || !ledger.can_start_removal() {
            return None;
        }
        self.due
    }
}

/// The next hexadecimal prefix that does not start with `digits`: `3a` gives `3b`, `3f` gives `4`, and `ff` gives none.
fn next_prefix(mut digits: String) -> Option<String> {
    while let Some(last) = digits.pop() {
        let next = char::from_digit(last.to_digit(16)? + 1, 16);
        if let Some(next) = next {
            digits.push(next);
            return Some(digits);
        }
    }
    None
}

/// The keys and unparsed values of one page.
pub(super) type Page = Vec<(String, Versioned)>;
