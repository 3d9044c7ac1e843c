//! The directory of a comparison: runs of the same experiment on different arms, in the order in which they ran.
//!
//! ```text
//! runs/comparisons/burst/20260101T101500Z-4f2a/
//!   comparison.json             arms, order, verdict
//!   hpa/burst/STAMP/ ...        one run directory per trial, below the folder of its arm
//!   results.json summary.txt comparison.html
//! ```

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::durable::{point_latest, read_json, refuse_link, write_bytes, write_json};
use crate::error::{HistoryError, Result};
use crate::name::{COMPARISON_RECORD as RECORD, COMPARISONS, check_name};
use crate::reader::resolve;
use crate::record::SCHEMA_VERSION;
use crate::run::{RunStatus, current_status, fresh_directory, this_process, unix_nanos};

/// One arm: the experiment with some values changed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ArmRecord {
    /// Its name as given: `hpa`, `protocol=none`.
    pub label: String,
    /// Its folder in the comparison.
    pub folder: String,
    /// Each key that was changed, with its new value: `("target.connections", "64")`.
    pub changes: Vec<(String, String)>,
}

/// A trial of one arm.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ArmTrial {
    /// Which arm, from 0.
    pub arm: usize,
    /// The number of its pair, from 1.
    pub pair: u32,
    pub seed: u64,
    /// The run directory, relative to the comparison's; none if it could not be created.
    pub run: Option<PathBuf>,
    pub exit_code: u8,
}

/// `comparison.json`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ComparisonRecord {
    /// See [`SCHEMA_VERSION`].
    pub schema_version: u32,
    /// The experiment's name.
    pub name: String,
    /// The start time to the second in UTC, and four hexadecimal digits.
    pub stamp: String,
    /// Whether it is running, complete, interrupted or crashed.
    pub status: RunStatus,
    /// The worst exit code of its trials, once they have all run.
    pub exit_code: Option<u8>,
    /// Where it ran.
    pub target: String,
    /// The command that made it.
    pub command: Vec<String>,
    /// Nanoseconds since the Unix epoch when it began.
    pub started: u64,
    /// Nanoseconds since the Unix epoch when it ended.
    pub ended: Option<u64>,
    /// The requested number of trials per arm.
    pub pairs: u32,
    /// The arms; the first is the baseline.
    pub arms: Vec<ArmRecord>,
    /// The trials in the order in which they ran.
    pub trials: Vec<ArmTrial>,
    /// Process id of the writer, and its start time, as in `run.json`.
    pub writer: (u32, Option<u64>),
}

/// What a comparison is started with.
#[derive(Clone, Copy, Debug)]
pub struct ComparisonStart<'a> {
    /// Name of the experiment.
    pub name: &'a str,
    /// Where it runs.
    pub target: &'a str,
    /// The command line, program first.
    pub command: &'a [String],
    /// The experiment file, byte for byte.
    pub experiment: &'a [u8],
    /// Trials of each arm.
    pub pairs: u32,
    pub arms: &'a [ArmRecord],
}

/// Writes one comparison. Its methods fail if a file cannot be written.
#[derive(Debug)]
pub struct ComparisonWriter {
    directory: PathBuf,
    record: ComparisonRecord,
}

