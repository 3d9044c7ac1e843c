//! Creates the namespaces, and runs the switch between them on a thread of its own.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::mem::MaybeUninit;
use std::net::Ipv4Addr;
use std::os::fd::OwnedFd;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use rustix::event::{EventfdFlags, epoll, eventfd};
use rustix::io::Errno;
use rustix::net::{RecvFlags, SendFlags, recv, send};
use rustix::time::{
    Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags, Timespec, timerfd_create, timerfd_settime,
};

use crate::fault::{Action, Counts, Fault, Rule};
use crate::flows::PROBE_PORT;
use crate::layout::{Host, Layout, mac};
use crate::namespace::Namespace;
use crate::packet::{DESTINATION_MAC, Flow};
use crate::switch::{Switch, Wires};
use crate::{sockets, wire};

/// More than the largest frame.
const FRAME_BYTES: usize = 128 << 10;
/// Frames that are read from one node before the others get their turn.
const FRAMES_PER_TURN: usize = 32;
// Indices into `SwitchPort::wires`.
const VETH_WIRE: usize = 0;
const LOOPBACK_WIRE: usize = 1;
const WIRES_PER_NODE: usize = 2;
/// The epoll key of the stop signal. The key of a wire is `WIRES_PER_NODE * node + index of the wire`.
const STOP_KEY: u64 = u64::MAX;
const TIMER_KEY: u64 = u64::MAX - 1;

/// The switch's sockets in one namespace.
#[derive(Debug)]
struct SwitchPort {
    /// The sock_diag socket that tells whether the node has a socket for a flow.
    sock_diag: OwnedFd,
    /// The wire of the veth device and, with IPv6, the wire of the loopback.
    wires: Vec<OwnedFd>,
}

impl Wires for Arc<[SwitchPort]> {
    fn send(&mut self, node: usize, flow: &Flow, frame: &mut [u8]) -> bool {
        let (wire, address) = if flow.has_ipv6_loopback() {
            (LOOPBACK_WIRE, [0; 6])
        } else {
            (VETH_WIRE, mac(node))
        };
        frame[DESTINATION_MAC].copy_from_slice(&address);
        self[node]
            .wires
            .get(wire)
            .is_some_and(|wire| send(wire, frame, SendFlags::empty()).is_ok())
    }

    fn receives(&self, node: usize, flow: &Flow) -> bool {
        sockets::receives(&self[node].sock_diag, flow)
    }
}

#[derive(Debug)]
struct Shared {
    switch: Mutex<Switch<Arc<[SwitchPort]>>>,
    ports: Arc<[SwitchPort]>,
    /// The epoll instance that watches the wires, `timer` and `stop`.
    events: OwnedFd,
    /// A timerfd that fires when the next delayed packet is due.
    timer: OwnedFd,
    /// An eventfd that ends the switch's thread.
    stop: OwnedFd,
}

/// The result of testing a link with a connection attempt to a closed port, which no program notices.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Probe {
    /// The other node's kernel replied, so packets pass in both directions.
    Replied,
    /// A fault refused it.
    Refused,
    /// Nothing came back in time.
    Silent,
}

/// Nodes that reach each other until a fault is injected. Dropping this disconnects them.
#[derive(Debug)]
pub struct Network {
    layout: Layout,
    namespaces: Vec<Arc<Namespace>>,
    shared: Arc<Shared>,
    thread: Option<JoinHandle<io::Result<()>>>,
}

