//! Writes a run directory, in three durable phases.
//!
//! Phase 0, before the first request: `run.json` (running), the experiment, the resolved settings, the plan, the
//! environment. Phase 1, while trials run: `trials/NNNN/`. Phase 2: what was made of it, the final `run.json`, and checksums
//! of everything.

use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use serde::{Deserialize, Serialize};

use crate::durable::{
    create_new, point_latest, private_dir_builder, refuse_link, stage_bytes, stage_json, sync_directory,
    write_json,
};
use crate::environment::{Environment, load_average};
use crate::error::{HistoryError, Result};
use crate::name::{check_name, fresh_stamp};
use crate::plugin::Plugin;
use crate::record::SCHEMA_VERSION;
use crate::seal::seal;
use crate::trial::TrialWriter;

/// Empty files that say why a run was not finished. A full disk has no room for a new `run.json`, but still for an empty file.
pub(crate) const DISK_FULL_MARK: &str = "disk-full";
pub(crate) const WRITE_FAILED_MARK: &str = "write-failed";

/// The state of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum RunStatus {
    /// Being written.
    Running,
    /// Has a verdict.
    Complete,
    /// Ended early by the user; the files written so far are intact.
    Interrupted,
    /// Its writer ended without finishing it; the files are a prefix.
    Crashed,
}

/// `run.json`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunRecord {
    /// See [`SCHEMA_VERSION`].
    pub schema_version: u32,
    /// The experiment's name.
    pub name: String,
    /// The start time to the second in UTC, and four hexadecimal digits; with the name it identifies the run.
    pub stamp: String,
    /// Whether it is running, complete, interrupted or crashed.
    pub status: RunStatus,
    /// `pass`, `fail`, `unsafe`, `inconclusive`, once known.
    pub verdict: Option<String>,
    /// The exit code of the run, once known.
    pub exit_code: Option<u8>,
    /// The seed of everything random.
    pub seed: u64,
    /// Fingerprint of the plan; runs with different plans are not compared.
    pub plan: String,
    /// `local`, `kind`, `kube`, `sim`.
    pub target: String,
    /// The command that made it.
    pub command: Vec<String>,
    /// Nanoseconds since the Unix epoch when it began.
    pub started: u64,
    /// Nanoseconds since the Unix epoch when it ended.
    pub ended: Option<u64>,
    /// Process id of the writer, and its start time in clock ticks since boot, which distinguishes it from a later process with
    /// the same id.
    pub writer: (u32, Option<u64>),
}

/// What a run is started with.
#[derive(Clone, Copy, Debug)]
pub struct RunStart<'a> {
    /// The seed of everything random.
    pub seed: u64,
    /// Fingerprint of the plan.
    pub plan: &'a str,
    /// `local`, `kind`, `kube`, `sim`.
    pub target: &'a str,
    /// The command line, program first.
    pub command: &'a [String],
    /// The experiment file, byte for byte.
    pub experiment: &'a [u8],
}

/// A document of phase 2.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Document {
    /// `check.json`: what the checker found.
    Check,
    /// `results.json`: metrics and expectations.
    Results,
    /// `summary.txt`: what was printed.
    Summary,
    /// `report.html`: one self-contained page.
    Report,
    /// `repro.sh`: runs the stored experiment again. The caller writes it right at the start of the run.
    Repro,
    /// `footprint.json`: what the run touches outside Tally's own. It is also written at the start.
    Footprint,
    /// `originals.json`: the paths of the files that the run did not copy, because they have secrets.
    Originals,
}

impl Document {
    pub const fn file_name(self) -> &'static str {
        match self {
            Self::Check => "check.json",
            Self::Results => "results.json",
            Self::Summary => "summary.txt",
            Self::Report => "report.html",
            Self::Repro => "repro.sh",
            Self::Footprint => "footprint.json",
            Self::Originals => "originals.json",
        }
    }
}

