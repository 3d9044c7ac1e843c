//! Samples what the threads of the programs do, which tells a full CPU from a full thread or a full disk.

use std::collections::HashMap;
use std::time::Duration;

use tally_history::ThreadUsage;
use tally_supervisor::Process;

/// The CPU time of each thread at the last sample, by its id.
#[derive(Debug, Default)]
pub struct ThreadTimes(HashMap<u32, Duration>);

impl ThreadTimes {
    /// The use of each program's threads since the last call. A program is given as its processes.
    pub fn sample<'a>(&mut self, programs: impl Iterator<Item = &'a [Process]>) -> Vec<ThreadUsage> {
        let earlier = std::mem::take(&mut self.0);
        let of_program = |processes: &[Process]| {
            let mut usage = ThreadUsage::default();
            for thread in processes.iter().flat_map(Process::threads) {
                usage.runnable += u32::from(thread.state == 'R');
                usage.blocked += u32::from(thread.state == 'D');
                // A thread that was not there before has used all of its time since.
                let before = earlier.get(&thread.id).copied().unwrap_or_default();
                let used = thread.cpu.saturating_sub(before).as_nanos() as u64;
                usage.busiest = usage.busiest.max(used);
                self.0.insert(thread.id, thread.cpu);
            }
            usage
        };
        programs.map(of_program).collect()
    }
}
