//! Finds the last outage of one lane after one fault.
//!
//! A *lane* is a load, one of its steps, or its requests to one node. A *slot* counts its requests that were sent at about
//! the same time, and an *episode* is a fault and the time until the next one.
//!
//! The slots of the lane become *marks*, which count good and bad requests. A statistical test, [`Stretch::scan`], then
//! looks for a *run* of marks with more bad requests than the error budget explains. A *lull* is a time of successes
//! between two bad requests of one outage. Times are in nanoseconds.

use std::ops::Range;

use super::standard::Standard;
use super::timeline::Slot;
use super::{Episode, MAX_NOISE_DURATION, SETTLING_TIME};

/// An outage is proven once the bad requests are this many times as likely with it as within the error budget.
const PROOF_ODDS: f64 = 10_000.0;
/// Bounds the memory for a very long wait.
const MAX_MARKS_PER_WAIT: usize = 65_535;

/// Which requests count as bad.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Symptom {
    Failed,
    FailedOrSlow,
}

/// One observation for the CUSUM test: counts of good and bad requests, dated by the last bad one.
#[derive(Clone, Copy, Debug)]
struct Mark {
    at: u64,
    good: f64,
    bad: f64,
    /// The length of time that these requests stand for.
    length: u64,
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
    last: u64,
    /// The latest time from which its evidence amounts to a proof.
    proven: Option<u64>,
    /// The logarithm of the odds.
    evidence: f64,
    /// The time in which requests were bad, beyond the budget.
    bad_time: f64,
}

/// The bad shares of the two outages that are tested for: one with four times the odds of `budget`, and a nearly total one.
fn outage_shares(budget: f64) -> [f64; 2] {
    [4.0 * budget / (1.0 + 3.0 * budget), 1.0 - (1.0 - budget) / 10.0]
}

/// The end of an outage, which the history shows only as an interval.
#[derive(Clone, Copy, Debug)]
pub(super) struct Outage {
    /// Until when it certainly lasted.
    pub(super) proven_until: Option<u64>,
    /// When the last bad request that may belong to it was sent.
    pub(super) last_bad_sent: u64,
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

/// The slots of one lane in one episode.
#[derive(Clone, Copy, Debug)]
pub(super) struct Stretch<'a> {
    pub(super) slots: &'a [Slot],
    standard: Standard,
    episode: &'a Episode,
}

impl<'a> Stretch<'a> {
    pub(super) fn new(lane: &'a [Slot], standard: Standard, episode: &'a Episode) -> Self {
        // A request that a fault catches in flight belongs to that fault.
        let first_slot_hit = |fault_at: u64| {
            // Skips the slots that were sent more than an ordinary wait before, then those that were already over.
            let recent = lane.partition_point(|slot| {
                slot.first_sent.saturating_add(standard.max_ordinary_wait) < fault_at
            });
            recent
                + lane[recent..]
                    .iter()
                    .take_while(|slot| slot.end < fault_at)
                    .count()
        };
        let slots = &lane[first_slot_hit(episode.begin)..first_slot_hit(episode.next_fault_at)];
        Self {
            slots,
            standard,
            episode,
        }
    }

    /// When the first successful response arrived, among the requests sent at or after `sent`.
    pub(super) fn first_success(&self, sent: u64) -> Option<u64> {
        let later = self
            .slots
            .iter()
            .filter(|slot| slot.served > 0 && slot.last_served >= sent);
        later
            // A slot may also hold earlier requests, whose responses must not count.
            .map(|slot| slot.first_arrival.max(sent.saturating_add(slot.shortest_latency)))
            .min()
    }

    /// When the last request was sent.
    pub(super) fn last_sent(&self) -> u64 {
        self.slots.last().map_or(0, |slot| {
            slot.last_served.max(slot.last_failed).max(slot.last_declined)
        })
    }

    /// The outage of a lane that has declined writes since the end of the fault, and acknowledged none.
    pub(super) fn declined_writes_outage(&self, failures: Option<Outage>) -> Option<Outage> {
        let last_declined = self.slots.iter().map(|slot| slot.last_declined).max()?;
        if last_declined <= self.episode.end || self.first_success(self.episode.end).is_some() {
            return None;
        }
        Some(Outage {
            proven_until: failures.and_then(|outage| outage.proven_until),
            last_bad_sent: failures.map_or(last_declined, |outage| outage.last_bad_sent.max(last_declined)),
            quiet: Quiet::Lull,
        })
    }

    /// The last outage. `observed_until` is when the last request of the lane's load was sent.
    pub(super) fn outage(&self, symptom: Symptom, observed_until: u64) -> Option<Outage> {
        let marks = self.marks(symptom);
        let (budget, latest_start) = match symptom {
            Symptom::Failed => (self.standard.budget, self.over_budget_until(&marks)),
            // Slowness that sets in only later may come from the load, and is left to the limits on latency.
            Symptom::FailedOrSlow => (self.standard.budget.with_slow(), self.episode.deadline),
        };

        // A few scattered errors may be routine. They count only near the fault, and only if they then stop.
        let [partial_share, total_share] = outage_shares(budget.strict);
        let scan = |marks, share| self.scan(marks, budget.strict, share, latest_start);
        let marks_until = |at: u64| marks.partition_point(|mark| mark.at <= at);
        let marks_near_fault = &marks[..marks_until(self.episode.end.saturating_add(SETTLING_TIME))];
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
        Some(Outage {
            proven_until: partial_proof.max(total_proof).min(Some(last)),
            last_bad_sent: last,
            quiet: self.quiet(&marks, last, observed_until),
        })
    }

