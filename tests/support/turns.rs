//! Limits how many tests load a platform or a service at a time, so that their generators stay punctual.
//!
//! Most of these tests wait more than they compute. So a few always run, and further ones join them while CPUs are idle.

use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// The tests of one kind that may run however busy the machine is.
const ALWAYS: u32 = 3;
/// The tests of one kind that may run on an idle machine.
const AT_MOST: u32 = 6;
/// How long the CPUs are watched before a further test starts. The one before it starts its processes in that time.
const WINDOW: Duration = Duration::from_millis(400);
/// How many CPUs must have been idle during that time.
const SPARE_CPUS: f64 = 0.8;

/// The turns of one kind of test.
struct Turns {
    /// Held by the test that is next, so that tests start one by one.
    next: Mutex<()>,
    taken: Mutex<u32>,
    released: Condvar,
}

static PLATFORMS: Turns = Turns::new();
static SERVICES: Turns = Turns::new();

/// A slot that is held until this is dropped.
pub(crate) struct Turn(&'static Turns);

/// A test that fails while it holds a lock must not fail the others.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The time since boot and the idle time of all CPUs together, in seconds.
fn uptime() -> Option<(f64, f64)> {
    let text = std::fs::read_to_string("/proc/uptime").ok()?;
    let (elapsed, idle) = text.trim().split_once(' ')?;
    Some((elapsed.parse().ok()?, idle.parse().ok()?))
}

/// How many CPUs were idle since an earlier [`uptime`], without those that a quota or an affinity denies to this process.
fn spare_cpus((earlier, earlier_idle): (f64, f64)) -> Option<f64> {
    let (now, idle) = uptime()?;
    let statistics = std::fs::read_to_string("/proc/stat").ok()?;
    // The first line is the sum of the others.
    let all = statistics.lines().skip(1).filter(|line| line.starts_with("cpu"));
    let usable = std::thread::available_parallelism().ok()?.get();
    Some((idle - earlier_idle) / (now - earlier) - all.count().saturating_sub(usable) as f64)
}

impl Turns {
    const fn new() -> Self {
        Self {
            next: Mutex::new(()),
            taken: Mutex::new(0),
            released: Condvar::new(),
        }
    }

    fn take(&'static self) -> Turn {
        let _next = lock(&self.next);
        let is_full = |taken: &mut u32| *taken >= ALWAYS;
        loop {
            let since = uptime();
            let waited = self
                .released
                .wait_timeout_while(lock(&self.taken), WINDOW, is_full);
            let (mut taken, _) = waited.unwrap_or_else(PoisonError::into_inner);
            let is_idle = || since.and_then(spare_cpus).is_some_and(|cpus| cpus >= SPARE_CPUS);
            if !is_full(&mut taken) || (*taken < AT_MOST && is_idle()) {
                *taken += 1;
                return Turn(self);
            }
        }
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        *lock(&self.0.taken) -= 1;
        self.0.released.notify_all();
    }
}

/// Waits until a platform may be started. Each has two dozen processes.
pub(crate) fn turn() -> Turn {
    PLATFORMS.take()
}

/// Runs all cases, each with a platform of its own, as many at a time as there are slots.
pub(crate) fn in_turns<T: Send>(cases: impl IntoIterator<Item = T>, run: impl Fn(T) + Sync) {
    std::thread::scope(|scope| {
        for case in cases {
            scope.spawn(|| {
                let _turn = turn();
                run(case);
            });
        }
    });
}

/// Waits until a service may be loaded.
pub(crate) fn service_turn() -> Turn {
    SERVICES.take()
}
