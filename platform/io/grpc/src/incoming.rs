//! Connections that a gRPC server accepts.

use tokio::net::TcpListener;
use tonic::transport::server::TcpIncoming;

use crate::transport::Connections;

/// The connections of `listener`, with `TCP_NODELAY`. The accept queue is as long as the kernel allows
/// (`net.core.somaxconn`); the 128 of the standard library turn away part of a burst for a second.
///
/// `Server::tcp_nodelay` has no effect on a server that is given its connections. Without the option, sends on an accepted
/// connection can wait for an acknowledgement for up to 40 ms (Nagle's algorithm, RFC 896, with delayed acknowledgements,
/// RFC 1122, section 4.2.3.2).
pub fn incoming(listener: TcpListener) -> Connections {
    // Listening again only changes the length of the queue; if that fails, the old length works too.
    let _best_effort = rustix::net::listen(&listener, i32::MAX);
    Box::pin(TcpIncoming::from(listener).with_nodelay(Some(true)))
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;
    use std::time::Duration;

    use tokio::net::TcpStream;
    use tokio_stream::StreamExt as _;

    use super::*;

    #[tokio::test]
    async fn an_accepted_connection_sends_at_once() {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let _peer = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let accepted = incoming(listener).next().await.unwrap().unwrap();
        assert!(accepted.nodelay().unwrap());
    }

    /// A burst of connections waits while nobody accepts.
    #[tokio::test]
    async fn a_burst_of_connections_waits() {
        let allowed = std::fs::read_to_string("/proc/sys/net/core/somaxconn").unwrap();
        let burst = allowed.trim().parse::<usize>().unwrap().min(300);
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let address = listener.local_addr().unwrap();
        let _nobody_accepts = incoming(listener);
        let mut waiting = Vec::new();
        for _ in 0..burst {
            let connected = tokio::time::timeout(Duration::from_secs(20), TcpStream::connect(address)).await;
            waiting.push(connected.expect("turned away").unwrap());
        }
    }
}
