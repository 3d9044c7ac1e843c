//! Follows a group through the trial: which faults may have caused its bad requests, and which of those are one outage.
//!
//! A fault is a suspect from its start. It is cleared if the group was working under it when the next fault began.
//! That takes 1 s and three requests. A cleared fault still answers for a new outage that begins more than 2 s after
//! the deadline of the others. Unless it only slows something down, it is also a suspect of one that begins more than
//! 2 s after their start or end.
//!
//! An outage counts towards the time to recover of its suspects, and of the faults that begin while it lasts.

use std::ops::Range;
use std::time::Duration;

use super::detect::{BadRequests, Quiet, Stretch, Symptom};
use super::timeline::RequestGroup;
use super::{Fault, JudgedGroup, MAX_NOISE_DURATION, Period, SETTLING_TIME, SHORTEST_STREAK};
use crate::time::TrialTime;

/// Fewer successes do not show that a group was working.
const MIN_SUCCESSES: u64 = 3;
/// Successes before an outage are taken for luck, unless the outage would have spared them all less often than this.
pub(super) const MAX_CHANCE_OF_LUCK: f64 = 0.001;

/// How a group fared in one period.
#[derive(Clone, Debug, Default)]
pub(super) struct Course {
    pub(super) period: Period,
    pub(super) suspects: Vec<Fault>,
    /// The other faults that were in effect.
    pub(super) cleared: Vec<Fault>,
    pub(super) bad: Option<BadRequests>,
    /// The first success after the outage, or of the period; none unless the outage was seen to end by itself.
    pub(super) recovered: Option<TrialTime>,
    /// When the outage ended, even if that took a restart.
    pub(super) ended: TrialTime,
    /// Whether the outage goes on in the next period.
    pub(super) goes_on: bool,
    /// Whether nothing shows that the outage would have ended without the next fault, a restart.
    pub(super) needed_restart: bool,
    /// Whether requests succeeded after the bad ones, and for longer than in their lulls.
    pub(super) is_serving: bool,
}

impl Course {
    /// For how long its bad requests outlasted its suspects.
    pub(super) fn lasted(&self) -> Duration {
        self.bad
            .map_or(Duration::ZERO, |bad| bad.last_sent.since(self.period.faults_end))
    }

    /// Until when failures prove nothing: the deadline, or later if the recovery may have waited for a cleared fault.
    pub(super) fn doubted_until(&self) -> TrialTime {
        let awaited = self.cleared.iter().filter(|fault| fault.was_over_by(self.ended));
        let limits = awaited.map(|fault| {
            if fault.is_slowdown {
                fault.end + SETTLING_TIME
            } else {
                fault.deadline
            }
        });
        limits.fold(self.period.deadline, Ord::max)
    }
}

impl Fault {
    /// Whether an outage that `ended` then may have lasted as long as this fault. The last error of a partial outage
    /// can come some time before its end.
    pub(super) fn was_over_by(&self, ended: TrialTime) -> bool {
        self.planned_end
            <= ended
                + if self.is_slowdown {
                    MAX_NOISE_DURATION
                } else {
                    SETTLING_TIME
                }
    }

    /// Whether an outage ended right after this fault did.
    fn ends_with(&self, last_bad_sent: TrialTime, ended: TrialTime) -> bool {
        self.planned_end <= ended + MAX_NOISE_DURATION && last_bad_sent <= self.end + SETTLING_TIME
    }
}

