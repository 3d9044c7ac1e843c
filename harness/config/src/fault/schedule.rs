//! `schedule`: faults that share time slots. Each slot gets one of them, so no two are ever active at once.

use std::time::Duration;

use tally_workloads::Stream;

use crate::diagnose::{Diagnostics, Place};
use crate::{Experiment, Fault};

impl Fault {
    /// Whether the two take turns.
    pub(crate) fn shares_schedule(&self, other: &Self) -> bool {
        self.schedule.is_some() && self.schedule == other.schedule
    }
}

fn members<'a>(experiment: &'a Experiment, fault: &Fault) -> Vec<&'a Fault> {
    let all = experiment.faults.iter();
    all.filter(|other| fault.shares_schedule(other)).collect()
}

/// The times at which each of `members` could come and be over before the measure phase is.
fn slots(members: &[&Fault], measure: Duration) -> impl Iterator<Item = Duration> + use<> {
    let longest = members.iter().max_by_key(|member| member.length);
    longest
        .map(|longest| longest.times(measure))
        .into_iter()
        .flatten()
}

/// When a fault begins, from the start of the measure phase. A schedule draws without replacement until every member has had a
/// turn, so that an expectation about any one of them has data.
pub(crate) fn times(experiment: &Experiment, fault: &Fault) -> Vec<Duration> {
    let measure = experiment.phases.measure;
    let Some(schedule) = &fault.schedule else {
        return fault.times(measure).collect();
    };
    let members = members(experiment, fault);
    let mut stream = Stream::new(experiment.seed, schedule, "schedule");
    let mut left = Vec::new();
    let is_drawn = |_: &Duration| {
        if left.is_empty() {
            left = members.clone();
        }
        left.swap_remove(stream.below(left.len() as u64) as usize).name == fault.name
    };
    slots(&members, measure).filter(is_drawn).collect()
}

/// Refuses a schedule that has nothing to draw from, or no time for each member.
pub(crate) fn check(experiment: &Experiment, fault: &Fault, place: &Place, diagnostics: &mut Diagnostics) {
    let Some(name) = &fault.schedule else { return };
    let members = members(experiment, fault);
    let (first, count) = (members[0], members.len());
    let times = slots(&members, experiment.phases.measure).take(count).count();
    let (what, help) = if count == 1 {
        (
            format!("schedule `{name}` has only this fault"),
            "give another fault the same `schedule`, or leave it out",
        )
    } else if fault.every.is_none() || (fault.at, fault.every) != (first.at, first.every) {
        (
            format!("the faults of schedule `{name}` do not share their times"),
            "give all of them the same `at` and `every`",
        )
    } else if times < count && fault.name == first.name {
        (
            format!("schedule `{name}` has {count} faults and time for {times}"),
            "shorten `every`, or lengthen `measure`",
        )
    } else {
        return;
    };
    diagnostics
        .at(place, "F0602", what)
        .label("in this schedule")
        .help(help);
}
