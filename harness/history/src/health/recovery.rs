//! Derives the stored times of each fault from the outages and stalls that it is suspected of.

use std::time::Duration;

use super::blame::Course;
use super::detect::{SYMPTOMS, Stretch};
use super::stall::StallLength;
use super::timeline::{RequestGroup, Timeline};
use super::{Fault, JudgedGroup, MAX_NOISE_DURATION, Period};
use crate::record::{Effect, FaultRecord};
use crate::time::TrialTime;

/// The recovery of a group or a load from one fault.
#[derive(Clone, Copy, Debug, Default)]
struct Recovery {
    /// None without an outage.
    last_bad_sent: Option<TrialTime>,
    proven_until: Option<TrialTime>,
    /// The first success after the outage, or after the fault began; none if the outage has not ended.
    at: Option<TrialTime>,
    excused_until: TrialTime,
    stall: StallLength,
}

impl Recovery {
    /// The outage lasts as long as the later of the two, and has ended only if both have.
    fn merge(self, other: Self) -> Self {
        let stall = self.stall.max(other.stall);
        let outage = match (self.last_bad_sent, other.last_bad_sent) {
            (None, None) => Self {
                at: self.at.or(other.at),
                ..self
            },
            (_, None) => self,
            (None, _) => other,
            (a, b) => Self {
                last_bad_sent: a.max(b),
                proven_until: self.proven_until.max(other.proven_until),
                at: self.at.zip(other.at).map(|(a, b)| a.max(b)),
                excused_until: self.excused_until.max(other.excused_until),
                stall,
            },
        };
        Self { stall, ..outage }
    }

    /// Adds a `course` among whose suspects `fault` is, and the longest `stall` in its period.
    fn add(&mut self, fault: &Fault, course: &Course, stall: StallLength) {
        // What began with a later fault proves nothing about the time to recover from this one.
        let is_own = self.proven_until.is_some()
            || course.suspects.len() == 1
            || course.period.begin <= fault.begin + MAX_NOISE_DURATION;
        let mut added = Self {
            at: course.recovered,
            stall: StallLength {
                proven: if is_own { stall.proven } else { Duration::ZERO },
                ..stall
            },
            ..Self::default()
        };
        if let Some(bad) = course.bad {
            added.last_bad_sent = Some(bad.last_sent);
            added.proven_until = bad.proven_until.filter(|_| is_own);
            let (deadline, doubted_until) = (course.period.deadline, course.doubted_until());
            let is_in_doubt = (deadline..=doubted_until).contains(&bad.last_sent);
            added.excused_until = if is_in_doubt { doubted_until } else { deadline };
        }
        *self = self.merge(added);
    }

    /// The recovery of a `step` is dated by its own successes. A step that sent nothing in the second half of the
    /// outage of its `load` was not being reached, and so shares that outage.
    fn of_step(mut self, step: &JudgedGroup<'_>, load: Self, fault: Fault) -> Self {
        let stretch = Stretch::new(step, Period::opened_by(fault, TrialTime::NEVER));
        let shared = load.last_bad_sent.filter(|last| {
            let second_half = fault.begin + last.since(fault.begin) / 2..=*last;
            !stretch
                .slots
                .iter()
                .any(|slot| second_half.contains(&slot.first_sent))
        });
        if let Some(last) = self.last_bad_sent.max(shared) {
            let at = self.at.and(stretch.first_success(last.next()));
            if self.last_bad_sent.is_none() {
                self = Self {
                    stall: self.stall,
                    ..load
                };
            }
            self.at = at;
        }
        self
    }

    /// A recovery takes at least as long as the longest stall, and a proven stall is an outage.
    ///
    /// Its length counts and not its end: under a delay that the file allows, each request of a single user is a stall.
    fn after_stall(mut self, fault: &Fault) -> Self {
        if let Some(at) = &mut self.at {
            *at = (fault.begin + self.stall.possible).max(*at);
        }
        if !self.stall.proven.is_zero() {
            self.proven_until = self.proven_until.max(Some(fault.begin + self.stall.proven));
            self.last_bad_sent = self.last_bad_sent.or(self.at.and(Some(fault.begin)));
        }
        self
    }

