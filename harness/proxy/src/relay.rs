//! Passes on the bytes of one direction of a connection, late or not at all while a fault lasts.

use std::collections::VecDeque;
use std::io;
use std::sync::atomic::{AtomicUsize, Ordering};

use rand::SeedableRng as _;
use rand_chacha::ChaCha8Rng;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};

use crate::link::{Faults, Link};
use crate::slowdown::Slowdown;

/// Bytes read at once. On an open link, a read that fills the buffer makes it grow, up to [`WINDOW_BYTES`].
const CHUNK_BYTES: usize = 16 << 10;
/// Bytes buffered per direction, apart from those in flight on a slow link; beyond that the sender blocks, as with a full TCP window.
const WINDOW_BYTES: usize = 256 << 10;
/// Maximum bytes in flight on all slow connections of a route together.
const MAX_IN_FLIGHT_BYTES: usize = 256 << 20;
/// The due time of a chunk that is not scheduled for delivery.
const NEVER: u64 = u64::MAX;

/// The bytes that one direction has buffered, which also count towards the total of its route.
struct Buffered<'a> {
    bytes: usize,
    route_total: &'a AtomicUsize,
}

impl Buffered<'_> {
    fn add(&mut self, bytes: usize) {
        self.bytes += bytes;
        self.route_total.fetch_add(bytes, Ordering::Relaxed);
    }

    fn remove(&mut self, bytes: usize) {
        self.bytes -= bytes;
        self.route_total.fetch_sub(bytes, Ordering::Relaxed);
    }

    /// Whether more may be read. A fixed window would limit the bandwidth of a link that is only to be delayed.
    fn has_room(&self, link_state: &LinkState) -> bool {
        let Some(in_flight) = self.bytes.checked_sub(WINDOW_BYTES) else {
            return true;
        };
        let fits_on_link =
            matches!(link_state, LinkState::Slow(slowdown, _) if (in_flight as u64) < slowdown.capacity());
        fits_on_link && self.route_total.load(Ordering::Relaxed) < MAX_IN_FLIGHT_BYTES
    }
}

impl Drop for Buffered<'_> {
    fn drop(&mut self) {
        self.remove(self.bytes);
    }
}

/// One direction of one connection.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Flow {
    /// True for the direction to the program.
    pub(crate) upstream: bool,
    /// The number of the connection on its route.
    pub(crate) connection: u64,
}

/// A chunk of bytes with its delivery time; an empty one marks the end of the stream.
struct Chunk {
    /// When the chunk was read, in nanoseconds of the link's clock.
    read_at: u64,
    /// When the chunk is to be delivered, on the same clock; `NEVER` while the link is blocked.
    due: u64,
    bytes: Vec<u8>,
    /// The faults that were active when the chunk was read. Its delay is recorded for them.
    held_by: Faults,
}

/// How the link treats this direction now.
enum LinkState {
    Open,
    Slow(Slowdown, Box<ChaCha8Rng>),
    Blocked,
}

impl LinkState {
    fn for_flow(faults: &Faults, flow: Flow) -> Self {
        if faults.any(|fault| fault.blocks(flow.upstream)) {
            return Self::Blocked;
        }
        match faults.slowdown(flow.upstream) {
            Some((slowdown, seed)) => Self::Slow(slowdown, Box::new(flow.rng(seed))),
            None => Self::Open,
        }
    }
}

impl Flow {
    /// A random generator for this direction of this connection alone, so that other connections do not affect its draws.
    pub(crate) fn rng(self, seed: u64) -> ChaCha8Rng {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        rng.set_stream(self.connection * 2 + u64::from(self.upstream));
        rng
    }
}

/// Passes everything on until the stream ends.
///
/// # Errors
/// If either side is gone.
pub(crate) async fn relay(
    link: &Link,
    flow: Flow,
    mut reader: impl AsyncRead + Unpin,
    mut writer: impl AsyncWrite + Unpin,
) -> io::Result<()> {
    let mut fault_watch = link.watch_faults();
    let mut faults = fault_watch.borrow_and_update().holding(flow.upstream);
    let mut link_state = LinkState::for_flow(&faults, flow);
    let mut held: VecDeque<Chunk> = VecDeque::new();
    let mut buffered = Buffered {
        bytes: 0,
        route_total: &link.buffered,
    };
    let mut last_arrival = 0;
    let mut has_read_end = false;
    let mut buffer = vec![0; CHUNK_BYTES];

    loop {
        let due = held.front().map_or(NEVER, |chunk| chunk.due);
        let max_read_bytes = match &link_state {
            LinkState::Slow(slowdown, _) => slowdown.max_chunk_bytes(CHUNK_BYTES),
            LinkState::Open if held.is_empty() => buffer.len(),
            LinkState::Open | LinkState::Blocked => CHUNK_BYTES,
        };
        tokio::select! {
            biased;
            changed = fault_watch.changed() => {
                if changed.is_err() {
                    return Ok(());
                }
                let previous_faults = std::mem::replace(&mut faults, fault_watch.borrow_and_update().holding(flow.upstream));
                let is_flow_unchanged = previous_faults.0.len() == faults.0.len() && previous_faults.without(&faults).0.is_empty();
                if is_flow_unchanged {
                    continue;
                }

                link_state = LinkState::for_flow(&faults, flow);
                last_arrival = 0;
                // Buffered bytes are delivered now, or held until the blackhole is over.
                let due = if matches!(link_state, LinkState::Blocked) { NEVER } else { link.now() };
                for chunk in &mut held {
                    chunk.due = due;
                }
            }
            () = link.clock.until(due), if due < NEVER => {
                let Some(chunk) = held.pop_front() else { continue };
                buffered.remove(chunk.bytes.len());
                chunk.held_by.record_delay(link.now().saturating_sub(chunk.read_at));
                if chunk.bytes.is_empty() {
                    return writer.shutdown().await;
                }
                writer.write_all(&chunk.bytes).await?;
            }
            read = reader.read(&mut buffer[..max_read_bytes]), if !has_read_end && buffered.has_room(&link_state) => {
                let length = read?;
                has_read_end = length == 0;

                let now = link.now();
                let due = match &mut link_state {
                    // With no fault and no earlier chunk waiting, the bytes skip the queue.
                    LinkState::Open if held.is_empty() => {
                        if has_read_end {
                            return writer.shutdown().await;
                        }
                        writer.write_all(&buffer[..length]).await?;
                        if length == buffer.len() {
                            buffer.resize((2 * length).min(WINDOW_BYTES), 0);
                        }
                        continue;
                    }
                    LinkState::Open => now,
                    LinkState::Slow(slowdown, rng) => link.schedule_arrival(slowdown, flow.upstream, (now, length), &mut last_arrival, &mut **rng),
                    LinkState::Blocked => NEVER,
                };

                if due > now {
                    faults.record_affected(flow.connection, length);
                }
                buffered.add(length);
                held.push_back(Chunk { read_at: now, due, bytes: buffer[..length].to_vec(), held_by: faults.clone() });
            }
        }
    }
}
