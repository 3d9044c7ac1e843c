//! Removes answers, and the records of their requests, when their retention is over.
//!
//! Before a removal the record is read, and only the version that was read is deleted: once the retention is over a key may
//! be used again, and its record may belong to a new request.
//!
//! Removals are scheduled in memory, so that they happen on time and nothing has to be searched. Answers of earlier
//! processes, and those beyond the schedule's capacity, are found by a sweep, at most one retention later, or when they
//! are read. If a process died between record and message, the record stays.
//!
//! Of several gateways, each schedules the answers that it stored, and sweeps for those of the others, which may have died.
//!
//! A removal has four steps: read the answer, read the request's record, delete the record, delete the answer. It may
//! have to wait for a sample of the stored answers' timestamps, one page of them, which shows whether the clock was set
//! back (see [`Ledger::retention_start`]).

use std::collections::VecDeque;

use serde::Deserialize;
use tally_model::{Instant, Precondition, RequestId, Versioned};

use super::admission::Admission;
use super::interface::GatewayCommand;
use super::ledger::{Expired, Ledger, PendingCall};
use super::naming::{ANSWER_PREFIX, answer_key, belongs_to, request_key};
use super::sweep::{PAGE, Page, Sweep};
use crate::port::{PortCommand, PortError};

/// The most scheduled removals (24 MB); older ones beyond it are left to the sweep.
const MAX_SCHEDULED: usize = 1_000_000;

/// The answers to remove, and when.
#[derive(Debug, Default)]
pub(crate) struct Retention {
    /// When each answer expires, and the bytes of its request id; the earliest first.
    scheduled_removals: VecDeque<(Instant, [u8; 16])>,
    sweep: Sweep,
    /// Removals that wait for [`Ledger::timestamp_sample`].
    awaiting_sample: Vec<RequestId>,
}

/// The part of a stored answer that decides whether it is removed.
#[derive(Debug, Deserialize)]
struct RetentionFields {
    id: RequestId,
    accepted: Instant,
    /// When the scheduler completed the answer.
    folded: Instant,
}

impl Retention {
    /// Called once at the start.
    pub(crate) fn start(&mut self, now: Instant, ledger: &Ledger) {
        self.sweep.start(now, ledger);
    }

    pub(crate) fn schedule_removal(&mut self, now: Instant, id: RequestId, ledger: &Ledger) {
        if self.scheduled_removals.len() >= MAX_SCHEDULED
            && let Some((at, _)) = self.scheduled_removals.pop_front()
        {
            self.sweep.add_untracked(at);
        }
        // As bytes, because the alignment of a u128 would cost a third more.
        let at = now + ledger.timing.retention;
        self.scheduled_removals.push_back((at, id.0.to_ne_bytes()));
    }

    /// Notes that the store may have a new answer whose removal is not scheduled here.
    pub(crate) fn add_untracked(&mut self, now: Instant, ledger: &Ledger) {
        self.sweep.add_untracked(now + ledger.timing.retention);
    }

    /// The store is short of room, so expired answers should not wait for the next regular sweep.
    pub(crate) fn hurry(&mut self, now: Instant, ledger: &Ledger) {
        self.sweep.hurry(now, ledger);
    }

    /// Starts removals that are due, a bounded number at a time.
    pub(crate) fn wake(
        &mut self,
        now: Instant,
        admission: &Admission,
        ledger: &mut Ledger,
        out: &mut Vec<GatewayCommand>,
    ) {
        while ledger.can_start_removal() {
            match self.scheduled_removals.front() {
                Some((at, id)) if *at <= now => {
                    let id = RequestId(u128::from_ne_bytes(*id));
                    self.scheduled_removals.pop_front();
                    if admission.contains(id) {
                        // It was submitted again just now: the client gets the answer, which therefore stays a little
                        // longer.
                        self.schedule_removal(now, id, ledger);
                    } else {
                        start_removal(id, admission, ledger, out);
                    }
                }
                Some(_) | None => break,
            }
        }

        self.sweep.wake(now, ledger, out);
    }

