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
    machine_id: String,
    addresses: Vec<String>,
    runs_api_server: bool,
    /// Whether pods of the workload may be placed there.
    takes_pods: bool,
}

impl ClusterNode {
    /// Summarises a node; `pod_spec` is the `spec` of the workload's pods.
    fn read(node: &Node, pod_spec: &Value) -> Self {
        let labels = node.metadata.labels.clone().unwrap_or_default();
        let spec = node.spec.as_ref();
        let taints = spec.and_then(|spec| spec.taints.as_deref()).unwrap_or_default();
        let status = node.status.as_ref();
        let addresses = status.and_then(|status| status.addresses.as_deref());
        Self {
            name: node.metadata.name.clone().unwrap_or_default(),
            provider: spec.and_then(|spec| spec.provider_id.clone()).unwrap_or_default(),
            machine_id: status
                .and_then(|status| status.node_info.as_ref())
                .map_or_default(|info| info.machine_id.clone()),
            addresses: addresses
                .unwrap_or_default()
                .iter()
                .map(|one| one.address.clone())
                .collect(),
            runs_api_server: CONTROL_PLANE_LABELS
                .iter()
                .any(|label| labels.contains_key(*label)),
            takes_pods: taints.iter().all(|taint| tolerates(pod_spec, taint))
                && is_selected(pod_spec, &labels),
        }
    }
}

/// Whether pods with this `spec` may be scheduled despite a taint (Kubernetes, "Taints and Tolerations").
fn tolerates(pod_spec: &Value, taint: &Taint) -> bool {
    let matches = |toleration: &Value| {
        let text = |key: &str| toleration[key].as_str().unwrap_or_default();
        let accepts_any_value = text("operator") == "Exists";
        let effect_matches = text("effect").is_empty() || text("effect") == taint.effect;
        let key_matches = text("key") == taint.key || (text("key").is_empty() && accepts_any_value);
        let value_matches = accepts_any_value || text("value") == taint.value.as_deref().unwrap_or_default();
        effect_matches && key_matches && value_matches
    };
    taint.effect == "PreferNoSchedule"
        || pod_spec["tolerations"]
            .as_array()
            .into_iter()
            .flatten()
            .any(matches)
}

/// Whether a node with these labels is one that the pods' `nodeSelector` chooses.
fn is_selected(pod_spec: &Value, labels: &BTreeMap<String, String>) -> bool {
    let wanted = pod_spec["nodeSelector"].as_object().into_iter().flatten();
    wanted
        .into_iter()
        .all(|(key, value)| labels.get(key).map(String::as_str) == value.as_str())
}

/// Why a node has to stay; none if it can be spared.
fn reason_to_keep(node: &ClusterNode, all: &[ClusterNode], load_host: &str) -> Option<&'static str> {
    let api_server_count = all.iter().filter(|one| one.runs_api_server).count();
    // etcd works as long as more than half of its members do, so it takes three to survive the loss of one.
    if node.runs_api_server && api_server_count < 3 {
        return Some("the API server needs it");
    }
    let receives_load = node.addresses.iter().any(|address| address == load_host);
    receives_load.then_some("it receives the load")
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
    let (kept, killable): (Vec<&ClusterNode>, Vec<&ClusterNode>) = eligible
        .iter()
        .partition(|node| reason_to_keep(node, all, load_host).is_some());
    let object = &workload.object;
    if killable.is_empty() {
        let explain = |node: &&ClusterNode| {
            let why = reason_to_keep(node, all, load_host).unwrap_or_default();
            format!("`{}` must stay, because {why}", node.name)
        };
        let mut reasons: Vec<String> = kept.iter().map(explain).collect();
        if reasons.is_empty() {
            reasons.push("no node can schedule its pods".to_owned());
        }
        return Err(TrialError::Input {
            what: format!(
                "`node-kill` cannot kill any node of {object}: {}",
                reasons.join("; ")
            ),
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
    Ok(killable)
}

/// The names of the nodes that `node-kill` may kill. `pod_spec` is the `spec` of the pods, and the load goes to `load_host`.
///
/// # Errors
/// If there is none, with the remedy.
pub(crate) fn find(
    server: &Server,
    workload: &Workload,
    pod_spec: &Value,
    load_host: &str,
) -> Result<Vec<String>, TrialError> {
    let all = list(server, pod_spec)?;
    let killable = killable_nodes(&all, workload, load_host)?.into_iter();
    killable
        .map(|node| require_local(node).map(|()| node.name.clone()))
        .collect()
}

/// Whether this is a kind cluster on this host. False if the user may not list nodes.
pub(crate) fn are_in_local_docker(server: &Server) -> bool {
    list(server, &Value::Null).is_ok_and(|all| {
        require_kind_cluster(&all).is_ok() && all.iter().all(|node| require_local(node).is_ok())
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

fn list(server: &Server, pod_spec: &Value) -> Result<Vec<ClusterNode>, TrialError> {
    let api: Api<Node> = Api::all(server.client.clone());
    let listed = server.call("list nodes", api.list(&ListParams::default()));
    let listed = listed.map_err(|error| TrialError::Setup(error.to_string()))?;
    Ok(listed
        .items
        .iter()
        .map(|node| ClusterNode::read(node, pod_spec))
        .collect())
}

/// Fails unless the node is a Docker container on this host. It compares machine ids, because kind clusters on two
/// hosts can have the same names.
fn require_local(node: &ClusterNode) -> Result<(), TrialError> {
    let why = match docker::machine_id(&node.name) {
        Ok(id) if id == node.machine_id => return Ok(()),
        Ok(_) => "the container of that name belongs to another cluster".to_owned(),
        Err(error) => error.to_string(),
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
    fn judge(names: &[&str], pod_spec: &Value, least: u32) -> Result<String, String> {
        let read = |name: &&str| {
            let node = kind_node(name, "kind://docker/shop/");
            ClusterNode::read(&serde_json::from_value(node).unwrap(), pod_spec)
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
            Ok(killable) => Ok(killable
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
        for (names, pod_spec, why) in [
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
            let text = judge(names, pod_spec, 1).unwrap_err();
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
            let pod_spec = json!({ "tolerations": [toleration] });
            assert_eq!(tolerates(&pod_spec, &taint), is_tolerated, "{pod_spec}");
        }
        assert!(!tolerates(&json!({}), &taint));
    }
}
