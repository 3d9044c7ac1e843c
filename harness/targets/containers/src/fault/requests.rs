//! Injects faults into the HTTP requests between containers.
//!
//! Each node that such a fault may hit gets an interceptor. Interceptors are opened before the load begins, because an
//! open connection cannot be diverted, and again after a node restarts.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::{Arc, Mutex};

use tally_config::{Link, Plan, Port, Service};
use tally_core::{FaultError, Injection, Primitive};
use tally_host::{ActiveHttpFault, HttpLinks};
use tally_proxy::{HttpCounts, HttpFault};

use super::EXPIRY_MARGIN;
use crate::agent::{Agent, Call, InterceptedLink, InterceptorSpec};
use crate::engine::Instance;
use crate::fleet::Fleet;
use crate::lock;

pub(crate) struct Interceptors {
    fleet: Arc<Fleet>,
    /// The links between nodes that an HTTP fault of the plan may hit.
    links: Vec<Link>,
    /// The running proxy of each node.
    open: Mutex<BTreeMap<usize, OpenInterceptor>>,
}

struct OpenInterceptor {
    id: u64,
    agent: Arc<Agent>,
    incarnation: String,
    spec: InterceptorSpec,
}

impl Interceptors {
    /// Collects the links that the HTTP faults of `plan` may hit. No proxy is opened yet.
    pub(crate) fn new(fleet: Arc<Fleet>, service: &Service, plan: &Plan) -> Self {
        let mut links = Vec::new();
        for fault in &plan.faults {
            let network = match fault.kind.primitive() {
                Some(Primitive::Network(network)) if network.is_http() => network,
                _ => continue,
            };

            for to in service.nodes() {
                // A fault may also name, by number, a port that the node does not declare.
                let is_declared = |name: &&String| to.ports.iter().any(|port| port.name == **name);
                let undeclared = network.links.ports.iter().filter(|name| !is_declared(name));
                let undeclared = undeclared.map(|number| Port {
                    name: number.clone(),
                    key: String::new(),
                    fixed: number.parse().ok(),
                });
                for port in to.ports.iter().cloned().chain(undeclared) {
                    for from in service.nodes().filter(|from| from.name != to.name) {
                        let link = Link {
                            from: from.name.clone(),
                            to: to.name.clone(),
                            port: port.clone(),
                            can_redirect: false,
                        };
                        if link.may_be_hit(&network, &fault.selector.among) && !links.contains(&link) {
                            links.push(link);
                        }
                    }
                }
            }
        }

        Self {
            fleet,
            links,
            open: Mutex::default(),
        }
    }

    /// The indices of the links to `node`, in the order of its proxy's routes.
    fn links_to(&self, node: usize) -> impl Iterator<Item = usize> {
        (0..self.links.len()).filter(move |index| self.links[*index].to == self.fleet.names[node])
    }

    /// Opens the proxies that are missing or outdated.
    pub(crate) fn update(&self) -> Result<(), String> {
        if self.links.is_empty() {
            return Ok(());
        }

        let instances = self.fleet.instances();
        let mut open = lock(&self.open);
        for (node, instance) in instances.iter().enumerate() {
            let addresses = ipv4_addresses(instance);
            if self.links_to(node).next().is_none() || !instance.is_running() || addresses.is_empty() {
                continue;
            }
            let is_outdated = |proxy: &OpenInterceptor| {
                proxy.incarnation != instance.incarnation || proxy.spec.addresses != addresses
            };
            if open.get(&node).is_some_and(is_outdated)
                && let Some(old) = open.remove(&node)
            {
                old.agent.call::<()>(&Call::End(old.id))?;
            }

            let current = open.get(&node);
            let spec = InterceptorSpec {
                links: self.intercepted_links(node, &instances, current.map(|proxy| &proxy.spec)),
                addresses,
            };
            if current.is_some_and(|proxy| proxy.spec == spec) {
                continue;
            }

            // A proxy that is still open keeps its id: only its clients' addresses have changed.
            let id = current.map_or_else(|| self.fleet.next_id(), |proxy| proxy.id);
            let agent = self.fleet.agent(instance, &|| false)?;
            let call = Call::Intercept {
                id,
                sandbox: instance.sandbox.clone(),
                spec: spec.clone(),
            };
            let is_open: bool = agent
                .call(&call)
                .map_err(|why| format!("no proxy can be put before `{}`: {why}", self.fleet.names[node]))?;
            if is_open {
                let incarnation = instance.incarnation.clone();
                open.insert(
                    node,
                    OpenInterceptor {
                        id,
                        agent,
                        incarnation,
                        spec,
                    },
                );
            }
        }
        Ok(())
    }

