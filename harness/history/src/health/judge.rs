//! Gives each outage its deadline, judges it and describes it.
//!
//! To pass, an outage must end in time whichever suspect caused it. To fail, it must be late whichever did.
//!
//! Its clock starts when the first suspect ends. It stops during a second fault only if the outage ends at most 2 s
//! before that fault or later, and one of these holds:
//!
//! - The fault kills, stops or pauses the victim of the first, or all processes that the requests go to.
//! - It begins while requests succeed again, and they fail again with it.
//!
//! The fault of a delayed outage may be harmless, so that clock starts with the outage itself, or at the end of an
//! earlier fault whose deadline is still open.
//!
//! An outage that is late by its clock fails only if it also outlasts the deadline of each suspect, and of each fault
//! that began before that had passed. Nor may it have waited for a cleared fault: it is inconclusive if it ends within
//! 2 s after a cleared slowdown, or between 2 s before the end of another cleared fault and that one's deadline.
//!
//! For example, a server is ready at 5 s after a kill, and returns 503 until 19 s. That fails, also under a delay from
//! 2 s to 30 s. If the delay begins with the kill, nothing shows that it is harmless, and the run is inconclusive.

use std::cmp::Reverse;
use std::time::Duration;

use super::blame::Course;
use super::detect::{Stretch, Symptom};
use super::timeline::{RequestGroup, Timeline};
use super::{Fault, JudgedGroup, JudgedOutage, OutageSign, SETTLING_TIME};
use crate::outage::{Lapse, Outage};
use crate::record::FaultRecord;
use crate::recorded_kind::RecordedKind;
use crate::time::TrialTime;

/// From when the time allowed for an outage counts.
#[derive(Clone, Copy)]
struct Clock<'a> {
    start: TrialTime,
    /// The fault that ended then; none if the outage did not begin with any.
    cause: Option<&'a FaultRecord>,
}

impl Timeline {
    /// The outages of the trial, the worst first. Slow successes and errors that the file allows are none.
    pub fn outages(&self, log: &[FaultRecord]) -> Vec<JudgedOutage> {
        let faults = self.faults(log);
        let mut found: Vec<JudgedOutage> = Vec::new();
        let mut after_load: Vec<_> = self.silence(&faults, log).into_iter().collect();
        for (load, mut groups) in self.groups(log) {
            for JudgedGroup { standard, .. } in &mut groups {
                standard.budget = standard.budget.map(|share| share.max(standard.error_budget));
            }
            for group in &groups {
                let courses = group.courses(&groups[0], &faults, Symptom::Failed);
                let outages = courses.split_inclusive(|course| !course.goes_on);
                found.extend(outages.filter_map(|courses| self.of_group(load, group, courses, &faults, log)));
            }
            after_load.extend(self.of_read_backs(load, groups[0].standard.error_budget, &faults, log));
        }
        // The sorts are stable, so among equals a whole load comes before its parts, and both before later reads.
        found.sort_by_key(|outage| Reverse(outage.lasted));
        found.append(&mut after_load);
        found.sort_by_key(|outage| Reverse(outage.row.lapse));

        let mut outages: Vec<JudgedOutage> = Vec::new();
        for mut outage in found {
            match outages.iter_mut().find(|worse| is_same(&worse.row, &outage.row)) {
                Some(worse) if worse.row.groups.contains(&outage.row.groups[0]) => {}
                Some(worse) => worse.row.groups.append(&mut outage.row.groups),
                None => outages.push(outage),
            }
        }
        outages.extend(self.unseen_outages(&faults, log));
        if outages.iter().all(|outage| outage.row.lapse.is_none()) {
            for (load, groups) in self.groups(log) {
                outages.extend(
                    groups
                        .iter()
                        .find_map(|group| self.own_errors(load, group, &faults, log)),
                );
            }
        }
        outages.sort_by_key(|outage| Reverse(outage.row.lapse));
        outages
    }

