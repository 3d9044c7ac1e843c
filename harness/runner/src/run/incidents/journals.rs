//! Picks the starts, exits and log lines of each incident from the [journals](tally_history::journal) of a trial.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, SystemTime};

use tally_history::TrialTime;
use tally_history::journal::{EXTENSION, Entry, Kind, Severity, Shape};
use tally_reports::{Event, EventKind, IncidentKind};

use super::{Inquiry, excerpt};

/// The most log lines of one incident; how many of them may be routine; and how many are telling.
const MAX_LINES: usize = 12;
const MAX_ROUTINE_LINES: usize = 4;
const TELLING_LINES: usize = 4;
/// The most starts, exits and notes of one incident.
const MAX_PROCESS_EVENTS: usize = 16;
const MAX_LOGS: usize = 8;
/// So many of a process's last lines stand out, if it exits within this time after them.
const LAST_WORDS: usize = 2;
const LAST_WORDS_TIME: Duration = Duration::from_secs(2);

/// How likely a line is to name the cause. An earlier field outweighs the later ones.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    /// The process had written nothing like it before the trouble began.
    is_new: bool,
    /// It is the first new line of a running process, or one of its `LAST_WORDS`. A long crash report has the cause at one
    /// of its ends.
    is_first_or_last: bool,
    severity: Severity,
}

/// An entry of a journal, in the terms of the trial.
struct Timed<'a> {
    /// Its place in the journal.
    index: usize,
    /// None before the load.
    at: Option<TrialTime>,
    entry: Entry<'a>,
    shape: Shape,
    /// When a line of this shape was first written.
    first_seen: Option<TrialTime>,
    is_last_word: bool,
}

/// What the journals have for one incident.
#[derive(Default)]
struct Findings {
    lines: Vec<(Rank, Event)>,
    process_events: Vec<Event>,
}

/// Adds to each inquiry from the journals in `directory`. The trial's clock began at `zero`.
pub(super) fn add_entries(directory: &Path, zero: SystemTime, inquiries: &mut [Inquiry]) {
    let mut findings: Vec<Findings> = inquiries.iter().map(|_| Findings::default()).collect();
    let nodes = node_names(directory);
    for node in &nodes {
        let parts = [format!("{node}.old.{EXTENSION}"), format!("{node}.{EXTENSION}")];
        let bytes = parts
            .map(|file| std::fs::read(directory.join(file)).unwrap_or_default())
            .concat();
        let text = without_colours(&String::from_utf8_lossy(&bytes));
        let entries = parse(&text, zero);
        for (inquiry, findings) in inquiries.iter().zip(&mut findings) {
            findings.add(node, &entries, inquiry);
        }
    }

    for (Inquiry { incident, .. }, findings) in inquiries.iter_mut().zip(findings) {
        let events = findings.into_events();
        let mut nodes: Vec<&String> = nodes.iter().collect();
        nodes.sort_by_key(|node| {
            let position = events
                .iter()
                .position(|event| event.is_telling && event.source == **node);
            position.unwrap_or(usize::MAX)
        });
        let logs = nodes.iter().map(|node| directory.join(format!("{node}.log")));
        let logs = logs.filter(|log| log.is_file()).take(MAX_LOGS);
        incident.logs = logs.map(|log| log.display().to_string()).collect();
        incident.events.extend(events);
    }
}

fn node_names(directory: &Path) -> Vec<String> {
    let files = std::fs::read_dir(directory).into_iter().flatten().flatten();
    let names = files.filter_map(|file| {
        let file = file.file_name().into_string().ok()?;
        let name = file.strip_suffix(EXTENSION)?.strip_suffix('.')?;
        Some(name.strip_suffix(".old").unwrap_or(name).to_owned())
    });
    let mut names: Vec<String> = names.collect();
    names.sort();
    names.dedup();
    names
}

/// `text` without the sequences that set a terminal's colours. Reports escape all others.
fn without_colours(text: &str) -> String {
    const START: &str = "\u{1b}[";
    let mut parts = text.split(START);
    let mut plain = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let after_numbers = part.trim_start_matches(|c: char| c.is_ascii_digit() || c == ';');
        match after_numbers.strip_prefix('m') {
            Some(rest) => plain.push_str(rest),
            None => plain.extend([START, part]),
        }
    }
    plain
}

