//! The lowest lag this machine allows: that of a top-priority thread that only waits for its deadlines.

use std::num::NonZeroU64;
use std::time::{Duration, Instant};

use thread_priority::unix::{
    RealtimeThreadSchedulePolicy, ThreadSchedulePolicy, set_thread_priority_and_policy, thread_native_id,
};
use thread_priority::{ThreadPriority, ThreadPriorityValue};

/// Higher than the generator's priority.
const PRIORITY: u8 = 20;
/// The thread spins for this long before its deadline, as the generator does, to avoid wake-up latency.
const SPIN: Duration = Duration::from_micros(60);

/// Requests real-time scheduling for this thread; without permission, nothing changes.
pub(crate) fn request_realtime() {
    let _ = ThreadPriorityValue::try_from(PRIORITY).map(|value| {
        set_thread_priority_and_policy(
            thread_native_id(),
            ThreadPriority::Crossplatform(value),
            ThreadSchedulePolicy::Realtime(RealtimeThreadSchedulePolicy::Fifo),
        )
    });
}

/// The lag at each deadline in microseconds, sorted. No single thread on this machine can currently do better.
pub(crate) fn lags(rate: u64, seconds: u64) -> Vec<f64> {
    let waiting = std::thread::spawn(move || {
        request_realtime();
        let _ = rustix::thread::set_current_timer_slack(NonZeroU64::new(1));
        let gap = Duration::from_nanos(1_000_000_000 / rate);
        let start = Instant::now() + Duration::from_millis(100);
        let late = |n: u64| {
            let due = start + gap * n as u32;
            std::thread::sleep(due.saturating_duration_since(Instant::now()).saturating_sub(SPIN));
            while Instant::now() < due {
                std::hint::spin_loop();
            }
            due.elapsed().as_nanos() as f64 / 1e3
        };
        (0..rate * seconds).map(late).collect::<Vec<_>>()
    });
    let mut lags = waiting.join().unwrap();
    lags.sort_by(f64::total_cmp);
    lags
}
