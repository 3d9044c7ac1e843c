//! Counts calls until the one at which the power fails.

use std::fmt;

use tally_core::{DiskCall, Trigger};

pub(crate) struct Armed {
    pub(crate) trigger: Trigger,
    /// The matching calls so far.
    pub(crate) seen: u32,
    pub(crate) on_strike: Box<dyn FnOnce() + Send>,
}

impl fmt::Debug for Armed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Armed({}, seen {})", self.trigger, self.seen)
    }
}

impl Armed {
    /// Counts a call. Returns whether the power fails at it.
    pub(crate) fn count(&mut self, call: DiskCall, path: &str) -> bool {
        let Trigger { file, nth, .. } = &self.trigger;
        self.seen +=
            u32::from(call == self.trigger.call && file.as_ref().is_none_or(|file| ends_with(path, file)));
        self.seen >= *nth
    }
}

/// Whether the last names of `path` match those of `pattern`.
fn ends_with(path: &str, pattern: &str) -> bool {
    let mut names = path.rsplit('/');
    pattern
        .rsplit('/')
        .all(|pattern| names.next().is_some_and(|name| matches(name, pattern)))
}

fn matches(name: &str, pattern: &str) -> bool {
    let mut parts = pattern.split('*');
    let (Some(first), Some(last)) = (parts.next(), parts.next_back()) else {
        return name == pattern;
    };
    let middle = name.strip_prefix(first).and_then(|rest| rest.strip_suffix(last));
    middle
        .and_then(|middle| parts.try_fold(middle, |rest, part| Some(rest.split_once(part)?.1)))
        .is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_matches_whole_names_at_the_end_of_a_path() {
        for pattern in ["0-1.wal", "*.wal", "wal/*", "member/*/0*1*l", "*"] {
            assert!(ends_with("member/wal/0-1.wal", pattern), "{pattern}");
        }
        for pattern in ["wal", "1.wal", "member/*", "x/member/wal/*", "0-1.w*wal"] {
            assert!(!ends_with("member/wal/0-1.wal", pattern), "{pattern}");
        }
    }
}
