//! Compiles each regular expression once, within a budget for all of them: a short pattern can take milliseconds and a megabyte.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use regex::{Error, Regex, RegexBuilder};

/// Compiled sizes in bytes. A pattern is charged the first that it fits, and nothing below [`SMALL`].
const SMALL: usize = 16 << 10;
const CLASSES: [usize; 2] = [128 << 10, 1 << 20];
const BUDGET: usize = 256 << 20;

/// The patterns above [`SMALL`].
static LARGE: Mutex<Compiled> = Mutex::new(Compiled {
    by_text: BTreeMap::new(),
    budget: BUDGET,
});

struct Compiled {
    by_text: BTreeMap<String, Regex>,
    budget: usize,
}

/// The error is the reason, in words.
pub(super) fn compile(pattern: &str) -> Result<Regex, String> {
    LARGE
        .lock()
        .unwrap_or_else(PoisonError::into_inner)
        .compile(pattern)
}

impl Compiled {
    fn compile(&mut self, pattern: &str) -> Result<Regex, String> {
        if let Some(known) = self.by_text.get(pattern) {
            return Ok(known.clone());
        }

        let build = |limit| RegexBuilder::new(pattern).size_limit(limit).build();
        let mut built = build(SMALL);
        for limit in CLASSES {
            if !matches!(built, Err(Error::CompiledTooBig(_))) {
                break;
            }
            let left = self.budget.checked_sub(limit);
            self.budget =
                left.ok_or("there are too many large patterns; `[a-z0-9_]` is much smaller than `\\w`")?;
            built = build(limit);
            if let Ok(regex) = &built {
                self.by_text.insert(pattern.to_owned(), regex.clone());
            }
        }

        built.map_err(|error| {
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
        let mut compiled = Compiled {
            by_text: BTreeMap::new(),
            budget: CLASSES[0],
        };
        let results = [r"a\w", r"a\w", r"b\w", "[a-z]+"].map(|pattern| compiled.compile(pattern).is_ok());
        assert_eq!(results, [true, true, false, true]);
    }
}
