//! The present state of the workload, and the record of its changes.
//!
//! Watches of the API server report each change as a `WorkloadFact`. The `View` applies it to the state, appends it to
//! the trial's record, and wakes the threads that wait for a condition.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Condvar, Mutex, PoisonError};
use std::time::{Duration, Instant};

use serde_json::Value;
use tally_core::Holds;
use tally_history::{
    HistoryError, HpaCondition, LineWriter, PodState, WorkloadFact, WorkloadLine, write_workload,
};

/// How long a trial waits for an autoscaler that cannot read its metric, as is usual with new pods. Then it begins, and its report says so.
const FIRST_METRIC_TIMEOUT: Duration = Duration::from_mins(2);
/// How long the routes of a Service get to follow its pods. No API reports when they have: each node rewrites its own, at most once a second.
const ROUTE_PROPAGATION_TIME: Duration = Duration::from_secs(3);

/// The latest state reported by the watches.
#[derive(Debug, Default)]
pub(crate) struct WorkloadState {
    /// By uid.
    pub(crate) pods: BTreeMap<String, PodState>,
    /// Desired, existing and ready pods; none before the workload was seen.
    pub(crate) size: Option<[u32; 3]>,
    /// When its size last changed, or Tally last changed its autoscaler.
    pub(crate) last_scaling_change: Option<Instant>,
    /// Whether an autoscaler scales it; if so, the autoscaler's status must be seen before the state is known.
    pub(crate) expects_autoscaler: bool,
    /// The initial pod count of a newly created autoscaler. It holds that count although it has seen no load.
    pub(crate) new_autoscaler_size: Option<u32>,
    /// The size that Tally has asked for, until a watch reports it.
    pub(crate) pending_size: Option<u32>,
    /// When a pod last came, went or changed.
    last_pod_change: Option<Instant>,
    pub(crate) are_pods_listed: bool,
    /// Uids of pods that a fault has taken or is about to take. The API may call them ready for a while.
    pub(crate) holds: Holds<String>,
    /// The name and the spec of the autoscaler.
    rule: Option<(String, Value)>,
    /// The autoscaler's latest status.
    status: Option<WorkloadFact>,
    record: Option<Record>,
}

#[derive(Debug)]
struct Record {
    start: Instant,
    writer: LineWriter,
    /// The first failed write, which is reported when the record ends.
    error: Option<HistoryError>,
}

impl Record {
    fn append(&mut self, received: Instant, fact: WorkloadFact) {
        // The time is negative for a fact that was received before the start of the trial.
        let after = received.saturating_duration_since(self.start).as_nanos() as i64;
        let before = self.start.saturating_duration_since(received).as_nanos() as i64;
        let line = WorkloadLine {
            at: after - before,
            fact,
        };
        if let Err(error) = self.writer.line(&line) {
            self.error.get_or_insert(error);
        }
    }
}

impl WorkloadState {
    /// Pods that take requests.
    pub(crate) fn ready(&self) -> impl Iterator<Item = &PodState> {
        let pods = self.pods.values();
        pods.filter(|pod| pod.ready && self.holds.on(&pod.uid).next().is_none())
    }

    /// Whether as many pods exist and are ready as are desired.
    pub(crate) fn is_settled(&self) -> bool {
        let all_ready = self.pods.values().all(|pod| pod.ready);
        let pod_count = self.pods.len();
        self.are_pods_listed
            && all_ready
            && self.size.is_some_and(|[wanted, ..]| wanted as usize == pod_count)
    }

    /// Notes that the workload was just scaled to `pods`; it is not stable while the watches still report the old size.
    pub(crate) fn expect_size(&mut self, pods: u32) {
        let is_reported = self.size.is_some_and(|[wanted, ..]| wanted == pods);
        self.pending_size = if is_reported { None } else { Some(pods) };
    }

    /// Whether it is to have an autoscaler, and none was seen.
    pub(crate) const fn lacks_autoscaler(&self) -> bool {
        self.expects_autoscaler && self.status.is_none()
    }

