//! Sends the reads of one pass.
//!
//! A write is normally settled because it was found or is still missing at the deadline. Reading gives up when no
//! response has been conclusive for the timeout of the pass.

use std::cell::{Cell, RefCell};

use tally_clients::{Exchange, Failure};
use tally_history::Found;
use tally_trial::TrialError;

use super::pending::Pending;
use super::redirects::leads_elsewhere;
use super::subject::Subject;
use super::{Pass, Reader, Round, Writes};
use crate::scenario::read_back as scenario;
use crate::transport::Pace;

/// The most writes whose read-back is open at once. A debug build is too slow to reach many, so its batches are small.
const MAX_OPEN_WRITES: usize = if cfg!(debug_assertions) { 1 << 12 } else { 1 << 18 };
/// The most misses of a round that are kept until it shows whether their sessions had expired. The others are only read again.
pub(super) const MAX_DOUBTED_MISSES: usize = 256;
/// By how many the server errors have to outnumber the other inconclusive responses, to show that the reads no longer work.
const MIN_EXCESS_SERVER_ERRORS: i64 = 3;

/// After so many denials in a row, a round ends and its users log in again. A service may lock out a client that keeps sending an
/// expired login, and would then refuse the new one, or the load.
pub(super) const MAX_DENIALS_IN_A_ROW: u32 = 8;

/// How far a pass has come.
#[derive(Debug, Default)]
struct Progress {
    total: usize,
    settled: Cell<usize>,
    /// The time of the last conclusive response.
    last_conclusive_at: Cell<u64>,
    /// The server errors since then, less the other responses.
    excess_server_errors: Cell<i64>,
    /// All server errors since then.
    server_errors: Cell<u32>,
    /// The latest responses of this round that were denials which a new login may cure.
    denials_in_a_row: Cell<u32>,
    /// Whether new logins have reset `last_conclusive_at`. They do so only once, because each pause may cause more logins.
    is_timeout_extended: Cell<bool>,
    /// The writes that were found.
    kept: RefCell<Writes>,
}

impl Progress {
    fn is_turned_away(&self) -> bool {
        self.denials_in_a_row.get() >= MAX_DENIALS_IN_A_ROW
    }

    fn count_denial(&self, is_denial: bool) {
        // Responses that were under way when the round ended do not reopen it.
        if !self.is_turned_away() {
            self.denials_in_a_row
                .update(|count| if is_denial { count + 1 } else { 0 });
        }
    }
}

/// A read that Tally stopped, or never sent, says nothing about the service.
pub(super) fn was_tried(exchange: &Exchange) -> bool {
    exchange.sent.sent_ns.is_some() && exchange.sent.failure != Some(Failure::Stopped)
}

/// Whether a read was denied, and a new login may cure that.
fn is_curable_denial(subject: &Subject<'_>, exchange: &Exchange) -> bool {
    let (Some(spec), Some(response)) = (subject.scenario, &exchange.response) else {
        return false;
    };
    let status = subject.check.request.status(response);
    subject.load.has_login()
        && (status.is_unauthenticated() || status.is_forbidden())
        && scenario::may_new_login_help(spec, subject.item.user)
}

