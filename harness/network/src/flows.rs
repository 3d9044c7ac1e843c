//! Finds the node that a packet is for, and tracks which end of each connection is the server.
//!
//! Each node has a network namespace of its own, yet may dial another node at `127.0.0.1`. The destination of such a
//! packet is found from its port: by the ports that the layout lists for each node, or else by the nodes' open sockets.

use rustc_hash::FxHashMap;

use crate::layout::{FIRST_EPHEMERAL, Layout};
use crate::packet::{ACK, FIN, Flow, Packet, RST, Segment, TCP, UDP};

/// The most ends that are tracked. A forgotten flow is looked up again at its next packet.
pub(crate) const MAX_ENDS: usize = 1 << 16;
/// Probes connect to this port, on which no server listens.
pub(crate) const PROBE_PORT: u16 = 1;

/// The route of a packet. `from` and `to` are the indices of the sending and the receiving node.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Path {
    pub(crate) from: usize,
    pub(crate) to: usize,
    pub(crate) flow: Flow,
    /// Whether it goes from the client to the server.
    pub(crate) is_upstream: bool,
}

impl Path {
    pub(crate) const fn reversed(self) -> Self {
        Self {
            from: self.to,
            to: self.from,
            flow: self.flow.reversed(),
            is_upstream: !self.is_upstream,
        }
    }

    /// The same connection, from the client to the server.
    pub(crate) const fn upstream(self) -> Self {
        if self.is_upstream { self } else { self.reversed() }
    }

