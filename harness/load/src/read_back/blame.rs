//! Names the faults that may have lost a write.

use tally_history::FaultRecord;

use crate::recorder::AckedWrite;

/// The most faults that a sentence names.
const MAX_NAMED_FAULTS: usize = 4;

/// The faults that lasted at some time between when the write was last known to exist and when it was first missed.
/// They are in the order of time, except that those come first which can destroy data by themselves.
pub(super) fn suspects(faults: &[FaultRecord], write: AckedWrite) -> Vec<&FaultRecord> {
    let last_known_at = write.acked_at.max(write.last_seen_at);
    let missed_at = write.first_missed_at.unwrap_or(u64::MAX);
    let is_suspect = |fault: &&FaultRecord| lasted_between(fault, last_known_at, missed_at);
    let mut suspects: Vec<_> = faults.iter().filter(is_suspect).collect();
    suspects.sort_by_key(|fault| {
        let kind = fault.recorded_kind();
        let can_destroy_data = kind.ends_process() || kind.is_disk_fault();
        (kind.is_slowdown(), !can_destroy_data, begin(fault))
    });
    suspects
}

/// Whether one of the `faults` lasted at some time between `from` and `to`.
pub(super) fn any_between(faults: &[FaultRecord], from: u64, to: u64) -> bool {
    faults.iter().any(|fault| lasted_between(fault, from, to))
}

fn lasted_between(fault: &FaultRecord, from: u64, to: u64) -> bool {
    fault.effective.is_some() && from <= end(fault) && begin(fault) <= to
}

/// Describes when a write was acknowledged and last seen, as in "1.500 s into the trial, 0.500 s before `kill`".
pub(super) fn describe_timing(write: AckedWrite, suspects: &[&FaultRecord]) -> String {
    let seconds = |nanos: u64| nanos as f64 / 1e9;
    let mut text = format!("{:.3} s into the trial", seconds(write.acked_at));
    // Zero means that no read-back has found the write.
    if write.last_seen_at > 0 {
        text += &format!(", still there at {:.3} s", seconds(write.last_seen_at));
    }
    let Some((first, later)) = suspects.split_first() else {
        return text;
    };
    text += &match begin(first).checked_sub(write.acked_at.max(write.last_seen_at)) {
        Some(before) => format!(", {:.3} s before `{}`", seconds(before), first.name),
        None => format!(", during `{}`", first.name),
    };
    if !later.is_empty() {
        let names: Vec<&str> = later
            .iter()
            .take(MAX_NAMED_FAULTS - 1)
            .map(|fault| fault.name.as_str())
            .collect();
        let unnamed_faults = if later.len() < MAX_NAMED_FAULTS {
            ""
        } else {
            " or another fault"
        };
        text += &format!(
            "; `{}`{unnamed_faults} may also be the cause",
            names.join("` or `")
        );
    }
    text
}

/// When a fault took effect.
fn begin(fault: &FaultRecord) -> u64 {
    fault
        .effective
        .as_ref()
        .map_or(fault.planned, |effect| effect.at)
        .0
}

pub(super) fn end(fault: &FaultRecord) -> u64 {
    fault
        .healed
        .as_ref()
        .map_or(fault.planned_end(), |healed| healed.at)
        .0
}

#[cfg(test)]
mod tests {
    use tally_history::{Effect, TrialTime};

    use super::*;
    use crate::requests::RequestPosition;

    fn fault(name: &str, from: u64, to: u64) -> FaultRecord {
        let (from, to) = (TrialTime(from), TrialTime(to));
        let effect = |at| {
            Some(Effect {
                at,
                evidence: String::new(),
            })
        };
        FaultRecord {
            effective: effect(from),
            healed: effect(to),
            ..FaultRecord::planned(name, "kill", "service", from, to.since(from))
        }
    }

    /// A loss is blamed on every fault between the last sight of the write and its first miss, in whatever order faults are listed.
    #[test]
    fn a_lost_write_names_its_fault() {
        let mut faults = [
            fault("second", 6_000_000_000, 7_000_000_000),
            fault("first", 2_000_000_000, 3_000_000_000),
        ];
        let write = |at, seen, missed| AckedWrite {
            position: RequestPosition {
                load: 0,
                ordinal: 0,
                n: 0,
            },
            acked_at: at,
            last_seen_at: seen,
            first_missed_at: Some(missed),
            lacking_node: None,
        };
        let text = |at, seen, missed| {
            let write = write(at, seen, missed);
            describe_timing(write, &suspects(&faults, write))
        };
        assert_eq!(
            text(1_500_000_000, 0, 9_000_000_000),
            "1.500 s into the trial, 0.500 s before `first`; `second` may also be the cause"
        );
        assert_eq!(
            text(1_500_000_000, 0, 4_000_000_000),
            "1.500 s into the trial, 0.500 s before `first`"
        );
        assert_eq!(
            text(2_500_000_000, 0, 4_000_000_000),
            "2.500 s into the trial, during `first`"
        );
        assert_eq!(
            text(1_500_000_000, 4_000_000_000, 9_000_000_000),
            "1.500 s into the trial, still there at 4.000 s, 2.000 s before `second`"
        );
        assert_eq!(text(8_000_000_000, 0, 9_000_000_000), "8.000 s into the trial");

        for kind in ["slow", "disk-slow", "partition"] {
            kind.clone_into(&mut faults[1].kind);
            let write = write(2_500_000_000, 0, 9_000_000_000);
            assert_eq!(
                describe_timing(write, &suspects(&faults, write)),
                "2.500 s into the trial, 3.500 s before `second`; `first` may also be the cause"
            );
        }
    }
}
