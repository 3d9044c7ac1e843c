//! Requires that crashes and the faults of a disk have tested what is stored.
//!
//! A program that survived a disk fault may serve from memory data that never reached its disk, so its reads prove
//! durability only after a restart. A power loss tests only data in the directory that loses power, and the
//! restart of a container only data in its volumes. And any end of a process tests only writes so recent that the
//! program may not have saved them in the background.

use std::time::Duration;

use tally_consistency::History;
use tally_history::{
    Coverage, CrashTrace, FaultRecord, MISSED_DATA_EXTENSION, NO_VOLUME_EXTENSION, RecordedKind, TrialTime,
};

use crate::checker::Trial;
use crate::model_time::trial_time;

/// A write is recent for this long. Stores that sync in the background commonly do so once a second.
const RECENT: Duration = Duration::from_millis(500);

/// The situations without which reads say nothing about the disk.
pub(crate) fn coverage(
    trial: &Trial<'_>,
    shielded: &ShieldedLosses<'_>,
) -> impl Iterator<Item = Coverage> + use<> {
    [
        restarts(&trial.faults),
        missed_data(trial),
        missing_volume(trial),
        shielded.coverage(),
    ]
    .into_iter()
    .flatten()
}

/// The ends of a process that came while another fault kept the load from the service, and that no recent write is known to
/// precede. Each has its time and that other fault.
#[derive(Debug)]
pub(crate) struct ShieldedLosses<'a>(Vec<(TrialTime, &'a FaultRecord, &'a FaultRecord)>);

impl<'a> ShieldedLosses<'a> {
    pub(crate) fn new(trial: &'a Trial<'_>) -> Self {
        let losses = trial
            .faults_under_load()
            .filter(|fault| fault.recorded_kind().ends_process());
        let shielded = losses.filter_map(|loss| {
            let at = loss.effective.as_ref()?.at;
            let recently = at - RECENT;
            let shield = trial
                .faults
                .iter()
                .find(|other| keeps_load_away(other, recently) && !hinders_syncs(other, loss, trial))?;
            Some((at, loss, shield))
        });
        Self(shielded.collect())
    }

    /// Like [`Self::new`], after the acknowledged writes of a model's `history`.
    pub(crate) fn of_history(trial: &'a Trial<'_>, history: &History) -> Self {
        let mut shielded = Self::new(trial);
        for write in history
            .operations()
            .iter()
            .filter(|op| op.is_acknowledged_write())
        {
            shielded.add_write(trial_time(write.end));
        }
        shielded
    }

    /// Drops the losses that a write with this time of acknowledgement has tested.
    pub(crate) fn add_write(&mut self, acknowledged: TrialTime) {
        self.0
            .retain(|(at, ..)| !(*at - RECENT..=*at).contains(&acknowledged));
    }

    fn coverage(&self) -> Option<Coverage> {
        let (_, loss, shield) = self.0.first()?;
        Some(Coverage::required(
            format!(
                "writes acknowledged in the {} ms before `{}`",
                RECENT.as_millis(),
                loss.name
            ),
            0,
            format!(
                "`{}` held the load up, so the service had time to save its data: move `{}` to a time at which writes succeed",
                shield.name, loss.name
            ),
        ))
    }
}

/// Whether `fault` keeps the victim of `loss` from saving its data, so that what it had left unsaved is still at stake.
/// One that is paused or down cannot save, nor one whose disk is faulty, nor one that waits for such a node of its cluster.
fn hinders_syncs(fault: &FaultRecord, loss: &FaultRecord, trial: &Trial<'_>) -> bool {
    let kind = fault.recorded_kind();
    // A target that names no servers, such as a workload, has only the pods of one cluster.
    let is_node = |name: &str| {
        trial.contract.servers.is_empty() || trial.contract.nodes.iter().any(|node| node == name)
    };
    let is_near =
        |name: &str| (loss.targets()).any(|victim| victim == name || (is_node(victim) && is_node(name)));
    (kind.ends_process() || kind.is_disk_fault() || kind == RecordedKind::Pause)
        && fault.targets().any(is_near)
}

