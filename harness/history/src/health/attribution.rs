//! Demands evidence that the errors under the faults were not the service's own.
//!
//! Such errors count in no default expectation, and may be too scattered for an outage. They are the faults' only if so
//! many requests succeed outside the faults that their share cannot have gone on. Otherwise the load continues beyond
//! the deadline. Whatever took it there, it has to keep its budget.

use std::time::Duration;

use super::blame::MAX_CHANCE_OF_LUCK;
use super::timeline::{RequestGroup, Slot, Timeline};
use super::{Fault, JudgedGroup, JudgedOutage, OutageSign};
use crate::outage::{Lapse, Outage};
use crate::record::FaultRecord;
use crate::time::TrialTime;

impl Timeline {
    /// Whether the errors that `group` had under the `faults` may go on without them.
    pub(super) fn may_have_own_errors(&self, load: u16, group: &JudgedGroup<'_>, faults: &[Fault]) -> bool {
        if !self.supports_overtime() || faults.iter().any(|fault| fault.deadline == TrialTime::NEVER) {
            return false;
        }
        let is_under_fault = |sent: TrialTime| {
            faults
                .iter()
                .any(|fault| (fault.begin..fault.end).contains(&sent))
        };
        let denials = self
            .excused_denials
            .get(&load)
            .filter(|_| group.group == RequestGroup::Whole);
        let denials = denials.into_iter().flatten();

        let denied = denials.clone().filter(|(sent, _)| is_under_fault(**sent));
        let (mut failed, mut served) = (denied.map(|(_, count)| f64::from(*count)).sum::<f64>(), 0.0);
        for slot in group.slots.iter().filter(|slot| is_under_fault(slot.first_sent)) {
            failed += f64::from(slot.failed);
            served += f64::from(slot.served);
        }
        // Without a success under them, the faults caused an outage, which has its own rule.
        if served == 0.0 || failed <= group.standard.error_budget * (failed + served) {
            return false;
        }

        // Expectations count the errors of the load itself. In the overtime, only the successes since the last one are evidence.
        let load_end = self.promises.measure.to;
        let failures = group
            .slots
            .iter()
            .filter(|slot| slot.failed > 0)
            .map(|slot| slot.last_failed);
        let last_error = failures.chain(denials.map(|(sent, _)| *sent)).max();
        let is_evidence = |slot: &&Slot| {
            !is_under_fault(slot.first_sent)
                && (slot.first_sent < load_end || Some(slot.first_sent) > last_error)
        };
        let evidence: f64 = group
            .slots
            .iter()
            .filter(is_evidence)
            .map(|slot| f64::from(slot.served))
            .sum();
        (served / (failed + served)).powf(evidence) > MAX_CHANCE_OF_LUCK
    }

    /// Whether more requests of the overtime failed beyond the `deadline` than the budget allows. No expectation counts them, so they
    /// prevent a pass even if they are too few for an outage.
    pub(super) fn fails_in_overtime(&self, group: &JudgedGroup<'_>, deadline: TrialTime) -> bool {
        let load_end = self.promises.measure.to;
        self.supports_overtime()
            && group.is_over_budget_after(deadline)
            && group.is_over_budget_after(deadline.max(load_end))
    }

    /// The errors of `group` that may be its own, unless it was seen to keep its budget beyond the deadline.
    pub(super) fn own_errors(
        &self,
        load: u16,
        group: &JudgedGroup<'_>,
        faults: &[Fault],
        log: &[FaultRecord],
    ) -> Option<JudgedOutage> {
        let fault = faults.iter().max_by_key(|fault| fault.deadline)?;
        let (failed, served) = group.failed_and_served(fault.deadline..);
        let has_kept_budget = served > 0 && !group.is_over_budget_after(fault.deadline);
        let is_doubted =
            self.fails_in_overtime(group, fault.deadline) || self.may_have_own_errors(load, group, faults);
        if has_kept_budget || !is_doubted {
            return None;
        }
        let (name, cause) = (self.describe(load, group.group), &log[fault.index].name);
        let (lapse, text) = if failed == 0 {
            (
                Lapse::Unobserved,
                format!("no request shows that the errors of {name} ended with `{cause}`"),
            )
        } else {
            let all = failed + served;
            (
                Lapse::Suspected,
                format!(
                    "{name} failed {failed} of {all} requests beyond the deadline of `{cause}`, too few to rule out chance"
                ),
            )
        };
        Some(JudgedOutage {
            row: Outage {
                groups: vec![name],
                began: fault.begin,
                last_failure: group
                    .slots
                    .iter()
                    .map(|slot| slot.last_failed)
                    .fold(fault.begin, Ord::max),
                deadline: Some(fault.deadline),
                failed,
                served,
                suspects: vec![cause.clone()],
                lapse: Some(lapse),
                text,
                ..Outage::default()
            },
            sign: OutageSign::Failures(load),
            lasted: Duration::ZERO,
            has_ended: false,
            is_delayed: false,
        })
    }
}
