//! How an autoscaler reacted, from the rise in load until latency recovered, computed from the stored lines and per-second data
//! alone.

mod pods;

use std::collections::BTreeSet;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use self::pods::Pods;
use super::status::{demand, messages};
use super::{HpaCondition, PROGRAM, WorkloadFact, WorkloadLine};
use crate::scaling::{Reaction, Scaling, reversals};
use crate::summary::{Second, Summary};
use crate::time::TrialTime;
use crate::window::Window;

/// Load has risen if it is this many times what it was before.
const LOAD_RISE_FACTOR: f64 = 1.3;
/// Latency is out of bounds when it exceeds this multiple of the median of the preceding seconds.
const SLOW_LATENCY_FACTOR: u64 = 2;
/// Latency has recovered after this many consecutive seconds within its bound.
const RECOVERY_SECONDS: usize = 3;
/// How long after a decision the autoscaler may write the status that explains it.
const STATUS_DELAY: Duration = Duration::from_secs(2);
/// How long a change may take to reach an autoscaler: a metrics scrape and a sync, with room to spare.
const METRIC_DELAY: Duration = Duration::from_secs(60);

/// The stages of a reaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum WorkloadStage {
    /// The first second with a higher request rate.
    LoadRises,
    /// The autoscaler read a metric above its target.
    MetricSeen,
    /// The autoscaler asked for more pods.
    Decision,
    /// The first new pod to become ready was created.
    Created,
    /// That pod was assigned to a node.
    Scheduled,
    /// Its containers ran.
    Started,
    /// It took requests.
    Ready,
    /// The first second from which latency stayed within its bound again.
    LatencyBack,
    /// The images of the new pod were on its node. Declared out of order, because the other variants are indices into
    /// the stored [`WorkloadRise::stages`].
    ImageThere,
}

impl WorkloadStage {
    /// All, in order.
    pub const ALL: [Self; 9] = [
        Self::LoadRises,
        Self::MetricSeen,
        Self::Decision,
        Self::Created,
        Self::Scheduled,
        Self::ImageThere,
        Self::Started,
        Self::Ready,
        Self::LatencyBack,
    ];

    /// The stage's name in reports.
    pub const fn label(self) -> &'static str {
        match self {
            Self::LoadRises => "load rises",
            Self::MetricSeen => "metric visible",
            Self::Decision => "decision",
            Self::Created => "pod created",
            Self::Scheduled => "scheduled",
            Self::ImageThere => "image pulled",
            Self::Started => "started",
            Self::Ready => "ready",
            Self::LatencyBack => "latency recovered",
        }
    }
}

/// A rise of the load and what was done about it, or a scale-up without one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WorkloadRise {
    /// Desired pods before.
    pub from: u32,
    /// The most pods requested afterwards; equal to `from` if there was no scale-up.
    pub to: u32,
    /// When each of the first eight [`WorkloadStage`]s was reached; none if it was not seen.
    pub stages: [Option<TrialTime>; 8],
    /// When [`WorkloadStage::ImageThere`] was reached.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image_there: Option<TrialTime>,
    /// How old the metric was when it was seen; none if unknown.
    #[serde(default, with = "crate::time::nanoseconds::option")]
    pub metric_age: Option<Duration>,
    /// The latency bound for a second's p99, in nanoseconds; none if there were no responses before the rise.
    pub bound: Option<u64>,
    /// Whether latency exceeded the bound, other than during a fault.
    #[serde(rename = "felt")]
    pub latency_affected: bool,
    /// Whether a fault hides when latency came back, or whether the rise affected it at all.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub latency_masked: bool,
    /// Whether a fault was active between the rise and the decision, so that it may have caused the scale-up.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub decision_after_fault: bool,
}

impl WorkloadRise {
    /// When `stage` was reached.
    pub const fn at(&self, stage: WorkloadStage) -> Option<TrialTime> {
        match stage {
            WorkloadStage::ImageThere => self.image_there,
            _ => self.stages[stage as usize],
        }
    }

    /// The time of the earliest stage that was seen.
    pub fn begin(&self) -> TrialTime {
        self.stages
            .iter()
            .flatten()
            .min()
            .copied()
            .unwrap_or(TrialTime::START)
    }

    const fn set_stage(&mut self, stage: WorkloadStage, at: Option<TrialTime>) {
        match stage {
            WorkloadStage::ImageThere => self.image_there = at,
            _ => self.stages[stage as usize] = at,
        }
    }
}

