//! Forwards a fixed port on loopback to a port of a container, whose address may change when it restarts.
//!
//! The relay connects directly if it can, and otherwise through a tunnel. While the container does not accept
//! connections, the local port is closed too, so that clients are refused.
//!
//! The address of a container that is gone can be given to any other. So a node is dialled only while its container
//! runs, and a dial under way is given up when a fault is about to kill or delete the node, or when its pod is being
//! deleted, has lost its sandbox or is on a lost machine.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::sync::Notify;
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::{sleep, timeout};

use crate::agent::{Container, Tunnel};
use crate::engine::Instance;
use crate::fleet::Fleet;

#[cfg(test)]
mod tests;

/// How often a port that refuses is tried, and how often a dial under way checks that the node still holds the address.
const RETRY_INTERVAL: Duration = Duration::from_millis(50);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
const BACKLOG: u32 = 4096;

#[derive(Clone, Copy, Debug)]
pub(crate) enum Destination {
    /// The index of a node, and a port inside its container.
    Node(usize, u16),
    Balancer(SocketAddr),
}

enum Upstream {
    Direct(TcpStream),
    Tunnel(Tunnel),
}

struct Relay {
    fleet: Arc<Fleet>,
    to: Destination,
    /// Notified when the node does not accept a connection, so that the local port closes too.
    refused: Notify,
}

/// Listens on `port` as long as the fleet's runtime lives.
pub(crate) fn open(fleet: &Arc<Fleet>, port: u16, to: Destination) -> io::Result<()> {
    let _runtime_context = fleet.runtime.enter();
    let relay = Arc::new(Relay {
        fleet: Arc::clone(fleet),
        to,
        refused: Notify::new(),
    });
    let listener = listen(port)?;
    tokio::spawn(async move {
        if let Err(error) = relay.serve(listener, port).await {
            relay
                .fleet
                .access_error
                .get_or_init(|| format!("local port {port}: {error}"));
        }
    });
    Ok(())
}

fn listen(port: u16) -> io::Result<TcpListener> {
    let socket = TcpSocket::new_v4()?;
    socket.set_reuseaddr(true)?;
    socket.set_nodelay(true)?;
    socket.bind((Ipv4Addr::LOCALHOST, port).into())?;
    socket.listen(BACKLOG)
}

impl Relay {
    async fn serve(self: &Arc<Self>, mut listener: TcpListener, port: u16) -> io::Result<()> {
        loop {
            tokio::select! {
                accepted = listener.accept() => {
                    tokio::spawn(Arc::clone(self).forward_connection(accepted?.0));
                    continue;
                }
                () = self.refused.notified() => {}
            }
            // A refusal tells the client that its request was not sent, which a reset does not. Closing alone would leave the port
            // open in a child process that is just being started.
            rustix::net::shutdown(&listener, rustix::net::Shutdown::Both)?;
            drop(listener);
            self.until_accepted().await;
            listener = listen(port)?;
        }
    }

    /// Dials until the node accepts a connection. The attempts overlap, because dialling an address that is gone takes
    /// long to fail.
    async fn until_accepted(self: &Arc<Self>) {
        let mut tries = JoinSet::new();
        loop {
            let relay = Arc::clone(self);
            tries.spawn(async move { relay.dial().await.is_some() });
            let pause = sleep(RETRY_INTERVAL);
            let any_accepted = async {
                while let Some(tried) = tries.join_next().await {
                    if matches!(tried, Ok(true)) {
                        return true;
                    }
                }
                false
            };
            tokio::select! {
                true = any_accepted => return,
                () = pause => {}
            }
        }
    }

    async fn forward_connection(self: Arc<Self>, mut client: TcpStream) {
        match self.dial().await {
            Some(Upstream::Tunnel(tunnel)) if let Destination::Node(node, _) = self.to => {
                tokio::select! {
                    () = tunnel.relay(client) => return,
                    () = crate::shared_network::until_orphaned(&self.fleet, node) => return,
                }
            }
            Some(Upstream::Tunnel(tunnel)) => return tunnel.relay(client).await,
            Some(Upstream::Direct(mut server)) => {
                if tokio::io::copy_bidirectional(&mut client, &mut server)
                    .await
                    .is_ok()
                {
                    return;
                }
                let _closes_anyway = server.set_zero_linger();
            }
            // A balancer may send the next connection to a node that accepts it.
            None if matches!(self.to, Destination::Balancer(_)) => {}
            None => self.refused.notify_waiters(),
        }
        // With zero linger, closing the socket resets the client's connection.
        let _closes_anyway = client.set_zero_linger();
    }

