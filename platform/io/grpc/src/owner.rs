//! Accepts only connections of the user's own processes. Every user of a host can connect to its loopback address, but
//! the kernel knows who owns a connection.

use std::net::SocketAddr;

use futures::StreamExt;
use procfs::net::TcpState;
use rustix::process::{Uid, geteuid};
use tally_supervisor::tcp_sockets;
use tokio::net::TcpListener;

use crate::incoming;
use crate::transport::Connections;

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
    let canonical = |address: SocketAddr| SocketAddr::new(address.ip().to_canonical(), address.port());
    let ends = (canonical(peer), canonical(server));
    let socket = tcp_sockets("self")?.into_iter().find(|socket| {
        // For a closed connection the table names user 0, as if root owned it.
        socket.state == TcpState::Established && (socket.local_address, socket.remote_address) == ends
    });
    socket.map(|socket| Uid::from_raw(socket.uid))
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::CommandExt;
    use std::process::{Command, Stdio};

    use tokio::net::TcpStream;

    use super::*;

    #[test]
    fn a_closed_connection_has_no_owner() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let server = listener.local_addr().unwrap();
        let client = std::net::TcpStream::connect(server).unwrap();
        let (_accepted, peer) = listener.accept().unwrap();
        assert_eq!(owner(peer, server), Some(geteuid()));
        client.shutdown(std::net::Shutdown::Both).unwrap();
        assert_eq!(owner(peer, server), None);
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
