//! Injects a fault into a network namespace that somebody else has set up, such as that of a container.
//!
//! Netfilter hands the packets from and to some peers to the switch. Its rules belong to a socket of this process, so the kernel
//! removes them however the process ends. That needs Linux 5.12 and `CAP_NET_ADMIN`, but no netem and no program in the container.

mod netfilter;
mod redirect;

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use procfs::net::TcpState;
use serde::{Deserialize, Serialize};
use socket2::{Domain, Socket, Type};
use tally_supervisor::tcp_sockets;

use crate::fault::{Action, Counts, Fault, Rule};
use crate::layout::{Host, Layout};
use crate::packet::{Flow, IP_OFFSET, Packet, SYN, TCP, empty_segment, framed};
use crate::switch::{Switch, Wires};
use netfilter::Queue;
pub use redirect::{Redirect, Redirection};

/// How soon the thread notices that the fault is to end.
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// Packets that are read before the delayed ones get their turn.
const PACKETS_PER_TURN: usize = 64;
/// More than the largest packet with its netlink headers.
const READ_BUFFER_BYTES: usize = 128 << 10;

/// The part of a fault that one namespace carries out.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct TapSpec {
    /// The node of this namespace.
    pub node: usize,
    /// Its addresses and those of the peers in `rules`, each with its node. An unspecified address stands for all others.
    pub addresses: Vec<(IpAddr, usize)>,
    /// Ports that are known to be those of servers.
    pub ports: Vec<u16>,
    /// What happens to the packets.
    pub action: Action,
    /// Which packets.
    pub rules: Vec<Rule>,
    /// Determines its random draws.
    pub seed: u64,
}

/// What a tap has done.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct TapReport {
    /// By sender and receiver.
    pub counts: Vec<((usize, usize), Counts)>,
    /// Packets that it dropped although the fault did not ask for it.
    pub overflows: u64,
}

/// A fault in the network namespace of the thread that opened it.
#[derive(Debug)]
pub struct Tap {
    shared: Arc<Shared>,
    thread: JoinHandle<io::Result<()>>,
}

#[derive(Debug, Default)]
struct Shared {
    /// Set to end the fault. The value lists the addresses that no longer belong to their nodes, which get no held
    /// packets.
    end_request: OnceLock<Vec<IpAddr>>,
    report: Mutex<TapReport>,
}

impl Shared {
    fn report(&self) -> MutexGuard<'_, TapReport> {
        self.report.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Tap {
    /// Returns once the fault is in effect. It ends by itself after `limit`.
    ///
    /// # Errors
    /// If the kernel lacks a feature, or this process a capability.
    pub fn open(spec: &TapSpec, limit: Duration) -> io::Result<Self> {
        let peers = spec.addresses.iter().filter(|(_, node)| *node != spec.node);
        let queue = Queue::open(&peers.map(|(address, _)| *address).collect::<Vec<_>>())?;
        // The hosts are placeholders that carry the ports. Nodes are recognised by their aliases.
        let host = Host {
            name: String::new(),
            address: Ipv4Addr::UNSPECIFIED,
            ports: spec.ports.clone(),
        };
        let nodes = spec.addresses.iter().map(|(_, node)| node + 1).max().unwrap_or(0);
        let layout = Layout {
            hosts: vec![host; nodes],
            aliases: spec.addresses.clone(),
            ..Layout::default()
        };
        let mut worker = Worker {
            switch: Switch::new(layout.clone(), RawSockets::open(queue.mark())?),
            layout,
            queue,
            buffer: vec![0; READ_BUFFER_BYTES],
            start: Instant::now(),
        };
        if matches!(spec.action, Action::Refuse | Action::Reset | Action::HalfOpen) {
            worker.find_connections(spec.node)?;
        }
        let id = worker
            .switch
            .inject(Fault::new(spec.action, &spec.rules, spec.seed));
        let shared = Arc::<Shared>::default();
        let thread_shared = Arc::clone(&shared);
        let thread = std::thread::Builder::new()
            .name("tap".into())
            .spawn(move || worker.run(id, limit, &thread_shared))?;
        Ok(Self { shared, thread })
    }

    /// What it has done so far.
    pub fn report(&self) -> TapReport {
        self.shared.report().clone()
    }

    /// Ends the fault, and returns when the kernel has confirmed that its rules are gone. Held packets are delivered, except
    /// those to `stale_addresses`.
    ///
    /// # Errors
    /// If it failed before its end.
    pub fn close(self, stale_addresses: Vec<IpAddr>) -> io::Result<TapReport> {
        self.shared.end_request.get_or_init(|| stale_addresses);
        self.thread
            .join()
            .map_err(|_| io::Error::other("its thread panicked"))??;
        Ok(self.shared.report().clone())
    }
}

/// Sends the packets that the switch has held or made.
struct RawSockets {
    /// For IPv4 and, if the kernel has it, IPv6.
    sockets: [Option<Socket>; 2],
    /// The id of the packet that awaits a verdict, until the switch lets it pass. A frame begins with its id.
    pending_id: Option<[u8; 4]>,
    /// Nothing is sent to these.
    stale_addresses: Vec<IpAddr>,
}

impl RawSockets {
    fn open(mark: u32) -> io::Result<Self> {
        let open = |domain| {
            let socket = Socket::new(domain, Type::RAW, Some(nix::libc::IPPROTO_RAW.into()))?;
            socket.set_mark(mark).map(|()| socket)
        };
        Ok(Self {
            sockets: [Some(open(Domain::IPV4)?), open(Domain::IPV6).ok()],
            pending_id: None,
            stale_addresses: Vec::new(),
        })
    }
}

impl Wires for RawSockets {
    fn send(&mut self, _: usize, flow: &Flow, frame: &mut [u8]) -> bool {
        // The kernel still has the pending packet, and delivers it itself once it gets the verdict.
        if self.pending_id.take_if(|id| frame.starts_with(id)).is_some() {
            return true;
        }
        // Dropping these is intended, so it is not reported as a failure.
        if self.stale_addresses.contains(&flow.destination.ip()) {
            return true;
        }
        let to = SocketAddr::new(flow.destination.ip(), 0);
        let Some(socket) = &self.sockets[usize::from(to.is_ipv6())] else {
            return false;
        };
        match socket.send_to(&frame[IP_OFFSET..], &to.into()) {
            Ok(_) => true,
            // A container that has been killed has no routes, which is no failure of the tap.
            Err(error) => error.kind() == io::ErrorKind::NetworkUnreachable,
        }
    }

