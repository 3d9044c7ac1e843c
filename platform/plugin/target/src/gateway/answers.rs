//! Receives answers from the gateway's event stream and timestamps them on arrival.

use std::io::{self, Write as _};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use tally_clients::Subscription;
use tally_model::RequestId;

use super::submission::serialise_get;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// The stream carries comments as keep-alives; silence for this long means that it is lost.
const IDLE_TIMEOUT: Duration = Duration::from_mins(1);
const INITIAL_BACKOFF: Duration = Duration::from_millis(5);
const MAX_BACKOFF: Duration = Duration::from_millis(200);

/// One answer as it came off the wire.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Answer {
    /// The request that it answers.
    pub id: RequestId,
    /// When the bytes that completed it had been read, nanoseconds since the start of the run.
    pub at_ns: u64,
    /// The `AnswerMessage` as received.
    pub json: Vec<u8>,
}

/// An event of the answer stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StreamEvent {
    Answer(Answer),
    /// Nothing was received between these times (nanoseconds since the start): read outstanding requests again.
    Lost {
        /// The last time something was read.
        from_ns: u64,
        /// When the stream was open again.
        to_ns: u64,
    },
    /// The gateway dropped this many answers because this client did not keep up: read outstanding requests again.
    Dropped(u64),
    /// An event without a readable id: the gateway and this client disagree.
    Unreadable(Vec<u8>),
}

/// A thread that listens to `GET /v1/answers?tag=...` and reconnects when the stream is lost. Dropping it ends it.
#[derive(Debug)]
pub struct AnswerStream {
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    stop: AtomicBool,
    /// A handle to the listener's current socket, through which its read can be interrupted.
    socket: Mutex<Option<TcpStream>>,
}

struct Listener {
    target: SocketAddr,
    tag: String,
    start: Instant,
    events: SyncSender<StreamEvent>,
    shared: Arc<Shared>,
}

type Connection = Subscription<TcpStream>;

impl AnswerStream {
    /// Subscribes to `tag` and returns when the gateway has confirmed it, so that no later answer can be missed.
    ///
    /// Times are relative to `start`. At most `capacity` events wait in the channel; when it is full, reading
    /// pauses and the timestamps of later answers are late, so drain it.
    ///
    /// # Errors
    /// When the gateway does not answer with an event stream, or there is no thread to listen.
    pub fn open(
        target: SocketAddr,
        tag: &str,
        start: Instant,
        capacity: usize,
    ) -> io::Result<(Self, Receiver<StreamEvent>)> {
        let (events, receiver) = sync_channel(capacity);
        let shared = Arc::new(Shared {
            stop: AtomicBool::new(false),
            socket: Mutex::new(None),
        });
        let listener = Listener {
            target,
            tag: tag.to_owned(),
            start,
            events,
            shared: Arc::clone(&shared),
        };
        let connection = listener.subscribe()?;
        thread::Builder::new()
            .name("tally-answers".to_owned())
            .spawn(move || listener.listen(connection))?;
        Ok((Self { shared }, receiver))
    }
}

impl Drop for AnswerStream {
    fn drop(&mut self) {
        self.shared.stop.store(true, Ordering::Release);
        let socket = self.shared.socket.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(socket) = socket.as_ref() {
            // The shutdown wakes the reader. An error only means that the socket is closed already.
            let _ = socket.shutdown(Shutdown::Both);
        }
    }
}

