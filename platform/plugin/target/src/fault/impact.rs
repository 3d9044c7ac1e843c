//! Adds three times to the record of each fault: when clients first saw a symptom, when the platform detected the
//! fault, and when it had recovered. They are derived from the clients' requests and the platform's observations.
//!
//! A record's `effective` and `healed` are already filled in: they say when the injector confirmed the fault's effect
//! and its end.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use tally_history::{Contract, Effect, FaultRecord, Promises, RecordedKind, Timeline, TrialTime};
use tally_model::{Layer, NodeId, Observation, SetId, Step};
use tally_platform_config::ETCD;
use tally_platform_history::{Operation, PlatformFault as _, observed_at};

/// What the clients saw, as far as the fault log needs it.
#[derive(Debug)]
pub struct Impact {
    timeline: Timeline,
    answered: Vec<Answered>,
}

impl Impact {
    /// For a trial whose expectations of availability are `promises`.
    pub fn new(promises: Promises) -> Self {
        Self {
            timeline: Timeline::new(Contract::default(), promises),
            answered: Vec::new(),
        }
    }

    /// Adds a finished request.
    pub fn add(&mut self, operation: &Operation) {
        self.timeline.add_row(operation.row());
        if !operation.accepted {
            return;
        }

        let mut sets: Vec<_> = operation.tasks.iter().map(|task| task.set).collect();
        sets.sort_unstable();
        sets.dedup();
        self.answered.push(Answered {
            intended: TrialTime(operation.intended),
            done: operation.done.map(TrialTime),
            sets,
        });
    }

    /// Completes the records. The platform has recovered once it is repaired and, like any service, healthy.
    pub fn explain(&self, records: &mut [FaultRecord], observations: &[Observation]) {
        explain(records, observations, &self.answered);
        self.timeline.record_recoveries_with_repairs(records);
    }

    /// Like [`Self::explain`], for a trial with an HTTP load. A fault of members then counts only if its victims served
    /// requests: those of the HTTP load in the layers that it uses, and expressions in the others.
    pub(crate) fn explain_with_http(
        &self,
        records: &mut [FaultRecord],
        observations: &[Observation],
        http: &HttpTraffic,
    ) {
        explain(
            records,
            observations,
            &[&self.answered[..], &http.requests].concat(),
        );
        for record in &mut *records {
            let is_in_http_layer = victim_sets(record)
                .iter()
                .any(|set| http.layers.contains(&set.layer));
            if is_in_http_layer {
                require_traffic(record, &http.requests, "HTTP request");
            } else {
                require_traffic(record, &self.answered, "request");
            }
        }
        self.timeline.record_recoveries_with_repairs(records);
    }
}

/// The HTTP requests that the platform accepted.
#[derive(Debug)]
pub(crate) struct HttpTraffic {
    /// The layers that take them.
    pub(crate) layers: BTreeSet<Layer>,
    pub(crate) requests: Vec<Answered>,
}

/// Notes a problem unless one of `requests` went through a victim's set during the fault. `noun` names such a request.
fn require_traffic(record: &mut FaultRecord, requests: &[Answered], noun: &str) {
    let sets = victim_sets(record);
    let Some(took_effect_at) = effective_at(record).filter(|_| !sets.is_empty()) else {
        return;
    };
    let healed_at = record
        .healed
        .as_ref()
        .map_or(TrialTime::START, |effect| effect.at);
    let end = healed_at.max(took_effect_at + record.duration);
    let is_by_victims = |request: &Answered| request.sets.iter().any(|set| sets.contains(set));
    let mut during_fault = requests
        .iter()
        .filter(|request| request.intended <= end && request.done.is_none_or(|done| done >= took_effect_at));

    // An answer names only the set that finished it. If the victims served this load before, and clients noticed the fault,
    // another set of their layer may have finished what they had begun.
    let may_have_moved = !record.is_corruption()
        && record.symptom.is_some()
        && requests
            .iter()
            .any(|request| request.intended < took_effect_at && is_by_victims(request));
    let is_by_layer = |request: &Answered| {
        let mut layers = request.sets.iter().map(|set| set.layer);
        layers.any(|layer| sets.iter().any(|set| set.layer == layer))
    };
    if !during_fault.any(|request| {
        is_by_victims(request) || (may_have_moved && (request.done.is_none() || is_by_layer(request)))
    }) {
        let problem = format!(
            "no {noun} went through the set of {} during the fault; raise the rate, lengthen `for`, or write `max = 1` in [platform]",
            record.target
        );
        record.problem.get_or_insert(problem);
    }
}

