//! Demands successes after the faults. That a load had no outage shows nothing if it sent nothing.
//!
//! A load answers for the faults that began before it was to end. After the last of them, it needs a success as a
//! whole, on each node that is judged, and of each step that its iterations have to reach.

use std::time::Duration;

use super::blame::MAX_CHANCE_OF_LUCK;
use super::detect::Symptom;
use super::timeline::{RequestGroup, Slot, Timeline};
use super::{CONVINCING_SUCCESSES, Fault, JudgedGroup, JudgedOutage, OutageSign};
use crate::outage::{Lapse, Outage};
use crate::promises::exceeds_default_budget;
use crate::record::FaultRecord;
use crate::time::TrialTime;

impl Fault {
    /// From when a request shows that the service survived this fault. One that is to last as long as the load is
    /// shown by the requests under it, unless it ends with a new process.
    fn evidence_from(&self, load_end: TrialTime) -> TrialTime {
        let has_aftermath = self.is_restart || self.planned_end < load_end;
        self.end.finite().filter(|_| has_aftermath).unwrap_or(self.begin)
    }
}

impl Timeline {
    /// When `load` was to end. One with a fixed number of iterations ends with the last of them.
    fn load_end(&self, load: u16, whole: &JudgedGroup<'_>) -> Option<TrialTime> {
        let planned = self.contract.loads.get(usize::from(load))?.end;
        planned.or_else(|| whole.slots.iter().map(|slot| slot.end).max())
    }

    /// The last fault that `load` answers for, and when the load was to end.
    fn last_fault(
        &self,
        load: u16,
        groups: &[JudgedGroup<'_>],
        faults: &[Fault],
    ) -> Option<(Fault, TrialTime)> {
        let end = self.load_end(load, &groups[0])?;
        let met = faults.iter().filter(|fault| fault.begin < end);
        Some((*met.max_by_key(|fault| fault.evidence_from(end))?, end))
    }

    /// The last fault that `load` answers for, and the first of its `groups` that has no success after that.
    fn lacking_evidence<'a>(
        &self,
        load: u16,
        groups: &'a [JudgedGroup<'a>],
        faults: &[Fault],
    ) -> Option<(Fault, &'a JudgedGroup<'a>)> {
        let contract = self.contract.loads.get(usize::from(load))?;
        let (fault, end) = self.last_fault(load, groups, faults)?;
        let lacking = groups.iter().find(|group| {
            let is_required = match group.group {
                RequestGroup::Step(step) => contract.required_steps.contains(&step),
                RequestGroup::Whole | RequestGroup::Node(_) => true,
            };
            is_required && group.failed_and_served(fault.evidence_from(end)..).1 == 0
        })?;
        (!is_down(groups, faults)).then_some((fault, lacking))
    }

    /// Whether `load` has to go on for evidence. That asks for more than the verdict does, since a few successes may be luck.
    /// A sparse load needs only as many as it had requests, so it lasts at most about twice as long as planned.
    pub(super) fn awaits_evidence(&self, load: u16, groups: &[JudgedGroup<'_>], faults: &[Fault]) -> bool {
        // Tally exceeds a stated number of iterations only if there is no evidence at all.
        let has_duration =
            (self.contract.loads.get(usize::from(load))).is_some_and(|load| load.end.is_some());
        let may_be_luck = |(fault, end): (Fault, TrialTime)| {
            let whole = &groups[0];
            let (failed, served) = whole.failed_and_served(..end);
            let from = whole
                .last_excused_error(fault)
                .unwrap_or(fault.evidence_from(end));
            let streak = whole.failed_and_served(from..).1;
            (streak < CONVINCING_SUCCESSES.min(failed + served) || whole.may_be_lull(fault, from, streak))
                && !is_down(groups, faults)
        };
        self.lacking_evidence(load, groups, faults).is_some()
            || (has_duration && self.last_fault(load, groups, faults).is_some_and(may_be_luck))
    }

    /// The loads, or else nodes of theirs, that have had no success at all, and no failure that counts against them either,
    /// because the faults excuse every request. Each comes with the last of `faults`.
    pub(super) fn unserved_groups(
        &self,
        faults: &[Fault],
        log: &[FaultRecord],
    ) -> Vec<(u16, RequestGroup, Fault)> {
        let Some(&fault) = faults.last().filter(|_| self.supports_overtime()) else {
            return Vec::new();
        };
        let quiet = self.before_faults(log);
        let counts = |slot: &Slot| slot.served > 0 || (slot.first_sent >= quiet.from && slot.end < quiet.to);
        let has_to_serve = |load: u16, group: RequestGroup| {
            let promises = self.promises.of_load(load);
            let budget = promises.error_budget.or(promises.max_routine_errors);
            match group {
                RequestGroup::Whole => budget < Some(1.0),
                // A larger budget may be meant for nodes that lack the role to serve.
                RequestGroup::Node(_) => {
                    !budget.is_some_and(exceeds_default_budget) && !self.do_clients_move(log)
                }
                RequestGroup::Step(_) => false,
            }
        };
        let unserved = self.loads.iter().filter_map(|(&load, groups)| {
            let (group, _) = (groups.iter())
                .find(|(group, slots)| has_to_serve(load, **group) && !slots.iter().any(counts))?;
            Some((load, *group, fault))
        });
        unserved.collect()
    }

    /// The outages that nothing rules out.
    pub(super) fn unseen_outages(&self, faults: &[Fault], log: &[FaultRecord]) -> Vec<JudgedOutage> {
        let mut found = Vec::new();
        let mut last_end = None;
        for (load, groups) in self.groups(log) {
            last_end = last_end.max(self.load_end(load, &groups[0]));
            if let Some((fault, group)) = self.lacking_evidence(load, &groups, faults) {
                let name = self.describe(load, group.group);
                found.push(unseen(name, OutageSign::Failures(load), fault, log));
            }
        }

        for (load, group, fault) in self.unserved_groups(faults, log) {
            let name = self.describe(load, group);
            found.push(unseen(name, OutageSign::NoSuccess(load), fault, log));
        }

        // Only the reads after the load can show something about a fault that came after all loads.
        let unseen_late_fault = faults.iter().rfind(|fault| {
            last_end.is_some_and(|end| fault.begin >= end)
                && self.reads.last_served < Some(fault.evidence_from(TrialTime::NEVER))
        });
        let of_service = |fault: &Fault| unseen("the service".to_owned(), OutageSign::NoLoad, *fault, log);
        found.extend(unseen_late_fault.map(of_service));
        found
    }
}