/// Writes one run directory. Its methods fail if a file cannot be written.
#[derive(Debug)]
pub struct RunWriter {
    directory: PathBuf,
    record: RunRecord,
    environment: Environment,
    plugins: Vec<&'static dyn Plugin>,
}

#[expect(clippy::missing_errors_doc, reason = "stated once, on the type")]
impl RunWriter {
    /// Makes `root/NAME/STAMP`, points `root/NAME/latest` and `root/latest` at it, and writes phase 0.
    ///
    /// # Errors
    /// If the name is unsafe, a directory on the way is a symbolic link, or writing to disk fails.
    pub fn create<R: Serialize + ?Sized, P: Serialize + ?Sized>(
        root: &Path,
        name: &str,
        start: RunStart<'_>,
        resolved: &R,
        plan: &P,
        environment: Environment,
    ) -> Result<Self> {
        check_name(name)?;
        let parent = root.join(name);
        std::fs::create_dir_all(root).map_err(HistoryError::io("create", root))?;
        refuse_link(&parent)?;
        std::fs::create_dir_all(parent.join("")).map_err(HistoryError::io("create", &parent))?;
        let (directory, stamp) = fresh_directory(&parent)?;

        let record = RunRecord {
            schema_version: SCHEMA_VERSION,
            name: name.into(),
            stamp,
            status: RunStatus::Running,
            verdict: None,
            exit_code: None,
            seed: start.seed,
            plan: start.plan.into(),
            target: start.target.into(),
            command: start.command.to_vec(),
            started: unix_nanos(),
            ended: None,
            writer: this_process(),
        };
        let writer = Self {
            directory,
            record,
            environment,
            plugins: Vec::new(),
        };

        let dir = &writer.directory;
        stage_json(dir, "run.json", &writer.record)?;
        stage_bytes(dir, "experiment.toml", start.experiment)?;
        stage_json(dir, "resolved.json", resolved)?;
        stage_json(dir, "plan.json", plan)?;
        stage_json(dir, "env.json", &writer.environment)?;
        sync_directory(dir)?;
        point_latest(&parent, Path::new(&writer.record.stamp))?;
        point_latest(root, &Path::new(name).join(&writer.record.stamp))?;
        Ok(writer)
    }

