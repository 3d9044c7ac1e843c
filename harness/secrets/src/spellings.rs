//! Finds secrets in any mix of escaped and plain characters. There are too many mixes to list, so the text is unescaped.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::ops::Range;

use aho_corasick::AhoCorasick;

use crate::automaton::automaton;
use crate::unescape::{MAX_ESCAPE_BYTES, Unescaped, starts_escape, unescape};

/// A shorter text would match by chance.
const MIN_BYTES: usize = 6;
/// The most that a stream holds back for a spelling that may be incomplete.
const MAX_HELD_BYTES: usize = 4 << 10;

pub(crate) struct Spellings {
    /// The normalised texts in order, each with the index of its pattern.
    texts: Vec<(Vec<u8>, usize)>,
    finder: AhoCorasick,
}

/// `bytes` without escapes, and with a space for `+`, which may stand for one.
fn normalise(bytes: &[u8]) -> Unescaped {
    let mut text = unescape(bytes);
    for byte in &mut text.bytes {
        *byte = if *byte == b'+' { b' ' } else { *byte };
    }
    text
}

/// Whether anything in `bytes` may be escaped. Most records end their search here; a fold lets the compiler vectorise it.
fn may_have_escapes(bytes: &[u8]) -> bool {
    bytes.iter().fold(false, |found, byte| {
        found | matches!(byte, b'%' | b'\\' | b'&' | b'+' | b' ' | 0x80..)
    })
}

impl Spellings {
    /// Takes patterns with their indices. Of several spellings of one text, the first counts.
    pub(crate) fn new<'a>(patterns: impl Iterator<Item = (usize, &'a str)>) -> Self {
        let mut texts = BTreeMap::new();
        for (index, pattern) in patterns {
            let text = normalise(pattern.as_bytes()).bytes;
            if text.len() >= MIN_BYTES {
                // What is left of Latin-1 that was read as UTF-8.
                let lossy = String::from_utf8_lossy(&text).into_owned();
                texts.entry(lossy.into_bytes()).or_insert(index);
                texts.entry(text).or_insert(index);
            }
        }
        Self {
            finder: automaton(texts.keys()),
            texts: texts.into_iter().collect(),
        }
    }

    /// The place and the pattern of each match. It may miss a pattern that is spelled as it was given.
    pub(crate) fn find(&self, bytes: &[u8]) -> Vec<(Range<usize>, usize)> {
        if !may_have_escapes(bytes) {
            return Vec::new();
        }
        let text = normalise(bytes);
        let matches = self.finder.find_iter(&text.bytes);
        matches
            .map(|found| {
                (
                    text.offset(found.start())..text.offset(found.end()),
                    self.texts[found.pattern().as_usize()].1,
                )
            })
            .collect()
    }

    /// Where a match begins that further bytes of the last line may complete.
    pub(crate) fn incomplete_start(&self, bytes: &[u8]) -> Option<usize> {
        let tail = &bytes[bytes.len().saturating_sub(MAX_HELD_BYTES)..];
        let line = tail.rsplit(|byte| *byte == b'\n').next()?;
        let text = normalise(line);
        let length = text.bytes.len();
        // The line may also end within an escape.
        let open_escapes =
            (length.saturating_sub(MAX_ESCAPE_BYTES)..length).filter(|at| starts_escape(text.bytes[*at]));
        let starts = open_escapes
            .chain([length])
            .filter_map(|end| (0..=end).find(|start| self.has_prefix(&text.bytes[*start..end])));
        Some(bytes.len() - line.len() + text.offset(starts.min()?))
    }

    fn has_prefix(&self, prefix: &[u8]) -> bool {
        let next = self.texts.partition_point(|(text, _)| text.as_slice() <= prefix);
        self.texts
            .get(next)
            .is_some_and(|(text, _)| text.starts_with(prefix))
    }
}

/// The spellings of `secret` in `text`, for a secret that is searched too seldom to build [`Spellings`].
pub(crate) fn spellings_of<'a>(secret: &str, text: &'a str) -> Vec<&'a str> {
    let wanted = normalise(secret.as_bytes()).bytes;
    if wanted.len() < MIN_BYTES || !may_have_escapes(text.as_bytes()) {
        return Vec::new();
    }
    let normal = normalise(text.as_bytes());
    let windows = normal.bytes.windows(wanted.len()).enumerate();
    let matches = windows.filter(|(_, window)| window[0] == wanted[0] && *window == wanted);
    let mut found: Vec<_> = matches
        .filter_map(|(at, _)| text.get(normal.offset(at)..normal.offset(at + wanted.len())))
        .collect();
    found.sort_unstable();
    found.dedup();
    found
}

/// The placeholder for a `spelling` of what `plain` stands for. Its number keeps spellings apart, in every process alike.
/// Plain letters and digits do not enter the number, so it cannot confirm a guess of them.
pub(crate) fn placeholder(plain: &str, spelling: &[u8]) -> String {
    let text = unescape(spelling);
    let mut hasher = DefaultHasher::new();
    for at in 0..text.bytes.len() {
        let written = &spelling[text.offset(at)..text.offset(at + 1)];
        if !matches!(written, [byte] if byte.is_ascii_alphanumeric()) {
            (at, written).hash(&mut hasher);
        }
    }
    format!(
        "{} | spelling {} }}}}",
        plain.trim_end_matches(" }}"),
        hasher.finish() % 1_000_000
    )
}
