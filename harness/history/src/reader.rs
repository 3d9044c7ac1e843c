//! Reads a run directory: of a run that is finished, still running, or was killed.

use std::io::Read as _;
use std::path::{Component, Path, PathBuf};

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::durable::{open, read_json, refuse_link, write_bytes, write_json};
use crate::environment::Environment;
use crate::error::{HistoryError, Result};
use crate::name::{check_name, is_stamp};
use crate::run::{DISK_FULL_MARK, Document, RunRecord, WRITE_FAILED_MARK, current_status};
use crate::seal::{changed, update_checksum};
use crate::trial::TrialReader;

/// Where the runs of `tally hunt` go, in the runs directory. No experiment can have this name.
pub const HUNTS: &str = "_hunts";

/// Reads one run directory. Its methods fail if a file is missing, damaged or cannot be replaced.
#[derive(Clone, Debug)]
pub struct RunReader {
    directory: PathBuf,
    record: RunRecord,
}

#[expect(clippy::missing_errors_doc, reason = "stated once, on the type")]
impl RunReader {
    /// Opens `wanted`: `latest`, `NAME` or `NAME/latest`, `NAME/STAMP`, a stamp alone, or the path of a run directory.
    ///
    /// # Errors
    /// If there is no such run, its directory is a symbolic link other than `latest`, or it was written by a newer program.
    pub fn open(root: &Path, wanted: &str) -> Result<Self> {
        let missing = || HistoryError::Missing {
            wanted: wanted.into(),
            root: root.into(),
        };
        let directory = resolve(root, wanted)?.ok_or_else(missing)?;
        refuse_link(&directory)?;
        let path = directory.join("run.json");
        if !path.exists() {
            return Err(missing());
        }
        let mut record: RunRecord = read_json(&path)?;
        record.status = current_status(path, record.schema_version, record.status, record.writer)?;
        Ok(Self { directory, record })
    }

    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// `run.json`. The status is `crashed` if the writing process is gone without having ended the run.
    pub fn record(&self) -> &RunRecord {
        &self.record
    }

    /// Why a `crashed` run was not finished, as a clause; none if its writer left no reason, because it was killed.
    pub fn write_failure(&self) -> Option<&'static str> {
        let reasons = [
            (DISK_FULL_MARK, "the disk was full"),
            (WRITE_FAILED_MARK, "its files could not be written"),
        ];
        let marked = reasons
            .into_iter()
            .find(|(mark, _)| self.directory.join(mark).exists());
        marked.map(|(_, reason)| reason)
    }

    /// `NAME/STAMP`.
    pub fn id(&self) -> String {
        format!("{}/{}", self.record.name, self.record.stamp)
    }

    /// The experiment file, byte for byte.
    pub fn experiment(&self) -> Result<Vec<u8>> {
        let path = self.directory.join("experiment.toml");
        let mut text = Vec::new();
        open(&path)?
            .read_to_end(&mut text)
            .map_err(HistoryError::io("read", &path))?;
        Ok(text)
    }

    /// The files that were changed, removed or added since the run ended. Empty for a run that was never sealed because it
    /// did not end.
    pub fn changed(&self) -> Result<Vec<PathBuf>> {
        changed(&self.directory)
    }

    /// `resolved.json`.
    pub fn resolved<T: DeserializeOwned>(&self) -> Result<T> {
        read_json(&self.directory.join("resolved.json"))
    }

    /// `plan.json`.
    pub fn plan<T: DeserializeOwned>(&self) -> Result<T> {
        read_json(&self.directory.join("plan.json"))
    }

    /// `env.json`.
    pub fn environment(&self) -> Result<Environment> {
        read_json(&self.directory.join("env.json"))
    }

    /// A JSON document that was written when the run was evaluated.
    pub fn document<T: DeserializeOwned>(&self, document: Document) -> Result<T> {
        read_json(&self.directory.join(document.file_name()))
    }

    /// Replaces a document of the evaluation and renews only its checksum, so that changes of other files stay visible.
    pub fn write_json<T: Serialize + ?Sized>(&self, document: Document, value: &T) -> Result<()> {
        write_json(&self.directory, document.file_name(), value)?;
        update_checksum(&self.directory, document.file_name())
    }

    /// Like `write_json`, for a text document.
    pub fn write_text(&self, document: Document, text: &str) -> Result<()> {
        write_bytes(&self.directory, document.file_name(), text.as_bytes())?;
        update_checksum(&self.directory, document.file_name())
    }

    /// Its trials, in order.
    pub fn trials(&self) -> Result<Vec<TrialReader>> {
        let parent = self.directory.join("trials");
        if !parent.exists() {
            return Ok(Vec::new());
        }
        let mut trials = Vec::new();
        for entry in std::fs::read_dir(&parent).map_err(HistoryError::io("list", &parent))? {
            let entry = entry.map_err(HistoryError::io("list", &parent))?;
            let number = entry.file_name().to_str().and_then(|name| name.parse().ok());
            if let Some(number) = number
                && entry.path().is_dir()
            {
                trials.push(TrialReader {
                    directory: entry.path(),
                    number,
                });
            }
        }
        trials.sort_by_key(TrialReader::number);
        Ok(trials)
    }
}

