//! One connection: its socket, its TLS session, its codec, and the requests in flight on it.

use std::collections::VecDeque;
use std::io::{self, ErrorKind, Read as _, Write as _};
use std::net::TcpStream;
use std::ops::Range;

use bytes::Bytes;
use rustix::io::Errno;
use rustix::net::{SendFlags, send};
use rustls::ClientConnection;

use crate::codec::Codec;
use crate::codec::events::StreamEnd;
use crate::codec::websocket::request::Verb;

/// The id of a request that is not part of the schedule: the warm-up request.
pub(crate) const WARM_UP_ID: u32 = u32::MAX;
/// Room for the plain text of one read of the socket, and of one unfinished TLS record before it.
pub(crate) const PLAIN_TEXT_BYTES: usize = 96 * 1024;
/// The output buffer shrinks to this size after a large upload.
const RETAINED_OUTPUT_BYTES: usize = 64 * 1024;

/// What a connection is doing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Phase {
    #[default]
    Closed,
    Connecting,
    Open,
    /// The server closed it at this time without a response; a reset may still arrive and show that it had not read the request.
    HalfClosed(u64),
}

/// A request on a connection.
#[derive(Clone, Debug)]
pub(crate) struct InFlight {
    pub(crate) id: u32,
    /// When the attempt began.
    pub(crate) started_at: u64,
    /// When its response began.
    pub(crate) first_byte_at: Option<u64>,
    /// When the latest part of the response arrived; until then, when the attempt began.
    pub(crate) last_progress: u64,
    /// When the client ends its stream of events.
    pub(crate) stream_ends_at: Option<u64>,
    /// How long the connection was idle before; none if it was opened for this request.
    pub(crate) idle_before_ns: Option<u64>,
    /// Its place in the connection's output, once it is encoded.
    pub(crate) output: Option<Range<u64>>,
}

impl InFlight {
    pub(crate) const fn new(id: u32, started: u64, idle_before_ns: Option<u64>) -> Self {
        Self {
            id,
            started_at: started,
            first_byte_at: None,
            last_progress: started,
            stream_ends_at: None,
            idle_before_ns,
            output: None,
        }
    }
}

/// One slot of a pool. Times are those of the run's clock.
#[derive(Debug, Default)]
pub(crate) struct Connection {
    pub(crate) phase: Phase,
    /// None while the handshake thread has the socket.
    pub(crate) stream: Option<TcpStream>,
    pub(crate) tls: Option<Box<ClientConnection>>,
    /// Whether the server has sent TLS's `close_notify`.
    pub(crate) tls_closed: bool,
    /// None until it is established.
    pub(crate) codec: Option<Box<dyn Codec>>,
    /// The oldest first.
    pub(crate) in_flight: VecDeque<InFlight>,
    /// The output since the last complete flush.
    pub(crate) out: Vec<u8>,
    /// What is left of an [upload](crate::Source::write_sharing). It follows `out`.
    upload: VecDeque<Bytes>,
    /// How many bytes of `out` have been written; if that is empty, of the first piece of `upload`.
    written: usize,
    /// How many bytes the connection sent before those in `out` and `upload`.
    flushed: u64,
    /// Whether the last flush was incomplete.
    pub(crate) is_blocked: bool,
    /// Whether it takes no more requests, and is closed after the last response.
    pub(crate) is_draining: bool,
    /// Whether it has carried a request, other than one to warm it up.
    pub(crate) is_used: bool,
    /// The user that it belongs to; none if it is shared.
    pub(crate) owner: Option<u32>,
    /// The id of the user whose WebSocket it is.
    pub(crate) websocket_of: Option<u32>,
    /// The index of its address.
    pub(crate) address: usize,
    /// Counts uses of the slot, so that an event of an earlier connection is recognised.
    pub(crate) generation: u32,
    /// When connecting began.
    pub(crate) opened_at: u64,
    /// When the server last sent anything.
    pub(crate) last_read_at: u64,
    /// When it last became idle.
    pub(crate) idle_since: u64,
    /// How long connecting took: an estimate of the round-trip time.
    pub(crate) round_trip_ns: u64,
}