/// An accepted request, whether or not its answer arrived.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Answered {
    /// When it was due.
    pub(crate) intended: TrialTime,
    /// When its answer arrived; none if it never did.
    pub(crate) done: Option<TrialTime>,
    /// The sets that computed it.
    pub(crate) sets: Vec<SetId>,
}

/// Latency beyond which a request counts as a symptom of a fault, as a multiple of the median before the faults.
const SYMPTOM_FACTOR: u64 = 5;
/// A latency up to this is no symptom, however low the median is.
const MIN_SYMPTOM_LATENCY_NANOS: u64 = 1_000_000;

/// Fills in when each fault first had an effect on clients, when the platform noticed it, and when it was repaired.
///
/// `observations` and `answered` are in trial time; observations of one step about one node are in order.
fn explain(records: &mut [FaultRecord], observations: &[Observation], answered: &[Answered]) {
    let first_fault_at = records
        .iter()
        .filter_map(effective_at)
        .min()
        .unwrap_or(TrialTime::NEVER);
    let mut baseline_latencies: Vec<u64> = answered
        .iter()
        .filter(|request| request.intended < first_fault_at)
        .filter_map(|request| request.done.map(|done| done.nanos_since(request.intended)))
        .collect();
    baseline_latencies.sort_unstable();
    let median = baseline_latencies.get(baseline_latencies.len() / 2).copied();
    let victims_by_time: Vec<(TrialTime, Vec<NodeId>)> = records
        .iter()
        .filter_map(|record| Some((effective_at(record)?, victim_nodes(record))))
        .collect();
    for record in records {
        let Some(took_effect_at) = effective_at(record) else {
            continue;
        };
        record.symptom = first_symptom(took_effect_at, record, answered, median);
        if record.hits_control_plane() && record.target == ETCD {
            record.recovered = etcd_recovery(record, took_effect_at, answered);
        } else if record.hits_control_plane() || record.recorded_kind() == RecordedKind::CpuStress {
            explain_control_plane(record, took_effect_at, observations, answered);
        } else {
            let nodes = victim_nodes(record);
            // What happens after the next fault on one of these victims belongs to that fault.
            let later_faults = victims_by_time.iter().filter(|(at, victims)| {
                *at > took_effect_at && victims.iter().any(|node| nodes.contains(node))
            });
            let next_fault_at = later_faults.map(|(at, _)| *at).min().unwrap_or(TrialTime::NEVER);
            explain_member(record, took_effect_at..next_fault_at, observations, answered);
        }
    }
}

fn effective_at(record: &FaultRecord) -> Option<TrialTime> {
    record.effective.as_ref().map(|effect| effect.at)
}

/// The first time at which a request that overlapped the fault had waited longer than `SYMPTOM_FACTOR` times the `median`
/// latency before the faults, which is in nanoseconds.
fn first_symptom(
    took_effect_at: TrialTime,
    record: &FaultRecord,
    answered: &[Answered],
    median: Option<u64>,
) -> Option<Effect> {
    let slow_threshold = median?
        .saturating_mul(SYMPTOM_FACTOR)
        .max(MIN_SYMPTOM_LATENCY_NANOS);
    let healed_at = record
        .healed
        .as_ref()
        .map_or(TrialTime::NEVER, |effect| effect.at);
    let impact_at = answered
        .iter()
        .filter(|request| {
            let overlaps_fault =
                request.intended <= healed_at && request.done.is_none_or(|done| done >= took_effect_at);
            let is_slow = request
                .done
                .is_none_or(|done| done.nanos_since(request.intended) > slow_threshold);
            overlaps_fault && is_slow
        })
        .map(|request| (request.intended + Duration::from_nanos(slow_threshold)).max(took_effect_at))
        .min()?;
    Some(Effect {
        at: impact_at,
        evidence: format!("a request took more than {SYMPTOM_FACTOR} times the median before"),
    })
}

