//! Builds the Kubernetes pods of members from a template, and converts Kubernetes pods to the simpler `Pod` of the
//! cluster port, the `Cluster` trait.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{Container, EnvVar, Pod as KubePod, TopologySpreadConstraint};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, OwnerReference};
use tally_model::{NodeId, Pod, PodPhase, PodSpec, SetId};

use crate::labels::{
    COMPONENT, INCARNATION, NODE, OPERATION, PART_OF, PLATFORM, SET, SPARE, STARTED_AS_SPARE,
};

/// The least time between the kubelet's probes of a replica, in seconds: Kubernetes' default. No Service selects replicas, and the
/// control plane probes them itself.
const REPLICA_PROBE_PERIOD: i32 = 10;

/// Why a pod template cannot be used.
#[derive(Debug, thiserror::Error)]
#[error("invalid pod template: {0}; see deploy/base/workers/pod.json")]
pub struct TemplateError(String);

/// The pod template of workers and replicas: one container, everything but name, labels, arguments and node
/// id.
#[derive(Clone, Debug)]
pub struct Template(KubePod);

impl Template {
    /// From the JSON of a pod; `image` replaces the container's.
    ///
    /// # Errors
    /// If it is not a pod with exactly one container.
    pub fn parse(json: &str, image: Option<&str>) -> Result<Self, TemplateError> {
        let mut pod: KubePod =
            serde_json::from_str(json).map_err(|error| TemplateError(error.to_string()))?;
        let containers = pod.spec.iter_mut().flat_map(|spec| &mut spec.containers);
        let mut containers: Vec<_> = containers.collect();
        let [container] = containers.as_mut_slice() else {
            return Err(TemplateError(format!(
                "it has {} containers, not one",
                containers.len()
            )));
        };
        if let Some(image) = image {
            container.image = Some(image.to_owned());
        }
        Ok(Self(pod))
    }

    /// Raises the CPU request to `millis`, if the template has a lower one in millicores.
    #[must_use]
    pub fn with_min_cpu(mut self, millis: u32) -> Self {
        let containers = self.0.spec.iter_mut().flat_map(|spec| &mut spec.containers);
        for request in
            containers.filter_map(|container| container.resources.as_mut()?.requests.as_mut()?.get_mut("cpu"))
        {
            let template_millis = request
                .0
                .strip_suffix('m')
                .and_then(|digits| digits.parse::<u32>().ok());
            if template_millis.is_some_and(|template_millis| template_millis < millis) {
                *request = Quantity(format!("{millis}m"));
            }
        }
        self
    }

    /// The unfilled template.
    pub(crate) const fn pod(&self) -> &KubePod {
        &self.0
    }

    /// Builds a warm spare, which can become a worker or a replica. A pod's limits are fixed when it starts, so it must be known
    /// whether it may have to run functions.
    pub(crate) fn spare_pod(&self, runs_functions: bool, owner: Option<OwnerReference>) -> KubePod {
        let mut pod = self.0.clone();
        // The API server appends a random suffix.
        pod.metadata.name = None;
        pod.metadata.generate_name = Some(format!("{SPARE}-"));
        pod.metadata.owner_references = owner.map(|owner| vec![owner]);
        let labels = [
            (PART_OF, PLATFORM),
            (COMPONENT, SPARE),
            (STARTED_AS_SPARE, "true"),
        ];
        pod.metadata
            .labels
            .get_or_insert_default()
            .extend(labels.map(|(key, value)| (key.to_owned(), value.to_owned())));
        for container in pod.spec.iter_mut().flat_map(|spec| &mut spec.containers) {
            container.args = Some(vec!["serve".to_owned(), "worker".to_owned()]);
            container
                .env
                .get_or_insert_default()
                .push(variable("TALLY_SPARE", "true".to_owned()));
            if runs_functions {
                allow_functions(container);
            }
        }
        pod
    }

