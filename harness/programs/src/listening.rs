//! Tells who listens on TCP ports.

use std::collections::BTreeSet;

use procfs::net::{TcpNetEntry, TcpState};
use procfs::process::{FDTarget, Process};
use tally_supervisor::tcp_sockets;

/// Whether this process is seen to hold a listening socket.
pub(crate) fn is_listening(id: u32) -> bool {
    let Ok(descriptors) = Process::new(id as i32).and_then(|process| process.fd()) else {
        return false;
    };
    let open: Vec<FDTarget> = descriptors
        .flatten()
        .map(|descriptor| descriptor.target)
        .collect();
    listeners(id).any(|socket| open.contains(&FDTarget::Socket(socket.inode)))
}

/// The TCP ports on which a server of this host accepts connections to a loopback address.
pub fn loopback_listeners() -> BTreeSet<u16> {
    listeners("self")
        .map(|socket| socket.local_address)
        .filter(|address| address.ip().is_loopback() || address.ip().is_unspecified())
        .map(|address| address.port())
        .collect()
}

fn listeners(process: impl std::fmt::Display) -> impl Iterator<Item = TcpNetEntry> {
    let sockets = tcp_sockets(process).into_iter().flatten();
    sockets.filter(|socket| socket.state == TcpState::Listen)
}