fn victim_nodes(record: &FaultRecord) -> Vec<NodeId> {
    record.targets().filter_map(|name| name.parse().ok()).collect()
}

fn victim_sets(record: &FaultRecord) -> Vec<SetId> {
    victim_nodes(record)
        .iter()
        .filter_map(|node| node.set())
        .collect()
}

/// Fills in detection and recovery for a fault of workers or replicas.
///
/// `window` lasts from the fault's effect until another fault hits one of its victims; a later report is about that fault.
fn explain_member(
    record: &mut FaultRecord,
    window: Range<TrialTime>,
    observations: &[Observation],
    answered: &[Answered],
) {
    let nodes = victim_nodes(record);
    let took_effect_at = window.start;
    let is_about_target =
        |observation: &&Observation| observation.node.is_some_and(|node| nodes.contains(&node));
    let detection = observations
        .iter()
        .filter(|observation| window.contains(&observed_at(observation)))
        .filter(|observation| observation.step == Step::FaultRaised)
        .find(is_about_target);
    record.detected = detection.map(|observation| Effect {
        at: observed_at(observation),
        evidence: format!(
            "fault raised: {}",
            observation.note.as_deref().unwrap_or("no remark")
        ),
    });

    // No wrong result was produced, so the fault tested nothing.
    if is_idle_corrupted_worker(record, took_effect_at, answered) {
        (record.effective, record.symptom) = (None, None);
        record.problem = Some(format!("{} got no task to lie about", record.target));
        return;
    }
    record_idle_victims(record, took_effect_at, answered);

    let healed_at = record.healed.as_ref().map(|effect| effect.at);
    let restored: Option<Vec<TrialTime>> = nodes
        .iter()
        .map(|node| restored_at(*node, &window, healed_at, observations))
        .collect();
    // The last victim counts. If the record names no member, the end of the fault does.
    let Some(restored_at) = restored.and_then(|times| times.into_iter().max().or(healed_at)) else {
        return;
    };

    // All victims are restored. Recovery is dated by the first answer that shows it.
    let sets: Vec<SetId> = nodes.iter().filter_map(|node| node.set()).collect();
    let first_answer_by = |is_relevant: &dyn Fn(&SetId) -> bool| {
        let relevant = answered
            .iter()
            .filter(|request| request.sets.iter().any(is_relevant));
        let done = relevant.filter_map(|request| request.done);
        done.filter(|done| *done >= restored_at).min()
    };

    // A drained set computed its answers before the fault, however late a client reads them.
    let drained = observations
        .iter()
        .filter(|event| event.step == Step::DrainStarted && observed_at(event) <= restored_at);
    let drained_sets: Vec<SetId> = drained.filter_map(|event| event.set).collect();
    let repaired_set_answer = first_answer_by(&|set| sets.contains(set) && !drained_sets.contains(set));
    // A set that lost too many members becomes ready again but answers nothing: its tasks go to another set of the layer.
    let is_in_layer = |set: &SetId| {
        sets.iter().any(|victim_set| victim_set.layer == set.layer) && !drained_sets.contains(set)
    };
    // A spare set may get no task for a long time, which says nothing about its repair.
    let spare_caught_up_at = caught_up_at(answered, &is_in_layer, restored_at)
        .filter(|done| repaired_set_answer.is_some_and(|answer| *done < answer));

    let is_left_waiting = |request: &Answered| request.done.is_none() && request.intended >= restored_at;
    let (at, evidence) = match (repaired_set_answer, first_answer_by(&is_in_layer)) {
        _ if let Some(done) = spare_caught_up_at => {
            (done, "the set is ready again, and no request waits for it")
        }
        (Some(done), _) => (done, "first answer by the repaired set"),
        (None, Some(done)) => (done, "first answer by another set in its place"),
        // A request that was due after the repair got no answer, so there is no recovery to record.
        (None, None) if answered.iter().any(is_left_waiting) => return,
        (None, None) => (restored_at, "the set is ready again; no task came its way"),
    };

    let evidence = if record.is_corruption() && record.detected.is_none() {
        "the lies ended without being detected, and nothing was replaced"
    } else {
        evidence
    };
    record.recovered = Some(Effect {
        at,
        evidence: evidence.into(),
    });
}