    pub(crate) fn member_pod(&self, spec: &PodSpec, owner: Option<OwnerReference>) -> KubePod {
        let mut pod = self.0.clone();
        let component = component(spec.node);
        pod.metadata.name = Some(spec.name());
        pod.metadata.owner_references = owner.map(|owner| vec![owner]);
        let labels = pod.metadata.labels.get_or_insert_default();
        labels.extend(labels_of(spec));
        let annotations = pod.metadata.annotations.get_or_insert_default();
        annotations.insert(NODE.to_owned(), spec.node.to_string());
        // Constraints in the template take precedence.
        if let Some(kube_spec) = &mut pod.spec
            && let Some(set) = spec.node.set()
        {
            kube_spec
                .topology_spread_constraints
                .get_or_insert_with(|| vec![spread_over_nodes(set)]);
        }
        for container in pod.spec.iter_mut().flat_map(|spec| &mut spec.containers) {
            container.args = Some(vec!["serve".to_owned(), component.to_owned()]);
            let env = container.env.get_or_insert_default();
            env.push(variable("TALLY_NODE", spec.node.to_string()));
            env.push(variable("TALLY_INCARNATION", spec.incarnation.to_string()));
            if spec.node.runs_functions() {
                allow_functions(container);
            }
            if matches!(spec.node, NodeId::Replica(..)) {
                for probe in container
                    .readiness_probe
                    .iter_mut()
                    .chain(&mut container.liveness_probe)
                {
                    probe.period_seconds = probe.period_seconds.max(Some(REPLICA_PROBE_PERIOD));
                }
            }
        }
        pod
    }
}

/// Keeps the members of a set on different nodes, as far as there are nodes with room.
fn spread_over_nodes(set: SetId) -> TopologySpreadConstraint {
    TopologySpreadConstraint {
        max_skew: 1,
        topology_key: "kubernetes.io/hostname".to_owned(),
        when_unsatisfiable: "ScheduleAnyway".to_owned(),
        label_selector: Some(LabelSelector {
            match_labels: Some(BTreeMap::from([(SET.to_owned(), set.to_string())])),
            match_expressions: None,
        }),
        ..TopologySpreadConstraint::default()
    }
}

/// The memory limit of a member that runs functions: room for its running functions and its cache of modules.
const FUNCTIONS_MEMORY: &str = "1Gi";

fn allow_functions(container: &mut Container) {
    let resources = container.resources.get_or_insert_default();
    let limits = resources.limits.get_or_insert_default();
    limits.insert("memory".to_owned(), Quantity(FUNCTIONS_MEMORY.to_owned()));
}

pub(crate) fn has_memory_for(spare: &KubePod, node: NodeId) -> bool {
    let mut containers = spare.spec.iter().flat_map(|spec| &spec.containers);
    let limit = containers.find_map(|container| container.resources.as_ref()?.limits.as_ref()?.get("memory"));
    !node.runs_functions() || limit.is_some_and(|limit| limit.0 == FUNCTIONS_MEMORY)
}

fn variable(name: &str, value: String) -> EnvVar {
    EnvVar {
        name: name.to_owned(),
        value: Some(value),
        value_from: None,
    }
}

const fn component(node: NodeId) -> &'static str {
    match node {
        NodeId::Worker(_) => "worker",
        NodeId::Replica(..) => "replica",
        NodeId::Control => "control",
    }
}

pub(crate) fn labels_of(spec: &PodSpec) -> BTreeMap<String, String> {
    let mut labels = BTreeMap::from([
        (PART_OF.to_owned(), PLATFORM.to_owned()),
        (COMPONENT.to_owned(), component(spec.node).to_owned()),
        (INCARNATION.to_owned(), spec.incarnation.to_string()),
    ]);
    if let Some(set) = spec.node.set() {
        labels.insert(SET.to_owned(), set.to_string());
        labels.insert(OPERATION.to_owned(), set.layer.to_string());
    }
    labels
}

/// Converts a pod to the port's type; `None` if it is not a member of the platform.
///
/// A terminating pod counts as gone: it accepts no new work and can be replaced.
pub fn read_pod(pod: &KubePod, port: u16) -> Option<Pod> {
    let node = pod.metadata.annotations.as_ref()?.get(NODE)?.parse().ok()?;
    let incarnation = pod.metadata.labels.as_ref()?.get(INCARNATION)?.parse().ok()?;
    let status = pod.status.as_ref();
    let phase = match status.and_then(|status| status.phase.as_deref()) {
        _ if pod.metadata.deletion_timestamp.is_some() => PodPhase::Gone,
        Some("Running") => PodPhase::Running,
        Some("Succeeded" | "Failed") => PodPhase::Gone,
        _ => PodPhase::Starting,
    };
    let address = match status.and_then(|status| status.pod_ip.as_ref()) {
        Some(ip) if phase == PodPhase::Running => Some(with_port(ip, port)),
        _ => None,
    };
    // A pod cannot be renamed, so the member name of a former spare is derived from its node id and incarnation.
    let name = if pod.metadata.labels.as_ref()?.contains_key(STARTED_AS_SPARE) {
        PodSpec {
            node,
            incarnation,
            config: String::new(),
        }
        .name()
    } else {
        pod.metadata.name.clone()?
    };
    Some(Pod {
        name,
        node,
        incarnation,
        phase,
        address,
        process: None,
    })
}

