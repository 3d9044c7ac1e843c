//! `BLAKE3SUMS`: one line per file, as `b3sum` writes and checks them.

use std::io::Read as _;
use std::path::{Path, PathBuf};

use crate::data::is_data_directory;
use crate::durable::{open, write_verbatim};
use crate::error::{HistoryError, Result};

/// The name of the list.
const CHECKSUM_FILE: &str = "BLAKE3SUMS";

/// Writes the checksums of everything in a run directory, in the order of the paths.
///
/// # Errors
/// If a file cannot be read or the list cannot be written.
pub fn seal(directory: &Path) -> Result<()> {
    let mut files = Vec::new();
    list_files(directory, Path::new(""), &mut files)?;
    files.sort();
    let mut text = String::new();
    for file in files {
        let sum = checksum(&directory.join(&file))?;
        text.push_str(&format!("{sum}  {}\n", file.display()));
    }
    write_verbatim(directory, CHECKSUM_FILE, text.as_bytes())
}

/// Compares a run directory with its checksums and returns the files that are missing, changed or not listed.
///
/// # Errors
/// If there are no checksums or a file cannot be read.
pub fn verify_seal(directory: &Path) -> Result<Vec<PathBuf>> {
    let text = read_checksum_file(directory)?;
    let mut unmatched_files = Vec::new();
    list_files(directory, Path::new(""), &mut unmatched_files)?;
    let mut changed = Vec::new();
    for line in text.lines() {
        let Some((sum, name)) = line.split_once("  ") else {
            continue;
        };
        match unmatched_files.iter().position(|file| file == Path::new(name)) {
            None => changed.push(PathBuf::from(name)),
            Some(index) => {
                let file = unmatched_files.swap_remove(index);
                if checksum(&directory.join(&file))? != sum {
                    changed.push(file);
                }
            }
        }
    }
    // What no line matched was added after the run.
    changed.extend(unmatched_files);
    changed.sort();
    Ok(changed)
}

/// Like `verify_seal`, but returns no files for an unfinished run, which has no checksums.
pub(crate) fn changed(directory: &Path) -> Result<Vec<PathBuf>> {
    if directory.join(CHECKSUM_FILE).exists() {
        verify_seal(directory)
    } else {
        Ok(Vec::new())
    }
}

/// A text that names the files that changed since the run ended; none if there are none.
pub fn describe_changes(files: &[PathBuf]) -> Option<String> {
    const MAX_NAMES_SHOWN: usize = 5;
    let names: Vec<String> = files
        .iter()
        .take(MAX_NAMES_SHOWN)
        .map(|file| file.display().to_string())
        .collect();
    let more = match files.len().saturating_sub(MAX_NAMES_SHOWN) {
        0 => String::new(),
        more => format!(" and {more} more"),
    };
    (!files.is_empty()).then(|| {
        format!(
            "{} file(s) of this run were changed, added or removed after it ended: {}{more}",
            files.len(),
            names.join(", ")
        )
    })
}

/// Updates the checksum of one file that was written after the end of the run. The others stay as they are, so that changes
/// by others are not hidden. A run without checksums gets them all.
pub(crate) fn update_checksum(directory: &Path, name: &str) -> Result<()> {
    if !directory.join(CHECKSUM_FILE).exists() {
        return seal(directory);
    }
    let new_line = format!("{}  {name}", checksum(&directory.join(name))?);
    let text = read_checksum_file(directory)?;
    let mut lines: Vec<&str> = text.lines().collect();
    lines.retain(|line| line.split_once("  ").is_none_or(|(_, file)| file != name));
    lines.push(&new_line);
    lines.sort_by_key(|line| line.split_once("  ").map(|(_, file)| Path::new(file)));
    write_verbatim(directory, CHECKSUM_FILE, (lines.join("\n") + "\n").as_bytes())
}

fn read_checksum_file(directory: &Path) -> Result<String> {
    let path = directory.join(CHECKSUM_FILE);
    let mut text = String::new();
    open(&path)?
        .read_to_string(&mut text)
        .map_err(HistoryError::io("read", &path))?;
    Ok(text)
}

/// Adds the regular files under `subdirectory` to `files`, as paths relative to `directory`. Skips links, temporary
/// files, the data of programs and the checksum file.
fn list_files(directory: &Path, subdirectory: &Path, files: &mut Vec<PathBuf>) -> Result<()> {
    let path = directory.join(subdirectory);
    for entry in std::fs::read_dir(&path).map_err(HistoryError::io("list", &path))? {
        let entry = entry.map_err(HistoryError::io("list", &path))?;
        let name = entry.file_name();
        let kind = entry
            .file_type()
            .map_err(HistoryError::io("examine", &entry.path()))?;
        let is_temporary = name.as_encoded_bytes().starts_with(b".");
        let is_top_level = subdirectory.as_os_str().is_empty();
        if is_top_level && is_data_directory(&name) {
            continue;
        }
        if kind.is_dir() {
            list_files(directory, &subdirectory.join(&name), files)?;
        } else if kind.is_file() && !is_temporary && name != CHECKSUM_FILE {
            files.push(subdirectory.join(&name));
        }
    }
    Ok(())
}

fn checksum(path: &Path) -> Result<String> {
    let mut hasher = blake3::Hasher::new();
    hasher
        .update_reader(open(path)?)
        .map_err(HistoryError::io("read", path))?;
    Ok(hasher.finalize().to_hex().to_string())
}