    /// The store listed a page of answers.
    pub(crate) fn on_sweep_page(
        &mut self,
        now: Instant,
        result: Result<Page, PortError>,
        admission: &Admission,
        ledger: &mut Ledger,
        out: &mut Vec<GatewayCommand>,
    ) {
        let Ok(page) = result else {
            ledger.gauge.port_errors += 1;
            return self.sweep.on_page_failed(now);
        };

        if ledger.timestamp_sample.is_none() {
            ledger.timestamp_sample = Some(timestamps(&page));
        }
        for (_, stored) in self.sweep.on_page(now, page, ledger) {
            let Some(expired) = parse_expired(now, &stored, ledger) else {
                continue;
            };
            if admission.contains(expired.id) {
                self.schedule_removal(now, expired.id, ledger);
            } else if ledger.removals_in_flight.insert(expired.id) {
                uncache_and_read_record(expired, ledger, out);
            }
        }
    }

    /// Suspends a removal until the sample has been read. All suspended removals share one listing.
    fn await_sample(&mut self, id: RequestId, ledger: &mut Ledger, out: &mut Vec<GatewayCommand>) {
        if self.awaiting_sample.is_empty() {
            out.push(GatewayCommand::Port(PortCommand::List {
                token: ledger.register_call(PendingCall::ListForSample),
                prefix: ANSWER_PREFIX.to_owned(),
                limit: PAGE,
            }));
        }
        self.awaiting_sample.push(id);
    }

    /// Keeps the sample, and restarts the removals that waited for it.
    pub(crate) fn on_sample(
        &mut self,
        now: Instant,
        result: Result<Page, PortError>,
        admission: &Admission,
        ledger: &mut Ledger,
        out: &mut Vec<GatewayCommand>,
    ) {
        let waiting = std::mem::take(&mut self.awaiting_sample);
        let Ok(page) = result else {
            for id in waiting {
                self.on_removal_failed(now, id, admission, ledger, out);
            }
            return;
        };
        if ledger.timestamp_sample.is_none() {
            ledger.timestamp_sample = Some(timestamps(&page));
        }
        for id in waiting {
            ledger.read_key(answer_key(id), PendingCall::ReadBeforeExpiry(id), out);
        }
    }

    /// The store returned an answer, or the record of its request.
    pub(crate) fn on_get(
        &mut self,
        now: Instant,
        purpose: PendingCall,
        result: Result<Option<Versioned>, PortError>,
        admission: &Admission,
        ledger: &mut Ledger,
        out: &mut Vec<GatewayCommand>,
    ) {
        match (purpose, result) {
            (PendingCall::ReadBeforeExpiry(id), Ok(found)) => {
                let expired = found.and_then(|stored| parse_expired(now, &stored, ledger));
                match expired {
                    Some(expired) if ledger.needs_sample(expired.completed_at) => {
                        self.await_sample(id, ledger, out);
                    }
                    Some(expired) => uncache_and_read_record(expired, ledger, out),
                    None => self.end_removal(now, id, admission, ledger, out),
                }
            }
            (PendingCall::ReadExpiredRecord(expired), Ok(found)) => {
                // The record goes first: an answer without a record is merely unknown, but a record without an answer would
                // look pending forever.
                match found.filter(|stored| belongs_to(stored, expired.accepted)) {
                    Some(record) => out.push(delete_version_command(
                        ledger.register_call(PendingCall::DeleteRecord(expired)),
                        request_key(expired.id),
                        record.version,
                    )),
                    None => delete_answer(expired, ledger, out),
                }
            }
            (
                PendingCall::ReadBeforeExpiry(id) | PendingCall::ReadExpiredRecord(Expired { id, .. }),
                Err(_),
            ) => {
                self.on_removal_failed(now, id, admission, ledger, out);
            }
            (_, _) => {}
        }
    }