    /// The outage that goes on through `courses`, if they have one.
    fn of_group(
        &self,
        load: u16,
        group: &JudgedGroup<'_>,
        courses: &[Course],
        faults: &[Fault],
        log: &[FaultRecord],
    ) -> Option<JudgedOutage> {
        let courses = &courses[courses.iter().position(|course| course.bad.is_some())?..];
        let first = &courses[0];
        let began = first.bad?.first_sent;
        let last_failure = courses.iter().rev().find_map(|course| course.bad)?.last_sent;
        // Failures that begin after every deadline have no suspect, and count against the recovery from the last fault.
        let suspects = first.suspects.iter().filter(|fault| began <= fault.deadline);
        let last_fault = first.suspects.iter().max_by_key(|fault| fault.end);
        // Its first errors may be routine, so any fault that came before the proof of the outage may be the cause too.
        let is_proven = |course: &Course| course.bad.is_some_and(|bad| bad.proven_until.is_some());
        let until_proof = &courses[1..courses.iter().position(is_proven).map_or(1, |index| index + 1)];
        let causes = (suspects.clone()).chain(until_proof.iter().flat_map(|course| &course.suspects));
        let cause = (causes
            .filter(|fault| began <= fault.deadline)
            .min_by_key(|fault| fault.end))
        .or(last_fault)?;
        let (failed, served) = group.failed_and_served(began..=last_failure);
        let mut row = Outage {
            groups: vec![self.describe(load, group.group)],
            began,
            last_failure,
            recovered: first.ended.finite(),
            failed,
            served,
            suspects: names(suspects, log),
            ..Outage::default()
        };
        let others = courses
            .iter()
            .flat_map(|course| course.cleared.iter().chain(&course.suspects));
        for name in names(
            others.filter(|fault| fault.begin <= last_failure && began < fault.end),
            log,
        ) {
            if !row.suspects.contains(&name) && !row.circumstances.contains(&name) {
                row.circumstances.push(name);
            }
        }

        let is_delayed = group.is_delayed(first);
        let clock = if is_delayed {
            // The outage may as well be the service's own, or the late effect of a fault that is over.
            let earlier = faults.iter().filter(|fault| began <= fault.deadline);
            Clock {
                start: earlier
                    .map(|fault| fault.end)
                    .fold(began.min(cause.end), Ord::min),
                cause: None,
            }
        } else {
            Clock {
                start: cause.end,
                cause: Some(&log[cause.index]),
            }
        };
        let lasted = self.judge(&mut row, group, courses, clock, log);
        let may_be_routine = group.standard.has_routine_errors
            && courses
                .iter()
                .filter_map(|course| course.bad)
                .all(|bad| bad.proven_until.is_none());
        if may_be_routine && row.lapse.is_none() {
            return None;
        }
        let is_declining = group.slots.iter().any(|slot| slot.last_declined == last_failure);
        let is_delayed = is_delayed && row.lapse == Some(Lapse::Suspected);
        row.text = if is_delayed {
            delayed_text(&row)
        } else {
            self.text(&row, group, (&log[cause.index].name, cause.end), is_declining)
        };
        let serves_at_end = group.failed_and_served(group.last_sent() - SETTLING_TIME..).0 == 0;
        Some(JudgedOutage {
            row,
            sign: if is_declining {
                OutageSign::DeclinedWrites(load)
            } else {
                OutageSign::Failures(load)
            },
            lasted,
            has_ended: first.recovered.is_some() || serves_at_end,
            is_delayed,
        })
    }

    /// Whether `fault` suspended or ended what the recovery of `group` needs: the processes that its requests go to, or
    /// the victim of the outage's `cause`.
    fn has_stopped_needed_process(
        &self,
        group: &JudgedGroup<'_>,
        fault: &FaultRecord,
        cause: Option<&FaultRecord>,
    ) -> bool {
        let servers = match group.group {
            RequestGroup::Node(node) => self.contract.nodes.get(usize::from(node)..=usize::from(node)),
            RequestGroup::Whole | RequestGroup::Step(_) => None,
        };
        let mut servers = (servers.unwrap_or(&self.contract.servers).iter()).map(String::as_str);
        let is_victim = |name: &str| {
            let nodes = fault.scope.victims.iter().map(|victim| victim.node.as_str());
            fault.targets().chain(nodes).any(|victim| victim == name)
        };
        // One server of several explains its own failures. Only the others' groups show that it explains all of them.
        // If the target names no servers, as a workload does not, nothing shows which pod the requests needed.
        let has_hit_servers = (!self.contract.servers.is_empty() && servers.clone().all(is_victim))
            || (group.are_nodes_judged && servers.any(is_victim));
        let kind = fault.recorded_kind();
        (kind.ends_process() || kind == RecordedKind::Pause)
            && (has_hit_servers || cause.is_some_and(|cause| cause.targets().any(is_victim)))
    }

