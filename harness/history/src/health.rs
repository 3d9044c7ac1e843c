//! The one rule for outage and recovery: a pure function of a trial's requests, its faults and the promises of its file.
//!
//! `docs/reference/recovery.md` states the rule, and `harness/runner/src/run/verdicts/laws.rs` its laws. Times are nanoseconds
//! since the start of the trial.
//!
//! A *lane* is a set of requests that is judged on its own: a whole load, one of its steps, or its requests to one
//! node. A *slot* counts the requests of a lane that were sent at about the same time. An *episode* is a fault and the
//! time until the next one, and a *course* is the outage and recovery of one lane in one episode. The *overtime* is
//! load that is sent after the planned end, while an outage is undecided.

mod outage;
mod overtime;
mod standard;
mod timeline;

pub use overtime::{LONGEST_PROOF_TIME, PROOF_TIME};
pub use timeline::Timeline;

use std::cmp::Reverse;

use self::outage::{Outage, Quiet, Stretch, Symptom};
use self::standard::{Standard, baseline};
use self::timeline::{Lane, Slot};
use crate::record::{Effect, FaultRecord};
use crate::window::{Window, merged};

/// The time of something that does not happen, such as the end of a fault that is still in effect.
const NEVER: u64 = u64::MAX;
/// Shorter waits, and shorter runs of errors, happen on any busy machine.
const MAX_NOISE_DURATION: u64 = 250_000_000;
/// How long a service has to be watched before its state counts as lasting.
pub const SETTLING_TIME: u64 = 2_000_000_000;
/// The time to recover lasts until both of these have stopped. Only failures can keep a trial from passing.
const SYMPTOMS: &[Symptom] = &[Symptom::Failed, Symptom::FailedOrSlow];

/// A fault and the time until the next one.
#[derive(Clone, Copy, Debug)]
struct Episode {
    /// The index in the fault log.
    fault_index: usize,
    begin: u64,
    /// When it had ended, and so had all faults that overlap it.
    end: u64,
    /// When this fault and those that overlap it were planned to end. A restart makes the real end later.
    planned_end: u64,
    /// When the service must have recovered; `NEVER` if there is no limit.
    deadline: u64,
    /// When the first fault after this one's end begins; `NEVER` if none does.
    next_fault_at: u64,
    /// Whether it restarted a process.
    is_restart: bool,
    /// Whether an outage after it may be an election or a start-up, which ends by itself.
    needs_settling: bool,
}

/// Why an outage keeps a trial from passing, from the mildest to the worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Lapse {
    /// No request shows whether it had ended by the deadline.
    Unobserved,
    /// It went on until a later fault restarted the service.
    EndedByRestart,
    /// Failures outlasted the deadline, but chance or a later fault may explain them, or they are rejections.
    Suspected,
    /// The service certainly failed after the deadline.
    Proven,
}

/// An outage that did not end in time, or not visibly.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unrecovered {
    /// See [`Lapse`].
    pub lapse: Lapse,
    /// The index of its load.
    pub load: u16,
    /// The load, step or node, in words.
    pub lane: String,
    /// The name of the fault.
    pub fault: String,
    /// For how long it went on without a fault.
    pub lasted: u64,
    /// How many requests failed in that time after the fault.
    pub failed: u64,
    /// How many succeeded.
    pub served: u64,
    /// Whether it ends in writes that were declined with a status that a check allows.
    pub is_declining: bool,
    /// Whether the service was serving in the end.
    pub has_ended: bool,
}

/// The outage and recovery of a lane or a load in one episode.
#[derive(Clone, Copy, Debug, Default)]
struct Course {
    outage: Option<Outage>,
    /// The first success after the outage, or after the fault began; none if the outage has not ended.
    recovered: Option<u64>,
    /// For how long the outage went on without a fault, also between later ones.
    lasted: u64,
    /// Whether requests succeeded after the outage, and for longer than in its lulls.
    is_serving: bool,
    /// Whether nothing shows that the outage would have ended without the next fault, a restart.
    needed_restart: bool,
}

impl Course {
    /// Combines two courses of one episode. The outage lasts as long as the later one, and has ended only if both have.
    fn merge(self, other: Self) -> Self {
        match (self.outage, other.outage) {
            (_, None) => self,
            (None, _) => other,
            (Some(a), Some(b)) => Self {
                outage: Some(Outage {
                    proven_until: a.proven_until.max(b.proven_until),
                    last_bad_sent: a.last_bad_sent.max(b.last_bad_sent),
                    quiet: a.quiet.min(b.quiet),
                }),
                recovered: self.recovered.zip(other.recovered).map(|(a, b)| a.max(b)),
                lasted: self.lasted.max(other.lasted),
                is_serving: self.is_serving && other.is_serving,
                needed_restart: self.needed_restart || other.needed_restart,
            },
        }
    }

