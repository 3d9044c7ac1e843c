//! Reads sparse files, whose holes can be far larger than the disk that holds them.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;

use rustix::fs::{SeekFrom, seek};
use rustix::io::Errno;

/// A range of at most this many bytes is not searched for holes.
const MAX_UNSEARCHED_BYTES: u64 = 64 << 10;

/// The parts of `bytes` that may hold data.
pub(crate) fn without_large_holes(file: &File, mut bytes: Range<u64>) -> io::Result<Vec<Range<u64>>> {
    let mut parts = Vec::new();
    while bytes.end.saturating_sub(bytes.start) > MAX_UNSEARCHED_BYTES {
        let start = match seek(file, SeekFrom::Data(bytes.start)) {
            Ok(start) if start < bytes.end => start,
            // Only a hole remains. `ENXIO` means that there is no more data in the file.
            Ok(_) | Err(Errno::NXIO) => return Ok(parts),
            Err(error) => return Err(error.into()),
        };
        let end = seek(file, SeekFrom::Hole(start))?.min(bytes.end);
        parts.push(start..end);
        bytes.start = end;
    }
    if !bytes.is_empty() {
        parts.push(bytes);
    }
    Ok(parts)
}

/// Fills `buffer`, with zeros for what is beyond the end of the file.
pub(crate) fn read_padded(file: &File, buffer: &mut [u8], offset: u64) -> io::Result<()> {
    let mut filled = 0;
    while filled < buffer.len() {
        match file.read_at(&mut buffer[filled..], offset + filled as u64)? {
            0 => break,
            length => filled += length,
        }
    }
    buffer[filled..].fill(0);
    Ok(())
}