    /// Sets the deadline and the lapse of `row`, and returns for how long its `clock` ran. That stands still during a
    /// suspect only if something shows that this one held the recovery up. Requests that fail anyway do not, and neither
    /// does an outage that ends with it.
    fn judge(
        &self,
        row: &mut Outage,
        group: &JudgedGroup<'_>,
        courses: &[Course],
        clock: Clock<'_>,
        log: &[FaultRecord],
    ) -> Duration {
        let stops_clock = |fault: &Fault, ended| {
            let has_ended_lull = courses.windows(2).any(|pair| {
                let opener = pair[1].period.opener;
                pair[0].is_serving
                    && opener.is_some_and(|next| next.index == fault.index)
                    && !group.is_delayed(&pair[1])
            });
            let is_harmful =
                has_ended_lull || self.has_stopped_needed_process(group, &log[fault.index], clock.cause);
            is_harmful && fault.was_over_by(ended)
        };

        let (mut lasted, mut resumed) = (Duration::ZERO, clock.start);
        let mut counts = false;
        for course in courses {
            let period = course.period;
            let awaited = (course.suspects.iter()).filter(|fault| stops_clock(fault, course.ended));
            let start = awaited.map(|fault| fault.end).fold(resumed, Ord::max);
            resumed = resumed.max(period.until);
            if let Some(time_left) = self.time_allowed().checked_sub(lasted) {
                row.deadline = (start + time_left).finite();
            }
            let is_over_budget =
                start < period.until && !Stretch::new(group, period).keeps_stated_budget(start);
            counts |= is_over_budget;
            if !counts {
                continue;
            }
            lasted += course
                .bad
                .map_or(Duration::ZERO, |bad| bad.last_sent.since(start));

            // The overtime begins when the last request has ended, which a long timeout can delay beyond the deadline.
            let is_seen_late = period.until == TrialTime::NEVER
                && !course.lasted().is_zero()
                && course.recovered > Some(period.deadline.max(self.promises.measure.to));
            let is_unobserved = self.owes_recovery(&period) && (course.recovered.is_none() || is_seen_late);
            row.lapse = row
                .lapse
                .max(if is_over_budget && is_certainly_late(group, course) {
                    Some(Lapse::Proven)
                } else if lasted > self.time_allowed() {
                    Some(Lapse::Suspected)
                } else if course.needed_restart {
                    Some(Lapse::EndedByRestart)
                } else {
                    is_unobserved.then_some(Lapse::Unobserved)
                });
        }
        lasted
    }

    /// Describes an outage whose clock started at the `end` of the fault `cause`.
    fn text(
        &self,
        row: &Outage,
        group: &JudgedGroup<'_>,
        (cause, end): (&str, TrialTime),
        is_declining: bool,
    ) -> String {
        let name = &row.groups[0];
        let from = if row.lapse.is_some() { end } else { row.began };
        let symptom = match group.failed_and_served(from..=row.last_failure) {
            _ if is_declining => "acknowledged no write".to_owned(),
            (_, 0) if row.lapse.is_some() => "served no request".to_owned(),
            (failed, served) => format!("failed {failed} of {} requests", failed + served),
        };
        let mut others = [&row.suspects[..], &row.circumstances[..]].concat();
        others.retain(|other| other != cause);
        let during = if others.is_empty() {
            String::new()
        } else {
            format!(" (during {})", listed(&others))
        };
        let length = seconds(row.last_failure.since(from));
        let outage = format!("{name} {symptom} in the {length} after `{cause}` had ended{during}");
        match row.lapse {
            None if row.suspects.is_empty() => format!("{name} {symptom}, which no fault explains"),
            None if row.suspects.len() > 1 => {
                format!("{name} {symptom} after {} began", listed(&row.suspects))
            }
            None => format!("{name} {symptom} after `{cause}` began{during}"),
            Some(Lapse::Unobserved) => {
                format!("no request shows that {name} recovered from `{cause}` in time")
            }
            Some(Lapse::EndedByRestart) => format!("{outage}, and served again only after a later restart"),
            Some(_) => format!(
                "{outage}, beyond the deadline of {}",
                seconds(self.time_allowed())
            ),
        }
    }

    /// The time allowed for an outage that the reads after the load show. Older trials have only this one.
    fn time_allowed_for_reads(&self) -> Duration {
        let allowed = self.promises.recovery.or(self.contract.outage_limit);
        allowed.unwrap_or(Duration::MAX)
    }

    /// The outage of the read-backs of `load`. Nothing shows when it began, so any fault may have caused it.
    fn of_read_backs(
        &self,
        load: u16,
        error_budget: f64,
        faults: &[Fault],
        log: &[FaultRecord],
    ) -> Option<JudgedOutage> {
        let reads = self.reads.by_load.get(&load)?;
        let (began, last_failure) = reads.failing?;
        let faults_end = faults.iter().map(|fault| fault.end).max();
        let faults_end = faults_end.unwrap_or(began).finite()?;
        let deadline = faults_end + self.time_allowed_for_reads();
        let lasted = last_failure.since(faults_end);
        let suspects = names(faults, log);

        let (lapse, sign, text) = if let Some(read) = &reads.unreadable
            && !faults.is_empty()
            && let Some(transcript) = &read.transcript
            && read.sent.unwrap_or(read.at) > deadline
        {
            let text = format!(
                "read-backs still got server errors {} after {} had ended, beyond the deadline of {}: {} -> {}",
                seconds(lasted),
                listed(&suspects),
                seconds(self.time_allowed_for_reads()),
                transcript.request,
                transcript.response
            );
            (Lapse::Proven, OutageSign::Unreadable(read.n), text)
        } else if let Some((errors, all)) = reads.lasting_errors(error_budget) {
            let after = if faults.is_empty() {
                "the load".to_owned()
            } else {
                listed(&suspects)
            };
            let example = reads.streak.as_ref().and_then(|line| line.transcript.as_ref());
            let example = example.map_or_default(|read| format!(": {} -> {}", read.request, read.response));
            let text = format!("{errors} of {all} read-backs after {after} kept failing{example}");
            (Lapse::Suspected, OutageSign::IntermittentReads, text)
        } else {
            return None;
        };
        let row = Outage {
            groups: vec![format!(
                "the read-backs of {}",
                self.describe(load, RequestGroup::Whole)
            )],
            began,
            last_failure,
            deadline: deadline.finite(),
            failed: reads.errors + reads.unanswered,
            served: reads.conclusive,
            suspects,
            lapse: Some(lapse),
            text,
            ..Outage::default()
        };
        Some(JudgedOutage {
            row,
            sign,
            lasted,
            has_ended: false,
            is_delayed: false,
        })
    }

