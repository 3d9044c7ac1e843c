//! The two ends of a route, which may be in different network namespaces.

use std::fmt::Debug;
use std::io;
use std::net::SocketAddr;
use std::os::fd::OwnedFd;
use std::sync::Arc;

use rustix::net::{AddressFamily, SocketFlags, SocketType, socket_with};

/// A network namespace other than that of this process.
pub trait Network: Debug + Send + Sync {
    /// A new TCP socket in it, of the family of `address`.
    ///
    /// # Errors
    /// If none can be created.
    fn socket(&self, address: SocketAddr) -> io::Result<OwnedFd>;
}

/// The listening port and the destination of a route.
#[derive(Clone, Debug, Default)]
pub struct Route {
    /// The loopback port (127.0.0.1) to listen on; 0 for any port, which then cannot be closed and reopened by a fault.
    pub port: u16,
    /// The network namespace of `port`; `None` for that of this process.
    pub listen_in: Option<Arc<dyn Network>>,
    /// Addresses of the program, tried in this order for each connection.
    pub to: Vec<SocketAddr>,
    /// The network namespace of the program's addresses; `None` for that of this process.
    pub connect_in: Option<Arc<dyn Network>>,
    /// Whether it listens on all addresses, instead of the loopback. Only for the network of a container.
    pub listens_everywhere: bool,
    /// Whether it follows the HTTP requests of its connections, so that it can take an [`HttpFault`](crate::HttpFault).
    pub is_http: bool,
}

/// A socket for `address` in `network`.
pub(crate) fn socket(network: Option<&dyn Network>, address: SocketAddr) -> io::Result<OwnedFd> {
    let family = if address.is_ipv4() {
        AddressFamily::INET
    } else {
        AddressFamily::INET6
    };
    match network {
        Some(network) => network.socket(address),
        None => Ok(socket_with(
            family,
            SocketType::STREAM,
            SocketFlags::CLOEXEC,
            None,
        )?),
    }
}
