//! Runs the proxy's routes on a thread of their own, and injects faults into them.

use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use rustix::net::{Shutdown, bind, connect, listen, shutdown, sockopt};
use tokio::sync::oneshot;
use tokio::task::JoinSet;

use crate::clock::Clock;
use crate::connection;
use crate::fault::NetworkFault;
use crate::http_fault::{HttpFault, InjectedHttp};
use crate::link::{Faults, Injected, Link, Shortage, Status};
use crate::route::{Route, socket};

/// Length of the listen queue.
const BACKLOG: i32 = 4_096;
/// Delay after a failed accept; file descriptors become free as other connections end.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(50);

/// Routes that forward everything until a fault is injected. Dropping this closes them and all their connections.
#[derive(Debug)]
pub struct Proxy {
    links: Vec<Arc<Link>>,
    ports: Vec<u16>,
    /// Dropping this sender stops the thread.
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
        for route in routes {
            let listener = open_listener(&route)?;
            ports.push(listener.local_addr()?.port());
            listeners.push(listener);
            links.push(Arc::new(Link::new(route, Arc::clone(&clock))));
        }
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?;
        let (stop, stopped) = oneshot::channel();
        let thread_links = links.clone();
        let thread = std::thread::Builder::new().name("proxy".into()).spawn(move || {
            runtime.block_on(async {
                for (link, listener) in thread_links.into_iter().zip(listeners) {
                    // If listening fails, the port refuses all clients, which the fault on this route notices.
                    tokio::spawn(async move {
                        if let Err(error) = accept(Arc::clone(&link), listener).await {
                            link.note_shortage(&error);
                        }
                    });
                }
                let _proxy_dropped = stopped.await;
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

    /// Applies `fault` to a route, in addition to its other faults. `seed` determines the random draws.
    pub fn inject(&self, link: usize, fault: NetworkFault, seed: u64) -> Injected {
        Injected::new(Arc::clone(&self.links[link]), fault, seed)
    }

    /// Like [`Self::inject`], for a fault that affects HTTP requests. The route must have [`is_http`](Route::is_http).
    pub fn inject_http(&self, link: usize, fault: HttpFault, seed: u64) -> InjectedHttp {
        // Each link gets its own seed, or all links would fail the same requests in turn.
        self.links[link]
            .http_faults
            .inject(fault, seed.wrapping_add(link as u64))
    }

    /// Whether any [`NetworkFault`] is active on a link.
    pub fn has_fault(&self, link: usize) -> bool {
        self.links[link].watch_faults().borrow().any(|_| true)
    }

    /// The state of a link.
    pub fn status(&self, link: usize) -> Status {
        self.links[link].status.get()
    }

    /// What it has lacked for a connection on any link.
    pub fn shortage(&self) -> Option<Shortage> {
        self.links.iter().find_map(|link| link.status.get().shortage)
    }

    /// Waits until `condition` holds of the state of a link; none if it does not within `limit`.
    pub fn until(&self, link: usize, limit: Duration, condition: impl Fn(&Status) -> bool) -> Option<Status> {
        self.links[link].status.until(limit, condition)
    }

    /// Tries to connect to a link as a client does.
    ///
    /// # Errors
    /// The kernel's error.
    pub fn connect(&self, link: usize, limit: Duration) -> io::Result<TcpStream> {
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, self.ports[link]));
        let stream = TcpStream::from(socket(self.links[link].route.listen_in.as_deref(), address)?);
        // On Linux, the write timeout also limits `connect`.
        stream.set_write_timeout(Some(limit))?;
        connect(&stream, &address)?;
        Ok(stream)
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

fn open_listener(route: &Route) -> io::Result<TcpListener> {
    let host = if route.listens_everywhere {
        Ipv4Addr::UNSPECIFIED
    } else {
        Ipv4Addr::LOCALHOST
    };
    let address = SocketAddr::from((host, route.port));
    let listener = TcpListener::from(socket(route.listen_in.as_deref(), address)?);
    sockopt::set_socket_reuseaddr(&listener, true)?;
    bind(&listener, &address).map_err(|error| io::Error::new(error.kind(), format!("{address}: {error}")))?;
    listener.set_nonblocking(true)?;
    listen(&listener, BACKLOG)?;
    Ok(listener)
}

/// Accepts connections as long as the route exists, and refuses them while a fault demands it.
///
/// # Errors
/// If the port cannot be listened on any more.
async fn accept(link: Arc<Link>, bound_socket: TcpListener) -> io::Result<()> {
    let mut fault_watch = link.watch_faults();
    let mut connections = JoinSet::new();
    let mut connection_number = 0;
    let refuses = |faults: &Faults| faults.any(|fault| fault == NetworkFault::Refuse);
    loop {
        // A new tokio listener for each period of listening: after a shutdown, the old one reports readiness for ever.
        let listener = tokio::net::TcpListener::from_std(bound_socket.try_clone()?)?;
        while !refuses(&fault_watch.borrow_and_update()) {
            tokio::select! {
                changed = fault_watch.changed() => if changed.is_err() { return Ok(()) },
                accepted = listener.accept() => match accepted {
                    Ok((client, _)) => {
                        connection_number += 1;
                        let link = Arc::clone(&link);
                        connections.spawn(async move {
                            let _best_effort = client.set_nodelay(true);
                            connection::serve(&link, client, connection_number).await;
                        });
                    }
                    Err(error) => {
                        link.note_shortage(&error);
                        tokio::time::sleep(ACCEPT_RETRY_DELAY).await;
                    }
                },
                Some(_) = connections.join_next() => {}
            }
        }
        drop(listener);
        // The port stays bound, so that nobody else gets it.
        shutdown(&bound_socket, Shutdown::Both)?;
        link.status.update(|status| status.is_closed = true);
        if fault_watch.wait_for(|faults| !refuses(faults)).await.is_err() {
            return Ok(());
        }
        listen(&bound_socket, BACKLOG)?;
        link.status.update(|status| status.is_closed = false);
    }
}