#[expect(clippy::missing_errors_doc, reason = "stated once, on the type")]
impl ComparisonWriter {
    /// Makes `root/comparisons/NAME/STAMP` and points the links `comparisons/latest` and `NAME/latest` at it.
    ///
    /// # Errors
    /// If a name is unsafe, a directory on the way is a symbolic link, or writing to disk fails.
    pub fn create(root: &Path, start: ComparisonStart<'_>) -> Result<Self> {
        for arm in start.arms {
            check_name(&arm.folder)?;
        }

        let (directory, stamp) = create_stamped_directory(root, start.name)?;
        let record = ComparisonRecord {
            schema_version: SCHEMA_VERSION,
            name: start.name.to_owned(),
            stamp,
            status: RunStatus::Running,
            exit_code: None,
            target: start.target.to_owned(),
            command: start.command.to_vec(),
            started: unix_nanos(),
            ended: None,
            pairs: start.pairs,
            arms: start.arms.to_vec(),
            trials: Vec::new(),
            writer: this_process(),
        };
        let writer = Self { directory, record };

        write_json(&writer.directory, RECORD, &writer.record)?;
        write_bytes(&writer.directory, "experiment.toml", start.experiment)?;
        let comparisons = root.join(COMPARISONS);
        point_latest(&comparisons.join(start.name), Path::new(&writer.record.stamp))?;
        point_latest(&comparisons, &Path::new(start.name).join(&writer.record.stamp))?;
        Ok(writer)
    }

    /// Continues a stored comparison up to `pairs`, with those of its trials that are `kept`.
    pub fn resume(stored: ComparisonReader, kept: Vec<ArmTrial>, pairs: u32) -> Result<Self> {
        let record = ComparisonRecord {
            status: RunStatus::Running,
            exit_code: None,
            ended: None,
            pairs: pairs.max(stored.record.pairs),
            trials: kept,
            writer: this_process(),
            ..stored.record
        };
        write_json(&stored.directory, RECORD, &record)?;
        Ok(Self {
            directory: stored.directory,
            record,
        })
    }

    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// What is recorded so far.
    pub const fn record(&self) -> &ComparisonRecord {
        &self.record
    }

    /// Where runs of an arm go: the root of its run directories.
    pub fn arm_directory(&self, arm: usize) -> PathBuf {
        let folder = self.record.arms.get(arm).map_or("", |arm| arm.folder.as_str());
        self.directory.join(folder)
    }

    /// Adds a trial that has run; durable when this returns.
    pub fn add_trial(&mut self, mut trial: ArmTrial) -> Result<()> {
        let relative_to_comparison = |run: PathBuf| {
            run.strip_prefix(&self.directory)
                .map(Path::to_owned)
                .unwrap_or(run)
        };
        trial.run = trial.run.map(relative_to_comparison);
        self.record.trials.push(trial);
        write_json(&self.directory, RECORD, &self.record)
    }

    /// Records how it ended.
    pub fn finish(&mut self, status: RunStatus, exit_code: u8) -> Result<()> {
        self.record.status = status;
        self.record.exit_code = Some(exit_code);
        self.record.ended = Some(unix_nanos());
        write_json(&self.directory, RECORD, &self.record)
    }
}

/// A new directory `root/comparisons/NAME/STAMP`, and its stamp.
fn create_stamped_directory(root: &Path, name: &str) -> Result<(PathBuf, String)> {
    check_name(name)?;
    let comparisons = root.join(COMPARISONS);
    let parent = comparisons.join(name);
    for directory in [&comparisons, &parent] {
        refuse_link(directory)?;
        std::fs::create_dir_all(directory).map_err(HistoryError::io("create", directory))?;
    }
    fresh_directory(&parent)
}

/// Creates a directory for a comparison of stored runs of the experiment `name`.
///
/// # Errors
/// As [`ComparisonWriter::create`].
pub fn comparison_directory(root: &Path, name: &str) -> Result<PathBuf> {
    create_stamped_directory(root, name).map(|(directory, _)| directory)
}

/// Writes documents into a directory that Tally created, each atomically.
///
/// # Errors
/// If writing to disk fails.
pub fn write_documents(directory: &Path, documents: &[(&str, String)]) -> Result<()> {
    for (name, text) in documents {
        write_bytes(directory, name, text.as_bytes())?;
    }
    Ok(())
}

/// Reads one comparison.
#[derive(Clone, Debug)]
pub struct ComparisonReader {
    directory: PathBuf,
    record: ComparisonRecord,
}