impl Network {
    /// Creates it. This executable is started once for each node, see [`is_holder`](crate::is_holder).
    ///
    /// # Errors
    /// If this user may not create namespaces, or the kernel lacks veth devices, packet sockets or policy routing.
    pub fn create(layout: Layout) -> io::Result<Self> {
        let started = (0..layout.hosts.len()).map(|node| Namespace::start(&layout, node));
        let mut namespaces = started.collect::<io::Result<Vec<_>>>()?;
        let ports = namespaces.iter_mut().map(|namespace| {
            let mut sockets = namespace.wait_until_ready()?.into_iter();
            Ok(SwitchPort {
                sock_diag: sockets.next().ok_or(ErrorKind::UnexpectedEof)?,
                wires: sockets.collect(),
            })
        });
        let ports: Arc<[SwitchPort]> = ports.collect::<io::Result<_>>()?;

        let shared = Arc::new(Shared {
            switch: Mutex::new(Switch::new(layout.clone(), Arc::clone(&ports))),
            ports,
            events: epoll::create(epoll::CreateFlags::CLOEXEC)?,
            timer: timerfd_create(TimerfdClockId::Monotonic, TimerfdFlags::CLOEXEC)?,
            stop: eventfd(0, EventfdFlags::CLOEXEC)?,
        });

        let wires = (0..)
            .zip(shared.ports.iter())
            .flat_map(|(node, port)| (node * WIRES_PER_NODE as u64..).zip(&port.wires));
        for (key, source) in wires.chain([(STOP_KEY, &shared.stop), (TIMER_KEY, &shared.timer)]) {
            epoll::add(
                &shared.events,
                source,
                epoll::EventData::new_u64(key),
                epoll::EventFlags::IN,
            )?;
        }

        let thread_shared = Arc::clone(&shared);
        let thread = std::thread::Builder::new()
            .name("switch".into())
            .spawn(move || thread_shared.run())?;
        Ok(Self {
            layout,
            namespaces: namespaces.into_iter().map(Arc::new).collect(),
            shared,
            thread: Some(thread),
        })
    }

    /// Its nodes.
    pub const fn layout(&self) -> &Layout {
        &self.layout
    }

    /// The namespace of a node.
    pub fn namespace(&self, node: usize) -> &Arc<Namespace> {
        &self.namespaces[node]
    }

    /// Starts a fault, in addition to the others. It has at most one rule per client and server. `seed` determines its random draws.
    pub fn inject(&self, action: Action, rules: &[Rule], seed: u64) -> Injected<'_> {
        let id = self.shared.switch().inject(Fault::new(action, rules, seed));
        Injected {
            shared: &self.shared,
            id,
            final_counts: BTreeMap::new(),
        }
    }

    /// Whether a fault affects connections from `client` to `server`.
    pub fn has_fault(&self, client: usize, server: usize) -> bool {
        self.shared
            .switch()
            .faults
            .values()
            .any(|fault| fault.has_rule(client, server))
    }

    /// Tests a link with a connection to a closed port, which every fault on that link affects and none counts.
    ///
    /// # Errors
    /// If no attempt could be made.
    pub fn probe(&self, client: usize, server: usize, timeout: Duration) -> io::Result<Probe> {
        let replies = || self.shared.switch().delivered[server][client].probe_replies;
        let replies_before = replies();
        let address = self.layout.hosts[server].address;
        match self.namespaces[client].connect((address, PROBE_PORT).into(), timeout) {
            Err(error) if error.kind() == ErrorKind::TimedOut => Ok(Probe::Silent),
            Err(error) if error.kind() != ErrorKind::ConnectionRefused => Err(error),
            // A closed port and a fault both refuse the connection. Only the switch knows which of them did.
            _ if replies() > replies_before => Ok(Probe::Replied),
            _ => Ok(Probe::Refused),
        }
    }

    /// How many packets were delivered between two nodes, in both directions.
    pub fn exchanged(&self, one: usize, other: usize) -> u64 {
        let switch = self.shared.switch();
        switch.delivered[one][other].packets + switch.delivered[other][one].packets
    }

    /// The loopback TCP ports that were dialled although no node ever had them, each with the first node that tried.
    pub fn unserved_ports(&self) -> BTreeMap<u16, usize> {
        self.shared.switch().flows.unserved_ports().collect()
    }

    /// How many packets were dropped although no fault asked for it, because a queue was full.
    pub fn overflows(&self) -> u64 {
        let mut switch = self.shared.switch();
        switch.overflows += self
            .shared
            .ports
            .iter()
            .flat_map(|port| &port.wires)
            .map(wire::overflows)
            .sum::<u64>();
        // A switch that has failed drops everything.
        switch.overflows + u64::from(self.thread.as_ref().is_some_and(JoinHandle::is_finished))
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        if rustix::io::write(&self.shared.stop, &1_u64.to_ne_bytes()).is_ok() {
            let _ended = self.thread.take().map(JoinHandle::join);
        }
    }
}