/// Whether a corrupted worker was not detected and computed no request during the fault. A replica counts its false messages,
/// but a worker confirms only that corruption is switched on.
fn is_idle_corrupted_worker(record: &FaultRecord, took_effect_at: TrialTime, answered: &[Answered]) -> bool {
    let [NodeId::Worker(set)] = victim_nodes(record)[..] else {
        return false;
    };
    let end = took_effect_at + record.duration;
    let was_computed_meanwhile = |request: &Answered| {
        request.sets.contains(&set)
            && request.intended >= took_effect_at
            && request.done.is_some_and(|done| done <= end)
    };
    record.is_corruption() && record.detected.is_none() && !answered.iter().any(was_computed_meanwhile)
}

/// Records that the victims' sets did no work during the fault. A fault that only delays its victims then tested nothing,
/// unless the platform noticed it. Any other fault still tested the repair.
fn record_idle_victims(record: &mut FaultRecord, took_effect_at: TrialTime, answered: &[Answered]) {
    let Some(healed_at) = record.healed.as_ref().map(|effect| effect.at) else {
        return;
    };
    let sets = victim_sets(record);
    let is_unnoticed_stall = record.detected.is_none()
        && matches!(
            record.recorded_kind(),
            RecordedKind::Pause | RecordedKind::Slow | RecordedKind::Blackhole | RecordedKind::Partition
        );
    // A repair can fit between two requests, which does not make the set idle.
    let end = if is_unnoticed_stall {
        healed_at
    } else {
        healed_at.max(took_effect_at + record.duration)
    };
    // Whether a request that overlapped the fault used a relevant set. An unanswered request may have used any set.
    let may_have_needed = |is_relevant: &dyn Fn(&SetId) -> bool| {
        answered.iter().any(|request| {
            request.intended <= end
                && request
                    .done
                    .is_none_or(|done| done >= took_effect_at && request.sets.iter().any(is_relevant))
        })
    };
    if sets.is_empty() || record.is_corruption() || may_have_needed(&|set| sets.contains(set)) {
        return;
    }

    // An answer names only the set that finished a task, so a late one may have waited for the victim first.
    let task_may_have_moved = record.symptom.is_some()
        && may_have_needed(&|set| sets.iter().any(|victim_set| victim_set.layer == set.layer));
    if is_unnoticed_stall && !task_may_have_moved {
        let problem = format!(
            "the set of {} was idle, and the platform did not notice the fault; \
             raise the load on it, lengthen `for`, or name a busy `member`",
            record.target
        );
        record.problem.get_or_insert(problem);
    } else if is_unnoticed_stall || !task_may_have_moved {
        // The fault may have delayed a task, or it tested the repair, so the idleness is only noted.
        record.note_idle_victim();
    }
}

/// When the relevant sets had cleared their backlog: they had answered the first request that was due at or after
/// `restored_at`, and every earlier request.
fn caught_up_at(
    answered: &[Answered],
    is_relevant: &dyn Fn(&SetId) -> bool,
    restored_at: TrialTime,
) -> Option<TrialTime> {
    let relevant = answered
        .iter()
        .filter(|request| request.sets.iter().any(is_relevant));
    let first_due_after_repair = relevant
        .clone()
        .map(|request| request.intended)
        .filter(|due| *due >= restored_at)
        .min()?;
    relevant
        .filter(|request| request.intended <= first_due_after_repair)
        .filter_map(|request| request.done)
        .max()
}

/// When a victim was replaced, its set was given up, or it simply resumed. None while it is being replaced.
fn restored_at(
    node: NodeId,
    window: &Range<TrialTime>,
    healed_at: Option<TrialTime>,
    observations: &[Observation],
) -> Option<TrialTime> {
    let back_at = replaced_or_resumed_at(node, window, healed_at, observations);
    let given_up = node.set().and_then(|set| given_up_at(set, window, observations));
    back_at.into_iter().chain(given_up).min()
}

