//! Passes on the bytes of one direction of a connection, late or not at all while a fault lasts.

use std::collections::VecDeque;
use std::io;
use std::sync::atomic::{AtomicUsize, Ordering};

use rand::SeedableRng as _;
use rand_chacha::ChaCha8Rng;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{ReadHalf, WriteHalf};

use crate::harm::Harm;
use crate::schedule::Slowdown;
use crate::way::{State, Way};

/// Bytes read at once.
const PIECE: usize = 16 << 10;
/// Bytes buffered per direction, apart from those in flight on a slow link; beyond that the sender blocks, as with a full TCP window.
const ROOM: usize = 256 << 10;
/// Maximum bytes in flight on all slow connections of a route together.
const IN_FLIGHT: usize = 256 << 20;

/// The bytes that one direction has buffered, which also count towards the total of its route.
struct Buffered<'a> {
    own: usize,
    total: &'a AtomicUsize,
}

impl Buffered<'_> {
    fn add(&mut self, bytes: usize) {
        self.own += bytes;
        self.total.fetch_add(bytes, Ordering::Relaxed);
    }

    fn remove(&mut self, bytes: usize) {
        self.own -= bytes;
        self.total.fetch_sub(bytes, Ordering::Relaxed);
    }

    /// Whether more may be read. A fixed window would limit the bandwidth of a link that is only to be delayed.
    fn has_room(&self, link: &LinkState) -> bool {
        let Some(in_flight) = self.own.checked_sub(ROOM) else {
            return true;
        };
        let fits = matches!(link, LinkState::Slow(course, _) if (in_flight as u64) < course.capacity());
        fits && self.total.load(Ordering::Relaxed) < IN_FLIGHT
    }
}

impl Drop for Buffered<'_> {
    fn drop(&mut self) {
        self.remove(self.own);
    }
}

/// One direction of one connection.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Lane {
    /// True for the direction to the program.
    pub(crate) there: bool,
    /// The number of their connection.
    pub(crate) connection: u64,
}

/// A chunk of bytes with its delivery time; an empty one marks the end of the stream.
struct Piece {
    read: u64,
    /// `u64::MAX` while the way is silent.
    due: u64,
    bytes: Vec<u8>,
}

/// How the way treats this direction now.
enum LinkState {
    Open,
    Slow(Slowdown, Box<ChaCha8Rng>),
    Silent,
}

impl LinkState {
    fn of(state: &State, lane: Lane) -> Self {
        match state.harm {
            Some(harm) if harm.silences(lane.there) => Self::Silent,
            Some(Harm::Slow(slow, direction)) => match Slowdown::of(&slow, direction, lane.there) {
                Some(course) => Self::Slow(course, Box::new(lane.chance(state.seed))),
                None => Self::Open,
            },
            _ => Self::Open,
        }
    }
}

impl Lane {
    /// A random generator for this direction of this connection alone, so that other connections do not affect its draws.
    pub(crate) fn chance(self, seed: u64) -> ChaCha8Rng {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        rng.set_stream(self.connection * 2 + u64::from(self.there));
        rng
    }
}

/// Passes everything on until the stream ends.
///
/// # Errors
/// If either side is gone.
pub(crate) async fn pass(
    way: &Way,
    lane: Lane,
    mut from: ReadHalf<'_>,
    mut to: WriteHalf<'_>,
) -> io::Result<()> {
    let mut state = way.state();
    let mut mood = LinkState::of(&state.borrow_and_update(), lane);
    let mut held: VecDeque<Piece> = VecDeque::new();
    let mut buffered = Buffered {
        own: 0,
        total: &way.buffered,
    };
    let (mut last, mut ended) = (0, false);
    let mut buffer = vec![0; PIECE];
    loop {
        let due = held.front().map_or(u64::MAX, |piece| piece.due);
        let most = match &mood {
            LinkState::Slow(course, _) => course.piece(PIECE),
            LinkState::Open | LinkState::Silent => PIECE,
        };
        tokio::select! {
            biased;
            changed = state.changed() => {
                if changed.is_err() {
                    return Ok(());
                }
                mood = LinkState::of(&state.borrow_and_update(), lane);
                last = 0;
                // Buffered bytes are delivered now, or held until the silence is over.
                let due = if matches!(mood, LinkState::Silent) { u64::MAX } else { way.now() };
                for piece in &mut held {
                    piece.due = due;
                }
            }
            () = way.clock.until(due), if due < u64::MAX => {
                let Some(piece) = held.pop_front() else { continue };
                buffered.remove(piece.bytes.len());
                way.passed(way.now().saturating_sub(piece.read));
                if piece.bytes.is_empty() {
                    return to.shutdown().await;
                }
                to.write_all(&piece.bytes).await?;
            }
            read = from.read(&mut buffer[..most]), if !ended && buffered.has_room(&mood) => {
                let length = read?;
                ended = length == 0;
                let now = way.now();
                let due = match &mut mood {
                    LinkState::Open if held.is_empty() => {
                        if ended {
                            return to.shutdown().await;
                        }
                        to.write_all(&buffer[..length]).await?;
                        continue;
                    }
                    LinkState::Open => now,
                    LinkState::Slow(course, rng) => way.arrival(course, lane, (now, length), &mut last, &mut **rng),
                    LinkState::Silent => u64::MAX,
                };
                if due > now {
                    way.held(lane.connection, length);
                }
                buffered.add(length);
                held.push_back(Piece { read: now, due, bytes: buffer[..length].to_vec() });
            }
        }
    }
}
