//! Puts Tally between the programs whose network a fault will break. Without such a fault, all connections are direct.
//!
//! With namespaces, a switch forwards the packets between the nodes, and the proxy relays only what enters or leaves them: the load,
//! probes, and connections to dependencies. It also relays those to a port whose HTTP requests a fault affects. Without
//! namespaces, a client is given the port of a proxy instead of the server's.

use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use tally_config::{LOAD, Link, Plan, Port, Service};
use tally_core::Primitive;
use tally_load::{address, scope};
use tally_network::{Names, Namespace};
use tally_programs::reserve_port;
use tally_proxy::{Network, Proxy, Route};
use tally_request::Scope;
use tally_trial::TrialError;

use crate::switched;

/// File descriptors to allow for each route: its listener, and both ends of a few connections.
const FILES_PER_ROUTE: usize = 32;

/// The relayed links of a trial.
#[derive(Debug, Default)]
pub(crate) struct ProxiedRoutes {
    /// In the order of the proxy's routes.
    pub(crate) links: Vec<Link>,
    pub(crate) proxy: Option<Proxy>,
    /// The port key of each control route. In the proxy these routes follow the routes of `all`. They carry probes,
    /// and no fault hits them.
    control_port_keys: Vec<String>,
    /// None if the programs share the host's network.
    pub(crate) network: Option<tally_network::Network>,
}

/// Lets the proxy open sockets in a node's namespace.
#[derive(Debug)]
struct NodeNetwork(Arc<Namespace>);

impl Network for NodeNetwork {
    fn socket(&self, address: SocketAddr) -> io::Result<std::os::fd::OwnedFd> {
        self.0.tcp_socket(address)
    }
}

impl ProxiedRoutes {
    /// Opens the routes that the faults of the plan need. `addresses` are those of the service under load.
    pub(crate) fn open(
        service: &Service,
        plan: &Plan,
        addresses: &[SocketAddr],
        listed: &BTreeMap<String, SocketAddr>,
        scope: &Scope,
    ) -> Result<Self, TrialError> {
        let faults = plan
            .faults
            .iter()
            .filter_map(|spec| match spec.kind.primitive()? {
                Primitive::Network(network) => Some((spec, network)),
                _ => None,
            });
        let faults: Vec<_> = faults.collect();

        let is_http = |link: &Link| {
            faults
                .iter()
                .any(|(spec, network)| network.is_http() && link.may_be_hit(network, &spec.selector.among))
        };
        let http_links = service.declared_links().into_iter().filter(is_http);
        let mut http_ports: Vec<Port> = http_links.map(|link| link.port).collect();
        http_ports.sort_by(|one, other| one.key.cmp(&other.key));
        http_ports.dedup();

        let mut opened = Self {
            network: switched::create(service, &faults, &http_ports, scope)?,
            links: service.declared_links(),
            ..Self::default()
        };
        let has_namespaces = opened.network.is_some();
        let may_be_hit = |link: &Link| {
            faults
                .iter()
                .any(|(spec, network)| link.may_be_hit(network, &spec.selector.among))
        };
        // With namespaces, relay the load, the links to dependencies and the ports with HTTP faults. Without
        // namespaces, relay only the links that a fault may hit.
        opened.links.retain(|link| {
            if has_namespaces {
                link.from == LOAD || service.nodes_of(&link.to).is_empty() || http_ports.contains(&link.port)
            } else {
                link.can_redirect && may_be_hit(link)
            }
        });

        let relay_error = |error: io::Error| {
            TrialError::Setup(format!("cannot relay the connections between programs: {error}"))
        };
        let namespace = |name: &str| {
            let (network, node) = find_node(opened.network.as_ref(), name)?;
            Some(network.namespace(node))
        };
        let network =
            |name: &str| Some(Arc::new(NodeNetwork(Arc::clone(namespace(name)?))) as Arc<dyn Network>);

        let mut routes = Vec::new();
        let mut control_routes = Vec::new();
        for link in &opened.links {
            let local_port = scope::port(scope, &link.port.key);
            // The route leads to the node's port on loopback, or else to the node's own URL, or else to the service's.
            let addresses = listed.get(&link.to).map_or(addresses, std::slice::from_ref);
            let mut to = local_port.map_or_else(|| addresses.to_vec(), address::loopback_addresses);
            // One IPv4 and one IPv6 address are usually one server. Several of one family suggest several servers.
            let same_family_count = to
                .iter()
                .filter(|address| address.is_ipv4() == to[0].is_ipv4())
                .count();
            if same_family_count > 1 {
                tracing::warn!(
                    "network faults need a proxy, which sends all load to the first of {to:?} that accepts it"
                );
            }

            let connect_in = network(&link.to);
            if let (Some(namespace), Some(port)) =
                (namespace(&link.to), switched::listening_port(&link.port, scope))
            {
                to = namespace.addresses(port).into();
            }
            // With namespaces the proxy can reuse the port number. On a shared network the server occupies it.
            let port = match local_port {
                Some(port) if has_namespaces => port,
                _ => reserve_port().map_err(relay_error)?,
            };
            let route = Route {
                port,
                listen_in: network(&link.from),
                to,
                connect_in,
                listens_everywhere: false,
                is_http: is_http(link),
            };
            // Probes also need the proxy to enter the namespace, so they get a second route, which no fault hits.
            if has_namespaces && link.from == LOAD {
                control_routes.push(Route {
                    port: 0, // Any free port.
                    ..route.clone()
                });
                opened.control_port_keys.push(link.port.key.clone());
            }
            routes.push(route);
        }
        routes.extend(control_routes);

        if !routes.is_empty() || !faults.is_empty() {
            // A relayed connection of the load has three sockets in this process.
            tally_clients::reserve_files(
                routes.len() * FILES_PER_ROUTE
                    + service.programs.len() * switched::FILES_PER_NODE
                    + 3 * service.connection.max_connections as usize,
            );
            opened.proxy = Some(Proxy::start(routes).map_err(relay_error)?);
        }
        Ok(opened)
    }