impl Reader<'_> {
    /// Returns the writes that were found, on every node if the check demands that.
    pub(super) fn run_on_nodes(&self, pass: &mut Pass<'_>, writes: &Writes) -> Result<Writes, TrialError> {
        if !pass.check.on_all_nodes {
            return self.read_in_batches(pass, writes);
        }
        let mut found_on_all_nodes = writes.clone();
        for node in self.remaining_nodes() {
            pass.pace.node = Some(node);
            found_on_all_nodes.keep_common(&self.read_in_batches(pass, writes)?);
        }
        Ok(found_on_all_nodes)
    }

    /// Reads `writes` in batches, the newest first. Returns those that were found.
    fn read_in_batches(&self, pass: &Pass<'_>, writes: &Writes) -> Result<Writes, TrialError> {
        let progress = Progress {
            total: writes.count(),
            last_conclusive_at: Cell::new(self.transport.now()),
            ..Progress::default()
        };
        let readable = writes.newest_first().filter(|write| self.can_be_read(*write));
        let mut waiting = readable.map(|write| Pending {
            write,
            node: (self.recorder.acked(write).lacking_node).filter(|_| pass.pace.node.is_none()),
            ..Pending::default()
        });

        while !self.cx.is_cancelled() {
            let batch: Vec<Pending> = waiting.by_ref().take(MAX_OPEN_WRITES).collect();
            if batch.is_empty() {
                break;
            }
            self.settle(pass, batch, &progress)?;
        }
        Ok(progress.kept.take())
    }

    /// Reads the `open` writes in rounds, until each is settled or the time is up.
    fn settle(&self, pass: &Pass<'_>, mut open: Vec<Pending>, progress: &Progress) -> Result<(), TrialError> {
        let stop = || self.report_and_check_cancelled(pass, progress) || progress.is_turned_away();
        self.in_rounds(
            &|| (pass.progress)(progress.settled.get(), progress.total),
            || {
                // Follow-ups are sent at once, in a round of their own.
                let is_follow_up_round = open.iter().any(|pending| pending.needs_follow_up);
                // A round has timed out if all its groups have. A round of follow-ups never times out.
                let mut has_timed_out = !is_follow_up_round;
                for group in
                    open.chunk_by_mut(|a, b| (a.node, a.needs_follow_up) == (b.node, b.needs_follow_up))
                {
                    if group[0].needs_follow_up == is_follow_up_round && !stop() {
                        has_timed_out &= self.read_group(pass, group, progress)?;
                    }
                }

                let was_turned_away = progress.is_turned_away();
                progress.denials_in_a_row.set(0);
                // While the load runs, nobody logs in for a read, and the older writes have older logins.
                if was_turned_away && pass.is_early {
                    return Ok(Round::Done);
                }

                let has_read_nothing = open.iter().all(|pending| !pending.was_read);
                open.retain(|pending| !pending.is_settled);
                // A round that was cut short goes on where it stopped.
                open.sort_by_key(|pending| (pending.node, pending.needs_follow_up, pending.was_read));
                for pending in &mut open {
                    pending.was_read = false;
                }

                // Reads that an expired session may have spoiled are repeated at once.
                if scenario::log_in_again(self.loads, self.transport, self.cx)? || was_turned_away {
                    if !progress.is_timeout_extended.get() {
                        progress.is_timeout_extended.set(true);
                        progress.last_conclusive_at.set(self.transport.now());
                        has_timed_out = false;
                    }
                    if !has_timed_out {
                        return Ok(Round::Again);
                    }
                }
                if !open.is_empty()
                    && let Some(doubt) = pass.deadline.backlog_doubt(&pass.check.name)
                {
                    self.note_doubt(Some(doubt));
                    return Ok(Round::Done);
                }
                let (now, deadline) = (self.transport.now(), pass.deadline.at());
                if open.is_empty() || ((has_timed_out || has_read_nothing) && now >= deadline) {
                    Ok(Round::Done)
                } else if has_read_nothing || open.iter().all(|pending| !pending.needs_follow_up) {
                    scenario::age_sessions(self.loads);
                    Ok(Round::Wait { deadline })
                } else {
                    Ok(Round::Again)
                }
            },
        )
    }

    /// Reports progress, and returns whether the trial is cancelled.
    fn report_and_check_cancelled(&self, pass: &Pass<'_>, progress: &Progress) -> bool {
        (pass.progress)(progress.settled.get(), progress.total);
        self.cx.is_cancelled()
    }

    /// Reads each of `group` once, from the node that they share. Returns whether responses have been inconclusive for too long.
    fn read_group(
        &self,
        pass: &Pass<'_>,
        group: &mut [Pending],
        progress: &Progress,
    ) -> Result<bool, TrialError> {
        // Requests are made from a copy, because `on_response` changes `group` meanwhile.
        let requested = group.to_vec();
        let pace = Pace {
            node: pass.pace.node.or(group[0].node),
            ..pass.pace
        };
        let loads = self.loads;
        let recorder = self.recorder;
        let check = pass.check;
        let request = &check.request;
        let write_request = |index: usize, bytes: &mut Vec<u8>| {
            requested[index].with_values(loads, recorder, check, |values| request.write(values, bytes));
        };

        let has_timed_out = Cell::new(false);
        // Returns whether the response is a miss that its session may explain.
        let mut examine = |exchange: &Exchange| {
            let Some(sent_at) = exchange.sent.sent_ns.filter(|_| was_tried(exchange)) else {
                return false;
            };

            let pending = &mut group[exchange.sent.n as usize];
            let subject = self.subject(check, pending.write);
            let at = exchange.sent.last_byte_ns;
            let give_up_at = progress.last_conclusive_at.get() + pass.timeout.as_nanos() as u64;
            // After the timeout an inconclusive read is recorded again, so that the history shows how long Tally tried.
            if sent_at >= give_up_at {
                pending.has_recorded_unknown = false;
            }
            // An error counts against the service only if the check is known to work after this request.
            let is_server_error = (exchange.response.as_ref())
                .is_some_and(|response| request.status(response).is_malfunction())
                && subject.is_check_known()
                && !leads_elsewhere(pass, &subject, exchange);
            let excess_server_errors =
                progress.excess_server_errors.get() + if is_server_error { 1 } else { -1 };
            progress.excess_server_errors.set(excess_server_errors);
            // An early pass has no timeout, so it cannot show that the errors last.
            pending.is_unreadable = !pass.is_early
                && is_server_error
                && excess_server_errors >= MIN_EXCESS_SERVER_ERRORS
                && sent_at >= give_up_at;
            pending.server_errors = progress.server_errors.get() + u32::from(is_server_error);
            progress.server_errors.set(pending.server_errors);

            let found = scenario::with_credentials_masked(loads, subject.write.position, || {
                self.judge_and_record(pass, &subject, pending, exchange)
            });
            if found != Found::Unknown {
                progress.last_conclusive_at.set(at);
                progress.excess_server_errors.set(0);
                progress.server_errors.set(0);
                progress.is_timeout_extended.set(false);
            }
            progress.count_denial(found == Found::Unknown && is_curable_denial(&subject, exchange));
            has_timed_out.set(!pass.is_early && found == Found::Unknown && sent_at >= give_up_at);

            pending.was_read = true;
            pending.is_settled = match found {
                _ if pending.needs_follow_up => false,
                Found::Kept => true,
                // An early pass leaves the write to the final one, unless it has already recorded a miss.
                Found::Unknown => pass.is_early && pending.miss_is_provisional.is_none(),
                // A missing write may still appear until the deadline.
                _ => sent_at >= pass.deadline.at() && !pass.deadline.may_be_queued(pending.last_miss),
            };
            if found.is_miss() {
                pending.last_miss = Some(sent_at);
            }
            progress
                .settled
                .set(progress.settled.get() + usize::from(pending.is_settled));
            if pending.is_settled && found == Found::Kept {
                let list = if pending.is_undecided {
                    &pass.undecided_writes
                } else {
                    &progress.kept
                };
                list.borrow_mut().insert(pending.write);
                if let Some(spec) = subject.scenario {
                    scenario::note_kept(spec);
                }
            }
            std::mem::take(&mut pending.is_miss_doubted) && !pass.is_early
        };
        let mut doubted = Vec::new();
        let mut on_response = |exchange: &Exchange| {
            if examine(exchange) && doubted.len() < MAX_DOUBTED_MISSES {
                doubted.push(exchange.clone());
            }
        };

        let stop = || {
            self.report_and_check_cancelled(pass, progress)
                || has_timed_out.get()
                || progress.is_turned_away()
        };
        self.transport
            .send(requested.len(), &write_request, pace, &mut on_response, &stop)?;
        pass.failed_reads.borrow_mut().review(self, pass);
        // A miss counts after all if the same session has found other items since.
        for exchange in &doubted {
            if self
                .subject(check, requested[exchange.sent.n as usize].write)
                .was_session_valid(exchange)
            {
                examine(exchange);
            }
        }
        Ok(has_timed_out.get())
    }

    /// Whether no step is changing the write's item just now.
    pub(super) fn can_be_read(&self, index: u32) -> bool {
        !scenario::is_changing(self.loads, self.recorder.acked(index).position)
    }
}
