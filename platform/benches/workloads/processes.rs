//! CPU time of the platform's processes during the load, read from `/proc`.
//!
//! They are children of the supervisor, which is a child of this process, and each names its role in its arguments
//! (`serve ROLE`). What they used before the first request (starting, making keys) is taken off: the load begins when the
//! generator's sending thread appears in this process.

use std::collections::BTreeMap;
use std::fs;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// Interval between two samples of known processes; shutting down the platform takes longer than this.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Interval between scans for new processes; each reads all of `/proc`.
const SCAN_INTERVAL: Duration = Duration::from_millis(250);
/// The name of the generator's first sending thread.
const SENDER: &str = "tally-send";

/// Seconds of CPU time during the load, by role (`control-plane`, `worker`, `replica`, `supervisor`, `harness`).
pub(crate) type Seconds = BTreeMap<String, f64>;

/// A running measurement.
#[derive(Debug)]
pub(crate) struct Meter {
    stop: Arc<AtomicBool>,
    thread: JoinHandle<Seconds>,
}

impl Meter {
    /// Starts sampling.
    pub(crate) fn start() -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let thread_stop = Arc::clone(&stop);
        let thread = std::thread::spawn(move || Watch::default().run(&thread_stop));
        Self { stop, thread }
    }

    /// The CPU time used, up to each process's last sample.
    pub(crate) fn finish(self) -> Seconds {
        self.stop.store(true, Ordering::Release);
        self.thread.join().unwrap_or_default()
    }
}

#[derive(Debug)]
struct Process {
    role: String,
    /// Used before the load.
    before: f64,
    /// Used so far.
    used: f64,
}

#[derive(Debug, Default)]
struct Watch {
    known: BTreeMap<u32, Process>,
    load_started: bool,
}

impl Watch {
    fn run(mut self, stop: &AtomicBool) -> Seconds {
        let own = std::process::id();
        self.known.insert(
            own,
            Process {
                role: "harness".into(),
                before: 0.0,
                used: 0.0,
            },
        );
        let mut searched: Option<Instant> = None;
        while !stop.load(Ordering::Acquire) {
            if searched.is_none_or(|at| at.elapsed() >= SCAN_INTERVAL) {
                self.search(own);
                searched = Some(Instant::now());
            }
            self.sample();
            std::thread::sleep(POLL_INTERVAL);
        }
        let mut seconds = Seconds::new();
        for process in self.known.into_values() {
            *seconds.entry(process.role).or_default() += process.used - process.before;
        }
        seconds
    }

    fn sample(&mut self) {
        for (id, process) in &mut self.known {
            if let Some(now) = tally_supervisor::Process::read(*id) {
                process.used = now.cpu_times()[0].as_secs_f64();
            }
        }
        if !self.load_started && is_sending() {
            self.load_started = true;
            for process in self.known.values_mut() {
                process.before = process.used;
            }
        }
    }

    /// Finds processes that this one started, directly or through others, and whose first argument is `serve`.
    fn search(&mut self, own: u32) {
        let all = tally_supervisor::Process::all();
        for process in tally_supervisor::Process::descendants(own, &all) {
            if !self.known.contains_key(&process.id)
                && let [_, command, role, ..] = &process.arguments()[..]
                && command == "serve"
            {
                let found = Process {
                    role: role.clone(),
                    before: 0.0,
                    used: 0.0,
                };
                self.known.insert(process.id, found);
            }
        }
    }
}

fn is_sending() -> bool {
    let Ok(tasks) = fs::read_dir("/proc/self/task") else {
        return false;
    };
    tasks
        .flatten()
        .any(|task| fs::read_to_string(task.path().join("comm")).is_ok_and(|name| name.trim() == SENDER))
}
