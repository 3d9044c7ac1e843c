//! Finds the bad requests of one group in one period that its error budget does not explain.
//!
//! The slots of the group become [`Mark`]s, in which a statistical test, [`Stretch::scan`], looks for a [`Run`].

use std::ops::Range;
use std::time::Duration;

use super::standard::Standard;
use super::timeline::Slot;
use super::{JudgedGroup, MAX_NOISE_DURATION, Period, SETTLING_TIME};
use crate::time::TrialTime;

/// An outage is proven once the bad requests are this many times as likely with it as within the error budget.
const PROOF_ODDS: f64 = 10_000.0;
/// Bounds the memory for a very long wait.
const MAX_MARKS_PER_WAIT: u32 = 65_535;
/// The time to recover lasts until both of these have stopped. Only failures can keep a trial from passing.
pub(super) const SYMPTOMS: [Symptom; 2] = [Symptom::Failed, Symptom::FailedOrSlow];

/// Which requests count as bad.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Symptom {
    Failed,
    FailedOrSlow,
}

/// One observation for the CUSUM test: counts of good and bad requests, dated by the last bad one.
#[derive(Clone, Copy, Debug)]
struct Mark {
    at: TrialTime,
    good: f64,
    bad: f64,
    /// The length of time that these requests stand for.
    seconds: f64,
}

impl Mark {
    /// How many more of its requests are bad than `budget` allows; negative if it is within the budget.
    fn excess_over(&self, budget: f64) -> f64 {
        self.bad - budget * (self.good + self.bad)
    }
}

/// Requests that an outage explains better than the budget does.
#[derive(Clone, Copy, Debug, Default)]
struct Run {
    /// The time of its latest mark.
    last: TrialTime,
    /// The latest time from which its evidence amounts to a proof.
    proven: Option<TrialTime>,
    /// The logarithm of the odds.
    evidence: f64,
    /// The seconds in which requests were bad, beyond the budget.
    bad_time: f64,
}

/// The bad shares of the two outages that are tested for: one with four times the odds of `budget`, and a nearly total one.
fn outage_shares(budget: f64) -> [f64; 2] {
    [4.0 * budget / (1.0 + 3.0 * budget), 1.0 - (1.0 - budget) / 10.0]
}

/// The part of an outage that lies in one period, with its relapses. The history shows its end only as an interval.
#[derive(Clone, Copy, Debug)]
pub(super) struct BadRequests {
    pub(super) first_sent: TrialTime,
    /// Until when the outage certainly lasted.
    pub(super) proven_until: Option<TrialTime>,
    /// When the last bad request that may belong to it was sent.
    pub(super) last_sent: TrialTime,
    pub(super) longest_lull: Duration,
    pub(super) quiet: Quiet,
}

/// For how long the load went on after an outage.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Quiet {
    /// It may be only another lull.
    Lull,
    /// Longer than its lulls, but too short to show that it has ended.
    Brief,
    /// Long enough to show that the outage has ended.
    Lasting,
}

/// The slots of one group in one period.
#[derive(Clone, Copy, Debug)]
pub(super) struct Stretch<'a> {
    pub(super) slots: &'a [Slot],
    standard: Standard,
    period: Period,
}

impl<'a> Stretch<'a> {
    pub(super) fn new(group: &JudgedGroup<'a>, period: Period) -> Self {
        let JudgedGroup { slots, standard, .. } = *group;
        // A request that a fault catches in flight belongs to that fault.
        let first_slot_hit = |at: TrialTime| {
            // Skips the slots that were sent more than an ordinary wait before, then those that were already over.
            let recent = slots.partition_point(|slot| slot.first_sent + standard.max_ordinary_wait < at);
            recent + slots[recent..].iter().take_while(|slot| slot.end < at).count()
        };
        Self {
            slots: &slots[first_slot_hit(period.begin)..first_slot_hit(period.until)],
            standard,
            period,
        }
    }

    /// When the first successful response arrived, among the requests sent at or after `sent`.
    pub(super) fn first_success(&self, sent: TrialTime) -> Option<TrialTime> {
        let later = self
            .slots
            .iter()
            .filter(|slot| slot.served > 0 && slot.last_served >= sent);
        later
            // A slot may also hold earlier requests, whose responses must not count.
            .map(|slot| slot.first_arrival.max(sent + slot.shortest_latency))
            .min()
    }

    /// When the last request was sent.
    pub(super) fn last_sent(&self) -> TrialTime {
        self.slots.last().map_or(TrialTime::START, Slot::last_sent)
    }

    /// The outage of a group that has declined writes since the end of the faults, and acknowledged none.
    pub(super) fn declined_writes(&self, failures: Option<BadRequests>) -> Option<BadRequests> {
        let faults_end = self.period.faults_end;
        let last_declined = self.slots.iter().map(|slot| slot.last_declined).max()?;
        (last_declined > faults_end && self.first_success(faults_end).is_none()).then(|| BadRequests {
            first_sent: failures.map_or(faults_end, |bad| bad.first_sent),
            proven_until: failures.and_then(|bad| bad.proven_until),
            last_sent: failures.map_or(last_declined, |bad| bad.last_sent.max(last_declined)),
            longest_lull: Duration::ZERO,
            quiet: Quiet::Lull,
        })
    }

