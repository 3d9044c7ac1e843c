//! A program that outlives disk errors may serve from memory what its disk lacks. Only a restart shows what the disk has.

use tally_history::{Coverage, FaultRecord, RecordedKind};

/// The restarts after the disk errors that were tested least; none if no program outlived any.
pub(crate) fn coverage(faults: &[FaultRecord]) -> Option<Coverage> {
    let counts = faults.iter().flat_map(|error| {
        error.aftermath.survivors.iter().map(move |node| {
            let count = faults
                .iter()
                .filter(|later| tests_disk(later, error, node))
                .count();
            (count as u64, error, node)
        })
    });
    let (count, error, node) = counts.min_by_key(|(count, ..)| *count)?;

    let (events, kinds) = if needs_power_loss(error) {
        ("power losses", "`power-loss`")
    } else {
        ("restarts", "`stop`, `kill` or `power-loss`")
    };
    Some(Coverage::required(
        format!("{events} of `{node}` after `{}`", error.name),
        count,
        format!("its reads may have come from memory: add a {kinds} after that fault"),
    ))
}

/// The pages of a failed sync stay in the page cache, which outlasts the process.
fn needs_power_loss(error: &FaultRecord) -> bool {
    error.recorded_kind() == RecordedKind::DiskFail
}

/// Whether `later` took from `node` whatever `error` kept from reaching its disk.
fn tests_disk(later: &FaultRecord, error: &FaultRecord, node: &String) -> bool {
    let aftermath = &later.aftermath;
    let drops_memory = aftermath.restarted.contains(node)
        && (later.recorded_kind() == RecordedKind::PowerLoss || !needs_power_loss(error));

    aftermath.retired.contains(node) || drops_memory && later.end() > error.end()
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
        for (error, kind, node, at, expected) in [
            ("disk-full", "kill", "a", 9, 1),
            ("disk-full", "kill", "a", 1, 0),
            ("disk-full", "kill", "b", 9, 0),
            ("disk-fail", "kill", "a", 9, 0),
            ("disk-fail", "power-loss", "a", 9, 1),
        ] {
            let mut faults = [fault(error, 5), fault(kind, at)];
            assert_eq!(coverage(&faults), None);

            faults[0].aftermath.survivors.push("a".to_owned());
            faults[1].aftermath.restarted.push(node.to_owned());
            assert_eq!(coverage(&faults).unwrap().count, expected, "{faults:?}");
        }
    }
}
