//! The resource limits of one call.
//!
//! Fuel does not bound time: a cache miss or a branch with many values costs one unit. So a member also stops a call by
//! its CPU time, and then does not vote.

use std::time::{Duration, Instant};

use rustix::time::{ClockId, clock_gettime};
use wasmtime::{Error, ResourceLimiter, Result};

use crate::fuel::FUEL_PER_INSTRUCTION;

pub(crate) const FUEL_PER_CALL: u64 = 10_000_000_000 * FUEL_PER_INSTRUCTION;
/// The fuel for loading a handler, which compiles it and all that it imports.
pub(crate) const LOAD_FUEL: u64 = 10 * FUEL_PER_CALL;
/// The CPU time for loading a handler. Its fuel usually ends first.
pub(crate) const LOAD_CPU_TIME: Duration = Duration::from_mins(3);
/// The fuel of a brief call, which is one by `Program::call_briefly`.
pub(crate) const BRIEF_FUEL: u64 = FUEL_PER_CALL / 25;
pub(crate) const BRIEF_CPU_TIME: Duration = Duration::from_millis(500);
/// A call's wall-clock limit, as a multiple of its CPU time limit. On a crowded machine the scheduler would otherwise
/// consider the worker and its replicas unresponsive and replace them, and the call would start over for ever.
const WALL_TIME_PER_CPU_TIME: u32 = 4;
/// A call pauses whenever it has used this much fuel, so that its time limits can be checked.
pub(crate) const FUEL_PER_PAUSE: u64 = 1_000_000 * FUEL_PER_INSTRUCTION;
pub(crate) const MAX_MEMORY_BYTES: usize = 64 << 20;
/// The unit in which a guest's memory grows.
pub(crate) const PAGE_BYTES: usize = 64 << 10;
/// Bytes of all frames. 10,000 frames with 4 MiB of values in all fit, although a value may take twice its size.
pub(crate) const MAX_STACK_BYTES: usize = 12 << 20;
/// Bytes of standard error that are kept.
pub(crate) const MAX_STDERR_BYTES: usize = 2 << 10;
/// The same while a handler loads. That text is only shown to its author, and never stored.
pub(crate) const MAX_LOAD_STDERR_BYTES: usize = 64 << 10;
/// Bytes of a handler's files, and likewise of its interpreter's library.
pub(crate) const MAX_BUNDLE_BYTES: usize = 32 << 20;
/// Files and directories of a handler, and likewise of its interpreter's library.
pub(crate) const MAX_BUNDLE_ENTRIES: usize = 10_000;
pub(crate) const MAX_FILES: usize = 2 * MAX_BUNDLE_ENTRIES;
pub(crate) const MAX_PATH_BYTES: usize = 1_024;
pub(crate) const MAX_OPEN_FILES: usize = 256;
/// Bytes of an unpacked image: a full memory, and files with their paths.
pub(crate) const MAX_IMAGE_BYTES: usize = MAX_MEMORY_BYTES + 2 * MAX_BUNDLE_BYTES;
pub(crate) const MAX_TABLES: usize = 4;
pub(crate) const MAX_TABLE_ELEMENTS: usize = 200_000;

/// When a call is stopped. It holds only on the thread that made it.
#[derive(Clone, Copy)]
pub(crate) struct Deadline {
    thread_cpu_time: Duration,
    started: Instant,
    wall_time: Duration,
}

impl Deadline {
    pub(crate) fn after(cpu_time: Duration) -> Self {
        Self {
            thread_cpu_time: thread_cpu_time().saturating_add(cpu_time),
            started: Instant::now(),
            wall_time: cpu_time.saturating_mul(WALL_TIME_PER_CPU_TIME),
        }
    }

    pub(crate) fn has_passed(&self) -> bool {
        thread_cpu_time() > self.thread_cpu_time || self.started.elapsed() > self.wall_time
    }
}

/// Unlike the wall clock, it does not advance while other work has the CPU.
fn thread_cpu_time() -> Duration {
    Duration::try_from(clock_gettime(ClockId::ThreadCPUTime)).unwrap_or_default()
}

/// Bounds memory and tables, and records whether the guest asked for too much memory or the host ran out of it.
#[derive(Debug, Default)]
pub(crate) struct Limiter {
    /// The guest asked for more than `MAX_MEMORY_BYTES`.
    pub(crate) has_refused_memory: bool,
    /// The host could not allocate what the guest was entitled to. Another replica might, so the run is void.
    pub(crate) has_host_failed: bool,
}

// The module's own maximum is enforced here too, so that a growth that was allowed fails only by the host's fault.
impl ResourceLimiter for Limiter {
    fn memory_growing(&mut self, _: usize, desired: usize, maximum: Option<usize>) -> Result<bool> {
        self.has_refused_memory |= desired > MAX_MEMORY_BYTES;
        Ok(desired <= MAX_MEMORY_BYTES.min(maximum.unwrap_or(usize::MAX)))
    }

    fn table_growing(&mut self, _: usize, desired: usize, maximum: Option<usize>) -> Result<bool> {
        Ok(desired <= MAX_TABLE_ELEMENTS.min(maximum.unwrap_or(usize::MAX)))
    }

    fn memory_grow_failed(&mut self, _: Error) -> Result<()> {
        self.has_host_failed = true;
        Ok(())
    }
}