    /// Continues an outage that was still going on when the next fault began. It ends with the recovery from that fault,
    /// unless that fault restarted the service (`is_restarted`) and the restart may be what ended the outage.
    fn followed_by(mut self, next: Self, episode: &Episode, is_restarted: bool) -> Self {
        if self.recovered.is_some() {
            return self;
        }
        // An election or a start-up ends by itself. The restart gets the credit only if this outage had already
        // lasted clearly longer than the one that followed the restart.
        let settling_allowance = if episode.needs_settling {
            next.lasted + SETTLING_TIME
        } else {
            0
        };
        self.needed_restart =
            is_restarted && next.recovered.is_some() && self.lasted > settling_allowance && !self.is_serving;
        if !self.needed_restart {
            self.recovered = next.recovered;
            self.lasted += next.lasted;
        }
        self
    }

    /// Stores this course in `fault`, under the `name` of its load or step.
    fn record(self, name: String, fault: &mut FaultRecord) {
        if let Some(outage) = self.outage {
            fault
                .aftermath
                .proven_by_load
                .insert(name.clone(), outage.proven_until.unwrap_or(0));
        }
        if let Some(at) = self.recovered {
            fault.recovered_by_load.insert(name, at);
        } else if let Some(outage) = self.outage {
            fault.failing_by_load.insert(name, outage.last_bad_sent);
        }
    }
}

/// The requests of a lane, with the thresholds by which they are judged.
#[derive(Clone, Copy, Debug)]
struct JudgedLane<'a> {
    lane: Lane,
    slots: &'a [Slot],
    standard: Standard,
    /// Whether it is a step that need not be reached.
    is_optional: bool,
}

impl JudgedLane<'_> {
    /// Its course in each of `episodes`, which are sorted. `load` is the lane of the whole load.
    fn courses(&self, load: &Self, episodes: &[Episode], symptoms: &[Symptom]) -> Vec<Course> {
        let mut courses = vec![Course::default(); episodes.len()];
        // Backwards, because an outage that the next fault interrupts depends on the course of that fault.
        for (index, episode) in episodes.iter().enumerate().rev() {
            let lane_course = symptoms
                .iter()
                .map(|symptom| self.course(load, episode, *symptom))
                .reduce(Course::merge);
            let next = episodes.partition_point(|other| other.begin < episode.next_fault_at);
            let is_restarted =
                episode.deadline != NEVER && episodes.get(next).is_some_and(|next| next.is_restart);
            let later = courses.get(next).copied().unwrap_or_default();
            courses[index] = lane_course
                .unwrap_or_default()
                .followed_by(later, episode, is_restarted);
        }
        courses
    }

    /// The lane's course in one episode, without regard to later ones. `load` is the lane of the whole load.
    fn course(&self, load: &Self, episode: &Episode, symptom: Symptom) -> Course {
        let lane_stretch = Stretch::new(self.slots, self.standard, episode);
        let load_stretch = Stretch::new(load.slots, load.standard, episode);
        let observed_until = load_stretch.last_sent();
        let failures = lane_stretch.outage(symptom, observed_until);
        let Some(outage) = lane_stretch.declined_writes_outage(failures).or(failures) else {
            return Course {
                recovered: lane_stretch.first_success(episode.begin),
                ..Course::default()
            };
        };

        let after_outage = outage.last_bad_sent.saturating_add(1).max(episode.begin);
        let mut recovered = lane_stretch.first_success(after_outage);
        // A rare step may not come up again for long. If it failed only along with its load, it recovered with it too, provided
        // that it does succeed again.
        let succeeds_again =
            self.is_optional || self.slots.iter().any(|slot| slot.last_served >= after_outage);
        let failed_with_load = || {
            load_stretch
                .outage(symptom, observed_until)
                .is_some_and(|load_outage| outage.last_bad_sent <= load_outage.last_bad_sent)
        };
        if matches!(self.lane, Lane::Step(_)) && succeeds_again && (recovered.is_some() || failed_with_load())
        {
            recovered = load_stretch.first_success(after_outage);
        }
        Course {
            outage: Some(outage),
            recovered: if outage.quiet == Quiet::Lasting {
                recovered
            } else {
                None
            },
            lasted: outage.last_bad_sent.saturating_sub(episode.end),
            is_serving: recovered.is_some() && outage.quiet != Quiet::Lull,
            needed_restart: false,
        }
    }

    /// How many of the requests that were sent in `window` failed, and how many succeeded.
    fn failed_and_served(&self, window: Window) -> (u64, u64) {
        let slots = self.slots.iter().filter(|slot| window.contains(slot.first_sent));
        slots.fold((0, 0), |(failed, served), slot| {
            (
                failed + u64::from(slot.failed + slot.cut_off),
                served + u64::from(slot.served),
            )
        })
    }

    /// Whether no request failed in the last [`SETTLING_TIME`] of the lane.
    fn serves_at_end(&self) -> bool {
        let since = self
            .slots
            .last()
            .map_or(0, |slot| slot.first_sent.saturating_sub(SETTLING_TIME));
        self.slots.iter().all(|slot| slot.last_failed < since)
    }

    /// The course of a step, whose recovery is dated by the step's own successes. A step that sent nothing in the second
    /// half of its load's outage was not being reached, and so shares that outage.
    fn step_course(&self, lane_course: Course, load: Course, episode: &Episode) -> Course {
        let until_trial_end = Episode {
            next_fault_at: NEVER,
            ..*episode
        };
        let stretch = Stretch::new(self.slots, self.standard, &until_trial_end);
        let shared_outage = load.outage.filter(|outage| {
            let second_half = episode.begin.midpoint(outage.last_bad_sent)..=outage.last_bad_sent;
            !stretch
                .slots
                .iter()
                .any(|slot| second_half.contains(&slot.first_sent))
        });
        let last_bad_sent = [lane_course.outage, shared_outage]
            .into_iter()
            .flatten()
            .map(|outage| outage.last_bad_sent)
            .max();
        let Some(last) = last_bad_sent else {
            return lane_course;
        };
        Course {
            outage: lane_course.outage.or(shared_outage),
            recovered: lane_course
                .recovered
                .and(stretch.first_success(last.saturating_add(1))),
            ..lane_course
        }
    }
}

