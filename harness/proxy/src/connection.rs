//! A client's connection, the matching connection from the proxy to the program, and what a fault does to both.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::net::{TcpSocket, TcpStream};
use tokio::sync::watch::Receiver;
use tokio::task::JoinSet;

use crate::fault::NetworkFault;
use crate::link::{Faults, Link};
use crate::relay::{Lane, relay};
use crate::route::socket;

/// How long one address of the program may take to be reached.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// A local program accepts a connection within this time unless its listen queue is full.
const SOON: Duration = Duration::from_millis(10);

/// How a connection ends.
enum End {
    /// Both directions were closed normally.
    Closed,
    /// One side is gone, so the other gets a reset.
    Failed,
    /// These faults reset both sides.
    Reset(Faults),
    /// These faults end the program's side; the client is not notified.
    HalfOpen(Faults),
}

/// Serves a client until it, the program or the link ends the connection.
pub(crate) async fn serve(link: &Link, mut client: TcpStream, number: u64) {
    let mut state = link.state();
    let earlier = state.borrow_and_update().clone();
    let mut program = None;

    let pass = async {
        let (from_program, to_program) = program.insert(reach(link, number).await?).split();
        link.status.note(|status| status.reached += 1);
        let (from_client, to_client) = client.split();
        let lane = |upstream| Lane {
            upstream,
            connection: number,
        };
        tokio::try_join!(
            relay(link, lane(true), from_client, to_program),
            relay(link, lane(false), from_program, to_client),
        )
    };
    let end = tokio::select! {
        biased;
        end = broken(&mut state, &earlier) => end,
        passed = pass => if passed.is_ok() { End::Closed } else { End::Failed },
    };

    match end {
        End::Closed => return,
        End::Failed => {
            // A reset does not cross a partition either.
            let is_cut = |now: &Faults| now.any(|fault| fault.blocks(true) && fault.blocks(false));
            let _healed = state.wait_for(|now| !is_cut(now)).await;
        }
        End::Reset(faults) => faults.count(number, 0),
        End::HalfOpen(faults) => {
            faults.count(number, 0);
            program = None;
            let _healed = state.wait_for(|now| !faults.without(now).0.is_empty()).await;
        }
    }

    for stream in program.iter().chain([&client]) {
        // If the reset cannot be set up, the socket is closed normally, which ends the connection too.
        let _closes = stream.set_zero_linger();
    }
}

/// Waits until the link breaks a connection that was made while the faults `earlier` were active.
async fn broken(state: &mut Receiver<Faults>, earlier: &Faults) -> End {
    loop {
        let now = state.borrow_and_update().clone();
        let resets = now.only(|fault| matches!(fault, NetworkFault::Refuse | NetworkFault::Reset));
        let half_open = now.only(|fault| fault == NetworkFault::HalfOpen).without(earlier);
        if resets.0.is_empty() && !half_open.0.is_empty() {
            return End::HalfOpen(half_open);
        }
        if !resets.0.is_empty() || state.changed().await.is_err() {
            return End::Reset(resets);
        }
    }
}

/// Connects to the program, after any delay that the active faults add.
async fn reach(link: &Link, number: u64) -> io::Result<TcpStream> {
    let mut state = link.state();
    let blocks = |fault: NetworkFault| fault.blocks(true);
    state.borrow().only(blocks).count(number, 0);
    let now = state
        .wait_for(|now| !now.any(blocks))
        .await
        .map(|now| now.clone())
        .unwrap_or_default();
    // The delays of SYN and SYN-ACK.
    let takes = [true, false].map(|upstream| {
        let lane = Lane {
            upstream,
            connection: number,
        };
        now.slowdown(upstream)
            .map_or(0, |(slowdown, seed)| slowdown.connecting(&mut lane.rng(!seed)))
    });
    let takes = takes[0].saturating_add(takes[1]);
    if takes > 0 {
        now.only(|fault| matches!(fault, NetworkFault::Slow(..)))
            .count(number, 0);
        tokio::select! {
            () = link.clock.until(link.now().saturating_add(takes)) => {}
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
    let program = tokio::time::timeout(CONNECT_TIMEOUT, first(link, address)).await??;
    program.set_nodelay(true)?;
    Ok(program)
}

/// Connects; to a local address, starts another attempt whenever the previous one is not answered soon. If a program accepts too
/// slowly, the kernel drops some connections and retries them a second later. Without the proxy the client would wait before it
/// sends, but here it is connected already.
async fn first(link: &Link, address: SocketAddr) -> io::Result<TcpStream> {
    let mut tries = JoinSet::new();
    let mut pause = SOON;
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
