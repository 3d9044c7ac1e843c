//! A trial's history in columns: five numbers per request, from which every window is computed.
//!
//! A million requests take 80 MiB, whatever their expressions; the text of the history is never held in memory.

mod distribution;

pub use distribution::Distribution;

use std::sync::atomic::{AtomicBool, Ordering};

use hdrhistogram::Histogram;

use crate::error::Result;
use crate::failures::Failures;
use crate::frame::Tail;
use crate::gaps;
use crate::history::{fold_frames, parse_line};
use crate::op::Cause;
use crate::platform::{LayerTimes, ScaleUp, Waits, read_tasks, scale_ups, turns, view_changes};
use crate::reader::TrialReader;
use crate::record::{FaultRecord, SCHEMA_VERSION, Sample};
use crate::row::{End, Line, Row};
use crate::scaling::Scaling;
use crate::summary::{Counts, FaultTimes, Quantiles, Second, Summary, WindowSummary, histogram};
use crate::window::{self, Window};
use crate::workload::WorkloadSummary;

const SECOND: u64 = 1_000_000_000;

/// A trial loaded into memory for queries.
#[derive(Debug)]
pub struct Analysis {
    rows: Vec<Row>,
    failures: Failures,
    /// Due times of the requests that were resent.
    resent: Vec<u64>,
    waits: Vec<Waits>,
    torn: bool,
    of_service: bool,
    faults: Vec<FaultRecord>,
    layers: Vec<LayerTimes>,
    scale_ups: Vec<ScaleUp>,
    /// Arrival times of answers, ascending. Failures and refusals are not included.
    answers: Vec<u64>,
    view_changes: Vec<u64>,
    samples: Vec<Sample>,
    /// See [`Scaling`].
    turns: Option<Vec<u64>>,
    workload: Option<WorkloadSummary>,
    members: Option<u32>,
}

/// What one thread has read of a history.
#[derive(Default)]
struct Part {
    rows: Vec<Row>,
    failures: Failures,
    resent: Vec<u64>,
}

impl Analysis {
    /// Reads a trial on `threads` threads.
    ///
    /// # Errors
    /// If a file is missing or damaged; a torn tail is not an error.
    pub fn read(trial: &TrialReader, threads: usize) -> Result<Self> {
        Self::with_faults(trial, threads, trial.faults()?.0)
    }

    /// Reads the part that exists of a trial that is still running. The faults are given, because their records are written
    /// at the end.
    ///
    /// # Errors
    /// As for [`Analysis::read`].
    pub fn with_faults(trial: &TrialReader, threads: usize, faults: Vec<FaultRecord>) -> Result<Self> {
        let path = trial.history_path();
        let of_service = AtomicBool::new(false);
        let (parts, tail) = fold_frames(&path, threads, Part::default, |part, line, frame| {
            match parse_line(line, frame, &path)? {
                Line::Op(op) => part.rows.push(Row::of(&op)),
                Line::Asked(asked) => {
                    of_service.store(true, Ordering::Relaxed);
                    let intended = asked.intended;
                    part.rows.push(Row::of_service(&asked));
                    part.resent.extend((asked.resent > 0).then_some(intended));
                    if let Some((cause, detail)) = asked.failure() {
                        part.failures.add(cause, detail, intended);
                    }
                }
                Line::Read(_) | Line::Stray(_) | Line::Kept(_) => {}
            }
            Ok(())
        })?;
        let mut parts = parts.into_iter();
        let Part {
            mut rows,
            mut failures,
            mut resent,
        } = parts.next().unwrap_or_default();
        for part in parts {
            rows.extend(part.rows);
            failures.merge(part.failures);
            resent.extend(part.resent);
        }
        let (layers, waits) = read_tasks(&trial.certificates_path(), threads)?;
        let arrived = rows
            .iter()
            .filter(|row| row.end == End::Answered && row.latency != u64::MAX);
        let mut answers: Vec<u64> = arrived
            .map(|row| row.intended.saturating_add(row.latency))
            .collect();
        answers.sort_unstable();
        let events = trial.events()?.0;
        let keys = trial.keys()?;
        let workload = trial.workload()?.0;
        let mut analysis = Self {
            answers,
            of_service: of_service.into_inner(),
            view_changes: view_changes(&events),
            rows,
            failures,
            resent,
            waits,
            torn: tail != Tail::Clean,
            faults,
            layers,
            scale_ups: scale_ups(&events),
            samples: trial.series()?.0,
            turns: turns(&events),
            workload: None,
            members: keys.map(|keys| 1 + u32::from(keys.config.replicas_per_set())),
        };
        if !workload.is_empty() {
            let injected = analysis.faults.iter().filter(|fault| fault.effective.is_some());
            let faults: Vec<Window> = injected.map(|fault| analysis.felt(fault)).collect();
            analysis.workload = WorkloadSummary::of(&workload, &analysis.seconds(), &faults);
        }
        Ok(analysis)
    }

