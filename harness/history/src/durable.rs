//! Writes documents atomically: temporary file, fsync, rename, fsync of the directory.
//!
//! A `stage_` function leaves out the last step, so that several documents can share it.

use std::fs::{DirBuilder, File, OpenOptions};
use std::io::{BufWriter, Read as _, Write};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use serde::Serialize;
use serde::de::DeserializeOwned;
use tally_secrets::gate::Content;

use crate::error::{HistoryError, Result};

/// Records hold requests, responses and logs, so only their owner may read them.
pub(crate) const PRIVATE_DIRECTORY: u32 = 0o700;
const PRIVATE_FILE: u32 = 0o600;

/// A JSON file of up to this many bytes is parsed in memory. A service's plan has at most 15 MB.
const MAX_BUFFERED_BYTES: u64 = 32 << 20;

/// Creates directories that only their owner may enter.
pub(crate) fn private_dir_builder() -> DirBuilder {
    let mut builder = DirBuilder::new();
    builder.mode(PRIVATE_DIRECTORY);
    builder
}

/// Writes `name` in `dir` without secrets, durably and atomically; a crash leaves the old document or the new one.
pub(crate) fn write_bytes(dir: &Path, name: &str, bytes: &[u8]) -> Result<()> {
    stage_bytes(dir, name, bytes)?;
    sync_directory(dir)
}

/// Like [`write_bytes`], but durable only after [`sync_directory`].
pub(crate) fn stage_bytes(dir: &Path, name: &str, bytes: &[u8]) -> Result<()> {
    stage_verbatim(dir, name, &Content::of_file(name).mask(bytes))
}

/// Like [`write_bytes`], but without masking. Only for Tally's own data that must stay exact, such as checksums.
pub(crate) fn write_verbatim(dir: &Path, name: &str, bytes: &[u8]) -> Result<()> {
    stage_verbatim(dir, name, bytes)?;
    sync_directory(dir)
}

fn stage_verbatim(dir: &Path, name: &str, bytes: &[u8]) -> Result<()> {
    write_atomically(dir, name, |file, path| {
        file.write_all(bytes).map_err(HistoryError::io("write", path))
    })
}

/// Writes `value` as indented JSON with a final newline, streamed, so that a large plan is never in memory twice.
pub(crate) fn write_json<T: Serialize + ?Sized>(dir: &Path, name: &str, value: &T) -> Result<()> {
    stage_json(dir, name, value)?;
    sync_directory(dir)
}

/// Like [`write_json`], but durable only after [`sync_directory`].
pub(crate) fn stage_json<T: Serialize + ?Sized>(dir: &Path, name: &str, value: &T) -> Result<()> {
    write_atomically(dir, name, |file, path| {
        let mut lines = MaskedLines {
            file,
            line: Vec::new(),
        };
        serde_json::to_writer_pretty(&mut lines, value).map_err(HistoryError::json(path))?;
        lines.write_all(b"\n").map_err(HistoryError::io("write", path))
    })
}

/// Passes indented JSON on line by line, without secrets. The last line must end with a newline.
struct MaskedLines<'a> {
    file: &'a mut BufWriter<File>,
    line: Vec<u8>,
}

impl Write for MaskedLines<'_> {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.line.extend_from_slice(bytes);
        if bytes.ends_with(b"\n") {
            self.file.write_all(&Content::Json.mask(&self.line))?;
            self.line.clear();
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        self.file.flush()
    }
}

fn write_atomically(
    dir: &Path,
    name: &str,
    write_content: impl FnOnce(&mut BufWriter<File>, &Path) -> Result<()>,
) -> Result<()> {
    let target = dir.join(name);
    let temporary = dir.join(format!(".{name}.tmp"));
    remove_stale(&temporary)?;
    let mut writer = BufWriter::new(create_new(&temporary)?);
    let written = write_content(&mut writer, &target).and_then(|()| {
        let file = writer
            .into_inner()
            .map_err(|error| HistoryError::io("write", &target)(error.into_error()))?;
        file.sync_all().map_err(HistoryError::io("sync", &target))
    });
    if written.is_err() {
        // The first error is the one to report.
        let _ = remove_stale(&temporary);
        return written;
    }
    std::fs::rename(&temporary, &target).map_err(HistoryError::io("rename to", &target))
}

/// Removes a temporary file that an earlier crash left; a link there is not followed.
fn remove_stale(path: &Path) -> Result<()> {
    match std::fs::remove_file(path) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
            Err(HistoryError::io("remove", path)(error))
        }
        _ => Ok(()),
    }
}

/// A file that did not exist before; never opens something that is already there.
pub(crate) fn create_new(path: &Path) -> Result<File> {
    OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(PRIVATE_FILE)
        .open(path)
        .map_err(HistoryError::io("create", path))
}

/// Opens a file for reading. Anything else under its name (a pipe, a device, a folder) is refused, because reading it might never end.
pub(crate) fn open(path: &Path) -> Result<File> {
    let failed = HistoryError::io("open", path);
    // Checked before it is opened, because opening a pipe waits for a writer.
    match std::fs::metadata(path) {
        Ok(metadata) if metadata.is_file() => File::open(path).map_err(failed),
        Ok(_) => Err(HistoryError::NotAFile {
            path: path.to_owned(),
        }),
        Err(error) => Err(failed(error)),
    }
}

/// Reads a JSON document.
///
/// # Errors
/// If it cannot be read, or is not a `T`.
pub fn read_json<T: DeserializeOwned>(path: &Path) -> Result<T> {
    let mut bytes = Vec::new();
    let mut file = open(path)?;
    let read = (&mut file).take(MAX_BUFFERED_BYTES).read_to_end(&mut bytes);
    // Parsing in memory is several times faster, but the plan of a plug-in may have a gigabyte.
    let parsed = if read.map_err(HistoryError::io("read", path))? as u64 == MAX_BUFFERED_BYTES {
        serde_json::from_reader(std::io::BufReader::new(bytes.as_slice().chain(file)))
    } else {
        serde_json::from_slice(&bytes)
    };
    parsed.map_err(HistoryError::json(path))
}

/// Makes the names in `dir` durable.
pub(crate) fn sync_directory(dir: &Path) -> Result<()> {
    File::open(dir)
        .and_then(|file| file.sync_all())
        .map_err(HistoryError::io("sync", dir))
}

/// Points the symbolic link `dir/latest` at `target` (relative), replacing an older one in one step.
pub(crate) fn point_latest(dir: &Path, target: &Path) -> Result<()> {
    let link = dir.join("latest");
    // Tally only makes links here. A regular file belongs to the user, and the rename would destroy it.
    if link.symlink_metadata().is_ok_and(|found| found.is_file()) {
        return Err(HistoryError::io("create", &link)(
            std::io::ErrorKind::AlreadyExists.into(),
        ));
    }
    let temporary: PathBuf = dir.join(format!(".latest.{}.tmp", std::process::id()));
    remove_stale(&temporary)?;
    std::os::unix::fs::symlink(target, &temporary).map_err(HistoryError::io("create", &temporary))?;
    std::fs::rename(&temporary, &link).map_err(HistoryError::io("rename to", &link))?;
    sync_directory(dir)
}

/// Fails if `path` exists and is a symbolic link.
pub(crate) fn refuse_link(path: &Path) -> Result<()> {
    match std::fs::symlink_metadata(path) {
        Ok(metadata) if metadata.file_type().is_symlink() => Err(HistoryError::Link {
            path: path.to_owned(),
        }),
        Ok(_) => Ok(()),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(HistoryError::io("examine", path)(error)),
    }
}
