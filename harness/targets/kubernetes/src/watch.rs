//! Watches the workload, its pods and its autoscaler.
//!
//! Each `report_*` function is a loop that runs as a background task. It turns the changes of one kind of object into
//! facts for the `View`.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use futures::StreamExt as _;
use k8s_openapi::api::core::v1::Pod;
use kube::api::ListParams;
use kube::core::DynamicObject;
use kube::runtime::WatchStreamExt as _;
use kube::runtime::watcher::{self, watcher};
use kube::{Api, ResourceExt as _};
use serde_json::{Value, json};
use tally_config::WorkloadName;
use tally_history::{HpaCondition, WorkloadFact};
use tally_kubernetes::{Change, Objects, watch_named, watch_objects};

use crate::confirm::ConfirmedWatch;
use crate::pods::{has_ended, state};
use crate::pressure::pressure;
use crate::roster::Roster;
use crate::view::View;

/// Reports how many pods are desired, existing and ready, until dropped.
pub(crate) async fn report_sizes(api: Api<DynamicObject>, name: String, view: Arc<View>) {
    let mut watch = watch_named(api, &name);
    while let Some(changes) = watch.next().await {
        for change in changes {
            let Change::Applied(object) = change else {
                tracing::warn!(name, "the workload under test was deleted");
                continue;
            };
            let (spec, status) = (&object.data["spec"], &object.data["status"]);
            let count_or = |value: &Value, default| value.as_u64().map_or(default, |count| count as u32);
            // Kubernetes defaults to one replica, and omits counts of 0 from the status.
            let wanted = count_or(&spec["replicas"], 1);
            let existing = count_or(&status["replicas"], 0);
            let ready = count_or(&status["readyReplicas"], 0);
            let size = WorkloadFact::Size {
                wanted,
                there: existing,
                ready,
            };
            view.update(Instant::now(), [size]);
        }
    }
}

/// Reports the spec and status of whichever autoscaler currently scales the workload. `samples` are the pod metrics of
/// `metrics.k8s.io`, selected by `labels`.
pub(crate) async fn report_autoscaler(
    api: Api<DynamicObject>,
    workload: WorkloadName,
    samples: Api<DynamicObject>,
    labels: String,
    view: Arc<View>,
) {
    let was_high = AtomicBool::new(false);
    let scales_workload = |object: &DynamicObject| scales(object, workload.kind.name(), &workload.name);
    let spec_fact = |object: &DynamicObject, spec| WorkloadFact::Rule {
        name: object.metadata.name.clone().unwrap_or_default(),
        spec,
    };

    let mut autoscalers = watch_objects(api, "");
    while let Some(changes) = autoscalers.next().await {
        let received = Instant::now();
        for change in changes {
            match change {
                Change::Applied(object) if scales_workload(&object) => {
                    let (spec, status) = (&object.data["spec"], &object.data["status"]);
                    let pressure = pressure(spec, status);
                    // When the pressure has just risen above 1, the pods' latest samples are those that the autoscaler
                    // has read, so their age shows how late it saw the load. They are not fetched again while the
                    // pressure stays high.
                    let sample_age = if detect_rise(pressure, &was_high) && uses_only_pod_samples(spec) {
                        oldest_sample_age(&samples, &labels).await
                    } else {
                        None
                    };

                    let status_fact = WorkloadFact::Status {
                        desired: status["desiredReplicas"].as_u64().unwrap_or(0) as u32,
                        pressure,
                        age: sample_age,
                        metrics: status["currentMetrics"].clone(),
                        conditions: conditions(status),
                    };
                    view.update(received, [spec_fact(&object, spec.clone()), status_fact]);
                }
                Change::Deleted(object) if scales_workload(&object) => {
                    // A null spec records that the autoscaler is gone.
                    view.update(received, [spec_fact(&object, Value::Null)]);
                }
                Change::Applied(_) | Change::Deleted(_) => {}
            }
        }
    }
}

