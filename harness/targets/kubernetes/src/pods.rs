//! Which pods belong to a workload, and which stage of their start each has reached.

use std::fmt::Display;

use k8s_openapi::api::core::v1::{ContainerStatus, Pod};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use kube::core::Selector;
use serde::Deserialize as _;
use serde_json::Value;
use tally_history::PodState;
use tally_trial::TrialError;

pub(crate) fn addresses(pod: &Pod) -> Vec<std::net::IpAddr> {
    let all = pod
        .status
        .iter()
        .flat_map(|status| status.pod_ips.iter().flatten());
    all.filter_map(|address| address.ip.parse().ok()).collect()
}

/// Why a container may wait without anything being wrong.
const NORMAL_WAITING_REASONS: [&str; 2] = ["ContainerCreating", "PodInitializing"];

/// How long after its grace period a terminating pod counts as gone. One on a lost node, or with a finalizer, can stay for good.
const TERMINATION_OVERDUE_AFTER: SignedDuration = SignedDuration::from_mins(2);

/// Whether only the object of a pod is left at `now`. An evicted pod stays beside its replacement until it is garbage collected.
pub(crate) fn has_ended(pod: &Pod, now: Timestamp) -> bool {
    let phase = pod.status.as_ref().and_then(|status| status.phase.as_deref());
    // This timestamp is the end of the grace period.
    let deadline = pod.metadata.deletion_timestamp.as_ref();
    matches!(phase, Some("Failed" | "Succeeded"))
        || deadline.is_some_and(|time| now.duration_since(time.0) > TERMINATION_OVERDUE_AFTER)
}

/// Whether a pod may have lost its network, although its status still has addresses and running containers.
pub(crate) fn may_lack_sandbox(pod: &Pod) -> bool {
    // The reason of a condition, or `None` unless the pod has that condition with that status.
    let reason_of = |kind: &str, status: &str| {
        let conditions = pod.status.as_ref()?.conditions.as_ref()?;
        let found = conditions
            .iter()
            .find(|condition| condition.type_ == kind && condition.status == status)?;
        Some(found.reason.as_deref().unwrap_or_default())
    };

    // When a kubelet falls silent, the node controller resets `Ready` and nothing else.
    let is_on_lost_node = reason_of("ContainersReady", "True").is_some()
        && reason_of("Ready", "False").is_some_and(|reason| reason != "ReadinessGatesNotReady");

    is_on_lost_node
        || reason_of("PodReadyToStartContainers", "False").is_some()
        || reason_of("DisruptionTarget", "True") == Some("TerminationByKubelet")
}

/// Summarises a pod for the trial's record. `stuck` is `REASON: MESSAGE` if it has failed, cannot be scheduled or
/// cannot start.
pub(crate) fn state(pod: &Pod) -> PodState {
    let meta = &pod.metadata;
    let status = pod.status.as_ref();
    let containers: &[ContainerStatus] = status
        .and_then(|status| status.container_statuses.as_deref())
        .unwrap_or_default();
    let is_running = |container: &ContainerStatus| {
        container
            .state
            .as_ref()
            .is_some_and(|state| state.running.is_some())
    };
    let conditions = || {
        status
            .and_then(|status| status.conditions.as_ref())
            .into_iter()
            .flatten()
    };
    let is_ready = conditions().any(|condition| condition.type_ == "Ready" && condition.status == "True");

    let waiting_problem = containers.iter().find_map(|container| {
        let waiting = container.state.as_ref()?.waiting.as_ref()?;
        let reason = waiting
            .reason
            .clone()
            .filter(|reason| !NORMAL_WAITING_REASONS.contains(&reason.as_str()))?;
        Some((reason, waiting.message.clone().unwrap_or_default()))
    });
    let scheduling_problem = conditions()
        .find(|condition| condition.type_ == "PodScheduled" && condition.status == "False")
        .map(|condition| {
            (
                condition.reason.clone().unwrap_or_default(),
                condition.message.clone().unwrap_or_default(),
            )
        });
    let failure = status
        .filter(|status| status.phase.as_deref() == Some("Failed"))
        .and_then(|status| Some((status.reason.clone()?, status.message.clone().unwrap_or_default())));

    let leaving = meta.deletion_timestamp.is_some();
    PodState {
        name: meta.name.clone().unwrap_or_default(),
        uid: meta.uid.clone().unwrap_or_default(),
        node: pod.spec.as_ref().and_then(|spec| spec.node_name.clone()),
        started: !containers.is_empty() && containers.iter().all(is_running),
        ready: is_ready && !leaving,
        leaving,
        restarts: containers
            .iter()
            .map(|container| container.restart_count.unsigned_abs())
            .sum(),
        stuck: failure
            .or(scheduling_problem)
            .or(waiting_problem)
            .map_or_default(|(reason, message)| format!("{reason}: {message}")),
    }
}

