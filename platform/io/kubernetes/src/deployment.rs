//! The Deployments of workers: their sizes, and copies for further layers.

use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use tally_model::Layer;

use crate::labels::OPERATION;

/// A summary of one Deployment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DeploymentSummary {
    pub name: String,
    /// What its pods compute: `add`.
    pub operation: Option<String>,
    /// Desired pods (`spec.replicas`; 1 if unset).
    pub desired: u32,
    /// Existing pods (`status.replicas`), as the scale subresource reports them to an autoscaler.
    pub current: u32,
    /// Pods that are ready.
    pub ready: u32,
}

impl DeploymentSummary {
    pub(crate) fn read(deployment: &Deployment) -> Self {
        let labels = deployment.metadata.labels.as_ref();
        let status = deployment.status.as_ref();
        let count = |number: Option<i32>| number.unwrap_or(0).max(0) as u32;
        Self {
            name: deployment.metadata.name.clone().unwrap_or_default(),
            operation: labels.and_then(|labels| labels.get(OPERATION)).cloned(),
            desired: count(deployment.spec.as_ref().map(|spec| spec.replicas.unwrap_or(1))),
            current: count(status.and_then(|status| status.replicas)),
            ready: count(status.and_then(|status| status.ready_replicas)),
        }
    }
}

/// The environment variable from which the worker of a Deployment learns its layer.
const LAYER_VARIABLE: &str = "TALLY_OPERATION";

/// A Deployment that runs the workers of another one in a different layer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeploymentCopy {
    /// The name of the Deployment that is copied.
    pub original: String,
    /// Its own name.
    pub name: String,
    /// The layer of its workers.
    pub layer: Layer,
    /// The number of workers.
    pub pods: u32,
    /// Their CPU request in millicores; none for that of the original.
    pub cpu_millis: Option<u32>,
}

impl DeploymentCopy {
    /// The object to apply, without what the server added to the original's metadata and status.
    pub(crate) fn build_from(&self, original: Deployment) -> Deployment {
        let mut labels = original.metadata.labels;
        let mut spec = original.spec.unwrap_or_default();
        let pod_labels = &mut spec.template.metadata.get_or_insert_default().labels;
        for labels in [&mut labels, &mut spec.selector.match_labels, pod_labels] {
            labels
                .get_or_insert_default()
                .insert(OPERATION.to_owned(), self.layer.to_string());
        }

        spec.replicas = Some(self.pods as i32);
        for container in spec.template.spec.iter_mut().flat_map(|pod| &mut pod.containers) {
            for variable in container.env.iter_mut().flatten() {
                if variable.name == LAYER_VARIABLE {
                    variable.value = Some(self.layer.to_string());
                }
            }
            if let Some(millis) = self.cpu_millis {
                let requests = container
                    .resources
                    .get_or_insert_default()
                    .requests
                    .get_or_insert_default();
                requests.insert("cpu".to_owned(), Quantity(format!("{millis}m")));
            }
        }

        Deployment {
            metadata: ObjectMeta {
                name: Some(self.name.clone()),
                labels,
                ..ObjectMeta::default()
            },
            spec: Some(spec),
            status: None,
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_copy_differs_only_in_name_layer_size_and_request() {
        let deployment = |layer: &str, pods: u32, cpu: &str| {
            let labels = json!({ "app.kubernetes.io/component": "worker", "tally.dev/operation": layer });
            let container = json!({
                "name": "tally",
                "env": [{ "name": "TALLY_OPERATION", "value": layer }, { "name": "TALLY_GRPC", "value": "0.0.0.0:7000" }],
                "resources": { "requests": { "cpu": cpu, "memory": "16Mi" }, "limits": { "memory": "512Mi" } },
            });
            json!({
                "apiVersion": "apps/v1",
                "kind": "Deployment",
                "metadata": { "name": format!("worker-{layer}"), "labels": labels },
                "spec": {
                    "replicas": pods,
                    "selector": { "matchLabels": labels },
                    "template": { "metadata": { "labels": labels }, "spec": { "containers": [container] } },
                },
            })
        };
        let mut original = deployment("call", 0, "10m");
        original["metadata"]["resourceVersion"] = "7".into();
        original["status"] = json!({ "observedGeneration": 1 });

        let copy = DeploymentCopy {
            original: "worker-call".into(),
            name: "worker-fn3".into(),
            layer: Layer::Function(3),
            pods: 2,
            cpu_millis: Some(100),
        };
        let copied = copy.build_from(serde_json::from_value(original).unwrap());
        assert_eq!(
            serde_json::to_value(copied).unwrap(),
            deployment("fn3", 2, "100m")
        );
    }

    /// The number of existing pods lags behind the requested one, and a new object has neither a status nor pods.
    #[test]
    fn current_replicas_lag_behind_desired_replicas() {
        let read = |value| DeploymentSummary::read(&serde_json::from_value(value).unwrap());
        let template = json!({ "metadata": {}, "spec": { "containers": [] } });
        let grown = read(json!({
            "metadata": { "name": "worker-mul", "labels": { "tally.dev/operation": "mul" } },
            "spec": { "replicas": 3, "selector": {}, "template": template },
            "status": { "replicas": 2, "readyReplicas": 1 },
        }));
        assert_eq!((grown.desired, grown.current, grown.ready), (3, 2, 1));
        assert_eq!(grown.operation.as_deref(), Some("mul"));
        let fresh =
            read(json!({ "metadata": { "name": "x" }, "spec": { "selector": {}, "template": template } }));
        assert_eq!((fresh.desired, fresh.current, fresh.ready), (1, 0, 0));
    }
}
