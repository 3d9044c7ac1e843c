//! The server that requests go to, and how to connect to it.

use std::io;
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::time::Duration;

use crate::codec::{Codec, CodecFactory, Link};
use crate::named::Hosts;
use crate::tls::Tls;

/// A server.
#[derive(Clone, Debug)]
pub struct Endpoint {
    /// Resolved, so that a caller can see which machine it is.
    pub address: SocketAddr,
    /// Further addresses of the same name. A run sends requests to all in turns; [`crate::fetch`] uses only `address`.
    pub others: Vec<SocketAddr>,
    /// For https.
    pub security: Option<Tls>,
    /// The wire protocol.
    pub codec: CodecFactory,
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
        // Only HTTP has a `Host` header, and only the HTTP codecs have an ALPN name.
        let is_http = self.codec.alpn.is_some();
        if is_http && let Some((_, first_authority)) = names.first() {
            self.codec.hosts = Some(Arc::new(Hosts {
                first: first_authority.clone(),
                by_address: nodes
                    .map(|(address, (_, authority))| (address, authority.clone()))
                    .collect(),
            }));
        }
        self
    }

    /// `request` with the `Host` header of `server`; none if it needs no change.
    pub(crate) fn with_host_header(&self, request: &[u8], server: SocketAddr) -> Option<Vec<u8>> {
        self.codec.hosts.as_ref()?.rewrite(request, server)
    }

    /// The TLS settings, offering the codec's protocol.
    pub(crate) fn tls(&self) -> Option<Tls> {
        Some(
            self.security
                .as_ref()?
                .offering(self.codec.alpn, self.codec.start_tls),
        )
    }

    /// The codec of a new connection; its greeting is appended to `out`.
    pub(crate) fn open_codec(
        &self,
        server: SocketAddr,
        response_limit: usize,
        out: &mut Vec<u8>,
    ) -> Box<dyn Codec> {
        let is_secure = self.security.is_some();
        self.codec.open(
            Link {
                server,
                is_secure,
                response_limit,
            },
            out,
        )
    }
}

impl From<SocketAddr> for Endpoint {
    /// Plain HTTP/1.1.
    fn from(address: SocketAddr) -> Self {
        Self {
            address,
            others: Vec::new(),
            security: None,
            codec: CodecFactory::http1(),
        }
    }
}

/// Connects and waits for it, at most `timeout`.
pub(crate) fn connect(address: SocketAddr, timeout: Duration) -> io::Result<TcpStream> {
    let stream = TcpStream::connect_timeout(&address, timeout.max(Duration::from_millis(1)))?;
    if is_self_connected(&stream) {
        return Err(io::Error::new(
            io::ErrorKind::ConnectionRefused,
            "nothing listens there",
        ));
    }
    stream.set_nodelay(true)?;
    Ok(stream)
}

/// Whether the socket has connected to itself. If nothing listens on a local port in the ephemeral range, the kernel
/// may pick that same port as the source (simultaneous open, RFC 9293, section 3.5). The socket would then keep a
/// restarting server from binding its port. Such a socket is also set to close with a reset.
pub(crate) fn is_self_connected(stream: &TcpStream) -> bool {
    let is_self = match (stream.local_addr(), stream.peer_addr()) {
        (Ok(local), Ok(peer)) => local == peer,
        _ => false,
    };
    if is_self {
        // Closing with a reset frees the port at once; an orderly close would hold it for a minute.
        let _ = rustix::net::sockopt::set_socket_linger(stream, Some(Duration::ZERO));
    }
    is_self
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use rustix::net::{AddressFamily, SocketType, bind, connect, socket};

    use super::*;

    /// A self-connected socket is detected, and its port is free for a server at once.
    #[test]
    fn who_is_self_connected_leaves_the_port_to_the_server() {
        let reserved = TcpListener::bind("127.0.0.6:0").unwrap();
        let address = reserved.local_addr().unwrap();
        drop(reserved);
        let alone = socket(AddressFamily::INET, SocketType::STREAM, None).unwrap();
        bind(&alone, &address).unwrap();
        connect(&alone, &address).unwrap();
        let stream = TcpStream::from(alone);
        assert!(is_self_connected(&stream));
        drop(stream);
        let server = TcpListener::bind(address).unwrap();
        let client = TcpStream::connect(address).unwrap();
        assert!(!is_self_connected(&client));
        drop(server);
    }
}
