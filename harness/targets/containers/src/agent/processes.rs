//! Finds the processes of a container by their cgroup, signals them, and enters their network.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::os::fd::AsFd as _;
use std::os::unix::fs::MetadataExt as _;
use std::process::Command;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use rustix::io::Errno;
use rustix::process::{Pid, kill_process};
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};
use tally_supervisor::{Process, Signal};

use crate::command::output;
use crate::lock;

/// Anything shorter is no id of a container or pod, and could match the cgroups of others.
const MIN_ID_LENGTH: usize = 32;
/// How long processes may take to stop or to continue.
const SIGNAL_TIMEOUT: Duration = Duration::from_secs(5);

/// Whether the text of `/proc/PID/cgroup` places a process in the container or pod `id`. systemd writes the dashes of a
/// pod's id as underscores. CRI-O's monitor, `conmon`, has the id too, but is not part of the container.
fn cgroups_contain(cgroups: &str, id: &str) -> bool {
    id.len() >= MIN_ID_LENGTH
        && (cgroups.contains(id) || cgroups.contains(&id.replace('-', "_")))
        && !cgroups.contains("conmon")
}

/// The cgroups that a process is a member of.
fn memberships(process: u32) -> Option<String> {
    std::fs::read_to_string(format!("/proc/{process}/cgroup")).ok()
}

fn belongs_to(process: u32, id: &str) -> bool {
    memberships(process).is_some_and(|cgroups| cgroups_contain(&cgroups, id))
}

fn process_ids() -> impl Iterator<Item = u32> {
    let entries = std::fs::read_dir("/proc").into_iter().flatten();
    entries.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok())
}

/// For each container or pod, the text of `/proc/PID/cgroup` of one of its processes; none if it does not run here.
pub(crate) fn memberships_of(ids: &[&str]) -> Vec<Option<String>> {
    let all: Vec<String> = process_ids().filter_map(memberships).collect();
    let of = |id: &&str| all.iter().find(|cgroups| cgroups_contain(cgroups, id)).cloned();
    ids.iter().map(of).collect()
}

/// The processes of a container or pod, the oldest first.
fn processes_of(id: &str) -> Vec<Process> {
    let mut found: Vec<_> = process_ids()
        .filter(|process| belongs_to(*process, id))
        .filter_map(Process::read)
        .filter(Process::is_alive)
        .collect();
    found.sort_by_key(|process| (process.start_ticks, process.id));
    found
}

/// A process in uninterruptible sleep (state `D`) counts as stopped, because it stops before it runs again.
const fn is_paused(process: &Process) -> bool {
    process.is_stopped() || process.state == 'D'
}

fn no_process_error() -> io::Error {
    io::Error::other("no process of the container is visible")
}

/// A container whose processes this one can see: from a node agent, or from the host of a kind cluster.
#[derive(Clone, Copy, Debug)]
pub struct Container<'a> {
    /// Its whole id.
    pub id: &'a str,
    /// The node of kind that it runs on. A user of Docker who is not root can signal it only from there.
    pub kind_node: Option<&'a str>,
}

#[allow(
    clippy::missing_errors_doc,
    reason = "each fails if the processes cannot be seen or signalled"
)]
impl<'a> Container<'a> {
    pub(crate) const fn new(id: &'a str) -> Self {
        Self { id, kind_node: None }
    }

    pub fn first_process_id(self) -> io::Result<u32> {
        Ok(processes_of(self.id).first().ok_or_else(no_process_error)?.id)
    }

    /// Signals one of its processes, unless that is gone.
    pub fn signal(self, process: u32, signal_kind: Signal) -> io::Result<()> {
        let pid = Pid::from_raw(process.cast_signed()).ok_or_else(no_process_error)?;
        match kill_process(pid, signal_kind) {
            Ok(()) | Err(Errno::SRCH) => Ok(()),
            Err(Errno::PERM) if self.kind_node.is_some() => {
                output(Command::new("sh").args(["-c", &self.signal_script(process, signal_kind)]))
                    .map(drop)
                    .map_err(io::Error::other)
            }
            Err(error) => Err(error.into()),
        }
    }

    /// A shell command that sends the signal to `process`, through the kind node if sending it directly fails.
    pub fn signal_script(self, process: u32, signal_kind: Signal) -> String {
        let status = std::fs::read_to_string(format!("/proc/{process}/status")).unwrap_or_default();
        let kill = format!("kill -{}", signal_kind.as_raw());
        match self.kind_node.zip(id_on_node(&status)) {
            Some((node, id)) => {
                format!("{kill} {process} 2>/dev/null || docker exec {node} sh -c '{kill} {id}'")
            }
            None => format!("{kill} {process}"),
        }
    }

    /// Sends SIGKILL to all its processes.
    pub fn kill(self) -> io::Result<()> {
        let all = processes_of(self.id);
        if all.is_empty() {
            return Err(no_process_error());
        }
        all.iter()
            .try_for_each(|process| self.signal(process.id, Signal::KILL))
    }

    /// Sends SIGTERM, SIGINT or SIGQUIT to the first process. Any other `name` kills all processes.
    pub(super) fn signal_by_name(self, name: &str) -> io::Result<()> {
        let signal_kind = match name {
            "SIGTERM" => Signal::TERM,
            "SIGINT" => Signal::INT,
            "SIGQUIT" => Signal::QUIT,
            _ => return self.kill(),
        };
        self.signal(self.first_process_id()?, signal_kind)
    }

