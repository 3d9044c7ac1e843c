//! Whether a container accepts connections, as the kernel shows it. For one that Tally cannot probe, that is all there is to see.

use std::net::IpAddr;

use procfs::net::TcpState;
use tally_supervisor::tcp_sockets;

/// Whether a TCP socket listens for other hosts in the network of this process; none if that cannot be read.
pub(super) fn is_listening(process: u64) -> Option<bool> {
    // Docker's name server listens there in every container.
    let is_ipv4_loopback = |address| matches!(address, IpAddr::V4(address) if address.is_loopback());
    let mut sockets = tcp_sockets(process)?.into_iter();
    Some(
        sockets
            .any(|socket| socket.state == TcpState::Listen && !is_ipv4_loopback(socket.local_address.ip())),
    )
}
