//! Extracts from a trial's record what its Kubernetes autoscaler saw and decided, so that other settings can be
//! replayed.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::Value;
use tally_history::{PodState, TrialTime, WorkloadFact, WorkloadLine};
use tally_scaling::hpa::{PodTarget, current_averages};

use super::POD_RESOURCE_REQUEST;
use super::error::WhatIfError;

/// Lines of one decision are dated this far apart at most: the size changes before the autoscaler updates its status.
const MAX_DECISION_SPREAD: Duration = Duration::from_secs(1);
/// How long a pod takes to start if none did in the trial.
const DEFAULT_POD_START_TIME: Duration = Duration::from_secs(5);

/// The time from a pod becoming ready until the autoscaler has a usable sample of it. A sample must cover a
/// whole window of 10 to 15 s, and is some seconds old when it is read.
pub(super) const FIRST_SAMPLE_DELAY: Duration = Duration::from_secs(20);

/// One reconcile of the live autoscaler.
#[derive(Clone, Debug)]
pub(super) struct RecordedSync {
    /// When it happened; the start of the trial for the state before that.
    pub(super) at: TrialTime,
    /// The pods before this reconcile.
    pub(super) pods: Size,
    /// Pods it wanted then.
    pub(super) desired: u32,
    /// The readings, by the name of their metric.
    readings: BTreeMap<String, AverageUsage>,
}

/// The average use of a pod.
#[derive(Clone, Copy, Debug)]
struct AverageUsage {
    /// In percent of its resource request.
    percent: Option<i32>,
    /// In thousandths of the metric's unit.
    value: Option<i64>,
}

/// The numbers of pods `gap` before `at`, or the first of `sizes` if the record does not go back so far.
fn size_before(sizes: &[(TrialTime, Size)], at: TrialTime, gap: Duration) -> Size {
    let earlier_changes = sizes.partition_point(|(changed_at, _)| *changed_at + gap <= at);
    let (_, size) = sizes[earlier_changes.saturating_sub(1)];
    size
}

impl RecordedSync {
    /// Combines a status that the autoscaler reported with the pods that existed when it decided.
    fn new(at: TrialTime, desired: u32, metrics: &Value, sizes: &[(TrialTime, Size)]) -> Self {
        let mut pods = size_before(sizes, at, MAX_DECISION_SPREAD);
        let pods_with_sample = size_before(sizes, at, FIRST_SAMPLE_DELAY).serving;
        pods.unmeasured = pods.serving.saturating_sub(pods_with_sample);
        let readings = current_averages(metrics)
            .into_iter()
            .map(|(name, percent, value)| (name, AverageUsage { percent, value }))
            .collect();
        Self {
            at,
            pods,
            desired,
            readings,
        }
    }

    /// What all pods together used, in thousandths of a request or of a unit; none if that metric was not read.
    pub(super) fn total_usage(&self, metric: &str, target: PodTarget) -> Option<i64> {
        let average = self.readings.get(metric)?;
        let per_pod = match target {
            PodTarget::Utilization(_) => i64::from(average.percent?) * POD_RESOURCE_REQUEST / 100,
            PodTarget::AverageValue(_) => average.value?,
        };
        per_pod.checked_mul(i64::from(self.pods.ready().max(1)))
    }
}

/// The pods that there are, by uid.
#[derive(Debug, Default)]
struct Pods<'l>(BTreeMap<&'l str, Pod>);

#[derive(Clone, Copy, Debug)]
struct Pod {
    /// None for a pod that existed before the trial.
    created_at: Option<TrialTime>,
    has_been_ready: bool,
    ready: bool,
}

impl<'l> Pods<'l> {
    /// Takes the state of a pod, and returns how long it took to start if it is ready for the first time.
    fn update(&mut self, state: &'l PodState, at: i64) -> Option<Duration> {
        if state.leaving {
            self.0.remove(state.uid.as_str());
            return None;
        }
        // Times before the trial are negative.
        let now = u64::try_from(at).ok().map(TrialTime);
        let pod = self.0.entry(&state.uid).or_insert(Pod {
            created_at: now,
            has_been_ready: false,
            ready: false,
        });
        let is_first_time_ready = state.ready && !pod.has_been_ready;
        pod.ready = state.ready;
        pod.has_been_ready |= state.ready;
        if !is_first_time_ready {
            return None;
        }
        now.zip(pod.created_at)
            .map(|(now, created_at)| now.since(created_at))
    }

