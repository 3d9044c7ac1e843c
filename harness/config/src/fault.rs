//! The faults of an experiment, and when each of them occurs.
//!
//! A fault occurs once, or repeats with `every`. Faults that name the same `schedule` share one series of time slots,
//! and each slot goes to one of them at random.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tally_base::nanos;
use tally_core::{FaultKind, FaultSpec, Phase, Selector};
use tally_workloads::Stream;

/// A `[[fault]]` of an experiment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fault {
    /// Its name, unique in the file.
    pub name: String,
    /// What it does.
    pub kind: FaultKind,
    /// Its victims.
    #[serde(flatten)]
    pub selector: Selector,
    /// When it begins, from the start of the measure phase.
    pub at: Duration,
    /// How long it lasts; always given, so that a fault ends even if the harness does not.
    pub length: Duration,
    /// The time from one occurrence to the next, until the measure phase ends; none if it occurs once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub every: Option<Duration>,
    /// The schedule in which it takes turns with other faults. Each time slot gets one of them, so no two are active at once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub schedule: Option<String>,
}

impl Fault {
    /// The start of each occurrence, counted from the start of a measure phase of length `measure`. Repetitions must end before
    /// the phase does; the first occurrence is always included.
    pub fn start_times(&self, measure: Duration) -> impl Iterator<Item = Duration> + use<> {
        let first = self.at;
        let length = self.max_duration();
        let every = self.every;
        let next = move |at: &Duration| at.checked_add(every?);
        let fits = move |at: &Duration| *at == first || at.saturating_add(length) <= measure;
        std::iter::successors(Some(first), next).take_while(fits)
    }

    /// The longest time from the fault's due time to its end: its length, plus any wait for another node to take over
    /// the victim's role (`successor_within`).
    pub(crate) fn max_duration(&self) -> Duration {
        self.length
            .saturating_add(self.selector.successor_within.unwrap_or_default())
    }

    /// Whether both faults name the same schedule, and so take turns.
    pub(crate) fn shares_schedule(&self, other: &Self) -> bool {
        self.schedule.is_some() && self.schedule == other.schedule
    }

    /// The faults of `all` that share this fault's schedule, and the start of each time slot in which the longest of
    /// them fits. Without a schedule, the slots are the fault's own times.
    pub(crate) fn slots<'a>(
        &self,
        all: &'a [Self],
        measure: Duration,
    ) -> (Vec<&'a Self>, impl Iterator<Item = Duration> + use<>) {
        let members: Vec<&Self> = all.iter().filter(|other| self.shares_schedule(other)).collect();
        let longest = members.iter().max_by_key(|member| member.max_duration());
        let slots = longest.unwrap_or(&self).start_times(measure);
        (members, slots)
    }

    /// The start times that this fault gets. A schedule draws without replacement until every member has had a turn, so
    /// that an expectation about any one of them has data.
    fn occurrences(&self, all: &[Self], seed: u64, measure: Duration) -> Vec<Duration> {
        let (members, slots) = self.slots(all, measure);
        let Some(schedule) = &self.schedule else {
            return slots.collect();
        };
        let mut random = Stream::new(seed, schedule, "schedule");
        let mut undrawn: Vec<&Self> = Vec::new();
        let mut starts = Vec::new();
        // All members draw the same random sequence, so they agree on who gets each slot.
        for slot in slots {
            if undrawn.is_empty() {
                undrawn.clone_from(&members);
            }
            let drawn = undrawn.swap_remove(random.below(undrawn.len() as u64) as usize);
            if drawn.name == self.name {
                starts.push(slot);
            }
        }
        starts
    }
}

/// Every occurrence of `faults`, in the order they start.
pub(crate) fn plan(faults: &[Fault], seed: u64, warmup: Duration, measure: Duration) -> Vec<FaultSpec> {
    let mut planned = Vec::new();
    for fault in faults {
        for (number, at) in (1..).zip(fault.occurrences(faults, seed, measure)) {
            let start = warmup.saturating_add(at);
            let name = match fault.every {
                Some(_) => format!("{}#{number}", fault.name),
                None => fault.name.clone(),
            };
            planned.push(FaultSpec {
                kind: fault.kind.clone(),
                selector: fault.selector.clone(),
                schedule: fault.schedule.clone(),
                start: nanos(start),
                end: nanos(start.saturating_add(fault.length)),
                phase: Phase::Measure,
                seed: Stream::new(seed, &name, "fault").word(),
                name,
            });
        }
    }
    planned.sort_by_key(|fault| fault.start);
    planned
}
