//! The keys of `kind = "http"`, and the links on which it cannot work.

use tally_config::{Diagnostics, FaultTable, Feature, LOAD, Link, Service, format_duration};
use tally_core::{HttpFault, NetworkFault};

use super::Keys;
use super::links::{check_links, nodes_named, read_ports};

/// A share of 100%, in parts per million.
const ALL_REQUESTS_PPM: u32 = 1_000_000;

pub(super) fn read(keys: &Keys, fault: &FaultTable<'_>, diagnostics: &mut Diagnostics) -> Option<HttpFault> {
    if keys.status.is_none() && keys.delay.is_none() {
        fault.report_incomplete(
            "nothing happens to the requests",
            "add `status = 503` or `delay = \"2s\"`",
            diagnostics,
        );
        return None;
    }

    let share = keys.share.map_or(ALL_REQUESTS_PPM, |share| share.0);
    // `?`, `#` and `{` would begin a query, a fragment and a placeholder.
    let is_valid_path = |path: &String| {
        path.starts_with(['/', '*'])
            && path
                .bytes()
                .all(|byte| byte.is_ascii_graphic() && !b"?#{".contains(&byte))
    };
    let (key, message, help) = if share == 0 {
        (
            "share",
            "no request would be affected",
            "write a share such as `\"30%\"`",
        )
    } else if !keys.path.iter().all(is_valid_path) {
        (
            "path",
            "no request has such a path",
            "write it as it is sent, percent-encoded and without the query. `*` stands for any text: `/stock/*`",
        )
    } else if matches!(keys.status, Some(404 | 410)) && fault.service.is_some_and(checks_for_losses) {
        (
            "status",
            "this status says that data is gone, and a correct service may pass that on",
            "the checks of this experiment would report a loss: use another status, such as 503",
        )
    } else {
        return Some(HttpFault {
            status: keys.status,
            delay: keys.delay.unwrap_or_default(),
            share,
            methods: keys
                .method
                .iter()
                .map(|method| method.to_ascii_uppercase())
                .collect(),
            path: keys.path.clone(),
        });
    };
    fault
        .invalid(key, "F0205", message, diagnostics)
        .label("here")
        .help(help);
    None
}

/// Whether the experiment would notice lost data, by a read-back or a consistency model.
fn checks_for_losses(service: &Service) -> bool {
    service.checks.iter().any(|check| check.after.is_some())
        || service.loads.iter().any(|load| load.model.is_some())
}

/// Completes `network` with its links. The links of the load are never included, because the service would be blamed
/// for errors that Tally itself returned.
pub(super) fn read_links(
    network: &mut NetworkFault,
    keys: &Keys,
    service: &Service,
    fault: &FaultTable<'_>,
    diagnostics: &mut Diagnostics,
) {
    let victims = fault.candidates();
    let Some(first_victim) = victims.first() else {
        return;
    };
    let earlier_diagnostics = diagnostics.count();

    let is_sole_victim = |name: &String| victims.len() == 1 && name == first_victim;
    network.links.peers = nodes_named(&keys.from, "from", service, fault, diagnostics);
    if keys.from.is_empty() {
        let others = service.nodes().filter(|node| !is_sole_victim(&node.name));
        network.links.peers = others.map(|node| node.name.clone()).collect();
    }
    let has_undeclared_port = read_ports(network, keys, service, fault, diagnostics);
    if diagnostics.count() > earlier_diagnostics {
        return;
    }

    let mut links = service.links();
    links.retain(|link| link.may_be_hit(network, victims));
    let peers = &network.links.peers;
    let receives_load = |name: &String| service.targets().iter().any(|node| node.name == *name);
    let has_no_other_peer = peers.iter().all(is_sole_victim);
    // `links` covers only declared ports.
    let has_no_peer_link = links.is_empty() && !has_undeclared_port;
    let is_called_only_by_load = has_no_other_peer || (has_no_peer_link && victims.iter().all(receives_load));

    let (key, message, help) = if is_called_only_by_load || peers.iter().any(|peer| peer == LOAD) {
        (
            if fault.has("from") { "from" } else { "kind" },
            "`http` spares Tally's own clients: an error that Tally gives itself says nothing about the service".to_owned(),
            "aim it at a server that your service calls, with `program`; `dependencies` in [target] names one that already runs",
        )
    } else if service.kind().has(Feature::AnyPort)
        && keys.ports.is_none()
        && !victims.iter().all(receives_load)
    {
        (
            "kind",
            format!("the port on which `{first_victim}` serves HTTP is not known"),
            "add the port inside its container: `ports = 8080`",
        )
    } else if service.node_needing_own_host().is_some() && !service.nodes_of(first_victim).is_empty() {
        (
            "kind",
            "`http` cannot get between nodes that have addresses of their own".to_owned(),
            "let them find each other by `{{ port.NAME }}` instead of `{{ host }}`, or run them with Compose",
        )
    } else if let Some(protocol) = links.iter().find_map(|link| other_protocol(service, link)) {
        (
            "kind",
            format!(
                "`http` needs plain HTTP/1.1, and the port of `{first_victim}` that gets the load speaks {protocol}"
            ),
            "choose another port with `ports`, or use `slow` or `reset`, which work with any protocol",
        )
    } else {
        if !has_undeclared_port {
            check_links(network, first_victim, service, fault, diagnostics);
        }
        return;
    };
    fault
        .invalid(key, "F0701", message, diagnostics)
        .label("here")
        .help(help);
}

/// What the port of `link` speaks instead of plain HTTP/1.1, if the load shows that.
fn other_protocol<'a>(service: &'a Service, link: &Link) -> Option<&'a str> {
    let targets = service.targets();
    let mut loaded_ports = targets
        .iter()
        .map(|node| node.port_key(service.topology.port.as_deref()));
    let load_shows_protocol = service.url.is_none()
        && service.client.driver.is_none()
        && loaded_ports.any(|key| key == link.port.key);
    if !load_shows_protocol {
        None
    } else if service.client.is_secure {
        Some("TLS")
    } else if service.is_grpc() {
        Some("gRPC")
    } else {
        service.client.protocol.as_deref()
    }
}

/// Describes the fault, such as `status 503 for 30 % of GET /stock/*`.
pub(super) fn describe(fault: &HttpFault) -> String {
    let mut effects = Vec::new();
    if !fault.delay.is_zero() {
        effects.push(format!("a delay of {}", format_duration(fault.delay)));
    }
    effects.extend(fault.status.map(|status| format!("status {status}")));

    let requests = format!(
        "{} {}",
        fault.methods.join(" or "),
        fault.path.as_deref().unwrap_or("requests")
    );
    let percent = f64::from(fault.share) / 10_000.0;
    format!(
        "{} for {percent} % of {}",
        effects.join(" and "),
        requests.trim_start()
    )
}