impl Connection {
    /// Empties the slot; returns the connection that it held.
    pub(crate) fn take(&mut self) -> Self {
        let vacant = Self {
            // The top bit stays clear, so that no token equals a reserved one such as `CONTROL_TOKEN`.
            generation: self.generation.wrapping_add(1) & 0x7fff_ffff,
            ..Self::default()
        };
        std::mem::replace(self, vacant)
    }

    /// The epoll token of this connection: its generation in the high 32 bits, and `slot` in the low ones.
    pub(crate) fn token(&self, slot: u32) -> u64 {
        u64::from(self.generation) << 32 | u64::from(slot)
    }

    /// Whether it can take another request now.
    pub(crate) fn has_room(&self) -> bool {
        let capacity = self.codec.as_ref().map_or(0, |codec| codec.capacity());
        self.phase == Phase::Open && !self.is_draining && !self.is_blocked && self.in_flight.len() < capacity
    }

    /// Whether it will never take another request.
    pub(crate) fn is_spent(&self) -> bool {
        self.is_draining || self.codec.as_ref().is_none_or(|codec| codec.capacity() == 0)
    }

    /// Tells the server that a WebSocket ends on purpose, as far as that can be done without waiting.
    pub(crate) fn say_goodbye(&mut self) {
        if let Some(codec) = &mut self.codec
            && codec.encode(WARM_UP_ID, Verb::CLOSE, &mut self.out).is_ok()
        {
            let _ = self.flush();
        }
    }