impl Shared {
    fn switch(&self) -> MutexGuard<'_, Switch<Arc<[SwitchPort]>>> {
        self.switch.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn run(&self) -> io::Result<()> {
        let start = Instant::now();
        let mut buffer = vec![0; FRAME_BYTES];
        let mut timer_due = None;
        let mut events = [MaybeUninit::uninit(); 64];
        loop {
            let ready = match epoll::wait(&self.events, &mut events, None) {
                Err(Errno::INTR) => continue,
                ready => ready?.0,
            };
            // The braces copy the field out of a packed struct.
            for key in ready.iter().map(|event| { event.data }.u64()) {
                match key {
                    STOP_KEY => return Ok(()),
                    TIMER_KEY => {}
                    _ => {
                        let node = key as usize / WIRES_PER_NODE;
                        let wire = key as usize % WIRES_PER_NODE;
                        self.read_frames(node, wire, &mut buffer, start);
                    }
                }
            }
            let next_due = self.switch().deliver_due(start.elapsed());
            if next_due != timer_due {
                timer_due = next_due;
                self.set_timer(next_due, start)?;
            }
        }
    }

    /// Makes the timer fire at `next_due`, counted from `start`, or stops it.
    fn set_timer(&self, next_due: Option<Duration>, start: Instant) -> io::Result<()> {
        // Setting the timer also clears it, and zero stops it.
        let wait = next_due.map_or(Duration::ZERO, |due| {
            due.saturating_sub(start.elapsed()).max(Duration::from_nanos(1))
        });
        let once = Itimerspec {
            it_interval: Timespec::default(),
            it_value: wait.try_into().map_err(io::Error::other)?,
        };
        timerfd_settime(&self.timer, TimerfdTimerFlags::empty(), &once)?;
        Ok(())
    }

    fn read_frames(&self, node: usize, wire: usize, buffer: &mut [u8], start: Instant) {
        for _ in 0..FRAMES_PER_TURN {
            match recv(&self.ports[node].wires[wire], &mut *buffer, RecvFlags::empty()) {
                Ok((length, _)) => self
                    .switch()
                    .receive(start.elapsed(), node, &mut buffer[..length]),
                Err(Errno::AGAIN | Errno::INTR) => return,
                Err(_) => self.switch().overflows += 1,
            }
        }
    }
}

/// A fault that lasts until it is healed or dropped.
#[derive(Debug)]
#[must_use]
pub struct Injected<'a> {
    shared: &'a Shared,
    id: u64,
    /// Its counts once it has ended.
    final_counts: BTreeMap<(usize, usize), Counts>,
}

impl Injected<'_> {
    /// Ends it.
    pub fn heal(&mut self) {
        if let Some(final_counts) = self.shared.switch().heal(self.id) {
            self.final_counts = final_counts;
        }
    }

    /// What it has done, by sender and receiver. Links on which it did nothing are left out.
    pub fn counts(&self) -> BTreeMap<(usize, usize), Counts> {
        self.shared
            .switch()
            .faults
            .get(&self.id)
            .map_or(&self.final_counts, |fault| &fault.counts)
            .clone()
    }
}

impl Drop for Injected<'_> {
    fn drop(&mut self) {
        self.heal();
    }
}

/// Checks that a network can be created here.
///
/// # Errors
/// Those of [`Network::create`].
pub fn check() -> io::Result<()> {
    let host = Host {
        name: "node".to_owned(),
        address: Ipv4Addr::new(198, 18, 0, 1),
        ports: vec![PROBE_PORT],
    };
    Network::create(Layout {
        hosts: vec![host],
        ..Layout::default()
    })
    .map(drop)
}
