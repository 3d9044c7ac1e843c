//! Counts and times server-sent events as they arrive (HTML Standard, section 9.2.6), and finds the end of their stream.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// Where the client ends a stream: at the first of these.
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
    /// How many were complete.
    pub count: u32,
    /// When the first was.
    pub first_ns: u64,
    /// The longest time from one to the next, or from the last until the client stopped waiting.
    pub longest_gap_ns: u64,
    /// Whether the stream reached its [`StreamEnd`].
    pub has_reached_end: bool,
}

/// Whether a `Content-Type` is that of server-sent events.
pub(super) fn is_event_stream(kind: &[u8]) -> bool {
    let name = b"text/event-stream";
    kind.get(..name.len())
        .is_some_and(|start| start.eq_ignore_ascii_case(name))
}

#[derive(Debug, Default)]
pub(super) struct Scanner {
    end: StreamEnd,
    pub(super) events: Events,
    latest_ns: u64,
    /// The lines of the unfinished event, without comments.
    pub(super) pending: Vec<u8>,
    /// Where its unfinished line begins.
    line: usize,
    has_data: bool,
    follows_return: bool,
}

impl Scanner {
    pub(super) fn new(end: StreamEnd) -> Self {
        Self {
            end,
            ..Self::default()
        }
    }

    /// Returns how much of `input` comes before the end of the stream.
    pub(super) fn scan(&mut self, input: &[u8], now: u64) -> usize {
        let mut used = 0;
        for piece in input.split_inclusive(|byte| matches!(byte, b'\r' | b'\n')) {
            if self.events.has_reached_end {
                break;
            }
            used += piece.len();

            let follows_return = std::mem::replace(&mut self.follows_return, piece.ends_with(b"\r"));
            match piece {
                b"\n" if follows_return => {}
                [line @ .., b'\r' | b'\n'] => {
                    self.pending.extend_from_slice(line);
                    self.end_line(now);
                }
                _ => self.pending.extend_from_slice(piece),
            }
        }
        used
    }

    /// The client stops waiting for the next event.
    pub(super) fn stop_waiting(&mut self, now: u64) {
        if self.events.count > 0 {
            self.events.longest_gap_ns = self.events.longest_gap_ns.max(now.saturating_sub(self.latest_ns));
        }
    }

    fn end_line(&mut self, now: u64) {
        let line = &self.pending[self.line..];
        match line.strip_prefix(b"\xef\xbb\xbf").unwrap_or(line) {
            [] => self.dispatch(now),
            [b':', ..] => self.pending.truncate(self.line),
            line => {
                self.has_data |= line == b"data" || line.starts_with(b"data:");
                self.pending.push(b'\n');
            }
        }
        self.line = self.pending.len();
    }

    fn dispatch(&mut self, now: u64) {
        if std::mem::take(&mut self.has_data) {
            self.stop_waiting(now);
            if self.events.count == 0 {
                self.events.first_ns = now;
            }
            self.events.count = self.events.count.saturating_add(1);
            self.latest_ns = now;
        }

        let is_last = self
            .end
            .last
            .as_ref()
            .is_some_and(|text| memchr::memmem::find(&self.pending, text.as_bytes()).is_some());
        self.events.has_reached_end = is_last || self.end.events == Some(self.events.count);
        self.pending.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neither_line_endings_nor_packets_change_the_events() {
        let stream = "\u{feff}data: a\ndata: b\n\n: [DONE]\n\nretry: 5\n\ndata\n\ndatabase: 1\n\ndata: [DONE]\n\ndata: late\n\n";
        for ending in ["\n", "\r\n", "\r"] {
            let stream = stream.replace('\n', ending);
            for size in 1..=stream.len() {
                let mut scanner = Scanner::new(StreamEnd {
                    last: Some("[DONE]".into()),
                    ..StreamEnd::default()
                });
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
