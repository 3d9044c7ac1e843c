//! Decides which loads go on after their planned end, because the verdict on an outage is still open.
//!
//! That extra time is the *overtime*. For example, if the service still fails when the load ends and its deadline is 10
//! s away, only further requests can show whether it recovers in time.
//!
//! A *lane* is a load, one of its steps, or its requests to one node. An *episode* is a fault and the time until the
//! next one. A *streak* is the time for which a service has worked since an outage.

use super::outage::{Stretch, Symptom};
use super::timeline::{Lane, Timeline};
use super::{Episode, JudgedLane, MAX_NOISE_DURATION, NEVER, SETTLING_TIME, SYMPTOMS};
use crate::record::FaultRecord;
use crate::window::Window;

/// How many nanoseconds the overtime may last beyond the deadline. Only failures after the deadline prove that it was missed.
pub const PROOF_TIME: u64 = 5_000_000_000;
/// Replaces [`PROOF_TIME`] for a load that fails after the deadline, but sends too few requests in that time to rule
/// out chance.
pub const LONGEST_PROOF_TIME: u64 = 30_000_000_000;
/// This many requests suffice to prove that a service fails half of them, if it failed none of 25 before the fault.
const PROOF_REQUESTS: u64 = 150;
/// The shortest time in which a service shows that it has recovered, or that it has missed its deadline.
const SHORTEST_STREAK: u64 = 1_000_000_000;
/// How many requests have to succeed after an outage that ended with its fault.
const SUCCESSES_AFTER_PROMPT_RECOVERY: u64 = 5;
/// How many requests have to succeed after an outage that outlasted its fault. A service that fails half of its
/// requests has such a streak once in a million times.
const SUCCESSES_AFTER_LATE_RECOVERY: u64 = 20;

impl Timeline {
    /// Whether its loads can go on. Those of a plug-in, which has no contract, cannot.
    pub(super) const fn supports_overtime(&self) -> bool {
        !self.contract.loads.is_empty()
    }

    /// The loads with an outage that has neither visibly ended nor certainly outlasted its deadline. All `faults` are over, and the
    /// overtime has lasted for `overdue` nanoseconds beyond the deadline.
    pub fn undecided_loads(&self, faults: &[FaultRecord], overdue: u64) -> Vec<u16> {
        let mut episodes = self.episodes(faults);
        // Later requests say nothing about a fault that another has followed, or about one that is still in effect.
        episodes.retain(|episode| episode.next_fault_at == NEVER && episode.end != NEVER);
        // Without a deadline, a change at the very end of the load asks for no recovery.
        episodes
            .retain(|episode| episode.deadline != NEVER || episode.planned_end < self.promises.measure.to);

        let load_end = self.promises.measure.to;
        let mut undecided = Vec::new();
        for (load, lanes) in self.lanes(faults) {
            let whole_load = &lanes[0];
            let is_undecided = |episode| {
                lanes
                    .iter()
                    .filter(|lane| overdue < PROOF_TIME || lane.needs_more_requests(episode))
                    .any(|lane| {
                        SYMPTOMS
                            .iter()
                            .any(|symptom| lane.is_undecided(whole_load, episode, *symptom, load_end))
                    })
            };
            if episodes.iter().any(is_undecided) {
                undecided.push(load);
            }
        }
        undecided
    }
}

impl JudgedLane<'_> {
    /// Whether the lane's outage is still undecided. This asks for more evidence of a recovery than the verdict does,
    /// because a few successes at the end of a short load may be only a pause in the outage.
    fn is_undecided(&self, load: &Self, episode: &Episode, symptom: Symptom, load_end: u64) -> bool {
        let course = self.course(load, episode, symptom);
        let Some(outage) = course.outage else {
            return false;
        };
        let has_missed_deadline =
            outage.proven_until > Some(episode.deadline.saturating_add(SHORTEST_STREAK));
        if has_missed_deadline {
            return false;
        }
        let Some(recovered) = course.recovered else {
            return true;
        };

        // Errors that are too few to show an outage yet may be the first of many.
        let observed_until = Stretch::new(load.slots, load.standard, episode).last_sent();
        if observed_until.min(load_end) < episode.deadline && self.is_over_budget_after(outage.last_bad_sent)
        {
            return true;
        }

        let streak_end = load.required_streak_end(episode, recovered, course.lasted, load_end);

        // A step may be too rare for so many successes of its own.
        let counted_lane = if matches!(self.lane, Lane::Step(_)) {
            load
        } else {
            self
        };
        let (_, successes) = counted_lane.failed_and_served(Window {
            from: outage.last_bad_sent,
            to: u64::MAX,
        });
        let required_successes = if course.lasted == 0 {
            SUCCESSES_AFTER_PROMPT_RECOVERY
        } else {
            SUCCESSES_AFTER_LATE_RECOVERY
        };
        successes < required_successes || observed_until < streak_end
    }

    /// Until when this load must be observed to confirm the recovery at `recovered`, from an outage that outlasted its
    /// fault by `outage_length`.
    fn required_streak_end(
        &self,
        episode: &Episode,
        recovered: u64,
        outage_length: u64,
        load_end: u64,
    ) -> u64 {
        // A service has to work for as long as it had failed without a fault, because it may be flapping.
        let end_of_streak = |from: u64, length: u64| {
            (from + length)
                .min(episode.deadline.saturating_add(SETTLING_TIME))
                .max(from + SHORTEST_STREAK)
        };
        let mut streak_end = end_of_streak(recovered, outage_length);
        // Nobody watches the service while the last requests of the load hang, so that pause breaks a streak. An outage that had
        // outlasted its fault may have gone on through all of it.
        let first_overtime_slot = self.slots.partition_point(|slot| slot.first_sent < load_end);
        if let Some(resumed) = self.slots.get(first_overtime_slot).map(|slot| slot.first_sent)
            && streak_end > load_end
            && resumed - load_end > MAX_NOISE_DURATION
        {
            let longest_possible_outage = match outage_length {
                0 => 0,
                lasted => lasted.max(resumed.saturating_sub(episode.end)),
            };
            streak_end = end_of_streak(resumed.max(recovered), longest_possible_outage);
        }
        streak_end
    }

    /// Whether it has failed since the deadline, among too few requests to decide.
    fn needs_more_requests(&self, episode: &Episode) -> bool {
        let after_deadline = Window {
            from: episode.deadline,
            to: u64::MAX,
        };
        let (failed, served) = self.failed_and_served(after_deadline);
        let mut slots = self.slots.iter();
        failed + served < PROOF_REQUESTS
            && slots.any(|slot| slot.has_service_failure && after_deadline.contains(slot.first_sent))
    }

    fn is_over_budget_after(&self, sent: u64) -> bool {
        let budget = self.standard.budget.strict.max(self.standard.stated_budget);
        let later = self.slots.iter().filter(|slot| slot.first_sent > sent);
        let excess = later.map(|slot| f64::from(slot.failed) - budget * f64::from(slot.failed + slot.served));
        excess.sum::<f64>() > 0.0
    }
}
