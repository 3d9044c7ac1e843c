//! Reads acknowledged writes back: the newest after each fault, and all of them after the load. A write that is missing is read
//! again until its check's `within` has passed. All IO, and the clock, are behind [`Transport`].

mod network;

use std::cell::Cell;
use std::time::Duration;

use tally_clients::{Exchange, Failure};
use tally_core::Context;
use tally_history::{FaultRecord, Found, ReadBack, Transcript};
use tally_trial::TrialError;

use crate::outcome::{describe, found};
use crate::recorder::{AckedWrite, Recorder};
use crate::requests::{BoundLoads, ReadBackCheck};
use crate::scenario::read_back as scenario;
pub(crate) use network::Network;

/// The pause between two rounds doubles from the first of these to the second.
const PAUSES: (Duration, Duration) = (Duration::from_millis(200), Duration::from_secs(2));
/// The most writes of a load that are read back after one fault.
const RECENT: usize = 10_000;

/// The pace of reading back.
#[derive(Clone, Copy, Debug)]
pub struct Pace {
    /// Number of concurrent readers.
    pub readers: u32,
    /// Between a response and the next request of the same reader.
    pub think: Duration,
    /// The node to read from; none to route the reads like the load.
    pub node: Option<u16>,
}

impl Pace {
    /// The pace when no other load is running.
    const ALONE: Self = Self {
        readers: 32,
        node: None,
        think: Duration::ZERO,
    };
}

/// Appends the bytes of the request with an index.
pub type WriteRequest<'a> = dyn Fn(usize, &mut Vec<u8>) + Sync + 'a;

/// The connection to the service, and the trial's clock.
pub trait Transport {
    /// Nanoseconds since the start of the trial.
    fn now(&self) -> u64;

    /// Waits, unless `stop` says so earlier.
    fn sleep(&self, duration: Duration, stop: &dyn Fn() -> bool);

    /// Sends `count` requests, each once, until `stop` says so. `on_response` gets each exchange with its index as `sent.n`, and
    /// with times on the trial's clock.
    ///
    /// # Errors
    /// If requests cannot be sent at all.
    fn send(
        &self,
        count: usize,
        write: &WriteRequest<'_>,
        pace: Pace,
        on_response: &mut dyn FnMut(&Exchange),
        stop: &dyn Fn() -> bool,
    ) -> Result<(), TrialError>;
}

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
    index: u16,
    check: &'a ReadBackCheck,
    pace: Pace,
    /// Until when a missing write is read again.
    deadline: u64,
    /// The load is still running: only misses and their ends are recorded.
    early: bool,
    /// How long to go on while no response is conclusive.
    timeout: Duration,
    /// Gets the number of writes that are settled, and of all.
    progress: &'a dyn Fn(usize, usize),
}