    /// `observed_until` is when the last request of the group's load was sent.
    pub(super) fn bad_requests(&self, symptom: Symptom, observed_until: TrialTime) -> Option<BadRequests> {
        let marks = self.marks(symptom);
        let (budget, latest_start) = match symptom {
            Symptom::Failed => (self.standard.budget, self.over_budget_until(&marks)),
            // Slowness that sets in only later may come from the load, and is left to the limits on latency.
            Symptom::FailedOrSlow => (self.standard.budget.with_slow(), self.period.deadline),
        };

        // A few scattered errors may be routine. They count only near the fault, and only if they then stop.
        let [partial_share, total_share] = outage_shares(budget.strict);
        let scan = |marks, share| self.scan(marks, budget.strict, share, latest_start);
        let marks_until = |at: TrialTime| marks.partition_point(|mark| mark.at <= at);
        let marks_near_fault = &marks[..marks_until(self.period.faults_end + SETTLING_TIME)];
        let scattered = scan(marks_near_fault, partial_share).filter(|run| {
            run.last < observed_until && self.quiet(&marks, run.last, observed_until) == Quiet::Lasting
        });
        let evident_end = [scattered, scan(&marks, total_share)]
            .into_iter()
            .flatten()
            .map(|run| run.last)
            .max();
        // A partial outage may go on after that. It needs half of the evidence that a proof takes.
        let lingering = scan(&marks[evident_end.map_or(0, marks_until)..], partial_share)
            .filter(|run| run.evidence >= PROOF_ODDS.sqrt().ln());
        let last = lingering.map(|run| run.last).or(evident_end)?;

        // The strict budget finds an outage, but only the lenient one can prove it.
        let [partial_proof, total_proof] = outage_shares(budget.lenient)
            .map(|share| self.scan(&marks, budget.lenient, share, latest_start)?.proven);
        let onset = onset(&marks[..marks_until(last)], budget.strict.midpoint(partial_share));
        // A mark is dated by its last bad request, and an outage by the slot of its first.
        let first_slot = self.slots.iter().rfind(|slot| slot.first_sent <= onset);
        Some(BadRequests {
            first_sent: first_slot.map_or(last, |slot| slot.first_sent),
            longest_lull: longest_lull_between(&marks, onset, last),
            proven_until: partial_proof.max(total_proof).min(Some(last)),
            last_sent: last,
            quiet: self.quiet(&marks, last, observed_until),
        })
    }

    /// Whether the time after `from`, taken as a whole, keeps the budget that the file states.
    pub(super) fn keeps_stated_budget(&self, from: TrialTime) -> bool {
        let marks = self.marks(Symptom::Failed);
        let later = marks.iter().filter(|mark| mark.at > from);
        let excess = later.map(|mark| mark.excess_over(self.standard.stated_budget));
        excess.sum::<f64>() < 0.0
    }

    /// One mark for each slot, and more for the time in which users waited.
    fn marks(&self, symptom: Symptom) -> Vec<Mark> {
        let mut marks = Vec::new();
        let mut previous_slot_start = TrialTime::START;
        for (index, slot) in self.slots.iter().enumerate() {
            let has_waited_long = slot.end.since(slot.first_sent) > self.standard.max_ordinary_wait;
            // A request that Tally cut off counts as failed only after an unusually long wait.
            let failed = slot.failed + if has_waited_long { slot.cut_off } else { 0 };
            let (good, bad, at) =
                if symptom == Symptom::FailedOrSlow && slot.shortest_latency > self.standard.slow_threshold {
                    (0, failed + slot.served, slot.last_failed.max(slot.last_served))
                } else {
                    (slot.served, failed, slot.last_failed.max(slot.first_sent))
                };
            let next_slot_start = self.slots.get(index + 1).map_or(slot.end, |next| next.first_sent);
            // A mark lasts until the next slot, but a pause in the load must not count as a time of failure. So it lasts at
            // most until its requests have ended, or as long as the gap before it, whichever is longer.
            let latest_end = slot
                .end
                .max(slot.first_sent + slot.first_sent.since(previous_slot_start));
            previous_slot_start = slot.first_sent;
            marks.push(Mark {
                at,
                good: good.into(),
                bad: bad.into(),
                seconds: next_slot_start
                    .min(latest_end)
                    .since(slot.first_sent)
                    .as_secs_f64(),
            });

            if good == 0 && bad > 0 {
                // A request that the fault swallowed says nothing about the time after the fault.
                let is_swallowed = failed > 0 && at < self.period.faults_end;
                let limit = if is_swallowed {
                    self.period.faults_end
                } else {
                    self.period.until
                };
                self.add_waiting_marks(&mut marks, at..slot.end.min(next_slot_start).min(limit));
            }
        }
        marks
    }

