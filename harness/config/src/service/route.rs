//! The network of a service: which nodes receive the load, and the links that a fault can affect.
//!
//! A link stands for the connections from the load generator or a node to one port. Tally intercepts a link either by
//! giving its source the port of a proxy, or by running the nodes in network namespaces.

use serde::{Deserialize, Serialize};
use tally_core::NetworkFault;

use super::program::{FIXED_PORTS, PortName, Ports, unknown_name};
use super::{Port, Program, Service};
use crate::diagnose::Diagnostics;
use crate::keys::{Kind, Reader};
use crate::{choices, keys};

/// The name that stands for the load as the source of connections; no program can have it.
pub const LOAD: &str = "";
const DEFAULT_SERVICE_NAME: &str = "service";

choices! {
    /// How Tally gets between programs.
    #[derive(Serialize, Deserialize)]
    #[serde(rename_all = "lowercase")]
    pub enum LinkMode {
        /// Each node runs in its own network namespace, and Tally forwards the packets between them.
        Namespaces = "namespaces",
        /// Programs share the host's network. Tally relays the load, and connections that `{{ port.NAME }}` configures.
        Proxy = "proxy",
    }
}

keys! {
    /// Where the load goes, and how programs reach each other.
    #[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
    pub struct Topology in "[target]" {
        /// The `[[program]]` whose nodes receive the load. Default: the last one.
        program: Option<String> = Kind::Name;
        /// The name of its port that receives the load. Default: the first. workload: the name or number of the Service's
        /// port, if it has several. compose, pods: a port inside the containers.
        port: Option<PortName>;
        /// Servers that already run on this host, by name and port: `{ db = 5432 }`. Network faults can hit your programs'
        /// connections to them.
        dependencies: Ports = FIXED_PORTS;
        /// How network faults reach the connections between programs. Default: namespaces for clusters and fixed ports, otherwise
        /// the proxy.
        links: Option<LinkMode>;
    }
}

impl Topology {
    pub(super) fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

/// The connections from the load or a node to one port of another.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Link {
    /// A node, or [`LOAD`].
    pub from: String,
    /// A node or a dependency.
    pub to: String,
    /// The port of `to`. Its key is empty for the `url` of the target.
    pub port: Port,
    /// Whether `from` can be given a proxy's port instead, so that no namespace is needed.
    pub can_redirect: bool,
}

impl Link {
    /// Whether `fault` can affect it when its victims are chosen from the nodes in `candidates`.
    pub fn may_be_hit(&self, fault: &NetworkFault, candidates: &[String]) -> bool {
        fault.links.has_port(&self.port.name) && fault.may_affect(&self.from, &self.to, candidates)
    }
}

impl Service {
    /// Whether the load goes to `node` itself, and not to a `url` in front of it.
    pub(super) const fn is_reached_directly(&self, node: &Program) -> bool {
        // Either nothing is in front of the nodes, or this node has its own URL.
        self.url.is_none() && !self.is_balanced() || node.url.is_some()
    }

    /// The name of the first node that receives the load.
    pub fn first_target_name(&self) -> &str {
        match self.targets().first() {
            Some(first) if self.is_reached_directly(first) => &first.name,
            _ => DEFAULT_SERVICE_NAME,
        }
    }

    /// Every port of a node or a dependency, with the name of its owner.
    pub fn ports(&self) -> Vec<(&str, Port)> {
        let mut ports = Vec::new();
        for node in &self.running {
            // This host reaches the port of a container by another number.
            ports.extend(node.ports.iter().map(|port| {
                (
                    node.name.as_str(),
                    Port {
                        fixed: None,
                        ..port.clone()
                    },
                )
            }));
        }

        for node in &self.programs {
            ports.extend(node.ports.iter().map(|port| (node.name.as_str(), port.clone())));
            // A program that declares no ports gets an unnamed one if a placeholder refers to it.
            let mut references = self.programs.iter().flat_map(|other| other.port_references());
            if node.ports.is_empty() && references.any(|key| key == node.name) {
                ports.push((
                    &node.name,
                    Port {
                        key: node.name.clone(),
                        ..Port::default()
                    },
                ));
            }
        }

        ports.extend(
            self.topology
                .dependencies
                .0
                .iter()
                .map(|port| (port.name.as_str(), port.clone())),
        );
        ports.dedup();
        ports
    }

    /// Every link that a fault may affect.
    pub fn links(&self) -> Vec<Link> {
        let mut links = self.declared_links();
        let has_fixed_port = self.ports().iter().any(|(_, port)| port.fixed.is_some());
        let asks_for_namespaces =
            self.topology.links == Some(LinkMode::Namespaces) || self.node_needing_own_host().is_some();
        let may_use_namespaces =
            self.has_cluster() || has_fixed_port || asks_for_namespaces || self.has_containers();
        // Without namespaces, a fault reaches only the links that can go through a proxy.
        if !may_use_namespaces {
            links.retain(|link| link.can_redirect);
        }
        links
    }

