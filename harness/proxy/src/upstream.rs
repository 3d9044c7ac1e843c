//! Opens a connection from the proxy to the program.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::net::{TcpSocket, TcpStream};
use tokio::task::JoinSet;

use crate::fault::NetworkFault;
use crate::link::Link;
use crate::relay::Lane;
use crate::route::socket;

/// How long one address of the program may take to be reached.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// A local program accepts a connection within this time unless its listen queue is full.
const LOCAL_ACCEPT_TIME: Duration = Duration::from_millis(10);

/// Connects to the program, after any delay that the active faults add.
pub(crate) async fn reach(link: &Link, number: u64) -> io::Result<TcpStream> {
    let mut state = link.state();
    let blocks = |fault: NetworkFault| fault.blocks(true);
    state.borrow().only(blocks).count(number, 0);
    let faults = state
        .wait_for(|faults| !faults.any(blocks))
        .await
        .map(|faults| faults.clone())
        .unwrap_or_default();
    // The delays of SYN and SYN-ACK.
    let handshake_nanos = [true, false].map(|upstream| {
        let lane = Lane {
            upstream,
            connection: number,
        };
        faults
            .slowdown(upstream)
            .map_or(0, |(slowdown, seed)| slowdown.connecting(&mut lane.rng(!seed)))
    });
    let handshake_nanos = handshake_nanos[0].saturating_add(handshake_nanos[1]);
    if handshake_nanos > 0 {
        faults
            .only(|fault| matches!(fault, NetworkFault::Slow(..)))
            .count(number, 0);
        tokio::select! {
            () = link.clock.until(link.now().saturating_add(handshake_nanos)) => {}
            _healed = state.changed() => {}
        }
    }
    let mut last_error = io::Error::other("the program has no address");
    for address in &link.route.to {
        match connect(link, *address).await {
            Ok(program) => return Ok(program),
            Err(error) => last_error = error,
        }
    }
    Err(last_error)
}

async fn connect(link: &Link, address: SocketAddr) -> io::Result<TcpStream> {
    let program = tokio::time::timeout(CONNECT_TIMEOUT, race_attempts(link, address)).await??;
    program.set_nodelay(true)?;
    Ok(program)
}

/// Returns the result of the first connection attempt to finish. For a local address, another attempt starts whenever
/// the previous one is not answered soon: if a program accepts too slowly, the kernel drops some SYNs and retries
/// them only a second later. A direct client would wait before it sends, but the proxy's client is connected already.
async fn race_attempts(link: &Link, address: SocketAddr) -> io::Result<TcpStream> {
    let mut tries = JoinSet::new();
    let mut pause = LOCAL_ACCEPT_TIME;
    let is_local = address.ip().is_loopback() || link.route.connect_in.is_some();
    loop {
        let socket = std::net::TcpStream::from(socket(link.route.connect_in.as_deref(), address)?);
        socket.set_nonblocking(true)?;
        tries.spawn(TcpSocket::from_std_stream(socket).connect(address));
        tokio::select! {
            Some(Ok(connected)) = tries.join_next() => return connected,
            () = tokio::time::sleep(pause), if is_local => pause *= 2,
        }
    }
}
