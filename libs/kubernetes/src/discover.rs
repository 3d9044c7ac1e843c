//! What a cluster has: its version, its autoscaling API and its nodes.

use k8s_openapi::api::core::v1::Node;
use kube::api::ListParams;
use kube::{Api, Client, ResourceExt, discovery};

use crate::error::{Error, call_with_timeout};

/// Versions of the autoscaling API with metrics other than CPU, newest first.
const AUTOSCALING_VERSIONS: [&str; 2] = ["v2", "v2beta2"];

/// A node of the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeInfo {
    pub name: String,
    /// Its address inside the cluster's network.
    pub address: Option<String>,
    /// Whether its kubelet reports it as ready.
    pub ready: bool,
}

/// The version of the API server, such as `v1.20.2`.
///
/// # Errors
/// If the API call fails.
pub async fn server_version(client: &Client) -> Result<String, Error> {
    let version = call_with_timeout("get the server version".into(), client.apiserver_version()).await?;
    Ok(version.git_version)
}

/// The newest autoscaling version that the server offers: `v2` (since 1.23), or `v2beta2` (1.12 to 1.25), which has the same fields.
///
/// # Errors
/// If the API call fails, or the server offers neither.
pub async fn autoscaling_version(client: &Client) -> Result<&'static str, Error> {
    let group = call_with_timeout(
        "discover autoscaling".into(),
        discovery::group(client, "autoscaling"),
    )
    .await?;
    let offered: Vec<&str> = group.versions().collect();
    newest_supported(&offered).ok_or_else(|| Error::Call {
        call: "choose an autoscaling version".into(),
        reason: format!(
            "the server offers {}, and neither v2 nor v2beta2",
            offered.join(", ")
        ),
        code: None,
    })
}

/// The nodes of the cluster.
///
/// # Errors
/// If the API call fails.
pub async fn nodes(client: &Client) -> Result<Vec<NodeInfo>, Error> {
    let api: Api<Node> = Api::all(client.clone());
    let list = call_with_timeout("list nodes".into(), api.list(&ListParams::default())).await?;
    Ok(list.items.iter().map(read_node).collect())
}

fn read_node(node: &Node) -> NodeInfo {
    let status = node.status.as_ref();
    let addresses = status.and_then(|status| status.addresses.as_ref());
    let internal = addresses
        .into_iter()
        .flatten()
        .find(|address| address.type_ == "InternalIP");
    let conditions = status.and_then(|status| status.conditions.as_ref());
    let ready = conditions
        .into_iter()
        .flatten()
        .find(|condition| condition.type_ == "Ready");
    NodeInfo {
        name: node.name_any(),
        address: internal.map(|address| address.address.clone()),
        ready: ready.is_some_and(|condition| condition.status == "True"),
    }
}

fn newest_supported(offered: &[&str]) -> Option<&'static str> {
    AUTOSCALING_VERSIONS
        .into_iter()
        .find(|version| offered.contains(version))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The newest version with metrics is chosen, never v1, which cannot carry them.
    #[test]
    fn the_newest_version_with_metrics_is_chosen() {
        let cases: [(&[&str], Option<&str>); 5] = [
            (&["v1", "v2beta2", "v2beta1"], Some("v2beta2")),
            (&["v1", "v2"], Some("v2")),
            (&["v2", "v2beta2", "v1"], Some("v2")),
            (&["v1"], None),
            (&["v2beta1"], None),
        ];
        for (offered, wanted) in cases {
            assert_eq!(newest_supported(offered), wanted, "{offered:?}");
        }
    }
}
