//! The server of a node agent. It carries out the calls that arrive on its standard input, and ends every fault before
//! it exits.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::io;
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::os::fd::AsFd as _;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use h2::RecvStream;
use h2::server::SendResponse;
use serde_json::{Value, json};
use tally_base::Cause;
use tally_core::{HoldKind, Holds};
use tally_network::Tap;
use tally_proxy::InjectedHttp;
use tokio::net::unix::pipe;
use tokio::net::{TcpSocket, TcpStream};
use tokio::signal::unix::{SignalKind, signal};
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};

use super::holder;
use super::interceptor::{Interceptor, InterceptorSpec};
use super::processes::{Container, Networks};
use super::protocol::{CONNECTION_WINDOW, Call, HEADER, SILENCE_TIMEOUT, STREAM_WINDOW, Tunnel, decode};
use crate::lock;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// More connections than a load may have.
const MAX_CONNECTIONS: usize = 1 << 15;

enum ActiveFault {
    /// Holds the id of the paused container.
    Pause(String),
    Tap(Tap),
    Interceptor(Interceptor),
    Http(Vec<InjectedHttp>),
}

impl ActiveFault {
    /// Ends the fault, and returns the reply for Tally. A tap does not deliver held packets to `stale` addresses.
    fn end(self, stale: Vec<IpAddr>) -> io::Result<Value> {
        match self {
            Self::Pause(container) => Container::new(&container).resume().map(|_| Value::Null),
            Self::Tap(tap) => Ok(json!(tap.close(stale)?)),
            // Dropping ends them.
            Self::Interceptor(_) | Self::Http(_) => Ok(Value::Null),
        }
    }
}

#[derive(Default)]
struct Server {
    networks: Networks,
    /// The faults in effect, by the id that Tally gave them.
    faults: Mutex<BTreeMap<u64, ActiveFault>>,
    /// The containers that those faults have paused. The agent ends pauses by itself if Tally is gone.
    paused: Mutex<Holds<String>>,
}

/// Runs a node agent until Tally is done or gone.
///
/// # Errors
/// If its standard streams are not pipes from Tally.
pub fn serve() -> Result<(), Cause> {
    tally_clients::reserve_files(MAX_CONNECTIONS);
    let server = Arc::<Server>::default();
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let served = runtime.block_on(accept(&server));
    // This waits for the calls under way, which may yet begin a fault.
    drop(runtime);
    for fault in std::mem::take(&mut *lock(&server.faults)).into_values() {
        let _nobody_listens = fault.end(Vec::new());
    }
    served
}

async fn accept(server: &Arc<Server>) -> Result<(), Cause> {
    let Ok(input) = pipe::Receiver::from_owned_fd(io::stdin().as_fd().try_clone_to_owned()?) else {
        // Without a pipe from Tally, this is the first process of the agent's pod, which only keeps the pod alive.
        return holder::hold().await;
    };
    let output = pipe::Sender::from_owned_fd(io::stdout().as_fd().try_clone_to_owned()?)?;
    let mut pod_deleted = tokio::spawn(holder::until_pod_deleted());
    let mut terminate = signal(SignalKind::terminate())?;
    let handshake = h2::server::Builder::new()
        .initial_window_size(STREAM_WINDOW)
        .initial_connection_window_size(CONNECTION_WINDOW)
        // Faults reset many tunnels, which `h2` must not take for an attack.
        .max_pending_accept_reset_streams(MAX_CONNECTIONS)
        .max_local_error_reset_streams(None)
        .handshake(tokio::io::join(input, output));
    let mut connection = timeout(SILENCE_TIMEOUT, handshake).await??;
    loop {
        let next = tokio::select! {
            next = timeout(SILENCE_TIMEOUT, connection.accept()) => next?,
            _ = terminate.recv() => None,
            _ = &mut pod_deleted => None,
        };
        let Some(Ok((request, respond))) = next else {
            return Ok(());
        };
        tokio::spawn(Arc::clone(server).respond(request, respond));
    }
}

