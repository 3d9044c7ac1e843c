//! Measures how long a program takes to restart. The sweep spaces its faults by this time.

use tally_history::{FaultRecord, TrialTime};

/// For each fault that restarted one of `nodes`, the milliseconds from the start of the program until it served again.
pub(super) fn restart_times(faults: &[FaultRecord], nodes: &[String]) -> Vec<u64> {
    let restarts = faults.iter().filter(|fault| has_restarted(fault, nodes));
    restarts.filter_map(|fault| restart_time(fault, faults)).collect()
}

fn has_restarted(fault: &FaultRecord, nodes: &[String]) -> bool {
    fault.aftermath.restarted.iter().any(|node| nodes.contains(node))
}

fn restart_time(fault: &FaultRecord, all: &[FaultRecord]) -> Option<u64> {
    let healed_at = fault.healed.as_ref()?.at;

    // Crashes that hit a program while it starts all heal together, after the last of them. Only that last start shows how long
    // the program needs; the time since the first crash shows how long the schedule kept it down.
    let started_at = all
        .iter()
        .filter(|other| has_restarted(other, &fault.aftermath.restarted))
        .filter_map(|other| Some(other.effective.as_ref()?.at + other.duration))
        .filter(|at| *at <= healed_at)
        .fold(fault.effective.as_ref()?.at + fault.duration, Ord::max);

    // Outages that follow closely merge into one, which ends only after the last of them. So the start of the next fault also
    // counts as the end of this restart.
    let recovered_at = fault
        .recovered
        .as_ref()
        .map_or(TrialTime::START, |recovered| recovered.at);
    let serving_again_at = all
        .iter()
        .filter_map(|other| other.requested)
        .filter(|at| *at > healed_at)
        .fold(recovered_at, Ord::min)
        .max(healed_at);

    Some(serving_again_at.since(started_at).as_millis() as u64)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tally_history::Effect;

    use super::*;

    const MILLISECOND: u64 = 1_000_000;
    const DOWNTIME: u64 = 20;

    fn effect(at: u64) -> Option<Effect> {
        Some(Effect {
            at: TrialTime(at * MILLISECOND),
            evidence: String::new(),
        })
    }

    fn crash(node: &str, at: u64, healed_at: u64) -> FaultRecord {
        let mut record = FaultRecord::planned(
            "kill",
            "kill",
            node,
            TrialTime(at * MILLISECOND),
            Duration::from_millis(DOWNTIME),
        );
        record.requested = Some(record.planned);
        record.effective = effect(at);
        record.healed = effect(healed_at);
        record.aftermath.restarted.push(node.to_owned());
        record
    }

    /// A program that needs `restart` milliseconds is killed every `period`. If that is too often, it is ready only at the end.
    #[test]
    fn the_time_of_a_restart_does_not_depend_on_the_schedule() {
        for restart in [100, 450, 3000] {
            for period in [200, 400, 1000, 5000] {
                for count in [1, 2, 30] {
                    let faults: Vec<_> = (0..count)
                        .map(|index| {
                            let last = if DOWNTIME + restart < period {
                                index
                            } else {
                                count - 1
                            };
                            crash("a", index * period, last * period + DOWNTIME + restart)
                        })
                        .collect();

                    assert_eq!(
                        restart_times(&faults, &["a".to_owned()]),
                        vec![restart; faults.len()],
                        "{count} crashes, one every {period} ms"
                    );
                }
            }
        }
    }

    #[test]
    fn a_crash_of_another_node_does_not_shorten_a_restart() {
        let faults = [crash("a", 0, 3020), crash("b", 2000, 2520)];
        assert_eq!(
            restart_times(&faults, &["a".to_owned(), "b".to_owned()]),
            [3000, 500]
        );
        assert_eq!(restart_times(&faults, &["b".to_owned()]), [500]);
    }
}
