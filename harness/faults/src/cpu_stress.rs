//! `cpu-stress`: threads of this process keep CPUs busy, so the fault cannot outlive Tally.

use std::hint::black_box;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use rustix::time::{ClockId, clock_gettime};
use serde::{Deserialize, Serialize};
use tally_config::{Diagnostics, FaultFamily, FaultTable, Key, Kind, Service, Word, keys};
use tally_core::{Built, Capabilities, Capability, Fault, FaultAction, FaultError, Injection, KindInfo};
use tally_history::Effect;

const CPU_STRESS: KindInfo = KindInfo::new(
    "cpu-stress",
    Capability::Host,
    "A noisy neighbour keeps `cores` CPUs of this host busy, which leaves less CPU time for everything else on it.",
)
.stored_as("busy");

keys! {
    #[derive(Serialize, Deserialize)]
    pub(crate) struct CpuStress in "[[fault]]" {
        /// cpu-stress: how many CPUs are kept busy.
        #[serde(rename = "busy")]
        cores: u32 = Kind::integer(1, 1_024), default 1;
    }
}

impl FaultFamily for CpuStress {
    const KINDS: &[KindInfo] = &[CPU_STRESS];
    const KEYS: &[Key] = Self::SECTION.keys;
    const INSTEAD: &[Word] = &[("cpu", "`cpu-stress` keeps CPUs busy")];
    const STORED_AS: Option<&str> = Some("neighbour");

    fn parse(fault: &FaultTable<'_>, diagnostics: &mut Diagnostics) -> Option<Self> {
        if fault.service.is_some_and(|service| !is_on_this_host(service)) {
            fault.report_needs_local_service(diagnostics);
        }
        Self::read(fault, diagnostics)
    }
}

fn is_on_this_host(service: &Service) -> bool {
    service.shares_host() || service.url.as_ref().is_some_and(|url| is_loopback(&url.host))
}

fn is_loopback(host: &str) -> bool {
    host.eq_ignore_ascii_case("localhost")
        || host
            .parse()
            .is_ok_and(|address: IpAddr| address.to_canonical().is_loopback())
}

impl FaultAction for CpuStress {
    fn info(&self) -> KindInfo {
        CPU_STRESS
    }

    fn build<'a>(&self, capabilities: &'a Capabilities<'_>, injection: Injection<'a>) -> Built<'a> {
        if !capabilities.shares_host_cpus {
            return Err(injection.unsupported());
        }
        Ok(Box::new(CpuLoad::new(self.cores, injection)))
    }

    fn details(&self) -> String {
        format!("{} CPU{}", self.cores, if self.cores == 1 { "" } else { "s" })
    }

    fn only_delays(&self) -> bool {
        true
    }
}

/// The CPU time that proves that a thread is running.
const MIN_CPU_TIME: Duration = Duration::from_millis(10);
/// How long to wait for that proof on a host that is already busy.
const EFFECT_TIMEOUT: Duration = Duration::from_secs(10);

struct StressThread {
    handle: JoinHandle<()>,
    /// The CPU time that the thread has used so far.
    cpu_nanos: Arc<AtomicU64>,
}

/// The threads that keep CPUs busy.
struct CpuLoad<'a> {
    injection: Injection<'a>,
    cores: u32,
    threads: Vec<StressThread>,
    stop: Arc<AtomicBool>,
}

impl<'a> CpuLoad<'a> {
    fn new(cores: u32, injection: Injection<'a>) -> Self {
        Self {
            injection,
            cores,
            threads: Vec::new(),
            stop: Arc::default(),
        }
    }

    /// The CPU time of each thread.
    fn cpu_times(&self) -> impl Iterator<Item = Duration> {
        let nanos = self
            .threads
            .iter()
            .map(|thread| thread.cpu_nanos.load(Ordering::Acquire));
        nanos.map(Duration::from_nanos)
    }

    fn stop_threads(&mut self) {
        self.stop.store(true, Ordering::Release);
        for thread in self.threads.drain(..) {
            // The threads do not panic.
            let _ended = thread.handle.join();
        }
    }
}