fn parse(journal: &str, zero: SystemTime) -> Vec<Timed<'_>> {
    let mut first_seen = BTreeMap::new();
    let mut entries: Vec<Timed<'_>> = Vec::new();
    for entry in journal.lines().filter_map(Entry::parse) {
        if entry.kind == Kind::Exit {
            // An indented line continues another, as the frames of a stack trace do.
            let recent = entries.iter_mut().rev().take_while(|line| {
                line.entry.kind == Kind::Output && line.entry.at + LAST_WORDS_TIME >= entry.at
            });
            for line in recent
                .filter(|line| !line.entry.text.starts_with([' ', '\t']))
                .take(LAST_WORDS)
            {
                line.is_last_word = true;
            }
        }
        let at = entry
            .at
            .duration_since(zero)
            .ok()
            .map(|elapsed| TrialTime::START + elapsed);
        let shape = Shape::of(entry.text.as_bytes());
        entries.push(Timed {
            index: entries.len(),
            at,
            entry,
            shape,
            first_seen: *first_seen.entry(shape).or_insert(at),
            is_last_word: false,
        });
    }
    entries
}

impl Findings {
    fn add(&mut self, node: &str, entries: &[Timed<'_>], inquiry: &Inquiry) {
        let Inquiry {
            incident,
            window,
            first_sign,
        } = inquiry;
        let trouble_began = first_sign.finite().unwrap_or_default().max(window.from);
        // A service that never worked may have said why when it started.
        let includes_start = trouble_began == TrialTime::START && incident.kind != IncidentKind::Loss;
        let event = |timed: &Timed<'_>, kind| Event::new(timed.at, kind, node, excerpt(timed.entry.text));

        let mut by_shape: BTreeMap<Shape, (Rank, &Timed<'_>, Option<TrialTime>)> = BTreeMap::new();
        let mut process_events = Vec::new();
        let mut has_new_line = false;
        for timed in entries
            .iter()
            .filter(|timed| timed.at.map_or(includes_start, |at| window.contains(at)))
        {
            match timed.entry.kind {
                Kind::Start => process_events.push((timed, EventKind::Start)),
                Kind::Exit => process_events.push((timed, EventKind::Exit)),
                Kind::Note => process_events.push((timed, EventKind::Note)),
                Kind::Output => {
                    by_shape
                        .entry(timed.shape)
                        .and_modify(|(rank, _, until)| {
                            rank.is_first_or_last |= rank.is_new && timed.is_last_word;
                            *until = timed.at;
                        })
                        .or_insert_with(|| {
                            let mut rank = rank_of(timed, trouble_began);
                            // After a restart, new lines are to be expected.
                            rank.is_first_or_last |=
                                rank.is_new && !has_new_line && process_events.is_empty();
                            has_new_line |= rank.is_new;
                            (rank, timed, None)
                        });
                }
            }
        }

        // Only what may be shown is quoted, since masking is the costly part.
        let mut lines: Vec<_> = by_shape.into_values().collect();
        lines.sort_by_key(|(rank, timed, _)| (Reverse(*rank), timed.index));
        lines.truncate(MAX_LINES);
        lines.sort_by_key(|(_, timed, _)| timed.index);
        for (rank, timed, until) in lines {
            let mut line = event(timed, EventKind::Log);
            line.until = until.filter(|_| until > line.at);
            self.lines.push((rank, line));
        }
        keep_ends(&mut process_events);
        self.process_events
            .extend(process_events.into_iter().map(|(timed, kind)| event(timed, kind)));
    }

    /// The best lines of all nodes, and then the process events.
    fn into_events(mut self) -> Vec<Event> {
        let mut best: Vec<(usize, (Rank, Event))> = self.lines.into_iter().enumerate().collect();
        best.sort_by_key(|(_, (rank, line))| (Reverse(*rank), line.at));
        let new_lines = best.iter().filter(|(_, (rank, _))| rank.is_new).count();
        best.truncate(MAX_LINES.min(new_lines + MAX_ROUTINE_LINES));
        let stands_out = |rank: &Rank| rank.is_first_or_last || rank.severity > Severity::Plain;
        let are_all_plain = !best.first().is_some_and(|(_, (rank, _))| stands_out(rank));
        for (_, (rank, line)) in best.iter_mut().take(TELLING_LINES) {
            line.is_telling = if rank.is_new {
                stands_out(rank) || are_all_plain
            } else {
                new_lines == 0 && rank.severity == Severity::Error
            };
        }
        best.sort_by_key(|(index, (_, line))| (line.at, *index));

        self.process_events.sort_by_key(|event| event.at);
        keep_ends(&mut self.process_events);
        for kind in [EventKind::Exit, EventKind::Note] {
            if let Some(last) = self.process_events.iter_mut().rfind(|event| event.kind == kind) {
                last.is_telling = true;
            }
        }
        best.into_iter()
            .map(|(_, (_, line))| line)
            .chain(self.process_events)
            .collect()
    }
}

fn rank_of(line: &Timed<'_>, trouble_began: TrialTime) -> Rank {
    // Nothing comes before the lines of the start-up, so of those only last words stand out.
    let is_new = line.first_seen >= Some(trouble_began) || (line.at.is_none() && line.is_last_word);
    Rank {
        is_new,
        is_first_or_last: is_new && line.is_last_word,
        severity: Severity::of(line.entry.text.as_bytes()),
    }
}

/// Keeps the first and the last process events, which show how a crash loop began and ended.
fn keep_ends<T>(events: &mut Vec<T>) {
    if events.len() > MAX_PROCESS_EVENTS {
        events.drain(MAX_PROCESS_EVENTS / 2..events.len() - MAX_PROCESS_EVENTS / 2);
    }
}

#[cfg(test)]
mod tests {
    use tally_history::Window;
    use tally_history::journal::Journal;
    use tally_reports::Incident;

    use super::*;

    /// The events of an incident from 10 s to 20 s, given the entries of a journal with their seconds.
    fn events(entries: &[(u64, Kind, String)]) -> Vec<Event> {
        let zero = SystemTime::UNIX_EPOCH + Duration::from_secs(1_000);
        let mut journal = Journal::default();
        for (second, kind, text) in entries {
            journal.event(zero + Duration::from_secs(*second), *kind, text);
        }
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join("db.journal"), journal.take() + "torn").unwrap();
        let mut inquiries = [Inquiry {
            incident: Incident::default(),
            first_sign: TrialTime::NEVER,
            window: Window {
                from: TrialTime::from_secs(10),
                to: TrialTime::from_secs(20),
            },
        }];
        add_entries(folder.path(), zero, &mut inquiries);
        inquiries[0].incident.events.clone()
    }

    fn line(second: u64, text: &str) -> (u64, Kind, String) {
        (second, Kind::Output, text.to_owned())
    }

    #[test]
    fn new_errors_and_first_and_last_words_are_telling_and_routine_errors_are_not() {
        let mut entries = vec![line(1, "ERROR no favicon 1"), line(11, "ERROR no favicon 2")];
        entries.extend((1..50).map(|length| line(12, &"x".repeat(length))));
        entries.extend([
            line(13, "\u{1b}[1;31mERROR\u{1b}[0m checksum"),
            line(14, "giving up"),
            line(14, "goodbye"),
            line(14, "    at main"),
            (14, Kind::Exit, "exit code 3".to_owned()),
            line(25, "FATAL much later"),
        ]);
        let events = events(&entries);
        let telling = events.iter().filter(|event| event.is_telling);
        assert_eq!(
            telling.map(ToString::to_string).collect::<Vec<_>>(),
            [
                "12.000 s  db | x",
                "13.000 s  db | ERROR checksum",
                "14.000 s  db | giving up",
                "14.000 s  db | goodbye",
                "14.000 s  db: exit code 3"
            ]
        );
        assert_eq!(events.len(), MAX_LINES + 1);
    }

    #[test]
    fn a_crash_loop_is_bounded_and_keeps_its_last_exit() {
        let round = |n: u64| {
            [
                line(11 + n / 50, &"\u{e4}".repeat(900)),
                (11 + n / 50, Kind::Exit, format!("exit {n}")),
            ]
        };
        let events = events(&(0..100_u64).flat_map(round).collect::<Vec<_>>());
        assert_eq!(events.len(), 1 + MAX_PROCESS_EVENTS);
        assert_eq!(events[0].until, Some(TrialTime(12_000_000_000)));
        assert!(events[0].text.chars().count() < 510);
        assert_eq!(events[MAX_PROCESS_EVENTS].text, "exit 99");
    }
}