    /// Connects to the destination; `None` if that fails. A failure of Tally's own is recorded in the fleet, so that
    /// the service is not blamed.
    async fn dial(&self) -> Option<Upstream> {
        match self.try_dial().await {
            Ok(upstream) => upstream,
            Err(why) => {
                self.fleet.access_error.get_or_init(|| why);
                None
            }
        }
    }

    /// `Ok(None)` means that the destination does not accept the connection. An error is a failure of Tally's own.
    async fn try_dial(&self) -> Result<Option<Upstream>, String> {
        if let Some(why) = self.fleet.engine.lost() {
            return Err(why);
        }
        let (node, port) = match self.to {
            Destination::Node(node, port) => (node, port),
            Destination::Balancer(address) => {
                let agent = self.fleet.agents().pop().ok_or("there is no node agent")?;
                return Ok(agent.dial(None, address).await?.map(Upstream::Tunnel));
            }
        };
        let Some(instance) = self.fleet.live_instance(node) else {
            return Ok(None);
        };

        let mut connecting = std::pin::pin!(self.connect(node, &instance, port));
        while self.is_current(node, &instance) {
            match timeout(RETRY_INTERVAL, &mut connecting).await {
                // The node has gone, and its agent may have gone with it, so the error is not Tally's failure.
                Ok(Err(_)) if !self.is_current(node, &instance) => break,
                Ok(connected) => return connected,
                Err(_still_connecting) => {}
            }
        }
        Ok(None)
    }

    /// Whether the node is still live at the addresses that it had when it was `dialled`.
    fn is_current(&self, node: usize, dialled: &Instance) -> bool {
        self.fleet.live_instance(node).is_some_and(|now| {
            now.sandbox == dialled.sandbox
                && now.addresses == dialled.addresses
                && now.direct_address == dialled.direct_address
        })
    }

    /// Whether a node that a fault asked to shut down has exited. Its processes show that before the engine reports it.
    async fn has_stopped(&self, node: usize, instance: &Instance) -> bool {
        if self.fleet.notes()[node].stopping_incarnation.as_ref() != Some(&instance.incarnation) {
            return false;
        }

        let id = instance.container.clone();
        let first_process = spawn_blocking(move || Container::new(&id).first_process_id()).await;
        !matches!(first_process, Ok(Ok(_)))
    }

    async fn connect(&self, node: usize, instance: &Instance, port: u16) -> Result<Option<Upstream>, String> {
        if let Some(address) = instance.direct_address {
            if self.has_stopped(node, instance).await {
                return Ok(None);
            }
            let socket = TcpSocket::new_v4().and_then(|socket| socket.set_nodelay(true).map(|()| socket));
            let connecting = socket
                .map_err(|error| error.to_string())?
                .connect((address, port).into());
            return match timeout(CONNECT_TIMEOUT, connecting).await {
                // This host has run out of local ports, which is not the node's failure.
                Ok(Err(error)) if error.kind() == io::ErrorKind::AddrNotAvailable => Err(error.to_string()),
                connected => Ok(connected.ok().and_then(Result::ok).map(Upstream::Direct)),
            };
        }

        if instance.machine.is_none() {
            return Ok(None);
        }
        let loopback = instance.shares_network.then_some(Ipv4Addr::LOCALHOST.into());
        let Some(address) = instance.endpoint().or(loopback) else {
            return Ok(None);
        };

        // A privileged agent dials from inside the container's network, any other from its own.
        let sandbox = self
            .fleet
            .engine
            .has_privileged_agents()
            .then(|| instance.sandbox.clone());
        let fleet = Arc::clone(&self.fleet);
        let instance = instance.clone();
        let agent = spawn_blocking(move || fleet.agent(&instance, &|| false))
            .await
            .map_err(|error| error.to_string())??;
        Ok(agent
            .dial(sandbox, (address, port).into())
            .await?
            .map(Upstream::Tunnel))
    }
}
