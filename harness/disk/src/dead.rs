//! Unmounts the disks whose process was killed. Every call on such a mount fails, so its run directory cannot even be removed.

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt as _;
use std::path::PathBuf;
use std::sync::mpsc::sync_channel;
use std::time::{Duration, Instant};

use rustix::io::Errno;

use crate::mount::{SOURCE, detach};

/// The kernel answers at once for a dead mount. A live one hangs for as long as its process is stopped.
const PROBE_TIMEOUT: Duration = Duration::from_millis(250);

/// Unmounts this user's dead disks, and returns where they were. Those of running trials stay.
pub fn clear_dead_mounts() -> Vec<PathBuf> {
    let mounts = own_mounts();
    let (dead_sender, dead_receiver) = sync_channel(mounts.len());
    for mount in mounts {
        let dead_sender = dead_sender.clone();
        std::thread::spawn(move || {
            if rustix::fs::statfs(&mount).err() == Some(Errno::NOTCONN) {
                let _too_late = dead_sender.send(mount);
            }
        });
    }
    // Lets the receiver stop as soon as every probe has finished.
    drop(dead_sender);
    let deadline = Instant::now() + PROBE_TIMEOUT;
    let next_dead_mount = || {
        dead_receiver
            .recv_timeout(deadline.saturating_duration_since(Instant::now()))
            .ok()
    };
    let mut cleared: Vec<PathBuf> = std::iter::from_fn(next_dead_mount).collect();
    for mount in &cleared {
        detach(mount);
    }
    // `detach` reports no errors, so check which mounts are really gone.
    cleared.retain(|mount| !own_mounts().contains(mount));
    cleared
}

fn own_mounts() -> Vec<PathBuf> {
    let table = std::fs::read("/proc/self/mounts").unwrap_or_default();
    disks_in(&table, rustix::process::getuid().as_raw())
}

/// The disks of `user` in a table of mounts (fstab(5)).
fn disks_in(table: &[u8], user: u32) -> Vec<PathBuf> {
    let owner = format!("user_id={user}");
    let disk = |line: &[u8]| {
        let fields: Vec<&[u8]> = line.split(|byte| *byte == b' ').collect();
        let [source, path, kind, options, ..] = fields[..] else {
            return None;
        };
        let is_own = options
            .split(|byte| *byte == b',')
            .any(|option| option == owner.as_bytes());
        (source == SOURCE.as_bytes() && kind.starts_with(b"fuse") && is_own).then(|| unescape(path))
    };
    table.split(|byte| *byte == b'\n').filter_map(disk).collect()
}

/// Decodes the octal escapes that the kernel writes for white space and backslashes: `a\040b` is `a b`.
fn unescape(path: &[u8]) -> PathBuf {
    let mut parts = path.split(|byte| *byte == b'\\');
    let mut bytes = parts.next().unwrap_or_default().to_vec();
    for (digits, rest) in parts.filter_map(|part| part.split_at_checked(3)) {
        bytes.extend(u8::from_str_radix(&String::from_utf8_lossy(digits), 8));
        bytes.extend(rest);
    }
    OsString::from_vec(bytes).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_answers_the_probe_while_a_long_call_locks_its_tree() {
        let directory = tempfile::tempdir().unwrap();
        let disk = match crate::Disk::mount(directory.path()) {
            Ok(disk) => disk,
            Err(why) => return crate::skip::skip(format_args!("no FUSE: {why}")),
        };
        let (answer, answered) = sync_channel(1);
        let path = directory.path().to_owned();
        let locked = disk.volume.tree();
        let probe = std::thread::spawn(move || answer.send(rustix::fs::statfs(&path).is_ok()));
        let result = answered.recv_timeout(Duration::from_mins(1));
        drop(locked);
        probe.join().unwrap().unwrap();
        assert_eq!(result, Ok(true));
    }

    #[test]
    fn only_the_users_own_disks_are_candidates() {
        let table = b"tally /srv/my\\040runs/db fuse rw,nosuid,user_id=100,group_id=100 0 0\n\
                      tally /srv/other fuse rw,user_id=1000,group_id=100 0 0\n\
                      ann@host: /mnt fuse.sshfs rw,user_id=100 0 0\n\
                      tally /tmp tmpfs rw 0 0\n";
        assert_eq!(disks_in(table, 100), [PathBuf::from("/srv/my runs/db")]);
    }
}