    pub(crate) const fn is_probe(self) -> bool {
        self.upstream().flow.destination.port() == PROBE_PORT
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum State {
    Open,
    /// This end has sent a FIN.
    Closing,
    Closed,
    /// A fault has reset it. Whatever it still sends is answered with another reset.
    Reset,
    /// The fault with this id has reset the other end, and hides that from this one.
    Orphaned(u64),
}

/// One end of a flow.
#[derive(Clone, Copy, Debug)]
pub(crate) struct End {
    /// The path of the packets that this end sends.
    pub(crate) path: Path,
    pub(crate) state: State,
    /// The sequence number that it last asked for, which a reset must have (RFC 5961, section 3.2).
    pub(crate) expected_sequence: Option<u32>,
}

impl End {
    const fn open(path: Path) -> Self {
        Self {
            path,
            state: State::Open,
            expected_sequence: None,
        }
    }

    pub(crate) const fn is_connected(&self) -> bool {
        self.path.flow.protocol == TCP && matches!(self.state, State::Open | State::Closing)
    }
}

#[derive(Debug)]
pub(crate) struct Flows {
    layout: Layout,
    /// By the sending node and its flow.
    ends: FxHashMap<(usize, Flow), End>,
    /// The node that was first found to listen on each undeclared loopback port, by protocol and port.
    listeners: FxHashMap<(u8, u16), usize>,
    /// Each loopback port that was dialled over TCP, with the first node that dialled it; `None` once a node has had it.
    dialled: FxHashMap<u16, Option<usize>>,
}

impl Flows {
    pub(crate) fn new(layout: Layout) -> Self {
        Self {
            layout,
            ends: FxHashMap::default(),
            listeners: FxHashMap::default(),
            dialled: FxHashMap::default(),
        }
    }

    pub(crate) fn ends(&self) -> impl Iterator<Item = &End> {
        self.ends.values()
    }

    /// The loopback ports that were dialled although no node ever had them, each with the first node that tried.
    pub(crate) fn unserved_ports(&self) -> impl Iterator<Item = (u16, usize)> {
        let unserved = self
            .dialled
            .iter()
            .filter_map(|(port, client)| Some((*port, (*client)?)));
        unserved.filter(|(port, _)| !self.layout.relayed.contains(port))
    }

    /// The end that sends along `path`.
    pub(crate) fn end(&mut self, path: Path) -> Option<&mut End> {
        self.ends.get_mut(&(path.from, path.flow))
    }

    /// Tracks a packet of the node `from`, and returns the end that sent it; none if no node has its destination. `has_socket` tells
    /// whether a node has a socket for it.
    pub(crate) fn track(
        &mut self,
        from: usize,
        packet: &Packet,
        has_socket: impl Fn(usize) -> bool,
    ) -> Option<End> {
        let flow = packet.flow;
        let opens = packet.segment.is_some_and(Segment::is_initial_syn);
        if opens || !self.ends.contains_key(&(from, flow)) {
            let to = if flow.destination.ip().is_loopback() {
                self.loopback_destination(from, &flow, has_socket)
            } else {
                Some(self.layout.node_at(flow.destination.ip())?)
            };
            if opens && flow.destination.ip().is_loopback() {
                let client = self.dialled.entry(flow.destination.port()).or_insert(Some(from));
                if to.is_some() {
                    *client = None;
                }
            }

            // Without a SYN, guess which end is the server: the one with a declared port, or else with a
            // non-ephemeral one.
            let server_rank = |port| (self.layout.is_declared(port), port < FIRST_EPHEMERAL);
            let is_upstream =
                opens || server_rank(flow.destination.port()) >= server_rank(flow.source.port());
            let path = Path {
                from,
                to: to.unwrap_or(from),
                flow,
                is_upstream,
            };
            if to.is_none() {
                // The sender's own stack refuses it. That is not remembered, because a node may open the port later.
                return Some(End::open(path));
            }

            self.insert_both_ends(path);
        }

        let end = self.ends.get_mut(&(from, flow))?;
        if let Some(segment) = packet.segment.filter(|segment| segment.has_any(ACK)) {
            end.expected_sequence = Some(segment.acknowledged);
        }
        let end = *end;

        if packet.is_icmp_error {
            // The port is closed, and another node may open it next.
            self.ends.remove(&(from, flow));
            self.ends.remove(&(end.path.to, flow.reversed()));
        }
        if let Some(segment) = packet.segment
            && segment.has_any(FIN | RST)
            && end.is_connected()
        {
            self.close(end.path, segment.has_any(RST));
        }
        Some(end)
    }

    fn insert_both_ends(&mut self, path: Path) {
        let flow = path.flow;
        self.make_room();
        let mut back = path.reversed();
        // Peers that send datagrams from the port on which they listen are both servers.
        back.is_upstream |= flow.protocol == UDP
            && self.layout.is_declared(flow.source.port())
            && self.layout.is_declared(flow.destination.port());
        self.ends
            .extend([back, path].map(|path| ((path.from, path.flow), End::open(path))));
    }

    /// Records a FIN or a reset along `path`. A reset, or the second FIN, closes both ends.
    fn close(&mut self, path: Path, is_reset: bool) {
        let mut state = State::Closing;
        if let Some(other) = self
            .end(path.reversed())
            .filter(|other| is_reset || other.state == State::Closing)
        {
            state = State::Closed;
            other.state = State::Closed;
        }
        if let Some(end) = self.end(path) {
            end.state = state;
        }
    }

    /// The node that a loopback address stands for: the one that declares the port, or else one that has a socket on it.
    fn loopback_destination(
        &mut self,
        from: usize,
        flow: &Flow,
        has_socket: impl Fn(usize) -> bool,
    ) -> Option<usize> {
        let (layout, port) = (&self.layout, flow.destination.port());
        let mut owners = layout.owners(port);
        if let Some(owner) = owners.next() {
            // If several nodes declare the port, the packet stays on the sender's node.
            let is_only_owner = owners.next().is_none();
            return Some(if is_only_owner { owner } else { from });
        }

        // On one host, only the first node could have bound the port. Erlang nodes find each other through one `epmd` like that.
        if !layout.are_separate_hosts
            && (1..FIRST_EPHEMERAL).contains(&port)
            && !layout.relayed.contains(&port)
        {
            let known_listener = self.listeners.get(&(flow.protocol, port)).copied();
            let node = known_listener
                .into_iter()
                .chain([from])
                .chain(0..layout.hosts.len())
                .find(|node| has_socket(*node))?;
            self.listeners.insert((flow.protocol, port), node);
            return Some(node);
        }

        // Port 0 marks a fragment, or a protocol without ports.
        if port == 0 || has_socket(from) {
            return Some(from);
        }
        // Between separate hosts, only a reply from a declared port reaches an undeclared one.
        if layout.are_separate_hosts && !layout.is_declared(flow.source.port()) {
            return None;
        }
        // Each namespace has its own listener on a relayed port.
        if layout.relayed.contains(&port) {
            return None;
        }
        (0..layout.hosts.len()).find(|node| *node != from && has_socket(*node))
    }

    /// Makes room for two more ends. It keeps only open TCP connections and orphans, or nothing if those are too
    /// many.
    fn make_room(&mut self) {
        if self.ends.len() + 2 > MAX_ENDS {
            self.ends
                .retain(|_, end| end.is_connected() || matches!(end.state, State::Orphaned(_)));
            if self.ends.len() > MAX_ENDS / 4 * 3 {
                self.ends.clear();
            }
        }
    }
}
