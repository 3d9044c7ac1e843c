//! Rejects, before anything starts, an experiment whose load cannot be sent by agents.

use std::net::IpAddr;

use tally_agents::Agents;
use tally_config::{Experiment, LOAD, Service, Url};
use tally_core::{Capability, Primitive};

use crate::sender;

/// Why `agents` cannot send the load of a service, and the remedy.
pub fn refuse_agents(
    experiment: &Experiment,
    Agents { count, in_cluster }: Agents,
) -> Option<(String, String)> {
    let service = experiment.service()?;
    let has_agents = true;
    let connections = sender::connections_for_load(experiment, service, has_agents);
    let (reason, help) = if service.loads.iter().any(|load| load.model.is_some()) {
        (
            "agents cannot send a load with `model`, whose checker needs a single clock".to_owned(),
            "run without agents",
        )
    } else if service.has_driver() {
        ("agents cannot share a `driver`".to_owned(), "run without agents")
    } else if connections < count {
        (
            format!("`connections` leaves {connections} for {count} agents, and each needs one"),
            "raise `connections` in [target], or use fewer agents",
        )
    } else if in_cluster {
        refuse_pods(experiment, service)?
    } else {
        return None;
    };
    Some((reason, help.to_owned()))
}

fn is_loopback(url: &Url) -> bool {
    url.host.eq_ignore_ascii_case("localhost")
        || url
            .host
            .parse()
            .is_ok_and(|address: IpAddr| address.to_canonical().is_loopback())
}

/// Why agents that run as pods cannot send the load, and the remedy.
fn refuse_pods(experiment: &Experiment, service: &Service) -> Option<(String, &'static str)> {
    let is_service_on_cluster = service.kind().environment == tally_config::Environment::Kubernetes;
    let urls = service
        .url
        .iter()
        .chain(service.nodes().filter_map(|node| node.url.as_ref()));
    let loopback_url = urls
        .map(|url| service.connection.connect_to.as_ref().unwrap_or(url))
        .find(|url| is_loopback(url));
    let help = if is_service_on_cluster {
        "leave `url` out, and they find the workload by themselves"
    } else {
        "name an address that pods can reach with `url` in [target]; --agents N alone sends from N processes of this machine"
    };
    if let Some(url) = loopback_url {
        return Some((format!("agents on the cluster cannot reach {}", url.host), help));
    } else if service.url.is_none() && !is_service_on_cluster {
        let noun = service.kind().noun;
        return Some((
            format!("agents on the cluster cannot reach the loopback port at which {noun} takes the load"),
            help,
        ));
    } else if !is_service_on_cluster && service.agent_contexts.is_empty() {
        return Some((
            format!(
                "--in-cluster needs a cluster, and `{}` names none",
                experiment.name
            ),
            "add `contexts = [\"kind-shop\"]` to [safety]; `kubectl config get-contexts` lists them",
        ));
    }

    // Network faults on the load go through a proxy on this machine, unless the load addresses pods directly: then they
    // are injected on the cluster's nodes.
    let has_proxy = service.kind().capabilities.contains(&Capability::Traffic)
        && (!is_service_on_cluster || service.routed_nodes().is_empty());
    let mut proxied_links = service.declared_links();
    proxied_links.retain(|link| has_proxy && link.from == LOAD && link.can_redirect);
    let proxied_fault = experiment.faults.iter().find(|fault| {
        let Some(Primitive::Network(network)) = fault.kind.primitive() else {
            return false;
        };
        proxied_links
            .iter()
            .any(|link| link.may_be_hit(&network, &fault.selector.among))
    })?;
    Some((
        format!(
            "fault `{}` needs a proxy on this machine, which agents on the cluster do not send through",
            proxied_fault.name
        ),
        "inject it with a fault of the kind `command`, or leave out --in-cluster",
    ))
}