/// What became of a workload in a trial.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct WorkloadSummary {
    /// `shop/deployment/checkout`.
    pub workload: String,
    /// Where the load went.
    #[serde(rename = "door")]
    pub endpoint: String,
    /// The version of the API server.
    pub server: String,
    /// Its autoscaler; none if it has none.
    pub autoscaler: Option<String>,
    /// Whether the autoscaler was changed during the trial, or reverted by whatever manages it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub changed: bool,
    /// The rises in load, in the order in which they began.
    pub rises: Vec<WorkloadRise>,
    /// Each change of the pod counts: its time, and the desired, existing and ready pods. The first is at the start.
    pub sizes: Vec<(TrialTime, [u32; 3])>,
    /// The number of existing pods, integrated over time in seconds.
    pub pod_seconds: f64,
    /// How often the desired number of pods changed direction.
    pub flaps: u32,
    /// Restarts of containers.
    pub restarts: u32,
    /// The distinct reasons why pods were stuck.
    pub stuck: Vec<String>,
    /// The distinct reasons why the user's own autoscaler made no decision.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub undecided: BTreeSet<String>,
    /// The distinct reasons why the autoscaler could not read its metric.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub metric_errors: BTreeSet<String>,
    /// At readings of the metric: the time, and the pods that would keep it at its target.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub demand: Vec<(TrialTime, f64)>,
}

impl WorkloadSummary {
    /// The data for the scaling metrics of the trial that `summary` describes.
    pub fn scaling(&self, summary: &Summary) -> Scaling {
        self.scaling_until(TrialTime::from_secs(summary.seconds.len() as u64))
    }

    pub(crate) fn scaling_until(&self, end: TrialTime) -> Scaling {
        let reaction = |rise: &WorkloadRise| Reaction {
            begin: rise.begin(),
            rise: rise.at(WorkloadStage::LoadRises),
            decided: rise.at(WorkloadStage::Decision),
            served: rise.at(WorkloadStage::Ready),
            // A scale-up without a rise in load has no delay.
            is_open: rise.at(WorkloadStage::LoadRises).is_some(),
        };
        let desired_pods = self
            .sizes
            .iter()
            .map(|&(at, [desired, _, _])| (at, f64::from(desired)));
        let existing_pods = self
            .sizes
            .iter()
            .map(|&(at, [_, existing, _])| (at, f64::from(existing)));
        Scaling {
            reactions: self.rises.iter().map(reaction).collect(),
            pods: existing_pods.collect(),
            reversals: Some(reversals(desired_pods)),
            end: end.max(TrialTime::from_secs(1)),
        }
    }

    /// Summarises a trial's workload lines and per-second request data; none if there are no lines. `faults` are the impact
    /// windows of its faults: what they cause is not the autoscaler's reaction.
    pub fn of(lines: &[WorkloadLine], seconds: &[Second], faults: &[Window]) -> Option<Self> {
        let mut summary = Self::default();
        let first = lines.first()?;
        if let WorkloadFact::Tested {
            workload,
            endpoint,
            server,
        } = &first.fact
        {
            summary.workload.clone_from(workload);
            summary.endpoint.clone_from(endpoint);
            summary.server.clone_from(server);
        }

        let end = TrialTime::from_secs((seconds.len() as u64).max(1));
        let pods = Pods::of(lines);
        let mut rules = lines.iter().filter_map(|line| match &line.fact {
            WorkloadFact::Rule { name, spec } => Some((name, spec)),
            _ => None,
        });
        if let Some((name, spec)) = rules.next() {
            summary.autoscaler = Some(name.clone());
            summary.changed = rules.any(|later| later != (name, spec));
        }

        summary.sizes = sizes(lines, end);
        let scaling = summary.scaling_until(end);
        summary.pod_seconds = scaling.pod_seconds(&[Window::ALWAYS]).unwrap_or(0.0);
        summary.flaps = scaling.flaps(&[Window::ALWAYS]).unwrap_or(0.0) as u32;
        summary.restarts = pods.restarts;
        summary.stuck = pods.stuck.clone();
        summary.undecided = messages(lines, |condition| condition.kind == PROGRAM);
        summary.metric_errors = messages(lines, HpaCondition::lacks_metric);
        summary.demand = demand(lines);
        summary.rises = find_rises(&summary.sizes, seconds);

        // Backwards, because each rise needs to know when the next one begins.
        let mut next_rise = TrialTime::NEVER;
        for rise in summary.rises.iter_mut().rev() {
            record_metric_seen(rise, lines);
            pods.fill_stages(rise, faults);
            rise.decision_after_fault = rise.at(WorkloadStage::Decision).is_some_and(|decision| {
                let earliest_cause = rise
                    .at(WorkloadStage::LoadRises)
                    .unwrap_or(decision - METRIC_DELAY);
                overlaps(faults, earliest_cause, decision.next())
            });
            record_latency_recovery(rise, seconds, faults, next_rise);
            next_rise = rise.begin();
        }
        Some(summary)
    }
}

