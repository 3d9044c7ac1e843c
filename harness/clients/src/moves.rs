//! Servers that change their address during a run, as a pod does when it is replaced.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{PoisonError, RwLock};

/// Maps the address that an endpoint lists for a server to the server's current address.
#[derive(Debug, Default)]
pub struct Moves(RwLock<BTreeMap<SocketAddr, SocketAddr>>);

impl Moves {
    /// Sends new connections for `server` to `address`.
    pub fn set(&self, server: SocketAddr, address: SocketAddr) {
        self.0
            .write()
            .unwrap_or_else(PoisonError::into_inner)
            .insert(server, address);
    }

    pub(crate) fn current(&self, server: SocketAddr) -> SocketAddr {
        *self
            .0
            .read()
            .unwrap_or_else(PoisonError::into_inner)
            .get(&server)
            .unwrap_or(&server)
    }
}