/// A write whose read-back is still open, and what the history has of it from this pass.
#[derive(Clone, Copy, Debug, Default)]
struct Pending {
    write: u32,
    /// Whether a miss is recorded, and if so, whether that one is provisional.
    miss: Option<bool>,
    has_unknown: bool,
    was_read: bool,
    is_settled: bool,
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
        self.read(None, timeout, progress)
    }

    /// Runs each check on the writes of its load that passed the check before. The newest writes go first: they are the likeliest
    /// to be lost or late.
    fn read(
        &self,
        early: Option<Pace>,
        timeout: Duration,
        progress: &dyn Fn(usize, usize),
    ) -> Result<(), TrialError> {
        for (number, load) in self.loads.loads.iter().enumerate() {
            let is_own = |write: &AckedWrite| usize::from(write.which.load) == number;
            let mut writes = match early {
                Some(_) => self
                    .recorder
                    .newest(RECENT, |write| is_own(write) && !write.missed),
                None => self.recorder.newest(usize::MAX, is_own),
            };
            let began = self.transport.now();
            for (index, check) in (0..).zip(&load.read_backs) {
                let pass = Pass {
                    index,
                    check,
                    pace: early.unwrap_or(Pace::ALONE),
                    deadline: self.transport.now() + check.within.as_nanos() as u64,
                    early: early.is_some(),
                    timeout,
                    progress,
                };
                writes = if check.on_all_nodes {
                    self.run_on_all_nodes(pass, &writes)?
                } else {
                    self.run(&pass, writes)?
                };
            }
            for write in writes {
                self.recorder
                    .update(write, |write| (write.seen, write.missed) = (began, false));
            }
        }
        Ok(())
    }

    /// Returns the writes that every node has.
    fn run_on_all_nodes(&self, mut pass: Pass<'_>, writes: &[u32]) -> Result<Vec<u32>, TrialError> {
        let mut everywhere = writes.to_vec();
        for node in 0..self.loads.nodes.len() as u16 {
            pass.pace.node = Some(node);
            let mut found = self.run(&pass, writes.to_vec())?;
            found.sort_unstable();
            everywhere.retain(|write| found.binary_search(write).is_ok());
        }
        Ok(everywhere)
    }

    /// Returns the writes that were found.
    fn run(&self, pass: &Pass<'_>, writes: Vec<u32>) -> Result<Vec<u32>, TrialError> {
        let total = writes.len();
        let writes = writes.into_iter().filter(|write| self.can_be_read(pass, *write));
        let mut open: Vec<Pending> = writes
            .map(|write| Pending {
                write,
                ..Pending::default()
            })
            .collect();
        let deadline = pass.deadline;
        // The time of the last conclusive response, and whether the ones since have been inconclusive for too long.
        let (conclusive, is_silent) = (Cell::new(self.transport.now()), Cell::new(false));
        let (mut kept, settled, mut pause) = (Vec::new(), Cell::new(0), PAUSES.0);
        let stop = || {
            (pass.progress)(settled.get(), total);
            self.cx.is_cancelled()
        };
        while !open.is_empty() && !stop() {
            let order: Vec<u32> = open.iter().map(|pending| pending.write).collect();
            let (loads, recorder, request) = (self.loads, self.recorder, &pass.check.request);
            let write = |index: usize, bytes: &mut Vec<u8>| {
                let (write, captured) = recorder.acked(order[index]);
                loads.values_after(write.which, &captured, |values| request.write(values, bytes));
            };
            let mut on_response = |exchange: &Exchange| {
                let Some(sent) = exchange
                    .sent
                    .sent_ns
                    .filter(|_| exchange.sent.failure != Some(Failure::Stopped))
                else {
                    return;
                };
                let pending = &mut open[exchange.sent.n as usize];
                let which = recorder.acked(pending.write).0.which;
                let found = scenario::masked(loads, which, || self.record(pass, pending, exchange));
                let at = exchange.sent.last_byte_ns;
                if found != Found::Unknown {
                    conclusive.set(at);
                }
                is_silent.set(
                    !pass.early
                        && found == Found::Unknown
                        && at >= conclusive.get() + pass.timeout.as_nanos() as u64,
                );
                pending.was_read = true;
                pending.is_settled = match found {
                    Found::Kept => true,
                    Found::Unknown => pass.early && pending.miss.is_none(),
                    _ => sent >= deadline,
                };
                settled.set(settled.get() + usize::from(pending.is_settled));
                kept.extend((found == Found::Kept).then_some(pending.write));
            };
            is_silent.set(false);
            let stop_round = || stop() || is_silent.get();
            self.transport
                .send(order.len(), &write, pass.pace, &mut on_response, &stop_round)?;
            open.retain(|pending| !pending.is_settled);
            // A round that was cut short goes on where it stopped.
            open.sort_by_key(|pending| pending.was_read);
            let is_stuck = open.len() == order.len() && open.iter().all(|pending| !pending.was_read);
            for pending in &mut open {
                pending.was_read = false;
            }
            if scenario::log_in_again(loads, self.cx)? {
                conclusive.set(self.transport.now());
                continue;
            }
            let now = self.transport.now();
            if open.is_empty() || ((is_silent.get() || is_stuck) && now >= deadline) {
                break;
            }
            let left = Duration::from_nanos(deadline.saturating_sub(now));
            self.transport
                .sleep(if left.is_zero() { PAUSES.0 } else { pause.min(left) }, &stop);
            pause = (pause * 2).min(PAUSES.1);
        }
        Ok(kept)
    }

    /// Whether a request can be made of the write's captured value; if not, that is recorded.
    fn can_be_read(&self, pass: &Pass<'_>, index: u32) -> bool {
        let (write, captured) = self.recorder.acked(index);
        if captured.is_empty() {
            return !scenario::is_changing(self.loads, write.which);
        }
        let checked = self.loads.values_after(write.which, &captured, |values| {
            pass.check.request.bound.check(values)
        });
        if let (Err(error), false) = (&checked, pass.early) {
            let line = ReadBack {
                n: u64::from(write.which.n),
                check: pass.index,
                at: self.transport.now(),
                found: Found::Unknown,
                detail: format!("`{}`: {}", pass.check.name, error.message),
                write: Some(self.loads.as_sent(write.which)),
                ..ReadBack::default()
            };
            self.recorder.writer.write(|writer| writer.read_back(line));
        }
        checked.is_ok()
    }

    /// Judges a response, and records it if it adds something to what the history has of the write.
    fn record(&self, pass: &Pass<'_>, pending: &mut Pending, exchange: &Exchange) -> Found {
        let (write, captured) = self.recorder.acked(pending.write);
        let (check, sent) = (pass.check, exchange.sent.sent_ns);
        let (found, why) = scenario::found(self.loads, write.which, check, exchange, pass.early)
            .unwrap_or_else(|| {
                self.loads
                    .values_after(write.which, &captured, |values| found(check, exchange, values))
            });
        // After a fault the service gets `within` again, to catch up.
        let undisturbed = self
            .faults
            .iter()
            .filter_map(|fault| fault.effective.as_ref().map(|_| end(fault)));
        let due = undisturbed.fold(write.at, u64::max) + check.within.as_nanos() as u64;
        let provisional = found.is_miss() && sent < Some(due);
        let is_news = match found {
            Found::Kept => !pass.early || write.missed,
            Found::Unknown => !pass.early && !std::mem::replace(&mut pending.has_unknown, true),
            _ => pending.miss.replace(provisional) != Some(provisional),
        };
        if !is_news {
            return found;
        }
        let mut line = ReadBack {
            n: u64::from(write.which.n),
            check: pass.index,
            node: pass.pace.node,
            at: exchange.sent.last_byte_ns,
            found,
            provisional,
            early: pass.early,
            ..ReadBack::default()
        };
        if found != Found::Kept || write.missed {
            line.sent = sent;
            line.transcript = Some(Transcript {
                request: self
                    .loads
                    .values_after(write.which, &captured, |values| check.request.transcript(values)),
                response: describe(exchange, &check.request),
            });
        }
        if found != Found::Kept {
            let fault = culprit(self.faults, write).filter(|_| found.is_miss());
            let node = exchange
                .sent
                .node
                .and_then(|node| self.loads.nodes.get(usize::from(node)));
            let on = node.map(|node| format!(" on `{node}`")).unwrap_or_default();
            line.detail = format!(
                "`{}`{on}: {why}; acknowledged {}",
                check.name,
                moment(write, fault)
            );
            line.fault = fault.map(|fault| fault.name.clone());
            line.write = Some(self.loads.as_sent(write.which));
        }
        if found.is_miss() {
            self.recorder.update(pending.write, |write| write.missed = true);
        }
        self.recorder.writer.write(|writer| writer.read_back(line));
        found
    }
}

