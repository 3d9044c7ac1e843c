//! Writes each completed request to the trial's history, and keeps the counts for the progress display.
//!
//! It also remembers the acknowledged writes for the read-back. They are kept in a `Spill<N>`: a table with `N` numbers
//! per row that overflows to disk.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, PoisonError};

use tally_history::{Cause, ExtraRequest, Outcome, Purpose, RequestRecord, Spill, Status};
use tally_trial::{Figures, Series, SharedWriter};

use crate::recent::Recent;
use crate::requests::RequestPosition;

/// How many requests with an unknown outcome are remembered for each load.
const MAX_INTERRUPTED: usize = 100_000;

/// The completed requests so far.
#[derive(Clone, Debug, Default)]
pub(crate) struct Counts {
    pub(crate) sent: u64,
    pub(crate) succeeded: u64,
    pub(crate) iterations: u64,
    pub(crate) failures: BTreeMap<Cause, u64>,
}

/// An acknowledged write that will be read back.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AckedWrite {
    pub(crate) position: RequestPosition,
    /// When it was acknowledged.
    pub(crate) acked_at: u64,
    /// When a read-back last found it; 0 if none has.
    pub(crate) last_seen_at: u64,
    /// When a read-back first missed it, unless it has been found since.
    pub(crate) first_missed_at: Option<u64>,
    /// The node that lacked it.
    pub(crate) lacking_node: Option<u16>,
}

impl AckedWrite {
    /// Packs the write into five words. An optional number is stored plus one,
    /// so that 0 means none.
    fn encode(self) -> [u64; 5] {
        let lacking_node = self.lacking_node.map_or(0, |node| u64::from(node) + 1);
        [
            u64::from(self.position.n) | u64::from(self.position.ordinal) << 32,
            u64::from(self.position.load) | lacking_node << 16,
            self.acked_at,
            self.last_seen_at,
            self.first_missed_at.map_or(0, |at| at + 1),
        ]
    }

    fn decode([number_and_ordinal, load_and_node, at, seen, missed]: [u64; 5]) -> Self {
        Self {
            position: RequestPosition {
                load: load_and_node as u16,
                ordinal: (number_and_ordinal >> 32) as u32,
                n: number_and_ordinal as u32,
            },
            acked_at: at,
            last_seen_at: seen,
            first_missed_at: missed.checked_sub(1),
            lacking_node: (load_and_node >> 16).checked_sub(1).map(|node| node as u16),
        }
    }
}

/// The recorder of one trial, shared by the threads that receive responses.
#[derive(Debug)]
pub struct Recorder {
    pub(crate) writer: SharedWriter,
    table: Mutex<Table>,
}

#[derive(Debug, Default)]
struct Table {
    /// In the order of acknowledgement.
    writes: Spill<5>,
    /// By load: the first requests with an unknown outcome.
    interrupted: BTreeMap<u16, Vec<RequestPosition>>,
    /// The loads that have been refused with "not found" since their last acknowledged write.
    unrouted: BTreeSet<u16>,
    recent: Recent,
    /// By load and step.
    series: BTreeMap<(u16, u16), Series>,
    counts: Counts,
}

impl Table {
    /// Keeps what the read-back needs of a request.
    fn keep_for_read_back(&mut self, position: RequestPosition, RequestRecord { done, .. }: &RequestRecord) {
        if done.outcome == Outcome::Fail && done.status.is_some_and(Status::is_gone) {
            self.unrouted.insert(position.load);
        }
        if done.needs_read_back {
            self.unrouted.remove(&position.load);
            let write = AckedWrite {
                position,
                acked_at: done.timing.done.unwrap_or_default().0,
                last_seen_at: 0,
                first_missed_at: None,
                lacking_node: None,
            };
            self.writes.push(write.encode());
        } else if done.outcome == Outcome::Unknown {
            let positions = self.interrupted.entry(position.load).or_default();
            if positions.len() < MAX_INTERRUPTED {
                positions.push(position);
            }
        }
    }
}

impl Recorder {
    /// Records to `writer`.
    pub fn new(writer: SharedWriter) -> Self {
        let directory = writer.directory();
        let table = Mutex::new(Table {
            writes: Spill::new(&directory),
            ..Table::default()
        });
        Self { writer, table }
    }

