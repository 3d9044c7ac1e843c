//! A server's response, stored as received and decoded on demand when a check needs it.

use std::any::Any;
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::io::Read;
use std::sync::OnceLock;

use thiserror::Error;

use crate::codec::Message;
use crate::codec::commands::{CommandError, ERROR_CODE_HEADER};
use crate::codec::decompressor::MAX_ZSTD_WINDOW_BITS;
use crate::codec::events::StreamSyntax;
use crate::codec::http1::{Parsed, Parser, chunk};

/// The maximum size of a decompressed body; a few compressed bytes can expand to any size.
pub const BODY_LIMIT: usize = 64 << 20;

/// A response with all its headers. Those of HTTP/2 look the same, with names in lower case.
#[derive(Clone, Debug)]
pub struct Response {
    status: u16,
    error: Option<CommandError>,
    /// Head and body as received; the head is UTF-8.
    bytes: Vec<u8>,
    /// The offset of the body in `bytes`.
    body_start: usize,
    chunked: bool,
    /// Whether the headers name a coding, such as gzip, that must be undone.
    encoded: bool,
    is_json_lines: bool,
    may_be_utf8: bool,
    /// The size of a body that was too large to keep; otherwise 0.
    discarded: usize,
    /// The trailers, as lines.
    trailers: String,
    /// The combined values of the headers that have several lines, by lower-case name; built when one of them is asked for.
    combined: OnceLock<BTreeMap<String, String>>,
    /// The destinations of the redirects that led to this response.
    trail: Box<[String]>,
    memo: Memo,
}

/// What has been derived from a body. A clone starts without it, so that a response which is kept for long stays small.
#[derive(Debug, Default)]
struct Memo {
    decoded: OnceLock<Result<Vec<u8>, BodyError>>,
    parsed: OnceLock<Box<dyn Any + Send + Sync>>,
}

impl Clone for Memo {
    fn clone(&self) -> Self {
        Self::default()
    }
}

impl PartialEq for Response {
    fn eq(&self, other: &Self) -> bool {
        self.bytes == other.bytes && self.trailers == other.trailers
    }
}

impl Eq for Response {}

/// Why a body cannot be read.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum BodyError {
    /// It is compressed in a way this client does not know.
    #[error("the body is encoded as `{0}`, which Tally cannot decode; it decodes gzip, deflate, br and zstd")]
    Unknown(String),
    /// It does not follow the encoding that its header names.
    #[error("the body is not valid {0}, which its headers say it is")]
    Damaged(&'static str),
    /// It is longer than [`BODY_LIMIT`].
    #[error("the body is longer than 64 MiB when decompressed")]
    TooLong,
    /// It had this many bytes, and was not kept.
    #[error("the response is larger than `max_response`, so its body of {0} bytes was not kept")]
    Discarded(usize),
}

impl Response {
    /// Takes over the buffer that holds `message`.
    pub(crate) fn new(mut bytes: Vec<u8>, message: &Message) -> Self {
        let end = message.end - message.trailers_length;
        let trailers = String::from_utf8_lossy(&bytes[end..message.end]).into_owned();
        bytes.truncate(end);

        let mut body_start = message.body_start;
        let head = &bytes[message.start..body_start];
        let is_utf8 = head.is_ascii() || str::from_utf8(head).is_ok();
        // What comes before the start are informational responses.
        if message.start > 0 || !is_utf8 || has_folded_header(head) {
            let mut head = unfold(head);
            if !is_utf8 {
                // Old servers write ISO 8859-1, of which every byte is a character.
                head = head.into_iter().map(char::from).collect::<String>().into_bytes();
            }
            body_start = head.len();
            bytes.splice(..message.body_start, head);
        }
        Self {
            status: message.status,
            error: message.error,
            bytes,
            body_start,
            chunked: message.chunked,
            encoded: message.encoded,
            is_json_lines: message.syntax == Some(StreamSyntax::JsonLines),
            may_be_utf8: message.may_be_utf8,
            discarded: message.discarded_bytes,
            trailers,
            combined: OnceLock::new(),
            trail: Box::default(),
            memo: Memo::default(),
        }
    }

