//! Looks for writes behind a symbolic link that leads out of a disk. A power loss cannot undo those.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::time::{Duration, SystemTime};

/// How many directory entries are examined behind one link.
const MAX_ENTRIES: usize = 100_000;

/// Whether a regular file at or below `target` has changed after `since`, or there are too many to tell. The disk
/// itself, at `mount_path`, is left out.
pub(crate) fn may_be_written(target: &Path, mount_path: &Path, since: SystemTime) -> bool {
    let mut unvisited = vec![target.to_owned()];
    let mut visited = BTreeSet::new();
    for _ in 0..MAX_ENTRIES {
        let Some(path) = unvisited.pop() else {
            return false;
        };
        if path.starts_with(mount_path) {
            continue;
        }
        let Ok(metadata) = fs::metadata(&path) else {
            continue;
        };
        // Unlike the modification time, the change time cannot be set by a program.
        let changed = Duration::from_secs(metadata.ctime().try_into().unwrap_or(0))
            + Duration::from_nanos(metadata.ctime_nsec().unsigned_abs());
        if metadata.is_file() && SystemTime::UNIX_EPOCH + changed > since {
            return true;
        }
        if metadata.is_dir() && visited.insert((metadata.dev(), metadata.ino())) {
            let entries = fs::read_dir(&path).into_iter().flatten().flatten();
            let room = MAX_ENTRIES - unvisited.len();
            unvisited.extend(entries.map(|entry| entry.path()).take(room));
        }
    }
    true
}
