//! Finds the processes of a container by their cgroup, signals them, and enters their network.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::os::fd::AsFd as _;
use std::os::unix::fs::MetadataExt as _;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};
use tally_supervisor::{Process, Signal, signal};

use crate::lock;

/// Anything shorter is no id of a container or pod, and could match the cgroups of others.
const MIN_ID: usize = 32;
/// How long processes may take to stop or to continue.
const TIMEOUT: Duration = Duration::from_secs(5);

/// systemd writes the dashes of a pod's id as underscores. CRI-O's monitor has the id too, and is not part of the container.
fn names(cgroups: &str, id: &str) -> bool {
    id.len() >= MIN_ID
        && (cgroups.contains(id) || cgroups.contains(&id.replace('-', "_")))
        && !cgroups.contains("conmon")
}

fn belongs(process: u32, id: &str) -> bool {
    std::fs::read_to_string(format!("/proc/{process}/cgroup")).is_ok_and(|cgroups| names(&cgroups, id))
}

/// The processes of a container or pod, the oldest first.
fn of(id: &str) -> Vec<Process> {
    let all = std::fs::read_dir("/proc")
        .into_iter()
        .flatten()
        .filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok());
    let mut found: Vec<_> = all
        .filter(|process| belongs(*process, id))
        .filter_map(Process::read)
        .filter(Process::is_alive)
        .collect();
    found.sort_by_key(|process| (process.started, process.id));
    found
}

fn missing() -> io::Error {
    io::Error::other("the agent sees no process of the container")
}

pub(super) fn send(container: &str, name: &str) -> io::Result<()> {
    let all = of(container);
    let first = all.first().ok_or_else(missing)?.id;
    match name {
        "SIGTERM" => signal(first, Signal::TERM),
        "SIGINT" => signal(first, Signal::INT),
        "SIGQUIT" => signal(first, Signal::QUIT),
        _ => {
            for process in &all {
                signal(process.id, Signal::KILL);
            }
        }
    }
    Ok(())
}

/// Signals each process until `is_done` holds for all, also for those that were forked meanwhile. Returns their number.
fn send_until(container: &str, which: Signal, is_done: fn(&Process) -> bool) -> io::Result<usize> {
    let (begun, mut all) = (Instant::now(), of(container));
    while begun.elapsed() < TIMEOUT {
        for process in &all {
            signal(process.id, which);
        }
        all = of(container);
        if all.iter().all(is_done) {
            return Ok(all.len());
        }
    }
    Err(io::Error::other(format!(
        "its processes did not react within {TIMEOUT:?}"
    )))
}

/// A process that waits in the kernel stops before it runs again.
pub(super) fn pause(container: &str) -> io::Result<usize> {
    let count = send_until(container, Signal::STOP, |process| {
        process.is_stopped() || process.state == 'D'
    })?;
    (count > 0).then_some(count).ok_or_else(missing)
}

pub(super) fn resume(container: &str) -> io::Result<usize> {
    send_until(container, Signal::CONT, |process| !process.is_stopped())
}

/// Remembers a process of each sandbox.
#[derive(Default)]
pub(super) struct Networks(Mutex<BTreeMap<String, u32>>);

impl Networks {
    /// Runs `work` in the network of `sandbox`; none if it has no process outside the agent's network, which is the machine's.
    pub(super) fn enter<T: Send>(
        &self,
        sandbox: &str,
        work: impl FnOnce() -> io::Result<T> + Send,
    ) -> io::Result<Option<T>> {
        let own = std::fs::metadata("/proc/self/ns/net")?.ino();
        let open = |process: u32| {
            let file = File::open(format!("/proc/{process}/ns/net")).ok()?;
            (belongs(process, sandbox) && file.metadata().ok()?.ino() != own).then_some((process, file))
        };
        let known = lock(&self.0).get(sandbox).copied();
        let Some((process, file)) = known
            .and_then(open)
            .or_else(|| of(sandbox).iter().find_map(|process| open(process.id)))
        else {
            return Ok(None);
        };
        lock(&self.0).insert(sandbox.to_owned(), process);
        let inside = || {
            move_into_link_name_space(file.as_fd(), Some(LinkNameSpaceType::Network))?;
            work().map(Some)
        };
        std::thread::scope(|scope| scope.spawn(inside).join())
            .map_err(|_| io::Error::other("a thread panicked"))?
    }
}

#[cfg(test)]
mod tests {
    use super::names;

    #[test]
    fn only_a_whole_id_matches_a_cgroup() {
        let (pod, container) = ("0b6f1c2e-7a11-4c0d-9d55-3f2a6e8b9c10", "ab".repeat(32));
        let path = format!(
            "0::/kubepods-pod{}.slice/crio-{container}.scope",
            pod.replace('-', "_")
        );
        assert!(names(&path, pod) && names(&path, &container));
        assert!(!names(&path, "") && !names(&path, "kubepods") && !names(&path, &"cd".repeat(32)));
        assert!(!names(&path.replace("crio-", "crio-conmon-"), &container));
    }
}