impl Listener {
    fn subscribe(&self) -> io::Result<Connection> {
        let mut stream = TcpStream::connect_timeout(&self.target, CONNECT_TIMEOUT)?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(CONNECT_TIMEOUT))?;
        let mut request = Vec::new();
        serialise_get(
            self.target,
            &format!("/v1/answers?tag={}", self.tag),
            &mut request,
        );
        stream.write_all(&request)?;
        let connection = Subscription::open(stream.try_clone()?).map_err(|error| {
            io::Error::new(
                error.kind(),
                format!("GET /v1/answers: {error}; is this a Tally gateway?"),
            )
        })?;
        stream.set_read_timeout(Some(IDLE_TIMEOUT))?;
        *self.shared.socket.lock().unwrap_or_else(PoisonError::into_inner) = Some(stream);
        Ok(connection)
    }

    /// Nanoseconds since the start of the run.
    fn now(&self) -> u64 {
        self.start.elapsed().as_nanos() as u64
    }

    fn is_stopped(&self) -> bool {
        self.shared.stop.load(Ordering::Acquire)
    }

    fn listen(self, mut connection: Connection) {
        loop {
            let from_ns = self.read_to_end(connection);
            let Some(reconnected) = self.reconnect() else {
                return;
            };
            let to_ns = self.now();
            if self.events.send(StreamEvent::Lost { from_ns, to_ns }).is_err() {
                return;
            }
            connection = reconnected;
        }
    }

    /// Forwards events until the stream breaks; returns the time of the last read.
    fn read_to_end(&self, mut connection: Connection) -> u64 {
        let mut last_read_ns = self.now();
        while !self.is_stopped() {
            let events = match connection.read() {
                Ok(Some(events)) => events,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                Ok(None) | Err(_) => break,
            };
            last_read_ns = self.now();
            for data in events {
                if self.events.send(parse_event(data, last_read_ns)).is_err() {
                    self.shared.stop.store(true, Ordering::Release);
                }
            }
        }
        last_read_ns
    }

    /// Tries until the gateway is back; `None` when told to stop.
    fn reconnect(&self) -> Option<Connection> {
        let mut backoff = INITIAL_BACKOFF;
        while !self.is_stopped() {
            if let Ok(connection) = self.subscribe() {
                return Some(connection);
            }
            thread::sleep(backoff);
            backoff = (backoff * 2).min(MAX_BACKOFF);
        }
        None
    }
}

fn parse_event(data: Vec<u8>, at_ns: u64) -> StreamEvent {
    match scan_id(&data) {
        Some(id) => StreamEvent::Answer(Answer {
            id,
            at_ns,
            json: data,
        }),
        None => match scan_dropped_count(&data) {
            Some(count) => StreamEvent::Dropped(count),
            None => StreamEvent::Unreadable(data),
        },
    }
}

/// Parses N from `{"lost":N}`, by which the gateway reports answers that it dropped.
fn scan_dropped_count(data: &[u8]) -> Option<u64> {
    let text = std::str::from_utf8(data).ok()?;
    text.strip_prefix("{\"lost\":")?
        .strip_suffix('}')?
        .trim()
        .parse()
        .ok()
}

/// The id in the gateway's response to an accepted request, as a number for the generator.
pub(crate) fn accepted_request_id(status: u16, body: &[u8]) -> Option<u128> {
    if status != 202 {
        return None;
    }
    scan_id(body).map(|id| id.0)
}

/// The first `"id":"<32 hexadecimal digits>"` of a JSON text, found by scanning.
fn scan_id(body: &[u8]) -> Option<RequestId> {
    const KEY: &[u8] = b"\"id\"";
    let at = body.windows(KEY.len()).position(|window| window == KEY)? + KEY.len();
    let rest = body[at..]
        .trim_ascii_start()
        .strip_prefix(b":")?
        .trim_ascii_start();
    let digits = rest.strip_prefix(b"\"")?.get(..32)?;
    std::str::from_utf8(digits).ok()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The id is found with any JSON whitespace around it, and must have exactly 32 digits.
    #[test]
    fn the_id_is_found_by_scanning() {
        let id = "0123456789abcdef0123456789abcdef";
        for (body, found) in [
            (format!("{{\"id\":\"{id}\"}}"), true),
            (format!("{{ \"state\": 1, \"id\" : \"{id}\" }}"), true),
            (format!("{{\"id\":\"{}\"}}", &id[1..]), false),
            (format!("{{\"id\":\"{}\"}}", id.to_uppercase()), false),
            ("{\"id\"".to_owned(), false),
        ] {
            assert_eq!(scan_id(body.as_bytes()).is_some(), found, "{body}");
        }
    }
}