/// Reports when the kubelet has a pod's image. The kubelet also reports `Pulled` for a cached image.
pub(crate) async fn report_image_pulls(events: Api<DynamicObject>, view: Arc<View>) {
    let config = watcher::Config::default().fields("reason=Pulled");
    let mut events = pin!(watcher(events, config).default_backoff());
    while let Some(event) = events.next().await {
        // Events of the initial list are old, so they are skipped.
        if let Ok(watcher::Event::Apply(event)) = event
            && let Some(uid) = event.data["involvedObject"]["uid"].as_str()
        {
            view.update(Instant::now(), [WorkloadFact::Pulled { uid: uid.to_owned() }]);
        }
    }
}

/// Whether all metrics of an autoscaler come from the pods' samples. The age of other metrics is unknown.
fn uses_only_pod_samples(spec: &Value) -> bool {
    let mut metrics = spec["metrics"].as_array().into_iter().flatten();
    metrics.all(|metric| metric["type"] == "Resource" || metric["type"] == "ContainerResource")
}

/// Whether a metric is above its target and was not in the previous status. Updates `was_high` for the next call.
fn detect_rise(pressure: Option<f64>, was_high: &AtomicBool) -> bool {
    let is_high = pressure.is_some_and(|pressure| pressure > 1.0);
    let was_high = was_high.swap(is_high, Ordering::AcqRel);
    is_high && !was_high
}

fn conditions(status: &Value) -> Vec<HpaCondition> {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let conditions = status["conditions"].as_array().into_iter().flatten();
    let parsed = conditions.map(|condition| HpaCondition {
        kind: text(&condition["type"]),
        status: text(&condition["status"]),
        reason: text(&condition["reason"]),
        message: text(&condition["message"]),
    });
    parsed.collect()
}

/// The age of the oldest of the pods' latest samples, in nanoseconds; none without permission or data.
async fn oldest_sample_age(samples: &Api<DynamicObject>, labels: &str) -> Option<Duration> {
    let list = samples.list(&ListParams::default().labels(labels)).await.ok()?;
    let sample_times = list
        .items
        .iter()
        .filter_map(|pod| pod.data["timestamp"].as_str()?.parse().ok());
    let oldest: k8s_openapi::jiff::Timestamp = sample_times.min()?;
    Duration::try_from(k8s_openapi::jiff::Timestamp::now().duration_since(oldest)).ok()
}

/// The owners of a workload's pods: the workload itself, or one of its ReplicaSets.
#[derive(Debug)]
pub(crate) struct PodOwners {
    pub(crate) replica_sets: Api<DynamicObject>,
    /// None if labels alone select the pods.
    pub(crate) workload: Option<DynamicObject>,
    /// By uid, whether a ReplicaSet is one of the workload's.
    pub(crate) is_ours_by_uid: BTreeMap<String, bool>,
}

impl PodOwners {
    /// Whether a pod belongs to the workload; labels alone could match other pods.
    pub(crate) async fn owns(&mut self, pod: &Pod) -> bool {
        let Some(workload) = &self.workload else {
            return true;
        };
        let workload_uid = workload.uid().unwrap_or_default();
        let owners = pod.metadata.owner_references.iter().flatten();
        let Some(owner) = owners.into_iter().find(|owner| owner.controller == Some(true)) else {
            return false;
        };
        // A StatefulSet owns its pods directly, and a Deployment through a ReplicaSet.
        if owner.uid == workload_uid {
            return true;
        }
        if let Some(known) = self.is_ours_by_uid.get(&owner.uid) {
            return *known;
        }
        let Ok(replica_set) = self.replica_sets.get(&owner.name).await else {
            // A trial with `pods` in [target] may lack the permission to read ReplicaSets. Fall back on the name, which
            // a Deployment derives from its own.
            let hash = pod.labels().get("pod-template-hash");
            return hash.is_some_and(|hash| owner.name == format!("{}-{hash}", workload.name_any()));
        };
        let mut owners = replica_set.metadata.owner_references.iter().flatten();
        let is_ours = owners.any(|reference| reference.uid == workload_uid);
        self.is_ours_by_uid.insert(owner.uid.clone(), is_ours);
        is_ours
    }
}

