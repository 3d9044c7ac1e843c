//! Decides which loads go into overtime, because the verdict on an outage is still open.
//!
//! For example, if the service still fails when the load ends and its deadline is 10 s away, only further requests can
//! show whether it recovers in time.

use std::time::Duration;

use super::blame::Course;
use super::detect::SYMPTOMS;
use super::timeline::{RequestGroup, Timeline};
use super::{CONVINCING_SUCCESSES, JudgedGroup, MAX_NOISE_DURATION, Period, SETTLING_TIME, SHORTEST_STREAK};
use crate::record::FaultRecord;
use crate::time::TrialTime;

/// How long the overtime may last beyond the deadline. Only failures after the deadline prove that it was missed.
pub const PROOF_TIME: Duration = Duration::from_secs(5);
/// Replaces [`PROOF_TIME`] for a load that sends too few requests in that time to rule out chance.
pub const LONGEST_PROOF_TIME: Duration = Duration::from_secs(30);
/// This many requests suffice to prove that a service fails half of them, if it failed none of 25 before the fault.
const PROOF_REQUESTS: u64 = 150;
/// How many requests have to succeed after an outage that ended with its fault.
const SUCCESSES_AFTER_PROMPT_RECOVERY: u64 = 5;

impl Timeline {
    /// Whether its loads can go on. Those of a plug-in, which has no contract, cannot.
    pub(super) const fn supports_overtime(&self) -> bool {
        !self.contract.loads.is_empty()
    }

    /// The loads with an outage that has neither visibly ended nor certainly outlasted its deadline, and those that have shown
    /// too little since the faults. All faults are over, and the overtime has lasted for `overdue` beyond the deadline.
    pub fn undecided_loads(&self, log: &[FaultRecord], overdue: Duration) -> Vec<u16> {
        // Later requests say nothing about faults that were all over before another began.
        let all_faults = self.faults(log);
        let is_fresh_start = |index: &usize| {
            all_faults[..*index]
                .iter()
                .all(|fault| fault.end <= all_faults[*index].begin)
        };
        let faults = &all_faults[(0..all_faults.len()).rfind(is_fresh_start).unwrap_or(0)..];

        let load_end = self.promises.measure.to;
        let has_time = |group: &JudgedGroup<'_>, load: &JudgedGroup<'_>, deadline: TrialTime| {
            overdue < PROOF_TIME || group.needs_more_requests(load, deadline)
        };
        let last_deadline = all_faults.iter().map(|fault| fault.deadline).max();
        let is_undecided = |group: &JudgedGroup<'_>, load: &JudgedGroup<'_>| {
            SYMPTOMS.into_iter().any(|symptom| {
                let courses = group.courses(load, faults, symptom);
                courses
                    .iter()
                    .rfind(|course| course.bad.is_some())
                    .is_some_and(|course| {
                        self.owes_recovery(&course.period)
                            && has_time(group, load, course.doubted_until())
                            && group.is_undecided(load, course, load_end)
                    })
            })
        };
        let unserved = self
            .unserved_groups(&all_faults, log)
            .into_iter()
            .filter(|_| overdue < PROOF_TIME);
        self.groups(log)
            .filter(|(load, groups)| {
                groups.iter().any(|group| {
                    is_undecided(group, &groups[0])
                        || last_deadline.is_some_and(|deadline| {
                            has_time(group, &groups[0], deadline)
                                && (self.fails_in_overtime(group, deadline)
                                    || self.may_have_own_errors(*load, group, &all_faults))
                        })
                }) || self.awaits_evidence(*load, groups, &all_faults)
            })
            .map(|(load, _)| load)
            .chain(unserved.map(|(load, ..)| load))
            .collect()
    }

    /// A recovery can be demanded only if requests follow the faults: in the load itself or, given a deadline, in its overtime.
    pub(super) fn owes_recovery(&self, period: &Period) -> bool {
        let has_overtime = self.supports_overtime() && period.deadline != TrialTime::NEVER;
        period.faults_end != TrialTime::NEVER
            && (has_overtime || period.planned_end < self.promises.measure.to)
    }
}

impl JudgedGroup<'_> {
    /// Whether the group's outage is still undecided. This asks for more evidence of a recovery than the verdict does,
    /// because a few successes at the end of a short load may be only a pause in the outage.
    fn is_undecided(&self, load: &Self, course: &Course, load_end: TrialTime) -> bool {
        let certainly_late = Some(course.doubted_until() + SHORTEST_STREAK);
        let Some(bad) = course.bad.filter(|bad| bad.proven_until <= certainly_late) else {
            return false;
        };
        let Some(recovered) = course.recovered else {
            return true;
        };

        // Errors that are too few to show an outage yet may be the first of many.
        let observed_until = load.last_sent();
        let may_go_on =
            observed_until.min(load_end) < course.doubted_until() && self.is_over_budget_after(bad.last_sent);
        if may_go_on {
            return true;
        }

        // A step may be too rare for so many successes of its own.
        let is_step = matches!(self.group, RequestGroup::Step(_));
        let (_, successes) = if is_step { load } else { self }.failed_and_served(bad.last_sent..);
        let required_successes = if course.lasted().is_zero() {
            SUCCESSES_AFTER_PROMPT_RECOVERY
        } else {
            CONVINCING_SUCCESSES
        };
        successes < required_successes
            || observed_until < load.required_streak_end(course, recovered, load_end)
    }

    /// Until when this load must be observed to confirm the recovery at `recovered`.
    fn required_streak_end(&self, course: &Course, recovered: TrialTime, load_end: TrialTime) -> TrialTime {
        // A service has to work for as long as it had failed without a fault, because it may be flapping.
        let latest = course.doubted_until() + SETTLING_TIME;
        let end_of_streak =
            |from: TrialTime, length: Duration| (from + length).min(latest).max(from + SHORTEST_STREAK);
        let mut lasted = course.lasted();
        let streak_end = end_of_streak(recovered, lasted);
        // Nobody watches the service while the last requests of the load hang, so that pause breaks a streak. An outage that had
        // outlasted its fault may have gone on through all of it.
        let first_overtime_slot = self.slots.partition_point(|slot| slot.first_sent < load_end);
        if let Some(resumed) = self.slots.get(first_overtime_slot).map(|slot| slot.first_sent)
            && streak_end > load_end
            && resumed.since(load_end) > MAX_NOISE_DURATION
        {
            if !lasted.is_zero() {
                lasted = lasted.max(resumed.since(course.period.faults_end));
            }
            return end_of_streak(resumed.max(recovered), lasted);
        }
        streak_end
    }

    /// Whether the requests since the deadline are too few to decide: to prove that the group fails, or that its `load` works.
    fn needs_more_requests(&self, load: &Self, deadline: TrialTime) -> bool {
        let (failed, served) = self.failed_and_served(deadline..);
        let mut later = self.slots.iter().filter(|slot| slot.first_sent >= deadline);
        let may_be_luck =
            failed == 0 && (1..CONVINCING_SUCCESSES).contains(&load.failed_and_served(deadline..).1);
        may_be_luck || (failed + served < PROOF_REQUESTS && later.any(|slot| slot.has_service_failure))
    }

    pub(super) fn is_over_budget_after(&self, sent: TrialTime) -> bool {
        let budget = self.standard.error_budget;
        let later = self.slots.iter().filter(|slot| slot.first_sent > sent);
        let excess = later.map(|slot| f64::from(slot.failed) - budget * f64::from(slot.failed + slot.served));
        excess.sum::<f64>() > 0.0
    }
}