impl ComparisonReader {
    /// Opens `wanted`, named like a run: `latest`, `NAME`, `NAME/STAMP`, a stamp or a path. None if no comparison has that name.
    ///
    /// # Errors
    /// If its directory is a symbolic link, its record is damaged, or it was written by a newer program.
    pub fn open(root: &Path, wanted: &str) -> Result<Option<Self>> {
        let Some(directory) = resolve(&root.join(COMPARISONS), wanted)? else {
            return Ok(None);
        };
        let path = directory.join(RECORD);
        if !path.exists() {
            return Ok(None);
        }
        refuse_link(&directory)?;
        let mut record: ComparisonRecord = read_json(&path)?;
        record.status = current_status(path, record.schema_version, record.status, record.writer)?;
        Ok(Some(Self { directory, record }))
    }

    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// `comparison.json`. The status is `crashed` if the writing process exited without finishing it.
    pub const fn record(&self) -> &ComparisonRecord {
        &self.record
    }

    /// The run directory of a trial, if it is one below this directory.
    pub fn run_directory(&self, trial: &ArmTrial) -> Option<PathBuf> {
        let run = trial.run.as_ref()?;
        let stays_inside = run
            .components()
            .all(|part| matches!(part, std::path::Component::Normal(_)));
        stays_inside.then(|| self.directory.join(run))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn start(arms: &[ArmRecord]) -> ComparisonStart<'_> {
        ComparisonStart {
            name: "burst",
            target: "local",
            command: &[],
            experiment: b"version = 1\n",
            pairs: 2,
            arms,
        }
    }

    fn arm(label: &str, folder: &str) -> ArmRecord {
        ArmRecord {
            label: label.to_owned(),
            folder: folder.to_owned(),
            changes: Vec::new(),
        }
    }

    /// A comparison can be opened by every name that a run would have, and its runs are recorded below it.
    #[test]
    fn a_comparison_is_found_by_every_name() {
        let root = tempfile::tempdir().unwrap();
        let arms = [arm("hpa", "hpa"), arm("protocol=none", "protocol-none")];
        let mut writer = ComparisonWriter::create(root.path(), start(&arms)).unwrap();
        let run = writer.arm_directory(1).join("burst/20260101T101500Z-4f2a");
        let trial = ArmTrial {
            arm: 1,
            pair: 1,
            seed: 42,
            run: Some(run.clone()),
            exit_code: 3,
        };
        writer.add_trial(trial).unwrap();
        writer.finish(RunStatus::Complete, 3).unwrap();
        let path = writer.directory().display().to_string();
        let id = format!("burst/{}", writer.record().stamp);
        for wanted in [
            "latest",
            "burst",
            "burst/latest",
            &writer.record().stamp,
            &id,
            &path,
        ] {
            let reader = ComparisonReader::open(root.path(), wanted).unwrap();
            let reader = reader.unwrap_or_else(|| panic!("{wanted}"));
            assert_eq!(reader.record(), writer.record(), "{wanted}");
            assert_eq!(
                reader.run_directory(&reader.record().trials[0]).as_ref(),
                Some(&run)
            );
        }
        assert!(ComparisonReader::open(root.path(), "other").unwrap().is_none());
    }

    /// A run path that points outside the comparison's directory is ignored, and no run may be named `comparisons`.
    #[test]
    fn nothing_leads_out_of_the_directory() {
        let root = tempfile::tempdir().unwrap();
        assert!(ComparisonWriter::create(root.path(), start(&[arm("x", "../x")])).is_err());
        assert!(check_name(COMPARISONS).is_err());
        let writer = ComparisonWriter::create(root.path(), start(&[arm("x", "x")])).unwrap();
        let reader = ComparisonReader::open(root.path(), "latest").unwrap().unwrap();
        assert_eq!(reader.directory(), writer.directory());
        for run in ["../../x", "/etc"] {
            let trial = ArmTrial {
                arm: 0,
                pair: 1,
                seed: 1,
                run: Some(run.into()),
                exit_code: 0,
            };
            assert_eq!(reader.run_directory(&trial), None, "{run}");
        }
    }
}
