//! Handles Ctrl-C, SIGTERM and SIGHUP: the first ends the load and saves the results, the second ends the process at once.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU8, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};
use tokio::signal::unix::{SignalKind, signal};

use tally_output::Exit;

/// State that is shared with the signal handler.
#[derive(Debug)]
struct Shared {
    /// The exit code that the last signal asked for; 0 for none.
    code: AtomicU8,
    /// Whether the run has been asked to stop. Once this is set, the next signal ends the process at once.
    is_stopping: AtomicBool,
    /// Set while child processes are being killed, just before this process exits.
    is_exiting: AtomicBool,
    /// Paths to remove if this process exits at once.
    paths_to_remove: Mutex<Vec<PathBuf>>,
}

static SHARED: Shared = Shared {
    code: AtomicU8::new(0),
    is_stopping: AtomicBool::new(false),
    is_exiting: AtomicBool::new(false),
    paths_to_remove: Mutex::new(Vec::new()),
};
/// Time limit for ending processes and removing files.
const CLEANUP_TIMEOUT: Duration = Duration::from_secs(1);
/// Interval for polling whether they are gone.
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// Signals this close together are one request: `timeout` signals its child, and then its whole process group.
const DEBOUNCE: Duration = Duration::from_millis(50);

/// Tells whether the user has interrupted the run.
#[derive(Clone, Copy, Debug)]
pub struct Interrupt {
    shared: &'static Shared,
}

impl Interrupt {
    /// Starts to listen for SIGINT, SIGTERM and SIGHUP; call it once per process.
    pub fn listen() -> Self {
        std::thread::spawn(|| {
            let Ok(runtime) = tokio::runtime::Builder::new_current_thread().enable_all().build() else {
                return;
            };
            runtime.block_on(handle_signals());
        });
        Self { shared: &SHARED }
    }

    /// True once a signal came.
    pub fn is_set(self) -> bool {
        self.shared.is_stopping.load(Ordering::Acquire)
    }

    /// True once the process is about to end, so that nothing more may be started.
    pub fn is_exiting(self) -> bool {
        self.shared.is_exiting.load(Ordering::Acquire)
    }

    /// The exit code after an interruption; none if there was none.
    pub fn exit(self) -> Option<Exit> {
        match self.shared.code.load(Ordering::Acquire) {
            0 => None,
            code if code == Exit::Terminated.code() => Some(Exit::Terminated),
            _ => Some(Exit::Interrupted),
        }
    }

    /// From now on the first signal ends the process at once, because there are no results to save.
    pub fn exit_on_first_signal(self) -> Self {
        self.shared.is_stopping.store(true, Ordering::Release);
        self
    }

    /// Registers a file or folder that is removed if the process ends at once.
    pub fn remove_on_forced_exit(self, path: &Path) {
        self.shared
            .paths_to_remove
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .push(path.to_owned());
    }
}

/// Asks the run to stop at the first signal, and exits at the second. Returns only if signals cannot be received.
async fn handle_signals() {
    let (Ok(mut interrupt), Ok(mut terminate)) =
        (signal(SignalKind::interrupt()), signal(SignalKind::terminate()))
    else {
        return;
    };
    // Under `nohup` a hangup stays ignored.
    let mut hangup = if ignores_hangup() {
        None
    } else {
        signal(SignalKind::hangup()).ok()
    };

    let mut first_signal_at = None;
    loop {
        let code = tokio::select! {
            _ = interrupt.recv() => Exit::Interrupted.code(),
            _ = terminate.recv() => Exit::Terminated.code(),
            Some(()) = async { hangup.as_mut()?.recv().await } => {
                // A closing terminal sends two hangups, from the shell and the kernel. Neither forces an exit.
                if has_earlier_signal() {
                    continue;
                }
                Exit::Terminated.code()
            }
        };
        if debounce(&mut first_signal_at, Instant::now()) {
            continue;
        }
        let was_already_stopping = SHARED.is_stopping.swap(true, Ordering::AcqRel);
        if was_already_stopping {
            clean_up_and_exit(code);
        }
        SHARED.code.store(code, Ordering::Release);
    }
}

fn has_earlier_signal() -> bool {
    SHARED.code.load(Ordering::Acquire) != 0
}

