//! Reads a whole file, up to a limit.

use std::fs::File;
use std::io::Read;
use std::path::Path;

use crate::error::{TableError, unreadable};
use crate::text::{beginning, into_text, refuse_nul};

const FIRST_READ_BYTES: u64 = 64 << 10;

/// The problem of an input that has more than `limit` bytes, a whole number of MiB.
pub fn too_large(limit: u64) -> TableError {
    let size = match limit >> 20 {
        mib if mib % 1_024 == 0 => format!("{} GiB", mib / 1_024),
        mib => format!("{mib} MiB"),
    };
    TableError::new(
        format!("is larger than {size}, the limit for this kind of file"),
        "",
    )
}

/// Appends the rest of `source` to `bytes`, which never grows beyond `limit`.
///
/// # Errors
/// If it cannot be read, or is longer.
pub fn read_rest(mut source: impl Read, bytes: &mut Vec<u8>, limit: u64) -> Result<(), TableError> {
    while (bytes.len() as u64) < limit {
        let length = bytes.len() as u64;
        // Doubles the buffer, but not beyond the limit.
        let chunk_bytes = length.max(FIRST_READ_BYTES).min(limit - length);
        if bytes.try_reserve_exact(chunk_bytes as usize).is_err() {
            let message = format!("does not fit into memory after {} MiB", length >> 20);
            return Err(TableError::new(message, ""));
        }
        let bytes_read = source
            .by_ref()
            .take(chunk_bytes)
            .read_to_end(bytes)
            .map_err(unreadable)?;
        if (bytes_read as u64) < chunk_bytes {
            bytes.shrink_to_fit();
            return Ok(());
        }
    }
    // The limit is reached, so a single further byte is too much.
    match source.take(1).read_to_end(&mut Vec::new()).map_err(unreadable)? {
        0 => Ok(()),
        _ => Err(too_large(limit)),
    }
}

/// Reads a file of at most `limit` bytes. A larger regular file is refused unread, a pipe or device when it passes the limit.
///
/// # Errors
/// If it cannot be read, or is larger; the problem names the file.
pub fn read_bytes(path: &Path, limit: u64) -> Result<Vec<u8>, TableError> {
    let mut bytes = Vec::new();
    let read = open(path, limit).and_then(|file| read_rest(file, &mut bytes, limit));
    read.map_err(|problem| problem.in_file(Some(&path.display().to_string())))?;
    Ok(bytes)
}

/// Reads a file as [`read_bytes`] does, and decodes it as [`crate::text()`] does. What does not begin as text is not read further.
///
/// # Errors
/// If the file cannot be read, is too large, or cannot be decoded.
pub fn read_text(path: &Path, limit: u64) -> Result<String, TableError> {
    let read = || {
        let (mut file, mut bytes) = (open(path, limit)?, Vec::new());
        file.by_ref()
            .take(FIRST_READ_BYTES.min(limit))
            .read_to_end(&mut bytes)
            .map_err(unreadable)?;
        // Refuses a binary file before the rest is read.
        refuse_nul(beginning(&bytes).as_bytes())?;
        read_rest(file, &mut bytes, limit)?;
        into_text(bytes)
    };
    read().map_err(|problem| problem.in_file(Some(&path.display().to_string())))
}

fn open(path: &Path, limit: u64) -> Result<File, TableError> {
    let file = File::open(path).map_err(unreadable)?;
    if file.metadata().map_err(unreadable)?.len() > limit {
        return Err(too_large(limit));
    }
    Ok(file)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_endless_device_is_refused_at_its_beginning() {
        let problem = read_text(Path::new("/dev/zero"), 64 << 20).unwrap_err();
        assert!(problem.message.contains("not text"), "{problem}");
    }

    /// The limit itself is allowed, and an endless input takes no more memory than the limit.
    #[test]
    fn reading_stops_at_the_limit() {
        const LIMIT: u64 = 3 << 20;
        let mut bytes = Vec::new();
        read_rest(std::io::repeat(b'a').take(LIMIT), &mut bytes, LIMIT).unwrap();
        assert_eq!(bytes.len() as u64, LIMIT);
        let mut bytes = Vec::new();
        let problem = read_rest(std::io::repeat(b'a'), &mut bytes, LIMIT).unwrap_err();
        assert!(problem.message.contains("3 MiB"), "{problem}");
        assert!(bytes.capacity() as u64 <= LIMIT);
    }
}
