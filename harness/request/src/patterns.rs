//! Compiles each regular expression once, within a budget for all of them: a short pattern can take many megabytes. `\w`
//! covers all of Unicode, and takes about 50 KiB for each counted repetition.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Mutex, PoisonError};

use regex::{Error, Regex, RegexBuilder};

/// A pattern that compiles to at most this size costs nothing of the budget, and is not cached.
const FREE_BYTES: usize = 16 << 10;
/// The size limits, in bytes, with which a larger pattern is tried in turn. Each try is charged to the budget in full.
const SIZE_CLASSES: [usize; 5] = [128 << 10, 1 << 20, 4 << 20, 16 << 20, MAX_BYTES];
/// Enough for `\w{1,1024}`.
const MAX_BYTES: usize = 64 << 20;
const BUDGET_BYTES: usize = 1 << 30;
/// The default size of the cache of the lazy DFA. A pattern that outgrows the cache is matched by a much slower engine.
const MIN_DFA_BYTES: usize = 2 << 20;

/// Why a pattern was not compiled.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum PatternError {
    /// What the library says is wrong with it.
    Syntax(String),
    TooLarge,
    /// The budget is used up.
    TooMany,
}

impl fmt::Display for PatternError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let remedy = r"`[A-Za-z0-9_]` is much smaller than `\w`, and `+` than a large count";
        match self {
            Self::Syntax(why) => f.write_str(why),
            Self::TooLarge => write!(f, "the pattern needs more than {} MiB; {remedy}", MAX_BYTES >> 20),
            Self::TooMany => write!(f, "there are too many large patterns; {remedy}"),
        }
    }
}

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

/// Compiles `pattern`, or takes it from the cache.
pub(crate) fn compile(pattern: &str) -> Result<Regex, PatternError> {
    LARGE_PATTERNS
        .lock()
        .unwrap_or_else(PoisonError::into_inner)
        .compile(pattern)
}

impl PatternCache {
    fn compile(&mut self, pattern: &str) -> Result<Regex, PatternError> {
        if let Some(known) = self.by_text.get(pattern) {
            return Ok(known.clone());
        }

        let build = |limit| {
            RegexBuilder::new(pattern)
                .size_limit(limit)
                .dfa_size_limit(MIN_DFA_BYTES.max(limit))
                .build()
        };
        let mut built = build(FREE_BYTES);
        for limit in SIZE_CLASSES {
            if !matches!(built, Err(Error::CompiledTooBig(_))) {
                break;
            }
            self.budget = self.budget.checked_sub(limit).ok_or(PatternError::TooMany)?;
            built = build(limit);
            if let Ok(regex) = &built {
                self.by_text.insert(pattern.to_owned(), regex.clone());
            }
        }

        built.map_err(|error| {
            if matches!(error, Error::CompiledTooBig(_)) {
                return PatternError::TooLarge;
            }
            // The last line states the problem; those before it repeat the pattern and point into it.
            let why = error.to_string();
            let problem = why.lines().last().unwrap_or_default();
            PatternError::Syntax(problem.trim_start_matches("error: ").to_owned())
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn usual_patterns_fit_and_keep_their_meaning() {
        for (pattern, longest) in [
            (r"^\w{32}$", 32),
            (r"^[\w-]{36}$", 36),
            (r"^\p{L}{2,40}$", 40),
            (r"^[\w.]{1,255}$", 255),
        ] {
            let regex = compile(pattern).expect(pattern);
            let matches = [longest, longest + 1].map(|length| regex.is_match(&"\u{e9}".repeat(length)));
            assert_eq!(matches, [true, false], "{pattern}");
        }
        assert_eq!(
            compile("((a{999}){999}){999}").err(),
            Some(PatternError::TooLarge)
        );
    }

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