    fn receives(&self, _: usize, _: &Flow) -> bool {
        false
    }
}

struct Worker {
    queue: Queue,
    switch: Switch<RawSockets>,
    layout: Layout,
    buffer: Vec<u8>,
    start: Instant,
}

impl Worker {
    fn run(mut self, id: u64, limit: Duration, shared: &Shared) -> io::Result<()> {
        let publish = |counts: &BTreeMap<_, _>, overflows| {
            *shared.report() = TapReport {
                counts: counts.clone().into_iter().collect(),
                overflows,
            };
        };
        while shared.end_request.get().is_none() && self.start.elapsed() < limit {
            let due = self.switch.deliver_due(self.start.elapsed());
            self.queue.wait(due.map_or(POLL_INTERVAL, |due| {
                due.saturating_sub(self.start.elapsed()).min(POLL_INTERVAL)
            }))?;
            self.forward()?;
            publish(&self.switch.faults[&id].counts, self.switch.overflows);
        }
        self.queue.remove_rules()?;
        self.switch.wires.stale_addresses = shared.end_request.get().cloned().unwrap_or_default();
        let counts = self.switch.heal(id).unwrap_or_default();
        while self.forward()? {}
        publish(&counts, self.switch.overflows);
        Ok(())
    }

    /// Passes waiting packets through the switch, and returns whether there may be more.
    fn forward(&mut self) -> io::Result<bool> {
        for _ in 0..PACKETS_PER_TURN {
            let Some((id, packet)) = self.queue.next(&mut self.buffer, &mut self.switch.overflows)? else {
                return Ok(false);
            };
            let mut frame = framed(packet);
            // The offload header is unused in a tap, so it carries the id to `RawSockets::send`.
            frame[..id.len()].copy_from_slice(&id);
            if let Some(packet) = Packet::parse(&frame)
                && let Some(from) = self.sending_node(&packet.flow)
            {
                self.switch.wires.pending_id = Some(id);
                self.switch.adopt(from, &packet);
                self.switch.receive(self.start.elapsed(), from, &mut frame);
            }
            // If the packet is still pending, the switch has dropped it or holds a copy, so the kernel must drop it.
            let passes = self.switch.wires.pending_id.take().is_none();
            self.queue.decide(id, passes)?;
        }
        Ok(true)
    }

    /// The node that sends `flow`. `None` if faults do not apply to the flow: it has no ports, or is not between two nodes.
    fn sending_node(&self, flow: &Flow) -> Option<usize> {
        let to = self.layout.node_at(flow.destination.ip())?;
        let from = self.layout.node_at(flow.source.ip())?;
        if from == to || flow.destination.port() == 0 {
            return None;
        }
        Some(from)
    }

    /// Shows the switch the connections that are open but idle. Each answers a stray SYN with its sequence numbers (RFC 5961,
    /// section 4.2), and is not harmed by it.
    fn find_connections(&mut self, node: usize) -> io::Result<()> {
        for flow in open_connections() {
            if self
                .layout
                .node_at(flow.source.ip())
                .is_some_and(|peer| peer != node)
            {
                self.switch
                    .wires
                    .send(node, &flow, &mut empty_segment(&flow, SYN, 0, 0));
                self.forward()?;
            }
        }
        Ok(())
    }
}

/// The incoming flows of the TCP connections that are established in the network of this thread.
fn open_connections() -> Vec<Flow> {
    let sockets = tcp_sockets("thread-self").into_iter().flatten();
    sockets
        .filter(|socket| socket.state == TcpState::Established)
        .map(|socket| Flow {
            protocol: TCP,
            source: socket.remote_address,
            destination: socket.local_address,
        })
        .collect()
}