/// The fault blamed for a lost write: the first that had not ended when the write was last known to exist.
fn culprit(faults: &[FaultRecord], write: AckedWrite) -> Option<&FaultRecord> {
    let known = write.at.max(write.seen);
    let later = faults
        .iter()
        .filter(|fault| fault.effective.is_some() && known <= end(fault));
    later.min_by_key(|fault| begin(fault))
}

/// When a write was acknowledged and last seen, and beside which fault.
fn moment(write: AckedWrite, fault: Option<&FaultRecord>) -> String {
    let seconds = |nanos: u64| nanos as f64 / 1e9;
    let seen = if write.seen > 0 {
        format!(", still there after {:.3} s", seconds(write.seen))
    } else {
        String::new()
    };
    let beside = fault.map(|fault| match begin(fault).checked_sub(write.at.max(write.seen)) {
        Some(before) => format!(", {:.3} s before `{}`", seconds(before), fault.name),
        None => format!(", during `{}`", fault.name),
    });
    format!(
        "after {:.3} s{seen}{}",
        seconds(write.at),
        beside.unwrap_or_default()
    )
}

/// When a fault took effect.
fn begin(fault: &FaultRecord) -> u64 {
    fault.effective.as_ref().map_or(fault.planned, |effect| effect.at)
}

/// When a fault ended.
fn end(fault: &FaultRecord) -> u64 {
    let planned = fault.planned + fault.duration;
    fault.healed.as_ref().map_or(planned, |healed| healed.at)
}

#[cfg(test)]
mod tests {
    use tally_history::Effect;

    use super::*;
    use crate::requests::RequestPosition;

    fn fault(name: &str, from: u64, to: u64) -> FaultRecord {
        let effect = |at| {
            Some(Effect {
                at,
                evidence: String::new(),
            })
        };
        FaultRecord {
            effective: effect(from),
            healed: effect(to),
            ..FaultRecord::planned(name, "kill", "service", from, to - from)
        }
    }

    /// A loss is blamed on the first fault after the write was last known to exist, in whatever order faults are listed.
    #[test]
    fn a_lost_write_names_its_fault() {
        let faults = [
            fault("second", 6_000_000_000, 7_000_000_000),
            fault("first", 2_000_000_000, 3_000_000_000),
        ];
        let text = |at, seen| {
            let write = AckedWrite {
                which: RequestPosition {
                    load: 0,
                    ordinal: 0,
                    n: 0,
                },
                at,
                seen,
                missed: false,
            };
            moment(write, culprit(&faults, write))
        };
        assert_eq!(text(1_500_000_000, 0), "after 1.500 s, 0.500 s before `first`");
        assert_eq!(text(2_500_000_000, 0), "after 2.500 s, during `first`");
        assert_eq!(
            text(1_500_000_000, 4_000_000_000),
            "after 1.500 s, still there after 4.000 s, 2.000 s before `second`"
        );
        assert_eq!(text(8_000_000_000, 0), "after 8.000 s");
    }
}
