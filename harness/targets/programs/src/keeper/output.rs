//! Copies what a program prints to its log.

use std::io;

use super::log::Log;

/// Limits on the bytes per read and per round, so that endless output cannot stall the keeper.
const READ: usize = 64 << 10;
const ROUND: usize = 16 * READ;

/// Copies what was written, as much as one round allows.
pub(super) fn copy(mut read: impl FnMut(&mut [u8]) -> io::Result<usize>, log: &mut Log) {
    let mut buffer = vec![0; READ];
    let mut copied = 0;
    while copied < ROUND {
        match read(&mut buffer) {
            Ok(length) if length > 0 => {
                log.write(&buffer[..length]);
                copied += length;
            }
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            // Nothing more is there.
            Ok(_) | Err(_) => return,
        }
    }
}