    /// The links from the load and from every node to every declared port.
    pub fn declared_links(&self) -> Vec<Link> {
        let ports = self.ports();
        let targets = self.targets();
        let link = |from: &str, to: &str, port: &Port, can_redirect| Link {
            from: from.to_owned(),
            to: to.to_owned(),
            port: port.clone(),
            can_redirect,
        };
        let load_to_url = |to: &str| link(LOAD, to, &Port::default(), true);

        // From the load to each node.
        let nodes_with_url = self.nodes().filter(|node| node.url.is_some());
        let mut links: Vec<Link> = nodes_with_url.map(|node| load_to_url(&node.name)).collect();
        let is_node = |owner: &str| !self.nodes_of(owner).is_empty();
        for (to, port) in ports.iter().filter(|(to, _)| is_node(to)) {
            let receives_load = targets
                .iter()
                .any(|node| node.port_key(self.topology.port.as_deref()) == port.key);
            let can_redirect = receives_load && self.url.is_none() && !self.is_balanced();
            links.push(link(LOAD, to, port, can_redirect));
        }
        // If no node is addressed directly, the load goes to the target's `url` or balancer.
        if !links.iter().any(|link| link.can_redirect) {
            links.insert(0, load_to_url(self.first_target_name()));
        }

        // From each node to the other ports. Tally cannot intercept the outgoing traffic of a node that it knows only
        // by URL.
        for from in self.nodes().filter(|node| node.url.is_none()) {
            links.extend(
                self.external_endpoints()
                    .iter()
                    .map(|to| link(&from.name, to, &Port::default(), false)),
            );
            let peers = self.nodes_of(from.group());
            let references = from.port_references().collect::<Vec<_>>();
            for (to, port) in ports.iter().filter(|(to, _)| *to != from.name) {
                // The nodes of a cluster compare and exchange addresses, so none may be given a proxy's port for a peer.
                let is_peer = peers.iter().any(|peer| peer.name == *to);
                let can_redirect = !is_peer && references.contains(&port.key.as_str());
                links.push(link(&from.name, to, port, can_redirect));
            }
        }
        links
    }

    /// A link of `fault` that would bypass a proxy, so that the fault needs network namespaces.
    pub fn link_beyond_proxy(&self, fault: &NetworkFault, candidates: &[String]) -> Option<Link> {
        let hit = self
            .links()
            .into_iter()
            .filter(|link| link.may_be_hit(fault, candidates));
        let (proxied, direct): (Vec<Link>, Vec<Link>) = hit.partition(|link| link.can_redirect);
        let is_in_cluster = |name: &str| self.nodes_of(name).iter().any(|node| node.cluster.is_some());
        // A direct link from a node is assumed to carry traffic if it leads to a fixed port or connects nodes of
        // clusters.
        let is_used = |link: &Link| {
            link.from != LOAD
                && (link.port.fixed.is_some() || is_in_cluster(&link.from) && is_in_cluster(&link.to))
        };
        let used = direct.iter().find(|link| is_used(link));
        // If the proxy covers none of the links, the fault could only act on a direct link, even one not known to be
        // used.
        if proxied.is_empty() {
            used.or(direct.first()).cloned()
        } else {
            used.cloned()
        }
    }

    /// Reports the keys of [`Topology`] that refer to nothing or have no effect.
    pub(super) fn check_topology(&self, table: &Reader, diagnostics: &mut Diagnostics) {
        // For containers, `read_containers` checks these keys.
        if self.has_containers() {
            return;
        }
        if table.has("workload") {
            let help = "a workload is already running, so Tally starts no programs: remove it";
            return table.refuse(&["program", "dependencies", "links"], help, diagnostics);
        }

        if let Some(other) = ["url", "command", "container"]
            .into_iter()
            .find(|key| table.has(key))
        {
            let help = format!("`{other}` already says where the load goes: remove one of them");
            table.refuse(&["program", "port"], &help, diagnostics);
        }
        if self.programs.is_empty() {
            table.refuse(
                &["dependencies", "links"],
                "it applies to programs that Tally starts: add a `[[program]]`",
                diagnostics,
            );
        }
        if let (Some(node), Some(LinkMode::Proxy)) = (self.node_needing_own_host(), self.topology.links) {
            let help = format!(
                "`{}` needs namespaces for `{{{{ host }}}}` or its fixed ports: remove it",
                node.group()
            );
            table.refuse(&["links"], &help, diagnostics);
        }

        let names = self.program_names();
        for duplicate in self
            .topology
            .dependencies
            .0
            .iter()
            .filter(|port| names.contains(&port.name.as_str()))
        {
            diagnostics.report_duplicate_name(
                &table.place_of("dependencies"),
                "program or dependency",
                &duplicate.name,
            );
        }

        let targets = self.targets();
        let ports = targets.iter().take(1).flat_map(|node| &node.ports);
        let ports: Vec<&str> = ports.map(|port| port.name.as_str()).collect();
        if let Some(program) = &self.topology.program
            && targets.is_empty()
        {
            unknown_name(table, "program", ("program", program), &names, diagnostics);
        } else if let Some(port) = self.topology.port.as_deref()
            && !ports.contains(&port)
        {
            unknown_name(table, "port", ("port", port), &ports, diagnostics);
        }
    }
}
