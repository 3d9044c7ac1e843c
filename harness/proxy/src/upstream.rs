//! Opens a connection from the proxy to the program.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::net::{TcpSocket, TcpStream};
use tokio::task::JoinSet;

use crate::fault::NetworkFault;
use crate::link::{Faults, Link};
use crate::relay::Flow;
use crate::route::socket;

/// How long one address of the program may take to be reached.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// A local program accepts a connection within this time unless its listen queue is full.
const LOCAL_ACCEPT_TIME: Duration = Duration::from_millis(10);

/// Connects to the program, after any delay that the active faults add.
pub(crate) async fn reach(link: &Link, connection_number: u64) -> io::Result<TcpStream> {
    let delayed_by = delay_handshake(link, connection_number).await;

    let mut last_error = io::Error::other("the program has no address");
    for address in &link.route.to {
        match connect(link, *address).await {
            Ok(program) => {
                // A delay on the way to a program that is not there has tested nothing.
                delayed_by.record_affected(connection_number, 0);
                return Ok(program);
            }
            // A machine without IPv6 gives this for every such address.
            Err(error) if address.is_ipv6() && error.kind() == io::ErrorKind::AddrNotAvailable => {
                last_error = error;
            }
            Err(error) => {
                link.note_shortage(&error);
                last_error = error;
            }
        }
    }
    Err(last_error)
}

/// Waits until no fault blocks the way to the program, and then as long as a handshake takes on the slow link.
/// Returns the faults that have slowed it.
async fn delay_handshake(link: &Link, connection_number: u64) -> Faults {
    let mut fault_watch = link.watch_faults();
    let blocks_upstream = |fault: NetworkFault| fault.blocks(true);
    // A blocked handshake counts as an affected connection, although it has no bytes yet.
    fault_watch
        .borrow()
        .only(blocks_upstream)
        .record_affected(connection_number, 0);
    let faults = fault_watch
        .wait_for(|faults| !faults.any(blocks_upstream))
        .await
        .map_or_default(|faults| faults.clone());

    // The seed is inverted so that these draws differ from those for the data of the connection.
    let [syn_nanos, syn_ack_nanos] = [true, false].map(|upstream| {
        let flow = Flow {
            upstream,
            connection: connection_number,
        };
        faults.slowdown(upstream).map_or(0, |(slowdown, seed)| {
            slowdown.handshake_transit_time(&mut flow.rng(!seed))
        })
    });
    let handshake_nanos = syn_nanos.saturating_add(syn_ack_nanos);
    if handshake_nanos == 0 {
        return Faults::default();
    }
    tokio::select! {
        () = link.clock.until(link.now().saturating_add(handshake_nanos)) => {}
        _faults_changed = fault_watch.changed() => {}
    }
    faults.only(|fault| matches!(fault, NetworkFault::Slow(..)))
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
    let mut attempts = JoinSet::new();
    let mut pause = LOCAL_ACCEPT_TIME;
    // Another network namespace is on this machine too.
    let is_local = address.ip().is_loopback() || link.route.connect_in.is_some();
    loop {
        let socket = std::net::TcpStream::from(socket(link.route.connect_in.as_deref(), address)?);
        socket.set_nonblocking(true)?;
        attempts.spawn(TcpSocket::from_std_stream(socket).connect(address));
        tokio::select! {
            Some(Ok(connected)) = attempts.join_next() => return connected,
            () = tokio::time::sleep(pause), if is_local => pause *= 2,
        }
    }
}
