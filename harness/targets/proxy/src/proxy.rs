//! Runs the proxy's routes on a thread of their own, and takes orders for faults.

use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use tokio::sync::oneshot;

use crate::clock::Clock;
use crate::counts::Counts;
use crate::harm::Harm;
use crate::way::{BACKLOG, Way, serve};

/// The listening port and the destination of a route.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Route {
    /// The loopback port (127.0.0.1) to listen on; 0 for any port, which then cannot be closed and reopened by a fault.
    pub port: u16,
    /// Addresses of the program, tried in this order for each connection.
    pub to: Vec<SocketAddr>,
}

/// Routes that forward everything until a fault is ordered. Dropping this closes them and all their connections.
#[derive(Debug)]
pub struct Proxy {
    ways: Vec<Arc<Way>>,
    ports: Vec<u16>,
    stop: Option<oneshot::Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl Proxy {
    /// Listens on the port of every route.
    ///
    /// # Errors
    /// The operating system's, for example if somebody has the port.
    pub fn start(routes: Vec<Route>) -> io::Result<Self> {
        let (mut ways, mut listeners, mut ports) = (Vec::new(), Vec::new(), Vec::new());
        let clock = Arc::new(Clock::start()?);
        for Route { port, to } in routes {
            let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port))?;
            listener.set_nonblocking(true)?;
            rustix::net::listen(&listener, BACKLOG)?;
            ports.push(listener.local_addr()?.port());
            listeners.push(listener);
            ways.push(Arc::new(Way::new(to, Arc::clone(&clock))));
        }
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?;
        let (stop, stopped) = oneshot::channel();
        let served = ways.clone();
        let thread = std::thread::Builder::new().name("proxy".into()).spawn(move || {
            runtime.block_on(async {
                for (way, listener) in served.into_iter().zip(listeners) {
                    // If listening fails, the port refuses all clients, which the fault on this route notices.
                    tokio::spawn(serve(way, listener));
                }
                let _gone = stopped.await;
            });
        })?;
        Ok(Self {
            ways,
            ports,
            stop: Some(stop),
            thread: Some(thread),
        })
    }

    /// The port of a way, by its place among the routes.
    pub fn port(&self, way: usize) -> u16 {
        self.ports[way]
    }

    /// Applies `harm` to a route until it is healed, replacing any earlier harm. `seed` determines the random draws.
    pub fn hurt(&self, way: usize, harm: Harm, seed: u64) {
        self.ways[way].change(Some(harm), seed);
    }

    /// Everything passes again. What was held arrives at once.
    pub fn heal(&self, way: usize) {
        self.ways[way].change(None, 0);
    }

    /// What a way counted.
    pub fn counts(&self, way: usize) -> Counts {
        self.ways[way].ledger.now()
    }

    /// Waits until `seen` holds of what a way counted; none if it does not within `limit`.
    pub fn until(&self, way: usize, limit: Duration, seen: impl Fn(&Counts) -> bool) -> Option<Counts> {
        self.ways[way].ledger.until(limit, seen)
    }

    /// Tries to connect to a way as a client does.
    ///
    /// # Errors
    /// How the kernel refused it.
    pub fn knock(&self, way: usize, limit: Duration) -> io::Result<TcpStream> {
        TcpStream::connect_timeout(&SocketAddr::from((Ipv4Addr::LOCALHOST, self.ports[way])), limit)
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
