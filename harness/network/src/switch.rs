//! The software switch between the nodes: it delivers, delays or drops each packet, or resets its connection, as the
//! active faults demand. It has no clock, and reaches the nodes only through [`Wires`].

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::time::Duration;

use crate::fault::{Action, Counts, Fault};
use crate::flows::{End, Flows, Path, State};
use crate::layout::Layout;
use crate::packet::{ACK, Flow, IP_OFFSET, Packet, RST, SYN, Segment, empty_segment};
use crate::queue::{Delayed, Stalled, Waiting};

/// The switch's access to the nodes.
pub(crate) trait Wires {
    /// Delivers a frame of `flow`, and returns whether the node took it.
    fn send(&mut self, node: usize, flow: &Flow, frame: &mut [u8]) -> bool;
    /// Whether the node has a socket for `flow`.
    fn receives(&self, node: usize, flow: &Flow) -> bool;
}

/// The packets that were delivered from one node to another.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Delivered {
    pub(crate) packets: u64,
    /// Replies to probes, which are not among `packets`.
    pub(crate) probe_replies: u64,
}

#[derive(Debug)]
pub(crate) struct Switch<W> {
    /// By sender and receiver.
    pub(crate) delivered: Vec<Vec<Delivered>>,
    /// Packets that were dropped although no fault asked for it.
    pub(crate) overflows: u64,
    /// By id.
    pub(crate) faults: BTreeMap<u64, Fault>,
    pub(crate) wires: W,
    pub(crate) flows: Flows,
    delayed: Delayed,
    /// Dropped TCP segments that are delivered when their fault ends, so that connections resume at once.
    stalled: Stalled,
    last_fault_id: u64,
}

impl<W: Wires> Switch<W> {
    pub(crate) fn new(layout: Layout, wires: W) -> Self {
        let nodes = layout.hosts.len();
        Self {
            delivered: vec![vec![Delivered::default(); nodes]; nodes],
            overflows: 0,
            faults: BTreeMap::new(),
            wires,
            flows: Flows::new(layout),
            delayed: Delayed::default(),
            stalled: Stalled::default(),
            last_fault_id: 0,
        }
    }

    /// Handles a frame that the node `from` has sent.
    pub(crate) fn receive(&mut self, now: Duration, from: usize, frame: &mut [u8]) {
        let Some(packet) = Packet::parse(frame) else {
            return;
        };
        let Some(end) = self
            .flows
            .track(from, &packet, |node| self.wires.receives(node, &packet.flow))
        else {
            return;
        };

        let (path, segment) = (end.path, packet.segment);
        if segment.is_some_and(|segment| self.apply_resets(end, segment))
            || self.apply_cuts(path, segment, frame)
        {
            return;
        }
        // On a slow link, TCP retransmits large segments that are still queued here. The copies would use up the
        // bandwidth.
        if self.delayed.has_original(path, segment, frame) {
            return;
        }

        let bytes = frame.len() - IP_OFFSET;
        // The delays of all faults add up. `None` means that one of them lost the packet.
        let due = self
            .faults
            .values_mut()
            .try_fold(now, |due, fault| fault.slow_down(path, bytes, due));
        match due {
            Some(due) if due > now => {
                let packet = Waiting {
                    path,
                    segment,
                    frame: frame.to_vec(),
                };
                self.overflows += u64::from(!self.delayed.push(due, packet));
            }
            Some(_) => self.deliver(path, frame),
            None => {
                if let Some(segment) = segment
                    && !path.is_probe()
                {
                    self.stalled.replace(path, segment, frame);
                }
            }
        }
    }

    /// Tracks both ends of a connection that is older than the switch, from a packet of one of them.
    pub(crate) fn adopt(&mut self, from: usize, packet: &Packet) {
        if let Some(segment) = packet.segment.filter(|segment| segment.is_bare_ack())
            && let Some(end) = self.flows.track(from, packet, |_| false)
            && let Some(other) = self.flows.end(end.path.reversed())
        {
            other.expected_sequence.get_or_insert(segment.sequence);
        }
    }

    /// Delivers the packets that are due, and returns when the next one is.
    pub(crate) fn deliver_due(&mut self, now: Duration) -> Option<Duration> {
        if self.delayed.next_due()? <= now {
            let due = self.delayed.take(now, |_| true);
            self.release(due);
        }
        self.delayed.next_due()
    }

    /// Starts a fault, and returns its id.
    pub(crate) fn inject(&mut self, mut fault: Fault) -> u64 {
        self.last_fault_id += 1;
        if matches!(fault.action, Action::Refuse | Action::Reset | Action::HalfOpen) {
            let is_affected_client = |end: &End| {
                end.path.is_upstream
                    && end.is_connected()
                    && end.expected_sequence.is_some()
                    && fault.affects(end.path)
            };
            for client in self.paths_of_ends(is_affected_client) {
                fault.count(client, |counts| &mut counts.broken);
                self.reset(client.reversed());
                if fault.action != Action::HalfOpen {
                    self.reset(client);
                } else if let Some(end) = self.flows.end(client) {
                    end.state = State::Orphaned(self.last_fault_id);
                }
            }
        }
        self.faults.insert(self.last_fault_id, fault);
        self.last_fault_id
    }