    /// Why the workload is not stable at `moment`; none if it has been stable for `settle_time`.
    pub(crate) fn instability(&self, moment: Instant, settle_time: Duration) -> Option<String> {
        let elapsed_since = |then: Option<Instant>| {
            then.map_or(Duration::ZERO, |then| moment.saturating_duration_since(then))
        };
        if let Some(asked_for) = self.pending_size {
            return Some(format!("it is being scaled to {asked_for} pod(s)"));
        }
        if !self.is_settled() {
            let wanted = self.size.map_or(0, |[wanted, ..]| wanted);
            let ready = self.ready().count();
            return Some(if ready == wanted as usize {
                "surplus pods are still terminating".to_owned()
            } else {
                format!("{ready} of {wanted} pods are ready")
            });
        }
        if self.last_pod_change.is_some() && elapsed_since(self.last_pod_change) < ROUTE_PROPAGATION_TIME {
            return Some("its Service's endpoints are updating".to_owned());
        }
        let Some(WorkloadFact::Status { conditions, .. }) = &self.status else {
            let why = "its autoscaler has no status yet";
            return self.expects_autoscaler.then(|| why.to_owned());
        };
        let is_fresh = self.new_autoscaler_size == Some(self.pods.len() as u32);
        if !is_fresh && conditions.iter().any(|one| one.reason == "ScaleDownStabilized") {
            return Some("its autoscaler's stabilization window has not passed".to_owned());
        }
        let waited = elapsed_since(self.last_scaling_change);
        if waited < FIRST_METRIC_TIMEOUT && conditions.iter().any(HpaCondition::lacks_metric) {
            return Some(format!(
                "its autoscaler cannot read its metric yet; after {FIRST_METRIC_TIMEOUT:?} the load starts without it"
            ));
        }
        (waited < settle_time).then(|| "its autoscaler has not synced twice yet".to_owned())
    }

    fn apply(&mut self, received: Instant, fact: &WorkloadFact) {
        match fact {
            WorkloadFact::Size { wanted, there, ready } => {
                if self.size.is_none_or(|[before, ..]| before != *wanted) {
                    self.last_scaling_change = Some(received);
                }
                self.size = Some([*wanted, *there, *ready]);
                if self.pending_size == Some(*wanted) {
                    self.pending_size = None;
                }
            }
            WorkloadFact::Rule { name, spec } => {
                self.rule = Some((name.clone(), spec.clone()));
                // The last status was about the previous spec.
                self.status = None;
                self.last_scaling_change = Some(received);
            }
            WorkloadFact::Status { .. } => self.status = Some(fact.clone()),
            WorkloadFact::Pod(pod) => {
                self.pods.insert(pod.uid.clone(), pod.clone());
                self.last_pod_change = Some(received);
            }
            WorkloadFact::Gone { uid } => {
                self.pods.remove(uid);
                self.last_pod_change = Some(received);
            }
            WorkloadFact::Tested { .. } | WorkloadFact::Pulled { .. } => {}
        }
    }

    /// Whether a fact changes the state.
    fn is_new(&self, fact: &WorkloadFact) -> bool {
        match fact {
            WorkloadFact::Size { wanted, there, ready } => self.size != Some([*wanted, *there, *ready]),
            WorkloadFact::Rule { name, spec } => self
                .rule
                .as_ref()
                .is_none_or(|(known_name, known_spec)| known_name != name || known_spec != spec),
            WorkloadFact::Status { .. } => self.status.as_ref() != Some(fact),
            WorkloadFact::Pod(pod) => self.pods.get(&pod.uid) != Some(pod),
            WorkloadFact::Gone { uid } | WorkloadFact::Pulled { uid } => self.pods.contains_key(uid),
            WorkloadFact::Tested { .. } => true,
        }
    }
}

/// Shared between the watches and whoever waits for them.
#[derive(Debug, Default)]
pub(crate) struct View {
    state: Mutex<WorkloadState>,
    changed: Condvar,
}

