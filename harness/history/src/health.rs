//! The one rule for outage and recovery: a pure function of a trial's requests, its faults and the promises of its file.
//!
//! `docs/reference/recovery.md` has the promise to users, and `harness/runner/src/run/verdicts/laws.rs` the laws.
//!
//! The history of each group is divided into periods that do not overlap, so an outage is observed only once.
//! `detect` finds the bad requests of a period, `blame` finds their suspects and joins them into outages, and `judge`
//! holds each outage to its deadline. `recovery` derives the times of each fault from the outages that it is suspected
//! of, and from what `stall` finds. `evidence` demands successes after the faults, `attribution` doubts the errors under
//! them, and `overtime` decides which loads go on.

mod attribution;
mod blame;
mod detect;
mod evidence;
mod judge;
mod overtime;
mod reads;
mod recovery;
mod stall;
mod standard;
mod timeline;

pub use overtime::{LONGEST_PROOF_TIME, PROOF_TIME};
pub use timeline::Timeline;

use std::ops::RangeBounds;
use std::time::Duration;

use self::standard::{Standard, baseline};
use self::timeline::{RequestGroup, Slot};
use crate::outage::Outage;
use crate::record::FaultRecord;
use crate::time::TrialTime;
use crate::window::Window;

/// Shorter waits, and shorter runs of errors, happen on any busy machine.
const MAX_NOISE_DURATION: Duration = Duration::from_millis(250);
/// The shortest time in which a service shows that it works, or that it has missed its deadline.
const SHORTEST_STREAK: Duration = Duration::from_secs(1);
/// How long a service has to be watched before its state counts as lasting.
pub const SETTLING_TIME: Duration = Duration::from_secs(2);
/// How many successes in a row are no luck. A service that fails half of its requests has such a streak once in a million
/// times, and one that fails a fifth once in 87.
const CONVINCING_SUCCESSES: u64 = 20;

/// An outage, with what a checker needs to give advice and evidence.
#[derive(Clone, Debug)]
pub struct JudgedOutage {
    /// What results store of it.
    pub row: Outage,
    /// What shows it.
    pub sign: OutageSign,
    /// For how long it went on without a fault.
    pub lasted: Duration,
    /// Whether the service was serving in the end.
    pub has_ended: bool,
    /// Whether it began under a fault that the service had been working under.
    pub is_delayed: bool,
}

/// What shows an outage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OutageSign {
    /// Requests of the load with this index failed.
    Failures(u16),
    /// The writes of that load were declined with a status that a check allows.
    DeclinedWrites(u16),
    /// Nothing was served any more, not even a read after the load.
    Silence,
    /// That load, or one of its nodes, has never had a success.
    NoSuccess(u16),
    /// Nothing was sent after a fault, because all loads had ended before it.
    NoLoad,
    /// The read-back of the write with this id was given up for server errors.
    Unreadable(u64),
    /// Read-backs worked only now and then.
    IntermittentReads,
}

/// A fault that took effect.
#[derive(Clone, Copy, Debug)]
struct Fault {
    /// The index in the fault log.
    index: usize,
    begin: TrialTime,
    end: TrialTime,
    /// A restart makes the real end later than this.
    planned_end: TrialTime,
    /// When the service must have recovered from it.
    deadline: TrialTime,
    is_restart: bool,
    /// Whether an outage after it may be an election or a start-up, which ends by itself.
    needs_settling: bool,
    /// Whether it only slows something down. Any other fault takes away something that a recovery may have to wait for.
    is_slowdown: bool,
}

/// The time from the start of one fault to the start of the next, or a part of that time.
#[derive(Clone, Copy, Debug, Default)]
struct Period {
    /// The fault with which it begins; none for a later part.
    opener: Option<Fault>,
    begin: TrialTime,
    until: TrialTime,
    /// When its suspects had ended, when they were planned to, and the latest of their deadlines.
    faults_end: TrialTime,
    planned_end: TrialTime,
    deadline: TrialTime,
}

impl Period {
    fn opened_by(fault: Fault, until: TrialTime) -> Self {
        Self {
            opener: Some(fault),
            begin: fault.begin,
            until,
            ..Self::default()
        }
    }

    /// The same time with further suspects.
    fn blaming(mut self, suspects: &[Fault]) -> Self {
        for fault in suspects {
            self.faults_end = self.faults_end.max(fault.end);
            self.planned_end = self.planned_end.max(fault.planned_end);
            self.deadline = self.deadline.max(fault.deadline);
        }
        self
    }
}

/// The requests of a group, with the thresholds by which they are judged.
#[derive(Clone, Copy, Debug)]
struct JudgedGroup<'a> {
    group: RequestGroup,
    slots: &'a [Slot],
    standard: Standard,
    /// Whether it is a step that need not be reached.
    is_optional: bool,
    /// Whether each node of its load has a group, and so a deadline, of its own.
    are_nodes_judged: bool,
}

impl JudgedGroup<'_> {
    /// How many of the requests that were `sent` in that time failed, and how many succeeded.
    fn failed_and_served(&self, sent: impl RangeBounds<TrialTime>) -> (u64, u64) {
        let slots = self
            .slots
            .iter()
            .filter(move |slot| sent.contains(&slot.first_sent));
        slots.fold((0, 0), |(failed, served), slot| {
            (
                failed + u64::from(slot.failed + slot.cut_off),
                served + u64::from(slot.served),
            )
        })
    }

    fn last_sent(&self) -> TrialTime {
        self.slots.last().map_or(TrialTime::START, Slot::last_sent)
    }
}