    /// Ends a fault, and returns its counts; none if it has ended before. What it held is delivered at once.
    pub(crate) fn heal(&mut self, id: u64) -> Option<BTreeMap<(usize, usize), Counts>> {
        let fault = self.faults.remove(&id)?;
        let held = match fault.action {
            Action::Slow(_) => {
                let mut held = self.stalled.take(|path| fault.affects(path));
                held.extend(self.delayed.take(Duration::MAX, |path| fault.affects(path)));
                held
            }
            // Segments that another cut still blocks stay where they are.
            Action::Cut => self.stalled.take(|path| {
                !self
                    .faults
                    .values()
                    .any(|other| other.action == Action::Cut && other.affects(path))
            }),
            _ => Vec::new(),
        };
        self.release(held);
        for client in self.paths_of_ends(|end| end.state == State::Orphaned(id)) {
            self.reset(client);
        }
        Some(fault.counts)
    }

    fn paths_of_ends(&self, is_chosen: impl Fn(&End) -> bool) -> Vec<Path> {
        self.flows
            .ends()
            .filter(|end| is_chosen(end))
            .map(|end| end.path)
            .collect()
    }

    /// Applies the faults that break connections, and returns whether the segment goes no further.
    fn apply_resets(&mut self, end: End, segment: Segment) -> bool {
        let path = end.path;
        match end.state {
            // The end is still sending, so it has missed its reset.
            State::Reset if !segment.has_any(RST) => self.reset(path),
            State::Reset | State::Orphaned(_) => {}
            _ if !end.is_connected() || segment.has_any(RST) => return false,
            _ => {
                if !self.count_breaking_faults(path, segment) {
                    return false;
                }
                if segment.is_initial_syn() {
                    // A client that is connecting accepts only a reset that acknowledges its SYN.
                    self.reply_to_sender(path, RST | ACK, 0, segment.sequence.wrapping_add(1));
                }
                self.reset(path);
                self.reset(path.reversed());
            }
        }
        true
    }

    /// Counts the connection in each fault that breaks it at this segment, and returns whether any does.
    fn count_breaking_faults(&mut self, path: Path, segment: Segment) -> bool {
        let mut is_broken = false;
        for fault in self.faults.values_mut() {
            // `Refuse` breaks a connection at any segment. `Reset` lets the SYNs of the handshake through
            // first.
            let breaks =
                fault.action == Action::Refuse || fault.action == Action::Reset && !segment.has_any(SYN);
            if breaks && fault.affects(path) {
                fault.count(path.upstream(), |counts| &mut counts.broken);
                is_broken = true;
            }
        }
        is_broken
    }

    /// Resets the end that sends along `path`. If it has received more than it has acknowledged, it ignores this reset, and its
    /// acknowledgement then gets another.
    fn reset(&mut self, path: Path) {
        let Some(end) = self.flows.end(path) else { return };
        end.state = State::Reset;
        if let Some(sequence) = end.expected_sequence {
            self.reply_to_sender(path, RST, sequence, 0);
        }
    }

    fn reply_to_sender(&mut self, path: Path, flags: u8, sequence: u32, acknowledged: u32) {
        let flow = path.flow.reversed();
        let mut frame = empty_segment(&flow, flags, sequence, acknowledged);
        self.overflows += u64::from(!self.wires.send(path.from, &flow, &mut frame));
    }

    /// Applies the cuts, and returns whether one dropped the packet.
    fn apply_cuts(&mut self, path: Path, segment: Option<Segment>, frame: &[u8]) -> bool {
        let mut is_cut = false;
        for fault in self
            .faults
            .values_mut()
            .filter(|fault| fault.action == Action::Cut && fault.affects(path))
        {
            fault.count(path, |counts| &mut counts.dropped);
            is_cut = true;
        }
        if let Some(segment) = segment
            && is_cut
            && !path.is_probe()
        {
            self.stalled.offer(path, segment, frame);
        }
        is_cut
    }

    /// Delivers packets that were held, unless a cut now blocks them.
    fn release(&mut self, packets: Vec<Waiting>) {
        for Waiting {
            path,
            segment,
            mut frame,
        } in packets
        {
            if !self.apply_cuts(path, segment, &frame) {
                self.deliver(path, &mut frame);
            }
        }
    }

    fn deliver(&mut self, path: Path, frame: &mut [u8]) {
        let delivered = &mut self.delivered[path.from][path.to];
        if !self.wires.send(path.to, &path.flow, frame) {
            self.overflows += 1;
        } else if path.is_probe() {
            delivered.probe_replies += u64::from(!path.is_upstream);
        } else {
            delivered.packets += 1;
        }
    }
}