impl View {
    pub(crate) fn with<T>(&self, act: impl FnOnce(&mut WorkloadState) -> T) -> T {
        act(&mut self.state.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Applies facts that were received at `received`, and wakes all waiters.
    pub(crate) fn update(&self, received: Instant, facts: impl IntoIterator<Item = WorkloadFact>) {
        self.with(|state| {
            for fact in facts {
                if !state.is_new(&fact) {
                    continue;
                }
                state.apply(received, &fact);
                if let Some(record) = &mut state.record {
                    record.append(received, fact);
                }
            }
        });
        self.changed.notify_all();
    }

    /// Marks the initial list of pods as complete.
    pub(crate) fn mark_pods_listed(&self) {
        self.with(|state| state.are_pods_listed = true);
        self.changed.notify_all();
    }

    /// Waits for changes until `find` finds something, at most for `limit`.
    pub(crate) fn wait<T>(
        &self,
        limit: Duration,
        mut find: impl FnMut(&WorkloadState) -> Option<T>,
    ) -> Option<T> {
        let deadline = Instant::now() + limit;
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        loop {
            if let Some(found) = find(&state) {
                return Some(found);
            }
            let left = deadline.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return None;
            }
            let waited = self.changed.wait_timeout(state, left);
            state = waited.unwrap_or_else(PoisonError::into_inner).0;
        }
    }

    /// Starts recording into a trial's directory, beginning with the current state; `start` is when the trial begins.
    pub(crate) fn start_recording(
        &self,
        start: Instant,
        trial: &Path,
        tested: WorkloadFact,
    ) -> Result<(), HistoryError> {
        let writer = write_workload(trial)?;
        self.with(|state| {
            let mut record = Record {
                start,
                writer,
                error: None,
            };
            let size = state
                .size
                .map(|[wanted, there, ready]| WorkloadFact::Size { wanted, there, ready });
            let rule = state
                .rule
                .clone()
                .map(|(name, spec)| WorkloadFact::Rule { name, spec });
            let pods = state.pods.values().cloned().map(WorkloadFact::Pod);
            let known = size
                .into_iter()
                .chain(rule)
                .chain(state.status.clone())
                .chain(pods);
            let received = Instant::now();
            for fact in std::iter::once(tested).chain(known) {
                record.append(received, fact);
            }
            state.record = Some(record);
        });
        Ok(())
    }

    /// Ends the record.
    pub(crate) fn finish_recording(&self) -> Result<(), HistoryError> {
        match self.with(|state| state.record.take()) {
            Some(Record {
                error: Some(error), ..
            }) => Err(error),
            Some(record) => record.writer.finish(),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pod(uid: &str, ready: bool) -> WorkloadFact {
        WorkloadFact::Pod(PodState {
            uid: uid.into(),
            ready,
            ..PodState::default()
        })
    }

    /// A workload is settled when exactly the pods that are asked for are there, and all are ready.
    #[test]
    fn a_workload_that_changes_is_not_settled() {
        let view = View::default();
        let settled = || view.with(|now| now.is_settled());
        let size = |wanted| WorkloadFact::Size {
            wanted,
            there: 2,
            ready: 2,
        };
        view.update(Instant::now(), [size(2), pod("a", true), pod("b", true)]);
        assert!(!settled(), "nobody has listed the pods");
        view.mark_pods_listed();
        assert!(settled());
        view.update(Instant::now(), [pod("b", false)]);
        assert!(!settled());
        view.update(Instant::now(), [WorkloadFact::Gone { uid: "b".into() }]);
        assert!(!settled());
        view.update(Instant::now(), [size(1)]);
        assert!(settled());
    }

    /// Before a trial, an autoscaler must have reconciled and forgotten earlier load.
    #[test]
    fn a_workload_is_stable_when_its_autoscaler_is() {
        let (view, received) = (View::default(), Instant::now());
        let size = WorkloadFact::Size {
            wanted: 1,
            there: 1,
            ready: 1,
        };
        view.update(received, [size, pod("a", true)]);
        view.mark_pods_listed();
        let settle_time = Duration::from_secs(35);
        let instability =
            |after| view.with(|now| now.instability(received + Duration::from_secs(after), settle_time));
        assert_eq!(instability(3), None);
        view.with(|now| now.expects_autoscaler = true);
        assert!(instability(99).is_some_and(|why| why.contains("no status")));
        let status = |reason: &str| WorkloadFact::Status {
            desired: 1,
            pressure: None,
            age: None,
            metrics: Value::Null,
            conditions: vec![HpaCondition {
                kind: if reason.starts_with("Failed") {
                    "ScalingActive"
                } else {
                    "AbleToScale"
                }
                .into(),
                status: if reason.starts_with("Failed") {
                    "False"
                } else {
                    "True"
                }
                .into(),
                reason: reason.into(),
                message: String::new(),
            }],
        };
        view.update(received, [status("ScaleDownStabilized")]);
        assert!(instability(99).is_some_and(|why| why.contains("stabilization window")));
        view.with(|now| now.new_autoscaler_size = Some(1));
        assert_eq!(instability(99), None, "a new one has seen no load");
        view.with(|now| now.new_autoscaler_size = None);
        view.update(received, [status("ReadyForNewScale")]);
        assert!(instability(34).is_some_and(|why| why.contains("synced twice")));
        assert_eq!(instability(35), None);
        view.update(received, [status("FailedGetResourceMetric")]);
        assert!(instability(119).is_some_and(|why| why.contains("cannot read its metric")));
        assert_eq!(instability(120), None);
    }

    /// Without an autoscaler to wait for, a trial must still not begin on the size before, or on routes to pods that are gone.
    #[test]
    fn a_workload_that_was_just_scaled_is_not_stable() {
        let (view, received) = (View::default(), Instant::now());
        let at = |seconds| received + Duration::from_secs(seconds);
        let instability = |seconds| view.with(|now| now.instability(at(seconds), Duration::ZERO));
        let size = |wanted| WorkloadFact::Size {
            wanted,
            there: wanted,
            ready: wanted,
        };
        view.update(received, [size(2), pod("a", true), pod("b", true)]);
        view.mark_pods_listed();
        view.with(|now| now.expect_size(2));
        assert_eq!(instability(10), None);
        view.with(|now| now.expect_size(1));
        assert!(instability(10).is_some_and(|why| why.contains("scaled to 1 pod")));
        view.update(at(10), [size(1), WorkloadFact::Gone { uid: "b".into() }]);
        assert!(instability(12).is_some_and(|why| why.contains("Service")));
        assert_eq!(instability(13), None);
    }

    /// The record begins with the current state, and then has only changes.
    #[test]
    fn the_record_has_the_initial_state_and_changes() {
        let folder = std::env::temp_dir().join(format!("tally-workload-{}", std::process::id()));
        std::fs::create_dir_all(&folder).unwrap();
        let view = View::default();
        view.update(Instant::now(), [pod("a", false)]);
        let tested = WorkloadFact::Tested {
            workload: "w".into(),
            endpoint: "d".into(),
            server: "s".into(),
        };
        let start = Instant::now() + Duration::from_mins(1);
        view.start_recording(start, &folder, tested.clone()).unwrap();
        view.update(Instant::now(), [pod("a", false), pod("a", true)]);
        view.finish_recording().unwrap();
        let text = std::fs::read_to_string(folder.join("workload.jsonl")).unwrap();
        std::fs::remove_dir_all(&folder).unwrap();
        let lines: Vec<WorkloadLine> = text
            .lines()
            .map(|line| serde_json::from_str(line).unwrap())
            .collect();
        let facts: Vec<&WorkloadFact> = lines.iter().map(|line| &line.fact).collect();
        assert_eq!(facts, [&tested, &pod("a", false), &pod("a", true)]);
        assert!(lines.iter().all(|line| line.at < 0), "{lines:?}");
    }
}
