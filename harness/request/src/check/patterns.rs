//! Compiles each regular expression once, within a budget for all of them: a short pattern can take milliseconds and a megabyte.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use regex::{Error, Regex, RegexBuilder};

/// A pattern that compiles to at most this size costs nothing of the budget, and is not cached.
const FREE_BYTES: usize = 16 << 10;
/// The size limits, in bytes, with which a larger pattern is tried in turn. Each try is charged to the budget in full.
const SIZE_CLASSES: [usize; 2] = [128 << 10, 1 << 20];
const BUDGET_BYTES: usize = 256 << 20;

/// The patterns above [`FREE_BYTES`].
static LARGE_PATTERNS: Mutex<PatternCache> = Mutex::new(PatternCache {
    by_text: BTreeMap::new(),
    budget: BUDGET_BYTES,
});

struct PatternCache {
    by_text: BTreeMap<String, Regex>,
    /// The bytes that are left of the budget.
    budget: usize,
}

/// Compiles `pattern`, or takes it from the cache. The error is a message for the user.
pub(super) fn compile(pattern: &str) -> Result<Regex, String> {
    LARGE_PATTERNS
        .lock()
        .unwrap_or_else(PoisonError::into_inner)
        .compile(pattern)
}

impl PatternCache {
    fn compile(&mut self, pattern: &str) -> Result<Regex, String> {
        if let Some(known) = self.by_text.get(pattern) {
            return Ok(known.clone());
        }

        let build = |limit| RegexBuilder::new(pattern).size_limit(limit).build();
        let mut built = build(FREE_BYTES);
        for limit in SIZE_CLASSES {
            if !matches!(built, Err(Error::CompiledTooBig(_))) {
                break;
            }
            let remaining = self.budget.checked_sub(limit);
            self.budget = remaining
                .ok_or("there are too many large patterns; `[a-z0-9_]` is much smaller than `\\w`")?;
            built = build(limit);
            if let Ok(regex) = &built {
                self.by_text.insert(pattern.to_owned(), regex.clone());
            }
        }

        built.map_err(|error| {
            // The last line states the problem; those before it repeat the pattern and point into it.
            let why = error.to_string();
            why.lines()
                .last()
                .unwrap_or_default()
                .trim_start_matches("error: ")
                .to_owned()
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_new_large_patterns_use_the_budget() {
        let mut compiled = PatternCache {
            by_text: BTreeMap::new(),
            budget: SIZE_CLASSES[0],
        };
        let results = [r"a\w", r"a\w", r"b\w", "[a-z]+"].map(|pattern| compiled.compile(pattern).is_ok());
        assert_eq!(results, [true, true, false, true]);
    }
}
