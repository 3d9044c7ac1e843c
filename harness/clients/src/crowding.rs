//! Measures how much CPU Tally takes from a service on the same machine.
//!
//! A busy sending thread reduces its impact in two ways: it sends in batches, and it gives up real-time priority. Time
//! counts as crowded while that thread is saturated, or while the machine is saturated and Tally has a real share in
//! that.

use std::fs::File;
use std::num::NonZero;
use std::os::unix::fs::FileExt as _;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use crate::clock::{process_cpu, thread_cpu};

/// Above this percentage of all CPUs, the sending thread saves wake-ups by sending requests in batches.
const BATCH_ABOVE_PERCENT: u64 = 15;
/// The time between batches changes by this many nanoseconds in each interval, up to `MAX_BATCH_NS`.
const BATCH_STEP_NS: u64 = 10_000;
const MAX_BATCH_NS: u64 = 200_000;
/// Above this percentage of one CPU, the sending thread gives up real-time priority, so that it cannot starve a server on
/// the same CPU.
const DEMOTE_ABOVE_PERCENT: u64 = 60;
/// The thread gets its priority back after this long below that percentage.
const DEMOTION_NS: u64 = 500_000_000;
/// Above this percentage of one CPU, responses wait for the sending thread to read them.
const THREAD_SATURATED_PERCENT: u64 = 85;
/// The machine is saturated if less than this percentage of all CPUs is idle.
const MIN_IDLE_PERCENT: u64 = 10;
/// Tally has a share in that if it uses more than this percentage of all CPUs.
const NEGLIGIBLE_USE_PERCENT: u64 = 10;
/// The machine is looked at less often than the thread, because Linux reports idle time in steps of 10 ms.
const MACHINE_INTERVAL_NS: u64 = 200_000_000;
/// For how long the sending threads share a sample of the machine.
const MAX_SAMPLE_AGE: Duration = Duration::from_millis(20);

/// The kernel visits every thread to add up a process's CPU time. If each sending thread asked for it, the cost would grow with
/// the square of the loads.
static LATEST_SAMPLE: Mutex<Option<MachineSample>> = Mutex::new(None);

/// The CPU time of this process and the idle time of the machine.
#[derive(Clone, Copy)]
struct MachineSample {
    taken: Instant,
    process_ns: u64,
    idle_ns: u64,
}

/// A sample of a cumulative CPU time.
#[derive(Clone, Copy, Debug, Default)]
struct Reading {
    /// When it was taken, in nanoseconds since the start of the run.
    at: u64,
    cpu_ns: u64,
}

impl Reading {
    const fn new(at: u64, cpu_ns: u64) -> Self {
        Self { at, cpu_ns }
    }
}

/// The CPU use of a sending thread and its process, interval by interval.
#[derive(Debug, Default)]
pub(crate) struct Crowding {
    cpus: u64,
    uptime: Option<File>,
    /// The sending thread's last reading.
    thread: Option<Reading>,
    /// The process's last reading, and the machine's idle time then.
    machine: Option<(Reading, u64)>,
    demoted_until: u64,
    thread_saturated_ns: u64,
    machine_saturated_ns: u64,
    /// The least time between two batches of scheduled requests, in nanoseconds; usually zero.
    pub(crate) batch_interval_ns: u64,
}

impl Crowding {
    /// Call it before the thread is pinned, which would lower the count of CPUs.
    pub(crate) fn new() -> Self {
        Self {
            cpus: std::thread::available_parallelism().map_or(1, NonZero::get) as u64,
            uptime: File::open("/proc/uptime").ok(),
            ..Self::default()
        }
    }

    /// Ends an interval; call it on the sending thread.
    pub(crate) fn measure(&mut self, now: u64) {
        self.observe_thread(Reading::new(now, thread_cpu()));
        let is_due = self
            .machine
            .is_none_or(|(last, _)| now >= last.at + MACHINE_INTERVAL_NS);
        if is_due && let Some(sample) = self.sample_machine() {
            let taken_at = now.saturating_sub(sample.taken.elapsed().as_nanos() as u64);
            self.observe_machine(Reading::new(taken_at, sample.process_ns), sample.idle_ns);
        }
    }

