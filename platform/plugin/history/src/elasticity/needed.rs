//! Computes how much capacity a load needed over time, and how often the latency objective was missed.
//!
//! Capacity is counted in sets, each of which serves one task in each slot. Time is divided into windows of equal
//! length. All times are nanoseconds.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use super::StepCurve;

/// A task as it was served, in nanoseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ServedTask {
    /// When it was ready.
    pub ready_at: u64,
    /// How long a set worked on it.
    pub service_time: u64,
    /// From ready to answered.
    pub response_time: u64,
}

/// Share of the tasks of a window that may be late, in percent.
const MAX_LATE_PERCENT: usize = 5;

/// The percentage of windows with tasks in which more than 5 % of the tasks took longer than `objective`. A task belongs to
/// the window in which it was ready.
pub fn violations(tasks: &[ServedTask], window: u64, objective: u64) -> f64 {
    let late = judge_windows(
        tasks.iter().map(|task| (task.ready_at, task.response_time)),
        window,
        objective,
    );
    let violated = late.iter().filter(|(_, violated)| *violated).count();
    100.0 * violated as f64 / late.len().max(1) as f64
}

/// The demand: the fewest sets, from 1 to `max_sets`, with which at most 5 % of each window's tasks would have taken longer than
/// `objective`. Found by serving the very same tasks, first come first served, with every fixed number of sets.
///
/// The result is capped at `max_sets`, even where that is not enough. `overhead` is the time that a task takes
/// besides waiting and work. `tasks` are in the order they were ready.
pub fn needed_sets(
    tasks: &[ServedTask],
    window: u64,
    objective: u64,
    overhead: u64,
    max_sets: u32,
    slots_per_set: u32,
) -> StepCurve {
    // The start of each window, and the fewest sets found to be enough for it.
    let mut needed: Vec<(u64, f64)> = Vec::new();
    for sets in 1..=max_sets {
        let served = simulate_queue(tasks, sets.saturating_mul(slots_per_set), overhead);
        let late = judge_windows(served.into_iter(), window, objective);
        // Every round has the same windows, so the first one lists them, each starting at the cap.
        if needed.is_empty() {
            needed = late
                .iter()
                .map(|(start, _)| (*start, f64::from(max_sets)))
                .collect();
        }
        for ((_, fewest_sets), (_, violated)) in needed.iter_mut().zip(&late) {
            if !violated && *fewest_sets > f64::from(sets) {
                *fewest_sets = f64::from(sets);
            }
        }
    }
    needed.into_iter().collect()
}

/// When each task was ready and how long it took with this many slots.
fn simulate_queue(tasks: &[ServedTask], slots: u32, overhead: u64) -> Vec<(u64, u64)> {
    let mut slot_free_times: BinaryHeap<Reverse<u64>> = (0..slots).map(|_| Reverse(0)).collect();
    let serve_task = |task: &ServedTask| {
        let Reverse(free_at) = slot_free_times.pop().unwrap_or(Reverse(0));
        let end = free_at.max(task.ready_at) + task.service_time;
        slot_free_times.push(Reverse(end));
        (task.ready_at, end - task.ready_at + overhead)
    };
    tasks.iter().map(serve_task).collect()
}

/// The start of each window with tasks, and whether too many of its tasks were late. A task is (ready time, response time).
fn judge_windows(tasks: impl Iterator<Item = (u64, u64)>, window: u64, objective: u64) -> Vec<(u64, bool)> {
    let mut windows: std::collections::BTreeMap<u64, (usize, usize)> = std::collections::BTreeMap::new();
    for (ready, response) in tasks {
        let (all, late) = windows.entry(ready / window.max(1)).or_default();
        *all += 1;
        *late += usize::from(response > objective);
    }
    let violated =
        |(index, (all, late)): (u64, (usize, usize))| (index * window, late * 100 > all * MAX_LATE_PERCENT);
    windows.into_iter().map(violated).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const MILLI: u64 = 1_000_000;

    /// Tasks of 10 ms each: one every 10 ms for a second, then four every 10 ms for a second.
    fn tasks() -> Vec<ServedTask> {
        let task = |ready: u64, response: u64| ServedTask {
            ready_at: ready * MILLI,
            service_time: 10 * MILLI,
            response_time: response * MILLI,
        };
        let quiet = (0..100).map(|n| task(n * 10, 11));
        let busy = (0..400).map(|n| task(1_000 + n / 4 * 10, if n < 30 { 200 } else { 12 }));
        quiet.chain(busy).collect()
    }

    /// One set keeps up with the first second; four are needed for the second one.
    #[test]
    fn demand_is_the_fewest_sets_that_meet_the_objective() {
        let needed = needed_sets(&tasks(), 1_000 * MILLI, 50 * MILLI, MILLI, 8, 1);
        assert_eq!(needed.at(0), 1.0);
        assert_eq!(needed.at(1_500 * MILLI), 4.0);
        let with_three_slots = needed_sets(&tasks(), 1_000 * MILLI, 50 * MILLI, MILLI, 8, 3);
        assert_eq!(with_three_slots.at(1_500 * MILLI), 2.0);
        let none = needed_sets(&tasks(), 1_000 * MILLI, 5 * MILLI, MILLI, 8, 1);
        assert_eq!(none.at(0), 8.0, "what nothing meets needs everything");
    }

    /// 30 of 400 tasks are 7.5 %, of all 500 they are 6 %: more than 5 % either way.
    #[test]
    fn a_window_is_violated_by_more_than_five_percent() {
        assert_eq!(violations(&tasks(), 1_000 * MILLI, 50 * MILLI), 50.0);
        assert_eq!(violations(&tasks(), 10_000 * MILLI, 50 * MILLI), 100.0);
        assert_eq!(violations(&tasks(), 1_000 * MILLI, 250 * MILLI), 0.0);
        assert_eq!(violations(&[], 1_000 * MILLI, 50 * MILLI), 0.0);
    }
}
