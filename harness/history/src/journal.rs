//! Writes and reads the journal of a program, container or pod.
//!
//! A log may have no times, and rotation drops its older parts. The journal has each [`Shape`] of line at most once a
//! second, so a rare line outlasts a flood of similar ones, and a report need not read the flood. It is plain text,
//! `TIME KIND TEXT`, and lies among the logs, so it is masked with them.

mod line;

use std::collections::HashSet;
use std::time::{Duration, SystemTime};

pub use line::{Severity, Shape};

/// `NAME.log` has its journal in `NAME.journal`.
pub const EXTENSION: &str = "journal";
/// A longer line is cut.
const MAX_LINE_BYTES: usize = 4 << 10;
/// How long the repetitions of a line are left out, unless the process starts or exits.
const PERIOD: Duration = Duration::from_secs(1);
/// The most lines of one period. As many again may be errors.
const LINES_PER_PERIOD: usize = 200;

/// What an entry records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A line of the log.
    Output,
    /// The process was started.
    Start,
    /// It exited, or was killed.
    Exit,
    /// Something else that Tally saw or did.
    Note,
}

impl Kind {
    const fn name(self) -> &'static str {
        match self {
            Self::Output => "output",
            Self::Start => "start",
            Self::Exit => "exit",
            Self::Note => "note",
        }
    }
}

/// One line of a journal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Entry<'a> {
    /// When it happened.
    pub at: SystemTime,
    /// What it records.
    pub kind: Kind,
    /// The line of the log, or the event in words.
    pub text: &'a str,
}

impl<'a> Entry<'a> {
    /// None if the line is damaged.
    pub fn parse(line: &'a str) -> Option<Self> {
        let (time, rest) = line.split_once(' ')?;
        let (name, text) = rest.split_once(' ')?;
        let kinds = [Kind::Output, Kind::Start, Kind::Exit, Kind::Note];
        Some(Self {
            at: parse_time(time)?,
            kind: kinds.into_iter().find(|kind| kind.name() == name)?,
            text,
        })
    }
}

/// Reads a time in the form of RFC 3339. None before 1970, since Docker writes the year 1 for "never".
pub fn parse_time(text: &str) -> Option<SystemTime> {
    let time: jiff::Timestamp = text.parse().ok()?;
    SystemTime::try_from(time)
        .ok()
        .filter(|time| *time > SystemTime::UNIX_EPOCH)
}

/// `2026-01-01T10:15:00.250000Z`.
pub fn format_time(time: SystemTime) -> String {
    format!("{:.6}", jiff::Timestamp::try_from(time).unwrap_or_default())
}

/// Makes the text of a journal, which the caller [takes](Self::take) and stores.
#[derive(Debug, Default)]
pub struct Journal {
    text: String,
    /// The start of a line whose end has not arrived.
    partial: Vec<u8>,
    period_began: Option<SystemTime>,
    /// The shapes of the lines that were kept in this period.
    kept: HashSet<Shape>,
}

impl Journal {
    /// Adds output, which need not consist of whole lines.
    pub fn output(&mut self, now: SystemTime, mut bytes: &[u8]) {
        let age = self.period_began.and_then(|began| now.duration_since(began).ok());
        if age.is_none_or(|age| age >= PERIOD) {
            self.period_began = Some(now);
            self.kept.clear();
        }
        while let Some(end) = memchr::memchr(b'\n', bytes) {
            self.extend_line(&bytes[..end]);
            self.end_line(now);
            bytes = &bytes[end + 1..];
        }
        self.extend_line(bytes);
    }

    /// Adds an event. It is never left out.
    pub fn event(&mut self, now: SystemTime, kind: Kind, text: &str) {
        // A process that goes on running may still complete its line.
        if kind != Kind::Note {
            self.end_line(now);
            self.period_began = None;
        }
        self.push(now, kind, &text.replace('\n', " "));
    }

    /// The lines that were added since the last call.
    pub fn take(&mut self) -> String {
        std::mem::take(&mut self.text)
    }

    fn extend_line(&mut self, bytes: &[u8]) {
        let room = MAX_LINE_BYTES - self.partial.len();
        self.partial.extend_from_slice(&bytes[..bytes.len().min(room)]);
    }

    fn end_line(&mut self, now: SystemTime) {
        let line = self.partial.trim_ascii_end();
        let has_room = self.kept.len() < LINES_PER_PERIOD
            || (self.kept.len() < 2 * LINES_PER_PERIOD && Severity::of(line) == Severity::Error);
        if !line.is_empty() && has_room && self.kept.insert(Shape::of(line)) {
            let mut text = String::from_utf8_lossy(line).into_owned();
            if self.partial.len() == MAX_LINE_BYTES {
                // The cut may have split a token, which masking would no longer recognise.
                text.truncate(text.rfind([' ', '"', ',']).unwrap_or(0));
                text += " ...";
            }
            self.push(now, Kind::Output, &text);
        }
        self.partial.clear();
    }

    fn push(&mut self, at: SystemTime, kind: Kind, text: &str) {
        self.text
            .extend([format_time(at).as_str(), " ", kind.name(), " ", text, "\n"]);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(millis: u64) -> SystemTime {
        SystemTime::UNIX_EPOCH + Duration::from_millis(1_000_000 + millis)
    }

    fn texts(journal: &mut Journal) -> Vec<String> {
        let text = journal.take();
        text.lines()
            .map(|line| Entry::parse(line).unwrap().text.to_owned())
            .collect()
    }

    #[test]
    fn a_rare_line_outlasts_a_flood_and_keeps_its_time() {
        let mut journal = Journal::default();
        for n in 0..3_000 {
            journal.output(at(n), format!("GET /orders/{n:x} 200\n").as_bytes());
            if n == 1_500 {
                journal.output(at(n), b"dropping the index\r\n");
            }
        }
        let text = journal.take();
        let entries: Vec<_> = text.lines().filter_map(Entry::parse).collect();
        assert_eq!(entries.len(), 4, "{text}");
        assert_eq!(
            (entries[2].at, entries[2].text),
            (at(1_500), "dropping the index")
        );
    }

    #[test]
    fn lines_that_all_differ_are_bounded_and_leave_room_for_errors() {
        let mut journal = Journal::default();
        for prefix in ["hello", "ERROR"] {
            for length in 1..=LINES_PER_PERIOD + 50 {
                journal.output(at(0), format!("{prefix} {}\n", "x".repeat(length)).as_bytes());
            }
            assert_eq!(texts(&mut journal).len(), LINES_PER_PERIOD);
        }
    }

    #[test]
    fn chunks_do_not_matter_and_a_cut_leaves_no_part_of_a_token() {
        let output = format!("one\n\ntoken {}\nlast words", "s3cr3t".repeat(MAX_LINE_BYTES));
        for size in [1, 7, 100_000] {
            let mut journal = Journal::default();
            for chunk in output.as_bytes().chunks(size) {
                journal.output(at(0), chunk);
            }
            journal.event(at(1), Kind::Exit, "gone");
            journal.output(at(2), b"one\n");
            assert_eq!(
                texts(&mut journal),
                ["one", "token ...", "last words", "gone", "one"]
            );
        }
    }
}
