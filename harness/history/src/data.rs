//! The data directories of a trial's programs, `data-NNNN/PROGRAM` in the run folder: opened to the programs, then kept or removed.

use std::ffi::OsStr;
use std::fs::Permissions;
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use crate::durable::PRIVATE_DIRECTORY;
use crate::error::{HistoryError, Result};

/// Lets other users pass through a directory without listing it.
const TRAVERSE_ONLY_MODE: u32 = 0o711;

/// Whether `name`, in a run folder, holds the data of programs rather than records.
pub(crate) fn is_data_directory(name: &OsStr) -> bool {
    let number = name.to_str().and_then(|name| name.strip_prefix("data-"));
    number.is_some_and(|number| number.parse::<u32>().is_ok())
}

/// While this exists, programs that switch to another user, as nginx and PostgreSQL do, can reach their data directories. The
/// records on the way stay private by their own modes.
#[derive(Debug)]
pub struct DataAccess(Vec<PathBuf>);

impl DataAccess {
    /// Lets other users pass through the run folder that contains `data` and, in a comparison, the comparison's folder.
    ///
    /// # Errors
    /// If the mode of a folder cannot be changed.
    pub fn open(data: &Path) -> Result<Self> {
        let run = data.parent().into_iter();
        // The folder of a comparison is four levels up: COMPARISON/ARM/NAME/STAMP/data-NNNN
        let comparison = data.ancestors().nth(4);
        let comparison = comparison.filter(|folder| folder.join(crate::name::COMPARISON_RECORD).is_file());
        let mut access = Self(Vec::new());
        for folder in run.chain(comparison) {
            set_mode(folder, TRAVERSE_ONLY_MODE).map_err(HistoryError::io("change the mode of", folder))?;
            access.0.push(folder.to_owned());
        }
        Ok(access)
    }

    /// The folders that it has opened.
    pub fn folders(&self) -> &[PathBuf] {
        &self.0
    }

    /// Whether `folder` is as [`open`](Self::open) leaves it.
    pub fn is_open(folder: &Path) -> bool {
        let metadata = folder.symlink_metadata();
        metadata.is_ok_and(|metadata| metadata.permissions().mode() & 0o777 == TRAVERSE_ONLY_MODE)
    }

    /// Makes one of its folders private again.
    pub fn close(folder: &Path) {
        // If this fails, the records are still private.
        let _stays_passable = set_mode(folder, PRIVATE_DIRECTORY);
    }
}

impl Drop for DataAccess {
    fn drop(&mut self) {
        for folder in &self.0 {
            Self::close(folder);
        }
    }
}

fn set_mode(path: &Path, mode: u32) -> io::Result<()> {
    std::fs::set_permissions(path, Permissions::from_mode(mode))
}

/// Removes the empty directories in `data`, and `data` itself if nothing is left. Returns what remains.
pub fn keep_data(data: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(data).into_iter().flatten().flatten();
    let mut kept = Vec::new();
    for path in entries.map(|entry| entry.path()) {
        // `remove_dir` fails unless the directory is empty.
        if std::fs::remove_dir(&path).is_err() {
            kept.push(path);
        }
    }
    let _not_empty = std::fs::remove_dir(data);
    kept.sort();
    kept
}

/// Removes `data` with everything in it, also directories that a program made read-only.
///
/// # Errors
/// If something cannot be removed, such as the files of another user.
pub fn remove_data(data: &Path) -> Result<()> {
    if !data.exists() || std::fs::remove_dir_all(data).is_ok() {
        return Ok(());
    }
    // Make every directory writable, then try again.
    let mut unvisited = vec![data.to_owned()];
    while let Some(directory) = unvisited.pop() {
        // Reported below if it matters.
        let _not_ours = set_mode(&directory, PRIVATE_DIRECTORY);
        let entries = std::fs::read_dir(&directory).into_iter().flatten().flatten();
        // Symbolic links are not followed.
        let subdirectories = entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
        unvisited.extend(subdirectories.map(|entry| entry.path()));
    }
    std::fs::remove_dir_all(data).map_err(HistoryError::io("remove", data))
}