/// Spins until `until` or `stop`, and stores the CPU time consumed in `used`.
fn burn_cpu(stop: &AtomicBool, until: Instant, used: &AtomicU64) {
    let mut number = 1_u64;
    while !stop.load(Ordering::Acquire) && Instant::now() < until {
        // Arbitrary arithmetic, which `black_box` keeps from being optimized away.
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

impl Fault for CpuLoad<'_> {
    fn set_up(&mut self) -> Result<String, FaultError> {
        Ok(self.injection.selector.name().to_owned())
    }

    fn inject(&mut self) -> Result<(), FaultError> {
        self.injection.begin();
        let until = Instant::now() + self.injection.duration;
        for _ in 0..self.cores {
            let stop = Arc::clone(&self.stop);
            let cpu_nanos = Arc::new(AtomicU64::new(0));
            let counter = Arc::clone(&cpu_nanos);
            let handle = std::thread::Builder::new()
                .name("cpu-stress".to_owned())
                .spawn(move || burn_cpu(&stop, until, &counter))
                .map_err(|error| FaultError(format!("a thread cannot be started: {error}")))?;
            self.threads.push(StressThread { handle, cpu_nanos });
        }
        Ok(())
    }

    fn confirm_effect(&mut self) -> Result<Effect, FaultError> {
        let duration = self.injection.duration;
        // A very short fault ends before its threads can use `MIN_CPU_TIME`.
        let required_cpu_time = MIN_CPU_TIME.min(duration / 4);
        let confirmation = self.injection.poll(duration.min(EFFECT_TIMEOUT), || {
            if self.cpu_times().min().unwrap_or_default() < required_cpu_time {
                return Err(FaultError::from("a stress thread got no CPU time"));
            }
            let count = self.threads.len();
            let used = self.cpu_times().sum::<Duration>().as_millis();
            Ok(Some(format!("{count} thread(s) compute, {used} ms so far")))
        })?;
        Ok(self.injection.effect(confirmation.evidence))
    }

    fn recover(&mut self) -> Result<(), FaultError> {
        self.injection.wait();
        Ok(())
    }

    fn confirm_recovery(&mut self) -> Result<Effect, FaultError> {
        let count = self.threads.len();
        let used = self.cpu_times().sum::<Duration>().as_secs_f64();
        self.stop_threads();
        let evidence = format!("{count} thread(s) ended after {used:.1} s of CPU time");
        Ok(self.injection.recovery(evidence))
    }

    fn clean_up(&mut self) -> Result<(), FaultError> {
        self.stop_threads();
        Ok(())
    }
}

impl Drop for CpuLoad<'_> {
    fn drop(&mut self) {
        self.stop_threads();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tally_core::{Selector, Silent};

    /// The threads use CPU time, report how much, and stop at the end.
    #[test]
    fn the_threads_use_cpu_time_and_end() {
        let (selector, cx) = (Selector::default(), Silent(|| 7, || false));
        let injection = Injection::new("stress", &selector, Duration::from_millis(300), &cx);
        let mut fault = CpuLoad::new(1, injection);
        let record = injection.run(&mut fault);
        assert_eq!(record.problem, None);
        assert!(fault.threads.is_empty());
        let healed = record.healed.unwrap().evidence;
        assert!(healed.starts_with("1 thread(s) ended after 0."), "{healed}");
    }

    #[test]
    fn a_name_that_begins_like_a_loopback_address_is_another_host() {
        for host in [
            "localhost",
            "LOCALHOST",
            "127.0.0.1",
            "127.8.9.1",
            "::1",
            "::ffff:127.0.0.1",
        ] {
            assert!(is_loopback(host), "{host}");
        }
        for host in [
            "127.example.com",
            "127.0.0.1.example.com",
            "localhost.example.com",
            "192.0.2.1",
        ] {
            assert!(!is_loopback(host), "{host}");
        }
    }
}
