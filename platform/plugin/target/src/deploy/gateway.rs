//! Finds the address at which this machine reaches the gateway of a platform on a cluster.

use std::net::{Ipv4Addr, SocketAddr};

use tally_platform_cluster::{NODE_PORT, SYSTEM};

use super::script::Script;
use super::{ClusterTarget, kubectl};

/// The address that the user gave, or that kind publishes; none for the gateway's port on a node.
pub(super) fn address(target: &ClusterTarget) -> Result<Option<SocketAddr>, String> {
    if target.gateway.is_some() {
        return Ok(target.gateway);
    }
    // Rootless Docker and Docker Desktop do not route the addresses of nodes.
    if let Some(cluster) = &target.kind {
        return Ok(published_address(cluster));
    }

    // Unless the gateway holds that port, somebody else's Service may.
    let output = "--output=jsonpath={.spec.ports[*].nodePort}";
    let get = ["get", "service/gateway", "--namespace", SYSTEM, output];
    let ports = kubectl(&target.context).args(get).quiet()?;
    if ports.split_whitespace().any(|port| port.parse() == Ok(NODE_PORT)) {
        return Ok(None);
    }
    Err(format!(
        "the gateway is not on port {NODE_PORT} of the nodes; give its address with --gateway"
    ))
}

/// None if the user made the cluster, without that port mapping.
fn published_address(cluster: &str) -> Option<SocketAddr> {
    let node = format!("{cluster}-control-plane");
    let port = format!("{NODE_PORT}/tcp");
    let bindings = Script::new("docker".into())
        .args(["port", &node, &port])
        .quiet()
        .ok()?;
    first_binding(&bindings)
}

fn first_binding(bindings: &str) -> Option<SocketAddr> {
    let mut address: SocketAddr = bindings.lines().next()?.parse().ok()?;
    if address.ip() == Ipv4Addr::UNSPECIFIED {
        address.set_ip(Ipv4Addr::LOCALHOST.into());
    }
    Some(address)
}

#[cfg(test)]
mod tests {
    use super::first_binding;

    #[test]
    fn a_port_on_all_interfaces_is_reached_on_loopback() {
        let loopback = "127.0.0.1:4000".parse().ok();
        assert_eq!(first_binding("127.0.0.1:4000\n"), loopback);
        assert_eq!(first_binding("0.0.0.0:4000\n[::]:4000\n"), loopback);
        assert_eq!(first_binding(""), None);
    }
}
