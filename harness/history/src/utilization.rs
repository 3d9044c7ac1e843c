//! How busy each program was within one window, from its samples.

use serde::Serialize;

use crate::Window;
use crate::error::Result;
use crate::trial::TrialReader;
use crate::usage::{ContainerLimits, UsageSample, for_each_sample};

/// What one program used, on average. CPU use is in CPUs, so 1.0 is one of them all the time.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Utilization {
    /// The name of the program or node.
    pub program: String,
    /// The CPU use of all its processes.
    pub cpu: f64,
    /// The CPU use of whichever thread was the busiest between two samples.
    pub busiest_thread: f64,
    /// The share of the samples in which a thread ran or waited for a CPU.
    pub runnable: f64,
    /// The share in which a thread was in uninterruptible sleep, which is how Linux waits for a disk.
    pub blocked: f64,
    /// The most resident bytes.
    pub rss: u64,
    /// The share of the periods of its CPU quota in which it used that up.
    pub throttled: f64,
    /// `rss` as a share of its memory limit, if the kernel had to enforce that limit; otherwise 0.
    pub memory_pressure: f64,
}

impl Utilization {
    /// Of each program that has at least two samples in `window`.
    ///
    /// # Errors
    /// If the samples cannot be read.
    pub fn of_trial(trial: &TrialReader, window: Window) -> Result<Vec<Self>> {
        let mut programs: Vec<Sums> = Vec::new();
        for_each_sample(trial.directory(), |sample| {
            if !window.contains(sample.at) {
                return;
            }
            match programs
                .iter_mut()
                .find(|sums| sums.first.program == sample.program)
            {
                Some(sums) => sums.add(&sample),
                None => programs.push(Sums::new(sample)),
            }
        })?;
        Ok(programs.into_iter().filter_map(Sums::average).collect())
    }
}

/// The totals of the samples that followed `first`. Times are in nanoseconds.
struct Sums {
    first: UsageSample,
    samples: u32,
    elapsed: u64,
    cpu: u64,
    busiest_thread: u64,
    runnable: u32,
    blocked: u32,
    rss: u64,
    /// The increases of the counts, and the latest memory limit.
    limits: ContainerLimits,
    previous_limits: ContainerLimits,
}

impl Sums {
    fn new(first: UsageSample) -> Self {
        Self {
            samples: 0,
            elapsed: 0,
            cpu: 0,
            busiest_thread: 0,
            runnable: 0,
            blocked: 0,
            rss: first.rss,
            limits: ContainerLimits::default(),
            previous_limits: first.limits,
            first,
        }
    }

    fn add(&mut self, sample: &UsageSample) {
        self.samples += 1;
        self.elapsed = sample.at.nanos_since(self.first.at);
        // The time of a process that has exited is missing until it is reaped.
        self.cpu = self.cpu.max(sample.cpu.saturating_sub(self.first.cpu));
        self.busiest_thread += sample.threads.busiest;
        self.runnable += u32::from(sample.threads.runnable > 0);
        self.blocked += u32::from(sample.threads.blocked > 0);
        self.rss = self.rss.max(sample.rss);

        // The counts begin anew when a container is restarted.
        let (now, before) = (
            sample.limits,
            std::mem::replace(&mut self.previous_limits, sample.limits),
        );
        self.limits.periods += now.periods.saturating_sub(before.periods);
        self.limits.throttled_periods += now.throttled_periods.saturating_sub(before.throttled_periods);
        self.limits.memory_reclaims += now.memory_reclaims.saturating_sub(before.memory_reclaims);
        self.limits.memory = now.memory;
    }

    fn average(self) -> Option<Utilization> {
        let (elapsed, samples) = (self.elapsed as f64, f64::from(self.samples));
        (self.elapsed > 0).then(|| Utilization {
            program: self.first.program,
            cpu: self.cpu as f64 / elapsed,
            busiest_thread: self.busiest_thread as f64 / elapsed,
            runnable: f64::from(self.runnable) / samples,
            blocked: f64::from(self.blocked) / samples,
            rss: self.rss,
            throttled: self.limits.throttled_periods as f64 / self.limits.periods.max(1) as f64,
            memory_pressure: match self.limits {
                ContainerLimits {
                    memory: memory @ 1..,
                    memory_reclaims: 1..,
                    ..
                } => self.rss as f64 / memory as f64,
                _ => 0.0,
            },
        })
    }
}
