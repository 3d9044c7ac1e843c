//! The keys that choose the links of a network fault on a service: `from`, `ports`, `sets` and `topology`.

use serde_json::json;
use tally_config::{
    CustomKind, Diagnostics, FaultTable, Feature, Field, FromValue, Kind, LOAD, LinkMode, Service, Value,
    unknown_name,
};
use tally_core::{NetworkFailure, NetworkFault};
use tally_history::CLIENTS;

use super::Keys;

/// Stands for every node of every program.
const PEERS: &str = "peers";

/// The value of `sets`: two or more sets of node names.
pub(super) struct Sets(Vec<Vec<String>>);

impl FromValue for Sets {
    const KIND: Kind = Kind::Custom(&CustomKind {
        example: "[[\"db-0\"], [\"db-1\", \"db-2\"]]",
        words: &[],
        tables: &[],
        schema: |_| json!({ "type": "array", "minItems": 2, "items": { "type": ["array", "string"], "items": { "type": "string" } } }),
    });

    fn from_value(field: &Field<'_>, diagnostics: &mut Diagnostics) -> Option<Self> {
        match &field.node.value {
            Value::Array(sets) if sets.len() > 1 => {
                let read = |node| {
                    Vec::from_value(
                        &Field {
                            kind: Kind::Names,
                            node,
                            ..*field
                        },
                        diagnostics,
                    )
                };
                sets.iter().map(read).collect::<Option<_>>().map(Self)
            }
            _ => field.node.wrong_type(
                format!("write two or more sets: `sets = {}`", Self::KIND.example()),
                diagnostics,
            ),
        }
    }
}

/// Completes `network` with its links, and refuses a fault that would affect none.
pub(super) fn read(
    network: &mut NetworkFault,
    keys: &Keys,
    service: &Service,
    fault: &FaultTable<'_>,
    diagnostics: &mut Diagnostics,
) {
    let candidates = fault.candidates();
    let earlier_diagnostics = diagnostics.count();
    let Some(first) = candidates.first() else { return };

    let mut nodes = candidates.iter().flat_map(|name| service.nodes_of(name));
    let is_cluster = nodes.any(|node| node.cluster.is_some());
    if is_cluster && !service.kind().has(Feature::PeerLinks) && keys.from != [CLIENTS] {
        let message = format!("Tally cannot get between the nodes of {}", service.kind().noun);
        fault
            .invalid("kind", "F0701", message, diagnostics)
            .label("it would hit only the clients")
            .help(
                "say so with `from = \"clients\"`, or cut the nodes off with your own `kind = \"command\"`",
            );
        return;
    }

    // In a cluster, either node may have opened a connection. `refuse` only imitates a closed port of the victim.
    network.links.outgoing = is_cluster && network.failure != NetworkFailure::Refuse;
    match &nodes_named(&keys.from, "from", service, fault, diagnostics)[..] {
        // Outside a cluster, a single program in `from` means the connections that this program opens.
        [peer] if peer != LOAD && !is_cluster => network.from = Some(peer.clone()),
        peers => network.links.peers = peers.to_vec(),
    }

    let has_undeclared_port = read_ports(network, keys, service, fault, diagnostics);

    if let Some(Sets(sets)) = &keys.sets {
        let conflicting_keys = ["program", "role", "pick", "from", "direction", "topology"];
        fault.refuse(
            &conflicting_keys,
            "`sets` says which links are affected: remove it",
            diagnostics,
        );
        network.links.sets = sets
            .iter()
            .map(|set| nodes_named(set, "sets", service, fault, diagnostics))
            .collect();
    } else if keys.topology == "bridge" {
        fault.refuse(
            &["pick", "from", "direction"],
            "a bridge is one node between two halves: remove it",
            diagnostics,
        );
        // If the fault names a single node, that node bridges all nodes of its program.
        network.links.bridged = match &service.nodes_of(first)[..] {
            [node] if candidates.len() == 1 => service
                .nodes_of(node.group())
                .iter()
                .map(|node| node.name.clone())
                .collect(),
            _ => candidates.to_vec(),
        };
        if network.links.bridged.len() < 3 {
            fault
                .invalid(
                    "topology",
                    "F0701",
                    "a bridge needs three or more nodes",
                    diagnostics,
                )
                .label("too few nodes")
                .help("raise `count` in [[program]]");
        }
    }

    if diagnostics.count() == earlier_diagnostics && !has_undeclared_port {
        check_links(network, first, service, fault, diagnostics);
    }
}

