//! One connection of HTTP/2, one request at a time (RFC 9113); it neither reads nor writes sockets.
//!
//! Requests come as frames that lack only the number of their stream. Response headers are kept encoded and decoded on demand,
//! which works because the HPACK dynamic table is turned off.

pub(crate) mod hpack;
pub(crate) mod request;

use std::io;

use crate::message::{Message, TOO_LONG};

pub(crate) const DATA: u8 = 0;
pub(crate) const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const PUSH_PROMISE: u8 = 5;
const PING: u8 = 6;
const GOAWAY: u8 = 7;
const WINDOW_UPDATE: u8 = 8;
pub(crate) const CONTINUATION: u8 = 9;

/// The ACK flag has the same value.
pub(crate) const END_STREAM: u8 = 1;
pub(crate) const END_HEADERS: u8 = 4;
const PADDED: u8 = 8;
const PRIORITY: u8 = 0x20;

const HEADER: usize = 9;
/// The largest frame payload that we accept, and that every server must accept.
const LONGEST: usize = 16_384;
const FIRST_WINDOW: i64 = 65_535;
const WIDEST: u32 = 0x7fff_ffff;
const REFUSED_STREAM: u32 = 7;

/// Appends a frame.
pub(crate) fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8], out: &mut Vec<u8>) {
    out.extend_from_slice(&(payload.len() as u32).to_be_bytes()[1..]);
    out.extend_from_slice(&[kind, flags]);
    out.extend_from_slice(&stream.to_be_bytes());
    out.extend_from_slice(payload);
}

fn word(bytes: &[u8]) -> Option<u32> {
    bytes.first_chunk().copied().map(u32::from_be_bytes)
}

/// What the bytes received so far mean for the request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReadProgress {
    /// Nothing yet.
    Nothing,
    /// Its answer is complete.
    Answer(Message),
    /// The server says that it did not process the request; it may be sent again.
    Unread,
    /// The server reset the request's stream.
    Reset,
    /// The server violated the protocol; the connection is unusable.
    Broken(&'static str),
}

/// The state of a connection.
#[derive(Debug)]
pub(crate) struct Session {
    /// The output buffer; its first `sent` bytes have been written.
    pub(crate) out: Vec<u8>,
    pub(crate) sent: usize,
    /// Whether the server takes no more requests here.
    pub(crate) closing: bool,
    /// A frame that did not arrive in one piece.
    cut: Vec<u8>,
    /// The stream of the last request.
    stream: u32,
    /// Send windows for flow control: of the connection, of the current stream, and the initial one of each stream.
    window: i64,
    stream_window: i64,
    first_window: i64,
    /// How much of the request's next DATA frame has been queued already.
    data_sent: usize,
    /// Body bytes received and not yet returned to the server in a window update.
    taken: u32,
    /// The part of the answer that is being read.
    part: Part,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Part {
    /// Reading the headers; `last` if they end the answer.
    Head { last: bool },
    /// Reading the body, which begins at this offset.
    Body(usize),
    /// Reading the trailers; the body spans `body..end`.
    Trailers { body: usize, end: usize, last: bool },
    /// No answer is awaited.
    Over,
}

impl Session {
    /// A new connection, whose first bytes wait to be sent.
    pub(crate) fn new() -> Self {
        let mut out = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec();
        // No dynamic header table, no server push, and the largest flow-control window.
        let mut settings = Vec::with_capacity(18);
        for (name, value) in [(1u16, 0u32), (2, 0), (4, WIDEST)] {
            settings.extend_from_slice(&name.to_be_bytes());
            settings.extend_from_slice(&value.to_be_bytes());
        }
        frame(SETTINGS, 0, 0, &settings, &mut out);
        // Settings widen the windows of streams only.
        let more = WIDEST - FIRST_WINDOW as u32;
        frame(WINDOW_UPDATE, 0, 0, &more.to_be_bytes(), &mut out);
        Self {
            out,
            sent: 0,
            closing: false,
            cut: Vec::new(),
            stream: u32::MAX,
            window: FIRST_WINDOW,
            stream_window: 0,
            first_window: FIRST_WINDOW,
            data_sent: 0,
            taken: 0,
            part: Part::Over,
        }
    }

