//! Reads acknowledged writes back: the newest after each fault, and all of them after the load. A write that is missing is read
//! again until its [`Deadline`]. All IO, and the clock, are behind [`Transport`].
//!
//! [`claims`] evaluates the claims of the writes. The [`rehearsal`] sees what each step does to the claims,
//! [`evidence`] compares a reply with that, and [`confirm`] makes sure that the read still works before a miss counts.
//! The negative [`control`] tries the check on an item that was never written, [`steady`] makes sure that a late
//! write stays, and [`reliable`] that failed reads have ended. Apart from all that, [`visibility`] times a sample of the writes.

mod blame;
mod claims;
mod confirm;
mod control;
mod credentials;
mod deadline;
mod doubts;
mod evidence;
mod failed_reads;
mod familiar;
mod foreign;
mod interrupted;
mod judge;
mod listing;
mod network;
mod overwrites;
mod pending;
mod record;
mod redirects;
mod rehearsal;
mod reliable;
mod rounds;
mod settle;
mod steady;
mod subject;
mod visibility;
mod writes;

#[cfg(test)]
mod tests;

use std::cell::RefCell;
use std::sync::PoisonError;
use std::time::Duration;

use tally_core::Context;
use tally_history::{Doubt, FaultRecord, is_retired};
use tally_trial::TrialError;

use crate::recorder::{AckedWrite, Recorder};
use crate::requests::{BoundLoads, ReadBackCheck};
use crate::transport::{Pace, Transport};
use control::EmptyReply;
use deadline::{Deadline, quiet_period};
pub(crate) use network::Network;
use overwrites::Overwrites;
pub(crate) use rounds::Round;
use subject::Subject;
pub(crate) use visibility::Visibility;
use writes::Writes;

/// The most writes of a load that are read back after one fault.
const MAX_WRITES_AFTER_FAULT: usize = 10_000;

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
    check_index: u16,
    check: &'a ReadBackCheck,
    pace: Pace,
    deadline: Deadline,
    /// Whether this pass follows a fault while the load still runs. It then records only misses and their ends.
    is_early: bool,
    /// How long to go on while no response is conclusive.
    timeout: Duration,
    /// Called with the number of settled writes and the total.
    progress: &'a dyn Fn(usize, usize),
    empty_reply: EmptyReply,
    /// The writes that wait for `empty_reply` to be decided.
    undecided_writes: RefCell<Writes>,
    overwrites: RefCell<Overwrites>,
    /// The misses that do not prove a loss yet.
    unproven: RefCell<confirm::Unproven>,
    strangers: RefCell<foreign::Strangers>,
    failed_reads: RefCell<failed_reads::FailedReads>,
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
        self.rehearse_late(timeout)?;
        self.read(None, timeout, progress)?;
        self.store_rehearsal();
        for scenario in self.loads.loads.iter().filter_map(|load| load.scenario.as_ref()) {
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
        for (load_index, load) in (0..).zip(&self.loads.loads) {
            if load.read_backs.is_empty() {
                continue;
            }

            let is_of_load = |write: &AckedWrite| write.position.load == load_index;
            let mut writes: Writes = match early_pace {
                Some(_) => self
                    .recorder
                    .newest_writes(|write| is_of_load(write) && write.first_missed_at.is_none())
                    .take(MAX_WRITES_AFTER_FAULT)
                    .collect(),
                None => self.recorder.newest_writes(is_of_load).collect(),
            };
            tracing::info!("reading back {} write(s) of `{}`", writes.count(), load.name);

            let began = self.transport.now();
            // Zero leaves the deadline to the `within` of each check.
            let routing_deadline = match early_pace {
                Some(_) => 0,
                None => self.routing_deadline(load_index, timeout).unwrap_or(0),
            };
            for (index, check) in (0..).zip(&load.read_backs) {
                self.note_shared_requests(check, &writes);
                self.note_listed_values(check, &writes);
                let mut pass = Pass {
                    load: load_index,
                    check_index: index,
                    check,
                    pace: early_pace.unwrap_or(Pace::ALONE),
                    deadline: Deadline::new(
                        routing_deadline.max(self.transport.now() + check.within.as_nanos() as u64),
                        (early_pace.is_none() && !check.states_within).then(|| quiet_period(check)),
                    ),
                    is_early: early_pace.is_some(),
                    timeout,
                    progress,
                    empty_reply: EmptyReply::Undecided,
                    undecided_writes: RefCell::default(),
                    overwrites: RefCell::default(),
                    unproven: RefCell::default(),
                    strangers: RefCell::default(),
                    failed_reads: RefCell::default(),
                };
                writes = self.run_with_control(&mut pass, &writes)?;
                self.doubt_foreign_items(&pass, &writes);
            }

            if early_pace.is_some() {
                // These writes passed every check, so a later loss is not blamed on the faults so far.
                for write in writes.newest_first() {
                    self.recorder.update(write, |write| {
                        write.last_seen_at = began;
                        write.first_missed_at = None;
                        write.lacking_node = None;
                    });
                }
            }
        }
        Ok(())
    }

    fn subject<'s>(&'s self, check: &'s ReadBackCheck, write: u32) -> Subject<'s> {
        Subject::new(self.loads, self.recorder, check, write)
    }

    fn note_doubt(&self, doubt: Option<Doubt>) {
        let mut doubts = self.loads.doubts.lock().unwrap_or_else(PoisonError::into_inner);
        let new = doubt.filter(|doubt| !doubts.contains(doubt));
        doubts.extend(new);
    }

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

    /// Runs a pass and, after the load, tests whether its results can be trusted. Returns the writes that were found.
    /// The control follows the reads, when the service is known to respond and users are logged in.
    fn run_with_control(&self, pass: &mut Pass<'_>, writes: &Writes) -> Result<Writes, TrialError> {
        let mut found = self.run_on_nodes(pass, writes)?;
        if pass.is_early || self.cx.is_cancelled() {
            self.record_deferred(pass.unproven.take().deferred);
            return Ok(found);
        }
        found.add_all(&self.settle_unproven(pass, &found)?);

        let undecided = pass.undecided_writes.take();
        let sample = found.newest_first().chain(undecided.newest_first()).next();
        if let Some(write) = sample
            && !self.cx.is_cancelled()
        {
            pass.empty_reply = self.run_control(pass, write)?;
            // The control has shown what an empty reply means, so the writes that got one can now be judged.
            found.add_all(&self.run_on_nodes(pass, &undecided)?);
            found.add_all(&self.settle_unproven(pass, &found)?);
            self.confirm_late_writes(pass, &found)?;
            self.confirm_reads_work(pass, &found)?;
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
}
