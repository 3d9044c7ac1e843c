//! Saves the logs of containers, and makes their [journals](tally_history::journal).

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Mutex;
use std::time::{Duration, Instant, SystemTime};

use tally_cluster::in_parallel;
use tally_history::journal::{self, Journal, Kind};
use tally_secrets::gate::{self, Content};

use crate::command::run;
use crate::engine::{Engine, Exit, Instance};
use crate::lock;

/// How many of its last lines a saved log has.
const SAVED_LINES: usize = 10_000;
const SAVE_TIMEOUT: Duration = Duration::from_mins(3);
/// How many last lines a journal covers, if the engine hands them over within the timeout.
const JOURNAL_LINES: usize = 100_000;
const JOURNAL_TIMEOUT: Duration = Duration::from_secs(3);
/// The most nodes, and the most events of each, that are kept. Pods may come and go for hours.
const MAX_TRACKED: usize = 1_000;

/// Adds the new lines of a container's log to its file in `directory`, and returns the file's path.
pub(crate) fn save(
    engine: &dyn Engine,
    instance: &Instance,
    name: &str,
    directory: &Path,
) -> Option<PathBuf> {
    let file = directory.join(format!("{name}.log"));
    let saved = std::fs::read(&file).unwrap_or_default();
    let log = with_last_lines(saved, engine.logs(instance), SAVED_LINES, SAVE_TIMEOUT);
    std::fs::create_dir_all(directory)
        .and_then(|()| gate::write_file(&file, Content::Text, log))
        .ok()?;
    Some(file)
}

/// `log`, merged with the last `count` lines that each of `commands` prints.
fn with_last_lines(mut log: Vec<u8>, commands: Vec<Command>, count: usize, timeout: Duration) -> Vec<u8> {
    for mut command in commands {
        let begun = Instant::now();
        if let Ok(output) = run(command.arg(format!("--tail={count}")), &|| {
            begun.elapsed() > timeout
        }) && output.status.success()
        {
            // Masked already here, so that lines equal those that were saved before.
            log.extend_from_slice(&Content::Text.mask(&[output.stdout, output.stderr].concat()));
        }
    }
    let mut lines: Vec<&[u8]> = log.split_inclusive(|byte| *byte == b'\n').collect();
    // Each line begins with a time stamp, so sorting keeps the log in order and brings duplicates together.
    lines.sort_unstable();
    lines.dedup();
    lines.concat()
}

/// The starts and exits of containers, by the names of their nodes.
#[derive(Debug, Default)]
pub struct Lifecycles(Mutex<BTreeMap<String, Lifecycle>>);

impl Lifecycles {
    /// Notes what has become of the node `name` since the last call.
    pub fn observe(&self, name: &str, instance: &Instance) {
        let mut nodes = lock(&self.0);
        if nodes.len() < MAX_TRACKED || nodes.contains_key(name) {
            nodes
                .entry(name.to_owned())
                .or_default()
                .observe(instance, SystemTime::now());
        }
    }

    /// Whether no node has been observed.
    pub fn is_empty(&self) -> bool {
        lock(&self.0).is_empty()
    }

    /// Saves the logs of `nodes`, and writes the journal of every node that was observed. Failures are ignored, since no
    /// verdict rests on these files.
    pub fn save(&self, engine: &dyn Engine, nodes: Vec<(String, Instance)>, directory: &Path) {
        let write_journal = |name: &str, lifecycle: &Lifecycle, log: &[u8]| {
            let file = directory.join(format!("{name}.{}", journal::EXTENSION));
            let text = lifecycle.journal(&String::from_utf8_lossy(log));
            let _lost = gate::write_file(&file, Content::Text, text);
        };
        in_parallel(nodes, |(name, instance)| {
            self.observe(&name, &instance);
            let file = save(engine, &instance, &name, directory);
            let mut log = file.and_then(|file| std::fs::read(file).ok()).unwrap_or_default();
            if log.split(|byte| *byte == b'\n').count() > SAVED_LINES {
                log = with_last_lines(log, engine.logs(&instance), JOURNAL_LINES, JOURNAL_TIMEOUT);
            }
            let lifecycle = lock(&self.0).remove(&name).unwrap_or_default();
            write_journal(&name, &lifecycle, &log);
        });
        for (name, lifecycle) in &*lock(&self.0) {
            write_journal(name, lifecycle, &[]);
        }
    }
}

