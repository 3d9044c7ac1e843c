//! The interface of a checker, and what it may use besides the lines of the history.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tally_history::{
    CheckResult, Completion, Contract, Coverage, Doubt, FaultRecord, Line, Observed, Op, Plugin, ReadBack,
    RegisterOp, RequestRecord, Result, Step, Transcript, TrialReader, TrialTime, read_history,
};

use crate::report::CheckReport;

/// Tests one promise of a service. Lines are in the order in which they were recorded; the result must not depend on that order.
pub trait Checker {
    /// Takes one line of the history.
    fn observe(&mut self, line: Line<'_>);

    /// Whether the checker counts the planned requests of the load. If not, it also gets the extra requests that Tally
    /// sent in the overtime, as [`Line::Request`].
    fn counts_load(&self) -> bool {
        false
    }

    /// Adds the violations to `report` and returns the result; none if the experiment does not make this promise.
    ///
    /// # Errors
    /// If a file of the trial cannot be read.
    fn finish(self: Box<Self>, trial: &Trial<'_>, report: &mut CheckReport) -> Result<Option<CheckResult>>;
}

/// The default size of an audit. If one item in a thousand is faulty, a sample of 5,000 misses all of them with a probability of
/// 0.999^5000 = 0.7 %.
pub const DEFAULT_AUDIT: u64 = 5_000;

/// How many items a checker verifies where verifying all of them is expensive, as with signatures.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AuditLimit {
    /// All of them.
    All,
    /// About this many, chosen by the seed.
    Sample(u64),
}

/// How to check. The default suits a run of any size.
#[derive(Clone, Debug)]
pub struct Options {
    /// How many threads a checker may use; the report does not depend on it.
    pub threads: usize,
    /// The seed for sampling.
    pub seed: u64,
    /// See [`AuditLimit`].
    pub audit: AuditLimit,
    /// How many requests the plan has, so that lines missing from the history are noticed; none if unknown.
    pub planned: Option<u64>,
    /// The results that the plan states, by request id.
    pub expected: BTreeMap<u64, String>,
    /// How long the search of one model may take.
    pub time_limit: Duration,
    /// How many bytes it may use.
    pub memory_limit: usize,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            threads: std::thread::available_parallelism().map_or(1, std::num::NonZero::get),
            seed: 0,
            audit: AuditLimit::Sample(DEFAULT_AUDIT),
            planned: None,
            expected: BTreeMap::new(),
            time_limit: tally_consistency::DEFAULT_TIME,
            memory_limit: tally_consistency::DEFAULT_MEMORY,
        }
    }
}

/// The trial that is being checked.
#[derive(Debug)]
pub struct Trial<'a> {
    /// Its files.
    pub reader: &'a TrialReader,
    /// How to check it.
    pub options: &'a Options,
    /// What is to be examined, and what may be assumed; the default if the trial has no contract.
    pub contract: Contract,
    /// The faults under which the contract has to hold.
    pub faults: Vec<FaultRecord>,
    plugins: &'a [&'a dyn Plugin],
}

/// All lines about one operation.
#[derive(Debug, Default)]
pub struct OpLines {
    /// The operation and its completion.
    pub record: Option<RequestRecord>,
    /// Its read-backs, in the order of time.
    pub read_backs: Vec<ReadBack>,
}