/// Converts a `labelSelector` to the string form that list requests take (Kubernetes, "Labels and Selectors").
pub(crate) fn selector(selector: &Value) -> Result<String, TrialError> {
    let invalid = |error: &dyn Display| {
        TrialError::Setup(format!("the workload's `spec.selector` is invalid: {error}"))
    };
    let parsed = Option::<LabelSelector>::deserialize(selector).map_err(|error| invalid(&error))?;
    let selector = Selector::try_from(parsed.unwrap_or_default()).map_err(|error| invalid(&error))?;
    Ok(selector.to_string())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn read(status: &Value) -> PodState {
        let pod = json!({
            "metadata": { "name": "a", "uid": "u" }, "spec": { "nodeName": "n", "containers": [] }, "status": status,
        });
        state(&serde_json::from_value(pod).unwrap())
    }

    fn container(state: &Value) -> Value {
        json!({ "name": "c", "image": "", "imageID": "", "ready": true, "restartCount": 2, "state": state })
    }

    /// A pod has started when all of its containers run, and is ready when the kubelet says so, sidecars included.
    #[test]
    fn a_pod_is_as_far_as_its_last_container() {
        let (runs, waits) = (
            container(&json!({ "running": {} })),
            container(&json!({ "waiting": { "reason": "ContainerCreating" } })),
        );
        let half = read(&json!({ "containerStatuses": [runs, waits] }));
        assert_eq!(
            (half.started, half.ready, half.stuck.as_str(), half.restarts),
            (false, false, "", 4)
        );
        let ready =
            json!({ "containerStatuses": [runs], "conditions": [{ "type": "Ready", "status": "True" }] });
        assert!(read(&ready).started && read(&ready).ready);
    }

    /// A stuck pod is reported with the reason that Kubernetes gives.
    #[test]
    fn a_stuck_pod_says_why() {
        let waits =
            container(&json!({ "waiting": { "reason": "ImagePullBackOff", "message": "no such image" } }));
        assert_eq!(
            read(&json!({ "containerStatuses": [waits] })).stuck,
            "ImagePullBackOff: no such image"
        );
        let full = json!({ "conditions": [{ "type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": "no cpu" }] });
        assert_eq!(read(&full).stuck, "Unschedulable: no cpu");
    }

    #[test]
    fn a_pod_has_ended_when_it_failed_or_is_long_overdue() {
        let now = "2026-01-01T12:00:00Z".parse().unwrap();
        let ended = |phase: &str, deleted: Option<&str>| {
            let pod = json!({ "metadata": { "deletionTimestamp": deleted }, "status": { "phase": phase } });
            has_ended(&serde_json::from_value(pod).unwrap(), now)
        };
        assert!(ended("Failed", None) && ended("Succeeded", None));
        assert!(!ended("Running", None) && !ended("Pending", None));
        assert!(!ended("Running", Some("2026-01-01T11:59:50Z")));
        assert!(ended("Running", Some("2026-01-01T11:00:00Z")));
        let evicted = read(&json!({ "phase": "Failed", "reason": "Evicted", "message": "low on memory" }));
        assert_eq!(evicted.stuck, "Evicted: low on memory");
    }

    /// The string form of a selector means the same as the object form.
    #[test]
    fn selectors_are_written_for_lists() {
        let all = json!({ "matchLabels": { "app": "a" }, "matchExpressions": [
            { "key": "tier", "operator": "In", "values": ["x", "y"] },
            { "key": "old", "operator": "DoesNotExist" },
        ] });
        assert_eq!(selector(&all).unwrap(), "app=a,tier in (x,y),!old");
        // Any guess could select pods of another workload.
        let unknown = json!({ "matchExpressions": [{ "key": "tier", "operator": "Gt", "values": ["1"] }] });
        assert!(selector(&unknown).is_err());
    }
}
