//! Tells whether a process listens on a TCP port.

use std::fs;
use std::path::{Path, PathBuf};

/// `TCP_LISTEN` in the column `st` of `/proc/net/tcp`.
const LISTEN: &str = "0A";

/// Whether the process with this directory in `/proc` is seen to hold a listening socket.
pub(crate) fn is_listening(process: &Path) -> bool {
    let descriptors = fs::read_dir(process.join("fd")).into_iter().flatten().flatten();
    let open: Vec<PathBuf> = descriptors
        .filter_map(|entry| fs::read_link(entry.path()).ok())
        .collect();
    let is_own_listener = |line: &str| {
        let columns: Vec<&str> = line.split_whitespace().collect();
        let [_, _, _, state, _, _, _, _, _, inode, ..] = columns[..] else {
            return false;
        };
        state == LISTEN && open.contains(&PathBuf::from(format!("socket:[{inode}]")))
    };
    ["net/tcp", "net/tcp6"]
        .into_iter()
        .filter_map(|table| fs::read_to_string(process.join(table)).ok())
        .any(|table| table.lines().any(is_own_listener))
}