    /// For a trial that was ended early: drops the requests that had not come due, and those that the end cut off. Neither says
    /// anything about the system under test.
    pub fn cut_at_stop(&mut self) {
        let sent = self.rows.iter().filter(|row| row.end != End::Dropped);
        let last_sent = sent.map(|row| row.intended).max();
        self.rows
            .retain(|row| row.end != End::Stopped && Some(row.intended) <= last_sent);
        self.failures.forget(Cause::Stopped);
    }

    /// The summary of the Kubernetes workload under test; none if the trial tested something else.
    pub const fn workload(&self) -> Option<&WorkloadSummary> {
        self.workload.as_ref()
    }

    /// The trial's scaling data.
    pub(crate) fn scaling(&self) -> Scaling<'_> {
        let last = self.rows.iter().map(|row| row.intended).max();
        let last = last.max(self.answers.last().copied());
        Scaling {
            samples: &self.samples,
            scale_ups: &self.scale_ups,
            turns: self.turns.clone(),
            workload: self.workload.as_ref(),
            members: self.members,
            end: last.map_or(0, |last| (last / SECOND + 1) * SECOND),
        }
    }

    /// The summary of the whole trial; expectations are judged over `measure`, which leaves out the warm-up and the drain.
    pub fn summary(&self, measure: Window) -> Summary {
        let named = window::named(measure, &self.faults, |fault| self.felt(fault));
        Summary {
            schema_version: SCHEMA_VERSION,
            torn: self.torn,
            windows: named
                .into_iter()
                .map(|(name, spans)| self.window(name, spans))
                .collect(),
            seconds: self.seconds(),
            layers: self.layers.clone(),
            faults: self.fault_times(),
            scale_ups: self.scale_ups.clone(),
        }
    }

    /// The requests that were due in `spans`, which do not overlap.
    pub fn window(&self, name: String, spans: Vec<Window>) -> WindowSummary {
        let mut counts = Counts::default();
        let mut parts: [Histogram<u64>; 4] = std::array::from_fn(|_| histogram());
        let mut latest = 0;
        for row in &self.rows {
            latest = latest.max(row.intended);
            if !spans.iter().any(|span| span.contains(row.intended)) {
                continue;
            }
            row.count(&mut counts);
            let answered = row.end == End::Answered && row.latency != u64::MAX;
            let sent = row.lag != u64::MAX;
            let [latency, service, lag, first_byte] = &mut parts;
            record(latency, row.latency, answered);
            record(service, row.latency.saturating_sub(row.lag), answered && sent);
            record(lag, row.lag, sent);
            record(first_byte, row.first_byte, row.first_byte != u64::MAX);
        }
        let [latency, service, lag, first_byte] = parts.each_ref().map(Quantiles::of);
        let mut waited: [Histogram<u64>; 3] = std::array::from_fn(|_| histogram());
        for waits in self.waits_in(&spans) {
            let times = [waits.queue_wait, waits.dag_wait, waits.critical_path];
            for (histogram, nanos) in waited.iter_mut().zip(times) {
                histogram.saturating_record(nanos);
            }
        }
        let [queue_wait, dag_wait, critical_path] = waited.each_ref().map(Quantiles::of);
        // The load lasts until the next request would have been due.
        let spacing = latest / (self.rows.len() as u64).saturating_sub(1).max(1);
        let within = Window {
            from: 0,
            to: latest.saturating_add(spacing.max(1)),
        };
        let is_inside = |at: &&u64| spans.iter().any(|span| span.contains(**at));
        let view_changes = self.view_changes.iter().filter(is_inside).count() as u64;
        counts.resent = self.resent.iter().filter(is_inside).count() as u64;
        let length = spans.iter().map(|span| span.intersect(within).length()).sum();
        WindowSummary {
            name,
            failures: self.failures.within(&spans),
            spans,
            length,
            view_changes,
            counts,
            too_few: latency.too_few(),
            latency,
            service,
            lag,
            first_byte,
            queue_wait,
            dag_wait,
            critical_path,
        }
    }

    /// The requests that were due in `spans`.
    pub(crate) fn rows_in<'a>(&'a self, spans: &'a [Window]) -> impl Iterator<Item = &'a Row> {
        let inside = |row: &&Row| spans.iter().any(|span| span.contains(row.intended));
        self.rows.iter().filter(inside)
    }

    /// The wait times of the requests due in `spans`, for those whose tasks were all recorded.
    pub(crate) fn waits_in<'a>(&'a self, spans: &'a [Window]) -> impl Iterator<Item = &'a Waits> {
        let inside = |waits: &&Waits| spans.iter().any(|span| span.contains(waits.intended));
        self.waits.iter().filter(inside)
    }

    /// The lag (from due to sent) of every request of the trial that was sent.
    pub fn lags(&self) -> Histogram<u64> {
        let mut lags = histogram();
        for row in &self.rows {
            record(&mut lags, row.lag, row.lag != u64::MAX);
        }
        lags
    }

    /// Every second from 0 to the last request or answer.
    fn seconds(&self) -> Vec<Second> {
        let mut seconds = Vec::new();
        for row in &self.rows {
            let due = at(&mut seconds, row.intended);
            due.offered += 1;
            due.answered += u64::from(row.end == End::Answered);
            due.refused += u64::from(row.end == End::Refused);
            due.failed += u64::from(matches!(
                row.end,
                End::Failed | End::DeadLettered | End::Unanswered | End::Stopped
            ));
            if row.latency != u64::MAX {
                at(&mut seconds, row.intended.saturating_add(row.latency)).completed += 1;
            }
        }
        self.each_second(|second, _, latency, _| {
            let quantiles = Quantiles::of(latency);
            if let Some(known) = seconds.get_mut(second as usize) {
                known.p50 = quantiles.p50;
                known.p99 = quantiles.p99;
                known.max = quantiles.max;
            }
            Ok(())
        })
        .unwrap_or_default();
        seconds
    }

    /// Calls `each` for every second in which a request was due, in order, with the second, its length in seconds and the
    /// histograms of latency and lag.
    pub(crate) fn each_second(
        &self,
        mut each: impl FnMut(u64, u64, &Histogram<u64>, &Histogram<u64>) -> Result<()>,
    ) -> Result<()> {
        let mut order: Vec<&Row> = self.rows.iter().collect();
        order.sort_unstable_by_key(|row| row.intended);
        let (mut latency, mut lag) = (histogram(), histogram());
        for rows in order.chunk_by(|a, b| a.intended / SECOND == b.intended / SECOND) {
            latency.reset();
            lag.reset();
            for row in rows {
                record(
                    &mut latency,
                    row.latency,
                    row.end == End::Answered && row.latency != u64::MAX,
                );
                record(&mut lag, row.lag, row.lag != u64::MAX);
            }
            each(rows[0].intended / SECOND, 1, &latency, &lag)?;
        }
        Ok(())
    }

    /// Calls `each` for every fault with its name, its window and the histograms of latency and lag in it.
    pub(crate) fn each_fault(
        &self,
        mut each: impl FnMut(&str, Window, &Histogram<u64>, &Histogram<u64>) -> Result<()>,
    ) -> Result<()> {
        for fault in &self.faults {
            let window = self.felt(fault);
            let (mut latency, mut lag) = (histogram(), histogram());
            for row in self.rows.iter().filter(|row| window.contains(row.intended)) {
                record(
                    &mut latency,
                    row.latency,
                    row.end == End::Answered && row.latency != u64::MAX,
                );
                record(&mut lag, row.lag, row.lag != u64::MAX);
            }
            each(&fault.name, window, &latency, &lag)?;
        }
        Ok(())
    }

    /// The window of due times of the requests that a fault can have harmed. For a service this includes requests already in
    /// flight, because a service drops them; the platform keeps them.
    fn felt(&self, fault: &FaultRecord) -> Window {
        let window = window::of_fault(fault);
        if self.of_service {
            window::with_requests_under_way(window, &self.rows)
        } else {
            window
        }
    }

    /// The times of every fault, in the order of their ledgers.
    pub(crate) fn fault_times(&self) -> Vec<FaultTimes> {
        let last_due = self.rows.iter().map(|row| row.intended).max().unwrap_or(0);
        let times = |fault: &FaultRecord| {
            let since = |effect: &Option<crate::Effect>| {
                let effective = fault.effective.as_ref()?;
                effect
                    .as_ref()
                    .map(|effect| effect.at.saturating_sub(effective.at))
            };
            FaultTimes {
                name: fault.name.clone(),
                time_to_detect: since(&fault.detected),
                time_to_recover: since(&fault.recovered),
                answer_gap: gaps::longest(&self.answers, window::of_fault(fault), last_due),
            }
        };
        self.faults.iter().map(times).collect()
    }
}

fn record(histogram: &mut Histogram<u64>, nanos: u64, really: bool) {
    if really {
        histogram.saturating_record(nanos);
    }
}

/// The entry of the second that contains `nanos`. Seconds beyond a day count in the last one, so that a wrong time in a
/// history cannot use unlimited memory.
fn at(seconds: &mut Vec<Second>, nanos: u64) -> &mut Second {
    let index = (nanos / SECOND).min(86_399) as usize;
    while seconds.len() <= index {
        seconds.push(Second {
            second: seconds.len() as u64,
            ..Second::default()
        });
    }
    &mut seconds[index]
}
