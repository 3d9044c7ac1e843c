//! Counts and times the events of a stream as they arrive, and finds its end.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";

/// Where the client ends a stream: as soon as one of these conditions is met.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StreamEnd {
    /// After this many events.
    pub events: Option<u32>,
    /// After the event whose lines contain this text.
    pub last: Option<Arc<str>>,
    /// This long after the request was sent.
    pub after: Option<Duration>,
}

/// The events of one response. Times are in nanoseconds, on the run's clock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Events {
    /// The number of complete events.
    pub count: u32,
    /// When the first event was complete.
    pub first_ns: u64,
    /// The longest time from one event to the next, or from the last until the client stopped waiting.
    pub longest_gap_ns: u64,
    /// Whether the stream reached its [`StreamEnd`].
    pub has_reached_end: bool,
}

/// How a stream separates its events.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum StreamSyntax {
    /// HTML Standard, section 9.2.6.
    #[default]
    ServerSentEvents,
    /// Each line that is not blank is an event.
    JsonLines,
}

impl StreamSyntax {
    /// The syntax that a `Content-Type` announces. JSON Lines have no registered type; these are the ones in use.
    pub(super) fn of(content_type: &[u8]) -> Option<Self> {
        const JSON_LINES: [&[u8]; 6] = [
            b"application/x-ndjson",
            b"application/ndjson",
            b"application/jsonl",
            b"application/jsonlines",
            b"application/x-jsonlines",
            b"application/stream+json",
        ];
        let end = memchr::memchr2(b';', b',', content_type).unwrap_or(content_type.len());
        let name = content_type[..end].trim_ascii();

        if name.eq_ignore_ascii_case(b"text/event-stream") {
            Some(Self::ServerSentEvents)
        } else if JSON_LINES.iter().any(|known| name.eq_ignore_ascii_case(known)) {
            Some(Self::JsonLines)
        } else {
            None
        }
    }
}

/// Where a line of a server-sent event lacks the optional space after the name of its field.
fn missing_space_offset(line: &[u8]) -> Option<usize> {
    let fields: [&[u8]; 4] = [b"data:", b"event:", b"id:", b"retry:"];
    let field = fields.iter().find(|field| line.starts_with(field))?;
    (line.get(field.len()) != Some(&b' ')).then_some(field.len())
}

/// Adds the optional space after each field name: `data:[DONE]` becomes `data: [DONE]`.
fn with_spaces(text: &str) -> Vec<u8> {
    let mut spaced = Vec::new();
    for line in text.as_bytes().split_inclusive(|byte| *byte == b'\n') {
        let start = spaced.len();
        spaced.extend_from_slice(line);
        if let Some(at) = missing_space_offset(line) {
            spaced.insert(start + at, b' ');
        }
    }
    spaced
}

/// Splits the body of a stream into events, piece by piece.
#[derive(Debug, Default)]
pub(super) struct Scanner {
    syntax: StreamSyntax,
    end: StreamEnd,
    /// [`StreamEnd::last`] normalised like `pending`, with a space after each field name; none if that changes nothing.
    spaced_end_text: Option<Vec<u8>>,
    pub(super) events: Events,
    latest_event_ns: u64,
    /// When the latest input arrived.
    latest_input_ns: u64,
    /// The lines of the unfinished event, without comments, and with a space after the name of each field.
    pub(super) pending: Vec<u8>,
    /// The offset of the unfinished line in `pending`.
    line_start: usize,
    /// Whether the unfinished event has data. An event without data is not counted.
    has_data: bool,
    /// Whether the last byte was CR, so that a following LF belongs to the same line break.
    follows_carriage_return: bool,
    /// If set, it gets the data of each complete server-sent event.
    pub(super) completed: Option<Vec<Vec<u8>>>,
}

impl Scanner {
    pub(super) fn new(syntax: StreamSyntax, end: StreamEnd) -> Self {
        let spaced_end_text = end.last.as_deref().and_then(|text| {
            let spaced = with_spaces(text);
            (spaced.len() > text.len()).then_some(spaced)
        });
        Self {
            syntax,
            end,
            spaced_end_text,
            ..Self::default()
        }
    }

    /// The events of a response that ends here. In JSON Lines, the last line counts even without a line break.
    pub(super) fn events_at_end(&self) -> Events {
        if self.syntax != StreamSyntax::JsonLines || self.pending.is_empty() {
            return self.events;
        }
        let mut ended = Self {
            end: self.end.clone(),
            spaced_end_text: None,
            pending: self.pending.clone(),
            completed: None,
            ..*self
        };
        ended.end_line(self.latest_input_ns);
        ended.events
    }

    /// Returns how much of `input` comes before the end of the stream.
    pub(super) fn scan(&mut self, input: &[u8], now: u64) -> usize {
        self.latest_input_ns = now;
        let mut used = 0;
        while used < input.len() && !self.events.has_reached_end {
            let rest = &input[used..];
            let piece = memchr::memchr2(b'\r', b'\n', rest).map_or(rest, |end| &rest[..=end]);
            used += piece.len();

            let follows_carriage_return =
                std::mem::replace(&mut self.follows_carriage_return, piece.ends_with(b"\r"));
            match piece {
                b"\n" if follows_carriage_return => {}
                // Unless the end is a text, it is enough to know that there is data.
                [b'd', b'a', b't', b'a', b':', .., b'\r' | b'\n'] if self.only_counts() => {
                    self.has_data = true;
                }
                [line @ .., b'\r' | b'\n'] => {
                    self.pending.extend_from_slice(line);
                    self.end_line(now);
                }
                _ => self.pending.extend_from_slice(piece),
            }
        }
        used
    }