    /// Queues the frames of a request from offset `from`, as far as flow control allows. Returns the offset reached.
    pub(crate) fn submit(&mut self, frames: &[u8], mut from: usize) -> usize {
        if from == 0 {
            self.stream = self.stream.wrapping_add(2);
            self.stream_window = self.first_window;
            self.data_sent = 0;
            self.part = Part::Head { last: false };
        }
        while let Some((length, kind)) = frames.get(from..).and_then(header) {
            let (flags, payload) = (frames[from + 4], &frames[from + HEADER..from + HEADER + length]);
            if kind == DATA {
                // The window may be smaller than a frame, and never get larger.
                let left = &payload[self.data_sent..];
                let count = left
                    .len()
                    .min(self.window.min(self.stream_window).max(0) as usize);
                self.window -= count as i64;
                self.stream_window -= count as i64;
                if count < left.len() {
                    if count > 0 {
                        frame(DATA, 0, self.stream, &left[..count], &mut self.out);
                    }
                    self.data_sent += count;
                    break;
                }
                frame(DATA, flags, self.stream, left, &mut self.out);
                self.data_sent = 0;
            } else {
                frame(kind, flags, self.stream, payload, &mut self.out);
            }
            from += HEADER + length;
        }
        from
    }

    /// Sends the queued bytes through `write`, which advances the offset in its second argument.
    pub(crate) fn write(
        &mut self,
        write: impl FnOnce(&[u8], &mut usize) -> io::Result<()>,
    ) -> io::Result<()> {
        let wrote = write(&self.out, &mut self.sent);
        if self.sent == self.out.len() {
            self.out.clear();
            self.sent = 0;
        }
        wrote
    }

    /// Reads what has arrived. Headers and body of the answer are put into `answer`, which may hold `limit` bytes.
    pub(crate) fn read(&mut self, received: &[u8], answer: &mut Vec<u8>, limit: usize) -> ReadProgress {
        let mut joined = std::mem::take(&mut self.cut);
        let was_cut = !joined.is_empty();
        if was_cut {
            joined.extend_from_slice(received);
        }
        let all = if was_cut { &joined } else { received };
        let (mut done, mut heard) = (0, ReadProgress::Nothing);
        while let Some((length, kind)) = header(&all[done..]) {
            let rest = &all[done..];
            if rest.starts_with(b"HTTP/1.") {
                return ReadProgress::Broken("the server answers in HTTP/1.1, and HTTP/2 is asked for");
            }
            if length > LONGEST {
                return ReadProgress::Broken("a frame is longer than HTTP/2 allows; is this HTTP/2?");
            }
            let Some(payload) = rest.get(HEADER..HEADER + length) else {
                break;
            };
            let stream = word(&rest[5..]).unwrap_or(0) & WIDEST;
            match self.take(kind, rest[4], stream, payload, answer) {
                ReadProgress::Nothing => {}
                broken @ ReadProgress::Broken(_) => return broken,
                // Keep the first result: later frames do not undo an answer.
                told => {
                    heard = if heard == ReadProgress::Nothing {
                        told
                    } else {
                        heard
                    }
                }
            }
            if answer.len() > limit {
                return ReadProgress::Broken(TOO_LONG);
            }
            done += HEADER + length;
        }
        if was_cut {
            joined.drain(..done);
        } else {
            joined.extend_from_slice(&received[done..]);
        }
        self.cut = joined;
        if let ReadProgress::Answer(message) = &mut heard {
            message.keep_alive = !self.closing && self.stream < WIDEST - 2;
        }
        heard
    }

    fn take(
        &mut self,
        kind: u8,
        flags: u8,
        stream: u32,
        payload: &[u8],
        answer: &mut Vec<u8>,
    ) -> ReadProgress {
        let ours = stream == self.stream && self.part != Part::Over;
        match kind {
            DATA => self.take_data(flags, payload, answer, ours),
            HEADERS | CONTINUATION if ours => self.take_headers(kind, flags, payload, answer),
            RST_STREAM if ours => {
                self.part = Part::Over;
                match word(payload) {
                    Some(REFUSED_STREAM) => ReadProgress::Unread,
                    _ => ReadProgress::Reset,
                }
            }
            SETTINGS if flags & END_STREAM == 0 => {
                self.take_settings(payload);
                frame(SETTINGS, END_STREAM, 0, &[], &mut self.out);
                ReadProgress::Nothing
            }
            PING if flags & END_STREAM == 0 => {
                frame(PING, END_STREAM, 0, payload, &mut self.out);
                ReadProgress::Nothing
            }
            GOAWAY => {
                self.closing = true;
                // The server has not processed streams above the last one that it names (section 6.8).
                let last = word(payload).unwrap_or(0) & WIDEST;
                if self.part != Part::Over && self.stream > last {
                    self.part = Part::Over;
                    return ReadProgress::Unread;
                }
                ReadProgress::Nothing
            }
            WINDOW_UPDATE => {
                let more = i64::from(word(payload).unwrap_or(0) & WIDEST);
                if stream == 0 {
                    self.window += more;
                } else if ours {
                    self.stream_window += more;
                }
                ReadProgress::Nothing
            }
            PUSH_PROMISE => ReadProgress::Broken("the server sends what was not asked for"),
            _ => ReadProgress::Nothing,
        }
    }

