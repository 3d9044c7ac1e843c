//! The nodes of a cluster, and which of them Tally can reach through Docker.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{Node, Taint};
use kube::Api;
use kube::api::ListParams;
use kube::core::DynamicObject;
use serde_json::Value;
use tally_config::Workload;
use tally_trial::TrialError;

use crate::docker;
use crate::server::Server;

/// How kind marks nodes that are containers of Docker, in their `providerID` (kind, `pkg/cluster/internal/kubeadm/config.go`).
const KIND_PROVIDER_PREFIX: &str = "kind://docker/";
/// Labels of nodes with an API server; the second is that of Kubernetes before 1.24.
const CONTROL_PLANE_LABELS: [&str; 2] = [
    "node-role.kubernetes.io/control-plane",
    "node-role.kubernetes.io/master",
];

/// A node, as its cluster knows it.
#[derive(Clone, Debug, Default)]
struct ClusterNode {
    name: String,
    provider: String,
    /// The content of `/etc/machine-id`.
    id: String,
    addresses: Vec<String>,
    has_api: bool,
    /// Whether pods of the workload may be placed there.
    takes_pods: bool,
}

impl ClusterNode {
    /// Reads it; `pod` is the `spec` of the workload's pods.
    fn read(node: &Node, pod: &Value) -> Self {
        let labels = node.metadata.labels.clone().unwrap_or_default();
        let spec = node.spec.as_ref();
        let taints = spec.and_then(|spec| spec.taints.as_deref()).unwrap_or_default();
        let status = node.status.as_ref();
        let addresses = status.and_then(|status| status.addresses.as_deref());
        Self {
            name: node.metadata.name.clone().unwrap_or_default(),
            provider: spec.and_then(|spec| spec.provider_id.clone()).unwrap_or_default(),
            id: status
                .and_then(|status| status.node_info.as_ref())
                .map(|info| info.machine_id.clone())
                .unwrap_or_default(),
            addresses: addresses
                .unwrap_or_default()
                .iter()
                .map(|one| one.address.clone())
                .collect(),
            has_api: CONTROL_PLANE_LABELS
                .iter()
                .any(|label| labels.contains_key(*label)),
            takes_pods: taints.iter().all(|taint| tolerates(pod, taint)) && is_selected(pod, &labels),
        }
    }
}

/// Whether pods with this `spec` may be scheduled despite a taint (Kubernetes, "Taints and Tolerations").
fn tolerates(pod: &Value, taint: &Taint) -> bool {
    let matches = |toleration: &Value| {
        let text = |key: &str| toleration[key].as_str().unwrap_or_default();
        let is_any = text("operator") == "Exists";
        (text("effect").is_empty() || text("effect") == taint.effect)
            && (text("key") == taint.key || (text("key").is_empty() && is_any))
            && (is_any || text("value") == taint.value.as_deref().unwrap_or_default())
    };
    taint.effect == "PreferNoSchedule" || pod["tolerations"].as_array().into_iter().flatten().any(matches)
}

/// Whether a node with these labels is one that the pods' `nodeSelector` chooses.
fn is_selected(pod: &Value, labels: &BTreeMap<String, String>) -> bool {
    let wanted = pod["nodeSelector"].as_object().into_iter().flatten();
    wanted
        .into_iter()
        .all(|(key, value)| labels.get(key).map(String::as_str) == value.as_str())
}

/// Why a node has to stay; none if it can be spared.
fn reason_to_keep(node: &ClusterNode, all: &[ClusterNode], load_host: &str) -> Option<&'static str> {
    let with_api = all.iter().filter(|one| one.has_api).count();
    // etcd works as long as more than half of its members do.
    if node.has_api && with_api < 3 {
        return Some("the API server needs it");
    }
    let is_entry = node.addresses.iter().any(|address| address == load_host);
    is_entry.then_some("it receives the load")
}

fn require_kind_cluster(all: &[ClusterNode]) -> Result<(), TrialError> {
    match all
        .iter()
        .find(|node| !node.provider.starts_with(KIND_PROVIDER_PREFIX))
    {
        Some(ClusterNode { name, .. }) => Err(TrialError::input(
            format!("`node-kill` needs a kind cluster on Docker, and node `{name}` is not part of one"),
            "use `evict`, which works on every cluster",
        )),
        None => Ok(()),
    }
}

