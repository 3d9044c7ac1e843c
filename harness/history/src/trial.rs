//! The files of one trial. Everything goes to disk as it happens; memory holds one open frame per file.

use std::borrow::Borrow;
use std::collections::btree_map::{BTreeMap, Entry};
use std::path::{Path, PathBuf};

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::cluster::RoleObservation;
use crate::contract::Contract;
use crate::durable::{read_json, sync_directory, write_json};
use crate::error::Result;
use crate::extra::Extra;
use crate::extra_request::ExtraRequest;
use crate::frame::{FrameWriter, Tail};
use crate::lines::{LineWriter, for_each_line, read_lines};
use crate::op::RequestRecord;
use crate::promises::Promises;
use crate::read_back::ReadBack;
use crate::record::{FaultRecord, Sample};
use crate::usage::{FILE as USAGE, UsageSample};
use crate::workload::{FILE as WORKLOAD, WorkloadLine};

const HISTORY: &str = "history.jsonl.zst";
const SERIES: &str = "series.jsonl";
const FAULTS: &str = "faults.jsonl";
/// The fault log needs the recovery times, so it is written only after the load. Until the trial is finished, this file
/// lists the faults that have ended.
const ENDED_FAULTS: &str = "ended-faults.jsonl";
const ROLES: &str = "roles.jsonl";
const CONTRACT: &str = "contract.json";
const PROMISES: &str = "promises.json";
const PLAN: &str = "plan.json";

