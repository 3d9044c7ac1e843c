//! The memory and CPU use of the programs under test: `usage.jsonl`, and its summary.

use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::error::Result;
use crate::lines::for_each_line;
use crate::time::TrialTime;

/// Times beyond a day count in its last second, which bounds the memory.
const LAST_SECOND: u64 = 86_399;
pub(crate) const FILE: &str = "usage.jsonl";

/// One line of `usage.jsonl`: one program, with all its processes, at one moment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UsageSample {
    /// When it was taken.
    pub at: TrialTime,
    /// The name of the program or node.
    pub program: String,
    /// Resident bytes.
    pub rss: u64,
    /// Its CPU time so far, across restarts, in nanoseconds.
    pub cpu: u64,
    /// What its threads did.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub threads: ThreadUsage,
    /// For a container or a pod: how it met its limits.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub limits: ContainerLimits,
}

/// The limits of a cgroup, and how often it has met them so far.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ContainerLimits {
    /// The periods of its CPU quota in which it ran.
    pub periods: u64,
    /// Those in which it used up the quota, and had to wait for the next.
    pub throttled_periods: u64,
    /// The bytes of memory that it may use; 0 without a limit.
    pub memory: u64,
    /// How often the kernel had to reclaim memory to keep it below that.
    pub memory_reclaims: u64,
}

/// The threads of one program, at one moment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ThreadUsage {
    /// The most CPU time that one of them has used since the previous sample, in nanoseconds.
    pub busiest: u64,
    /// How many run or wait for a CPU.
    pub runnable: u32,
    /// How many are in uninterruptible sleep.
    pub blocked: u32,
}

/// What one program used during a trial.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProgramUsage {
    /// The name of the program or node.
    pub name: String,
    /// Its CPU time since the start of the trial, in nanoseconds.
    pub cpu_time: u64,
    /// The most resident bytes in each second.
    pub rss: Vec<u64>,
    /// Its CPU use in each complete second, in percent of one CPU.
    pub cpu_percent: Vec<u64>,
}

/// Builds the summary of one program from its samples. CPU times are in nanoseconds.
struct UsageAccumulator {
    usage: ProgramUsage,
    /// The CPU time in the program's first sample.
    initial_cpu: u64,
    /// When the first sample of the current second was taken.
    second_started_at: TrialTime,
    /// The value of `usage.cpu_time` at `second_started_at`.
    cpu_at_second_start: u64,
}

impl UsageAccumulator {
    fn new(first: &UsageSample) -> Self {
        Self {
            usage: ProgramUsage {
                name: first.program.clone(),
                ..ProgramUsage::default()
            },
            initial_cpu: first.cpu,
            second_started_at: first.at,
            cpu_at_second_start: 0,
        }
    }

    fn add(&mut self, sample: &UsageSample) {
        let usage = &mut self.usage;
        // The time of a process that has exited is missing until it is reaped.
        usage.cpu_time = usage.cpu_time.max(sample.cpu.saturating_sub(self.initial_cpu));

        let second = sample.at.second().min(LAST_SECOND) as usize;
        let starts_new_second = second >= usage.rss.len();
        if starts_new_second {
            let cpu_used = usage.cpu_time - self.cpu_at_second_start;
            let elapsed = sample.at.nanos_since(self.second_started_at).max(1);
            // `resize` also fills any seconds that had no sample. CPU use is known only for seconds that have ended.
            usage
                .cpu_percent
                .resize(second, cpu_used.saturating_mul(100) / elapsed);
            usage.rss.resize(second + 1, sample.rss);
            self.second_started_at = sample.at;
            self.cpu_at_second_start = usage.cpu_time;
        }
        usage.rss[second] = usage.rss[second].max(sample.rss);
    }
}

/// Summarizes the samples in a trial's directory, if it has any.
pub(crate) fn summarize(directory: &Path) -> Result<Vec<ProgramUsage>> {
    let mut programs: Vec<UsageAccumulator> = Vec::new();
    let add = |sample: UsageSample| {
        let known = programs
            .iter()
            .position(|program| program.usage.name == sample.program);
        let index = if let Some(index) = known {
            index
        } else {
            programs.push(UsageAccumulator::new(&sample));
            programs.len() - 1
        };
        programs[index].add(&sample);
    };

    for_each_sample(directory, add)?;
    Ok(programs.into_iter().map(|program| program.usage).collect())
}

/// Passes on the samples in a trial's directory, if it has any.
pub(crate) fn for_each_sample(directory: &Path, each: impl FnMut(UsageSample)) -> Result<()> {
    if directory.join(FILE).exists() {
        for_each_line(&directory.join(FILE), each)?;
    }
    Ok(())
}
