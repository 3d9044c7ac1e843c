//! Reads acknowledged writes back: the newest after each fault, and all of them after the load. A write that is missing is read
//! again until its check's `within` has passed. All IO, and the clock, are behind [`Transport`].
//!
//! A *pass* runs one check on a set of writes, in *rounds* that read each open write once. A write is *settled* when it
//! needs no further read. A *miss* is *provisional* while the write still has time to appear, or while the miss proves
//! nothing. An *early* pass follows a fault while the load still runs.
//!
//! Two tests show that a check can be trusted. The *rehearsal* tries it on real items before the load, and the negative
//! *control* tries it on an item that was never written.

mod blame;
mod control;
mod interrupted;
mod listing;
mod network;
mod overwrites;
mod rehearsal;
mod reuse;
mod rounds;
mod table;
mod unproven;
mod writes;

use std::cell::{Cell, RefCell};
use std::time::Duration;

use tally_clients::{Exchange, Failure};
use tally_core::Context;
use tally_history::{FaultRecord, Found, ReadBack, Transcript, is_retired};
use tally_request::Values;
use tally_trial::TrialError;

use crate::empty_reply::Empty;
use crate::outcome::{describe, found, outage};
use crate::recorder::{AckedWrite, Recorder};
use crate::requests::{BoundLoads, ReadBackCheck, RequestPosition};
use crate::scenario::read_back as scenario;
use crate::transport::{Pace, Transport};
use control::{EmptyReply, demands_absence};
pub(crate) use network::Network;
use overwrites::Overwrites;
pub(crate) use rounds::Round;
use writes::Writes;

/// The most writes of a load that are read back after one fault.
const MAX_WRITES_AFTER_FAULT: usize = 10_000;
/// The most writes whose read-back is open at once. A debug build is too slow to reach many, so its batches are small.
const MAX_OPEN_WRITES: usize = if cfg!(debug_assertions) { 1 << 12 } else { 1 << 18 };
/// How often in a row a write that was missed must be found, if Tally cannot choose the node: behind a load balancer, one hit may
/// come from another node than the miss.
const HITS_AFTER_MISS: u8 = 4;
/// By how many the server errors have to outnumber the other inconclusive responses, to show that the reads no longer work.
const MIN_EXCESS_SERVER_ERRORS: i64 = 3;

/// Reads back from a service that was hit by `faults`.
pub struct Reader<'a> {
    /// The loads with their checks.
    pub loads: &'a BoundLoads,
    /// Has the acknowledged writes, and gets the results.
    pub recorder: &'a Recorder,
    /// The faults that have ended.
    pub faults: &'a [FaultRecord],
    /// See [`Transport`].
    pub transport: &'a dyn Transport,
    /// Reading stops when this is cancelled.
    pub cx: &'a dyn Context,
}

impl std::fmt::Debug for Reader<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Reader").finish_non_exhaustive()
    }
}

/// One check's reads of some writes, in rounds.
struct Pass<'a> {
    /// The index of the load.
    load: u16,
    /// The index of the check among the load's read-backs.
    index: u16,
    check: &'a ReadBackCheck,
    pace: Pace,
    /// Until when a missing write is read again.
    deadline: u64,
    /// Whether this pass follows a fault while the load still runs. It then records only misses and their ends.
    early: bool,
    /// How long to go on while no response is conclusive.
    timeout: Duration,
    /// Called with the number of settled writes and the total.
    progress: &'a dyn Fn(usize, usize),
    empty_reply: EmptyReply,
    /// The writes that wait for `empty_reply` to be decided.
    undecided: RefCell<Writes>,
    overwrites: RefCell<Overwrites>,
    unproven: RefCell<unproven::Unproven>,
}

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
    /// Whether new logins have reset `last_conclusive_at`. They do so only once, because each pause may cause more logins.
    is_extended: Cell<bool>,
    /// The writes that were found.
    kept: RefCell<Writes>,
}