    /// The outage if nothing at all was served any more, not even a read after the load. It needs no fault.
    fn silence(&self, faults: &[Fault], log: &[FaultRecord]) -> Option<JudgedOutage> {
        // A fault that never ended excuses the silence.
        let faults_end = log
            .iter()
            .try_fold(TrialTime::START, |end, fault| Some(fault.end()?.max(end)))?;
        let last_served = self.reads.last_served?;
        let slots = self
            .loads
            .values()
            .flat_map(|groups| &groups[&RequestGroup::Whole]);
        let failures = slots.filter(|slot| slot.failed > 0 && slot.last_failed > last_served);
        let began = failures.clone().map(|slot| slot.last_failed).min()?;
        let lasted = self.reads.last_unserved.since(began.max(faults_end));
        let deadline = last_served.max(faults_end) + self.time_allowed_for_reads();
        let is_late = self.reads.last_unrefused >= deadline;
        let suspects = faults
            .iter()
            .filter(|fault| fault.begin <= began + SETTLING_TIME && began <= fault.deadline);
        let row = Outage {
            groups: vec!["the service".to_owned()],
            began,
            last_failure: self.reads.last_unserved,
            deadline: deadline.finite(),
            failed: failures.map(|slot| u64::from(slot.failed)).sum(),
            suspects: names(suspects, log),
            lapse: Some(if is_late { Lapse::Proven } else { Lapse::Unobserved }),
            text: format!(
                "nothing was served from {} into the trial on, though Tally tried for {} without a fault",
                seconds(last_served.since(TrialTime::START)),
                seconds(lasted)
            ),
            ..Outage::default()
        };
        (lasted >= SETTLING_TIME).then_some(JudgedOutage {
            row,
            sign: OutageSign::Silence,
            lasted,
            has_ended: false,
            is_delayed: false,
        })
    }
}

/// Describes an outage that is in time only if a fault caused it under which the group had been working.
fn delayed_text(row: &Outage) -> String {
    format!(
        "{} failed {} of {} requests in {}, too long for a recovery, and nothing shows that {} caused that: it had worked meanwhile",
        row.groups[0],
        row.failed,
        row.failed + row.served,
        seconds(row.last_failure.since(row.began)),
        listed(&row.suspects)
    )
}

/// Whether the service itself failed at a time that neither chance nor any fault explains.
fn is_certainly_late(group: &JudgedGroup<'_>, course: &Course) -> bool {
    let limit = course.doubted_until();
    let mut failures = group.slots.iter().filter(|slot| slot.has_service_failure);
    course.bad.is_some_and(|bad| {
        bad.proven_until > Some(limit)
            && failures.any(|slot| slot.end > limit && slot.first_sent <= bad.last_sent)
    })
}

/// Whether two groups had the same outage: at the same time, and not because of different faults.
fn is_same(a: &Outage, b: &Outage) -> bool {
    let began = a.began.max(b.began);
    [a, b]
        .iter()
        .all(|outage| outage.recovered.is_none_or(|end| began <= end))
        && (b.suspects.is_empty() || a.suspects.iter().any(|name| b.suspects.contains(name)))
}

fn seconds(length: Duration) -> String {
    format!("{:.1} s", length.as_secs_f64())
}

fn names<'a>(faults: impl IntoIterator<Item = &'a Fault>, log: &[FaultRecord]) -> Vec<String> {
    faults
        .into_iter()
        .map(|fault| log[fault.index].name.clone())
        .collect()
}

/// The names of some faults in a sentence.
fn listed(names: &[String]) -> String {
    match names {
        [first, others @ ..] if others.len() > 3 => format!("`{first}` and {} other faults", others.len()),
        _ => format!("`{}`", names.join("` and `")),
    }
}
