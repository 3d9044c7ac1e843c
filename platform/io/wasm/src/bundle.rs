//! Collects the files of a handler or of an interpreter's library from the disk.

use std::collections::BTreeMap;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use crate::limits::{MAX_BUNDLE_BYTES, MAX_BUNDLE_ENTRIES, MAX_PATH_BYTES};

/// Why files cannot be bundled.
#[derive(Debug, thiserror::Error)]
pub enum BundleError {
    /// A file or directory cannot be read.
    #[error("{}: {error}", path.display())]
    Unreadable {
        /// Its path on the disk.
        path: PathBuf,
        /// What the system said.
        error: io::Error,
    },
    /// A guest could not name the file.
    #[error("{:.300}: the path is not UTF-8, or has more than {MAX_PATH_BYTES} bytes", .0.display().to_string())]
    BadPath(PathBuf),
    /// There is more than a function can have.
    #[error(
        "a handler has at most {} MiB in {MAX_BUNDLE_ENTRIES} files and directories, which {} exceeds. Keep virtual environments \
         and `node_modules` outside its directory, or give them a name that starts with a dot",
        MAX_BUNDLE_BYTES >> 20,
        .0.display()
    )]
    TooLarge(PathBuf),
}

/// Files by the paths that a guest sees.
#[derive(Default)]
pub(crate) struct Bundle {
    pub(crate) contents_by_path: BTreeMap<String, Vec<u8>>,
    bytes: usize,
    /// Files and directories. Counting both also ends a walk along links that form a cycle.
    entry_count: usize,
}

impl Bundle {
    /// Adds a file, or all that is in a directory, as `guest_path`. It follows links, and leaves out hidden files, such as `.git`
    /// and `.env`, and Python's caches, which are for the host's interpreter.
    pub(crate) fn add(&mut self, path: &Path, guest_path: String) -> Result<(), BundleError> {
        let unreadable = |error| BundleError::Unreadable {
            path: path.to_owned(),
            error,
        };
        self.entry_count += 1;
        if self.entry_count > MAX_BUNDLE_ENTRIES {
            return Err(BundleError::TooLarge(path.to_owned()));
        }
        if guest_path.len() > MAX_PATH_BYTES {
            return Err(BundleError::BadPath(path.to_owned()));
        }

        let metadata = std::fs::metadata(path).map_err(unreadable)?;
        if metadata.is_file() {
            let content = read_at_most(path, MAX_BUNDLE_BYTES - self.bytes).map_err(unreadable)?;
            let content = content.ok_or_else(|| BundleError::TooLarge(path.to_owned()))?;
            self.bytes += content.len();
            self.contents_by_path.insert(guest_path, content);
        } else if metadata.is_dir() {
            for entry in std::fs::read_dir(path).map_err(unreadable)? {
                let entry = entry.map_err(unreadable)?;
                let name = entry.file_name();
                if name.as_encoded_bytes().starts_with(b".") || name == "__pycache__" {
                    continue;
                }
                let name = name.to_str().ok_or_else(|| BundleError::BadPath(entry.path()))?;
                self.add(&entry.path(), format!("{guest_path}/{name}"))?;
            }
        }
        Ok(())
    }
}

/// The content of a file; none if it has more than `limit` bytes.
pub(crate) fn read_at_most(path: &Path, limit: usize) -> io::Result<Option<Vec<u8>>> {
    let mut content = Vec::new();
    std::fs::File::open(path)?
        .take(limit as u64 + 1)
        .read_to_end(&mut content)?;
    Ok((content.len() <= limit).then_some(content))
}