    /// Lets `plugins` prepare every trial of the run.
    pub fn with_plugins(mut self, plugins: &[&'static dyn Plugin]) -> Self {
        self.plugins = plugins.to_vec();
        self
    }

    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// `NAME/STAMP`.
    pub fn id(&self) -> String {
        format!("{}/{}", self.record.name, self.record.stamp)
    }

    /// Where the record of trial `number` is, or will be.
    pub fn trial_directory(&self, number: u32) -> PathBuf {
        self.directory.join("trials").join(format!("{number:04}"))
    }

    /// Where the programs of trial `number` keep their data.
    pub fn data_directory(&self, number: u32) -> PathBuf {
        self.directory.join(format!("data-{number:04}"))
    }

    /// Begins trial `number`, from 1.
    ///
    /// # Errors
    /// If that trial exists or writing to disk fails.
    pub fn trial(&self, number: u32) -> Result<TrialWriter> {
        let directory = self.trial_directory(number);
        let parent = self.directory.join("trials");
        private_dir_builder()
            .recursive(true)
            .create(&parent)
            .map_err(HistoryError::io("create", &parent))?;
        std::fs::create_dir(&directory).map_err(HistoryError::io("create", &directory))?;
        sync_directory(&parent)?;
        sync_directory(&self.directory)?;
        let mut trial = TrialWriter::create(&directory)?;
        for plugin in &self.plugins {
            plugin.prepare(&mut trial)?;
        }
        sync_directory(&directory)?;
        Ok(trial)
    }

    /// Copies files into `folder` of the run, so that what the experiment names is there when it is run again.
    ///
    /// # Errors
    /// If one cannot be copied. A missing file is skipped; the code that needs it reports that.
    pub fn copy_files(&self, folder: &str, files: impl Iterator<Item = PathBuf>) -> Result<()> {
        let destination = self.directory.join(folder);
        for file in files.filter(|file| file.is_file()) {
            let Some(name) = file.file_name() else { continue };
            private_dir_builder()
                .recursive(true)
                .create(&destination)
                .map_err(HistoryError::io("create", &destination))?;
            let copy = destination.join(name);
            std::fs::copy(&file, &copy).map_err(HistoryError::io("write", &copy))?;
        }
        Ok(())
    }

    /// Writes a document of phase 2 as JSON. It is durable once the next trial begins, or the run is finished.
    pub fn write_json<T: Serialize + ?Sized>(&self, document: Document, value: &T) -> Result<()> {
        stage_json(&self.directory, document.file_name(), value)
    }

    /// Like [`Self::write_json`], for a text document.
    pub fn write_text(&self, document: Document, text: &str) -> Result<()> {
        stage_bytes(&self.directory, document.file_name(), text.as_bytes())
    }

    /// Writes the final `run.json` and the checksums; the run is then only read.
    pub fn finish(mut self, status: RunStatus, verdict: &str, exit_code: u8) -> Result<PathBuf> {
        self.environment.load_after = load_average();
        // This also makes the documents durable, before `run.json` says that the run is complete.
        write_json(&self.directory, "env.json", &self.environment)?;
        self.record.status = status;
        self.record.verdict = Some(verdict.into());
        self.record.exit_code = Some(exit_code);
        self.record.ended = Some(unix_nanos());
        write_json(&self.directory, "run.json", &self.record)?;
        seal(&self.directory)?;
        Ok(self.directory)
    }

    /// Notes in the run at `directory` that `error` kept it from being finished, so that it is not taken for a killed one.
    pub fn mark_unfinished(directory: &Path, error: &HistoryError) {
        let mark = if error.is_disk_full() {
            DISK_FULL_MARK
        } else {
            WRITE_FAILED_MARK
        };
        // The caller reports `error`, which has the same cause as a failure here.
        let _ = create_new(&directory.join(mark));
    }
}

/// A new directory under `parent`, and its stamp; `create_dir` fails on anything that is there, links included.
pub(crate) fn fresh_directory(parent: &Path) -> Result<(PathBuf, String)> {
    let mut attempt = 0;
    loop {
        let stamp = fresh_stamp(SystemTime::now(), attempt);
        let directory = parent.join(&stamp);
        match private_dir_builder().create(&directory) {
            Ok(()) => {
                sync_directory(parent)?;
                return Ok((directory, stamp));
            }
            Err(error) if error.kind() == std::io::ErrorKind::AlreadyExists && attempt < 100 => attempt += 1,
            Err(error) => return Err(HistoryError::io("create", &directory)(error)),
        }
    }
}

pub(crate) fn unix_nanos() -> u64 {
    SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .map_or(0, |since| since.as_nanos() as u64)
}

/// The status of the record at `path`: the stored one, or `Crashed` if its writer is gone. Refuses a newer schema.
pub(crate) fn current_status(
    path: PathBuf,
    schema_version: u32,
    stored: RunStatus,
    (writer_id, writer_start): (u32, Option<u64>),
) -> Result<RunStatus> {
    if schema_version > SCHEMA_VERSION {
        return Err(HistoryError::Schema {
            path,
            found: schema_version,
            known: SCHEMA_VERSION,
        });
    }
    let is_writer_alive = || writer_start.is_some() && process_start(writer_id) == writer_start;
    let has_crashed = stored == RunStatus::Running && !is_writer_alive();
    Ok(if has_crashed { RunStatus::Crashed } else { stored })
}

/// The id and start time of this process, for [`RunRecord::writer`].
pub(crate) fn this_process() -> (u32, Option<u64>) {
    (std::process::id(), process_start(std::process::id()))
}

/// When process `id` was started, in clock ticks since boot.
fn process_start(id: u32) -> Option<u64> {
    let process = procfs::process::Process::new(id as i32).ok()?;
    Some(process.stat().ok()?.starttime)
}