    fn size(&self, wanted: u32) -> Size {
        let count = |of: fn(&Pod) -> bool| self.0.values().filter(|pod| of(pod)).count() as u32;
        Size {
            wanted,
            serving: count(|pod| pod.has_been_ready),
            unready: count(|pod| pod.has_been_ready && !pod.ready),
            unmeasured: 0,
            starting: count(|pod| !pod.has_been_ready),
        }
    }
}

/// Numbers of pods.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Size {
    /// Asked for.
    pub(super) wanted: u32,
    /// Those that have been ready.
    pub(super) serving: u32,
    /// The `serving` pods that are too busy to answer their probe.
    pub(super) unready: u32,
    /// The `serving` pods that are too new to have a sample.
    pub(super) unmeasured: u32,
    /// Those that have not been ready yet.
    pub(super) starting: u32,
}

impl Size {
    /// Pods whose use counts for an autoscaler.
    pub(super) const fn ready(self) -> u32 {
        self.serving - self.unready
    }
}

/// The recorded reconciles and pods of one autoscaler.
#[derive(Debug)]
pub(super) struct Record {
    pub(super) name: String,
    /// The Kubernetes version of the cluster.
    pub(super) version: String,
    pub(super) spec: Value,
    /// In the order of time; at least one.
    pub(super) syncs: Vec<RecordedSync>,
    /// The median time from a new pod to a ready one.
    pub(super) pod_start_time: Duration,
    /// When the record ends.
    pub(super) end: TrialTime,
    /// The numbers of pods at each change.
    pub(super) sizes: Vec<(TrialTime, Size)>,
}

impl Record {
    /// Reads the lines of a trial.
    pub(super) fn of(lines: &[WorkloadLine]) -> Result<Self, WhatIfError> {
        let mut version = String::new();
        let mut autoscaler = None;
        let mut statuses = Vec::new();
        let mut sizes = vec![(TrialTime::START, Size::default())];
        let mut pods = Pods::default();
        let mut startup_times = Vec::new();

        for line in lines {
            let at = line.time();
            let (_, latest_size) = sizes[sizes.len() - 1];
            let mut wanted = latest_size.wanted;
            match &line.fact {
                WorkloadFact::Tested { server, .. } => version.clone_from(server),
                WorkloadFact::Rule { name, spec } => {
                    let previous = autoscaler.replace((name.clone(), spec.clone()));
                    if previous.is_some_and(|(_, previous_spec)| previous_spec != *spec) {
                        return Err(WhatIfError::SpecChanged);
                    }
                }
                WorkloadFact::Size { wanted: size, .. } => wanted = *size,
                WorkloadFact::Status { desired, metrics, .. } => statuses.push((at, *desired, metrics)),
                WorkloadFact::Pod(pod) => startup_times.extend(pods.update(pod, line.at)),
                WorkloadFact::Pulled { .. } => {}
                WorkloadFact::Gone { uid } => drop(pods.0.remove(uid.as_str())),
            }

            let change = (at, pods.size(wanted));
            match sizes.last_mut().filter(|(changed_at, _)| *changed_at == at) {
                Some(last) => *last = change,
                None => sizes.push(change),
            }
        }

        let (name, spec) = autoscaler.ok_or(WhatIfError::NoAutoscaler)?;
        let syncs: Vec<RecordedSync> = statuses
            .into_iter()
            .map(|(at, desired, metrics)| RecordedSync::new(at, desired, metrics, &sizes))
            .filter(|sync| !sync.readings.is_empty())
            .collect();
        if syncs.is_empty() {
            return Err(WhatIfError::NoReadings);
        }

        startup_times.sort_unstable();
        Ok(Self {
            name,
            version,
            spec,
            syncs,
            pod_start_time: startup_times
                .get(startup_times.len() / 2)
                .copied()
                .unwrap_or(DEFAULT_POD_START_TIME),
            end: lines
                .iter()
                .map(WorkloadLine::time)
                .max()
                .unwrap_or(TrialTime::START),
            sizes,
        })
    }

    /// The latest reconcile at `moment`, or the first if there was none yet.
    pub(super) fn sync_at(&self, moment: TrialTime) -> &RecordedSync {
        let known = self.syncs.partition_point(|sync| sync.at <= moment);
        &self.syncs[known.saturating_sub(1)]
    }
}
