//! Accepts only connections of the user's own processes. Every user of a host can connect to its loopback address, but
//! the kernel knows who owns a connection.

use std::fmt::Write;
use std::net::{IpAddr, SocketAddr};

use futures::StreamExt;
use rustix::process::{Uid, geteuid};
use tokio::net::TcpListener;

use crate::incoming;
use crate::transport::Connections;

/// The kernel's tables of connections (proc_net_tcp.txt), for IPv4 and IPv6. An IPv6 socket may connect to an IPv4 address too.
const TABLES: [&str; 2] = ["/proc/net/tcp", "/proc/net/tcp6"];
/// The state of an open connection. For closed ones the tables name user 0, as if root owned them.
const ESTABLISHED: &str = "01";

/// Like [`incoming()`], but only connections from local processes of the same user or of root. All others are closed silently.
pub fn incoming_of_owner(listener: TcpListener) -> Connections {
    Box::pin(incoming(listener).filter_map(|accepted| async move {
        let stream = match accepted {
            Ok(stream) => stream,
            Err(error) => return Some(Err(error)),
        };
        let (Ok(peer), Ok(server)) = (stream.peer_addr(), stream.local_addr()) else {
            return None;
        };

        let owner = tokio::task::spawn_blocking(move || owner(peer, server)).await;
        let owner = owner.ok().flatten();
        if owner.is_some_and(|owner| owner == geteuid() || owner == Uid::ROOT) {
            return Some(Ok(stream));
        }
        tracing::warn!(%peer, owner = owner.map(Uid::as_raw), "closed a connection from another user");
        None
    }))
}

/// The user who owns the socket at `peer` that is connected to `server`; none if that socket is not on this host.
fn owner(peer: SocketAddr, server: SocketAddr) -> Option<Uid> {
    TABLES
        .iter()
        .filter_map(|table| std::fs::read_to_string(table).ok())
        .find_map(|table| owner_in(&table, peer, server))
}

fn owner_in(table: &str, peer: SocketAddr, server: SocketAddr) -> Option<Uid> {
    table.lines().find_map(|line| {
        let fields: Vec<&str> = line.split_ascii_whitespace().collect();
        // The skipped columns are the row number, queue sizes, timer and retransmissions.
        let &[_, local, remote, ESTABLISHED, _, _, _, owner, ..] = fields.as_slice() else {
            return None;
        };
        // The wanted row is that of the peer's socket, so its local address is the peer's.
        if matches_address(local, peer) && matches_address(remote, server) {
            owner.parse().ok().map(Uid::from_raw)
        } else {
            None
        }
    })
}

/// Whether `text` is this address as the tables write it: hexadecimal words in native byte order, a colon, the port.
/// On a little-endian host, `127.0.0.1:80` is `0100007F:0050`.
fn matches_address(text: &str, address: SocketAddr) -> bool {
    let Some((ip, port)) = text.split_once(':') else {
        return false;
    };
    let hex_words = |bytes: &[u8]| -> String {
        let mut text = String::with_capacity(2 * bytes.len());
        for word in bytes.chunks(4) {
            let word = word.try_into().map_or_default(u32::from_ne_bytes);
            // Writing to a String cannot fail.
            let _ = write!(text, "{word:08X}");
        }
        text
    };
    let is_same_ip = match address.ip() {
        IpAddr::V4(v4) => ip == hex_words(&v4.octets()) || ip == hex_words(&v4.to_ipv6_mapped().octets()),
        IpAddr::V6(v6) => ip == hex_words(&v6.octets()),
    };
    is_same_ip && u16::from_str_radix(port, 16) == Ok(address.port())
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::CommandExt;
    use std::process::{Command, Stdio};

    use tokio::net::TcpStream;

    use super::*;

    /// The table is parsed in the kernel's format, and a closed connection has no owner.
    #[cfg(target_endian = "little")]
    #[test]
    fn owners_are_found_in_the_kernels_table() {
        let table = "  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode\n\
            0: 0100007F:1F90 00000000:0000 0A 00000000:00000000 00:00000000 00000000     0        0 51290 1\n\
            1: 0100007F:C001 0100007F:1F90 01 00000000:00000000 00:00000000 00000000  1000        0 51291 1\n\
            2: 0100007F:C002 0100007F:1F90 04 00000000:00000000 00:00000000 00000000     0        0 0 1\n\
            3: 0000000000000000FFFF00000100007F:C003 0000000000000000FFFF00000100007F:1F90 01 00000000:00000000 00:00000000 00000000  1001        0 51292 1\n";
        let server = "127.0.0.1:8080".parse().unwrap();
        let owner = |port| owner_in(table, SocketAddr::from(([127, 0, 0, 1], port)), server).map(Uid::as_raw);
        assert_eq!(
            [0xC001, 0xC002, 0xC003, 0xC004].map(owner),
            [Some(1000), None, Some(1001), None]
        );
    }

    /// A connection of the same user is accepted, and one of another user is closed. Only root can switch users to test
    /// that.
    #[tokio::test]
    async fn only_the_owner_can_connect() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let mut accepted = std::pin::pin!(incoming_of_owner(listener));
        if geteuid().is_root() {
            let script = format!("exec 3<>/dev/tcp/127.0.0.1/{}; cat <&3", address.port());
            let mut other_user = Command::new("bash")
                .args(["-c", &script])
                .uid(65534)
                .stdout(Stdio::null())
                .spawn()
                .unwrap();
            let ended = tokio::task::spawn_blocking(move || other_user.wait());
            tokio::select! {
                _ = accepted.next() => panic!("a stranger came in"),
                // `cat` ends when its connection is closed.
                ended = ended => assert!(ended.unwrap().unwrap().success()),
            }
        }
        let ours = TcpStream::connect(address).await.unwrap();
        let accepted = accepted.next().await.unwrap().unwrap();
        assert_eq!(accepted.peer_addr().unwrap(), ours.local_addr().unwrap());
    }
}