/// The harness's kinds of history lines, as they are stored.
#[derive(Serialize)]
enum HistoryLine<'a> {
    #[serde(rename = "asked")]
    Request(&'a RequestRecord),
    #[serde(rename = "kept")]
    ReadBack(&'a ReadBack),
    #[serde(rename = "extra")]
    Extra(&'a ExtraRequest),
}

/// Writes the files of one trial. Every method fails if its file cannot be written.
#[derive(Debug)]
pub struct TrialWriter {
    directory: PathBuf,
    history: FrameWriter,
    compressed_files: BTreeMap<&'static str, FrameWriter>,
    plain_files: BTreeMap<&'static str, LineWriter>,
    sample_defaults: Extra,
}

#[expect(clippy::missing_errors_doc, reason = "stated once, on the type")]
impl TrialWriter {
    /// Creates the files in `directory`, which exists and is empty.
    pub fn create(directory: &Path) -> Result<Self> {
        let mut writer = Self {
            directory: directory.to_owned(),
            history: FrameWriter::create(&directory.join(HISTORY))?,
            compressed_files: BTreeMap::new(),
            plain_files: BTreeMap::new(),
            sample_defaults: Extra::default(),
        };
        // Every trial has these two files, even if they stay empty.
        writer.lines(SERIES)?;
        writer.lines(FAULTS)?;
        Ok(writer)
    }

    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// Records a completed request.
    pub fn request(&mut self, record: impl Borrow<RequestRecord>) -> Result<()> {
        let record = record.borrow();
        if record.is_plain() {
            // The common case has a faster, hand-written encoder.
            self.history.raw_line(|line| record.write_plain(line))
        } else {
            self.history.line(&HistoryLine::Request(record))
        }
    }

    /// Records the read-back of an acknowledged write.
    pub fn read_back(&mut self, read: ReadBack) -> Result<()> {
        self.history.line(&HistoryLine::ReadBack(&read))
    }

    /// Records a request outside the schedule.
    pub fn extra_request(&mut self, extra: &ExtraRequest) -> Result<()> {
        self.history.line(&HistoryLine::Extra(extra))
    }

    /// Records a plug-in's history line: an object whose only key is one of [`Plugin::line_kinds`](crate::Plugin::line_kinds).
    pub fn plugin_line(&mut self, line: &impl Serialize) -> Result<()> {
        self.history.line(line)
    }

    /// Records a sample.
    pub fn sample(&mut self, sample: &Sample) -> Result<()> {
        let mut sample = sample.clone();
        sample.extra.add_missing(&self.sample_defaults);
        self.lines(SERIES)?.line(&sample)
    }

    /// Records the memory and CPU time of a program.
    pub fn usage(&mut self, sample: &UsageSample) -> Result<()> {
        self.lines(USAGE)?.line(sample)
    }

    /// Adds fields that every sample is stored with, unless it has its own.
    pub fn add_sample_defaults(&mut self, defaults: &Extra) {
        self.sample_defaults.add_missing(defaults);
    }

    /// Records who has a role; call it for the first observation, and whenever that changes.
    pub fn roles(&mut self, observation: &RoleObservation) -> Result<()> {
        self.lines(ROLES)?.line(observation)
    }

    /// Records a fault that has ended.
    pub fn fault(&mut self, fault: &FaultRecord) -> Result<()> {
        self.lines(FAULTS)?.line(fault)
    }

    /// Keeps a fault that has just ended, in case this process is killed before it writes the fault log.
    pub fn ended_fault(&mut self, fault: &FaultRecord) -> Result<()> {
        self.lines(ENDED_FAULTS)?.line(fault)
    }

    /// The JSON Lines file `name`, which the first call creates.
    pub fn lines(&mut self, name: &'static str) -> Result<&mut LineWriter> {
        Ok(match self.plain_files.entry(name) {
            Entry::Occupied(file) => file.into_mut(),
            Entry::Vacant(slot) => slot.insert(LineWriter::create(&self.directory.join(name))?),
        })
    }

    /// The compressed JSON Lines file `name`, which the first call creates.
    pub fn frames(&mut self, name: &'static str) -> Result<&mut FrameWriter> {
        Ok(match self.compressed_files.entry(name) {
            Entry::Occupied(file) => file.into_mut(),
            Entry::Vacant(slot) => slot.insert(FrameWriter::create(&self.directory.join(name))?),
        })
    }

    /// Writes or replaces the JSON document `name`, atomically and durably.
    pub fn document(&self, name: &str, value: &impl Serialize) -> Result<()> {
        write_json(&self.directory, name, value)
    }

    /// Writes `contract.json`; call it before the first request.
    pub fn contract(&self, contract: &Contract) -> Result<()> {
        self.document(CONTRACT, contract)
    }

    /// Writes `plan.json`, for a trial whose plan is not that of the run.
    pub fn plan(&self, plan: &impl Serialize) -> Result<()> {
        self.document(PLAN, plan)
    }

    /// Closes frames that are a second old; call it about once a second.
    pub fn tick(&mut self) -> Result<()> {
        self.history.tick()?;
        self.compressed_files.values_mut().try_for_each(FrameWriter::tick)
    }

    /// Closes the open frames, so that a reader sees everything written so far.
    pub fn flush(&mut self) -> Result<()> {
        self.history.flush()?;
        self.compressed_files
            .values_mut()
            .try_for_each(FrameWriter::flush)
    }

    /// Makes the trial durable.
    pub fn finish(self) -> Result<()> {
        self.history.finish()?;
        self.compressed_files
            .into_values()
            .try_for_each(FrameWriter::finish)?;
        self.plain_files.into_values().try_for_each(LineWriter::finish)?;
        // It exists only if there were faults, and does no harm if it stays.
        let _ = std::fs::remove_file(self.directory.join(ENDED_FAULTS));
        sync_directory(&self.directory)
    }
}

/// Reads the files of one trial. Every method fails if its file is damaged or cannot be read; a torn tail is not an error.
#[derive(Clone, Debug)]
pub struct TrialReader {
    pub(crate) directory: PathBuf,
    pub(crate) number: u32,
}

#[expect(clippy::missing_errors_doc, reason = "stated once, on the type")]
impl TrialReader {
    /// The trial in `directory`, which need not be part of a run.
    pub fn at(directory: &Path) -> Self {
        Self {
            directory: directory.to_owned(),
            number: 1,
        }
    }

    /// Its number, from 1.
    pub fn number(&self) -> u32 {
        self.number
    }

    /// What the service was held to; none for an older trial, and until the trial is judged.
    pub fn promises(&self) -> Result<Option<Promises>> {
        self.document(PROMISES)
    }

    /// Stores the promises with a finished trial, so that it can be checked again without the experiment file.
    pub fn keep_promises(&self, promises: &Promises) -> Result<()> {
        write_json(&self.directory, PROMISES, promises)
    }

    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// The path of the history; see [`read_history`](crate::read_history).
    pub fn history_path(&self) -> PathBuf {
        self.directory.join(HISTORY)
    }

    /// The samples.
    pub fn series(&self) -> Result<(Vec<Sample>, Tail)> {
        let path = self.directory.join(SERIES);
        let mut samples = Vec::<Sample>::new();
        if !path.exists() {
            return Ok((samples, Tail::Clean));
        }
        let tail = for_each_line(&path, |mut sample: Sample| {
            // A clone shares its data. Separate copies would take most of Tally's memory in a soak test.
            if let Some(last) = samples.last().filter(|last| last.extra == sample.extra) {
                sample.extra = last.extra.clone();
            }
            samples.push(sample);
        })?;
        Ok((samples, tail))
    }

    /// The fault log, which every trial has.
    pub fn faults(&self) -> Result<(Vec<FaultRecord>, Tail)> {
        read_lines(&self.directory.join(FAULTS))
    }

    /// For a trial that was not finished: the faults that had ended, without the service's recovery.
    pub fn ended_faults(&self) -> Result<Vec<FaultRecord>> {
        let (faults, _tail) = self.lines(ENDED_FAULTS)?;
        Ok(faults)
    }

    /// The observations of roles; empty without a cluster.
    pub fn roles(&self) -> Result<(Vec<RoleObservation>, Tail)> {
        self.lines(ROLES)
    }

    /// The events of a Kubernetes workload; empty if the trial tested something else.
    pub fn workload(&self) -> Result<(Vec<WorkloadLine>, Tail)> {
        self.lines(WORKLOAD)
    }

    /// The trial's own plan; none if it used that of the run, as the first trial always does.
    pub fn plan<T: DeserializeOwned>(&self) -> Result<Option<T>> {
        let path = self.directory.join(PLAN);
        path.exists().then(|| read_json(&path)).transpose()
    }

    /// `contract.json`, if the trial has one.
    pub fn contract(&self) -> Result<Option<Contract>> {
        self.document(CONTRACT)
    }

    /// The JSON Lines file `name`; empty if it does not exist.
    pub fn lines<T: DeserializeOwned>(&self, name: &str) -> Result<(Vec<T>, Tail)> {
        let path = self.directory.join(name);
        if path.exists() {
            read_lines(&path)
        } else {
            Ok((Vec::new(), Tail::Clean))
        }
    }

    /// The JSON document `name`, if it exists.
    pub fn document<T: DeserializeOwned>(&self, name: &str) -> Result<Option<T>> {
        let path = self.directory.join(name);
        path.exists().then(|| read_json(&path)).transpose()
    }
}
