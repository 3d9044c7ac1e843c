//! Converts between the platform's `Service` type and Kubernetes Services.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{Pod, Service as KubeService, ServicePort, ServiceSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use tally_model::{Layer, Service};

use crate::PodSummary;
use crate::labels::{COMPONENT, OPERATION, PART_OF, PLATFORM};
use crate::pod::with_port;

/// The component label of services of ours.
pub(crate) const LOAD_BALANCER: &str = "load-balancer";

/// The Kubernetes service over all workers of the operation.
pub(crate) fn to_kube(service: &Service, port: u16, owner: Option<OwnerReference>) -> KubeService {
    let labels_for = |component: &str| {
        BTreeMap::from([
            (PART_OF.to_owned(), PLATFORM.to_owned()),
            (COMPONENT.to_owned(), component.to_owned()),
            (OPERATION.to_owned(), service.operation.to_string()),
        ])
    };
    KubeService {
        metadata: ObjectMeta {
            name: Some(service.name.clone()),
            labels: Some(labels_for(LOAD_BALANCER)),
            owner_references: owner.map(|owner| vec![owner]),
            ..ObjectMeta::default()
        },
        spec: Some(ServiceSpec {
            selector: Some(labels_for("worker")),
            ports: Some(vec![ServicePort {
                name: Some("grpc".to_owned()),
                port: i32::from(port),
                target_port: Some(IntOrString::Int(i32::from(port))),
                ..ServicePort::default()
            }]),
            ..ServiceSpec::default()
        }),
        status: None,
    }
}

/// A service of ours, without endpoints; none if it is another owner's.
pub(crate) fn from_kube(service: &KubeService) -> Option<Service> {
    let operation = service.metadata.labels.as_ref()?.get(OPERATION)?;
    Some(Service {
        name: service.metadata.name.clone()?,
        operation: Layer::from_name(operation)?,
        endpoints: Vec::new(),
    })
}

/// The label selector of the pods behind an operation's service.
pub(crate) fn worker_selector(operation: Layer) -> String {
    format!("{PART_OF}={PLATFORM},{COMPONENT}=worker,{OPERATION}={operation}")
}

/// Host and port of every pod that takes requests.
pub(crate) fn ready_addresses(pods: &[Pod], port: u16) -> Vec<String> {
    let ready = pods
        .iter()
        .map(PodSummary::read)
        .filter(|pod| pod.ready && !pod.gone);
    ready.filter_map(|pod| Some(with_port(&pod.ip?, port))).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// A service comes back as what was asked for, and selects the workers of its operation only.
    #[test]
    fn a_service_round_trips_and_selects_workers() {
        let service = Service {
            name: "mul".into(),
            operation: Layer::Mul,
            endpoints: Vec::new(),
        };
        let kube = to_kube(&service, 7000, None);
        assert_eq!(from_kube(&kube), Some(service));
        let value = serde_json::to_value(&kube).unwrap();
        assert_eq!(value["spec"]["selector"]["tally.dev/operation"], "mul");
        assert_eq!(value["spec"]["selector"]["app.kubernetes.io/component"], "worker");
        assert_eq!(from_kube(&KubeService::default()), None);
    }

    /// Pods that are not ready, have no address or are terminating are left out.
    #[test]
    fn only_ready_pods_are_endpoints() {
        let pod = |ip: Option<&str>, ready: bool, terminating: bool| {
            let status =
                json!({ "name": "tally", "image": "", "imageID": "", "ready": ready, "restartCount": 0 });
            let deleted = terminating.then_some("2026-01-01T00:00:00Z");
            let pod = json!({
                "metadata": { "deletionTimestamp": deleted },
                "status": { "phase": "Running", "podIP": ip, "containerStatuses": [status] },
            });
            serde_json::from_value::<Pod>(pod).unwrap()
        };
        let pods = [
            pod(Some("10.0.0.1"), true, false),
            pod(Some("fd00::2"), true, false),
            pod(Some("10.0.0.3"), false, false),
            pod(Some("10.0.0.4"), true, true),
            pod(None, true, false),
        ];
        assert_eq!(ready_addresses(&pods, 7000), ["10.0.0.1:7000", "[fd00::2]:7000"]);
    }
}