    /// Notes the [trail](Self::trail) that led to it, if there is one.
    #[must_use]
    pub fn with_trail(mut self, trail: Option<Vec<String>>) -> Self {
        if let Some(trail) = trail {
            self.trail = trail.into();
        }
        self
    }

    /// The destinations of the redirects that were followed, in order. Each is a whole URL, but is shortened to
    /// its path and query if both it and the first request went to the target.
    pub fn trail(&self) -> &[String] {
        &self.trail
    }

    /// The destination of the last redirect, which this response came from.
    pub fn redirect_target(&self) -> Option<&str> {
        self.trail.last().map(String::as_str)
    }

    /// [`Self::redirect_target`] without its query.
    pub fn redirected_to(&self) -> Option<&str> {
        self.redirect_target()?.split('?').next()
    }

    /// Parses `bytes` as an HTTP/1.1 response after which the server closes the connection.
    pub fn parse(bytes: &[u8]) -> Option<Self> {
        let mut parser = Parser::default();
        let message = match parser.read(bytes, false, usize::MAX) {
            Parsed::Complete(message) => message,
            Parsed::Partial => parser.message_at_close(bytes)?,
            Parsed::Refused(_) => return None,
        };
        Some(Self::new(bytes.to_vec(), &message))
    }

    /// For commands that failed: whether they may have had an effect.
    pub const fn command_error(&self) -> Option<CommandError> {
        self.error
    }

    /// The HTTP status; zero for a reply to commands.
    pub const fn status(&self) -> u16 {
        self.status
    }

    /// Whether its media type is one of JSON Lines.
    pub const fn is_json_lines(&self) -> bool {
        self.is_json_lines
    }

    /// Whether it is known to declare no charset other than UTF-8.
    pub const fn may_be_utf8(&self) -> bool {
        self.may_be_utf8
    }

    /// The value of the header of this name, in whatever case. The values of several lines are joined with `, ` (RFC 9110,
    /// section 5.3); [`Response::headers`] has them one by one.
    pub fn header(&self, name: &str) -> Option<&str> {
        let mut named = self.values_of(name);
        let first = named.next()?;
        if named.next().is_none() {
            return Some(first);
        }
        let combined = self.combined.get_or_init(|| {
            let mut combined = BTreeMap::new();
            for (name, value) in self.headers() {
                combined
                    .entry(name.to_ascii_lowercase())
                    .and_modify(|all: &mut String| all.extend([", ", value]))
                    .or_insert_with(|| value.to_owned());
            }
            combined
        });
        combined.get(&name.to_ascii_lowercase()).map(String::as_str)
    }

