//! Runs the proxy's routes on a thread of their own, and injects faults into them.

use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use rustix::net::{Shutdown, listen, shutdown};
use tokio::sync::oneshot;
use tokio::task::JoinSet;

use crate::clock::Clock;
use crate::connection;
use crate::fault::NetworkFault;
use crate::link::{Counts, Link};

/// Length of the listen queue.
const BACKLOG: i32 = 4_096;
/// Delay after a failed accept; file descriptors become free as other connections end.
const PAUSE: Duration = Duration::from_millis(50);

/// The listening port and the destination of a route.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Route {
    /// The loopback port (127.0.0.1) to listen on; 0 for any port, which then cannot be closed and reopened by a fault.
    pub port: u16,
    /// Addresses of the program, tried in this order for each connection.
    pub to: Vec<SocketAddr>,
}

/// Routes that forward everything until a fault is injected. Dropping this closes them and all their connections.
#[derive(Debug)]
pub struct Proxy {
    links: Vec<Arc<Link>>,
    ports: Vec<u16>,
    stop: Option<oneshot::Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl Proxy {
    /// Listens on the port of every route.
    ///
    /// # Errors
    /// Returns an I/O error, for example if the port is in use.
    pub fn start(routes: Vec<Route>) -> io::Result<Self> {
        let (mut links, mut listeners, mut ports) = (Vec::new(), Vec::new(), Vec::new());
        let clock = Arc::new(Clock::start()?);
        for Route { port, to } in routes {
            let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port))?;
            listener.set_nonblocking(true)?;
            listen(&listener, BACKLOG)?;
            ports.push(listener.local_addr()?.port());
            listeners.push(listener);
            links.push(Arc::new(Link::new(to, Arc::clone(&clock))));
        }
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?;
        let (stop, stopped) = oneshot::channel();
        let served = links.clone();
        let thread = std::thread::Builder::new().name("proxy".into()).spawn(move || {
            runtime.block_on(async {
                for (link, listener) in served.into_iter().zip(listeners) {
                    // If listening fails, the port refuses all clients, which the fault on this route notices.
                    tokio::spawn(accept(link, listener));
                }
                let _gone = stopped.await;
            });
        })?;
        Ok(Self {
            links,
            ports,
            stop: Some(stop),
            thread: Some(thread),
        })
    }

    /// The port of a link, by its index among the routes.
    pub fn port(&self, link: usize) -> u16 {
        self.ports[link]
    }

    /// Applies `fault` to a route until it is healed, replacing any earlier fault. `seed` determines the random draws.
    pub fn inject(&self, link: usize, fault: NetworkFault, seed: u64) {
        self.links[link].change(Some(fault), seed);
    }

    /// Everything passes again. What was held arrives at once.
    pub fn heal(&self, link: usize) {
        self.links[link].change(None, 0);
    }

    /// What a link counted.
    pub fn counts(&self, link: usize) -> Counts {
        self.links[link].counters.now()
    }

    /// Waits until `seen` holds of what a link counted; none if it does not within `limit`.
    pub fn until(&self, link: usize, limit: Duration, seen: impl Fn(&Counts) -> bool) -> Option<Counts> {
        self.links[link].counters.until(limit, seen)
    }

    /// Tries to connect to a link as a client does.
    ///
    /// # Errors
    /// The kernel's error.
    pub fn connect(&self, link: usize, limit: Duration) -> io::Result<TcpStream> {
        TcpStream::connect_timeout(&SocketAddr::from((Ipv4Addr::LOCALHOST, self.ports[link])), limit)
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        drop(self.stop.take());
        if let Some(thread) = self.thread.take() {
            // If it panicked, its connections are closed all the same.
            let _ended = thread.join();
        }
    }
}

/// Accepts connections as long as the route exists, and refuses them while a fault demands it.
///
/// # Errors
/// If the port cannot be listened on any more.
async fn accept(link: Arc<Link>, port: TcpListener) -> io::Result<()> {
    let mut state = link.state();
    let mut connections = JoinSet::new();
    let mut number = 0;
    let refuses = |fault: Option<NetworkFault>| fault == Some(NetworkFault::Refuse);
    loop {
        // A new tokio listener for each period of listening: after a shutdown, the old one reports readiness for ever.
        let listener = tokio::net::TcpListener::from_std(port.try_clone()?)?;
        while !refuses(state.borrow_and_update().fault) {
            tokio::select! {
                changed = state.changed() => if changed.is_err() { return Ok(()) },
                accepted = listener.accept() => match accepted {
                    Ok((client, _)) => {
                        number += 1;
                        let link = Arc::clone(&link);
                        connections.spawn(async move {
                            let _late = client.set_nodelay(true);
                            connection::serve(&link, client, number).await;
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
        link.counters.note(|counts| counts.is_closed = true);
        if state.wait_for(|now| !refuses(now.fault)).await.is_err() {
            return Ok(());
        }
        listen(&port, BACKLOG)?;
        link.counters.note(|counts| counts.is_closed = false);
    }
}