/// The nodes that may be killed, among `all` of the cluster; the load goes to `load_host`.
fn killable_nodes<'a>(
    all: &'a [ClusterNode],
    workload: &Workload,
    load_host: &str,
) -> Result<Vec<&'a ClusterNode>, TrialError> {
    require_kind_cluster(all)?;
    let add_worker_help =
        "add a worker to the cluster: a line `- role: worker` in `nodes` of kind's configuration";
    let eligible: Vec<&ClusterNode> = all.iter().filter(|node| node.takes_pods).collect();
    let (kept, spare): (Vec<&ClusterNode>, Vec<&ClusterNode>) = eligible
        .iter()
        .partition(|node| reason_to_keep(node, all, load_host).is_some());
    let object = &workload.object;
    if spare.is_empty() {
        let why = |node: &&ClusterNode| {
            let why = reason_to_keep(node, all, load_host).unwrap_or_default();
            format!("`{}` must stay, because {why}", node.name)
        };
        let mut why: Vec<String> = kept.iter().map(why).collect();
        if why.is_empty() {
            why.push("no node can schedule its pods".to_owned());
        }
        return Err(TrialError::Input {
            what: format!("`node-kill` cannot kill any node of {object}: {}", why.join("; ")),
            help: add_worker_help.to_owned(),
        });
    }
    let min_ready = workload.min_ready;
    if min_ready > 0
        && let [only] = &eligible[..]
    {
        return Err(TrialError::Input {
            what: format!(
                "all pods of {object} are on the node `{}`, and `min_ready = {min_ready}` must stay when it is killed",
                only.name
            ),
            help: format!("{add_worker_help}; or write `min_ready = 0` in [safety], and every pod is lost"),
        });
    }
    Ok(spare)
}

/// The names of the nodes that `node-kill` may kill. `pod` is the `spec` of the pods, and the load goes to `load_host`.
///
/// # Errors
/// If there is none, with the remedy.
pub(crate) fn find(
    server: &Server,
    workload: &Workload,
    pod: &Value,
    load_host: &str,
) -> Result<Vec<String>, TrialError> {
    let all = list(server, pod)?;
    let spare = killable_nodes(&all, workload, load_host)?.into_iter();
    spare
        .map(|node| must_be_local(node).map(|()| node.name.clone()))
        .collect()
}

/// Whether this is a kind cluster on this host. False if the user may not list nodes.
pub(crate) fn are_in_local_docker(server: &Server) -> bool {
    list(server, &Value::Null).is_ok_and(|all| {
        require_kind_cluster(&all).is_ok() && all.iter().all(|node| must_be_local(node).is_ok())
    })
}

/// The names of the nodes on which pods of the workload `object` can be scheduled, going by taints and `nodeSelector`.
pub(crate) fn eligible(server: &Server, object: &DynamicObject) -> Result<Vec<String>, TrialError> {
    let nodes = list(server, &object.data["spec"]["template"]["spec"])?.into_iter();
    Ok(nodes
        .filter(|node| node.takes_pods)
        .map(|node| node.name)
        .collect())
}

fn list(server: &Server, pod: &Value) -> Result<Vec<ClusterNode>, TrialError> {
    let api: Api<Node> = Api::all(server.client.clone());
    let listed = server.call("list nodes", api.list(&ListParams::default()));
    let listed = listed.map_err(|error| TrialError::Setup(error.to_string()))?;
    Ok(listed
        .items
        .iter()
        .map(|node| ClusterNode::read(node, pod))
        .collect())
}