impl<'a> Trial<'a> {
    pub(crate) fn open(
        reader: &'a TrialReader,
        plugins: &'a [&'a dyn Plugin],
        options: &'a Options,
    ) -> Result<Self> {
        let (contract, faults) = match reader.contract()? {
            Some(contract) => (contract, reader.faults()?.0),
            None => (Contract::default(), Vec::new()),
        };
        Ok(Self {
            reader,
            options,
            contract,
            faults,
            plugins,
        })
    }

    /// Reads the history again for the few operations that serve as evidence, so that checkers need not keep any text.
    ///
    /// # Errors
    /// If the history cannot be read.
    pub fn fetch(&self, ids: &BTreeSet<u64>) -> Result<BTreeMap<u64, OpLines>> {
        let mut lines_by_id = BTreeMap::<u64, OpLines>::new();
        if ids.is_empty() {
            return Ok(lines_by_id);
        }
        read_history(&self.reader.history_path(), self.plugins, |line| {
            match line.overtime_as_request() {
                Line::Request(record) if ids.contains(&record.op.id) => {
                    lines_by_id.entry(record.op.id).or_default().record = Some(record.clone());
                }
                Line::ReadBack(read) if ids.contains(&read.n) && !read.control && read.streak == 0 => {
                    lines_by_id
                        .entry(read.n)
                        .or_default()
                        .read_backs
                        .push(read.clone());
                }
                _ => {}
            }
        })?;
        for lines in lines_by_id.values_mut() {
            lines.read_backs.sort_by_key(|read| (read.at, read.check));
        }
        Ok(lines_by_id)
    }

    /// The faults that can lose acknowledged writes.
    pub(crate) fn faults_under_load(&self) -> impl Iterator<Item = &FaultRecord> {
        let at_startup = self.contract.startup_fault.as_ref();
        self.faults
            .iter()
            .filter(move |fault| Some(&fault.name) != at_startup)
    }

    /// The coverage of the fault that was tested least. `witnessed_writes` has, for each write that a read returned, when it was acknowledged and
    /// when it was last read.
    pub(crate) fn fault_coverage(
        &self,
        witnessed_writes: impl Iterator<Item = (TrialTime, TrialTime)>,
        remedy: &str,
    ) -> Option<Coverage> {
        if self.faults.is_empty() {
            return None;
        }
        let spans = self.faults_under_load().filter_map(|fault| {
            let begin = fault.effective.as_ref()?.at;
            Some((begin, begin.max(fault.planned_end()), &fault.name))
        });
        let spans: Vec<_> = spans.collect();

        // The starts and ends of the faults divide the trial into intervals. Counting by interval avoids storing each write.
        let mut boundaries: Vec<TrialTime> =
            spans.iter().flat_map(|(begin, end, _)| [*begin, *end]).collect();
        boundaries.sort_unstable();
        let interval_of = |at: TrialTime| boundaries.partition_point(|moment| *moment <= at);
        let mut acknowledgements = vec![0_u64; boundaries.len() + 1];
        let mut last_reads = acknowledgements.clone();
        for (at, last_read) in witnessed_writes {
            acknowledgements[interval_of(at)] += 1;
            last_reads[interval_of(last_read.max(at))] += 1;
        }

        // A write tests a fault if it was acknowledged before the fault ended and read after the fault began. Every
        // write that was last read before the fault is also among the acknowledged ones, so subtracting is enough.
        let count_before = |counts: &[u64], moment| counts[..interval_of(moment)].iter().sum::<u64>();
        let counts = spans.iter().map(|(begin, end, name)| {
            (
                count_before(&acknowledgements, *end) - count_before(&last_reads, *begin),
                name,
            )
        });
        let (count, name) = counts.min_by_key(|(count, _)| *count)?;
        Some(Coverage::required(
            if spans.len() > 1 {
                format!("writes read back across the least tested fault, `{name}`")
            } else {
                format!("writes read back across `{name}`")
            },
            count,
            remedy,
        ))
    }

    /// The doubt that a fault tested nothing, if it was due to end before the first write was acknowledged.
    pub fn untested_fault_doubt(&self, first_acknowledged: TrialTime) -> Option<Doubt> {
        let fault = self.faults_under_load().find(|fault| {
            let effective = fault.effective.as_ref();
            effective.is_some_and(|effect| effect.at.max(fault.planned_end()) <= first_acknowledged)
        })?;
        Some(
            Doubt::new(
                format!(
                    "no write was acknowledged before the fault `{}`, so the fault tested nothing",
                    fault.name
                ),
                "start the fault later, or find out why the first writes failed",
            )
            .untested(),
        )
    }
}

/// Describes a request and its response as one step of the evidence for a finding. `action` is its label, such as
/// `write`.
pub fn step(action: &str, op: &Op, done: &Completion) -> Step {
    let (key, value) = match (&op.register, &done.observed) {
        (Some(RegisterOp::Write { key, value }), _)
        | (Some(RegisterOp::Read { key }), Some(Observed::Value(value))) => (Some(key), Some(value)),
        (Some(RegisterOp::Read { key }), _) => (Some(key), None),
        (None, _) => (None, None),
    };

    let mut transcript = done.transcript.clone().unwrap_or_else(|| Transcript {
        request: op.function.clone(),
        response: match done.status {
            Some(status) => status.to_string(),
            None => done.reason.clone().unwrap_or_default(),
        },
    });
    if done.attempts > 1 {
        transcript.response += &format!(" (sent {} times)", done.attempts);
    }
    if done.redirects > 0 && done.transcript.is_none() {
        transcript.response += " (after a redirect)";
    }

    Step {
        action: action.to_owned(),
        op: op.id,
        sent: done.timing.sent,
        done: done.timing.done,
        key: key.cloned(),
        value: value.cloned(),
        model: None,
        transcript,
    }
}

/// `text` in backticks, cut if it is long.
pub fn quoted(text: &str) -> String {
    const MAX_CHARS: usize = 80;
    match text.char_indices().nth(MAX_CHARS) {
        Some((at, _)) => format!("`{}...`", &text[..at]),
        None => format!("`{text}`"),
    }
}
