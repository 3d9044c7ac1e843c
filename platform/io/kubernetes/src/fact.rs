//! Pods as an operator sees them: enough to choose a victim, inject a fault and confirm it.

use k8s_openapi::api::core::v1::{ContainerState, ContainerStatus, Pod as KubePod};
use tally_model::NodeId;

use crate::labels::{COMPONENT, NODE, OPERATION};

/// A summary of one pod.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PodSummary {
    pub name: String,
    pub namespace: String,
    /// Never reused, unlike the name.
    pub uid: String,
    /// Its role.
    pub component: String,
    /// Its id in the platform, if it is a worker or a replica.
    pub node: Option<NodeId>,
    /// What it computes, if it is a worker or a replica: `add`.
    pub operation: Option<String>,
    /// Its address in the cluster's network, once it has one.
    pub ip: Option<String>,
    /// The Kubernetes node it is on, once it is scheduled.
    pub host: Option<String>,
    /// It passes its readiness probe.
    pub ready: bool,
    /// It is being deleted, or all of its containers have ended permanently.
    pub gone: bool,
    /// Its container's id at the container runtime, once it was started.
    pub container_id: Option<String>,
    /// Whether its container runs.
    pub running: bool,
    /// How often its container was restarted.
    pub restarts: u32,
    /// How its container last ended: `exit code 137 (Error)`; empty if it never did.
    pub last_termination: String,
    /// The image that its node cannot get, with the kubelet's reason: `tally:dev (ErrImagePull: not found)`.
    pub missing_image: Option<String>,
}

impl PodSummary {
    /// From the API server's object.
    pub fn read(pod: &KubePod) -> Self {
        let meta = &pod.metadata;
        let label = |name| meta.labels.as_ref().and_then(|labels| labels.get(name)).cloned();
        let node_id = meta
            .annotations
            .as_ref()
            .and_then(|annotations| annotations.get(NODE));
        let status = pod.status.as_ref();
        let phase = status.and_then(|status| status.phase.as_deref());
        let container = status.and_then(|status| status.container_statuses.as_ref()?.first());
        let id = container.and_then(|container| container.container_id.as_deref());
        let is_running = |container: &ContainerStatus| {
            container
                .state
                .as_ref()
                .is_some_and(|state| state.running.is_some())
        };
        Self {
            name: meta.name.clone().unwrap_or_default(),
            namespace: meta.namespace.clone().unwrap_or_default(),
            uid: meta.uid.clone().unwrap_or_default(),
            component: label(COMPONENT).unwrap_or_default(),
            node: node_id.and_then(|node_id| node_id.parse().ok()),
            operation: label(OPERATION),
            ip: status.and_then(|status| status.pod_ip.clone()),
            host: pod.spec.as_ref().and_then(|spec| spec.node_name.clone()),
            ready: container.is_some_and(|container| container.ready) && meta.deletion_timestamp.is_none(),
            gone: meta.deletion_timestamp.is_some() || matches!(phase, Some("Succeeded" | "Failed")),
            // Strips the runtime from `containerd://<id>`.
            container_id: id.map(|id| id.rsplit('/').next().unwrap_or(id).to_owned()),
            running: container.is_some_and(is_running),
            restarts: container.map_or(0, |container| container.restart_count as u32),
            last_termination: container.map_or_default(last_termination),
            missing_image: container.and_then(missing_image),
        }
    }
}

fn missing_image(container: &ContainerStatus) -> Option<String> {
    /// The kubelet's codes for a container that waits for this reason.
    const REASONS: [&str; 4] = [
        "ErrImagePull",
        "ImagePullBackOff",
        "ErrImageNeverPull",
        "InvalidImageName",
    ];
    let waiting = container.state.as_ref()?.waiting.as_ref()?;
    let reason = waiting
        .reason
        .as_deref()
        .filter(|reason| REASONS.contains(reason))?;
    let message = waiting.message.as_ref().map(|message| format!(": {message}"));
    Some(format!(
        "{} ({reason}{})",
        container.image,
        message.unwrap_or_default()
    ))
}

fn last_termination(container: &ContainerStatus) -> String {
    let termination =
        |state: &Option<ContainerState>| state.as_ref().and_then(|state| state.terminated.clone());
    let end = termination(&container.state).or_else(|| termination(&container.last_state));
    end.map_or_else(String::new, |end| {
        format!("exit code {} ({})", end.exit_code, end.reason.unwrap_or_default())
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// A container that was killed and restarted shows both: that it runs, and how it ended before.
    #[test]
    fn a_restarted_container_reports_its_last_termination() {
        let pod = json!({
            "metadata": {
                "name": "scheduler-x", "namespace": "tally-system", "uid": "u",
                "labels": { "app.kubernetes.io/component": "scheduler" },
            },
            "spec": { "nodeName": "worker", "containers": [] },
            "status": { "phase": "Running", "containerStatuses": [{
                "name": "tally", "image": "tally:dev", "imageID": "", "ready": true, "restartCount": 1,
                "containerID": "containerd://abc", "state": { "running": {} },
                "lastState": { "terminated": { "exitCode": 137, "reason": "Error" } },
            }] },
        });
        let fact = PodSummary::read(&serde_json::from_value(pod).unwrap());
        assert_eq!(fact.container_id.as_deref(), Some("abc"));
        assert_eq!(
            (fact.running, fact.ready, fact.gone, fact.restarts),
            (true, true, false, 1)
        );
        assert_eq!(fact.last_termination, "exit code 137 (Error)");
        assert_eq!(fact.node, None);
        assert_eq!(fact.component, "scheduler");
    }

    #[test]
    fn a_container_that_ended_again_reports_its_second_termination() {
        let pod = json!({ "status": { "containerStatuses": [{
            "name": "tally", "image": "tally:dev", "imageID": "", "ready": false, "restartCount": 1,
            "state": { "terminated": { "exitCode": 137, "reason": "OOMKilled" } },
            "lastState": { "terminated": { "exitCode": 1, "reason": "Error" } },
        }] } });
        let fact = PodSummary::read(&serde_json::from_value(pod).unwrap());
        assert_eq!(fact.last_termination, "exit code 137 (OOMKilled)");
    }

    #[test]
    fn a_missing_image_is_told_from_a_slow_start() {
        let missing = |reason: &str| {
            let pod = json!({ "status": { "containerStatuses": [{
                "name": "tally", "image": "tally:dev", "imageID": "", "ready": false, "restartCount": 0,
                "state": { "waiting": { "reason": reason, "message": "not found" } },
            }] } });
            PodSummary::read(&serde_json::from_value(pod).unwrap()).missing_image
        };
        assert_eq!(
            missing("ErrImagePull").unwrap(),
            "tally:dev (ErrImagePull: not found)"
        );
        assert_eq!(missing("ContainerCreating"), None);
    }

    /// A pod that was just created is neither running nor gone.
    #[test]
    fn an_empty_pod_is_neither_running_nor_gone() {
        let fact = PodSummary::read(&KubePod::default());
        assert!(!fact.running && !fact.ready && !fact.gone && fact.container_id.is_none());
    }
}
