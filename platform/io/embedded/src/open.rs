//! Opening the file: locking it, checking it, replaying its log, loading the queues.

use std::fs::{self, File};
use std::io::ErrorKind;
use std::os::unix::fs::OpenOptionsExt as _;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};

use redb::{Database, DatabaseError, ReadableTable, StorageError, WriteTransaction};
use tally_substrate::{Queues, Settings};

use crate::disk::{DiskFile, FileKind};
use crate::limits::{CACHE_BYTES, FULL_CHECK_MAX_ROWS};
use crate::log::Log;
use crate::storage::Storage;
use crate::tables::{COUNTERS, FORMAT_CLOSED, FORMAT_KEY, FORMAT_WITH_LOG, OPENINGS_KEY, SALT_KEY, Tables};
use crate::{Disk, Error};

/// Name of the file in a data directory.
const DEFAULT_FILE_NAME: &str = "tally.redb";

/// The file that a path means: itself, or `tally.redb` in it if it is a directory.
pub(crate) fn database_path(path: &Path) -> PathBuf {
    if path.is_dir() {
        path.join(DEFAULT_FILE_NAME)
    } else {
        path.to_owned()
    }
}

/// The write-ahead log of a file.
fn log_path(file: &Path) -> PathBuf {
    let mut name = file.as_os_str().to_owned();
    name.push("-wal");
    name.into()
}

/// Opens or creates the file and loads its queues, every undeleted message visible.
pub(crate) fn open(file: &Path, settings: Settings, disk: &Disk) -> Result<(Storage, Log, Queues), Error> {
    let io_error = |error: std::io::Error| Error::Io {
        path: file.to_owned(),
        detail: error.to_string(),
    };
    let directory = match file.parent() {
        Some(parent) if parent != Path::new("") => parent,
        _ => Path::new("."),
    };
    fs::create_dir_all(directory).map_err(io_error)?;

    // redb trusts its checksums, but a damaged file can still lead it to an assertion.
    let opened = catch_unwind(AssertUnwindSafe(|| {
        let database = open_database(file, disk)?;
        let log_file = log_path(file);
        let log = open_file(&log_file, FileKind::Log, disk).map_err(|error| Error::Io {
            path: log_file,
            detail: error.to_string(),
        })?;
        // The directory has to be synced too, or a new file may vanish in a crash.
        File::open(directory)
            .and_then(|directory| directory.sync_all())
            .map_err(io_error)?;
        load(database, Log::new(log), settings).map_err(|error| open_error(file, &error))
    }));
    opened.unwrap_or_else(|_| Err(corrupt(file, &"its pages contradict each other")))
}

fn open_file(path: &Path, kind: FileKind, disk: &Disk) -> Result<DiskFile, DatabaseError> {
    let mut options = File::options();
    options.read(true).write(true).create(true).truncate(false);
    if kind == FileKind::Log {
        // The log has the same data as the tables, which their owner may have made private.
        options.mode(0o600);
    }
    Ok(DiskFile::new(options.open(path)?, kind, disk.clone()))
}

fn open_database(path: &Path, disk: &Disk) -> Result<Database, Error> {
    open_file(path, FileKind::Tables, disk)
        .and_then(|file| {
            Database::builder()
                .set_cache_size(CACHE_BYTES)
                .create_with_backend(file)
        })
        .map_err(|error| match error {
            DatabaseError::DatabaseAlreadyOpen | DatabaseError::LockProtocolMismatch => Error::InUse {
                path: path.to_owned(),
            },
            // The two excluded kinds mean wrong or truncated contents, not a failing disk.
            DatabaseError::Storage(StorageError::Io(error))
                if !matches!(error.kind(), ErrorKind::InvalidData | ErrorKind::UnexpectedEof) =>
            {
                Error::Io {
                    path: path.to_owned(),
                    detail: error.to_string(),
                }
            }
            other => corrupt(path, &other),
        })
}

/// Classifies an error of opening; a failing disk does not mean that the file is corrupt.
fn open_error(file: &Path, error: &redb::Error) -> Error {
    match error {
        redb::Error::Io(_) | redb::Error::PreviousIo => Error::Io {
            path: file.to_owned(),
            detail: error.to_string(),
        },
        _ => corrupt(file, error),
    }
}

fn corrupt(file: &Path, detail: &dyn std::fmt::Display) -> Error {
    Error::Corrupt {
        path: file.to_owned(),
        detail: detail.to_string(),
    }
}

/// Counts this opening in the file, which also proves that it can be written, and reads the list of messages. Their bodies
/// stay in the file.
fn load(database: Database, mut log: Log, settings: Settings) -> Result<(Storage, Log, Queues), redb::Error> {
    let mut transaction = database.begin_write()?;
    let (queues, is_large) = {
        let openings = next_opening_number(&transaction)?;
        let mut tables = Tables::open(&transaction)?;
        if tables.counter(FORMAT_KEY)? == FORMAT_WITH_LOG {
            for changes in log.recover(tables.counter(SALT_KEY)?)? {
                tables.apply(&changes)?;
            }
        } else {
            log.allocate()?;
        }
        tables.set_salt(Some(log.salt()))?;
        tables.counters.insert(OPENINGS_KEY, openings)?;

        // redb notices a damaged page only when it reads it. In a larger file that may be later, and ends the process then.
        for row in tables.metadata.iter()?.take(FULL_CHECK_MAX_ROWS as usize) {
            row?;
        }

        let mut queues = Queues::persisted(settings, openings);
        tables.for_each_message(|id, placement, bytes| queues.restore_evicted(id, placement, bytes))?;
        (queues, tables.needs_quick_repair()?)
    };

    transaction.set_quick_repair(is_large);
    transaction.commit()?;
    Ok((Storage::new(database)?, log, queues))
}

/// The count of openings, including this one. Refuses an unknown layout before any other table is opened, because its tables
/// may have other types.
fn next_opening_number(transaction: &WriteTransaction) -> Result<u64, redb::Error> {
    let counters = transaction.open_table(COUNTERS)?;
    let counter = |key| Ok::<_, redb::Error>(counters.get(key)?.map_or(0, |value| value.value()));
    let openings = counter(OPENINGS_KEY)? + 1;
    let format = counter(FORMAT_KEY)?;
    // A new file has no layout number yet.
    if !matches!(format, FORMAT_CLOSED | FORMAT_WITH_LOG) && openings > 1 {
        return Err(redb::Error::Corrupted(format!(
            "its layout is {format}, this program reads {FORMAT_CLOSED} and {FORMAT_WITH_LOG}"
        )));
    }
    Ok(openings)
}