impl Timeline {
    /// How long the service may take to recover once a fault has ended.
    fn time_allowed(&self) -> Duration {
        self.promises.recovery.unwrap_or(Duration::MAX)
    }

    /// The faults that took effect, in the order of time.
    fn faults(&self, log: &[FaultRecord]) -> Vec<Fault> {
        let is_cluster = self.contract.nodes.len() > 1;
        let mut faults = Vec::new();
        for (index, record) in log.iter().enumerate() {
            let Some(Window { from: begin, to: end }) = record.active() else {
                continue;
            };
            let kind = record.recorded_kind();
            // A plug-in's system replaces its own members, so a later kill repairs nothing.
            let is_service = self.supports_overtime();
            let is_restart = is_service && (kind.ends_process() || !record.aftermath.restarted.is_empty());
            faults.push(Fault {
                index,
                begin,
                end,
                planned_end: end.min(begin + record.duration),
                deadline: end + self.time_allowed(),
                is_restart,
                needs_settling: is_restart || (is_cluster && !kind.is_disk_fault()),
                is_slowdown: !is_restart && kind.is_slowdown(),
            });
        }
        faults.sort_by_key(|fault| (fault.begin, fault.end));
        faults
    }

    /// The part of the measure phase before any fault excuses errors.
    fn before_faults(&self, faults: &[FaultRecord]) -> Window {
        let begins = faults.iter().filter_map(|fault| Some(fault.excused()?.from));
        Window {
            from: self.promises.measure.from,
            to: begins.min().unwrap_or(TrialTime::START),
        }
    }

    /// The groups of each load, the whole load first. A group that never succeeds has no outage that could end.
    fn groups(&self, faults: &[FaultRecord]) -> impl Iterator<Item = (u16, Vec<JudgedGroup<'_>>)> + use<'_> {
        let before_faults = self.before_faults(faults);
        let clients_move = self.do_clients_move(faults);

        self.loads.keys().filter_map(move |&load| {
            let judged = self.groups_of_load(load, before_faults, clients_move);
            (!judged.is_empty()).then_some((load, judged))
        })
    }

    /// Whether clients move between nodes, because of shards or a removed node. Then no node is judged on its own.
    fn do_clients_move(&self, faults: &[FaultRecord]) -> bool {
        !self.contract.shards.is_empty() || faults.iter().any(|fault| !fault.aftermath.retired.is_empty())
    }

    /// The groups of one load with their thresholds, the whole load first.
    fn groups_of_load(&self, load: u16, before_faults: Window, clients_move: bool) -> Vec<JudgedGroup<'_>> {
        let groups = &self.loads[&load];
        let promises = self.promises.of_load(load);
        // If a node served nothing before the faults, only the holders of some role serve, and a fault may move that role.
        let has_roles = groups.iter().any(|(group, slots)| {
            matches!(group, RequestGroup::Node(_))
                && baseline(slots, before_faults).map(|slot| slot.served).max() == Some(0)
        });

        let are_nodes_judged =
            !clients_move && !has_roles && groups.keys().any(|group| matches!(group, RequestGroup::Node(_)));

        let count = |slots: &[Slot]| -> f64 {
            let counts = slots.iter().map(|slot| f64::from(slot.served + slot.failed));
            counts.sum()
        };
        // `RequestGroup::Whole` sorts first.
        let mut judged: Vec<JudgedGroup<'_>> = Vec::new();
        for (&group, slots) in groups
            .iter()
            .filter(|(_, slots)| slots.iter().any(|slot| slot.served > 0))
        {
            if matches!(group, RequestGroup::Node(_)) && !are_nodes_judged {
                continue;
            }
            let share = count(slots) / count(&groups[&RequestGroup::Whole]);
            let standard = Standard::new((group, share), slots, before_faults, &promises);
            let contract = self.contract.loads.get(usize::from(load));
            let is_optional = matches!(group, RequestGroup::Step(step)
                if contract.is_some_and(|load| load.optional_steps.contains(&step)));
            judged.push(JudgedGroup {
                group,
                slots,
                standard,
                is_optional,
                are_nodes_judged,
            });
        }
        judged
    }

    /// `LOAD` or `LOAD.STEP`, as expectations select them.
    fn name(&self, load: u16, group: RequestGroup) -> String {
        let Some(load) = self.contract.loads.get(usize::from(load)) else {
            return String::new();
        };
        match group {
            RequestGroup::Step(step) if let Some(step) = load.steps.get(usize::from(step)) => {
                format!("{}.{step}", load.name)
            }
            _ => load.name.clone(),
        }
    }

    /// The group as messages name it.
    fn describe(&self, load: u16, group: RequestGroup) -> String {
        let name = self.name(load, group);
        match group {
            _ if name.is_empty() => "the service".to_owned(),
            RequestGroup::Node(node) if let Some(node) = self.contract.nodes.get(usize::from(node)) => {
                format!("`{name}` on {node}")
            }
            _ => format!("`{name}`"),
        }
    }
}

#[cfg(test)]
mod tests;