/// The size changes within the trial; the size from before the trial is dated to its start.
fn sizes(lines: &[WorkloadLine], end: TrialTime) -> Vec<(TrialTime, [u32; 3])> {
    let mut sizes: Vec<(TrialTime, [u32; 3])> = Vec::new();
    for line in lines {
        let WorkloadFact::Size { wanted, there, ready } = line.fact else {
            continue;
        };
        let at = line.time();
        let size = [wanted, there, ready];
        if at >= end {
            continue;
        }
        match sizes.last_mut() {
            Some((last_at, last_size)) if *last_at == at => *last_size = size,
            _ => sizes.push((at, size)),
        }
    }
    if let Some((first_at, _)) = sizes.first_mut() {
        *first_at = TrialTime::START;
    }
    sizes
}

/// One rise for each run of scale-ups without a scale-down in between. Without any scale-up, one rise if the load rose anyway.
fn find_rises(sizes: &[(TrialTime, [u32; 3])], seconds: &[Second]) -> Vec<WorkloadRise> {
    let mut rises: Vec<WorkloadRise> = Vec::new();
    let mut is_scaling_up = false;
    let mut last_scale_down = TrialTime::START;
    for pair in sizes.windows(2) {
        let (_, [desired_before, ..]) = pair[0];
        let (at, [desired_after, ..]) = pair[1];
        if desired_after < desired_before {
            is_scaling_up = false;
            last_scale_down = at;
        } else if desired_after > desired_before {
            match rises.last_mut() {
                Some(last) if is_scaling_up => last.to = desired_after,
                _ => {
                    let mut rise = WorkloadRise {
                        from: desired_before,
                        to: desired_after,
                        ..WorkloadRise::default()
                    };
                    rise.set_stage(
                        WorkloadStage::LoadRises,
                        load_rise_time(seconds, last_scale_down, at),
                    );
                    rise.set_stage(WorkloadStage::Decision, Some(at));
                    rises.push(rise);
                }
            }
            is_scaling_up = true;
        }
    }

    if rises.is_empty()
        && let Some(at) = load_rise_time(seconds, TrialTime::START, TrialTime::NEVER)
    {
        let pods = sizes.first().map_or(0, |(_, [wanted, ..])| *wanted);
        let mut rise = WorkloadRise {
            from: pods,
            to: pods,
            ..WorkloadRise::default()
        };
        rise.set_stage(WorkloadStage::LoadRises, Some(at));
        rises.push(rise);
    }
    rises
}

/// The first second between `from` and `to` whose request count exceeds the midpoint of the lowest and highest level in that
/// range.
fn load_rise_time(seconds: &[Second], from: TrialTime, to: TrialTime) -> Option<TrialTime> {
    let inside = |second: &&Second| (from..=to).contains(&TrialTime::from_secs(second.second));
    let offered_by_time: Vec<(TrialTime, f64)> = seconds
        .iter()
        .filter(inside)
        .map(|second| (TrialTime::from_secs(second.second), second.offered as f64))
        .collect();
    // Random arrivals vary from second to second, so a level is the mean of three seconds.
    let levels: Vec<f64> = offered_by_time
        .windows(3)
        .map(|three| three.iter().map(|(_, offered)| offered).sum::<f64>() / 3.0)
        .collect();
    let low = levels.iter().copied().fold(f64::INFINITY, f64::min);
    let high = levels.iter().copied().fold(0.0, f64::max);
    if high <= low * LOAD_RISE_FACTOR {
        return None;
    }
    let middle = f64::midpoint(low, high);
    offered_by_time
        .iter()
        .find(|(_, offered)| *offered >= middle)
        .map(|(at, _)| *at)
}