/// Reports the workload's pods to `view`, and to `roster`, which tracks which pod currently acts as which node
/// of the experiment. Returns only when the watch fails, with the reason.
pub(crate) async fn report_pods(
    mut watch: ConfirmedWatch<impl Fn() -> Objects<Pod>>,
    mut owners: PodOwners,
    view: Arc<View>,
    roster: Arc<Mutex<Roster>>,
) -> String {
    loop {
        let changes = match watch.next().await {
            Ok(changes) => changes,
            Err(why) => return why,
        };

        let received = Instant::now();
        let mut facts = Vec::new();
        let mut workload_changes = Vec::new();
        for change in changes {
            let (Change::Applied(pod) | Change::Deleted(pod)) = &change;
            let uid = pod.uid().unwrap_or_default();
            let is_known = view.with(|workload| workload.pods.contains_key(&uid));
            match &change {
                Change::Deleted(_) => facts.push(WorkloadFact::Gone { uid }),
                Change::Applied(_) if has_ended(pod, k8s_openapi::jiff::Timestamp::now()) => {
                    // Its last state says why it ended. A pod that had ended before is not reported again.
                    if is_known {
                        facts.extend([WorkloadFact::Pod(state(pod)), WorkloadFact::Gone { uid }]);
                    }
                }
                Change::Applied(_) if is_known || owners.owns(pod).await => {
                    facts.push(WorkloadFact::Pod(state(pod)));
                }
                // The pod has the same labels, but another owner.
                Change::Applied(_) => continue,
            }
            workload_changes.push(change);
        }

        roster
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .apply(workload_changes);
        view.update(received, facts);
        view.mark_pods_listed();
    }
}

/// Whether an autoscaler scales the object of that kind and name; versions of its group do not matter.
pub(crate) fn scales(autoscaler: &DynamicObject, kind: &str, name: &str) -> bool {
    let target = &autoscaler.data["spec"]["scaleTargetRef"];
    let api_version = target["apiVersion"].as_str().unwrap_or("apps/v1");
    // Only a ScaledObject may leave out the kind.
    target["kind"].as_str().unwrap_or("Deployment") == kind
        && target["name"] == json!(name)
        && api_version.starts_with("apps/")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The files are responses of Kubernetes 1.34.3, for the workload of examples/kubernetes under load.
    #[test]
    fn recorded_responses_are_read() {
        let object: DynamicObject =
            serde_json::from_str(include_str!("../recorded/autoscaler.json")).unwrap();
        let (spec, status) = (&object.data["spec"], &object.data["status"]);
        assert!(scales(&object, "Deployment", "checkout"));
        assert_eq!(pressure(spec, status), Some(75.0 / 60.0));
        assert!(uses_only_pod_samples(spec));
        assert!(!uses_only_pod_samples(
            &json!({ "metrics": [{ "type": "External" }] })
        ));
        let reasons: Vec<String> = conditions(status).into_iter().map(|one| one.reason).collect();
        assert_eq!(
            reasons,
            ["ReadyForNewScale", "ValidMetricFound", "DesiredWithinRange"]
        );
        let pod = state(&serde_json::from_str(include_str!("../recorded/pod.json")).unwrap());
        assert_eq!(pod.node.as_deref(), Some("tally-worker"));
        assert!(pod.started && pod.ready && !pod.leaving && pod.stuck.is_empty());
    }

    /// A metric that is still high from the trial before must not hide the rise in this one.
    #[test]
    fn every_rise_is_noticed_once() {
        let was_high = AtomicBool::new(false);
        let rises = [2.0, 2.0, 0.5, 3.0].map(|pressure| detect_rise(Some(pressure), &was_high));
        assert_eq!(rises, [true, false, false, true]);
    }
}