/// A write whose read-back is still open, and what the history has of it from this pass.
#[derive(Clone, Copy, Debug, Default)]
struct Pending {
    write: u32,
    /// Whether the last recorded miss is provisional; none if no miss is recorded.
    miss_is_provisional: Option<bool>,
    /// The node that has to be asked, because it lacked the write.
    node: Option<u16>,
    /// How often it has been found since the last miss.
    hits: u8,
    /// The last read has to be confirmed at once: by another hit, or under another name.
    needs_follow_up: bool,
    /// Its reply is empty and passes the check, which the negative control has to explain.
    is_undecided: bool,
    has_recorded_unknown: bool,
    /// See [`ReadBack::unreadable`].
    is_unreadable: bool,
    /// See [`ReadBack::server_errors`].
    server_errors: u32,
    /// How many reads of a renamed item have missed it; see [`Pending::with_values`].
    names_tried: u8,
    was_read: bool,
    is_settled: bool,
}

impl Pending {
    /// Calls `use_values` on the values of its next read. If its item has had several names and lacks the latest, the others are tried,
    /// and then the latest again: the write may have outlived a later rename.
    fn with_values<T>(
        self,
        loads: &BoundLoads,
        recorder: &Recorder,
        check: &ReadBackCheck,
        use_values: impl FnOnce(&Values<'_>) -> T,
    ) -> T {
        let (write, captured) = recorder.acked(self.write);
        if let Some(index) = self.names_tried.checked_sub(1)
            && let Some(session) = scenario::other_names(loads, write.position, check).get(usize::from(index))
        {
            return use_values(&session.values(&loads.load(write.position.load).rows));
        }
        loads.values_after(write.position, &captured, use_values)
    }
}

impl Reader<'_> {
    /// Reads the newest writes while the load goes on.
    ///
    /// # Errors
    /// If requests cannot be sent at all.
    pub fn read_recent(&self, pace: Pace) -> Result<(), TrialError> {
        self.read(Some(pace), Duration::ZERO, &|_, _| {})
    }

    /// Reads all writes, until each is settled or no response has been conclusive for `timeout`.
    ///
    /// # Errors
    /// If requests cannot be sent at all.
    pub fn read_all(&self, timeout: Duration, progress: &dyn Fn(usize, usize)) -> Result<(), TrialError> {
        let scenarios = self.loads.loads.iter().filter_map(|load| load.scenario.as_ref());
        for scenario in scenarios.clone() {
            scenario.items.find_reused_keys();
        }

        self.read(None, timeout, progress)?;
        self.store_table();
        for scenario in scenarios {
            scenario.items.verify()?;
        }
        Ok(self.recorder.verify()?)
    }

    /// Runs each check on the writes of its load that passed the check before. The newest writes go first: they are the likeliest
    /// to be lost or late. `early_pace` is set if the load still runs.
    fn read(
        &self,
        early_pace: Option<Pace>,
        timeout: Duration,
        progress: &dyn Fn(usize, usize),
    ) -> Result<(), TrialError> {
        for (number, load) in (0..).zip(&self.loads.loads) {
            if load.read_backs.is_empty() {
                continue;
            }

            let is_of_load = |write: &AckedWrite| write.position.load == number;
            let mut writes: Writes = match early_pace {
                Some(_) => self
                    .recorder
                    .newest(|write| is_of_load(write) && write.missed.is_none())
                    .take(MAX_WRITES_AFTER_FAULT)
                    .collect(),
                None => self.recorder.newest(is_of_load).collect(),
            };
            tracing::info!("reading back {} write(s) of `{}`", writes.count(), load.name);

            let began = self.transport.now();
            let routing_deadline = match early_pace {
                Some(_) => 0,
                None => self.routing_deadline(number, timeout).unwrap_or(0),
            };
            for (index, check) in (0..).zip(&load.read_backs) {
                self.note_shared_requests(number, check, &writes);
                let mut pass = Pass {
                    load: number,
                    index,
                    check,
                    pace: early_pace.unwrap_or(Pace::ALONE),
                    deadline: routing_deadline.max(self.transport.now() + check.within.as_nanos() as u64),
                    early: early_pace.is_some(),
                    timeout,
                    progress,
                    empty_reply: EmptyReply::Undecided,
                    undecided: RefCell::default(),
                    overwrites: RefCell::default(),
                    unproven: RefCell::default(),
                };
                writes = self.run_with_control(&mut pass, &writes)?;
            }

            if early_pace.is_some() {
                // These writes passed every check, so a later loss is not blamed on the faults so far.
                for write in writes.newest_first() {
                    self.recorder.update(write, |write| {
                        write.seen = began;
                        write.missed = None;
                        write.lacking_node = None;
                    });
                }
            }
        }
        Ok(())
    }

