//! The packets that wait in the switch: until they are due, or until a cut ends.

use std::collections::BTreeMap;
use std::time::Duration;

use rustc_hash::{FxHashMap, FxHashSet};

use crate::flows::Path;
use crate::packet::{Flow, RST, Segment};

/// The most bytes in each of the two stores.
pub(crate) const MAX_BYTES: usize = 256 << 20;
/// Bytes that a packet takes besides its frame.
const PACKET_OVERHEAD: usize = 256;

#[derive(Debug)]
pub(crate) struct Waiting {
    pub(crate) path: Path,
    pub(crate) segment: Option<Segment>,
    pub(crate) frame: Vec<u8>,
}

impl Waiting {
    const fn size(&self) -> usize {
        self.frame.len() + PACKET_OVERHEAD
    }
}

/// What a segment with data has in common with its retransmissions: sender, flow, sequence number and length.
type SegmentId = (usize, Flow, u32, usize);

fn segment_id(path: Path, segment: Option<Segment>, frame: &[u8]) -> Option<SegmentId> {
    let segment = segment.filter(|segment| segment.has_data)?;
    Some((path.from, path.flow, segment.sequence, frame.len()))
}

/// Packets on slow links, by the time at which they are due and then by arrival.
#[derive(Debug, Default)]
pub(crate) struct Delayed {
    packets: BTreeMap<(Duration, u64), Waiting>,
    /// The data segments among `packets`, by which retransmissions are recognised.
    segments: FxHashSet<SegmentId>,
    arrival_count: u64,
    bytes: usize,
}

impl Delayed {
    /// Whether this is the retransmission of a segment that still waits here.
    pub(crate) fn has_original(&self, path: Path, segment: Option<Segment>, frame: &[u8]) -> bool {
        segment_id(path, segment, frame).is_some_and(|segment_id| self.segments.contains(&segment_id))
    }

    /// Returns whether there was room.
    pub(crate) fn push(&mut self, due: Duration, packet: Waiting) -> bool {
        let has_room = self.bytes + packet.size() <= MAX_BYTES;
        if has_room {
            self.bytes += packet.size();
            self.arrival_count += 1;
            self.segments
                .extend(segment_id(packet.path, packet.segment, &packet.frame));
            self.packets.insert((due, self.arrival_count), packet);
        }
        has_room
    }

    pub(crate) fn next_due(&self) -> Option<Duration> {
        self.packets.first_key_value().map(|((due, _), _)| *due)
    }

    /// Removes the chosen packets among those that are due by `until`.
    pub(crate) fn take(&mut self, until: Duration, is_chosen: impl Fn(Path) -> bool) -> Vec<Waiting> {
        let taken = self
            .packets
            .extract_if(..=(until, u64::MAX), |_, packet| is_chosen(packet.path));
        let taken: Vec<_> = taken.map(|(_, packet)| packet).collect();
        for packet in &taken {
            self.bytes -= packet.size();
            if let Some(segment_id) = segment_id(packet.path, packet.segment, &packet.frame) {
                self.segments.remove(&segment_id);
            }
        }
        taken
    }
}

/// For each end of a cut TCP connection, its first missing segment and its latest acknowledgement.
///
/// Delivering them when the cut ends makes the connection resume at once. Otherwise TCP's backoff could keep it silent for as long
/// again as the cut lasted, and the service would be blamed for a time in which no fault is on record.
#[derive(Debug, Default)]
pub(crate) struct Stalled {
    /// By `(sender, flow, is a bare ACK)`: the number of the packet's arrival, and the packet.
    packets: FxHashMap<(usize, Flow, bool), (u64, Waiting)>,
    arrival_count: u64,
    bytes: usize,
}

impl Stalled {
    /// Keeps a segment that random loss dropped. It replaces the segment kept earlier, which may have been
    /// retransmitted since: a sender that is backing off sends only its first missing segment.
    pub(crate) fn replace(&mut self, path: Path, segment: Segment, frame: &[u8]) {
        let earlier = self
            .packets
            .remove(&(path.from, path.flow, segment.is_bare_ack()));
        self.bytes -= earlier.map_or(0, |(_, packet)| packet.size());
        self.offer(path, segment, frame);
    }

    /// Keeps a dropped segment if it is its sender's first missing segment or latest acknowledgement. If the store is
    /// full, the connection is left to TCP's own retransmission.
    pub(crate) fn offer(&mut self, path: Path, segment: Segment, frame: &[u8]) {
        let key = (path.from, path.flow, segment.is_bare_ack());
        let kept = self.packets.get(&key).and_then(|(_, kept)| kept.segment);
        // Sequence numbers wrap around, so the sign of their difference orders them.
        let is_later =
            kept.is_some_and(|kept| segment.sequence.wrapping_sub(kept.sequence).cast_signed() > 0);
        let always_replaces = segment.is_bare_ack() || segment.has_any(RST) || segment.is_initial_syn();
        let has_room = self.bytes + frame.len() + PACKET_OVERHEAD <= MAX_BYTES;
        if (always_replaces || !is_later) && has_room {
            let packet = Waiting {
                path,
                segment: Some(segment),
                frame: frame.to_vec(),
            };
            self.arrival_count += 1;
            self.bytes += packet.size();
            let replaced = self.packets.insert(key, (self.arrival_count, packet));
            self.bytes -= replaced.map_or(0, |(_, packet)| packet.size());
        }
    }

    /// Removes the chosen packets, in the order of their arrival: TCP discards a segment with an older timestamp.
    pub(crate) fn take(&mut self, is_chosen: impl Fn(Path) -> bool) -> Vec<Waiting> {
        let taken = self.packets.extract_if(|_, (_, packet)| is_chosen(packet.path));
        let taken: BTreeMap<_, _> = taken.map(|(_, numbered)| numbered).collect();
        self.bytes -= taken.values().map(Waiting::size).sum::<usize>();
        taken.into_values().collect()
    }
}
