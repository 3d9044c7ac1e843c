//! Keeps compiled code on disk, so that an interpreter is compiled once for a machine and not for each member.
//!
//! wasmtime's cache writes everything that is compiled to a file, as a Zstandard frame without a checksum. So damaged
//! code would run, and a handler's memory would stay on disk with whatever it derived from its variables. After each
//! compilation, [`CodeCache::settle`] therefore removes the new entries of memories, and gives the others a checksum.
//! wasmtime compiles again if it cannot decompress an entry. Any process may do this for any entry, so one that is
//! killed leaves nothing for long.

use std::fs::{self, DirBuilder, File};
use std::io::{self, Read as _, Write as _};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use wasmtime::{Cache, CacheConfig};

use crate::split::MEMORY_EXPORT;

/// Beyond these, wasmtime removes the entries that were used longest ago.
const MAX_ENTRIES: u64 = 1_000;
const MAX_BYTES: u64 = 512 << 20;
/// The extension of an entry that wasmtime is still writing. While such a file exists, nobody else can write that entry.
const UNFINISHED_EXTENSION: &str = "wip-atomic-write-mod";
/// An unfinished entry of this age has lost its writer.
const ABANDONED_AFTER: Duration = Duration::from_secs(10);
/// `Content_Checksum_flag` in the fifth byte of a frame (RFC 8878, section 3.1.1.1.1).
const CHECKSUM_FLAG: u8 = 1 << 2;

/// Where this user's compiled code is kept; none without a home.
pub(crate) fn directory() -> Option<PathBuf> {
    let base = std::env::var_os("XDG_CACHE_HOME").map(PathBuf::from);
    let base = base.filter(|base| base.is_absolute());
    Some(
        base.or_else(|| Some(std::env::home_dir()?.join(".cache")))?
            .join("tally/code"),
    )
}

pub(crate) struct CodeCache {
    pub(crate) inner: Cache,
    /// It holds wasmtime's directory, from which that removes every file that it does not know, and our temporary files.
    directory: PathBuf,
}

impl CodeCache {
    /// None if the directory cannot be made. It may be read-only, as in a pod.
    pub(crate) fn open(directory: &Path) -> Option<Self> {
        DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(directory)
            .ok()?;
        let mut config = CacheConfig::new();
        config
            .with_directory(directory.join("wasmtime"))
            .with_file_count_soft_limit(MAX_ENTRIES)
            .with_files_total_size_soft_limit(MAX_BYTES)
            .with_baseline_compression_level(1)
            // Compressing a popular entry again would drop its checksum.
            .with_optimized_compression_usage_counter_threshold(u64::MAX);
        Some(Self {
            inner: Cache::new(config).ok()?,
            directory: directory.to_owned(),
        })
    }

    pub(crate) fn is_writable(&self) -> bool {
        tempfile::tempfile_in(&self.directory).is_ok()
    }

    /// Removes the new entries of memories, and gives the other new ones a checksum. Another process may be doing the
    /// same, so a file that has gone is no error.
    pub(crate) fn settle(&self) {
        let children = |directory: PathBuf| fs::read_dir(directory).into_iter().flatten().flatten();
        let versions = children(self.inner.directory().join("modules"));
        for file in versions.flat_map(|version| children(version.path())) {
            let path = file.path();
            match path.extension() {
                None if settle_entry(&path, &self.directory).is_err() => drop(fs::remove_file(path)),
                Some(extension) if extension == UNFINISHED_EXTENSION && is_abandoned(&path) => {
                    drop(fs::remove_file(path));
                }
                _ => {}
            }
        }
    }
}

fn is_abandoned(path: &Path) -> bool {
    let modified = fs::metadata(path).and_then(|metadata| metadata.modified());
    modified.is_ok_and(|time| time.elapsed().is_ok_and(|age| age > ABANDONED_AFTER))
}

fn settle_entry(path: &Path, scratch: &Path) -> io::Result<()> {
    let mut header = [0; 5];
    File::open(path)?.read_exact(&mut header)?;
    if header[4] & CHECKSUM_FLAG != 0 {
        return Ok(());
    }
    let content = zstd::decode_all(File::open(path)?)?;
    if memchr::memmem::find(&content, MEMORY_EXPORT.as_bytes()).is_some() {
        return fs::remove_file(path);
    }

    let mut encoder = zstd::Encoder::new(tempfile::NamedTempFile::new_in(scratch)?, 0)?;
    encoder.include_checksum(true)?;
    encoder.write_all(&content)?;
    encoder.finish()?.persist(path)?;
    Ok(())
}