    /// When the last fault ended.
    fn last_fault_end(&self) -> Option<u64> {
        let effective = self.faults.iter().filter(|fault| fault.effective.is_some());
        effective.map(blame::end).max()
    }

    /// The time by which the service must route requests again, if it also answers the load itself with "not found".
    /// Until then, "not found" may only mean that the service is still starting.
    fn routing_deadline(&self, load: u16, timeout: Duration) -> Option<u64> {
        let end = self.last_fault_end()?;
        self.recorder
            .is_unrouted(load)
            .then(|| end + timeout.as_nanos() as u64)
    }

    /// Whether a read got "not found" from a service that may not be serving yet.
    fn is_before_routing(&self, pass: &Pass<'_>, exchange: &Exchange) -> bool {
        let response = exchange.response.as_ref();
        response.is_some_and(|response| pass.check.request.protocol.status(response).is_gone())
            && (self.routing_deadline(pass.load, pass.timeout))
                .is_some_and(|deadline| pass.early || exchange.sent.sent_ns < Some(deadline))
    }

    /// Returns the writes that were found. The control follows the reads, when the service is known to respond and users are logged in.
    fn run_with_control(&self, pass: &mut Pass<'_>, writes: &Writes) -> Result<Writes, TrialError> {
        let mut found = self.run_on_nodes(pass, writes)?;
        if pass.early || self.cx.is_cancelled() {
            return Ok(found);
        }
        found.add_all(&self.settle_unproven(pass, &found)?);

        let undecided = pass.undecided.take();
        let sample = found.newest_first().chain(undecided.newest_first()).next();
        if let Some(write) = sample
            && !self.cx.is_cancelled()
        {
            pass.empty_reply = self.control(pass, write)?;
            found.add_all(&self.run_on_nodes(pass, &undecided)?);
            found.add_all(&self.settle_unproven(pass, &found)?);
            self.check_reuse(pass, &found)?;
            if pass.check.is_atomic {
                self.read_interrupted(pass, write)?;
            }
        }
        Ok(found)
    }

    /// The nodes that no fault has killed for good.
    pub(crate) fn remaining_nodes(&self) -> impl Iterator<Item = u16> {
        (0..self.loads.nodes.len() as u16).filter(|node| !is_retired(self.faults, &self.loads.nodes, *node))
    }

    /// Returns the writes that were found, on every node if the check demands that.
    fn run_on_nodes(&self, pass: &mut Pass<'_>, writes: &Writes) -> Result<Writes, TrialError> {
        if !pass.check.on_all_nodes {
            return self.run(pass, writes);
        }
        let mut everywhere = writes.clone();
        for node in self.remaining_nodes() {
            pass.pace.node = Some(node);
            everywhere.keep_common(&self.run(pass, writes)?);
        }
        Ok(everywhere)
    }

