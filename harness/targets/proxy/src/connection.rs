//! A client's connection, the matching connection from the proxy to the program, and what a fault does to both.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::net::TcpStream;
use tokio::sync::watch::Receiver;
use tokio::task::JoinSet;

use crate::fault::NetworkFault;
use crate::link::{Link, State};
use crate::relay::{Lane, relay};
use crate::slowdown::Slowdown;

/// How long one address of the program may take to be reached.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// A local program accepts a connection within this time unless its listen queue is full.
const SOON: Duration = Duration::from_millis(10);

/// How a connection ends.
enum End {
    /// Both directions were closed normally.
    Closed,
    /// The remaining sides get a reset.
    Reset,
    /// The program's side is ended; the client is not notified.
    HalfOpen,
}

/// Serves a client until it, the program or the link ends the connection.
pub(crate) async fn serve(link: &Link, mut client: TcpStream, number: u64) {
    let mut state = link.state();
    let begun = state.borrow_and_update().generation;
    let reached = tokio::select! {
        end = broken(&mut state, begun) => Err(end),
        reached = reach(link, number) => reached.map_err(|_| End::Reset),
    };
    let mut program = match reached {
        Ok(program) => program,
        Err(_) => {
            if is_broken(&link.state().borrow()) {
                link.broke(number);
            }
            // If the reset cannot be set up, the socket is closed normally, which ends the connection too.
            let _closes = client.set_zero_linger();
            return;
        }
    };
    link.reached();
    let end = {
        let (from_client, to_client) = client.split();
        let (from_program, to_program) = program.split();
        let lane = |upstream| Lane {
            upstream,
            connection: number,
        };
        tokio::select! {
            end = broken(&mut state, begun) => end,
            passed = async { tokio::try_join!(
                relay(link, lane(true), from_client, to_program),
                relay(link, lane(false), from_program, to_client),
            ) } => if passed.is_ok() { End::Closed } else { End::Reset },
        }
    };
    match end {
        End::Closed => {}
        End::Reset => {
            if is_broken(&link.state().borrow()) {
                link.broke(number);
            }
            let _closes = (client.set_zero_linger(), program.set_zero_linger());
        }
        End::HalfOpen => {
            link.broke(number);
            drop(program);
            let generation = state.borrow_and_update().generation;
            let _ended = state.wait_for(|now| now.generation != generation).await;
            let _closes = client.set_zero_linger();
        }
    }
}

/// Whether connections are reset now.
fn is_broken(state: &State) -> bool {
    matches!(state.fault, Some(NetworkFault::Refuse | NetworkFault::Reset))
}

/// Waits until the link breaks a connection that was made in the turn `begun`.
async fn broken(state: &mut Receiver<State>, begun: u64) -> End {
    let breaks =
        |now: &State| is_broken(now) || (now.fault == Some(NetworkFault::HalfOpen) && now.generation > begun);
    match state.wait_for(breaks).await.map(|now| is_broken(&now)) {
        Ok(false) => End::HalfOpen,
        Ok(true) | Err(_) => End::Reset,
    }
}

/// Connects to the program, after any delay that the current fault adds.
async fn reach(link: &Link, number: u64) -> io::Result<TcpStream> {
    let mut state = link.state();
    let blocked = |now: &State| now.fault.is_some_and(|fault| fault.blocks(true));
    if blocked(&state.borrow_and_update()) {
        link.held(number, 0);
        let _over = state.wait_for(|now| !blocked(now)).await;
    }
    let now = *state.borrow_and_update();
    if let Some(NetworkFault::Slow(slow, direction)) = now.fault {
        // The delays of SYN and SYN-ACK.
        let takes = [true, false].map(|upstream| {
            let mut rng = Lane {
                upstream,
                connection: number,
            }
            .rng(!now.seed);
            Slowdown::of(&slow, direction, upstream).map_or(0, |slowdown| slowdown.connecting(&mut rng))
        });
        let takes = takes[0].saturating_add(takes[1]);
        if takes > 0 {
            link.held(number, 0);
        }
        let due = link.now().saturating_add(takes);
        tokio::select! {
            () = link.clock.until(due) => {}
            _healed = state.changed() => {}
        }
    }
    let mut last_error = io::Error::other("the program has no address");
    for address in &link.to {
        match connect(*address).await {
            Ok(program) => return Ok(program),
            Err(error) => last_error = error,
        }
    }
    Err(last_error)
}

async fn connect(address: SocketAddr) -> io::Result<TcpStream> {
    let program = tokio::time::timeout(CONNECT_TIMEOUT, first(address)).await??;
    program.set_nodelay(true)?;
    Ok(program)
}

/// Connects; to a local address, starts another attempt whenever the previous one is not answered soon. If a program accepts too
/// slowly, the kernel drops some connections and retries them a second later. Without the proxy the client would wait before it
/// sends, but here it is connected already.
async fn first(address: SocketAddr) -> io::Result<TcpStream> {
    let mut tries = JoinSet::new();
    let mut pause = SOON;
    loop {
        tries.spawn(TcpStream::connect(address));
        tokio::select! {
            Some(Ok(connected)) = tries.join_next() => return connected,
            () = tokio::time::sleep(pause), if address.ip().is_loopback() => pause *= 2,
        }
    }
}