/// The events of one node, in order, and the engine's last reports, which it repeats.
#[derive(Debug, Default)]
struct Lifecycle {
    events: Vec<(SystemTime, Kind, String)>,
    started: Option<SystemTime>,
    exited: Option<SystemTime>,
    is_leaving: bool,
}

impl Lifecycle {
    fn observe(&mut self, instance: &Instance, now: SystemTime) {
        // A container that is down again was started before its last exit.
        if !instance.is_running() {
            self.note_start(instance);
        }
        if let Some(exit) = instance.last_exit
            && self.exited.replace(exit.at) != Some(exit.at)
        {
            // The latest possible time, so that the exit follows the container's last lines.
            self.push(
                now.clamp(exit.at, exit.at + exit.precision),
                Kind::Exit,
                describe(exit),
            );
        }
        self.note_start(instance);
        if instance.is_leaving && !self.is_leaving {
            self.push(
                now,
                Kind::Note,
                format!("pod {} is {}", instance.name, instance.status),
            );
        }
        self.is_leaving = instance.is_leaving;
    }

    fn note_start(&mut self, instance: &Instance) {
        if let Some(at) = instance.started
            && self.started.replace(at) != Some(at)
        {
            self.push(at, Kind::Start, "started".to_owned());
        }
    }

    fn push(&mut self, at: SystemTime, kind: Kind, text: String) {
        let at = self.events.last().map_or(at, |(previous, ..)| at.max(*previous));
        if self.events.len() < MAX_TRACKED {
            self.events.push((at, kind, text));
        }
    }

    /// The events, merged with a `log` whose lines begin with their times.
    fn journal(&self, log: &str) -> String {
        let lines = log.split_inclusive('\n').filter_map(|line| {
            let (time, text) = line.split_once(' ')?;
            Some((journal::parse_time(time)?, Kind::Output, text))
        });
        let mut entries: Vec<_> = lines.collect();
        entries.extend(
            self.events
                .iter()
                .map(|(at, kind, text)| (*at, *kind, text.as_str())),
        );
        entries.sort_by_key(|(at, ..)| *at);

        let mut journal = Journal::default();
        for (at, kind, text) in entries {
            match kind {
                Kind::Output => journal.output(at, text.as_bytes()),
                _ => journal.event(at, kind, text),
            }
        }
        journal.take()
    }
}

fn describe(exit: Exit) -> String {
    let code = exit.code.map_or_default(|code| format!(" with code {code}"));
    let cause = if exit.is_out_of_memory {
        ": out of memory"
    } else {
        ""
    };
    format!("exited{code}{cause}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::State;

    /// Kubernetes gives both the exit and the restart the same whole second, and repeats them.
    #[test]
    fn an_exit_is_noted_once_between_the_last_line_and_the_restart() {
        let second = journal::parse_time("2026-01-01T10:00:05Z").unwrap();
        let restarted = Instance {
            state: State::Running,
            started: Some(second),
            last_exit: Some(Exit {
                at: second,
                precision: Duration::from_secs(1),
                code: Some(137),
                is_out_of_memory: true,
            }),
            ..Instance::default()
        };
        let mut lifecycle = Lifecycle::default();
        for millis in [600, 800] {
            lifecycle.observe(&restarted, second + Duration::from_millis(millis));
        }
        assert_eq!(
            lifecycle.journal("2026-01-01T11:00:05.400000000+01:00 growing\n"),
            "2026-01-01T10:00:05.400000Z output growing\n\
             2026-01-01T10:00:05.600000Z exit exited with code 137: out of memory\n\
             2026-01-01T10:00:05.600000Z start started\n"
        );
    }

    #[test]
    fn each_pod_that_leaves_is_noted_once() {
        let now = journal::parse_time("2026-01-01T10:00:05Z").unwrap();
        let mut lifecycle = Lifecycle::default();
        for (name, is_leaving) in [("a", false), ("a", true), ("a", true), ("b", false), ("b", true)] {
            let pod = Instance {
                name: name.to_owned(),
                status: "terminating".to_owned(),
                is_leaving,
                ..Instance::default()
            };
            lifecycle.observe(&pod, now);
        }
        let notes: Vec<_> = lifecycle.events.iter().map(|(.., text)| text.as_str()).collect();
        assert_eq!(notes, ["pod a is terminating", "pod b is terminating"]);
    }
}