/// The directory that `wanted` names, if it can be one.
pub(crate) fn resolve(root: &Path, wanted: &str) -> Result<Option<PathBuf>> {
    if wanted == "latest" {
        return follow_latest(root);
    }
    if is_stamp(wanted) {
        return find_stamp(root, wanted);
    }
    if check_name(wanted).is_ok() && root.join(wanted).is_dir() {
        return follow_latest(&root.join(wanted));
    }

    if let Some((name, run)) = wanted.split_once('/')
        && check_name(name).is_ok()
    {
        if run == "latest" {
            return follow_latest(&root.join(name));
        }
        if is_stamp(run) {
            let candidates = [root.join(wanted), root.join(HUNTS).join(wanted)];
            if let Some(directory) = candidates.into_iter().find(|path| path.is_dir()) {
                return Ok(Some(directory));
            }
        }
    }
    resolve_path(Path::new(wanted.trim_end_matches('/')))
}

/// The run at `path`, which is a `latest` link, a directory with such a link, or the run directory itself.
fn resolve_path(path: &Path) -> Result<Option<PathBuf>> {
    if path.file_name().is_some_and(|name| name == "latest")
        && let Some(parent) = path.parent()
    {
        return follow_latest(parent);
    }
    if path.join("latest").is_symlink() {
        return follow_latest(path);
    }
    Ok(path.is_dir().then(|| path.to_owned()))
}

/// The target of `dir/latest`, if Tally made the link: it must be relative and stay below `dir`.
fn follow_latest(dir: &Path) -> Result<Option<PathBuf>> {
    let link = dir.join("latest");
    let Ok(target) = std::fs::read_link(&link) else {
        return Ok(None);
    };
    let stays_below = target
        .components()
        .all(|part| matches!(part, Component::Normal(_)));
    if !stays_below {
        return Err(HistoryError::Link { path: link });
    }
    Ok(Some(dir.join(target)))
}

/// The run with this stamp, of whichever experiment.
fn find_stamp(root: &Path, stamp: &str) -> Result<Option<PathBuf>> {
    let Ok(entries) = std::fs::read_dir(root) else {
        return Ok(None);
    };
    for entry in entries {
        let entry = entry.map_err(HistoryError::io("list", root))?;
        let kind = entry
            .file_type()
            .map_err(HistoryError::io("examine", &entry.path()))?;
        let candidate = entry.path().join(stamp);
        if kind.is_dir() && candidate.is_dir() {
            return Ok(Some(candidate));
        }
    }
    Ok(None)
}