    /// Handles the result of a delete.
    pub(crate) fn on_deleted(
        &mut self,
        now: Instant,
        purpose: PendingCall,
        result: Result<bool, PortError>,
        admission: &Admission,
        ledger: &mut Ledger,
        out: &mut Vec<GatewayCommand>,
    ) {
        match (purpose, result) {
            (PendingCall::DeleteRecord(expired), Ok(_)) => delete_answer(expired, ledger, out),
            (PendingCall::DeleteRecord(Expired { id, .. }) | PendingCall::DeleteAnswer(id), Err(_)) => {
                self.on_removal_failed(now, id, admission, ledger, out);
            }
            (PendingCall::DeleteAnswer(id), Ok(deleted)) => {
                ledger.gauge.expired += u64::from(deleted);
                self.end_removal(now, id, admission, ledger, out);
            }
            (_, _) => {}
        }
    }

    /// Handles a failed removal: it is retried one retention period later, or by a sweep if room gets short.
    fn on_removal_failed(
        &mut self,
        now: Instant,
        id: RequestId,
        admission: &Admission,
        ledger: &mut Ledger,
        out: &mut Vec<GatewayCommand>,
    ) {
        ledger.gauge.port_errors += 1;
        self.schedule_removal(now, id, ledger);
        if ledger.gauge.space.is_some() {
            self.add_untracked(now, ledger);
        }
        self.end_removal(now, id, admission, ledger, out);
    }

    /// Ends the removal of one answer, which makes room for the next.
    fn end_removal(
        &mut self,
        now: Instant,
        id: RequestId,
        admission: &Admission,
        ledger: &mut Ledger,
        out: &mut Vec<GatewayCommand>,
    ) {
        ledger.removals_in_flight.remove(&id);
        self.wake(now, admission, ledger, out);
    }

    /// When the next answer expires.
    pub(crate) fn deadline(&self, ledger: &Ledger) -> Option<Instant> {
        // While no removal can start, waking would achieve nothing. The end of a removal wakes it instead.
        if !ledger.can_start_removal() {
            return None;
        }
        let due = self.scheduled_removals.front().map(|(at, _)| *at);
        [due, self.sweep.deadline(ledger)].into_iter().flatten().min()
    }
}

/// Starts to remove an answer whose retention is over. Does nothing while its id is being accepted again or too many
/// removals are in flight; a later event tries again.
pub(crate) fn start_removal(
    id: RequestId,
    admission: &Admission,
    ledger: &mut Ledger,
    out: &mut Vec<GatewayCommand>,
) {
    if ledger.can_start_removal() && !admission.contains(id) && ledger.removals_in_flight.insert(id) {
        ledger.read_key(answer_key(id), PendingCall::ReadBeforeExpiry(id), out);
    }
}

fn uncache_and_read_record(expired: Expired, ledger: &mut Ledger, out: &mut Vec<GatewayCommand>) {
    ledger.recent_answers.remove(expired.id);
    ledger.read_key(
        request_key(expired.id),
        PendingCall::ReadExpiredRecord(expired),
        out,
    );
}

fn delete_answer(expired: Expired, ledger: &mut Ledger, out: &mut Vec<GatewayCommand>) {
    let token = ledger.register_call(PendingCall::DeleteAnswer(expired.id));
    out.push(delete_version_command(
        token,
        answer_key(expired.id),
        expired.version,
    ));
}

/// The answer, if its retention is over. Unreadable ones are left alone.
fn parse_expired(now: Instant, stored: &Versioned, ledger: &Ledger) -> Option<Expired> {
    let answer: RetentionFields = serde_json::from_str(&stored.value).ok()?;
    let since = ledger.retention_start(answer.folded, stored.version);
    ledger.is_expired(now, since).then_some(Expired {
        id: answer.id,
        accepted: answer.accepted,
        completed_at: answer.folded,
        version: stored.version,
    })
}

/// The version and timestamp of each readable answer on a page.
fn timestamps(page: &[(String, Versioned)]) -> Vec<(u64, Instant)> {
    page.iter()
        .filter_map(|(_, stored)| {
            let answer: RetentionFields = serde_json::from_str(&stored.value).ok()?;
            Some((stored.version, answer.folded))
        })
        .collect()
}

fn delete_version_command(token: u64, key: String, version: u64) -> GatewayCommand {
    GatewayCommand::Port(PortCommand::DeleteKey {
        token,
        key,
        when: Precondition::Version(version),
    })
}
