//! Finds the address at which this machine reaches the gateway of a platform on a cluster.

use std::net::{Ipv4Addr, SocketAddr};

use tally_platform_cluster::{NODE_PORT, SYSTEM_NAMESPACE};

use super::error::DeployError;
use super::script::Script;
use super::{ClusterTarget, kubectl};

/// The address that the user gave, or that kind publishes. None means that the gateway's node port is to be used.
pub(super) fn address(target: &ClusterTarget) -> Result<Option<SocketAddr>, DeployError> {
    if target.gateway.is_some() {
        return Ok(target.gateway);
    }
    // Rootless Docker and Docker Desktop do not route the addresses of nodes.
    if let Some(cluster) = &target.kind_cluster {
        return Ok(published_address(cluster));
    }

    // The node port must be the gateway's, or the load could hit somebody else's Service.
    let output = "--output=jsonpath={.spec.ports[*].nodePort}";
    let get = ["get", "service/gateway", "--namespace", SYSTEM_NAMESPACE, output];
    let ports = kubectl(&target.context).args(get).run_quietly()?;
    if ports.split_whitespace().any(|port| port.parse() == Ok(NODE_PORT)) {
        return Ok(None);
    }
    Err(DeployError::GatewayPort)
}

/// Where Docker publishes the gateway's node port; none if the user made the cluster without that mapping.
fn published_address(cluster: &str) -> Option<SocketAddr> {
    let node = format!("{cluster}-control-plane");
    let port = format!("{NODE_PORT}/tcp");
    let bindings = Script::new("docker".into())
        .args(["port", &node, &port])
        .run_quietly()
        .ok()?;
    first_binding(&bindings)
}

/// Parses the first line of `docker port`. A port on `0.0.0.0` is reached through loopback.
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