    /// Signals each process until `is_done` holds for all, also for those that were forked meanwhile. Returns their number.
    fn signal_until(self, signal_kind: Signal, is_done: fn(&Process) -> bool) -> io::Result<usize> {
        let (begun, mut all) = (Instant::now(), processes_of(self.id));
        while begun.elapsed() < SIGNAL_TIMEOUT {
            for process in &all {
                self.signal(process.id, signal_kind)?;
            }
            all = processes_of(self.id);
            if all.iter().all(is_done) {
                return Ok(all.len());
            }
        }
        Err(io::Error::other(format!(
            "its processes did not react within {SIGNAL_TIMEOUT:?}"
        )))
    }

    /// Stops all processes, and returns their number.
    pub fn pause(self) -> io::Result<usize> {
        let count = self.signal_until(Signal::STOP, is_paused)?;
        (count > 0).then_some(count).ok_or_else(no_process_error)
    }

    /// Whether its first process runs. Others may run during a pause, because the engine starts them for health checks.
    pub(super) fn is_awake(self) -> bool {
        processes_of(self.id)
            .first()
            .is_some_and(|process| !is_paused(process))
    }

    /// Returns the number of its processes once none is stopped.
    pub fn resume(self) -> io::Result<usize> {
        self.signal_until(Signal::CONT, |process| !process.is_stopped())
    }
}

/// The id that a process has inside its kind node. `NSpid` in `/proc/PID/status` lists its ids on this host, on the
/// node and in the container, in that order.
fn id_on_node(status: &str) -> Option<u32> {
    let ids = status.lines().find_map(|line| line.strip_prefix("NSpid:"))?;
    match ids.split_whitespace().collect::<Vec<_>>()[..] {
        [_, on_node, _, ..] => on_node.parse().ok(),
        _ => None,
    }
}

/// Enters the network namespaces of sandboxes (containers or pods). It caches the id of one process of each sandbox.
#[derive(Default)]
pub(super) struct Networks(Mutex<BTreeMap<String, u32>>);

impl Networks {
    /// Whether `sandbox` lives, and all its processes use the agent's network.
    pub(super) fn uses_host_network(sandbox: &str) -> io::Result<bool> {
        let agent_namespace = std::fs::metadata("/proc/self/ns/net")?.ino();
        let networks: Vec<_> = processes_of(sandbox)
            .iter()
            .filter_map(|process| std::fs::metadata(format!("/proc/{}/ns/net", process.id)).ok())
            .collect();

        Ok(!networks.is_empty() && networks.iter().all(|network| network.ino() == agent_namespace))
    }

    /// Runs `work` in the network of `sandbox`; none if it has no process outside the agent's network, which is the machine's.
    pub(super) fn enter<T: Send>(
        &self,
        sandbox: &str,
        work: impl FnOnce() -> io::Result<T> + Send,
    ) -> io::Result<Option<T>> {
        let agent_namespace = std::fs::metadata("/proc/self/ns/net")?.ino();
        let open_namespace = |process: u32| {
            let namespace = File::open(format!("/proc/{process}/ns/net")).ok()?;
            // The id may have been reused by another process since it was found.
            (belongs_to(process, sandbox) && namespace.metadata().ok()?.ino() != agent_namespace)
                .then_some((process, namespace))
        };
        let cached_process = lock(&self.0).get(sandbox).copied();
        let opened = cached_process.and_then(open_namespace).or_else(|| {
            processes_of(sandbox)
                .iter()
                .find_map(|process| open_namespace(process.id))
        });
        let Some((process, namespace)) = opened else {
            return Ok(None);
        };
        lock(&self.0).insert(sandbox.to_owned(), process);
        // Joining a namespace changes the calling thread, so the work gets a thread of its own.
        let work_in_namespace = || {
            move_into_link_name_space(namespace.as_fd(), Some(LinkNameSpaceType::Network))?;
            work().map(Some)
        };
        std::thread::scope(|scope| scope.spawn(work_in_namespace).join())
            .map_err(|_| io::Error::other("a thread panicked"))?
    }
}

#[cfg(test)]
mod tests {
    use super::{cgroups_contain, id_on_node};

    #[test]
    fn only_a_container_in_a_container_has_an_id_on_a_node() {
        assert_eq!(
            id_on_node("Name:\ttally\nNSpid:\t12345\t678\t1\nVmRSS:\t1 kB\n"),
            Some(678)
        );
        assert_eq!(id_on_node("NSpid:\t12345\t1\n"), None);
    }

    #[test]
    fn only_a_whole_id_matches_a_cgroup() {
        let (pod, container) = ("0b6f1c2e-7a11-4c0d-9d55-3f2a6e8b9c10", "ab".repeat(32));
        let path = format!(
            "0::/kubepods-pod{}.slice/crio-{container}.scope",
            pod.replace('-', "_")
        );
        assert!(cgroups_contain(&path, pod) && cgroups_contain(&path, &container));
        assert!(
            !cgroups_contain(&path, "")
                && !cgroups_contain(&path, "kubepods")
                && !cgroups_contain(&path, &"cd".repeat(32))
        );
        assert!(!cgroups_contain(
            &path.replace("crio-", "crio-conmon-"),
            &container
        ));
    }
}
