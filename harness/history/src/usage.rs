//! The memory and CPU use of the programs under test: `usage.jsonl`, and its summary.

use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::error::Result;
use crate::lines::for_each_line;

pub(crate) const FILE: &str = "usage.jsonl";

/// One line of `usage.jsonl`: one program, with all its processes, at one moment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UsageSample {
    /// Nanoseconds since the start of the trial.
    pub at: u64,
    /// The name of the program or node.
    pub program: String,
    /// Resident bytes.
    pub rss: u64,
    /// Its CPU time so far, across restarts, in nanoseconds.
    pub cpu: u64,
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

/// Summarizes the samples in a trial's directory, if it has any.
pub(crate) fn summarize(directory: &Path) -> Result<Vec<ProgramUsage>> {
    // Each with its CPU time at the start, and the time and CPU time of the first sample of the current second.
    let mut programs: Vec<(ProgramUsage, u64, (u64, u64))> = Vec::new();
    let add = |sample: UsageSample| {
        let index = programs
            .iter()
            .position(|(usage, ..)| usage.name == sample.program)
            .unwrap_or(programs.len());
        if index == programs.len() {
            programs.push((
                ProgramUsage {
                    name: sample.program,
                    ..ProgramUsage::default()
                },
                sample.cpu,
                (sample.at, 0),
            ));
        }

        let (usage, initial_cpu, second_start) = &mut programs[index];
        // The time of a process that has exited is missing until it is reaped.
        usage.cpu_time = usage.cpu_time.max(sample.cpu.saturating_sub(*initial_cpu));
        // Times beyond a day count in its last second, which bounds the memory.
        let second = (sample.at / 1_000_000_000).min(86_399) as usize;
        if second >= usage.rss.len() {
            let percent = (usage.cpu_time - second_start.1).saturating_mul(100)
                / sample.at.saturating_sub(second_start.0).max(1);
            usage.cpu_percent.resize(second, percent);
            usage.rss.resize(second + 1, sample.rss);
            *second_start = (sample.at, usage.cpu_time);
        }
        usage.rss[second] = usage.rss[second].max(sample.rss);
    };

    if directory.join(FILE).exists() {
        for_each_line(&directory.join(FILE), add)?;
    }
    Ok(programs.into_iter().map(|(usage, ..)| usage).collect())
}