impl Server {
    async fn respond(
        self: Arc<Self>,
        request: http::Request<RecvStream>,
        mut respond: SendResponse<Bytes>,
    ) -> Result<(), Cause> {
        let mut socket = None;
        let reply = match decode(request.headers()) {
            Ok(Call::Dial { sandbox, to }) => {
                let dialled = tokio::select! {
                    dialled = self.dial(sandbox, to) => dialled,
                    // Tally has learnt that the node lost the address.
                    _ = poll_fn(|cx| respond.poll_reset(cx)) => return Ok(()),
                };
                match dialled {
                    Ok(connected) => {
                        socket = connected;
                        Ok(json!(socket.is_some()))
                    }
                    Err(error) => Err(error),
                }
            }
            Ok(call) => spawn_blocking(move || self.carry_out(call)).await?,
            Err(error) => Err(error),
        };
        let reply = serde_json::to_vec(&reply.map_err(|error| error.to_string()))?;
        // Only an accepted `Dial` keeps its stream open, as the tunnel.
        let ends_stream = socket.is_none();
        let sender = respond.send_response(
            http::Response::builder().header(HEADER, reply).body(())?,
            ends_stream,
        )?;
        if let Some(socket) = socket {
            Tunnel(sender, request.into_body()).relay(socket).await;
        }
        Ok(())
    }

    /// A socket in the network from which `to` may be dialled, if there is one.
    fn socket(&self, sandbox: Option<&str>, to: IpAddr) -> io::Result<Option<TcpSocket>> {
        let Some(sandbox) = sandbox else {
            // From the agent's own network, a loopback address would not lead to the node.
            if to.is_loopback() {
                return Ok(None);
            }
            return open(to).map(Some);
        };

        match self.networks.enter(sandbox, || open_if_local(to))? {
            Some(socket) => Ok(socket),
            None if Networks::uses_host_network(sandbox)? => open_if_local(to),
            None => Ok(None),
        }
    }

    async fn dial(
        self: Arc<Self>,
        sandbox: Option<String>,
        to: SocketAddr,
    ) -> Result<Option<TcpStream>, Cause> {
        let Some(socket) = spawn_blocking(move || self.socket(sandbox.as_deref(), to.ip())).await?? else {
            return Ok(None);
        };

        socket.set_nodelay(true)?;
        Ok(timeout(CONNECT_TIMEOUT, socket.connect(to))
            .await
            .ok()
            .and_then(Result::ok))
    }

    fn carry_out(self: Arc<Self>, call: Call) -> Result<Value, Cause> {
        Ok(match call {
            // A `Dial` never gets here, because `respond` handles it.
            Call::Ping | Call::Dial { .. } => json!(std::env::var("KUBERNETES_SERVICE_HOST").ok()),
            Call::Signal { container, signal } => Container::new(&container)
                .signal_by_name(&signal)
                .map(|()| Value::Null)?,
            Call::Pause { id, container, limit } => {
                // Registered first, so that the processes are resumed even if pausing fails halfway.
                lock(&self.paused).take(
                    &id.to_string(),
                    container.clone(),
                    HoldKind::Pause,
                    Duration::ZERO,
                    Duration::MAX,
                )?;
                lock(&self.faults).insert(id, ActiveFault::Pause(container.clone()));
                tokio::spawn(async move {
                    sleep(limit).await;
                    self.end(id, Vec::new())
                });
                json!(Container::new(&container).pause()?)
            }
            Call::Tap {
                id,
                sandbox,
                spec,
                limit,
            } => {
                let tap = self.networks.enter(&sandbox, || Tap::open(&spec, limit))?;
                let is_open = tap.is_some();
                if let Some(tap) = tap {
                    lock(&self.faults).insert(id, ActiveFault::Tap(tap));
                }
                json!(is_open)
            }
            Call::Intercept { id, sandbox, spec } => json!(self.intercept(id, &sandbox, &spec)?),
            Call::InjectHttp {
                id,
                interceptor,
                routes,
                fault,
                seed,
                limit,
            } => {
                let mut faults = lock(&self.faults);
                let Some(ActiveFault::Interceptor(Interceptor { proxy, .. })) = faults.get(&interceptor)
                else {
                    return Err("there is no such proxy".into());
                };
                let injected = routes
                    .iter()
                    .map(|route| proxy.inject_http(*route, fault.clone(), seed))
                    .collect();
                faults.insert(id, ActiveFault::Http(injected));

                let server = Arc::clone(&self);
                tokio::spawn(async move {
                    sleep(limit).await;
                    server.heal_http(id);
                });
                Value::Null
            }
            Call::HealHttp(id) => {
                self.heal_http(id);
                Value::Null
            }
            Call::Report(id) => match lock(&self.faults).get(&id) {
                Some(ActiveFault::Tap(tap)) => json!(tap.report()),
                Some(ActiveFault::Http(injected)) => {
                    json!(injected.iter().map(InjectedHttp::counts).collect::<Vec<_>>())
                }
                _ => return Err("there is no such fault".into()),
            },
            Call::End(id) => self.end(id, Vec::new())?,
            Call::Close { id, stale } => self.end(id, stale)?,
        })
    }