    /// The links to `node`, with each client's current addresses. A client that is down usually gets its addresses
    /// back, so it keeps those in `previous_spec` unless another node has taken them.
    fn intercepted_links(
        &self,
        node: usize,
        instances: &[Instance],
        previous_spec: Option<&InterceptorSpec>,
    ) -> Vec<InterceptedLink> {
        let is_taken = |address: &Ipv4Addr| {
            instances
                .iter()
                .any(|other| other.addresses.contains(&IpAddr::V4(*address)))
        };
        let intercepted = |(route, index): (usize, usize)| {
            let link = &self.links[index];
            let peer = self.fleet.index(&link.from).map(|peer| &instances[peer]);
            let mut client = peer.map_or_default(ipv4_addresses);
            if client.is_empty()
                && let Some(previous_spec) = previous_spec
            {
                client.extend(
                    previous_spec.links[route]
                        .client
                        .iter()
                        .filter(|address| !is_taken(address)),
                );
            }
            InterceptedLink {
                client,
                port: link.port.fixed.unwrap_or_default(),
            }
        };
        self.links_to(node).enumerate().map(intercepted).collect()
    }
}

/// The node's own IPv4 addresses. It has none if it uses the network of its machine or of another container.
fn ipv4_addresses(instance: &Instance) -> Vec<Ipv4Addr> {
    let own = instance.addresses.iter().filter_map(|address| match address {
        IpAddr::V4(address) if !instance.shares_network => Some(*address),
        _ => None,
    });
    own.collect()
}

impl HttpLinks for Interceptors {
    fn links(&self) -> &[Link] {
        &self.links
    }

    fn inject(
        &self,
        links: &[usize],
        fault: &HttpFault,
        injection: &Injection<'_>,
    ) -> Result<Box<dyn ActiveHttpFault + '_>, FaultError> {
        self.update()?;
        let mut injected = ActiveRequestFault {
            fleet: &self.fleet,
            node_faults: Vec::new(),
        };

        for (node, name) in self.fleet.names.iter().enumerate() {
            let routes = self
                .links_to(node)
                .enumerate()
                .filter(|(_, index)| links.contains(index));
            let routes: Vec<usize> = routes.map(|(route, _)| route).collect();
            if routes.is_empty() {
                continue;
            }

            let open = lock(&self.open);
            let proxy = open
                .get(&node)
                .ok_or_else(|| format!("the agent cannot enter the network of `{name}`"))?;
            let id = self.fleet.next_id();
            proxy.agent.call::<()>(&Call::InjectHttp {
                id,
                interceptor: proxy.id,
                routes,
                fault: fault.clone(),
                // Each node gets its own random sequence.
                seed: injection.seed.wrapping_add((node as u64) << 32),
                limit: injection.duration + EXPIRY_MARGIN,
            })?;
            injected.node_faults.push(NodeFault {
                id,
                node,
                agent: Arc::clone(&proxy.agent),
                incarnation: proxy.incarnation.clone(),
            });
        }
        Ok(Box::new(injected))
    }
}

/// A fault at one victim.
struct NodeFault {
    id: u64,
    node: usize,
    agent: Arc<Agent>,
    incarnation: String,
}

struct ActiveRequestFault<'a> {
    fleet: &'a Fleet,
    node_faults: Vec<NodeFault>,
}

impl ActiveHttpFault for ActiveRequestFault<'_> {
    fn counts(&self) -> Result<Vec<HttpCounts>, FaultError> {
        let mut all = Vec::new();
        for node_fault in &self.node_faults {
            all.extend(
                node_fault
                    .agent
                    .call::<Vec<HttpCounts>>(&Call::Report(node_fault.id))?,
            );
        }
        Ok(all)
    }

    fn heal(&self) -> Result<(), FaultError> {
        for node_fault in &self.node_faults {
            node_fault.agent.call::<()>(&Call::HealHttp(node_fault.id))?;
        }

        let has_restarted = |node_fault: &&NodeFault| {
            self.fleet.engine.instance(node_fault.node).incarnation != node_fault.incarnation
        };
        match self.node_faults.iter().find(has_restarted) {
            Some(node_fault) => Err(FaultError(format!(
                "it ended early, because `{}` restarted",
                self.fleet.names[node_fault.node]
            ))),
            None => Ok(()),
        }
    }
}

impl Drop for ActiveRequestFault<'_> {
    fn drop(&mut self) {
        for node_fault in &self.node_faults {
            // A fault that cannot be ended expires at its limit.
            let _ = node_fault.agent.call::<()>(&Call::End(node_fault.id));
        }
    }
}