impl JudgedGroup<'_> {
    /// Its courses from the first of `faults` on. `load` is the group of the whole load.
    pub(super) fn courses(&self, load: &Self, faults: &[Fault], symptom: Symptom) -> Vec<Course> {
        let observe = |period| self.observe(load, period, symptom);
        let mut courses: Vec<Course> = Vec::new();
        let (mut suspects, mut cleared) = (Vec::<Fault>::new(), Vec::<Fault>::new());

        for (index, &fault) in faults.iter().enumerate() {
            suspects.retain(|other| other.end > fault.begin);
            cleared.retain(|other| other.end > fault.begin);
            // A step or a node may get too few requests, so it suffices that it has no outage while its load is served.
            cleared.extend(suspects.extract_if(.., |other| {
                load.has_served(
                    healthy_since(&courses).max(other.begin)..fault.begin,
                    SHORTEST_STREAK,
                )
            }));
            suspects.push(fault);
            let until = faults.get(index + 1).map_or(TrialTime::NEVER, |next| next.begin);
            let mut period = Period::opened_by(fault, until).blaming(&suspects);

            // Once the group has kept the deadline, a new outage is that of the faults that are still in effect.
            let handover = period.deadline + SETTLING_TIME;
            if handover < until.min(load.last_sent()) && cleared.iter().any(|other| other.deadline > handover)
            {
                let early = observe(Period {
                    until: handover,
                    ..period
                });
                if early.recovered.is_some() && early.bad.is_none_or(|bad| bad.last_sent <= period.deadline) {
                    period = early.period;
                }
            }
            if cleared.iter().any(|other| !other.is_slowdown) {
                let course = observe(period.blaming(&cleared));
                suspects.extend(cleared.extract_if(.., |other| self.implicates(&course, &period, other)));
            }
            courses.push(Course {
                suspects: suspects.clone(),
                cleared: cleared.clone(),
                ..observe(period.blaming(&suspects))
            });

            if period.until < until {
                suspects.append(&mut cleared);
                suspects.retain(|other| other.deadline > handover);
                let rest = Period {
                    begin: handover,
                    until,
                    ..Period::default()
                };
                courses.push(Course {
                    suspects: suspects.clone(),
                    ..observe(rest.blaming(&suspects))
                });
            }
        }
        join(&mut courses);
        courses
    }

    /// Whether `course` makes a `cleared` fault a suspect again. `period` has the times of the other suspects.
    fn implicates(&self, course: &Course, period: &Period, cleared: &Fault) -> bool {
        let Some(bad) = course
            .bad
            .filter(|bad| !cleared.is_slowdown && bad.first_sent <= cleared.deadline)
        else {
            return false;
        };
        // A fault can take a while to harm, as a full disk does. The outage then begins neither with the start of the
        // others nor with their end.
        let were_over = period.planned_end <= bad.first_sent + MAX_NOISE_DURATION;
        let last_change = if were_over {
            period.faults_end
        } else {
            period.begin
        };
        // Two faults can harm only together, as when a restarted node cannot rejoin across a partition.
        let was_held_up = bad.last_sent > period.deadline
            && bad.longest_lull < SETTLING_TIME
            && cleared.ends_with(bad.last_sent, course.recovered.unwrap_or(TrialTime::NEVER));
        was_held_up || self.has_served(last_change..bad.first_sent, SETTLING_TIME)
    }

    /// Whether the outage of `course` began under its suspects after the group had worked under them. A fault can take
    /// a while to harm, but nothing then shows that it did.
    pub(super) fn is_delayed(&self, course: &Course) -> bool {
        let (Some(bad), Some(last_start)) =
            (course.bad, course.suspects.iter().map(|fault| fault.begin).max())
        else {
            return false;
        };
        let began = bad.first_sent;
        let ended = (course.suspects.iter()).filter(|fault| fault.planned_end <= began + MAX_NOISE_DURATION);
        if ended.clone().count() == course.suspects.len() {
            return false;
        }
        let quiet = ended.map(|fault| fault.end).fold(last_start, Ord::max)..began;

        let (_, successes) = self.failed_and_served(quiet.clone());
        let (failed, spared) = self.failed_and_served(began..=bad.last_sent);
        let chance_of_luck = (spared as f64 / (failed + spared) as f64).powf(successes as f64);
        self.has_served(quiet, SETTLING_TIME) && chance_of_luck < MAX_CHANCE_OF_LUCK
    }

    fn has_served(&self, time: Range<TrialTime>, at_least: Duration) -> bool {
        let later = &self.slots[self.slots.partition_point(|slot| slot.first_sent < time.start)..];
        let within = later.iter().take_while(|slot| slot.first_sent < time.end);
        time.end.since(time.start) >= at_least
            && within.map(|slot| u64::from(slot.served)).sum::<u64>() >= MIN_SUCCESSES
    }

    /// What the requests of one period show.
    fn observe(&self, load: &Self, period: Period, symptom: Symptom) -> Course {
        let (own, whole) = (Stretch::new(self, period), Stretch::new(load, period));
        let observed_until = whole.last_sent();
        let failures = own.bad_requests(symptom, observed_until);
        let bad = own.declined_writes(failures).or(failures);
        let after = bad.map_or(period.begin, |bad| bad.last_sent.next().max(period.begin));
        let mut recovered = own.first_success(after);

        // A rare step may not come up again for long. If it failed only along with its load, it recovered with it too, provided
        // that it does succeed again.
        let last_of_load = || Some(whole.bad_requests(symptom, observed_until)?.last_sent);
        if let (Some(bad), RequestGroup::Step(_)) = (bad, self.group)
            && (self.is_optional || self.slots.iter().any(|slot| slot.last_served >= after))
            && (recovered.is_some() || Some(bad.last_sent) <= last_of_load())
        {
            recovered = whole.first_success(after);
        }
        let quiet = bad.map_or(Quiet::Lasting, |bad| bad.quiet);
        Course {
            period,
            bad,
            recovered: recovered.filter(|_| quiet == Quiet::Lasting),
            is_serving: recovered.is_some() && quiet != Quiet::Lull,
            ..Course::default()
        }
    }
}

/// The end of the last outage in `courses`.
fn healthy_since(courses: &[Course]) -> TrialTime {
    let Some(last) = courses.iter().rposition(|course| course.bad.is_some()) else {
        return TrialTime::START;
    };
    let recovered = courses[last..].iter().find_map(|course| course.recovered);
    recovered.unwrap_or(TrialTime::NEVER)
}

/// Continues each outage that is open at the end of its period, unless a restart follows that may be what ended it.
fn join(courses: &mut [Course]) {
    // These describe the outage from the next period on.
    let (mut recovered, mut ended, mut lasted) = (None::<TrialTime>, TrialTime::NEVER, Duration::ZERO);
    let mut is_restarted = false;
    for course in courses.iter_mut().rev() {
        ended = course.recovered.unwrap_or(ended);
        course.ended = ended;
        if course.recovered.is_none() {
            // An election or a start-up ends by itself. The restart gets the credit only if this outage had already
            // lasted clearly longer than the one that followed the restart.
            let is_settling = course
                .suspects
                .iter()
                .all(|fault| fault.needs_settling || fault.is_slowdown)
                && course.suspects.iter().any(|fault| fault.needs_settling)
                && course.lasted() <= lasted + SETTLING_TIME;
            let is_stuck = !(is_settling || course.is_serving || course.lasted().is_zero());
            course.needed_restart =
                is_stuck && is_restarted && recovered.is_some() && course.period.deadline != TrialTime::NEVER;
            course.goes_on = !course.needed_restart;
        }
        if course.goes_on {
            course.recovered = recovered;
            lasted += course.lasted();
        } else {
            (recovered, lasted) = (course.recovered, course.lasted());
        }
        is_restarted = course.period.opener.is_some_and(|fault| fault.is_restart);
    }
}
