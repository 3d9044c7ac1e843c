//! Nodes that have names of their own. Requests are written for the first, so `Host` and the name in TLS are chosen per connection.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use memchr::memmem::find;

use crate::endpoint::Endpoint;

/// The `Host` header of each node.
#[derive(Debug, Default)]
pub(crate) struct Hosts {
    first: String,
    by_address: BTreeMap<SocketAddr, String>,
}

impl Hosts {
    /// The HTTP `request` with the `Host` of `server`; none if it needs no change. A `Host` that the user chose stays.
    pub(crate) fn rewrite(&self, request: &[u8], server: SocketAddr) -> Option<Vec<u8>> {
        let own = self.by_address.get(&server).filter(|own| **own != self.first)?;
        let head = request[..find(request, b"\r\n\r\n")? + 2].to_ascii_lowercase();
        let line = format!("\r\nhost: {}\r\n", self.first.to_ascii_lowercase());
        let end = find(&head, line.as_bytes())? + line.len() - 2;
        Some(
            [
                &request[..end - self.first.len()],
                own.as_bytes(),
                &request[end..],
            ]
            .concat(),
        )
    }
}

impl Endpoint {
    /// Gives each address its host name and its authority (`host:port`).
    #[must_use]
    pub fn with_names(mut self, names: &[(String, String)]) -> Self {
        let nodes = std::iter::once(self.address)
            .chain(self.others.clone())
            .zip(names);
        self.security = self
            .security
            .map(|tls| tls.with_names(nodes.clone().map(|(address, (host, _))| (address, host.clone()))));
        // Only the versions of HTTP have a name in ALPN.
        if let (Some(_), Some((_, first))) = (self.codec.alpn, names.first()) {
            self.codec.hosts = Some(Arc::new(Hosts {
                first: first.clone(),
                by_address: nodes
                    .map(|(address, (_, authority))| (address, authority.clone()))
                    .collect(),
            }));
        }
        self
    }

    /// `request` as it must be sent to `server`, if that differs.
    pub(crate) fn addressed(&self, request: &[u8], server: SocketAddr) -> Option<Vec<u8>> {
        self.codec.hosts.as_ref()?.rewrite(request, server)
    }
}