/// Records `now` as the `first` signal if there was none. Returns true if this signal only repeats the first.
fn debounce(first: &mut Option<Instant>, now: Instant) -> bool {
    let is_close = first.is_some_and(|first| now < first + DEBOUNCE);
    first.get_or_insert(now);
    is_close
}

/// Whether this process was started with SIGHUP ignored: the lowest bit of `SigIgn` (proc_pid_status(5)).
fn ignores_hangup() -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    mask.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok())
        .is_some_and(|mask| mask & 1 == 1)
}

/// Kills the child processes, removes the registered paths and exits. The processes go first, because one that is
/// still starting would create its folder again.
fn clean_up_and_exit(code: u8) -> ! {
    if has_earlier_signal() {
        let message = "interrupted twice: stopped at once, without a verdict; `tally check latest` checks what was recorded, \
                    and `tally down EXPERIMENT` puts a workload back";
        // If standard error is closed, the failure cannot be reported.
        let _ = writeln!(std::io::stderr(), "{message}");
    }

    SHARED.is_exiting.store(true, Ordering::Release);
    let deadline = Instant::now() + CLEANUP_TIMEOUT;
    // The supervisors of programs go on: once this process is gone, each unmounts its disk, leaves the data in place and exits.
    let is_supervisor =
        |process: &Pid| tally_supervisor::is_supervisor(process.as_raw_nonzero().get() as u32);
    let (supervisors, descendants): (Vec<Pid>, Vec<Pid>) =
        suspend_descendants().into_iter().partition(is_supervisor);
    for &process in &descendants {
        let _ = kill_process(process, Signal::KILL);
    }
    for supervisor in supervisors {
        let _ = kill_process(supervisor, Signal::CONT);
    }
    while descendants.iter().any(|process| is_alive(*process)) && Instant::now() < deadline {
        std::thread::sleep(POLL_INTERVAL);
    }

    for path in SHARED
        .paths_to_remove
        .lock()
        .unwrap_or_else(PoisonError::into_inner)
        .drain(..)
    {
        while remove(&path).is_err() && Instant::now() < deadline {
            std::thread::sleep(POLL_INTERVAL);
        }
    }
    std::process::exit(i32::from(code))
}

fn remove(path: &Path) -> std::io::Result<()> {
    let removed = if path.is_dir() {
        std::fs::remove_dir_all(path)
    } else {
        std::fs::remove_file(path)
    };
    removed.or_else(|error| match error.kind() {
        std::io::ErrorKind::NotFound => Ok(()),
        _ => Err(error),
    })
}

/// Stops (SIGSTOP) the supervisors that the main thread started, and all their descendants, so that they start
/// nothing more. Processes that other threads started end by themselves when this process is gone.
fn suspend_descendants() -> Vec<Pid> {
    let own_pid = rustix::process::getpid();
    let mut descendants = children(own_pid, own_pid);
    // A breadth-first walk: the list grows while it is read.
    let mut next = 0;
    while let Some(&process) = descendants.get(next) {
        let _ = kill_process(process, Signal::STOP);
        let threads = std::fs::read_dir(format!("/proc/{}/task", process.as_raw_nonzero()));
        let entries = threads.into_iter().flatten().flatten();
        let threads = entries.filter_map(|thread| Pid::from_raw(thread.file_name().to_str()?.parse().ok()?));
        descendants.extend(threads.flat_map(|thread| children(process, thread)));
        next += 1;
    }
    descendants
}

/// The child processes of a thread. Some kernels do not list them; those processes end with this one all the same.
fn children(process: Pid, thread: Pid) -> Vec<Pid> {
    let process = process.as_raw_nonzero();
    let thread = thread.as_raw_nonzero();
    let listed =
        std::fs::read_to_string(format!("/proc/{process}/task/{thread}/children")).unwrap_or_default();
    let numbers = listed.split_whitespace().filter_map(|number| number.parse().ok());
    numbers.filter_map(Pid::from_raw).collect()
}

/// Whether a process is running; a zombie is not.
fn is_alive(process: Pid) -> bool {
    tally_supervisor::Process::read(process.as_raw_nonzero().get() as u32).is_some_and(|read| read.is_alive())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_signals_right_after_the_first_are_duplicates() {
        let (start, mut first) = (Instant::now(), None);
        let results =
            [0, 1, 40, 60].map(|millis| debounce(&mut first, start + Duration::from_millis(millis)));
        assert_eq!(results, [false, true, true, false]);
    }
}