    fn take_settings(&mut self, payload: &[u8]) {
        let (settings, _) = payload.as_chunks::<6>();
        for setting in settings {
            if let ([0, 4], Some(value)) = (&setting[..2], word(&setting[2..])) {
                self.stream_window += i64::from(value) - self.first_window;
                self.first_window = i64::from(value);
            }
        }
    }

    fn take_data(&mut self, flags: u8, payload: &[u8], answer: &mut Vec<u8>, ours: bool) -> ReadProgress {
        self.taken += payload.len() as u32;
        if self.taken > WIDEST / 2 {
            frame(WINDOW_UPDATE, 0, 0, &self.taken.to_be_bytes(), &mut self.out);
            self.taken = 0;
        }
        let Part::Body(body) = self.part else {
            return if ours {
                ReadProgress::Broken("a body without headers")
            } else {
                ReadProgress::Nothing
            };
        };
        let Some(data) = unpadded(flags, payload).filter(|_| ours) else {
            return if ours {
                ReadProgress::Broken("a frame is shorter than its padding")
            } else {
                ReadProgress::Nothing
            };
        };
        answer.extend_from_slice(data);
        if flags & END_STREAM != 0 {
            self.complete(body, answer.len(), answer)
        } else {
            ReadProgress::Nothing
        }
    }

    fn take_headers(&mut self, kind: u8, flags: u8, payload: &[u8], answer: &mut Vec<u8>) -> ReadProgress {
        let mut block = payload;
        if kind == HEADERS {
            let last = flags & END_STREAM != 0;
            self.part = match self.part {
                Part::Body(body) => Part::Trailers {
                    body,
                    end: answer.len(),
                    last,
                },
                _ => Part::Head { last },
            };
            let priority = if flags & PRIORITY != 0 { 5 } else { 0 };
            match unpadded(flags, payload).and_then(|block| block.get(priority..)) {
                Some(found) => block = found,
                None => return ReadProgress::Broken("a frame is shorter than its padding"),
            }
        }
        let is_end = flags & END_HEADERS != 0;
        match self.part {
            Part::Trailers { body, end, last } => {
                answer.extend_from_slice(block);
                if is_end && last {
                    return self.complete(body, end, answer);
                }
                ReadProgress::Nothing
            }
            Part::Head { last } => {
                answer.extend_from_slice(block);
                if !is_end {
                    return ReadProgress::Nothing;
                }
                match hpack::status(answer) {
                    Ok(100..=199) if !last => answer.clear(),
                    Ok(_) if last => return self.complete(answer.len(), answer.len(), answer),
                    Ok(_) => self.part = Part::Body(answer.len()),
                    Err(_) => return ReadProgress::Broken("the headers cannot be read"),
                }
                ReadProgress::Nothing
            }
            Part::Body(_) | Part::Over => ReadProgress::Nothing,
        }
    }

    /// Completes the answer: its headers end at offset `body`, and its body at `end`, where the trailers begin.
    fn complete(&mut self, body: usize, end: usize, answer: &[u8]) -> ReadProgress {
        self.part = Part::Over;
        let Ok(status) = hpack::status(&answer[..body]) else {
            return ReadProgress::Broken("the headers cannot be read");
        };
        let mut retry_after = None;
        if matches!(status, 429 | 503) {
            // Errors are ignored: this block was decoded just above.
            let _ = hpack::decode(&answer[..body], |name, value| {
                if name == b"retry-after" {
                    retry_after = std::str::from_utf8(value)
                        .ok()
                        .and_then(|value| value.parse().ok());
                }
            });
        }
        ReadProgress::Answer(Message {
            status,
            start: 0,
            body,
            end: answer.len(),
            trailers: answer.len() - end,
            chunked: false,
            packed: true,
            keep_alive: true,
            retry_after,
        })
    }
}

/// Length and kind of the frame that begins `bytes`.
fn header(bytes: &[u8]) -> Option<(usize, u8)> {
    let header: &[u8; HEADER] = bytes.first_chunk()?;
    Some((
        usize::from(header[0]) << 16 | usize::from(header[1]) << 8 | usize::from(header[2]),
        header[3],
    ))
}

fn unpadded(flags: u8, payload: &[u8]) -> Option<&[u8]> {
    if flags & PADDED == 0 {
        return Some(payload);
    }
    let (padding, rest) = payload.split_first()?;
    rest.get(..rest.len().checked_sub(usize::from(*padding))?)
}
