//! Rewrites the `Host` header for clusters whose nodes have different host names. Every request is built with the first
//! node's name, which is replaced when the request goes to another node.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use memchr::memmem::find;

/// The `Host` header of each node.
#[derive(Debug, Default)]
pub(crate) struct Hosts {
    /// The `Host` of the first node, with which all requests are written.
    pub(crate) first: String,
    pub(crate) by_address: BTreeMap<SocketAddr, String>,
}

impl Hosts {
    /// The HTTP `request` with the `Host` of `server`; none if it needs no change. A `Host` that the user chose stays.
    pub(crate) fn rewrite(&self, request: &[u8], server: SocketAddr) -> Option<Vec<u8>> {
        let node_host = self
            .by_address
            .get(&server)
            .filter(|node_host| **node_host != self.first)?;
        // The head keeps its last line break, because `Host` may be the last header.
        let head_end = find(request, b"\r\n\r\n")? + "\r\n".len();
        let head = request[..head_end].to_ascii_lowercase();
        let line = format!("\r\nhost: {}\r\n", self.first.to_ascii_lowercase());
        let host_end = find(&head, line.as_bytes())? + line.len() - "\r\n".len();
        let host_start = host_end - self.first.len();
        Some([&request[..host_start], node_host.as_bytes(), &request[host_end..]].concat())
    }
}
