//! Demands successes after the faults. That a load had no outage shows nothing if it sent nothing.
//!
//! A load answers for the faults that began before it was to end. After the last of them, it needs a success as a
//! whole, on each node that is judged, and of each step that its iterations have to reach.

use std::collections::BTreeMap;
use std::time::Duration;

use super::detect::Symptom;
use super::timeline::{RequestGroup, Slot, Timeline};
use super::{Fault, JudgedGroup, JudgedOutage, OutageSign, SUCCESSES_AFTER_PROMPT_RECOVERY};
use crate::outage::{Lapse, Outage};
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
        (planned.map(TrialTime)).or_else(|| whole.slots.iter().map(|slot| slot.end).max())
    }

    /// The last fault that `load` answers for, and the first of its `groups` that has no success after that. The load as
    /// a whole needs as many successes as it had before, up to `wanted`.
    fn lacking_evidence<'a>(
        &self,
        load: u16,
        groups: &'a [JudgedGroup<'a>],
        faults: &[Fault],
        wanted: u64,
    ) -> Option<(Fault, &'a JudgedGroup<'a>)> {
        let (whole, contract) = (&groups[0], self.contract.loads.get(usize::from(load))?);
        let end = self.load_end(load, whole)?;
        let met = faults.iter().filter(|fault| fault.begin < end);
        let fault = *met.max_by_key(|fault| fault.evidence_from(end))?;

        let lacking = groups.iter().find(|group| {
            let required = match group.group {
                // Tally exceeds a stated number of iterations only if there is no evidence at all.
                RequestGroup::Whole if contract.end.is_some() => {
                    whole.failed_and_served(..fault.begin).1.clamp(1, wanted)
                }
                RequestGroup::Step(step) => contract.required_steps.contains(&step).into(),
                RequestGroup::Whole | RequestGroup::Node(_) => 1,
            };
            group.failed_and_served(fault.evidence_from(end)..).1 < required
        })?;

        // An outage that goes on explains the lack, and is held to its own deadline.
        let is_down = groups.iter().any(|group| {
            let courses = group.courses(whole, faults, Symptom::Failed);
            (courses.iter().rfind(|course| course.bad.is_some())).is_some_and(|last| last.recovered.is_none())
        });
        (!is_down).then_some((fault, lacking))
    }

    /// Whether `load` has to go on for evidence. That asks for more than the verdict does, since one success may be luck.
    pub(super) fn awaits_evidence(&self, load: u16, groups: &[JudgedGroup<'_>], faults: &[Fault]) -> bool {
        (self.lacking_evidence(load, groups, faults, SUCCESSES_AFTER_PROMPT_RECOVERY)).is_some()
    }

    /// The loads that have had no success at all, and no failure that counts against them either, because the faults excuse
    /// every request. Each comes with the last of `faults`.
    pub(super) fn unserved_loads(&self, faults: &[Fault], log: &[FaultRecord]) -> Vec<(u16, Fault)> {
        let Some(&fault) = faults.last().filter(|_| self.supports_overtime()) else {
            return Vec::new();
        };
        let quiet = self.before_faults(log);
        let counts =
            |slot: &Slot| slot.served > 0 || (slot.first_sent.0 >= quiet.from && slot.end.0 < quiet.to);
        let is_unserved = |(load, groups): &(&u16, &BTreeMap<RequestGroup, Vec<Slot>>)| {
            let promises = self.promises.of_load(**load);
            let may_always_fail = promises.error_budget.or(promises.max_routine_errors) >= Some(1.0);
            !may_always_fail && !groups[&RequestGroup::Whole].iter().any(counts)
        };
        self.loads
            .iter()
            .filter(is_unserved)
            .map(|(load, _)| (*load, fault))
            .collect()
    }

    /// The outages that nothing rules out.
    pub(super) fn unseen_outages(&self, faults: &[Fault], log: &[FaultRecord]) -> Vec<JudgedOutage> {
        let mut found = Vec::new();
        let mut last_end = None;
        for (load, groups) in self.groups(log) {
            last_end = last_end.max(self.load_end(load, &groups[0]));
            if let Some((fault, group)) = self.lacking_evidence(load, &groups, faults, 1) {
                let name = self.describe(load, group.group);
                found.push(unseen(name, OutageSign::Failures(load), fault, log));
            }
        }

        for (load, fault) in self.unserved_loads(faults, log) {
            let name = self.describe(load, RequestGroup::Whole);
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
