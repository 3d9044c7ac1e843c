//! Puts Tally between the programs whose network a fault will break. Without such a fault, all connections are direct.
//!
//! With namespaces, each node has a loopback of its own. Tally listens there on the ports of all other nodes and relays into theirs,
//! so everybody uses the same addresses, and Tally knows both ends of every connection. Without them, a client is given the port of
//! a proxy instead of the server's.

use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use tally_config::{LOAD, Link, LinkMode, Plan, Service};
use tally_core::{FaultSpec, NetworkFault, Primitive};
use tally_programs::{NAMESPACES_NEED, Namespace, reserve_port};
use tally_proxy::{Network, Proxy, Route};
use tally_request::Scope;
use tally_trial::TrialError;

use crate::{address, scope};

/// File descriptors to allow for each route: its listener, and both ends of a few connections.
const FILES_PER_ROUTE: usize = 32;

/// The relayed links of a trial.
#[derive(Debug, Default)]
pub(crate) struct ProxiedRoutes {
    /// In the order of the proxy's routes.
    pub(crate) all: Vec<Link>,
    pub(crate) proxy: Option<Proxy>,
    /// The port keys of the routes after those of `all`. They carry probes, and no fault hits them.
    control: Vec<String>,
    /// By node; empty if the programs share the host's network.
    namespaces: BTreeMap<String, Arc<NodeNetwork>>,
}

#[derive(Debug)]
struct NodeNetwork(Namespace);

impl Network for NodeNetwork {
    fn socket(&self) -> io::Result<std::os::fd::OwnedFd> {
        self.0.socket()
    }
}

impl ProxiedRoutes {
    /// Opens the routes that the faults of the plan need. `addresses` are those of the service under load.
    pub(crate) fn open(
        service: &Service,
        plan: &Plan,
        addresses: &[SocketAddr],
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
        let mut opened = Self {
            namespaces: namespaces(service, &faults)?,
            all: service.links(),
            ..Self::default()
        };
        let is_isolated = !opened.namespaces.is_empty();
        let may_be_hit = |link: &Link| {
            faults
                .iter()
                .any(|(spec, network)| link.may_be_hit(network, &spec.selector.among))
        };
        opened
            .all
            .retain(|link| is_isolated || link.can_redirect && may_be_hit(link));
        let failed = |error: io::Error| {
            TrialError::Setup(format!("cannot relay the connections between programs: {error}"))
        };
        let network = |node: &str| {
            opened
                .namespaces
                .get(node)
                .map(|network| Arc::clone(network) as Arc<dyn Network>)
        };
        let (mut routes, mut control) = (Vec::new(), Vec::new());
        for link in &opened.all {
            let own = scope::port(scope, &link.port.key);
            let mut to = own.map_or_else(|| addresses.to_vec(), address::own);
            if to
                .iter()
                .filter(|address| address.is_ipv4() == to[0].is_ipv4())
                .count()
                > 1
            {
                tracing::warn!(
                    "network faults need a proxy, which sends all load to the first of {to:?} that accepts it"
                );
            }
            let connect_in = network(&link.to);
            to.retain(|address| address.is_ipv4() || connect_in.is_none());
            let port = own
                .filter(|_| is_isolated)
                .map_or_else(reserve_port, Ok)
                .map_err(failed)?;
            let route = Route {
                port,
                listen_in: network(&link.from),
                to,
                connect_in,
            };
            if is_isolated && link.from == LOAD {
                control.push(Route {
                    port: 0,
                    ..route.clone()
                });
                opened.control.push(link.port.key.clone());
            }
            routes.push(route);
        }
        routes.extend(control);
        if !routes.is_empty() {
            // A relayed connection of the load has three sockets in this process.
            tally_clients::reserve_files(
                routes.len() * FILES_PER_ROUTE + 3 * service.connection.max_connections as usize,
            );
            opened.proxy = Some(Proxy::start(routes).map_err(failed)?);
        }
        Ok(opened)
    }

    fn address(&self, route: usize) -> Option<SocketAddr> {
        Some(SocketAddr::from((
            Ipv4Addr::LOCALHOST,
            self.proxy.as_ref()?.port(route),
        )))
    }

    /// The address that takes the load for `node`, if its route is relayed.
    pub(crate) fn entry(&self, node: &str) -> Option<SocketAddr> {
        self.address(
            self.all
                .iter()
                .position(|link| link.from == LOAD && link.to == node && link.can_redirect)?,
        )
    }

    /// An address of the port `key` that no network fault affects.
    pub(crate) fn unaffected(&self, key: &str, scope: &Scope) -> Option<SocketAddr> {
        match self.control.iter().position(|known| known == key) {
            Some(index) => self.address(self.all.len() + index),
            None => Some(SocketAddr::from((Ipv4Addr::LOCALHOST, scope::port(scope, key)?))),
        }
    }

    pub(crate) fn namespace(&self, node: &str) -> Option<&Namespace> {
        self.namespaces.get(node).map(|network| &network.0)
    }

    /// Replaces the ports by which `program` reaches other programs with those of its routes.
    pub(crate) fn redirect(&self, program: &str, ports: &mut [(String, u16)]) {
        for (key, port) in ports {
            let route = self
                .all
                .iter()
                .position(|link| link.from == program && link.port.key == *key);
            *port = route
                .and_then(|route| self.address(route))
                .map_or(*port, |address| address.port());
        }
    }
}

/// Creates a namespace for each node if the faults need them, or if there is a cluster and this host has them.
fn namespaces(
    service: &Service,
    faults: &[(&FaultSpec, NetworkFault)],
) -> Result<BTreeMap<String, Arc<NodeNetwork>>, TrialError> {
    let needed_by = match service.topology.links {
        Some(LinkMode::Proxy) => return Ok(BTreeMap::new()),
        Some(LinkMode::Namespaces) => Some("`links` in [target]".to_owned()),
        None => faults.iter().find_map(|(spec, network)| {
            let link = service.link_beyond_proxy(network, &spec.selector.among)?;
            Some(format!(
                "to affect all connections to `{}`, the fault `{}`",
                link.to, spec.name
            ))
        }),
    };
    if needed_by.is_none() && (faults.is_empty() || !service.has_cluster()) {
        return Ok(BTreeMap::new());
    }
    for spare in service.spare_ports() {
        let mut users = service
            .programs
            .iter()
            .filter(|node| node.port_references().any(|key| key == spare));
        if users.nth(1).is_some() {
            return Err(TrialError::input(
                format!("several programs use `port.{spare}`, and Tally must know which one listens on it"),
                format!(
                    "declare it in that program's `ports`, and write `{{{{ port.PROGRAM.{spare} }}}}` in the others"
                ),
            ));
        }
    }
    let create =
        |node: &tally_config::Program| Ok((node.name.clone(), Arc::new(NodeNetwork(Namespace::create()?))));
    match (
        service.programs.iter().map(create).collect::<io::Result<_>>(),
        needed_by,
    ) {
        (Ok(namespaces), _) => Ok(namespaces),
        (Err(error), Some(needed_by)) => Err(TrialError::Environment(format!(
            "{needed_by} needs network namespaces, which cannot be created here ({error}): {NAMESPACES_NEED}"
        ))),
        (Err(error), None) => {
            tracing::warn!(
                "no network namespaces ({error}): using the proxy, which misses connections to addresses learned at run time"
            );
            Ok(BTreeMap::new())
        }
    }
}