    /// Appends `bytes` and `upload`, the newest request in flight, to the output.
    pub(crate) fn encode(&mut self, bytes: &[u8], upload: &[Bytes]) -> Result<(), &'static str> {
        const EMPTY: &str = "a request is empty";
        if bytes.is_empty() {
            return Err(EMPTY);
        }
        let start = self.output_end();
        let codec = self.codec.as_mut().ok_or(EMPTY)?;
        let id = self.in_flight.back().ok_or(EMPTY)?.id;
        if upload.is_empty() {
            codec.encode(id, bytes, &mut self.out)?;
        } else {
            self.upload.extend(
                codec
                    .encode_upload(id, bytes, upload, &mut self.out)?
                    .iter()
                    .cloned(),
            );
        }
        let output = start..self.output_end();
        self.in_flight.back_mut().ok_or(EMPTY)?.output = Some(output);
        Ok(())
    }

    /// How many bytes the connection will have sent after the next complete flush.
    fn output_end(&self) -> u64 {
        self.flushed + (self.out.len() + self.upload.iter().map(Bytes::len).sum::<usize>()) as u64
    }

    /// Says where the stream of the newest request ends.
    pub(crate) fn end_stream_at(&mut self, end: StreamEnd) {
        if let (Some(codec), Some(request)) = (&mut self.codec, self.in_flight.back_mut()) {
            request.stream_ends_at = end
                .after
                .map(|after| request.started_at + after.as_nanos() as u64);
            codec.end_stream_at(end);
        }
    }

    /// Gives up request `id`; returns false if that takes closing the connection.
    pub(crate) fn cancel(&mut self, id: u32) -> bool {
        self.codec
            .as_mut()
            .is_some_and(|codec| codec.cancel(id, &mut self.out))
    }

    /// Whether any of `request` may have left this machine.
    pub(crate) fn has_sent(&self, request: &InFlight) -> bool {
        let sent = self.flushed + self.written as u64;
        request.output.as_ref().is_some_and(|output| output.start < sent)
    }

    /// Whether `request` is the last thing in the output, and no byte of its response has arrived. Only then does a
    /// reset from the server show that the request was not read.
    pub(crate) fn is_last_and_unanswered(&self, request: &InFlight) -> bool {
        let end = self.output_end();
        request.first_byte_at.is_none() && request.output.as_ref().is_some_and(|output| output.end == end)
    }

    /// Whether the server closed the connection before the last bytes arrived, so that it never read them.
    ///
    /// A closed socket sends FIN, and then RST in reply to later bytes (RFC 9293, section 3.6.1); Linux reports that sequence as
    /// `EPIPE`. A server that read the request and then died sends only FIN or only RST.
    pub(crate) fn was_closed_before_last_write(&self) -> bool {
        let error = self.stream.as_ref().and_then(|stream| stream.take_error().ok()?);
        error.is_some_and(|error| error.kind() == ErrorKind::BrokenPipe)
    }

    /// Hands the output to the kernel, until all is done or it takes no more.
    pub(crate) fn flush(&mut self) -> io::Result<()> {
        let Some(stream) = &mut self.stream else {
            return Ok(());
        };
        loop {
            let bytes = match self.upload.front() {
                _ if !self.out.is_empty() => &self.out[..],
                Some(piece) => piece,
                None => return Ok(()),
            };
            let result = match &mut self.tls {
                None => write(stream, bytes, &mut self.written),
                Some(tls) => write_encrypted(stream, tls, bytes, &mut self.written),
            };
            self.is_blocked = result.is_err();
            result?;
            self.flushed += std::mem::take(&mut self.written) as u64;
            if self.out.is_empty() {
                self.upload.pop_front();
            }
            self.out.clear();
            self.out.shrink_to(RETAINED_OUTPUT_BYTES);
        }
    }

    /// The plain text of `received`: the same bytes, or their decryption in `buffer`, which holds [`PLAIN_TEXT_BYTES`] bytes.
    pub(crate) fn decrypt<'a>(
        &mut self,
        mut received: &'a [u8],
        buffer: &'a mut [u8],
    ) -> Result<&'a [u8], rustls::Error> {
        let Some(tls) = &mut self.tls else {
            return Ok(received);
        };
        let mut count = 0;
        loop {
            // `read_tls` fails only if plain text is waiting, and each round reads all of that. It returns 0 after
            // `close_notify`; any further bytes are dropped.
            if !received.is_empty() && matches!(tls.read_tls(&mut received), Ok(0)) {
                received = &[];
            }
            self.tls_closed |= tls.process_new_packets()?.peer_has_closed();
            while let Ok(more @ 1..) = tls.reader().read(&mut buffer[count..]) {
                count += more;
            }
            if received.is_empty() {
                return Ok(&buffer[..count]);
            }
        }
    }
}

fn write(stream: &TcpStream, bytes: &[u8], written: &mut usize) -> io::Result<()> {
    while *written < bytes.len() {
        match send(stream, &bytes[*written..], SendFlags::NOSIGNAL) {
            Ok(count) => *written += count,
            Err(Errno::INTR) => {}
            Err(error) => return Err(error.into()),
        }
    }
    Ok(())
}

/// Encrypts and sends `bytes` from the offset `written` on, and advances that offset.
fn write_encrypted(
    stream: &mut TcpStream,
    tls: &mut ClientConnection,
    bytes: &[u8],
    written: &mut usize,
) -> io::Result<()> {
    let written_before = *written;
    let mut bytes_sent = 0;
    loop {
        if *written < bytes.len() {
            *written += tls.writer().write(&bytes[*written..])?;
        } else if !tls.wants_write() {
            return Ok(());
        }
        while tls.wants_write() {
            match tls.write_tls(stream) {
                Ok(count) => bytes_sent += count,
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => {
                    if written_before == 0 && bytes_sent == 0 && error.kind() != ErrorKind::WouldBlock {
                        // Nothing has left this machine.
                        *written = 0;
                    }
                    return Err(error);
                }
            }
        }
    }
}
