//! The server that requests go to, and how to connect to it.

use std::io;
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use crate::Tls;

/// The protocol of a connection.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Protocol {
    /// HTTP/1.1.
    #[default]
    Http1,
    /// HTTP/2, one request at a time on each connection: over TLS if the server agrees, without TLS by prior knowledge. Requests
    /// are given in HTTP/1.1 format, with bodies of known length.
    Http2,
}

impl Protocol {
    /// The protocol's ALPN name.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Http1 => "http/1.1",
            Self::Http2 => "h2",
        }
    }
}

/// A server.
#[derive(Clone, Debug)]
pub struct Endpoint {
    /// Resolved, so that a caller can see which machine it is.
    pub address: SocketAddr,
    /// Further addresses of the same name. A run sends requests to all in turns; [`crate::fetch`] uses only `address`.
    pub others: Vec<SocketAddr>,
    /// For https.
    pub security: Option<Tls>,
    /// See [`Protocol`].
    pub protocol: Protocol,
}

impl From<SocketAddr> for Endpoint {
    /// Plain HTTP/1.1.
    fn from(address: SocketAddr) -> Self {
        Self {
            address,
            others: Vec::new(),
            security: None,
            protocol: Protocol::Http1,
        }
    }
}

/// Connects and waits for it, at most `timeout`.
pub(crate) fn connect(address: SocketAddr, timeout: Duration) -> io::Result<TcpStream> {
    let stream = TcpStream::connect_timeout(&address, timeout.max(Duration::from_millis(1)))?;
    if met_itself(&stream) {
        return Err(io::Error::new(
            io::ErrorKind::ConnectionRefused,
            "nobody listens there",
        ));
    }
    stream.set_nodelay(true)?;
    Ok(stream)
}

/// Whether the socket connected to itself: possible on one machine while nobody listens on a port of the range
/// for outgoing connections (simultaneous open, RFC 9293, section 3.5), and it would keep the server from returning.
pub(crate) fn met_itself(stream: &TcpStream) -> bool {
    let met = match (stream.local_addr(), stream.peer_addr()) {
        (Ok(local), Ok(peer)) => local == peer,
        _ => false,
    };
    if met {
        // Reset rather than closed: the port is free at once. Without it, a minute later.
        let _ = rustix::net::sockopt::set_socket_linger(stream, Some(Duration::ZERO));
    }
    met
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use rustix::net::{AddressFamily, SocketType, bind, connect, socket};

    use super::*;

    /// A self-connected socket is detected, and its port is free for a server at once.
    #[test]
    fn who_met_itself_leaves_the_port_to_the_server() {
        let reserved = TcpListener::bind("127.0.0.6:0").unwrap();
        let address = reserved.local_addr().unwrap();
        drop(reserved);
        let alone = socket(AddressFamily::INET, SocketType::STREAM, None).unwrap();
        bind(&alone, &address).unwrap();
        connect(&alone, &address).unwrap();
        let stream = TcpStream::from(alone);
        assert!(met_itself(&stream));
        drop(stream);
        let server = TcpListener::bind(address).unwrap();
        let client = TcpStream::connect(address).unwrap();
        assert!(!met_itself(&client));
        drop(server);
    }
}