    /// Stores it in `fault`, under the `name` of its load or step.
    fn record(self, name: String, fault: &mut FaultRecord) {
        if self.last_bad_sent.is_some() {
            let proven_until = self.proven_until.unwrap_or_default();
            fault.aftermath.proven_by_load.insert(name.clone(), proven_until);
        }
        if let Some(at) = self.at {
            fault.recovered_by_load.insert(name, at);
        } else if let Some(last) = self.last_bad_sent {
            fault.failing_by_load.insert(name, last);
        }
    }
}

impl Timeline {
    /// Completes the record of each fault with its deadline, and with when each load and step had recovered.
    pub fn record_recoveries(&self, log: &mut [FaultRecord]) {
        let faults = self.faults(log);
        if faults.is_empty() {
            return;
        }
        let mut loads_by_fault = vec![Vec::new(); log.len()];

        for (load, groups) in self.groups(log) {
            let mut groups_by_fault = vec![vec![Recovery::default(); groups.len()]; log.len()];
            for (index, group) in groups.iter().enumerate() {
                let courses = SYMPTOMS.map(|symptom| group.courses(&groups[0], &faults, symptom));
                let stalls = group.stalls();
                for course in courses.iter().flatten() {
                    let stall = group.longest_stall(&stalls, course.period);
                    for fault in &course.suspects {
                        groups_by_fault[fault.index][index].add(fault, course, stall);
                    }
                }
            }
            for fault in &faults {
                let (record, recoveries) = (&mut log[fault.index], &groups_by_fault[fault.index]);
                // A load has recovered only when all of its groups have.
                let whole = recoveries.iter().copied().fold(recoveries[0], Recovery::merge);
                let of_load = whole.after_stall(fault);
                of_load.record(self.name(load, RequestGroup::Whole), record);
                loads_by_fault[fault.index].push((load, of_load));
                for (step, recovery) in groups.iter().zip(recoveries) {
                    if matches!(step.group, RequestGroup::Step(_)) {
                        let name = self.name(load, step.group);
                        recovery
                            .of_step(step, whole, *fault)
                            .after_stall(fault)
                            .record(name, record);
                    }
                }
            }
        }

        for fault in &faults {
            let (record, loads) = (&mut log[fault.index], &loads_by_fault[fault.index]);
            let excused = loads.iter().map(|(_, load)| load.excused_until);
            record.aftermath.deadline = excused.fold(fault.deadline, Ord::max).finite();
            record.recovered = self.last_recovery(loads).map(|effect| {
                let stalls = loads.iter().map(|(_, load)| fault.begin + load.stall.possible);
                let at = stalls.fold(effect.at, Ord::max);
                Effect { at, ..effect }
            });
        }
    }

    /// Like [`Timeline::record_recoveries`], for a system that has reported its own repairs in `recovered`.
    /// A repair is the recovery, unless the outage certainly went on after it.
    pub fn record_recoveries_with_repairs(&self, faults: &mut [FaultRecord]) {
        let mut by_clients = faults.to_vec();
        self.record_recoveries(&mut by_clients);

        for (fault, seen_by_clients) in faults.iter_mut().zip(by_clients) {
            let outage_end = seen_by_clients.aftermath.proven_by_load.values().max();
            if fault
                .recovered
                .as_ref()
                .is_some_and(|repair| outage_end > Some(&repair.at))
            {
                *fault = seen_by_clients;
            } else {
                fault.aftermath.deadline = seen_by_clients.aftermath.deadline;
            }
        }
    }

    /// The end of the last outage of any load; without one, the first success.
    fn last_recovery(&self, loads: &[(u16, Recovery)]) -> Option<Effect> {
        let outages = loads.iter().filter(|(_, load)| load.last_bad_sent.is_some());
        let Some((load, last)) = outages.max_by_key(|(_, load)| load.at.unwrap_or(TrialTime::NEVER)) else {
            let first_success = loads.iter().filter_map(|(_, load)| load.at).min()?;
            return Some(Effect::no_outage(first_success));
        };
        Some(Effect {
            at: last.at?,
            evidence: match self.name(*load, RequestGroup::Whole).as_str() {
                "" => "the end of the last outage".to_owned(),
                name => format!("the end of the last outage of the load `{name}`"),
            },
        })
    }
}