/// When the platform went on without a set: it began to remove the set after one of its members was reported, or had
/// deleted it. The rest of the fault then affects nothing, even if the platform never reported the other victims.
fn given_up_at(set: SetId, window: &Range<TrialTime>, observations: &[Observation]) -> Option<TrialTime> {
    let first_time_of = |step: Step, from: TrialTime| {
        let matching = observations
            .iter()
            .filter(|event| event.step == step && event.set == Some(set));
        matching.map(observed_at).find(|at| *at >= from)
    };
    let reported = first_time_of(Step::FaultRaised, window.start).filter(|at| window.contains(at));
    let drained = reported.and_then(|reported| first_time_of(Step::DrainStarted, reported));
    drained.or_else(|| first_time_of(Step::SetDeleted, window.start))
}

fn replaced_or_resumed_at(
    node: NodeId,
    window: &Range<TrialTime>,
    healed_at: Option<TrialTime>,
    observations: &[Observation],
) -> Option<TrialTime> {
    let first_time_of = |step: Step, from: TrialTime| {
        let is_about_node = |event: &Observation| match step {
            Step::SetReady | Step::DrainStarted => event.set == node.set(),
            _ => event.node == Some(node),
        };
        let matching = observations
            .iter()
            .filter(|event| event.step == step && is_about_node(event));
        matching.map(observed_at).find(|at| *at >= from)
    };
    // A pause that ended before the platform noticed needs no repair.
    let Some(reported) = first_time_of(Step::FaultRaised, window.start).filter(|at| window.contains(at))
    else {
        return healed_at;
    };
    // If the set went on without the victim, only the replacement reports that it is ready.
    let ready = [Step::SetReady, Step::PodReady].map(|step| first_time_of(step, reported));
    if let Some(ready) = ready.into_iter().flatten().min() {
        return Some(ready);
    }
    match first_time_of(Step::DrainStarted, TrialTime::START) {
        // The set was being removed, so the victim needs no replacement.
        Some(drained) => Some(healed_at?.max(drained)),
        // No replacement was requested, so the victim simply resumed.
        None if first_time_of(Step::CallAccepted, window.start).is_none() => healed_at,
        None => None,
    }
}

/// The platform logs no election of etcd, and the restart of a role says nothing about one. But a new request is answered
/// only if etcd stores its answer, so the first such answer after the symptom shows that etcd has a leader.
fn etcd_recovery(record: &FaultRecord, took_effect_at: TrialTime, answered: &[Answered]) -> Option<Effect> {
    let not_before = record
        .symptom
        .as_ref()
        .map_or(took_effect_at, |symptom| symptom.at);
    let new_requests = answered
        .iter()
        .filter(|request| request.intended >= took_effect_at);
    let answers = new_requests.filter_map(|request| request.done);
    Some(Effect {
        at: answers.filter(|done| *done >= not_before).min()?,
        evidence: "first answer to a new request after the outage".into(),
    })
}

/// Fills in detection (a restart) and recovery (the first answer afterwards) for a fault of the control plane or the
/// host.
fn explain_control_plane(
    record: &mut FaultRecord,
    took_effect_at: TrialTime,
    observations: &[Observation],
    answered: &[Answered],
) {
    let restarted = observations
        .iter()
        .filter(|observation| {
            observed_at(observation) >= took_effect_at && observation.step == Step::RoleStarted
        })
        .find(|observation| observation.node == Some(NodeId::Control))
        .map(observed_at);
    // These kinds of fault do not end a process.
    let process_survives = matches!(
        record.recorded_kind(),
        RecordedKind::Pause | RecordedKind::DiskSlow | RecordedKind::CpuStress
    );
    let restored_at = if process_survives {
        record.healed.as_ref().map(|effect| effect.at)
    } else {
        restarted
    };
    // If the process survives this fault, a restart after the fault has healed is due to another fault.
    let end = match restored_at {
        Some(healed_at) if process_survives => healed_at,
        _ => TrialTime::NEVER,
    };
    record.detected = restarted.filter(|at| *at <= end).map(|at| Effect {
        at,
        evidence: "it started again".into(),
    });
    let Some(restored_at) = restored_at else { return };
    let first_answer_at = answered
        .iter()
        .filter_map(|request| request.done)
        .filter(|done| *done >= restored_at)
        .min();
    record.recovered = first_answer_at.map(|at| Effect {
        at,
        evidence: "first answer after the outage".into(),
    });
}

#[cfg(test)]
mod tests;
