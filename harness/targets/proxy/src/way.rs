//! One route of the proxy: the port that it listens on, the program behind it, and the fault in between.

use std::io;
use std::net::{SocketAddr, TcpListener};
use std::sync::atomic::AtomicUsize;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use rand::Rng;
use rustix::net::{Shutdown, listen, shutdown};
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::clock::Clock;
use crate::connection;
use crate::counts::Ledger;
use crate::harm::Harm;
use crate::pass::Lane;
use crate::schedule::Slowdown;

/// Length of the listen queue.
pub(crate) const BACKLOG: i32 = 4_096;
/// Delay after a failed accept; file descriptors become free as other connections end.
const PAUSE: Duration = Duration::from_millis(50);

/// The current fault of a route.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct State {
    pub(crate) harm: Option<Harm>,
    pub(crate) seed: u64,
    /// Grows with every change.
    pub(crate) turn: u64,
}

#[derive(Debug)]
pub(crate) struct Way {
    /// Addresses of the program, tried in this order.
    pub(crate) to: Vec<SocketAddr>,
    pub(crate) ledger: Ledger,
    pub(crate) clock: Arc<Clock>,
    /// Bytes that its connections hold back.
    pub(crate) buffered: AtomicUsize,
    state: watch::Sender<State>,
    /// When each direction has nothing more to send.
    free: Mutex<[u64; 2]>,
    /// Connections that were hurt since the last change, by number.
    hurt: Mutex<Vec<u64>>,
}

impl Way {
    pub(crate) fn new(to: Vec<SocketAddr>, clock: Arc<Clock>) -> Self {
        Self {
            to,
            ledger: Ledger::default(),
            clock,
            buffered: AtomicUsize::new(0),
            state: watch::Sender::default(),
            free: Mutex::default(),
            hurt: Mutex::default(),
        }
    }

    /// Replaces the current harm; each new harm resets the counts.
    pub(crate) fn change(&self, harm: Option<Harm>, seed: u64) {
        if harm.is_some() {
            self.hurt.lock().unwrap_or_else(PoisonError::into_inner).clear();
            self.ledger.note(|counts| {
                (counts.connections, counts.bytes, counts.longest) = (0, 0, 0);
            });
        }
        self.state.send_modify(|now| {
            *now = State {
                harm,
                seed,
                turn: now.turn + 1,
            }
        });
    }

    pub(crate) fn state(&self) -> watch::Receiver<State> {
        self.state.subscribe()
    }

    /// Nanoseconds since the proxy was started.
    pub(crate) fn now(&self) -> u64 {
        self.clock.now()
    }

    /// See [`Slowdown::arrival`].
    pub(crate) fn arrival(
        &self,
        course: &Slowdown,
        lane: Lane,
        (now, bytes): (u64, usize),
        last: &mut u64,
        rng: &mut impl Rng,
    ) -> u64 {
        let mut free = self.free.lock().unwrap_or_else(PoisonError::into_inner);
        course.arrival(now, bytes, &mut free[usize::from(lane.there)], last, rng)
    }

    pub(crate) fn reached(&self) {
        self.ledger.note(|counts| counts.reached += 1);
    }

    /// Counts delayed bytes of a connection, or a delayed connection setup.
    pub(crate) fn held(&self, connection: u64, bytes: usize) {
        let mut hurt = self.hurt.lock().unwrap_or_else(PoisonError::into_inner);
        let place = hurt.binary_search(&connection);
        if let Err(place) = place {
            hurt.insert(place, connection);
        }
        self.ledger.note(|counts| {
            counts.connections += u64::from(place.is_err());
            counts.bytes += bytes as u64;
        });
    }

    /// Counts a connection that was broken off.
    pub(crate) fn broke(&self, connection: u64) {
        self.held(connection, 0);
    }

    /// Records that bytes were delivered after a delay of `nanos`.
    pub(crate) fn passed(&self, nanos: u64) {
        self.ledger
            .note(|counts| counts.longest = counts.longest.max(nanos));
    }
}

/// Accepts connections as long as the route exists, and refuses them while a fault demands it.
///
/// # Errors
/// If the port cannot be listened on any more.
pub(crate) async fn serve(way: Arc<Way>, port: TcpListener) -> io::Result<()> {
    let mut state = way.state();
    let mut connections = JoinSet::new();
    let mut number = 0;
    let refuses = |harm: Option<Harm>| harm == Some(Harm::Refuse);
    loop {
        // A new tokio listener for each period of listening: after a shutdown, the old one reports readiness for ever.
        let listener = tokio::net::TcpListener::from_std(port.try_clone()?)?;
        while !refuses(state.borrow_and_update().harm) {
            tokio::select! {
                changed = state.changed() => if changed.is_err() { return Ok(()) },
                accepted = listener.accept() => match accepted {
                    Ok((client, _)) => {
                        number += 1;
                        let way = Arc::clone(&way);
                        connections.spawn(async move {
                            let _late = client.set_nodelay(true);
                            connection::serve(&way, client, number).await;
                        });
                    }
                    Err(_) => tokio::time::sleep(PAUSE).await,
                },
                Some(_) = connections.join_next() => {}
            }
        }
        drop(listener);
        // The port stays bound, so that nobody else gets it.
        shutdown(&port, Shutdown::Both)?;
        way.ledger.note(|counts| counts.is_shut = true);
        if state.wait_for(|now| !refuses(now.harm)).await.is_err() {
            return Ok(());
        }
        listen(&port, BACKLOG)?;
        way.ledger.note(|counts| counts.is_shut = false);
    }
}