    /// Opens the interceptor `id`, or updates its peers if it is open. Returns whether the sandbox was found.
    fn intercept(&self, id: u64, sandbox: &str, spec: &InterceptorSpec) -> io::Result<bool> {
        let mut faults = lock(&self.faults);
        if let Some(ActiveFault::Interceptor(open)) = faults.get(&id) {
            return Ok(self
                .networks
                .enter(sandbox, || open.update_clients(spec))?
                .is_some());
        }

        let Some(opened) = self.networks.enter(sandbox, || Interceptor::open(spec))? else {
            return Ok(false);
        };
        faults.insert(id, ActiveFault::Interceptor(opened));
        Ok(true)
    }

    fn heal_http(&self, id: u64) {
        if let Some(ActiveFault::Http(injected)) = lock(&self.faults).get(&id) {
            injected.iter().for_each(InjectedHttp::heal);
        }
    }

    fn end(&self, id: u64, stale: Vec<IpAddr>) -> io::Result<Value> {
        let fault = lock(&self.faults).remove(&id);
        if let Some(ActiveFault::Pause(container)) = &fault {
            let mut paused = lock(&self.paused);
            let was_woken = Container::new(container).is_awake();
            if paused.release(&id.to_string(), container, HoldKind::Pause) {
                Container::new(container).resume()?;
            }
            return Ok(json!(was_woken));
        }
        fault.map_or(Ok(Value::Null), |fault| fault.end(stale))
    }
}

fn open(to: IpAddr) -> io::Result<TcpSocket> {
    if to.is_ipv4() {
        TcpSocket::new_v4()
    } else {
        TcpSocket::new_v6()
    }
}

/// A new socket, but only if `address` is local to this thread's network namespace, so that no packet leaves it.
fn open_if_local(address: IpAddr) -> io::Result<Option<TcpSocket>> {
    match UdpSocket::bind((address, 0)) {
        Ok(_) => open(address).map(Some),
        Err(error) if error.kind() == io::ErrorKind::AddrNotAvailable => Ok(None),
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    /// These tests only open sockets, and send nothing.
    const ELSEWHERE: IpAddr = IpAddr::V4(Ipv4Addr::new(203, 0, 113, 77));
    const LOOPBACK: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);
    const GONE: &str = "0b6f1c2e-7a11-4c0d-9d55-3f2a6e8b9c10";

    #[test]
    fn the_address_of_a_sandbox_that_is_gone_is_not_dialled() {
        for (sandbox, to) in [(GONE, ELSEWHERE), (GONE, LOOPBACK), ("", ELSEWHERE)] {
            assert!(
                Server::default().socket(Some(sandbox), to).unwrap().is_none(),
                "{to}"
            );
        }
    }

    #[test]
    fn a_sandbox_dials_only_its_own_addresses() {
        assert!(open_if_local(LOOPBACK).unwrap().is_some());
        assert!(open_if_local(ELSEWHERE).unwrap().is_none());
    }

    #[test]
    fn a_balancer_is_never_a_server_on_the_loopback_of_the_machine() {
        assert!(Server::default().socket(None, ELSEWHERE).unwrap().is_some());
        assert!(Server::default().socket(None, LOOPBACK).unwrap().is_none());
    }

    #[test]
    fn a_container_that_is_gone_gets_no_signal_and_no_tap() {
        let server = Arc::<Server>::default();
        let signal = Call::Signal {
            container: GONE.to_owned(),
            signal: "SIGTERM".to_owned(),
        };
        assert!(Arc::clone(&server).carry_out(signal).is_err());

        let spec = tally_network::TapSpec {
            node: 0,
            addresses: Vec::new(),
            ports: Vec::new(),
            action: tally_network::Action::Cut,
            rules: Vec::new(),
            seed: 0,
        };
        let tap = Call::Tap {
            id: 0,
            sandbox: GONE.to_owned(),
            spec,
            limit: Duration::ZERO,
        };
        assert_eq!(Arc::clone(&server).carry_out(tap).unwrap(), json!(false));
        assert!(lock(&server.faults).is_empty());
    }
}