    fn with_table<T>(&self, act: impl FnOnce(&mut Table) -> T) -> T {
        act(&mut self.table.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Records a completed request.
    pub fn request(&self, position: RequestPosition, record: RequestRecord) {
        self.with_table(|table| {
            table.recent.observe(&record);
            let done = &record.done;
            let counts = &mut table.counts;
            counts.sent += u64::from(done.timing.sent.is_some());
            counts.iterations += u64::from(done.iteration.is_some());
            counts.succeeded += u64::from(done.outcome == Outcome::Ok);

            let series = table
                .series
                .entry((record.op.load, record.op.step.unwrap_or(0)))
                .or_default();
            if done.outcome == Outcome::Ok {
                series
                    .latency
                    .extend(done.timing.done.map(|end| end.nanos_since(record.op.intended)));
            }
            if let Some(cause) = done.cause.filter(|cause| *cause != Cause::Stopped) {
                *counts.failures.entry(cause).or_default() += 1;
                *series.errors.entry(cause).or_default() += 1;
            }

            table.keep_for_read_back(position, &record);
            self.writer.write(|writer| writer.request(record));
        });
    }

    /// Records a request that was sent after the planned end to observe a recovery. It is read back like any other, but
    /// not counted.
    pub(crate) fn overtime_request(&self, position: RequestPosition, mut request: RequestRecord) {
        request.done.iteration = None;
        self.with_table(|table| {
            table.recent.observe(&request);
            table.keep_for_read_back(position, &request);
        });
        let purpose = Purpose::Recovery;
        self.writer
            .write(|writer| writer.extra_request(&ExtraRequest { purpose, request }));
    }

    /// The indices of the acknowledged writes that `wanted` accepts, the newest first.
    pub(crate) fn newest_writes(&self, wanted: impl Fn(&AckedWrite) -> bool) -> impl Iterator<Item = u32> {
        (0..self.acked_count())
            .rev()
            .filter(move |index| wanted(&self.acked(*index)))
    }

    /// A recorder for `writer` that has only the newest `count` acknowledged writes of each load.
    pub(crate) fn sample(&self, writer: SharedWriter, count: usize) -> Self {
        let mut counts = BTreeMap::<u16, usize>::new();
        let mut newest = Vec::new();
        for index in (0..self.acked_count()).rev() {
            let write = self.acked(index);
            let taken = counts.entry(write.position.load).or_default();
            *taken += 1;
            if *taken <= count {
                newest.push(write);
            }
        }
        let sample = Self::new(writer);
        sample.with_table(|table| {
            for write in newest.into_iter().rev() {
                table.writes.push(write.encode());
            }
        });
        sample
    }

    /// The requests of `load` with an unknown outcome.
    pub(crate) fn interrupted(&self, load: u16) -> Vec<RequestPosition> {
        self.with_table(|table| table.interrupted.get(&load).cloned().unwrap_or_default())
    }

    /// Whether the requests of `load` get "not found" themselves, as from a router that has no routes yet.
    pub(crate) fn is_unrouted(&self, load: u16) -> bool {
        self.with_table(|table| table.unrouted.contains(&load))
    }

    /// How many writes have been acknowledged.
    pub(crate) fn acked_count(&self) -> u32 {
        self.with_table(|table| table.writes.end() as u32)
    }

    /// The acknowledged write with this index.
    pub(crate) fn acked(&self, index: u32) -> AckedWrite {
        self.with_table(|table| AckedWrite::decode(table.writes.get(index.into())))
    }

    /// Applies `change` to the acknowledged write with this index.
    pub(crate) fn update(&self, index: u32, change: impl FnOnce(&mut AckedWrite)) {
        self.with_table(|table| {
            let mut write = AckedWrite::decode(table.writes.get(index.into()));
            change(&mut write);
            table.writes.set(index.into(), write.encode());
        });
    }

    /// Fails if a write could not be read from the temporary file.
    pub(crate) fn verify(&self) -> tally_history::Result<()> {
        self.with_table(|table| table.writes.verify())
    }

    /// The rate, latency and errors of the last second.
    pub(crate) fn describe_last_second(&self, now: u64) -> String {
        self.with_table(|table| table.recent.describe(now))
    }

    /// The live figures of the trial. `started` counts all requests so far, including those in flight. Steps with the
    /// same name share one series.
    pub(crate) fn figures(&self, now: u64, started: u64, loads: &[tally_history::LoadContract]) -> Figures {
        self.with_table(|table| {
            let mut series = BTreeMap::<_, Series>::new();
            for ((load, step), step_series) in &table.series {
                let load = &loads[usize::from(*load)];
                let step = load.steps.get(usize::from(*step)).cloned().unwrap_or_default();
                series
                    .entry((load.name.clone(), step))
                    .or_default()
                    .add(step_series);
            }

            let counts = &table.counts;
            Figures {
                sent: counts.sent.max(started),
                ok: counts.succeeded,
                errors: counts.failures.values().sum(),
                in_flight: started.saturating_sub(counts.sent),
                last_second: table.recent.last_second(now),
                series,
                ..Figures::default()
            }
        })
    }

    pub(crate) fn counts(&self) -> Counts {
        self.with_table(|table| table.counts.clone())
    }
}