    /// Users of a closed load send nothing while they wait. Adds a bad mark for each request that they would have sent.
    fn add_waiting_marks(&self, marks: &mut Vec<Mark>, wait: Range<TrialTime>) {
        let Some(send_gap) = self.standard.max_send_gap else {
            return;
        };
        let missed_sends = (1..=MAX_MARKS_PER_WAIT).map(|count| wait.start + send_gap * count);
        marks.extend(missed_sends.take_while(|at| *at < wait.end).map(|at| Mark {
            at,
            good: 0.0,
            bad: 1.0,
            seconds: 0.0,
        }));
    }

    /// Until when an outage counts as the fault's: the deadline, and for as long as the time since then is over budget.
    fn over_budget_until(&self, marks: &[Mark]) -> TrialTime {
        let budget = self.standard.error_budget;
        let mut until = self.period.deadline;
        let mut excess = 0.0;
        for mark in marks.iter().filter(|mark| mark.at > self.period.deadline) {
            excess += mark.excess_over(budget);
            if excess > 0.0 {
                until = mark.at;
            }
        }
        until
    }

    /// A CUSUM test (Page, 1954) of `budget` against an outage in which `share` is bad, from the end backwards.
    /// It stops at the first run that has enough evidence and begins by `latest_start`. Otherwise it returns the run
    /// that reaches back to the first mark, if there is one.
    /// More bad requests can only move the result later.
    fn scan(&self, marks: &[Mark], budget: f64, share: f64, latest_start: TrialTime) -> Option<Run> {
        // Each request adds its log-likelihood ratio: positive if it is bad, negative if it is good.
        let evidence_per_bad = (share / budget).ln();
        let evidence_per_good = ((1.0 - share) / (1.0 - budget)).ln();
        // An outage that does not begin with the fault could begin at any request, so the required odds
        // are multiplied by the number of requests.
        let requests: f64 = marks.iter().map(|mark| mark.good + mark.bad).sum();
        let required_evidence = (PROOF_ODDS * requests).ln();
        let routine_burst = self.standard.longest_baseline_burst.as_secs_f64();

        let mut suspected = None;
        for mark in marks.iter().rev() {
            let run = suspected.get_or_insert(Run {
                last: mark.at,
                ..Run::default()
            });
            run.evidence += mark.bad * evidence_per_bad + mark.good * evidence_per_good;
            let bad_share = mark.bad / (mark.good + mark.bad).max(1.0);
            run.bad_time += mark.seconds * (bad_share - budget);
            let exceeds_baseline_bursts = run.bad_time.max(0.0) >= 2.0 * routine_burst;
            if run.evidence >= PROOF_ODDS.ln() && exceeds_baseline_bursts {
                run.proven.get_or_insert(mark.at);
            }

            let is_more_than_noise = mark.at <= self.period.faults_end
                || (exceeds_baseline_bursts && run.bad_time >= MAX_NOISE_DURATION.as_secs_f64());
            if run.evidence <= 0.0 {
                suspected = None;
            } else if run.evidence >= required_evidence && is_more_than_noise && mark.at <= latest_start {
                break;
            }
        }
        // Weak evidence counts only because it coincides with the start of a fault.
        suspected.filter(|run| self.period.opener.is_some() || run.evidence >= required_evidence)
    }

    /// Classifies the time since `last`, the last bad request of an outage.
    fn quiet(&self, marks: &[Mark], last: TrialTime, observed_until: TrialTime) -> Quiet {
        let period = self.period;
        let quiet_time = observed_until.since(last);
        if last <= period.deadline && observed_until >= period.deadline + SETTLING_TIME {
            return Quiet::Lasting;
        }

        // An outage that has paused before may only be pausing again.
        let from = period.planned_end.min(last - SETTLING_TIME);
        let longest_lull = longest_lull_between(marks, from, last);

        // If the load ends soon after the fault, the last quarter of that time has to suffice.
        let required_quiet_time = SETTLING_TIME.min(observed_until.since(period.faults_end) / 4);
        if quiet_time < 2 * longest_lull {
            Quiet::Lull
        } else if quiet_time < required_quiet_time {
            Quiet::Brief
        } else {
            Quiet::Lasting
        }
    }
}

/// The beginning of the outage with which `marks` end: the time since which the excess over `share` is greatest.
fn onset(marks: &[Mark], share: f64) -> TrialTime {
    let (mut onset, mut excess) = (TrialTime::START, 0.0);
    for mark in marks {
        if excess <= 0.0 {
            (onset, excess) = (mark.at, 0.0);
        }
        excess += mark.excess_over(share);
    }
    onset
}

/// The longest time between `from` and `last` that lies between two bad marks and has a success.
fn longest_lull_between(marks: &[Mark], from: TrialTime, last: TrialTime) -> Duration {
    let mut longest_lull = Duration::ZERO;
    let mut previous_bad = None;
    let mut was_served = false;
    for mark in marks.iter().take_while(|mark| mark.at <= last) {
        was_served |= mark.good > 0.0;
        if mark.bad > 0.0 {
            if let Some(previous_bad) = previous_bad
                && was_served
            {
                longest_lull = longest_lull.max(mark.at.since(from.max(previous_bad)));
            }
            previous_bad = Some(mark.at);
            was_served = false;
        }
    }
    longest_lull
}