    /// Whether the time after the fault, taken as a whole, keeps the budget that the file states.
    pub(super) fn keeps_stated_budget(&self) -> bool {
        let marks = self.marks(Symptom::Failed);
        let later = marks.iter().filter(|mark| mark.at > self.episode.end);
        later
            .map(|mark| mark.excess_over(self.standard.stated_budget))
            .sum::<f64>()
            < 0.0
    }

    /// One mark for each slot, and more for the time in which users waited.
    fn marks(&self, symptom: Symptom) -> Vec<Mark> {
        let mut marks = Vec::new();
        for (index, slot) in self.slots.iter().enumerate() {
            let has_waited_long = slot.end.saturating_sub(slot.first_sent) > self.standard.max_ordinary_wait;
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
            let previous_slot_start = self.slots[..index]
                .last()
                .map_or(0, |previous| previous.first_sent);
            let latest_end = slot.end.max(
                slot.first_sent
                    .saturating_add(slot.first_sent - previous_slot_start),
            );
            let length = next_slot_start.min(latest_end).saturating_sub(slot.first_sent);
            marks.push(Mark {
                at,
                good: good.into(),
                bad: bad.into(),
                length,
            });

            if good == 0 && bad > 0 {
                // A request that the fault swallowed says nothing about the time after the fault.
                let is_swallowed = failed > 0 && at < self.episode.end;
                let limit = if is_swallowed {
                    self.episode.end
                } else {
                    self.episode.next_fault_at
                };
                self.add_waiting_marks(&mut marks, at..slot.end.min(next_slot_start).min(limit));
            }
        }
        marks
    }

    /// Users of a closed load send nothing while they wait. Adds a bad mark for each request that they would have sent.
    fn add_waiting_marks(&self, marks: &mut Vec<Mark>, wait: Range<u64>) {
        let Some(send_gap) = self.standard.max_send_gap else {
            return;
        };
        let missed_sends = wait.step_by(send_gap as usize).skip(1).take(MAX_MARKS_PER_WAIT);
        marks.extend(missed_sends.map(|at| Mark {
            at,
            good: 0.0,
            bad: 1.0,
            length: 0,
        }));
    }

    /// Until when an outage counts as the fault's: the deadline, and for as long as the time since then is over budget.
    fn over_budget_until(&self, marks: &[Mark]) -> u64 {
        let budget = self.standard.budget.strict.max(self.standard.stated_budget);
        let mut until = self.episode.deadline;
        let mut excess = 0.0;
        for mark in marks.iter().filter(|mark| mark.at > self.episode.deadline) {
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
    fn scan(&self, marks: &[Mark], budget: f64, share: f64, latest_start: u64) -> Option<Run> {
        // Each request adds its log-likelihood ratio: positive if it is bad, negative if it is good.
        let evidence_per_bad = (share / budget).ln();
        let evidence_per_good = ((1.0 - share) / (1.0 - budget)).ln();
        // An outage that does not begin with the fault could begin at any request, so the required odds
        // are multiplied by the number of requests.
        let requests: f64 = marks.iter().map(|mark| mark.good + mark.bad).sum();
        let required_evidence = (PROOF_ODDS * requests).ln();

        let mut suspected = None;
        for mark in marks.iter().rev() {
            let run = suspected.get_or_insert(Run {
                last: mark.at,
                ..Run::default()
            });
            run.evidence += mark.bad * evidence_per_bad + mark.good * evidence_per_good;
            let bad_share = mark.bad / (mark.good + mark.bad).max(1.0);
            run.bad_time += mark.length as f64 * (bad_share - budget);
            let exceeds_baseline_bursts =
                run.bad_time.max(0.0) >= 2.0 * self.standard.longest_baseline_burst as f64;
            if run.evidence >= PROOF_ODDS.ln() && exceeds_baseline_bursts {
                run.proven.get_or_insert(mark.at);
            }

            let is_more_than_noise = mark.at <= self.episode.end
                || (exceeds_baseline_bursts && run.bad_time >= MAX_NOISE_DURATION as f64);
            if run.evidence <= 0.0 {
                suspected = None;
            } else if run.evidence >= required_evidence && is_more_than_noise && mark.at <= latest_start {
                break;
            }
        }
        suspected
    }

    /// Classifies the time since `last`, the last bad request of an outage.
    fn quiet(&self, marks: &[Mark], last: u64, observed_until: u64) -> Quiet {
        let episode = self.episode;
        let quiet_time = observed_until.saturating_sub(last);
        if last <= episode.deadline && observed_until >= episode.deadline.saturating_add(SETTLING_TIME) {
            return Quiet::Lasting;
        }

        // An outage that has paused before may only be pausing again.
        let from = episode.planned_end.min(last.saturating_sub(SETTLING_TIME));
        let longest_lull = longest_lull_between(marks, from, last);

        // If the load ends soon after the fault, the last quarter of that time has to suffice.
        let required_quiet_time = SETTLING_TIME.min(observed_until.saturating_sub(episode.end) / 4);
        if quiet_time < 2 * longest_lull {
            Quiet::Lull
        } else if quiet_time < required_quiet_time {
            Quiet::Brief
        } else {
            Quiet::Lasting
        }
    }
}

/// The longest time between `from` and `last` that lies between two bad marks and has a success.
fn longest_lull_between(marks: &[Mark], from: u64, last: u64) -> u64 {
    let mut longest_lull = 0;
    let mut previous_bad = None;
    let mut was_served = false;
    for mark in marks.iter().take_while(|mark| mark.at <= last) {
        was_served |= mark.good > 0.0;
        if mark.bad > 0.0 {
            if let Some(previous_bad) = previous_bad
                && was_served
            {
                longest_lull = longest_lull.max(mark.at.saturating_sub(from.max(previous_bad)));
            }
            previous_bad = Some(mark.at);
            was_served = false;
        }
    }
    longest_lull
}
