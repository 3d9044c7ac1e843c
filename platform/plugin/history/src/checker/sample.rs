//! Reads the certificates: which answers have any, and a sample of them in full.
//!
//! Bottom-k sampling: every answer has a hash of the seed and its number, and the smallest hashes are kept. So the sample does
//! not depend on threads or on the order of lines, one pass is enough, and lines outside it are never parsed.

use std::collections::BTreeMap;
use std::path::Path;

use tally_checkers::{AuditLimit, Options};
use tally_history::{Frame, HistoryError, Tail, fold_frames, parse_line};

use crate::record::CertificateLine;

/// Answers with certificates, and the sampled ones.
#[derive(Debug, Default)]
pub(crate) struct Sample {
    /// Numbers of all answers that have a line, sorted.
    pub(crate) answers: Vec<u64>,
    /// The sampled lines by request number. They stay text until the audit, because parsed lines are several times larger.
    pub(crate) lines: BTreeMap<u64, Vec<u8>>,
    /// Whether the file ends in a torn frame.
    pub(crate) is_torn: bool,
}

struct KeptLine {
    text: Vec<u8>,
    tasks: u64,
}

/// One thread's partial result.
struct Part {
    answers: Vec<u64>,
    /// The sampled lines, by (hash, request number).
    kept: BTreeMap<(u64, u64), KeptLine>,
    /// The number of tasks in `kept`.
    tasks: u64,
    wanted_tasks: u64,
}

impl Part {
    /// Drops the largest hashes as long as what remains still has enough tasks.
    fn trim(&mut self) {
        while let Some(last) = self.kept.last_entry() {
            let tasks = last.get().tasks;
            if self.tasks - tasks < self.wanted_tasks {
                break;
            }
            last.remove();
            self.tasks -= tasks;
        }
    }

    /// Keeps the line, unless lines with smaller hashes already have enough tasks.
    fn offer(&mut self, key: (u64, u64), line: &[u8]) {
        let is_full = self.tasks >= self.wanted_tasks;
        if is_full && self.kept.last_key_value().is_some_and(|(last, _)| key > *last) {
            return;
        }
        // Every task has this field once.
        let tasks = count_occurrences(line, b"\"dispatched\":");
        self.kept.insert(
            key,
            KeptLine {
                text: line.to_vec(),
                tasks,
            },
        );
        self.tasks += tasks;
        self.trim();
    }
}

/// Reads a file of certificates.
pub(crate) fn read(path: &Path, options: &Options) -> Result<Sample, HistoryError> {
    let wanted_tasks = match options.audit {
        AuditLimit::All => u64::MAX,
        AuditLimit::Sample(wanted_tasks) => wanted_tasks.max(1),
    };
    let empty_part = || Part {
        answers: Vec::new(),
        kept: BTreeMap::new(),
        tasks: 0,
        wanted_tasks,
    };
    let (parts, tail) = fold_frames(path, options.threads, empty_part, |part, line, frame| {
        let n = request_number(line, frame, path)?;
        part.answers.push(n);
        part.offer((sample_hash(options.seed, n), n), line);
        Ok(())
    })?;
    let mut merged = empty_part();
    for part in parts {
        merged.answers.extend(part.answers);
        merged.tasks += part.tasks;
        merged.kept.extend(part.kept);
    }
    merged.trim();
    merged.answers.sort_unstable();
    let lines = merged
        .kept
        .into_iter()
        .map(|((_, n), line)| (n, line.text))
        .collect();
    Ok(Sample {
        answers: merged.answers,
        lines,
        is_torn: tail != Tail::Clean,
    })
}

/// The request number at the start of a line; if it is elsewhere, the line is parsed in full.
fn request_number(line: &[u8], frame: &Frame, path: &Path) -> Result<u64, HistoryError> {
    let digits = line
        .strip_prefix(b"{\"n\":")
        .and_then(|rest| rest.split(|b| *b == b',').next());
    match digits.and_then(|digits| std::str::from_utf8(digits).ok()?.parse().ok()) {
        Some(n) => Ok(n),
        None => parse_line::<CertificateLine>(line, frame, path).map(|line| line.n),
    }
}

fn count_occurrences(text: &[u8], needle: &[u8]) -> u64 {
    memchr::memmem::find_iter(text, needle).count() as u64
}

/// SplitMix64's finalizer (Steele, Lea and Flood 2014): neighbouring numbers get unrelated hashes.
fn sample_hash(seed: u64, n: u64) -> u64 {
    let mut z = seed.wrapping_add((n + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15));
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}