    /// Whether the next byte begins a line of a server-sent event whose text is not needed.
    fn only_counts(&self) -> bool {
        self.syntax == StreamSyntax::ServerSentEvents
            && self.end.last.is_none()
            && self.completed.is_none()
            && self.line_start == self.pending.len()
    }

    /// Ends the wait for the next event, because it came or the client gave up, and updates the longest gap.
    pub(super) fn stop_waiting(&mut self, now: u64) {
        if self.events.count > 0 {
            self.events.longest_gap_ns = self
                .events
                .longest_gap_ns
                .max(now.saturating_sub(self.latest_event_ns));
        }
    }

    fn end_line(&mut self, now: u64) {
        if self.syntax == StreamSyntax::JsonLines {
            self.has_data = !self.pending.trim_ascii().is_empty();
            return self.complete_event(now);
        }

        if self.pending[self.line_start..].starts_with(BYTE_ORDER_MARK) {
            self.pending
                .drain(self.line_start..self.line_start + BYTE_ORDER_MARK.len());
        }
        // An empty line ends the event, and a line that begins with a colon is a comment.
        match &self.pending[self.line_start..] {
            [] => self.complete_event(now),
            [b':', ..] => self.pending.truncate(self.line_start),
            line => {
                self.has_data |= line == b"data" || line.starts_with(b"data:");
                if let Some(at) = missing_space_offset(line) {
                    self.pending.insert(self.line_start + at, b' ');
                }
                self.pending.push(b'\n');
            }
        }
        self.line_start = self.pending.len();
    }

    /// Completes the pending event, and checks whether the stream ends with it.
    fn complete_event(&mut self, now: u64) {
        if std::mem::take(&mut self.has_data) {
            self.stop_waiting(now);
            if self.events.count == 0 {
                self.events.first_ns = now;
            }
            self.events.count = self.events.count.saturating_add(1);
            self.latest_event_ns = now;
            if let Some(completed) = &mut self.completed {
                let lines = self.pending.split(|byte| *byte == b'\n');
                let data = lines
                    .filter_map(|line| line.strip_prefix(b"data: ").or((line == b"data").then_some(&[])));
                completed.push(data.collect::<Vec<_>>().join(&b'\n'));
            }
        }

        let spellings = [
            self.end.last.as_deref().map(str::as_bytes),
            self.spaced_end_text.as_deref(),
        ];
        let is_last = spellings
            .into_iter()
            .flatten()
            .any(|text| memchr::memmem::find(&self.pending, text).is_some());
        self.events.has_reached_end = is_last || self.end.events == Some(self.events.count);
        self.pending.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ending_with(syntax: StreamSyntax, last: &str) -> Scanner {
        let end = StreamEnd {
            last: Some(last.into()),
            ..StreamEnd::default()
        };
        Scanner::new(syntax, end)
    }

    #[test]
    fn the_space_after_the_name_of_a_field_is_optional() {
        for (last, stream, is_last) in [
            ("event: stop", "event:stop\ndata:1\n\n", true),
            ("event:stop", "event: stop\ndata: 1\n\n", true),
            ("event:stop\ndata: 1", "event: stop\ndata:1\n\n", true),
            ("id:7", "data: id:7\n\n", true),
            ("event: stop", "event:  stop\ndata: 1\n\n", false),
        ] {
            let mut scanner = ending_with(StreamSyntax::ServerSentEvents, last);
            scanner.scan(stream.as_bytes(), 0);
            assert_eq!(scanner.events.has_reached_end, is_last, "{last} {stream}");
        }
    }

    #[test]
    fn each_of_json_lines_is_an_event_and_the_last_needs_no_line_break() {
        let stream = b"{\"a\":1}\r\n\n \n[]\n{\"done\":true}";
        for size in 1..=stream.len() {
            let mut scanner = ending_with(StreamSyntax::JsonLines, "\"done\":true");
            for part in stream.chunks(size) {
                scanner.scan(part, 0);
            }
            let (before, after) = (scanner.events, scanner.events_at_end());
            assert_eq!((before.count, before.has_reached_end), (2, false));
            assert_eq!((after.count, after.has_reached_end), (3, true));
        }
    }

    #[test]
    fn neither_line_endings_nor_packets_change_the_events() {
        let stream = "\u{feff}data: a\ndata: b\n\n: [DONE]\n\nretry: 5\n\ndata\n\ndatabase: 1\n\ndata: [DONE]\n\ndata: late\n\n";
        for ending in ["\n", "\r\n", "\r"] {
            let stream = stream.replace('\n', ending);
            for size in 1..=stream.len() {
                let mut scanner = ending_with(StreamSyntax::ServerSentEvents, "[DONE]");
                let used: usize = stream
                    .as_bytes()
                    .chunks(size)
                    .map(|part| scanner.scan(part, 0))
                    .sum();
                assert_eq!((scanner.events.count, scanner.events.has_reached_end), (3, true));
                assert_eq!(stream[used..].trim(), "data: late");
            }
        }
    }

    #[test]
    fn gaps_run_between_complete_events_and_to_the_end_of_the_wait() {
        let mut scanner = Scanner::default();
        for (now, part) in [
            (100, "data: a"),
            (110, "\n\n"),
            (125, ": ping\n\n"),
            (140, "data: b\n\n"),
        ] {
            scanner.scan(part.as_bytes(), now);
        }
        assert_eq!(
            (scanner.events.first_ns, scanner.events.longest_gap_ns),
            (110, 30)
        );

        scanner.stop_waiting(200);
        assert_eq!(scanner.events.longest_gap_ns, 60);
    }
}
