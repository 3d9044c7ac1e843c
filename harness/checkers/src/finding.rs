//! How often a problem was found, with the first examples.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use tally_history::Step;

/// Most examples kept of one kind.
pub const EXAMPLES: usize = 32;

/// One request for which something was found.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Example {
    /// Its number in the plan.
    pub n: u64,
    /// The id that the service gave it, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// A human-readable description.
    pub detail: String,
    /// The operations that take part.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub evidence: Vec<Step>,
}

/// How often a problem occurred, and its first examples by plan number.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Finding {
    /// The number of occurrences.
    pub count: u64,
    /// At most [`EXAMPLES`].
    pub examples: Vec<Example>,
}

impl Finding {
    /// Adds the occurrences that another checker found.
    pub fn absorb(&mut self, other: Self) {
        self.count += other.count;
        self.examples.extend(other.examples);
        self.examples.sort();
        self.examples.truncate(EXAMPLES);
    }
}

/// Collects a finding; adding in any order and merging in any order give the same [`Finding`].
#[derive(Clone, Debug, Default)]
pub struct Collector {
    count: u64,
    kept: BTreeMap<Example, u32>,
    held: usize,
}

impl Collector {
    /// Records one occurrence; `detail` is called only if the example is kept.
    pub fn note(&mut self, n: u64, detail: impl FnOnce() -> String) {
        self.note_example(n, || Example {
            n,
            id: None,
            detail: detail(),
            evidence: Vec::new(),
        });
    }

    /// Records one occurrence; `example` is called only if it is kept.
    pub fn note_example(&mut self, n: u64, example: impl FnOnce() -> Example) {
        self.count += 1;
        let beyond = self.kept.last_key_value().is_some_and(|(last, _)| n > last.n);
        if self.held < EXAMPLES || !beyond {
            self.keep(example(), 1);
        }
    }

    fn keep(&mut self, example: Example, times: u32) {
        *self.kept.entry(example).or_default() += times;
        self.held += times as usize;
        while self.held > EXAMPLES {
            let Some(mut last) = self.kept.last_entry() else {
                break;
            };
            *last.get_mut() -= 1;
            self.held -= 1;
            if *last.get() == 0 {
                last.remove();
            }
        }
    }

    /// Adds what another thread found.
    pub fn merge(&mut self, other: Self) {
        self.count += other.count;
        for (example, times) in other.kept {
            self.keep(example, times);
        }
    }

    /// Returns the collected finding.
    pub fn finish(self) -> Finding {
        let repeat = |(example, times): (Example, u32)| std::iter::repeat_n(example, times as usize);
        Finding {
            count: self.count,
            examples: self.kept.into_iter().flat_map(repeat).collect(),
        }
    }
}