impl JudgedGroup<'_> {
    /// When the last request was sent that failed between the end of `fault` and its deadline, if the time since that end is over
    /// budget. Such errors count nowhere, and may be the first of many.
    fn last_excused_error(&self, fault: Fault) -> Option<TrialTime> {
        let failures = self
            .slots
            .iter()
            .filter(|slot| slot.failed > 0)
            .map(|slot| slot.last_failed);
        let last = failures
            .filter(|sent| (fault.end..fault.deadline).contains(sent))
            .max();
        last.filter(|_| self.is_over_budget_after(fault.end))
    }

    /// Whether a `streak` of successes may be only a gap between errors that were scattered from the end of `fault` to `last_error`.
    /// Beyond the deadline every error counts, so their share need not be ruled out there.
    fn may_be_lull(&self, fault: Fault, last_error: TrialTime, streak: u64) -> bool {
        let mut successes = self.slots.iter().filter(|slot| slot.served > 0);
        let resumed = successes.find(|slot| slot.first_sent >= fault.end);
        let (failed, served) = resumed.map_or((0, 0), |slot| {
            self.failed_and_served(slot.first_sent..=last_error)
        });
        let share = failed as f64 / (failed + served).max(1) as f64;
        // A few errors say little about their share, and the service may try for a streak again and again.
        let least = 2 * CONVINCING_SUCCESSES;
        share > self.standard.error_budget
            && (streak < least || (1.0 - share).powf(streak as f64) > MAX_CHANCE_OF_LUCK)
            && fault.deadline != TrialTime::NEVER
            && self.failed_and_served(fault.deadline..).1 < least
    }
}

/// Whether one of the `groups` of a load is in an outage. That explains a lack of successes, and is held to its own deadline.
fn is_down(groups: &[JudgedGroup<'_>], faults: &[Fault]) -> bool {
    groups.iter().any(|group| {
        let courses = group.courses(&groups[0], faults, Symptom::Failed);
        (courses.iter().rfind(|course| course.bad.is_some())).is_some_and(|last| last.recovered.is_none())
    })
}

/// The outage that the group with this `name` may have since `fault`.
fn unseen(name: String, sign: OutageSign, fault: Fault, log: &[FaultRecord]) -> JudgedOutage {
    let cause = &log[fault.index].name;
    JudgedOutage {
        row: Outage {
            text: format!("no request shows that {name} works after `{cause}`"),
            groups: vec![name],
            began: fault.begin,
            last_failure: fault.begin,
            deadline: fault.deadline.finite(),
            suspects: vec![cause.clone()],
            lapse: Some(Lapse::Unobserved),
            ..Outage::default()
        },
        sign,
        lasted: Duration::ZERO,
        has_ended: false,
        is_delayed: false,
    }
}
