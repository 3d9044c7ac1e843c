//! Reads processes from `/proc` (proc_pid_stat(5), proc_pid_status(5)) and signals them.

use std::ffi::CStr;
use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;
use std::time::Duration;

use procfs::FromRead as _;
use procfs::process::Stat;
use rustix::process::{Pid, Signal, kill_process};

/// A snapshot of one process.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Process {
    pub id: u32,
    /// The id of its parent.
    pub parent: u32,
    /// The id of its session.
    pub session: u32,
    /// The kernel's state letter: `T` is stopped, `Z` is a zombie.
    pub state: char,
    /// Its start time in clock ticks since boot, which distinguishes processes with a reused id.
    pub start_ticks: u64,
    /// The thread through which `/proc` shows it: the main thread, unless that has exited while others run.
    thread: u32,
}

/// A snapshot of one thread.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Thread {
    pub id: u32,
    /// The kernel's state letter: `R` is running or runnable, `D` in uninterruptible sleep.
    pub state: char,
    /// Its CPU time.
    pub cpu: Duration,
}

impl Process {
    /// The process with this id; none if it has been reaped.
    pub fn read(id: u32) -> Option<Self> {
        let process = Self::read_stat(id, &format!("/proc/{id}/stat"))?;
        if process.is_alive() {
            return Some(process);
        }
        // The state is that of the main thread. After `pthread_exit` it is `Z`, although the other threads run on.
        let mut threads = ids_in(&format!("/proc/{id}/task"))
            .filter_map(|thread| Self::read_stat(thread, &format!("/proc/{id}/task/{thread}/stat")));
        Some(match threads.find(Self::is_alive) {
            Some(thread) => Self {
                state: thread.state,
                thread: thread.id,
                ..process
            },
            None => process,
        })
    }

    /// Every process on this host.
    pub fn all() -> Vec<Self> {
        ids_in("/proc").filter_map(Self::read).collect()
    }

    /// `root` and its descendants, found without scanning all processes (proc_tid_children(5)); every process if the
    /// kernel cannot list children. It may miss a process whose sibling is exiting, so use it for measuring, not for
    /// signalling.
    pub fn with_descendants(root: u32) -> Vec<Self> {
        if !std::path::Path::new("/proc/thread-self/children").exists() {
            return Self::all();
        }
        let mut found = Vec::new();
        let mut to_visit = vec![root];
        while let Some(id) = to_visit.pop() {
            found.extend(Self::read(id));
            for thread in ids_in(&format!("/proc/{id}/task")) {
                let children = read(&format!("/proc/{id}/task/{thread}/children"));
                to_visit.extend(
                    children
                        .split_whitespace()
                        .filter_map(|child| child.parse::<u32>().ok()),
                );
            }
        }
        // A child can be listed twice: if the thread that started it exits, it moves to another thread.
        found.sort_unstable_by_key(|process| process.id);
        found.dedup_by_key(|process| process.id);
        found
    }

    /// The live descendants of `root` among `all`, without `root` itself.
    pub fn descendants(root: u32, all: &[Self]) -> Vec<Self> {
        let mut found = Vec::new();
        let mut parents = vec![root];
        while let Some(parent) = parents.pop() {
            for child in all.iter().filter(|process| process.parent == parent) {
                parents.push(child.id);
                if child.is_alive() {
                    found.push(child.clone());
                }
            }
        }
        found
    }

    fn read_stat(id: u32, file: &str) -> Option<Self> {
        let stat = Stat::from_file(file).ok()?;
        Some(Self {
            id,
            state: stat.state,
            parent: stat.ppid as u32,
            session: stat.session as u32,
            start_ticks: stat.starttime,
            thread: id,
        })
    }

    /// Whether it had not exited. A stopped process is alive; a zombie is not.
    pub const fn is_alive(&self) -> bool {
        !matches!(self.state, 'Z' | 'X' | 'x')
    }

    /// Whether a signal had stopped it.
    pub const fn is_stopped(&self) -> bool {
        self.state == 'T'
    }

    /// Whether this same process is alive now.
    pub fn is_still_running(&self) -> bool {
        Self::read(self.id).is_some_and(|now| now.start_ticks == self.start_ticks && now.is_alive())
    }

    /// Its resident set size, including memory shared with other processes; 0 if it is gone.
    pub fn resident_bytes(&self) -> u64 {
        status_bytes(&self.read_proc_file("status"), "VmRSS:")
    }

    /// The highest resident set size that it has had; 0 if it is gone.
    pub fn peak_resident_bytes(&self) -> u64 {
        status_bytes(&self.read_proc_file("status"), "VmHWM:")
    }

    /// Its own CPU time, and that of the children that it has reaped; 0 if it is gone.
    pub fn cpu_times(&self) -> [Duration; 2] {
        let ticks = Stat::from_file(format!("/proc/{}/stat", self.id))
            .map_or_default(|stat| [stat.utime + stat.stime, (stat.cutime + stat.cstime) as u64]);
        ticks.map(cpu_time)
    }

