//! Server-sent events out of an HTTP/1.1 body that arrives in arbitrary pieces.
//!
//! Two layers, both incremental: the body's framing (RFC 9112, section 7.1, or until the connection closes), and the
//! event format (HTML Living Standard, "Server-sent events"), of which only `data` and comments are used.

/// Larger events are rejected.
const EVENT_LIMIT: usize = 64 << 20;

/// How the body is delimited.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Framing {
    /// `Transfer-Encoding: chunked`.
    Chunked,
    /// Everything until the end of the connection.
    UntilClose,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ChunkState {
    /// Reading a chunk's size line; the number so far, and whether its extension is being skipped.
    Size { size: usize, in_extension: bool },
    /// This many bytes of data are left.
    Data(usize),
    /// The line end after a chunk.
    AfterData,
    /// The last chunk was seen.
    Last,
}

/// Why the stream cannot be read further.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StreamError {
    /// The chunk framing is invalid.
    Framing,
    /// A line or an event is too long.
    TooLong,
    /// The server ended the body.
    Ended,
}

/// An incremental parser: takes bytes and yields the `data` of each event.
#[derive(Debug)]
pub(crate) struct EventStream {
    framing: Framing,
    chunk: ChunkState,
    /// The line that is not complete yet.
    line: Vec<u8>,
    /// The `data` lines of the current event so far.
    data: Vec<u8>,
    /// Whether the current event has a `data` line, which may be empty.
    has_data: bool,
}

impl EventStream {
    pub(crate) fn new(framing: Framing) -> Self {
        Self {
            framing,
            chunk: ChunkState::Size {
                size: 0,
                in_extension: false,
            },
            line: Vec::new(),
            data: Vec::new(),
            has_data: false,
        }
    }

    /// Takes `bytes` as received and calls `on_event` with the data of every event they complete.
    pub(crate) fn feed(&mut self, bytes: &[u8], on_event: &mut impl FnMut(&[u8])) -> Result<(), StreamError> {
        match self.framing {
            Framing::UntilClose => self.feed_body_text(bytes, on_event),
            Framing::Chunked => self.feed_chunks(bytes, on_event),
        }
    }

    fn feed_chunks(&mut self, mut bytes: &[u8], on_event: &mut impl FnMut(&[u8])) -> Result<(), StreamError> {
        while let Some(byte) = bytes.first().copied() {
            match self.chunk {
                ChunkState::Data(remaining) => {
                    let taken = remaining.min(bytes.len());
                    self.feed_body_text(&bytes[..taken], on_event)?;
                    bytes = &bytes[taken..];
                    self.chunk = if taken == remaining {
                        ChunkState::AfterData
                    } else {
                        ChunkState::Data(remaining - taken)
                    };
                    continue;
                }
                ChunkState::Size { size: 0, .. } if byte == b'\n' => self.chunk = ChunkState::Last,
                ChunkState::Size { size, .. } if byte == b'\n' => self.chunk = ChunkState::Data(size),
                ChunkState::Size { size, in_extension } => {
                    self.chunk = advance_size_line(size, in_extension, byte)?;
                }
                ChunkState::AfterData if byte == b'\n' => {
                    self.chunk = ChunkState::Size {
                        size: 0,
                        in_extension: false,
                    };
                }
                ChunkState::AfterData if byte == b'\r' => {}
                ChunkState::AfterData => return Err(StreamError::Framing),
                ChunkState::Last => return Err(StreamError::Ended),
            }
            bytes = &bytes[1..];
        }
        if self.chunk == ChunkState::Last {
            Err(StreamError::Ended)
        } else {
            Ok(())
        }
    }

    fn feed_body_text(
        &mut self,
        mut bytes: &[u8],
        on_event: &mut impl FnMut(&[u8]),
    ) -> Result<(), StreamError> {
        while let Some(end) = bytes.iter().position(|byte| *byte == b'\n') {
            self.line.extend_from_slice(&bytes[..end]);
            bytes = &bytes[end + 1..];
            self.end_line(on_event);
            self.line.clear();
        }
        self.line.extend_from_slice(bytes);
        if self.line.len().max(self.data.len()) > EVENT_LIMIT {
            return Err(StreamError::TooLong);
        }
        Ok(())
    }