    /// The value of each line of a header. Faster than [`Response::headers`], as it splits no other line.
    fn values_of<'a, 'n>(&'a self, name: &'n str) -> impl Iterator<Item = &'a str> + use<'a, 'n> {
        let head = Some(self.head()).filter(|head| may_have_header(head, name));
        let head = head.unwrap_or_default();
        memchr::memchr_iter(b'\n', head).filter_map(move |at| {
            let (found, rest) = head[at + 1..].split_at_checked(name.len())?;
            if !found.eq_ignore_ascii_case(name.as_bytes()) {
                return None;
            }
            let line = &rest[..memchr::memchr(b'\n', rest).unwrap_or(rest.len())];
            let value = line.trim_ascii_start().strip_prefix(b":")?;
            Some(std::str::from_utf8(value).ok()?.trim())
        })
    }

    /// All headers in the order in which they came.
    pub fn headers(&self) -> impl Iterator<Item = (&str, &str)> {
        let head = std::str::from_utf8(&self.bytes[..self.body_start]).unwrap_or_default();
        header_fields(head.split_once('\n').map_or("", |(_status_line, fields)| fields))
    }

    /// Its status line and headers.
    pub fn head(&self) -> &[u8] {
        &self.bytes[..self.body_start]
    }

    /// Whether [`Response::body`] has to decompress it.
    pub const fn is_encoded(&self) -> bool {
        self.encoded
    }

    /// The bytes that were kept of its body, before any decoding.
    pub fn body_len(&self) -> usize {
        self.bytes.len() - self.body_start
    }

    /// The size of a body that was too large to keep.
    pub fn discarded_len(&self) -> Option<usize> {
        (self.discarded > 0).then_some(self.discarded)
    }

    /// A place for what the caller parses of the body, so that it need not parse it again. None if another type has taken it.
    pub fn parsed<T: Any + Default + Send + Sync>(&self) -> Option<&T> {
        self.memo
            .parsed
            .get_or_init(|| Box::new(T::default()))
            .downcast_ref()
    }

    /// The values of its `Set-Cookie` headers.
    pub fn set_cookies(&self) -> impl Iterator<Item = &str> {
        self.values_of("set-cookie")
    }

    /// The first field of this name that followed the body of an HTTP/2 response, in whatever case. It is no header: RFC 9110, section 6.5.1,
    /// keeps the two apart.
    pub fn trailer(&self, name: &str) -> Option<&str> {
        let mut named = header_fields(&self.trailers).filter(|(found, _)| found.eq_ignore_ascii_case(name));
        named.next().map(|(_, value)| value)
    }

    /// The body without chunks and decompressed. It is decoded at the first call.
    ///
    /// # Errors
    /// See [`BodyError`].
    pub fn body(&self) -> Result<&[u8], BodyError> {
        if self.discarded > 0 {
            return Err(BodyError::Discarded(self.discarded));
        }
        if !self.chunked && !self.encoded {
            return Ok(&self.bytes[self.body_start..]);
        }
        let decoded = self
            .memo
            .decoded
            .get_or_init(|| self.decode_body().map(Cow::into_owned));
        decoded.as_deref().map_err(Clone::clone)
    }

    fn decode_body(&self) -> Result<Cow<'_, [u8]>, BodyError> {
        let mut body = self.dechunked()?;
        if !self.encoded {
            return Ok(body);
        }
        let codings = |name| {
            let values = self
                .headers()
                .filter(move |(found, _)| found.eq_ignore_ascii_case(name));
            values
                .flat_map(|(_, value)| value.split(',').map(str::trim))
                .filter(|coding| !coding.is_empty())
        };
        // Codings were applied in the order listed, transfer codings last.
        let applied: Vec<&str> = codings("content-encoding")
            .chain(codings("transfer-encoding"))
            .collect();
        for coding in applied.into_iter().rev() {
            if !body.is_empty() {
                body = decompress(coding, body)?;
            }
        }
        Ok(body)
    }

    /// The body without chunks, and still compressed if it was sent so.
    ///
    /// # Errors
    /// If its chunks are malformed.
    pub fn dechunked(&self) -> Result<Cow<'_, [u8]>, BodyError> {
        if !self.chunked {
            return Ok(Cow::Borrowed(&self.bytes[self.body_start..]));
        }
        let mut dechunked = Cow::Borrowed(&[][..]);
        let mut at = self.body_start;
        loop {
            match chunk(&self.bytes, at) {
                Ok(Some((data, _))) if data.is_empty() => return Ok(dechunked),
                Ok(Some((data, next))) => {
                    // A single chunk, which is what most servers send, need not be copied.
                    if dechunked.is_empty() {
                        dechunked = Cow::Borrowed(&self.bytes[data]);
                    } else {
                        dechunked.to_mut().extend_from_slice(&self.bytes[data]);
                    }
                    at = next;
                }
                Ok(None) | Err(_) => return Err(BodyError::Damaged("chunked")),
            }
        }
    }
}

/// The name of the error in a response to commands; none for a success.
pub fn error_code(response: &Response) -> Option<&str> {
    response.error.and_then(|_| response.header(ERROR_CODE_HEADER))
}

/// Splits header lines into names and values.
fn header_fields(lines: &str) -> impl Iterator<Item = (&str, &str)> {
    let fields = lines.lines().filter_map(|line| line.split_once(':'));
    fields.map(|(name, value)| (name.trim_end(), value.trim()))
}

