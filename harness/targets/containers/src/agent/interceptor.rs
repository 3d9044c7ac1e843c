//! A proxy in the network of a container, through which the HTTP requests of its peers pass.

use std::io;
use std::net::Ipv4Addr;

use serde::{Deserialize, Serialize};
use tally_network::{Redirect, Redirection};
use tally_proxy::{Proxy, Route};

/// The connections of one peer to one port.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct InterceptedLink {
    /// The addresses of the peer.
    pub(crate) client: Vec<Ipv4Addr>,
    pub(crate) port: u16,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct InterceptorSpec {
    /// The addresses of the container.
    pub(crate) addresses: Vec<Ipv4Addr>,
    /// Each link becomes the route of the proxy with the same index.
    pub(crate) links: Vec<InterceptedLink>,
}

pub(super) struct Interceptor {
    /// Diverts the peers' connections to the proxy. It is dropped first, so that none is diverted to a closed port.
    redirect: Redirect,
    pub(super) proxy: Proxy,
}

impl Interceptor {
    /// Starts the proxy. Call it in the container's network namespace, which the proxy's threads then inherit.
    pub(super) fn open(spec: &InterceptorSpec) -> io::Result<Self> {
        let route = |link: &InterceptedLink| Route {
            to: spec
                .addresses
                .iter()
                .map(|address| (*address, link.port).into())
                .collect(),
            listens_everywhere: true,
            is_http: true,
            ..Route::default()
        };
        let interceptor = Self {
            redirect: Redirect::open()?,
            proxy: Proxy::start(spec.links.iter().map(route).collect())?,
        };
        interceptor.update_clients(spec)?;
        Ok(interceptor)
    }

    /// Diverts the connections from the peers' current addresses. Call it in the container's network namespace.
    pub(super) fn update_clients(&self, spec: &InterceptorSpec) -> io::Result<()> {
        let mut redirections = Vec::new();
        for (route_index, link) in spec.links.iter().enumerate() {
            redirections.extend(link.client.iter().map(|client| Redirection {
                client: *client,
                port: link.port,
                to_port: self.proxy.port(route_index),
            }));
        }
        self.redirect.set(&redirections)
    }
}