    /// Returns the writes that were found.
    fn run(&self, pass: &Pass<'_>, writes: &Writes) -> Result<Writes, TrialError> {
        let progress = Progress {
            total: writes.count(),
            last_conclusive_at: Cell::new(self.transport.now()),
            ..Progress::default()
        };
        let readable = writes
            .newest_first()
            .filter(|write| self.can_be_read(pass, *write));
        let mut waiting = readable.map(|write| {
            let lacking_node = self.recorder.acked(write).0.lacking_node;
            Pending {
                write,
                node: if pass.pace.node.is_none() {
                    lacking_node
                } else {
                    None
                },
                ..Pending::default()
            }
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
        let stop = || self.must_stop(pass, progress);
        self.in_rounds(
            &|| (pass.progress)(progress.settled.get(), progress.total),
            || {
                // Follow-ups are sent at once, in a round of their own.
                let is_follow_up_round = open.iter().any(|pending| pending.needs_follow_up);
                let mut has_timed_out = !is_follow_up_round;
                for group in
                    open.chunk_by_mut(|a, b| (a.node, a.needs_follow_up) == (b.node, b.needs_follow_up))
                {
                    if group[0].needs_follow_up == is_follow_up_round && !stop() {
                        has_timed_out &= self.read_group(pass, group, progress)?;
                    }
                }

                let has_read_nothing = open.iter().all(|pending| !pending.was_read);
                open.retain(|pending| !pending.is_settled);
                // A round that was cut short goes on where it stopped.
                open.sort_by_key(|pending| (pending.node, pending.needs_follow_up, pending.was_read));
                for pending in &mut open {
                    pending.was_read = false;
                }

                if scenario::log_in_again(self.loads, self.transport, self.cx)? {
                    if !progress.is_extended.replace(true) {
                        progress.last_conclusive_at.set(self.transport.now());
                        has_timed_out = false;
                    }
                    if !has_timed_out {
                        return Ok(Round::Again);
                    }
                }
                let now = self.transport.now();
                if open.is_empty() || ((has_timed_out || has_read_nothing) && now >= pass.deadline) {
                    Ok(Round::Done)
                } else if has_read_nothing || open.iter().all(|pending| !pending.needs_follow_up) {
                    scenario::age_sessions(self.loads);
                    Ok(Round::Wait {
                        deadline: pass.deadline,
                    })
                } else {
                    Ok(Round::Again)
                }
            },
        )
    }

    /// Reports progress, and returns whether the trial is cancelled.
    fn must_stop(&self, pass: &Pass<'_>, progress: &Progress) -> bool {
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
        let order = group.to_vec();
        let pace = Pace {
            node: pass.pace.node.or(group[0].node),
            ..pass.pace
        };
        let loads = self.loads;
        let recorder = self.recorder;
        let check = pass.check;
        let request = &check.request;
        let write_request = |index: usize, bytes: &mut Vec<u8>| {
            order[index].with_values(loads, recorder, check, |values| request.write(values, bytes));
        };

        let has_timed_out = Cell::new(false);
        let mut on_response = |exchange: &Exchange| {
            // A read that Tally stopped, or never sent, says nothing about the service.
            if exchange.sent.failure == Some(Failure::Stopped) {
                return;
            }
            let Some(sent) = exchange.sent.sent_ns else {
                return;
            };

            let pending = &mut group[exchange.sent.n as usize];
            let position = recorder.acked(pending.write).0.position;
            let at = exchange.sent.last_byte_ns;
            let give_up_at = progress.last_conclusive_at.get() + pass.timeout.as_nanos() as u64;
            // After the timeout an inconclusive read is recorded again, so that the history shows how long Tally tried.
            pending.has_recorded_unknown &= sent < give_up_at;
            let is_malfunction = (exchange.response.as_ref())
                .is_some_and(|response| request.status(response).is_malfunction())
                && self.unseen_request(pass.check, position).is_none();
            let excess_server_errors =
                progress.excess_server_errors.get() + if is_malfunction { 1 } else { -1 };
            progress.excess_server_errors.set(excess_server_errors);
            // An early pass has no timeout, so it cannot show that the errors last.
            pending.is_unreadable = !pass.early
                && is_malfunction
                && excess_server_errors >= MIN_EXCESS_SERVER_ERRORS
                && sent >= give_up_at;
            pending.server_errors = progress.server_errors.get() + u32::from(is_malfunction);
            progress.server_errors.set(pending.server_errors);

            let found = scenario::masked(loads, position, || self.record(pass, pending, exchange));
            if found != Found::Unknown {
                progress.last_conclusive_at.set(at);
                progress.excess_server_errors.set(0);
                progress.server_errors.set(0);
                progress.is_extended.set(false);
            }
            has_timed_out.set(!pass.early && found == Found::Unknown && sent >= give_up_at);

            pending.was_read = true;
            pending.is_settled = match found {
                Found::Kept => !pending.needs_follow_up,
                Found::Unknown => pass.early && pending.miss_is_provisional.is_none(),
                // A missing write may still appear until the deadline.
                _ => sent >= pass.deadline,
            };
            progress
                .settled
                .set(progress.settled.get() + usize::from(pending.is_settled));
            if pending.is_settled && found == Found::Kept {
                let list = if pending.is_undecided {
                    &pass.undecided
                } else {
                    &progress.kept
                };
                list.borrow_mut().insert(pending.write);
            }
        };

        let stop = || self.must_stop(pass, progress) || has_timed_out.get();
        self.transport
            .send(order.len(), &write_request, pace, &mut on_response, &stop)?;
        Ok(has_timed_out.get())
    }

    /// Whether a request can be made of the write's captured value; if not, that is recorded.
    fn can_be_read(&self, pass: &Pass<'_>, index: u32) -> bool {
        let (write, captured) = self.recorder.acked(index);
        if captured.is_empty() {
            return !scenario::is_changing(self.loads, write.position);
        }
        let checked = self.loads.values_after(write.position, &captured, |values| {
            pass.check.request.bound.check(values)
        });
        if !pass.early
            && let Err(error) = &checked
        {
            let line = ReadBack {
                n: u64::from(write.position.n),
                check: pass.index,
                at: self.transport.now(),
                found: Found::Unknown,
                detail: format!("`{}`: {}", pass.check.name, error.message),
                write: Some(self.loads.as_sent(write.position)),
                ..ReadBack::default()
            };
            self.recorder.writer.write(|writer| writer.read_back(line));
        }
        checked.is_ok()
    }

    /// Judges a response, and notes what has to be read again.
    fn judge(&self, pass: &Pass<'_>, pending: &mut Pending, exchange: &Exchange) -> (Found, String) {
        let (write, captured) = self.recorder.acked(pending.write);
        let check = pass.check;
        let missing = match pass.empty_reply {
            EmptyReply::Missing(kind) => Some(kind),
            EmptyReply::Undecided | EmptyReply::Kept => None,
        };
        let judge_without_scenario = || {
            self.loads.values_after(write.position, &captured, |values| {
                found(self.loads, check, exchange, values, missing)
            })
        };

        pending.needs_follow_up = false;
        pending.is_undecided = pass.empty_reply == EmptyReply::Undecided
            && Empty::of(&check.request, exchange).is_some()
            && judge_without_scenario().0 == Found::Kept;
        if pending.is_undecided {
            self.note_found(check, write.position, &captured, false);
            return (Found::Kept, String::new());
        }

        let other_name_count = scenario::other_names(self.loads, write.position, check).len();
        let is_searching = other_name_count > 0 && usize::from(pending.names_tried) <= other_name_count;
        let read = scenario::Read {
            exchange,
            missing,
            is_early: pass.early,
            is_searching,
        };
        let (found, why) =
            scenario::found(self.loads, write.position, check, read).unwrap_or_else(judge_without_scenario);
        if !is_searching && found != Found::Kept {
            pending.names_tried = 0;
        } else if found.is_miss() {
            // The miss does not count until the item has been sought under all its names.
            pending.names_tried += 1;
            pending.needs_follow_up = true;
            return (Found::Unknown, why);
        }

        if found == Found::Kept {
            let has_content = Empty::of(&check.request, exchange).is_none();
            self.note_found(check, write.position, &captured, has_content);
        }
        if found.is_miss() {
            // With `follow`, the write has to be on whichever node holds the role.
            let node = if pass.pace.node.is_none() && !self.loads.follows_role {
                exchange.sent.node
            } else {
                None
            };
            pending.node = node;
            pending.hits = 0;
            self.recorder.update(pending.write, |write| {
                write.missed.get_or_insert(exchange.sent.last_byte_ns);
                write.lacking_node = node;
            });
        } else if found == Found::Kept && write.missed.is_some() && !pass.early && self.loads.nodes.is_empty()
        {
            pending.hits += 1;
            pending.needs_follow_up = pending.hits < HITS_AFTER_MISS;
        }
        (found, why)
    }

    /// Notes that the check has held after a request of a load without steps. An empty reply shows that only to a check for absence.
    fn note_found(
        &self,
        check: &ReadBackCheck,
        position: RequestPosition,
        captured: &str,
        has_content: bool,
    ) {
        let load = self.loads.load(position.load);
        if load.scenario.is_some() {
            return;
        }
        let request = [load.request_index(position)];
        check.observed().has_seen_content |= has_content;
        if check.observed().state_after(&request).is_some() {
            return;
        }

        let wants_absence = || {
            self.loads
                .values_after(position, captured, |values| demands_absence(load, check, values))
        };
        if has_content || wants_absence() {
            check.observed().note_state(&request, Found::Kept);
        }
    }

    /// Judges a response, and records it if it adds something to what the history has of the write.
    fn record(&self, pass: &Pass<'_>, pending: &mut Pending, exchange: &Exchange) -> Found {
        if self.is_before_routing(pass, exchange) {
            // It is read again like a miss, but shows neither a loss nor a deletion.
            pending.needs_follow_up = false;
            return Found::Gone;
        }

        let as_requested = *pending;
        let (found, why) = self.judge(pass, pending, exchange);
        let is_unproven = self.is_unproven(pass, pending.write, exchange, found);
        if pending.is_undecided || pending.needs_follow_up {
            return found;
        }

        let (write, _) = self.recorder.acked(pending.write);
        let check = pass.check;
        let sent = exchange.sent.sent_ns;
        let overwritten_in_scenario = scenario::is_overwritten(self.loads, write.position, check);
        let is_shared = check.is_shared && overwritten_in_scenario.is_none();
        let overwritten = overwritten_in_scenario.unwrap_or_else(|| {
            is_shared
                && pass
                    .overwrites
                    .borrow_mut()
                    .is_overwritten(self, check, pending.write)
        });

        // After a fault the service gets `within` again, to catch up.
        let due = write.at.max(self.last_fault_end().unwrap_or(0)) + check.within.as_nanos() as u64;
        let provisional = is_unproven || (found.is_miss() && sent < Some(due));
        let adds_to_history = match found {
            // A shared item may be overwritten before the final read.
            Found::Kept => !pass.early || write.missed.is_some() || (is_shared && !overwritten),
            // A result that repeats the recorded one is left out.
            Found::Unknown => !pass.early && !std::mem::replace(&mut pending.has_recorded_unknown, true),
            _ => pending.miss_is_provisional.replace(provisional) != Some(provisional),
        };
        if !adds_to_history {
            return found;
        }

        let mut line = ReadBack {
            n: u64::from(write.position.n),
            check: pass.index,
            node: pass.pace.node,
            at: exchange.sent.last_byte_ns,
            found,
            outage: if found == Found::Unknown {
                outage(&check.request, exchange)
            } else {
                None
            },
            provisional,
            unreadable: pending.is_unreadable && found == Found::Unknown,
            server_errors: if found == Found::Unknown {
                0
            } else {
                pending.server_errors
            },
            early: pass.early,
            overwritten,
            ..ReadBack::default()
        };
        if found != Found::Kept || write.missed.is_some() {
            line.sent = sent;
            line.transcript = Some(Transcript {
                request: as_requested.with_values(self.loads, self.recorder, check, |values| {
                    check.request.transcript(values)
                }),
                response: describe(exchange, &check.request),
            });
        }
        if found != Found::Kept {
            let suspects = blame::suspects(if found.is_miss() { self.faults } else { &[] }, write);
            let node = exchange
                .sent
                .node
                .and_then(|node| self.loads.nodes.get(usize::from(node)));
            let on = node.map(|node| format!(" on `{node}`")).unwrap_or_default();
            line.detail = format!(
                "`{}`{on}: {why}; acknowledged {}",
                check.name,
                blame::moment(write, &suspects)
            );
            match &suspects[..] {
                [only] => line.fault = Some(only.name.clone()),
                all => line.suspects = all.iter().map(|fault| fault.name.clone()).collect(),
            }
            line.write = Some(self.loads.as_sent(write.position));
        }
        self.recorder.writer.write(|writer| writer.read_back(line));
        found
    }
}
