//! Requires a restart after each disk fault that a program survived.
//!
//! Such a program may serve from memory data that never reached its disk, so its reads prove durability only after a
//! restart.

use tally_history::{Coverage, FaultRecord, RecordedKind};

/// Counts the restarts that follow each disk fault on each node that survived it, and returns the lowest count. None if
/// no program survived a disk fault.
pub(crate) fn coverage(faults: &[FaultRecord]) -> Option<Coverage> {
    let counts = faults.iter().flat_map(|disk_fault| {
        disk_fault.aftermath.survivors.iter().map(move |node| {
            let count = faults
                .iter()
                .filter(|later| tests_disk(later, disk_fault, node))
                .count();
            (count as u64, disk_fault, node)
        })
    });
    let (count, disk_fault, node) = counts.min_by_key(|(count, ..)| *count)?;

    let (events, kinds) = if needs_power_loss(disk_fault) {
        ("power losses", "`power-loss`")
    } else {
        ("restarts", "`stop`, `kill` or `power-loss`")
    };
    Some(Coverage::required(
        format!("{events} of `{node}` after `{}`", disk_fault.name),
        count,
        format!("its reads may have come from memory: add a {kinds} after that fault"),
    ))
}

/// The pages of a failed sync stay in the page cache, which outlasts the process.
fn needs_power_loss(disk_fault: &FaultRecord) -> bool {
    disk_fault.recorded_kind() == RecordedKind::DiskFail
}

/// Whether the fault `later` made `node` lose the data that `disk_fault` had left only in memory: it either killed the
/// node for good, or dropped that memory after `disk_fault` had ended.
fn tests_disk(later: &FaultRecord, disk_fault: &FaultRecord, node: &String) -> bool {
    let aftermath = &later.aftermath;
    let drops_memory = aftermath.restarted.contains(node)
        && (later.recorded_kind() == RecordedKind::PowerLoss || !needs_power_loss(disk_fault));

    let is_gone_for_good = aftermath.retired.contains(node);
    is_gone_for_good || (drops_memory && later.end() > disk_fault.end())
}

#[cfg(test)]
mod tests {
    use tally_history::Effect;

    use super::*;

    fn fault(kind: &str, at: u64) -> FaultRecord {
        FaultRecord {
            healed: Some(Effect {
                at,
                evidence: String::new(),
            }),
            ..FaultRecord::planned(kind, kind, "store", at, 0)
        }
    }

    #[test]
    fn only_a_later_loss_of_the_same_memory_tests_the_disk() {
        for (disk_fault, kind, node, at, expected) in [
            ("disk-full", "kill", "a", 9, 1),
            ("disk-full", "kill", "a", 1, 0),
            ("disk-full", "kill", "b", 9, 0),
            ("disk-fail", "kill", "a", 9, 0),
            ("disk-fail", "power-loss", "a", 9, 1),
        ] {
            let mut faults = [fault(disk_fault, 5), fault(kind, at)];
            assert_eq!(coverage(&faults), None);

            faults[0].aftermath.survivors.push("a".to_owned());
            faults[1].aftermath.restarted.push(node.to_owned());
            assert_eq!(coverage(&faults).unwrap().count, expected, "{faults:?}");
        }
    }
}
