//! A client's connection, the matching connection from the proxy to the program, and what a fault does to both.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::net::TcpStream;
use tokio::sync::watch::Receiver;
use tokio::task::JoinSet;

use crate::harm::Harm;
use crate::pass::{Lane, pass};
use crate::schedule::Slowdown;
use crate::way::{State, Way};

/// How long one address of the program may take to be reached.
const REACH: Duration = Duration::from_secs(10);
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

/// Serves a client until it, the program or the way ends the connection.
pub(crate) async fn serve(way: &Way, mut client: TcpStream, number: u64) {
    let mut state = way.state();
    let begun = state.borrow_and_update().turn;
    let reached = tokio::select! {
        end = broken(&mut state, begun) => Err(end),
        reached = reach(way, number) => reached.map_err(|_| End::Reset),
    };
    let mut program = match reached {
        Ok(program) => program,
        Err(_) => {
            if is_broken(&way.state().borrow()) {
                way.broke(number);
            }
            // If the reset cannot be set up, the socket is closed normally, which ends the connection too.
            let _closes = client.set_zero_linger();
            return;
        }
    };
    way.reached();
    let end = {
        let (from_client, to_client) = client.split();
        let (from_program, to_program) = program.split();
        let lane = |there| Lane {
            there,
            connection: number,
        };
        tokio::select! {
            end = broken(&mut state, begun) => end,
            passed = async { tokio::try_join!(
                pass(way, lane(true), from_client, to_program),
                pass(way, lane(false), from_program, to_client),
            ) } => if passed.is_ok() { End::Closed } else { End::Reset },
        }
    };
    match end {
        End::Closed => {}
        End::Reset => {
            if is_broken(&way.state().borrow()) {
                way.broke(number);
            }
            let _closes = (client.set_zero_linger(), program.set_zero_linger());
        }
        End::HalfOpen => {
            way.broke(number);
            drop(program);
            let turn = state.borrow_and_update().turn;
            let _ended = state.wait_for(|now| now.turn != turn).await;
            let _closes = client.set_zero_linger();
        }
    }
}

/// Whether connections are reset now.
fn is_broken(state: &State) -> bool {
    matches!(state.harm, Some(Harm::Refuse | Harm::Reset))
}

/// Waits until the way breaks a connection that was made in the turn `begun`.
async fn broken(state: &mut Receiver<State>, begun: u64) -> End {
    let breaks = |now: &State| is_broken(now) || (now.harm == Some(Harm::HalfOpen) && now.turn > begun);
    match state.wait_for(breaks).await.map(|now| is_broken(&now)) {
        Ok(false) => End::HalfOpen,
        Ok(true) | Err(_) => End::Reset,
    }
}

/// Connects to the program, after any delay that the current fault adds.
async fn reach(way: &Way, number: u64) -> io::Result<TcpStream> {
    let mut state = way.state();
    let silent = |now: &State| now.harm.is_some_and(|harm| harm.silences(true));
    if silent(&state.borrow_and_update()) {
        way.held(number, 0);
        let _over = state.wait_for(|now| !silent(now)).await;
    }
    let now = *state.borrow_and_update();
    if let Some(Harm::Slow(slow, direction)) = now.harm {
        // The delays of SYN and SYN-ACK.
        let takes = [true, false].map(|there| {
            let mut rng = Lane {
                there,
                connection: number,
            }
            .chance(!now.seed);
            Slowdown::of(&slow, direction, there).map_or(0, |course| course.connecting(&mut rng))
        });
        let takes = takes[0].saturating_add(takes[1]);
        if takes > 0 {
            way.held(number, 0);
        }
        let due = way.now().saturating_add(takes);
        tokio::select! {
            () = way.clock.until(due) => {}
            _healed = state.changed() => {}
        }
    }
    let mut trouble = io::Error::other("the program has no address");
    for address in &way.to {
        match connect(*address).await {
            Ok(program) => return Ok(program),
            Err(error) => trouble = error,
        }
    }
    Err(trouble)
}

async fn connect(address: SocketAddr) -> io::Result<TcpStream> {
    let program = tokio::time::timeout(REACH, first(address)).await??;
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
