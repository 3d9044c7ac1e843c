//! A noisy neighbour that keeps this machine's processors busy. It consists of threads of this process, so it cannot outlive it.

use std::hint::black_box;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use rustix::time::{ClockId, clock_gettime};
use tally_history::Effect;

use crate::fault::{Fault, FaultError, wait_until};

/// The processor time that proves that a thread is running.
const SEEN: Duration = Duration::from_millis(10);
/// How long to wait for that proof on a machine that is already busy.
const EFFECT: Duration = Duration::from_secs(10);
/// How often a wait checks whether the trial was cancelled.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// A neighbour that uses processors.
pub struct BusyFault<'a> {
    machine: String,
    cores: u32,
    duration: Duration,
    now: &'a (dyn Fn() -> u64 + Sync),
    called_off: &'a (dyn Fn() -> bool + Sync),
    threads: Vec<(JoinHandle<()>, Arc<AtomicU64>)>,
    stop: Arc<AtomicBool>,
    asked: u64,
    over: Instant,
}

impl std::fmt::Debug for BusyFault<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("BusyFault")
            .field("machine", &self.machine)
            .field("cores", &self.cores)
            .finish_non_exhaustive()
    }
}

impl<'a> BusyFault<'a> {
    /// Uses `cores` processors of this machine, which the ledger calls `machine`, for `duration`; `now` returns nanoseconds since
    /// the trial began. It ends early once `called_off` returns true.
    pub fn new(
        machine: String,
        cores: u32,
        duration: Duration,
        now: &'a (dyn Fn() -> u64 + Sync),
        called_off: &'a (dyn Fn() -> bool + Sync),
    ) -> Self {
        Self {
            machine,
            cores,
            duration,
            now,
            called_off,
            threads: Vec::new(),
            stop: Arc::default(),
            asked: 0,
            over: Instant::now(),
        }
    }

    /// Processor time that each thread had.
    fn used(&self) -> impl Iterator<Item = Duration> {
        let nanos = self.threads.iter().map(|(_, used)| used.load(Ordering::Acquire));
        nanos.map(Duration::from_nanos)
    }

    fn end(&mut self) {
        self.stop.store(true, Ordering::Release);
        for (thread, _) in self.threads.drain(..) {
            // The threads do not panic.
            let _ended = thread.join();
        }
    }
}

/// Spins until `until` or `stop`, and stores the processor time consumed in `used`.
fn burn(stop: &AtomicBool, until: Instant, used: &AtomicU64) {
    let mut number = 1_u64;
    while !stop.load(Ordering::Acquire) && Instant::now() < until {
        for _ in 0..100_000 {
            number = black_box(number.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1));
        }
        let time = clock_gettime(ClockId::ThreadCPUTime);
        used.store(
            time.tv_sec as u64 * 1_000_000_000 + time.tv_nsec as u64,
            Ordering::Release,
        );
    }
}

impl Fault for BusyFault<'_> {
    fn set_up(&mut self) -> Result<String, FaultError> {
        Ok(self.machine.clone())
    }

    fn inject(&mut self) -> Result<(), FaultError> {
        self.asked = (self.now)();
        self.over = Instant::now() + self.duration;
        for _ in 0..self.cores {
            let (stop, until, used) = (Arc::clone(&self.stop), self.over, Arc::new(AtomicU64::new(0)));
            let told = Arc::clone(&used);
            let thread = std::thread::Builder::new()
                .name("neighbour".to_owned())
                .spawn(move || burn(&stop, until, &told))
                .map_err(|error| FaultError(format!("a thread cannot be started: {error}")))?;
            self.threads.push((thread, used));
        }
        Ok(())
    }

    fn confirm_effect(&mut self) -> Result<Effect, FaultError> {
        let (now, limit) = (self.now, self.duration.min(EFFECT));
        let seen = wait_until(limit, &|| now(), || {
            let least = self.used().min().unwrap_or_default();
            if least < SEEN.min(self.duration / 4) {
                return Err(FaultError::from("the neighbour got no processor"));
            }
            let (count, used) = (self.threads.len(), self.used().sum::<Duration>());
            let used = used.as_millis();
            Ok(Some(format!("{count} thread(s) compute, {used} ms so far")))
        })?;
        Ok(Effect {
            at: self.asked,
            ..seen
        })
    }

    fn recover(&mut self) -> Result<(), FaultError> {
        while Instant::now() < self.over && !(self.called_off)() {
            std::thread::sleep(POLL_INTERVAL.min(self.over.saturating_duration_since(Instant::now())));
        }
        Ok(())
    }

    fn confirm_recovery(&mut self) -> Result<Effect, FaultError> {
        let used: Duration = self.used().sum();
        let count = self.threads.len();
        self.end();
        Ok(Effect {
            at: (self.now)(),
            evidence: format!(
                "{count} thread(s) ended after {:.1} s of processor time",
                used.as_secs_f64()
            ),
        })
    }

    fn clean_up(&mut self) -> Result<(), FaultError> {
        self.end();
        Ok(())
    }
}

impl Drop for BusyFault<'_> {
    fn drop(&mut self) {
        self.end();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fault::{Order, Programs, play};

    /// The neighbour uses processor time, reports how much, and stops at the end.
    #[test]
    fn a_neighbour_uses_what_it_was_told_to() {
        let order = Order {
            name: "busy".into(),
            kind: "busy".into(),
            aim: Programs(vec!["this machine".into()]),
            count: 1,
            duration: Duration::from_millis(300),
            seed: 0,
        };
        let mut fault = BusyFault::new("this machine".into(), 1, order.duration, &|| 7, &|| false);
        let record = play(&mut fault, &order, 0, &|| 7);
        assert_eq!(record.problem, None);
        assert!(fault.threads.is_empty());
        let healed = record.healed.unwrap().evidence;
        assert!(healed.starts_with("1 thread(s) ended after 0."), "{healed}");
    }
}