    /// Its threads; none if it is gone.
    pub fn threads(&self) -> impl Iterator<Item = Thread> + use<> {
        let directory = format!("/proc/{}/task", self.id);
        ids_in(&directory).filter_map(move |id| {
            let stat = Stat::from_file(format!("{directory}/{id}/stat")).ok()?;
            let (state, cpu) = (stat.state, cpu_time(stat.utime + stat.stime));
            Some(Thread { id, state, cpu })
        })
    }

    /// Its command line, not sanitised; empty if it is gone.
    pub fn arguments(&self) -> Vec<String> {
        let line = self.read_proc_file("cmdline");
        line.split_terminator('\0').map(str::to_owned).collect()
    }

    /// The value that an environment variable had when it started.
    pub(crate) fn env_var(&self, name: &str) -> Option<String> {
        let environment = self.read_proc_file("environ");
        let mut entries = environment.split('\0');
        entries.find_map(|entry| Some(entry.strip_prefix(name)?.strip_prefix('=')?.to_owned()))
    }

    fn read_proc_file(&self, name: &str) -> String {
        read(&format!("/proc/{}/{name}", self.thread))
    }
}

/// The resident set size of this process; 0 if the kernel does not report it.
pub fn own_resident_bytes() -> u64 {
    status_bytes(&read("/proc/self/status"), "VmRSS:")
}

/// Whether the process `id` has this name, as `ps` shows it.
pub fn has_name(id: u32, name: &CStr) -> bool {
    read(&format!("/proc/{id}/comm")).trim_end().as_bytes() == name.to_bytes()
}

/// Sends a signal to the process `id`. Does nothing if that has exited.
pub fn signal(id: u32, signal: Signal) {
    if let Some(pid) = Pid::from_raw(id as i32) {
        let _gone = kill_process(pid, signal);
    }
}

/// `exit code 1` or `signal 11`.
pub fn describe_exit(status: ExitStatus) -> String {
    match (status.code(), status.signal()) {
        (Some(code), _) => format!("exit code {code}"),
        (None, Some(signal)) => format!("signal {signal}"),
        (None, None) => "ended".to_owned(),
    }
}

fn cpu_time(ticks: u64) -> Duration {
    Duration::from_secs(ticks) / procfs::ticks_per_second() as u32
}

/// Empty if the file is gone. Names and arguments need not be UTF-8.
fn read(path: &str) -> String {
    String::from_utf8_lossy(&std::fs::read(path).unwrap_or_default()).into_owned()
}

fn ids_in(directory: &str) -> impl Iterator<Item = u32> + use<> {
    let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok())
}

/// The size in a line such as `VmRSS:  1024 kB`, in bytes; 0 if there is no such line.
fn status_bytes(status: &str, field: &str) -> u64 {
    let line = status.lines().find_map(|line| line.strip_prefix(field));
    let kib = line.and_then(|rest| rest.trim().strip_suffix(" kB")?.parse::<u64>().ok());
    kib.unwrap_or(0) * 1024
}

#[cfg(test)]
mod tests {
    use super::*;

    fn process(id: u32, parent: u32, state: char) -> Process {
        Process {
            id,
            parent,
            session: 1,
            state,
            start_ticks: 7,
            thread: id,
        }
    }

    /// Grandchildren count, even if their parent has exited; other processes do not.
    #[test]
    fn descendants_include_children_of_zombies() {
        let all = [
            process(2, 1, 'S'),
            process(3, 2, 'Z'),
            process(4, 3, 'R'),
            process(5, 1, 'R'),
        ];
        let ids: Vec<u32> = Process::descendants(2, &all)
            .iter()
            .map(|process| process.id)
            .collect();
        assert_eq!(ids, [4]);
    }

    #[test]
    fn a_family_has_the_descendants_that_a_full_scan_finds() {
        let mut shell = std::process::Command::new("sh")
            .args(["-c", "(sleep 60; :) & sleep 60; :"])
            .spawn()
            .unwrap();
        let ids = |all: &[Process]| {
            let descendants = Process::descendants(shell.id(), all).into_iter();
            descendants
                .map(|process| process.id)
                .collect::<std::collections::BTreeSet<_>>()
        };
        while ids(&Process::all()).len() < 3 {
            std::thread::yield_now();
        }
        let (family, scanned) = (Process::with_descendants(shell.id()), ids(&Process::all()));
        let found = ids(&family);
        for id in &scanned {
            signal(*id, Signal::KILL);
        }
        shell.wait().unwrap();
        assert_eq!(found, scanned);
        if std::path::Path::new("/proc/thread-self/children").exists() {
            assert_eq!(family.len(), 4, "{family:?}");
        }
    }

    /// Stopped, running and missing processes are distinguished; this is what confirms a pause.
    #[test]
    fn the_state_of_a_process_is_read_from_the_kernel() {
        let mut child = std::process::Command::new("sleep").arg("60").spawn().unwrap();
        let running = Process::read(child.id()).unwrap();
        assert!(matches!(running.state, 'S' | 'R' | 'D'));
        signal(child.id(), Signal::STOP);
        while !Process::read(child.id()).unwrap().is_stopped() {
            std::thread::yield_now();
        }
        assert!(running.is_still_running());
        signal(child.id(), Signal::KILL);
        assert_eq!(describe_exit(child.wait().unwrap()), "signal 9");
        assert_eq!(Process::read(child.id()), None);
    }
}