    fn end_line(&mut self, on_event: &mut impl FnMut(&[u8])) {
        let line = self.line.strip_suffix(b"\r").unwrap_or(&self.line);
        // An empty line ends an event.
        if line.is_empty() {
            if std::mem::take(&mut self.has_data) {
                on_event(&self.data);
            }
            self.data.clear();
        } else if let Some(data) = line.strip_prefix(b"data:") {
            if self.has_data {
                self.data.push(b'\n');
            }
            self.has_data = true;
            self.data
                .extend_from_slice(data.strip_prefix(b" ").unwrap_or(data));
        }
    }
}

/// The state after one more byte of a chunk's size line. Everything after the hexadecimal size is skipped.
fn advance_size_line(size: usize, in_extension: bool, byte: u8) -> Result<ChunkState, StreamError> {
    match char::from(byte).to_digit(16) {
        Some(digit) if !in_extension => match size.checked_mul(16) {
            Some(shifted) if shifted <= EVENT_LIMIT => Ok(ChunkState::Size {
                size: shifted + digit as usize,
                in_extension: false,
            }),
            _ => Err(StreamError::TooLong),
        },
        _ if in_extension || matches!(byte, b';' | b'\r' | b' ') => Ok(ChunkState::Size {
            size,
            in_extension: true,
        }),
        _ => Err(StreamError::Framing),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn read(framing: Framing, pieces: &[&[u8]]) -> (Vec<String>, Result<(), StreamError>) {
        let mut stream = EventStream::new(framing);
        let mut events = Vec::new();
        for piece in pieces {
            let result = stream.feed(piece, &mut |data| {
                events.push(String::from_utf8_lossy(data).into_owned());
            });
            if result.is_err() {
                return (events, result);
            }
        }
        (events, Ok(()))
    }

    fn chunked(text: &str, sizes: &[usize]) -> Vec<u8> {
        let (mut rest, mut out) = (text.as_bytes(), Vec::new());
        for size in sizes.iter().copied().chain(std::iter::repeat(usize::MAX)) {
            if rest.is_empty() {
                break;
            }
            let (now, later) = rest.split_at(size.min(rest.len()));
            out.extend_from_slice(format!("{:x}\r\n", now.len()).as_bytes());
            out.extend_from_slice(now);
            out.extend_from_slice(b"\r\n");
            rest = later;
        }
        out
    }

    const TEXT: &str = ": hello\n\ndata: {\"id\":1}\n\nevent: answer\nid: 7\ndata:{\"id\":2}\ndata: more\r\n\r\n:\ndata\ndata: cut";

    /// Comments, other fields and unfinished events are left out; several data lines are one event.
    #[test]
    fn only_complete_events_with_data_are_emitted() {
        let (events, end) = read(Framing::UntilClose, &[TEXT.as_bytes()]);
        assert_eq!(events, ["{\"id\":1}", "{\"id\":2}\nmore"]);
        assert_eq!(end, Ok(()));
    }

    proptest! {
        /// The events do not depend on chunk sizes or on how reads are split.
        #[test]
        fn fragmentation_does_not_change_the_events(
            sizes in prop::collection::vec(1usize..40, 0..12),
            cut in 1usize..30,
        ) {
            let body = chunked(TEXT, &sizes);
            let pieces: Vec<&[u8]> = body.chunks(cut).collect();
            prop_assert_eq!(read(Framing::Chunked, &pieces), read(Framing::UntilClose, &[TEXT.as_bytes()]));
        }

        /// No input makes it panic.
        #[test]
        fn arbitrary_bytes_do_not_panic(bytes in prop::collection::vec(any::<u8>(), 0..300)) {
            let _ = read(Framing::Chunked, &[&bytes]);
            let _ = read(Framing::UntilClose, &[&bytes]);
        }
    }

    /// The end of the body and invalid framing are reported as errors, not taken for silence.
    #[test]
    fn end_of_body_and_invalid_framing_are_errors() {
        let (_, ended) = read(Framing::Chunked, &[b"0\r\n\r\n"]);
        assert_eq!(ended, Err(StreamError::Ended));
        let (_, malformed) = read(Framing::Chunked, &[b"data: x\n\n"]);
        assert_eq!(malformed, Err(StreamError::Framing));
        let (_, huge) = read(Framing::Chunked, &[b"ffffffffffffffff\r\n"]);
        assert_eq!(huge, Err(StreamError::TooLong));
    }
}