    fn route_address(&self, route: usize) -> Option<SocketAddr> {
        Some(SocketAddr::from((
            Ipv4Addr::LOCALHOST,
            self.proxy.as_ref()?.port(route),
        )))
    }

    /// The address that takes the load for `node`, if its route is relayed.
    pub(crate) fn load_address(&self, node: &str) -> Option<SocketAddr> {
        self.route_address(
            self.links
                .iter()
                .position(|link| link.from == LOAD && link.to == node && link.can_redirect)?,
        )
    }

    /// An address of the port `key` that no network fault affects.
    pub(crate) fn fault_free_address(&self, key: &str, scope: &Scope) -> Option<SocketAddr> {
        match self.control_port_keys.iter().position(|known| known == key) {
            Some(index) => self.route_address(self.links.len() + index),
            None => Some(SocketAddr::from((Ipv4Addr::LOCALHOST, scope::port(scope, key)?))),
        }
    }

    pub(crate) fn namespace(&self, name: &str) -> Option<&Namespace> {
        let (network, node) = find_node(self.network.as_ref(), name)?;
        Some(network.namespace(node))
    }

    /// The host names that a node sees, unless they are those of the host.
    pub(crate) fn host_names(&self, name: &str) -> Option<Names> {
        let (network, node) = find_node(self.network.as_ref(), name)?;
        let layout = network.layout();
        layout.are_separate_hosts.then(|| Names::of(layout, node))
    }

    /// Whether both nodes have connected to the same server outside the switch, such as a dependency.
    pub(crate) fn have_reached_same_server(&self, one: &str, other: &str) -> bool {
        let servers = |node: &str| -> Vec<&str> {
            let links = self.links.iter().enumerate().filter(|(index, link)| {
                link.from == node
                    && self
                        .proxy
                        .as_ref()
                        .is_some_and(|proxy| proxy.status(*index).reached > 0)
            });
            links.map(|(_, link)| link.to.as_str()).collect()
        };
        let of_other = servers(other);
        servers(one).iter().any(|server| of_other.contains(server))
    }

    /// How many packets the switch has dropped by itself.
    pub(crate) fn overflows(&self) -> u64 {
        self.network.as_ref().map_or(0, tally_network::Network::overflows)
    }

    /// Rewrites `ports` from the numbers that the host dials to the numbers that `program` has to dial.
    pub(crate) fn redirect(&self, program: &str, ports: &mut [(String, u16)]) {
        for (key, port) in ports {
            // In a namespace a program dials the server's real port. Otherwise it dials the proxy, if its link is relayed.
            if self.network.is_some() {
                let link = self.links.iter().find(|link| link.port.key == *key);
                *port = link.and_then(|link| link.port.fixed).unwrap_or(*port);
                continue;
            }
            let route = self
                .links
                .iter()
                .position(|link| link.from == program && link.port.key == *key);
            *port = route
                .and_then(|route| self.route_address(route))
                .map_or(*port, |address| address.port());
        }
    }
}

/// The index of the node with this name in its network.
fn find_node<'a>(
    network: Option<&'a tally_network::Network>,
    name: &str,
) -> Option<(&'a tally_network::Network, usize)> {
    let network = network?;
    let index = network.layout().hosts.iter().position(|host| host.name == name)?;
    Some((network, index))
}