/// Reads `ports`, and returns whether it has one that no node declares.
pub(super) fn read_ports(
    network: &mut NetworkFault,
    keys: &Keys,
    service: &Service,
    fault: &FaultTable<'_>,
    diagnostics: &mut Diagnostics,
) -> bool {
    let ports = service.nodes().flat_map(|node| &node.ports);
    let mut declared_names: Vec<&str> = ports.map(|port| port.name.as_str()).collect();
    declared_names.sort_unstable();
    declared_names.dedup();

    let mut has_undeclared_port = false;
    for port in keys.ports.iter().flat_map(|ports| &ports.0) {
        let declared = service
            .nodes()
            .flat_map(|node| &node.ports)
            .find(|declared| declared.is_called(port));
        let is_allowed_number = service.kind().has(Feature::AnyPort) && port.parse::<u16>().is_ok();
        if declared.is_none() && !is_allowed_number {
            unknown_name(fault, "ports", ("port", port), &declared_names, diagnostics);
        }
        has_undeclared_port |= declared.is_none();
        let name = declared.map_or(&**port, |declared| &declared.name);
        network.links.ports.push(name.to_owned());
    }
    has_undeclared_port
}

/// The nodes that `names` stand for, sorted. An unknown name is reported at `key`.
pub(super) fn nodes_named(
    names: &[String],
    key: &str,
    service: &Service,
    fault: &FaultTable<'_>,
    diagnostics: &mut Diagnostics,
) -> Vec<String> {
    let mut found = std::collections::BTreeSet::new();
    for name in names {
        let nodes = service.nodes_of(name);
        if !nodes.is_empty() {
            found.extend(nodes.iter().map(|node| node.name.clone()));
        } else if name == CLIENTS {
            found.insert(LOAD.to_owned());
        } else if name == PEERS && service.kind().has(Feature::PeerLinks) {
            found.extend(service.nodes().map(|node| node.name.clone()));
        } else if service.external_endpoints().contains(&name.as_str()) {
            found.insert(name.clone());
        } else {
            let known = [
                service.program_names(),
                vec![CLIENTS, PEERS],
                service.external_endpoints().to_vec(),
            ]
            .concat();
            unknown_name(fault, key, ("program", name), &known, diagnostics);
        }
    }
    found.into_iter().collect()
}

/// Reports a fault that would affect no link, or whose links would bypass the proxy. The messages name `victim`.
pub(super) fn check_links(
    network: &NetworkFault,
    victim: &str,
    service: &Service,
    fault: &FaultTable<'_>,
    diagnostics: &mut Diagnostics,
) {
    let candidates = fault.candidates();
    let hits_a_link = service
        .links()
        .iter()
        .any(|link| link.may_be_hit(network, candidates));
    if !hits_a_link {
        let (key, message, help) = if fault.has("sets") {
            (
                "sets",
                "no link runs between these sets".to_owned(),
                "two nodes are separated if no set has both".to_owned(),
            )
        } else {
            (
                "program",
                format!("no such connection to `{victim}` passes through Tally"),
                format!(
                    "have the program that connects to it find it by `{{{{ port.{victim} }}}}` in its command, or declare a fixed port: `ports = {{ main = 5432 }}`"
                ),
            )
        };

        fault
            .invalid(key, "F0701", message, diagnostics)
            .label("it would have no effect")
            .help(help);
    } else if service.topology.links == Some(LinkMode::Proxy)
        && let Some(link) = service.link_beyond_proxy(network, candidates)
    {
        fault
            .invalid(
                "kind",
                "F0701",
                format!("some connections to `{}` would bypass the proxy", link.to),
                diagnostics,
            )
            .label("needs network namespaces")
            .help("remove `links` from [target], or limit the fault with `from = \"clients\"`");
    }
}
