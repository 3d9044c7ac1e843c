//! What a thread may ask of the scheduler so that it wakes on time.

use std::fs::File;
use std::num::NonZeroU64;
use std::os::unix::fs::FileExt as _;
use std::sync::atomic::{AtomicUsize, Ordering};

use rustix::process::{getpriority_process, setpriority_process};
use rustix::thread::{CpuSet, sched_getaffinity, sched_setaffinity};
use thread_priority::unix::{
    NormalThreadSchedulePolicy, RealtimeThreadSchedulePolicy, ThreadSchedulePolicy,
    set_thread_priority_and_policy, thread_native_id,
};
use thread_priority::{ThreadPriority, ThreadPriorityValue};

/// Low among the real-time priorities: above every ordinary thread, below the kernel's own.
const FIFO_PRIORITY: u8 = 10;

/// Lets timers of this thread fire on time instead of up to 50 us later (the kernel's default slack).
pub(crate) fn tighten_timers() {
    // If this fails, the thread only wakes later, which shows as lag.
    let _ = rustix::thread::set_current_timer_slack(NonZeroU64::new(1));
}

/// Requests `SCHED_FIFO`; returns whether it was granted.
pub(crate) fn request_fifo() -> bool {
    let Ok(value) = ThreadPriorityValue::try_from(FIFO_PRIORITY) else {
        return false;
    };
    set_thread_priority_and_policy(
        thread_native_id(),
        ThreadPriority::Crossplatform(value),
        ThreadSchedulePolicy::Realtime(RealtimeThreadSchedulePolicy::Fifo),
    )
    .is_ok()
}

/// Returns to the normal scheduling class.
pub(crate) fn leave_fifo() {
    set_normal_policy(NormalThreadSchedulePolicy::Other);
    // Leaving the real-time class resets the slack to the default.
    tighten_timers();
}

/// Marks this thread as one whose work is not urgent: when it wakes, it preempts neither the sending thread nor a server.
pub(crate) fn run_in_background() {
    set_normal_policy(NormalThreadSchedulePolicy::Batch);
}

/// Changes the policy and keeps the nice value.
fn set_normal_policy(policy: NormalThreadSchedulePolicy) {
    let nice = getpriority_process(None).unwrap_or(0);
    // The library overwrites the nice value, so the old one is restored. If either call fails, the thread still works.
    let _ = set_thread_priority_and_policy(
        thread_native_id(),
        ThreadPriority::Max,
        ThreadSchedulePolicy::Normal(policy),
    );
    let _ = setpriority_process(None, nice);
}

/// Removes one core from this thread's affinity, for another thread to use, and returns it; none if only one core is available.
/// Successive callers give up different cores, and so, usually, do callers in different processes.
pub(crate) fn give_up_core() -> Option<usize> {
    static CORES_GIVEN_UP: AtomicUsize = AtomicUsize::new(0);
    let mut affinity = sched_getaffinity(None).ok()?;
    let cores: Vec<usize> = (0..CpuSet::MAX_CPU)
        .filter(|core| affinity.is_set(*core))
        .collect();
    if cores.len() < 2 {
        return None;
    }
    let nth = std::process::id() as usize + CORES_GIVEN_UP.fetch_add(1, Ordering::Relaxed);
    let freed_core = cores[nth % cores.len()];
    affinity.unset(freed_core);
    sched_setaffinity(None, &affinity).ok()?;
    Some(freed_core)
}

pub(crate) fn pin_to_core(core: usize) {
    let mut affinity = CpuSet::new();
    affinity.set(core);
    // If pinning fails the thread still helps, unless it runs on the same core as the sending thread.
    let _ = sched_setaffinity(None, &affinity);
}

/// Whether this process may use real-time scheduling; tried on a thread of its own, so that the caller stays as it is.
pub fn realtime_allowed() -> bool {
    std::thread::spawn(request_fifo).join().unwrap_or(false)
}

/// Nanoseconds this thread was ready to run but had no CPU, from `/proc/thread-self/schedstat`; zero if unknown.
pub(crate) fn run_delay() -> u64 {
    thread_local! {
        static SCHEDSTAT: Option<File> = File::open("/proc/thread-self/schedstat").ok();
    }
    let delay = SCHEDSTAT.with(|file| {
        let mut bytes = [0; 64];
        let length = file.as_ref()?.read_at(&mut bytes, 0).ok()?;
        let text = std::str::from_utf8(&bytes[..length]).ok()?;
        text.split_ascii_whitespace().nth(1)?.parse().ok()
    });
    delay.unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A thread that gives up a core cannot run on it, and still has another.
    #[test]
    fn a_core_that_is_left_is_left() {
        let before = sched_getaffinity(None).unwrap();
        match give_up_core() {
            None => assert_eq!(before.count(), 1),
            Some(core) => {
                let after = sched_getaffinity(None).unwrap();
                assert!(before.is_set(core) && !after.is_set(core));
                assert_eq!(after.count() + 1, before.count());
                pin_to_core(core);
                assert!(sched_getaffinity(None).unwrap().is_set(core));
            }
        }
    }
}