    /// A recent sample; none while another thread takes one, because a sending thread must not wait.
    fn sample_machine(&self) -> Option<MachineSample> {
        let mut latest = LATEST_SAMPLE.try_lock().ok()?;
        if latest.is_none_or(|sample| sample.taken.elapsed() > MAX_SAMPLE_AGE) {
            *latest = Some(MachineSample {
                idle_ns: self.read_idle_ns()?,
                process_ns: process_cpu(),
                taken: Instant::now(),
            });
        }
        *latest
    }

    /// Whether the thread should do without real-time priority.
    pub(crate) const fn is_demoted(&self, now: u64) -> bool {
        now < self.demoted_until
    }

    /// For how long latency may have been Tally's own doing.
    pub(crate) fn crowded_ns(&self) -> u64 {
        self.thread_saturated_ns.max(self.machine_saturated_ns)
    }

    /// The idle time of all CPUs together: the second number of `/proc/uptime`, in seconds.
    fn read_idle_ns(&self) -> Option<u64> {
        let mut text = [0; 64];
        let length = self.uptime.as_ref()?.read_at(&mut text, 0).ok()?;
        let seconds = std::str::from_utf8(&text[..length])
            .ok()?
            .split_whitespace()
            .nth(1)?;
        // Sandboxes that do not count it report zero.
        Some((seconds.parse::<f64>().ok()? * 1e9) as u64).filter(|idle| *idle > 0)
    }

    fn observe_thread(&mut self, now: Reading) {
        let Some(last) = self.thread.replace(now) else {
            return;
        };
        let used_percent = cpu_percent(last, now);
        if used_percent > THREAD_SATURATED_PERCENT {
            self.thread_saturated_ns += now.at - last.at;
        }
        if used_percent > DEMOTE_ABOVE_PERCENT {
            self.demoted_until = now.at + DEMOTION_NS;
        }
        self.batch_interval_ns = if used_percent > BATCH_ABOVE_PERCENT * self.cpus {
            (self.batch_interval_ns + BATCH_STEP_NS).min(MAX_BATCH_NS)
        } else {
            self.batch_interval_ns.saturating_sub(BATCH_STEP_NS)
        };
    }

    fn observe_machine(&mut self, now: Reading, idle: u64) {
        let Some((last, last_idle)) = self.machine.replace((now, idle)) else {
            return;
        };
        let idle_percent = cpu_percent(Reading::new(last.at, last_idle), Reading::new(now.at, idle));
        let is_saturated = idle_percent < MIN_IDLE_PERCENT * self.cpus;
        if is_saturated && cpu_percent(last, now) > NEGLIGIBLE_USE_PERCENT * self.cpus {
            self.machine_saturated_ns += now.at - last.at;
        }
    }
}

/// The percentage of one CPU between two readings.
fn cpu_percent(from: Reading, to: Reading) -> u64 {
    to.cpu_ns.saturating_sub(from.cpu_ns) * 100 / (to.at - from.at).max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: u64 = 1_000_000;

    fn on_two_cpus() -> Crowding {
        Crowding {
            cpus: 2,
            ..Crowding::default()
        }
    }

    /// A busy thread first sends in batches, then loses its priority until it has been calm, and counts as crowded only when full.
    #[test]
    fn a_busy_thread_steps_back() {
        let (mut crowding, mut now) = (on_two_cpus(), Reading::default());
        crowding.observe_thread(now);
        for (ms, used, batch_us, demoted, crowded_ms) in [
            (100, 30, 0, false, 0),
            (100, 50, 10, false, 0),
            (100, 70, 20, true, 0),
            (100, 95, 30, true, 100),
            (400, 10, 20, true, 100),
            (100, 10, 10, false, 100),
        ] {
            now = Reading::new(now.at + ms * MS, now.cpu_ns + ms * MS * used / 100);
            crowding.observe_thread(now);
            let found = (
                crowding.batch_interval_ns,
                crowding.is_demoted(now.at),
                crowding.crowded_ns(),
            );
            assert_eq!(found, (batch_us * 1_000, demoted, crowded_ms * MS), "{used} %");
        }
    }

    /// The machine is crowded if it is full and Tally has a real part in that.
    #[test]
    fn only_a_full_machine_is_crowded() {
        for (used_ms, idle_ms, crowded_ms) in [(500, 600, 0), (50, 0, 0), (500, 100, 1_000)] {
            let mut crowding = on_two_cpus();
            crowding.observe_machine(Reading::default(), 0);
            crowding.observe_machine(Reading::new(1_000 * MS, used_ms * MS), idle_ms * MS);
            assert_eq!(crowding.crowded_ns(), crowded_ms * MS);
        }
    }
}
