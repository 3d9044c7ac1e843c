//! The process of Tally that has created something in Docker. A label names it, so that others can tell whether it still runs.

use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::sync::LazyLock;

use rustix::process::{Pid, geteuid, test_kill_process};
use tally_supervisor::Process;

pub(crate) const OWNER_LABEL: &str = "tally.owner";
/// The inode of the namespace that has all processes of a machine (`PROC_PID_INIT_INO` in Linux).
const INITIAL_PID_NAMESPACE: u64 = 0xEFFF_FFFC;

/// This process, as `MACHINE/BOOT/NAMESPACE/PID/START`.
pub(crate) static OWNER: LazyLock<String> = LazyLock::new(|| {
    let process = std::process::id().to_string();
    let start = start_time(&process).unwrap_or_default();
    let namespace = pid_namespace(Path::new("/proc/self")).unwrap_or_default();
    format!("{}/{}/{namespace}/{process}/{start}", machine_hash(), boot_id())
});

/// What can be seen of an owner from here.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Liveness {
    Alive,
    Dead,
    /// It ran on a machine of this name and id before the last boot. A clone of the machine would look the same.
    OfEarlierBoot,
    /// It ran on another machine or in another container, or left no label.
    Unknown,
}

/// Whether the process that an owner label names still runs. `owner` has the format of [`OWNER`].
pub(crate) fn liveness(owner: &str) -> Liveness {
    let [owner_machine, owner_boot, namespace, process, start] = owner.split('/').collect::<Vec<_>>()[..]
    else {
        return Liveness::Unknown;
    };
    let Ok(namespace) = namespace.parse::<u64>() else {
        return Liveness::Unknown;
    };
    let Some(pid) = process.parse().ok().and_then(Pid::from_raw) else {
        return Liveness::Unknown;
    };
    // A part is empty if it could not be read from /proc.
    if owner_boot.is_empty() || start.is_empty() || boot_id().is_empty() {
        return Liveness::Unknown;
    }
    if owner_boot != boot_id() {
        return if owner_machine == machine_hash() {
            Liveness::OfEarlierBoot
        } else {
            Liveness::Unknown
        };
    }

    let own_namespace = pid_namespace(Path::new("/proc/self")).ok();
    if own_namespace != Some(namespace) {
        // Only root in the initial PID namespace sees every process, and so can tell that a namespace is empty.
        let sees_all = own_namespace == Some(INITIAL_PID_NAMESPACE) && geteuid().is_root();
        return if sees_all && is_namespace_empty(namespace) {
            Liveness::Dead
        } else {
            Liveness::Unknown
        };
    }
    match start_time(process) {
        Some(found) if found == start => Liveness::Alive,
        // With `hidepid`, the processes of other users are missing from /proc.
        None if test_kill_process(pid) == Err(rustix::io::Errno::PERM) => Liveness::Unknown,
        _ => Liveness::Dead,
    }
}

/// When a process was started, which tells it from a later one with its id; none if it has ended.
fn start_time(process: &str) -> Option<String> {
    let process = Process::read(process.parse().ok()?)?;
    process.is_alive().then(|| process.start_ticks.to_string())
}

fn pid_namespace(process: &Path) -> std::io::Result<u64> {
    Ok(process.join("ns/pid").metadata()?.ino())
}

/// Whether no process is left in a namespace, as after its container has ended.
fn is_namespace_empty(namespace: u64) -> bool {
    let is_elsewhere = |entry: std::fs::DirEntry| match pid_namespace(&entry.path()) {
        Ok(found) => found != namespace,
        // A process that may not be inspected could be inside. Other errors mean that it has ended, or is no process.
        Err(error) => error.kind() != ErrorKind::PermissionDenied,
    };
    std::fs::read_dir("/proc").is_ok_and(|entries| entries.flatten().all(is_elsewhere))
}

fn boot_id() -> String {
    let id = std::fs::read_to_string("/proc/sys/kernel/random/boot_id");
    id.unwrap_or_default().trim().to_owned()
}

/// A hash (FNV-1a) of this machine's name and id, because machine-id(5) asks that the id itself is not exposed.
fn machine_hash() -> String {
    let files = ["/proc/sys/kernel/hostname", "/etc/machine-id"];
    let bytes = files
        .into_iter()
        .flat_map(|file| std::fs::read(file).unwrap_or_default());
    let step = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
    format!("{:016x}", bytes.fold(0xcbf2_9ce4_8422_2325, step))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_owner_is_dead_only_if_that_can_be_seen() {
        let with = |changes: &[(usize, &'static str)]| {
            let mut parts: Vec<_> = OWNER.split('/').collect();
            for (index, part) in changes {
                parts[*index] = part;
            }
            liveness(&parts.join("/"))
        };
        assert_eq!(with(&[]), Liveness::Alive);
        // Another process has got its id.
        assert_eq!(with(&[(4, "1")]), Liveness::Dead);
        assert_eq!(with(&[(3, "2147483647")]), Liveness::Dead);
        assert_eq!(with(&[(1, "earlier")]), Liveness::OfEarlierBoot);
        assert_eq!(with(&[(0, "other"), (1, "other")]), Liveness::Unknown);
        assert_eq!(liveness(""), Liveness::Unknown);
    }
}
