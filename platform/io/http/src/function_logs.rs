//! The recent standard error of each function, in memory.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Mutex, MutexGuard, PoisonError};

use tally_model::AnswerMessage;
use tally_model::function::LogEntry;

/// Size limit of one function's log; the oldest entries are dropped first.
const MAX_LOG_BYTES: usize = 64 << 10;
/// The most functions that have a log. The one that has been silent for longest loses it first.
const MAX_LOGS: usize = 256;

/// The logs by function name.
#[derive(Debug, Default)]
pub(crate) struct FunctionLogs(Mutex<BTreeMap<String, Log>>);

#[derive(Debug, Default)]
struct Log {
    /// Oldest first.
    entries: VecDeque<LogEntry>,
    bytes: usize,
}

impl FunctionLogs {
    fn logs(&self) -> MutexGuard<'_, BTreeMap<String, Log>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Keeps the logs of an answer's calls.
    pub(crate) fn append(&self, answer: &AnswerMessage) {
        for call in answer.output.iter().flat_map(|output| &output.logs) {
            let entry = LogEntry {
                // The time at which the answer was completed.
                at: answer.folded,
                request: answer.id,
                text: call.text.clone(),
            };
            self.append_entry(&call.function, entry);
        }
    }

    fn append_entry(&self, function: &str, entry: LogEntry) {
        let mut logs = self.logs();
        if logs.len() >= MAX_LOGS && !logs.contains_key(function) {
            let stalest = logs
                .iter()
                .min_by_key(|(_, log)| log.entries.back().map(|entry| entry.at));
            if let Some(name) = stalest.map(|(name, _)| name.clone()) {
                logs.remove(&name);
            }
        }

        let log = logs.entry(function.to_owned()).or_default();
        log.bytes += entry_bytes(&entry);
        log.entries.push_back(entry);
        while log.bytes > MAX_LOG_BYTES
            && let Some(oldest) = log.entries.pop_front()
        {
            log.bytes -= entry_bytes(&oldest);
        }
    }

    /// Oldest first.
    pub(crate) fn entries(&self, function: &str) -> Vec<LogEntry> {
        let logs = self.logs();
        logs.get(function)
            .map_or_default(|log| log.entries.clone().into())
    }

    pub(crate) fn remove(&self, function: &str) {
        self.logs().remove(function);
    }
}

fn entry_bytes(entry: &LogEntry) -> usize {
    size_of::<LogEntry>() + entry.text.len()
}

#[cfg(test)]
mod tests {
    use tally_model::{Instant, RequestId};

    use super::*;

    #[test]
    fn the_newest_entries_of_the_most_recent_functions_stay() {
        let logs = FunctionLogs::default();
        let append = |function: &str, number: u64| {
            let entry = LogEntry {
                at: Instant::from_nanos(number),
                request: RequestId(number.into()),
                text: "x".repeat(1024 - size_of::<LogEntry>()),
            };
            logs.append_entry(function, entry);
        };

        append("quiet", 0);
        for number in 1..=100 {
            append("loud", number);
        }
        let loud = logs.entries("loud");
        assert_eq!((loud.len(), loud[63].request), (64, RequestId(100)));
        assert_eq!(logs.entries("quiet").len(), 1);

        for number in 1..MAX_LOGS {
            append(&format!("f{number}"), 200);
        }
        assert_eq!((logs.entries("quiet").len(), logs.entries("loud").len()), (0, 64));
    }
}
