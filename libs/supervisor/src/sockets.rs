//! Reads the kernel's tables of TCP sockets (proc_net(5)).

use std::net::SocketAddr;

use procfs::net::{TcpNetEntries, TcpNetEntry};
use procfs::{FromReadSI as _, current_system_info};

/// The TCP sockets in the network namespace of `process`, which is a name in `/proc`, such as an id or `thread-self`; none if they
/// cannot be read. An IPv4 address is given as one, even if its socket is of IPv6.
pub fn tcp_sockets(process: impl std::fmt::Display) -> Option<Vec<TcpNetEntry>> {
    let read =
        |table| TcpNetEntries::from_file(format!("/proc/{process}/net/{table}"), current_system_info());
    let mut sockets = read("tcp").ok()?.0;
    // A kernel without IPv6 has no table for it.
    sockets.extend(read("tcp6").map_or_default(|table| table.0));
    for socket in &mut sockets {
        for address in [&mut socket.local_address, &mut socket.remote_address] {
            *address = SocketAddr::new(address.ip().to_canonical(), address.port());
        }
    }
    Some(sockets)
}

#[cfg(test)]
mod tests {
    use std::net::{Ipv4Addr, TcpListener, TcpStream};

    use procfs::net::TcpState;

    use super::*;

    #[test]
    fn a_connection_has_the_same_addresses_from_both_families() {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let server = listener.local_addr().unwrap();
        let plain = TcpStream::connect(server).unwrap();
        // This fails on a kernel without IPv6.
        let mapped = TcpStream::connect((Ipv4Addr::LOCALHOST.to_ipv6_mapped(), server.port()));
        for client in [plain].into_iter().chain(mapped) {
            let local = SocketAddr::from((Ipv4Addr::LOCALHOST, client.local_addr().unwrap().port()));
            let is_client = |socket: &TcpNetEntry| {
                (socket.local_address, socket.remote_address, &socket.state)
                    == (local, server, &TcpState::Established)
            };
            // The table is read in pages, and may skip a row while other tests open and close sockets.
            assert!((0..100).any(|_| tcp_sockets("self").unwrap().iter().any(is_client)));
        }
        assert!(tcp_sockets(u32::MAX).is_none());
    }
}