/// Whether a header continues on another line, which then begins with a space or a tab.
fn has_folded_header(head: &[u8]) -> bool {
    // The search has no branches, so that the compiler vectorises it.
    let pairs = head.iter().zip(head.get(1..).unwrap_or_default());
    let matches = pairs.map(|(first, second)| {
        u8::from(*first == b'\n') & (u8::from(*second == b' ') | u8::from(*second == b'\t'))
    });
    matches.fold(0, |any, is_match| any | is_match) != 0
}

/// Whether a line of `head` has the first and the last letter of `name` in their places. Like the search above, this is
/// vectorised, and much faster than going through the lines.
fn may_have_header(head: &[u8], name: &str) -> bool {
    /// Makes a letter lower case.
    const CASE: u8 = 0x20;
    let (Some(first), Some(last)) = (name.bytes().next(), name.bytes().next_back()) else {
        return false;
    };
    let from = |offset| head.get(offset..).unwrap_or_default();
    let places = head.iter().zip(from(1)).zip(from(name.len()));
    let matches = places.map(|((before, start), end)| {
        u8::from(*before == b'\n')
            & u8::from(start | CASE == first | CASE)
            & u8::from(end | CASE == last | CASE)
    });
    matches.fold(0, |any, is_match| any | is_match) != 0
}

/// Replaces each line fold of a head with a space (RFC 9112, section 5.2).
fn unfold(head: &[u8]) -> Vec<u8> {
    let mut unfolded: Vec<u8> = Vec::with_capacity(head.len());
    for line in head.split_inclusive(|byte| *byte == b'\n') {
        if matches!(line.first(), Some(b' ' | b'\t')) {
            unfolded.truncate(unfolded.trim_ascii_end().len());
            unfolded.push(b' ');
            let indent = line
                .iter()
                .take_while(|byte| matches!(byte, b' ' | b'\t'))
                .count();
            unfolded.extend_from_slice(&line[indent..]);
        } else {
            unfolded.extend_from_slice(line);
        }
    }
    unfolded
}

/// Undoes one content coding, or the compression of a gRPC message.
///
/// # Errors
/// See [`BodyError`].
pub fn decompress<'a>(coding: &str, body: Cow<'a, [u8]>) -> Result<Cow<'a, [u8]>, BodyError> {
    match coding.to_ascii_lowercase().as_str() {
        // Chunked encoding was already removed. Streams often say `none`, to keep proxies from compressing them.
        "identity" | "none" | "chunked" => Ok(body),
        "gzip" | "x-gzip" => read_decompressed(flate2::read::MultiGzDecoder::new(&*body), "gzip"),
        // `deflate` means the zlib format, but some servers send a raw stream (RFC 9110, section 8.4.1.2).
        "deflate" => match read_decompressed(flate2::read::ZlibDecoder::new(&*body), "deflate") {
            Err(BodyError::Damaged(_)) => {
                read_decompressed(flate2::read::DeflateDecoder::new(&*body), "deflate")
            }
            expanded => expanded,
        },
        "br" => read_decompressed(brotli_decompressor::Decompressor::new(&*body, 4_096), "br"),
        "zstd" => {
            let damaged = |_| BodyError::Damaged("zstd");
            let mut decoder = zstd::Decoder::with_buffer(&*body).map_err(damaged)?;
            decoder.window_log_max(MAX_ZSTD_WINDOW_BITS).map_err(damaged)?;
            read_decompressed(decoder, "zstd")
        }
        _ => Err(BodyError::Unknown(coding.to_owned())),
    }
}

fn read_decompressed(decoder: impl Read, coding: &'static str) -> Result<Cow<'static, [u8]>, BodyError> {
    let mut expanded = Vec::new();
    let read = decoder.take(BODY_LIMIT as u64 + 1).read_to_end(&mut expanded);
    match read {
        Err(_) => Err(BodyError::Damaged(coding)),
        Ok(_) if expanded.len() > BODY_LIMIT => Err(BodyError::TooLong),
        Ok(_) => Ok(Cow::Owned(expanded)),
    }
}

#[cfg(test)]
mod tests;