impl Timeline {
    /// Completes the record of each fault with its deadline, and with when each load and step had recovered.
    pub fn record_recoveries(&self, faults: &mut [FaultRecord]) {
        let episodes = self.episodes(faults);
        let mut load_courses_by_episode = vec![Vec::new(); episodes.len()];

        for (load, lanes) in self.lanes(faults) {
            let whole_load = &lanes[0];
            let courses: Vec<_> = lanes
                .iter()
                .map(|lane| lane.courses(whole_load, &episodes, SYMPTOMS))
                .collect();
            for (index, episode) in episodes.iter().enumerate() {
                let fault = &mut faults[episode.fault_index];
                // A load has recovered only when all of its lanes have.
                let whole = courses
                    .iter()
                    .map(|lane_courses| lane_courses[index])
                    .fold(courses[0][index], Course::merge);
                whole.record(self.name(load, Lane::Whole), fault);
                load_courses_by_episode[index].push((load, whole));

                for (step, lane_course) in lanes.iter().zip(&courses) {
                    if matches!(step.lane, Lane::Step(_)) {
                        step.step_course(lane_course[index], whole, episode)
                            .record(self.name(load, step.lane), fault);
                    }
                }
            }
        }

        for (episode, loads) in episodes.iter().zip(load_courses_by_episode) {
            let fault = &mut faults[episode.fault_index];
            fault.aftermath.deadline = Some(episode.deadline).filter(|at| *at != NEVER);
            fault.recovered = self.recovery(&loads);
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
    fn recovery(&self, loads: &[(u16, Course)]) -> Option<Effect> {
        let outages = loads.iter().filter(|(_, course)| course.outage.is_some());
        let Some((load, course)) = outages.max_by_key(|(_, course)| course.recovered.unwrap_or(NEVER)) else {
            let first_success = loads.iter().filter_map(|(_, course)| course.recovered).min()?;
            return Some(Effect::no_outage(first_success));
        };
        Some(Effect {
            at: course.recovered?,
            evidence: match self.name(*load, Lane::Whole).as_str() {
                "" => "the end of the last outage".to_owned(),
                name => format!("the end of the last outage of the load `{name}`"),
            },
        })
    }

    /// The worst outage that keeps the trial from passing. Slow successes and errors that the file allows do not count.
    pub fn unrecovered(&self, faults: &[FaultRecord]) -> Option<Unrecovered> {
        let episodes = self.episodes(faults);
        let mut found = Vec::new();

        for (load, mut lanes) in self.lanes(faults) {
            // Errors that the file allows cannot fail the trial.
            for JudgedLane { standard, .. } in &mut lanes {
                standard.budget = standard.budget.map(|share| share.max(standard.stated_budget));
            }
            let whole_load = &lanes[0];
            for lane in &lanes {
                let courses = lane.courses(whole_load, &episodes, &[Symptom::Failed]);
                for (episode, course) in episodes.iter().zip(courses) {
                    let Some(lapse) = self.lapse(lane, episode, course) else {
                        continue;
                    };
                    let (failed, served) = lane.failed_and_served(Window {
                        from: episode.end,
                        to: episode.end + course.lasted + 1,
                    });
                    found.push(Unrecovered {
                        failed,
                        served,
                        is_declining: course.outage.is_some_and(|outage| {
                            lane.slots
                                .iter()
                                .any(|slot| slot.last_declined == outage.last_bad_sent)
                        }),
                        lapse,
                        load,
                        lane: self.describe(load, lane.lane),
                        fault: faults[episode.fault_index].name.clone(),
                        lasted: course.lasted,
                        has_ended: course.recovered.is_some() || lane.serves_at_end(),
                    });
                }
            }
        }
        // Unlike `max_by_key`, this picks the first of equals, and so prefers a whole load to its parts.
        found
            .into_iter()
            .min_by_key(|unrecovered| Reverse((unrecovered.lapse, unrecovered.lasted)))
    }

    /// Why the outage in `course` keeps the trial from passing; none if it does not.
    fn lapse(&self, lane: &JudgedLane<'_>, episode: &Episode, course: Course) -> Option<Lapse> {
        let outage = course.outage?;
        if episode.end == NEVER || Stretch::new(lane.slots, lane.standard, episode).keeps_stated_budget() {
            return None;
        }
        let is_within_deadline = episode.end.saturating_add(course.lasted) <= episode.deadline;
        if is_within_deadline {
            if course.needed_restart {
                return Some(Lapse::EndedByRestart);
            }
            let load_end = self.promises.measure.to;
            // A recovery can be demanded only if requests followed the fault: in the load itself, or in its overtime.
            let must_show_recovery =
                episode.planned_end < load_end || (self.supports_overtime() && episode.deadline != NEVER);
            // The overtime begins when the last request has ended, which a long timeout can delay beyond the deadline.
            let is_seen_late = episode.next_fault_at == NEVER
                && course.lasted > 0
                && course.recovered > Some(episode.deadline.max(load_end));
            let is_unobserved = must_show_recovery && (course.recovered.is_none() || is_seen_late);
            return is_unobserved.then_some(Lapse::Unobserved);
        }

        let mut slots_after_deadline = lane
            .slots
            .iter()
            .filter(|slot| slot.end > episode.deadline && slot.first_sent <= outage.last_bad_sent);
        let is_proven = outage.proven_until > Some(episode.deadline)
            && slots_after_deadline.any(|slot| slot.has_service_failure);
        Some(if is_proven {
            Lapse::Proven
        } else {
            Lapse::Suspected
        })
    }

    /// For each load that had errors before the first fault and no stated budget: its name, and the share that counts as healthy.
    pub fn measured_budgets(&self, faults: &[FaultRecord]) -> Vec<(String, f64)> {
        let standards = self.lanes(faults).map(|(load, lanes)| (load, lanes[0].standard));
        standards
            .filter(|(_, standard)| standard.baseline_error_share > 0.0 && standard.stated_budget == 0.0)
            .map(|(load, standard)| (self.name(load, Lane::Whole), standard.budget.strict))
            .collect()
    }

    /// When the first request that failed after `at` was sent.
    pub fn first_failure_after(&self, at: u64) -> Option<u64> {
        let slots = self.loads.values().flat_map(|lanes| &lanes[&Lane::Whole]);
        slots
            .filter(|slot| slot.failed > 0)
            .map(|slot| slot.last_failed)
            .filter(|sent| *sent > at)
            .min()
    }

    /// One for each fault that took effect, in the order of time.
    fn episodes(&self, faults: &[FaultRecord]) -> Vec<Episode> {
        let mut active: Vec<_> = faults
            .iter()
            .enumerate()
            .filter_map(|(index, fault)| Some((fault.active()?, index)))
            .collect();
        active.sort_unstable();
        let actual_spans = merged(active.iter().map(|(span, _)| *span));
        let planned = merged(active.iter().map(|(span, index)| Window {
            from: span.from,
            to: span.to.min(span.from.saturating_add(faults[*index].duration)),
        }));
        let end_of_span_at = |spans: &[Window], at: u64| {
            spans
                .iter()
                .map(|span| span.to)
                .find(|end| *end >= at)
                .unwrap_or(at)
        };

        let episodes = active.iter().map(|&(span, fault_index)| {
            let end = end_of_span_at(&actual_spans, span.from);
            let mut begins = active.iter().map(|(other, _)| other.from);
            let record = &faults[fault_index];
            let kind = record.recorded_kind();
            // A plug-in's system replaces its own members, so a later kill repairs nothing.
            let is_service = self.supports_overtime();
            let is_restart = is_service && (kind.ends_process() || !record.aftermath.restarted.is_empty());
            let is_cluster = self.contract.nodes.len() > 1;
            Episode {
                is_restart,
                needs_settling: is_restart || (is_cluster && !kind.is_disk_fault()),
                fault_index,
                begin: span.from,
                end,
                planned_end: end_of_span_at(&planned, span.from),
                deadline: end.saturating_add(self.promises.recovery.unwrap_or(NEVER)),
                next_fault_at: begins
                    .find(|at| *at > span.from && *at >= span.to)
                    .unwrap_or(NEVER),
            }
        });
        episodes.collect()
    }

    /// The lanes of each load, the whole load first. A lane that never succeeds has no outage that could end.
    fn lanes(&self, faults: &[FaultRecord]) -> impl Iterator<Item = (u16, Vec<JudgedLane<'_>>)> + use<'_> {
        let begins = faults.iter().filter_map(|fault| Some(fault.excused()?.from));
        let before_faults = Window {
            from: self.promises.measure.from,
            to: begins.min().unwrap_or(0),
        };
        let clients_move = !self.contract.shards.is_empty()
            || faults.iter().any(|fault| !fault.aftermath.retired.is_empty());

        self.loads.keys().filter_map(move |&load| {
            let judged = self.lanes_of_load(load, before_faults, clients_move);
            (!judged.is_empty()).then_some((load, judged))
        })
    }

    /// The lanes of one load with their thresholds, the whole load first. If `clients_move` between nodes, because of
    /// shards or a removed node, no node is judged on its own.
    fn lanes_of_load(&self, load: u16, before_faults: Window, clients_move: bool) -> Vec<JudgedLane<'_>> {
        let lanes = &self.loads[&load];
        let promises = self.promises.of_load(load);
        // If a node served nothing before the faults, only the holders of some role serve, and a fault may move that role.
        let has_roles = lanes.iter().any(|(lane, slots)| {
            matches!(lane, Lane::Node(_))
                && baseline(slots, before_faults).map(|slot| slot.served).max() == Some(0)
        });

        // `Lane::Whole` sorts first, so `judged[0]` is the whole load by the time that a node is judged.
        let mut judged: Vec<JudgedLane<'_>> = Vec::new();
        for (&lane, slots) in lanes
            .iter()
            .filter(|(_, slots)| slots.iter().any(|slot| slot.served > 0))
        {
            let mut standard = Standard::from_baseline(slots, before_faults, promises);
            match lane {
                Lane::Whole => {
                    standard.budget = standard
                        .budget
                        .map(|share| share.min(promises.error_budget.unwrap_or(1.0)));
                }
                Lane::Node(_) if clients_move || has_roles => continue,
                // All nodes get the same requests, and the whole load is the larger sample.
                Lane::Node(_) if standard.baseline_error_share <= judged[0].standard.baseline_error_share => {
                    standard.budget = judged[0].standard.budget;
                }
                Lane::Node(_) | Lane::Step(_) => {}
            }
            let contract = self.contract.loads.get(usize::from(load));
            let is_optional = matches!(lane, Lane::Step(step)
                if contract.is_some_and(|load| load.optional_steps.contains(&step)));
            judged.push(JudgedLane {
                lane,
                slots,
                standard,
                is_optional,
            });
        }
        judged
    }

    /// `LOAD` or `LOAD.STEP`, as expectations select them.
    fn name(&self, load: u16, lane: Lane) -> String {
        let Some(load) = self.contract.loads.get(usize::from(load)) else {
            return String::new();
        };
        match lane {
            Lane::Step(step) if let Some(step) = load.steps.get(usize::from(step)) => {
                format!("{}.{step}", load.name)
            }
            _ => load.name.clone(),
        }
    }

    /// The lane as messages name it.
    fn describe(&self, load: u16, lane: Lane) -> String {
        let name = self.name(load, lane);
        match lane {
            _ if name.is_empty() => "the service".to_owned(),
            Lane::Node(node) if let Some(node) = self.contract.nodes.get(usize::from(node)) => {
                format!("`{name}` on {node}")
            }
            _ => format!("`{name}`"),
        }
    }
}

#[cfg(test)]
mod tests;
