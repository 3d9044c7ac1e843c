//! Puts a proxy in front of programs whose network a fault will break. Without such a fault there is no proxy.

use std::net::{Ipv4Addr, SocketAddr};

use tally_config::{LOAD, Plan, Service};
use tally_core::Primitive;
use tally_programs::reserve_port;
use tally_proxy::{Proxy, Route};
use tally_request::Scope;

use crate::address;
use tally_trial::TrialError;

/// The proxied routes of a trial.
#[derive(Debug, Default)]
pub(crate) struct ProxiedRoutes {
    /// In the order of the proxy's routes.
    pub(crate) all: Vec<Link>,
    pub(crate) proxy: Option<Proxy>,
}

/// The connections from the load or a program to another program.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Link {
    /// A program, or [`LOAD`].
    pub(crate) from: String,
    pub(crate) to: String,
    /// The proxy port that `from` connects to.
    port: u16,
}

impl ProxiedRoutes {
    /// Opens a route for each pair that a fault of the plan can separate. `addresses` are those of the service under load.
    pub(crate) fn open(
        service: &Service,
        plan: &Plan,
        addresses: &[SocketAddr],
        scope: &Scope,
    ) -> Result<Self, TrialError> {
        let is_affected = |from: &str, to: &str| {
            plan.faults.iter().any(|fault| match fault.kind.primitive() {
                Some(Primitive::Network(network)) => network.may_affect(from, to, &fault.selector.among),
                _ => false,
            })
        };
        let trouble = |error: std::io::Error| TrialError::Setup(format!("no way can be opened: {error}"));
        let (mut all, mut routes) = (Vec::new(), Vec::new());
        for (from, to) in service.routes() {
            if !is_affected(from, to) {
                continue;
            }
            let own = scope.ports.iter().find(|(name, _)| name == to);
            let behind = match own {
                Some((_, port)) if from != LOAD => address::own(*port),
                _ => addresses.to_vec(),
            };
            if behind
                .iter()
                .filter(|address| address.is_ipv4() == behind[0].is_ipv4())
                .count()
                > 1
            {
                tracing::warn!(
                    "network faults need a proxy, which sends all load to the first of {behind:?} that accepts it"
                );
            }
            let port = reserve_port().map_err(trouble)?;
            routes.push(Route { port, to: behind });
            all.push(Link {
                from: from.to_owned(),
                to: to.to_owned(),
                port,
            });
        }
        let proxy = if routes.is_empty() {
            None
        } else {
            Some(Proxy::start(routes).map_err(trouble)?)
        };
        Ok(Self { all, proxy })
    }

    /// The proxy addresses for the load, if its route is proxied.
    pub(crate) fn entry(&self) -> Option<Vec<SocketAddr>> {
        let link = self.all.iter().find(|link| link.from == LOAD)?;
        Some(vec![SocketAddr::from((Ipv4Addr::LOCALHOST, link.port))])
    }

    /// Replaces the ports by which `program` reaches other programs with those of its proxied routes.
    pub(crate) fn lead(&self, program: &str, ports: &mut [(String, u16)]) {
        for link in self.all.iter().filter(|link| link.from == program) {
            for (_, port) in ports.iter_mut().filter(|(name, _)| *name == link.to) {
                *port = link.port;
            }
        }
    }
}