/// Joins host and port; an IPv6 address needs brackets.
pub fn with_port(ip: &str, port: u16) -> String {
    if ip.contains(':') {
        format!("[{ip}]:{port}")
    } else {
        format!("{ip}:{port}")
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use tally_model::Layer;

    use super::*;

    fn template() -> String {
        json!({
            "apiVersion": "v1", "kind": "Pod",
            "metadata": { "labels": { "team": "ours" } },
            "spec": {
                "automountServiceAccountToken": false,
                "containers": [{ "name": "tally", "image": "tally:dev", "env": [{ "name": "A", "value": "1" }] }],
            },
        })
        .to_string()
    }

    fn spec(node: NodeId) -> PodSpec {
        PodSpec {
            node,
            incarnation: 2,
            config: String::new(),
        }
    }

    const SET_ID: SetId = SetId {
        layer: Layer::Add,
        number: 3,
    };

    /// The template's fields are kept; node id, labels, arguments and owner are filled in.
    #[test]
    fn a_pod_is_the_template_with_its_identity() {
        let owner = OwnerReference {
            name: "tally-config".into(),
            uid: "1".into(),
            ..OwnerReference::default()
        };
        let template = Template::parse(&template(), Some("tally:other")).unwrap();
        let pod = template.member_pod(&spec(NodeId::Replica(SET_ID, 1)), Some(owner));
        let pod = serde_json::to_value(pod).unwrap();
        assert_eq!(pod["metadata"]["name"], "add-3-replica-1-2");
        assert_eq!(pod["metadata"]["ownerReferences"][0]["name"], "tally-config");
        assert_eq!(
            pod["metadata"]["labels"],
            json!({
                "team": "ours", "app.kubernetes.io/part-of": "tally", "app.kubernetes.io/component": "replica",
                "tally.dev/set": "add-3", "tally.dev/operation": "add", "tally.dev/incarnation": "2",
            })
        );
        assert_eq!(
            pod["metadata"]["annotations"]["tally.dev/node"],
            "add-3/replica-1"
        );
        assert_eq!(pod["spec"]["automountServiceAccountToken"], false);
        let container = &pod["spec"]["containers"][0];
        assert_eq!(container["image"], "tally:other");
        assert_eq!(container["args"], json!(["serve", "replica"]));
        assert_eq!(
            container["env"],
            json!([
                { "name": "A", "value": "1" }, { "name": "TALLY_NODE", "value": "add-3/replica-1" },
                { "name": "TALLY_INCARNATION", "value": "2" },
            ])
        );
    }

    #[test]
    fn the_kubelet_probes_replicas_less_often_than_workers() {
        let container = json!({ "name": "a", "readinessProbe": { "periodSeconds": 1 } });
        let template = Template::parse(
            &json!({ "spec": { "containers": [container] } }).to_string(),
            None,
        )
        .unwrap();
        for (node, period) in [(NodeId::Worker(SET_ID), 1), (NodeId::Replica(SET_ID, 0), 10)] {
            let pod = serde_json::to_value(template.member_pod(&spec(node), None)).unwrap();
            assert_eq!(
                pod["spec"]["containers"][0]["readinessProbe"]["periodSeconds"],
                period
            );
        }
    }

    #[test]
    fn the_members_of_a_set_prefer_different_nodes() {
        let template = Template::parse(&template(), None).unwrap();
        let pod = serde_json::to_value(template.member_pod(&spec(NodeId::Replica(SET_ID, 0)), None)).unwrap();
        let expected = json!([{
            "maxSkew": 1,
            "topologyKey": "kubernetes.io/hostname",
            "whenUnsatisfiable": "ScheduleAnyway",
            "labelSelector": { "matchLabels": { SET: pod["metadata"]["labels"][SET] } },
        }]);
        assert_eq!(pod["spec"]["topologySpreadConstraints"], expected);
    }

    #[test]
    fn a_cpu_request_is_raised_and_never_lowered() {
        for (requested, expected) in [("10m", "25m"), ("100m", "100m"), ("1", "1")] {
            let container = json!({ "name": "a", "resources": { "requests": { "cpu": requested } } });
            let template = Template::parse(
                &json!({ "spec": { "containers": [container] } }).to_string(),
                None,
            )
            .unwrap();
            let pod = serde_json::to_value(template.with_min_cpu(25).pod()).unwrap();
            assert_eq!(
                pod["spec"]["containers"][0]["resources"]["requests"]["cpu"],
                expected
            );
        }
    }

    #[test]
    fn a_spare_is_a_member_once_it_has_the_labels_of_one() {
        let mut pod = Template::parse(&template(), None).unwrap().spare_pod(false, None);
        pod.metadata.name = Some("spare-x".into());
        assert_eq!(read_pod(&pod, 7000), None);
        let spec = spec(NodeId::Worker(SET_ID));
        pod.metadata.labels.as_mut().unwrap().extend(labels_of(&spec));
        pod.metadata.annotations = Some([(NODE.to_owned(), spec.node.to_string())].into());
        assert_eq!(read_pod(&pod, 7000).unwrap().name, "add-3-worker-2");
    }

    #[test]
    fn only_a_spare_with_the_memory_for_functions_replaces_a_member_that_runs_them() {
        let template = Template::parse(&template(), None).unwrap();
        let fits = |runs_functions| {
            let spare = template.spare_pod(runs_functions, None);
            ["add-1/worker", "shared-1/replica-2", "call-1/worker"]
                .map(|node| has_memory_for(&spare, node.parse().unwrap()))
        };
        assert_eq!(fits(false), [true, false, false]);
        assert_eq!(fits(true), [true; 3]);
    }

    /// A template that is no pod, or has none or two containers, is refused with the reason.
    #[test]
    fn an_invalid_template_is_rejected() {
        let none = json!({ "spec": { "containers": [] } }).to_string();
        let two = json!({ "spec": { "containers": [{ "name": "a" }, { "name": "b" }] } }).to_string();
        for (text, part) in [("{", "EOF"), (&*none, "0 containers"), (&*two, "2 containers")] {
            let refused = Template::parse(text, None).unwrap_err().to_string();
            assert!(refused.contains(part), "{refused}");
        }
    }

    /// Every phase of Kubernetes maps to one of the port's three, and only a running pod has an address.
    #[test]
    fn kubernetes_phases_map_to_port_phases() {
        let node = NodeId::Worker(SET_ID);
        let filled = Template::parse(&template(), None)
            .unwrap()
            .member_pod(&spec(node), None);
        let read = |phase: Option<&str>, deleted: bool| {
            let mut pod = serde_json::to_value(&filled).unwrap();
            pod["status"] = json!({ "phase": phase, "podIP": "10.0.0.9" });
            if deleted {
                pod["metadata"]["deletionTimestamp"] = json!("2026-01-01T00:00:00Z");
            }
            read_pod(&serde_json::from_value(pod).unwrap(), 7000).unwrap()
        };
        let cases = [
            (None, false, PodPhase::Starting),
            (Some("Pending"), false, PodPhase::Starting),
            (Some("Unknown"), false, PodPhase::Starting),
            (Some("Running"), false, PodPhase::Running),
            (Some("Running"), true, PodPhase::Gone),
            (Some("Succeeded"), false, PodPhase::Gone),
            (Some("Failed"), false, PodPhase::Gone),
        ];
        for (phase, deleted, expected) in cases {
            let pod = read(phase, deleted);
            assert_eq!(pod.phase, expected, "{phase:?} {deleted}");
            let address = (expected == PodPhase::Running).then(|| "10.0.0.9:7000".to_owned());
            assert_eq!(pod.address, address);
            assert_eq!((pod.node, pod.incarnation), (node, 2));
        }
        assert_eq!(read_pod(&KubePod::default(), 7000), None);
        assert_eq!(with_port("fd00::9", 7000), "[fd00::9]:7000");
    }
}