/// Fails unless the node is a Docker container on this host. It compares machine ids, because kind clusters on two
/// hosts can have the same names.
fn must_be_local(node: &ClusterNode) -> Result<(), TrialError> {
    let why = match docker::machine_id(&node.name) {
        Ok(id) if id == node.id => return Ok(()),
        Ok(_) => "the container of that name belongs to another cluster".to_owned(),
        Err(why) => why,
    };
    Err(TrialError::input(
        format!("`node-kill` cannot reach the node `{}`: {why}", node.name),
        "run Tally where kind runs, as a user with access to Docker: `docker ps` lists the nodes",
    ))
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use tally_config::WorkloadName;

    use super::*;

    /// A node that kind made: its taint is that of a control plane in a cluster with workers.
    fn kind_node(name: &str, provider: &str) -> Value {
        let is_control = name.contains("control");
        let taint = json!([{ "key": CONTROL_PLANE_LABELS[0], "effect": "NoSchedule" }]);
        json!({
            "metadata": { "name": name, "labels": if is_control { json!({ CONTROL_PLANE_LABELS[0]: "" }) } else { json!({ "disk": name }) } },
            "spec": { "providerID": format!("{provider}{name}"), "taints": if is_control { taint } else { json!([]) } },
            "status": { "addresses": [{ "type": "InternalIP", "address": format!("ip-of-{name}") }] },
        })
    }

    /// The nodes that may be killed, separated by spaces, or what is wrong and the remedy.
    fn judge(names: &[&str], pod: &Value, least: u32) -> Result<String, String> {
        let read = |name: &&str| {
            let node = kind_node(name, "kind://docker/shop/");
            ClusterNode::read(&serde_json::from_value(node).unwrap(), pod)
        };
        let all: Vec<ClusterNode> = names.iter().map(read).collect();
        describe(&all, least)
    }

    fn describe(all: &[ClusterNode], least: u32) -> Result<String, String> {
        let workload = Workload {
            min_ready: least,
            ..Workload::new(WorkloadName::parse("shop/deployment/a").unwrap())
        };
        match killable_nodes(all, &workload, "ip-of-control") {
            Ok(spare) => Ok(spare
                .iter()
                .map(|one| one.name.as_str())
                .collect::<Vec<_>>()
                .join(" ")),
            Err(TrialError::Input { what, help }) => Err(format!("{what}: {help}")),
            Err(other) => panic!("{other}"),
        }
    }

    /// A node can go if the API server, the load and `min_ready` pods can do without it.
    #[test]
    fn a_node_is_killed_only_if_the_cluster_can_spare_it() {
        let (any, everywhere) = (json!({}), json!({ "tolerations": [{ "operator": "Exists" }] }));
        let two = ["control", "worker"];
        assert_eq!(
            judge(&["control", "one", "two"], &any, 1),
            Ok("one two".to_owned())
        );
        assert_eq!(judge(&two, &any, 0), Ok("worker".to_owned()));
        assert_eq!(judge(&two, &everywhere, 1), Ok("worker".to_owned()));
        // One of three etcd members may be lost, but not the node through which the load enters.
        let three = ["control", "control2", "control3"];
        assert_eq!(judge(&three, &everywhere, 1), Ok("control2 control3".to_owned()));
        let fast = json!({ "nodeSelector": { "disk": "two" } });
        for (names, pod, why) in [
            (&two[..], &any, "`min_ready = 1`"),
            (&["control", "one", "two"], &fast, "on the node `two`"),
            (
                &["control"],
                &everywhere,
                "`control` must stay, because the API server",
            ),
            (&three[..2], &everywhere, "`control2` must stay"),
            (&["control"], &any, "no node can schedule"),
        ] {
            let text = judge(names, pod, 1).unwrap_err();
            assert!(
                text.contains(why) && text.contains("- role: worker"),
                "{why}: {text}"
            );
        }
    }

    /// Nodes that are not Docker containers are refused by name, with what works there.
    #[test]
    fn a_node_that_is_not_of_kind_is_refused() {
        for provider in ["aws:///eu-central-1a/", "kind://podman/shop/", ""] {
            let node = kind_node("one", provider);
            let one = ClusterNode::read(&serde_json::from_value(node).unwrap(), &Value::Null);
            let text = describe(&[one], 0).unwrap_err();
            assert!(text.contains("`one`") && text.contains("`evict`"), "{text}");
        }
    }

    /// A toleration matches by key, value and effect; an omitted field matches anything.
    #[test]
    fn taints_keep_pods_away() {
        let taint = Taint {
            key: "gpu".into(),
            value: Some("yes".into()),
            effect: "NoSchedule".into(),
            ..Taint::default()
        };
        for (toleration, is_tolerated) in [
            (json!({ "operator": "Exists" }), true),
            (json!({ "key": "gpu", "operator": "Exists" }), true),
            (json!({ "key": "gpu", "value": "yes" }), true),
            (json!({ "key": "gpu", "value": "no" }), false),
            (
                json!({ "key": "gpu", "value": "yes", "effect": "NoExecute" }),
                false,
            ),
            (json!({ "key": "disk", "operator": "Exists" }), false),
        ] {
            let pod = json!({ "tolerations": [toleration] });
            assert_eq!(tolerates(&pod, &taint), is_tolerated, "{pod}");
        }
        assert!(!tolerates(&json!({}), &taint));
    }
}