/// Whether `fault` was causing an outage at the time `at`. An operator's step that does, such as fencing a primary, is
/// part of the procedure under test.
fn keeps_load_away(fault: &FaultRecord, at: TrialTime) -> bool {
    let end = fault.end().unwrap_or(fault.planned_end());
    let is_in_effect = fault
        .effective
        .as_ref()
        .is_some_and(|effect| (effect.at..=end).contains(&at));
    is_in_effect && !fault.is_operator_action() && !fault.had_no_outage()
}

/// Names a power loss none of whose victims was shown to keep its data in its data directory.
fn missed_data(trial: &Trial<'_>) -> Option<Coverage> {
    let logs = trial.reader.directory().join("logs");
    let read_reason = |trace: &CrashTrace| {
        std::fs::read_to_string(logs.join(format!("{}.{MISSED_DATA_EXTENSION}", trace.node))).ok()
    };
    let (fault, reason) = trial.faults.iter().rev().find_map(|fault| {
        let mut reasons: Vec<String> = fault
            .aftermath
            .traces
            .iter()
            .map(read_reason)
            .collect::<Option<_>>()?;
        Some((fault, reasons.pop()?))
    })?;
    let advice =
        "only `{{ folder }}` loses power, so the program has to keep its data there, and not only its log";
    Some(Coverage::required(
        format!(
            "signs that `{}` reached the data of `{}`",
            fault.name, fault.target
        ),
        0,
        if reason.is_empty() {
            advice.to_owned()
        } else {
            format!("{reason}; {advice}")
        },
    ))
}

/// Names a restarted container that keeps data where a new container would not have it.
fn missing_volume(trial: &Trial<'_>) -> Option<Coverage> {
    let logs = trial.reader.directory().join("logs");
    let mut victims = trial.faults.iter().flat_map(|fault| &fault.scope.victims);
    victims.find_map(|victim| {
        let path = std::fs::read_to_string(logs.join(format!("{}.{NO_VOLUME_EXTENSION}", victim.node))).ok()?;
        Some(Coverage::required(
            format!("volumes that hold the data of `{}`", victim.node),
            0,
            format!("`{path}` has what the load wrote, and only a restart of the same container keeps it: mount a volume there, or a tmpfs if it is only a log"),
        ))
    })
}

/// Counts the restarts that follow each disk fault on each node that survived it, and returns the lowest count. None if
/// no program survived a disk fault.
fn restarts(faults: &[FaultRecord]) -> Option<Coverage> {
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
    // The restart that put the survivor on the failing disk may be confirmed only after the disk works again.
    let began = |fault: &FaultRecord| fault.requested.unwrap_or(fault.planned);
    let has_started_survivor = disk_fault.aftermath.restarted.contains(node)
        && began(later) < began(disk_fault) + disk_fault.duration;
    is_gone_for_good || (drops_memory && !has_started_survivor && later.end() > disk_fault.end())
}

#[cfg(test)]
mod tests {
    use tally_history::Effect;

    use super::*;

    fn fault(kind: &str, at: u64) -> FaultRecord {
        let at = TrialTime(at);
        FaultRecord {
            healed: Some(Effect {
                at,
                evidence: String::new(),
            }),
            ..FaultRecord::planned(kind, kind, "store", at, Duration::ZERO)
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
            assert_eq!(restarts(&faults), None);

            faults[0].aftermath.survivors.push("a".to_owned());
            faults[1].aftermath.restarted.push(node.to_owned());
            assert_eq!(restarts(&faults).unwrap().count, expected, "{faults:?}");
        }
    }

    #[test]
    fn a_restart_on_the_failing_disk_does_not_test_it() {
        for (killed_at, expected) in [(3, 0), (8, 1)] {
            let mut faults = [fault("disk-full", 7), fault("kill", 9)];
            (faults[0].requested, faults[0].duration) = (Some(TrialTime(2)), Duration::from_nanos(5));
            faults[0].aftermath.survivors.push("a".to_owned());
            faults[1].requested = Some(TrialTime(killed_at));
            for fault in &mut faults {
                fault.aftermath.restarted.push("a".to_owned());
            }
            assert_eq!(restarts(&faults).unwrap().count, expected);
        }
    }
}
