//! Chooses the node whose node port receives the load.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{Pod, Service};
use kube::api::ListParams;
use kube::core::DynamicObject;
use kube::{Api, ResourceExt as _};
use tally_trial::TrialError;

use super::address_not_found;
use crate::server::Server;
use crate::{nodes, pods};

/// A ready node.
#[derive(Clone, Debug)]
struct Candidate {
    name: String,
    address: String,
    /// The workload's ready pods on it.
    ready_pods: usize,
    /// Whether the workload's pods can be scheduled on it.
    takes_pods: bool,
}

/// The address of a node that reaches the pods of the workload `object`, and a warning if it does not reach all of them.
/// `pods_change` says whether faults or an autoscaler may replace or add pods.
pub(crate) fn address(
    server: &Server,
    service: &Service,
    object: &DynamicObject,
    pods_change: bool,
) -> Result<(String, Option<String>), TrialError> {
    let nodes = server.runtime.block_on(tally_kubernetes::nodes(&server.client));
    let nodes = nodes.map_err(|error| address_not_found(&error.to_string()))?;
    let mut ready_nodes =
        (nodes.into_iter().filter(|node| node.ready)).filter_map(|node| Some((node.name, node.address?)));
    let policy = service
        .spec
        .as_ref()
        .and_then(|spec| spec.external_traffic_policy.as_deref());
    if policy != Some("Local") {
        // Every node forwards to all pods, so any node will do.
        let (_, address) = ready_nodes
            .next()
            .ok_or_else(|| address_not_found("no node of the cluster is ready"))?;
        return Ok((address, None));
    }

    let pods_by_node = ready_pods(server, object)?;
    let eligible = nodes::eligible(server, object)?;
    let candidate = |(name, address)| Candidate {
        ready_pods: pods_by_node.get(&name).copied().unwrap_or(0),
        takes_pods: eligible.contains(&name),
        name,
        address,
    };
    choose_for_local_policy(
        &service.name_any(),
        &ready_nodes.map(candidate).collect::<Vec<_>>(),
        pods_change,
    )
}

/// The number of the workload's ready pods, by node.
fn ready_pods(server: &Server, object: &DynamicObject) -> Result<BTreeMap<String, usize>, TrialError> {
    let api: Api<Pod> = Api::namespaced(server.client.clone(), &object.namespace().unwrap_or_default());
    let list = ListParams::default().labels(&pods::selector(&object.data["spec"]["selector"])?);
    let listed = server.call("list pods", api.list(&list));
    let listed = listed.map_err(|error| address_not_found(&error.to_string()))?;
    let mut counts = BTreeMap::new();
    for pod in listed.items.iter().map(pods::state).filter(|pod| pod.ready) {
        *counts.entry(pod.node.unwrap_or_default()).or_default() += 1;
    }
    Ok(counts)
}

/// With `externalTrafficPolicy: Local` a node forwards only to its own pods, and drops the traffic if it has none. A new pod on
/// another node would get no load, and the loss of the last one here would look like an outage of the service.
fn choose_for_local_policy(
    service: &str,
    nodes: &[Candidate],
    pods_change: bool,
) -> Result<(String, Option<String>), TrialError> {
    let hosts: Vec<&Candidate> = nodes
        .iter()
        .filter(|node| node.takes_pods || node.ready_pods > 0)
        .collect();
    let policy = format!("Service `{service}` has `externalTrafficPolicy: Local`");
    let busiest = hosts.iter().max_by_key(|node| node.ready_pods);
    // A node without pods will do if it is the only one on which they can appear.
    let Some(node) = busiest.filter(|node| node.ready_pods > 0 || hosts.len() == 1) else {
        return Err(address_not_found(&format!(
            "{policy}, and no ready node has a ready pod"
        )));
    };
    if hosts.len() > 1 && pods_change {
        return Err(TrialError::input(
            format!(
                "{policy}: a node port reaches only the pods on its node, and faults or the autoscaler may put pods on others"
            ),
            "run with --in-cluster, name your load balancer with `url` in [target], or set the policy to Cluster",
        ));
    }
    let total_pods: usize = hosts.iter().map(|node| node.ready_pods).sum();
    let warning = (node.ready_pods < total_pods).then(|| {
        format!(
            "{policy}: only {} of its {total_pods} pods get load, those on node {}",
            node.ready_pods, node.name
        )
    });
    Ok((node.address.clone(), warning))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A control plane node, and workers with these numbers of pods.
    fn choose(workers: &[usize], pods_change: bool) -> Result<(String, Option<String>), String> {
        let node = |(index, pods): (usize, &usize)| Candidate {
            name: format!("node-{index}"),
            address: format!("ip-{index}"),
            ready_pods: *pods,
            takes_pods: index > 0,
        };
        let nodes: Vec<Candidate> = [0].iter().chain(workers).enumerate().map(node).collect();
        choose_for_local_policy("checkout", &nodes, pods_change).map_err(|error| error.to_string())
    }

    #[test]
    fn local_traffic_goes_to_a_node_that_has_pods() {
        assert_eq!(choose(&[2], true), Ok(("ip-1".to_owned(), None)));
        assert_eq!(choose(&[0], true), Ok(("ip-1".to_owned(), None)));
        assert_eq!(choose(&[0, 2, 0], false), Ok(("ip-2".to_owned(), None)));
        let (address, warning) = choose(&[2, 1], false).unwrap();
        assert_eq!(address, "ip-1");
        assert!(warning.unwrap().contains("only 2 of its 3 pods"));
    }

    #[test]
    fn local_traffic_is_refused_if_pods_may_leave_the_node() {
        assert!(
            choose(&[2, 0], true)
                .unwrap_err()
                .contains("only the pods on its node")
        );
        assert!(
            choose(&[0, 0], false)
                .unwrap_err()
                .contains("no ready node has a ready pod")
        );
    }
}
