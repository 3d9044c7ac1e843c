//! Converts an HTTP/1.1 request to HTTP/2 frames ahead of time; only the stream id is left to fill in.

use httparse::Status;

use super::hpack::encode;
use super::{CONTINUATION, DATA, END_HEADERS, END_STREAM, HEADERS, frame};

/// The frame size that every server must accept; larger limits of a server are not used.
const MOST: usize = 16_384;
/// Sets the size of the dynamic table, which is not used, to zero. A server that announces a smaller table than the default refuses
/// the next header block unless it begins with such an update (RFC 7541, section 4.2).
const NO_TABLE: u8 = 0x20;
/// Connection-specific headers, which HTTP/2 does not allow (RFC 9113, section 8.2.2).
const DROPPED: [&str; 7] = [
    "host",
    "connection",
    "keep-alive",
    "proxy-connection",
    "transfer-encoding",
    "upgrade",
    "http2-settings",
];

/// Appends the frames of `request` to `frames`; nothing if it is no request with a body of known length.
pub(crate) fn translate(request: &[u8], secure: bool, frames: &mut Vec<u8>) {
    let mut headers = [httparse::EMPTY_HEADER; 128];
    let mut head = httparse::Request::new(&mut headers);
    let Ok(Status::Complete(length)) = head.parse(request) else {
        return;
    };
    let (Some(method), Some(path)) = (head.method, head.path) else {
        return;
    };
    let find = |name: &str| {
        head.headers
            .iter()
            .find(|header| header.name.eq_ignore_ascii_case(name))
    };
    let mut block = Vec::with_capacity(length);
    block.push(NO_TABLE);
    encode(b":method", method.as_bytes(), &mut block);
    encode(b":scheme", if secure { b"https" } else { b"http" }, &mut block);
    if let Some(host) = find("host") {
        encode(b":authority", host.value, &mut block);
    }
    encode(b":path", path.as_bytes(), &mut block);
    for header in head.headers.iter() {
        let name = header.name.to_ascii_lowercase();
        if !DROPPED.contains(&name.as_str()) {
            encode(name.as_bytes(), header.value, &mut block);
        }
    }
    let body = &request[length..];
    let end = if body.is_empty() { END_STREAM } else { 0 };
    let mut pieces = block.chunks(MOST).peekable();
    let mut kind = (HEADERS, end);
    while let Some(piece) = pieces.next() {
        let last = if pieces.peek().is_none() { END_HEADERS } else { 0 };
        frame(kind.0, kind.1 | last, 0, piece, frames);
        kind = (CONTINUATION, 0);
    }
    let mut pieces = body.chunks(MOST).peekable();
    while let Some(piece) = pieces.next() {
        let end = if pieces.peek().is_none() { END_STREAM } else { 0 };
        frame(DATA, end, 0, piece, frames);
    }
}