/// Records when the autoscaler first saw a metric above its target.
fn record_metric_seen(rise: &mut WorkloadRise, lines: &[WorkloadLine]) {
    let decision = rise.at(WorkloadStage::Decision);
    let from = rise
        .at(WorkloadStage::LoadRises)
        .or(decision)
        .unwrap_or(TrialTime::START);
    let until = decision.map_or(TrialTime::NEVER, |at| at + STATUS_DELAY);
    let seen = lines.iter().find_map(|line| match &line.fact {
        WorkloadFact::Status {
            pressure: Some(pressure),
            age,
            ..
        } if *pressure > 1.0 && (from..=until).contains(&line.time()) => Some((line.time(), *age)),
        _ => None,
    });
    let Some((at, age)) = seen else { return };
    // The autoscaler writes its status after it has scaled, in the same reconcile, so the time is capped at the decision.
    rise.set_stage(
        WorkloadStage::MetricSeen,
        Some(decision.map_or(at, |decision| at.min(decision))),
    );
    rise.metric_age = age;
}

/// Whether any fault was active between `from` and `to`.
fn overlaps(faults: &[Window], from: TrialTime, to: TrialTime) -> bool {
    faults.iter().any(|fault| fault.from < to && from < fault.to)
}

/// The highest p99 that counts as normal, from the seconds without a fault before `rise_second`.
fn latency_bound(seconds: &[Second], faults: &[Window], rise_second: u64) -> Option<u64> {
    let mut earlier_p99s: Vec<u64> = seconds
        .iter()
        .filter(|second| second.second < rise_second && second.answered > 0)
        .filter(|second| {
            !overlaps(
                faults,
                TrialTime::from_secs(second.second),
                TrialTime::from_secs(second.second + 1),
            )
        })
        .map(|second| second.p99)
        .collect();
    earlier_p99s.sort_unstable();
    let median = earlier_p99s.get(earlier_p99s.len() / 2)?;
    Some(median * SLOW_LATENCY_FACTOR)
}

/// The seconds with load after `rise_second`, each with whether all its requests succeeded, with a p99
/// within `bound`.
fn classify_seconds(seconds: &[Second], rise_second: u64, bound: u64) -> Vec<(u64, bool)> {
    let with_load: Vec<&Second> = seconds
        .iter()
        .filter(|second| second.second >= rise_second && second.offered > 0)
        .collect();
    // A single slow second among fast ones, or the reverse, is noise: each second takes the majority of itself and its two
    // neighbours.
    with_load
        .windows(3)
        .map(|three| {
            let calm = three
                .iter()
                .filter(|second| second.p99 <= bound && second.answered == second.offered);
            (three[1].second, calm.count() >= 2)
        })
        .collect()
}

/// Records whether the rise pushed latency over its bound, and when latency recovered. A slowdown that begins with a
/// fault, or at or after `next_rise`, is not attributed to this rise.
fn record_latency_recovery(
    rise: &mut WorkloadRise,
    seconds: &[Second],
    faults: &[Window],
    next_rise: TrialTime,
) {
    let has_fault = |first: u64, last: u64| {
        overlaps(
            faults,
            TrialTime::from_secs(first),
            TrialTime::from_secs(last + 1),
        )
    };
    let rise_second = rise.begin().second();
    let Some(bound) = latency_bound(seconds, faults, rise_second) else {
        return;
    };
    rise.bound = Some(bound);
    let calm_by_second = classify_seconds(seconds, rise_second, bound);

    // Each pass takes the next slowdown, until one is found that no fault explains.
    let mut rest = &calm_by_second[..];
    while let Some(start) = rest.iter().position(|(_, calm)| !calm) {
        rest = &rest[start..];
        let (first_slow_second, _) = rest[0];
        if TrialTime::from_secs(first_slow_second) >= next_rise {
            return;
        }
        let slow_seconds = rest
            .windows(RECOVERY_SECONDS)
            .position(|streak| streak.iter().all(|(_, calm)| *calm));
        let recovered_second = slow_seconds.map(|slow_seconds| rest[slow_seconds].0);
        // Smoothing can move the beginning by a second.
        if !has_fault(first_slow_second.saturating_sub(1), first_slow_second + 1) {
            rise.latency_affected = true;
            rise.latency_masked = has_fault(
                first_slow_second,
                recovered_second.unwrap_or(seconds.len() as u64).saturating_sub(1),
            );
            let recovered_second = if rise.latency_masked {
                None
            } else {
                recovered_second
            };
            rise.set_stage(
                WorkloadStage::LatencyBack,
                recovered_second.map(TrialTime::from_secs),
            );
            return;
        }
        // Once a new pod is ready with latency still in bounds, the rise is known to have been harmless.
        rise.latency_masked |= rise
            .at(WorkloadStage::Ready)
            .is_none_or(|ready| TrialTime::from_secs(first_slow_second) < ready);
        rest = &rest[slow_seconds.unwrap_or(rest.len())..];
    }
}

#[cfg(test)]
mod tests;
