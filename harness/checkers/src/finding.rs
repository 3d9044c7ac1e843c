//! How often a problem was found, with the first examples.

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

impl Example {
    /// An example of a request to which the service gave no id.
    pub const fn new(n: u64, detail: String, evidence: Vec<Step>) -> Self {
        Self {
            n,
            id: None,
            detail,
            evidence,
        }
    }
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
    /// Records one occurrence for request `n`; `detail` is called only if the example is kept.
    pub fn note(&mut self, n: u64, detail: impl FnOnce() -> String) {
        self.note_example(n, || Example::new(n, detail(), Vec::new()));
    }

    /// Like [`Finding::note`], with a whole example. The result does not depend on the order of the calls.
    pub fn note_example(&mut self, n: u64, example: impl FnOnce() -> Example) {
        self.count += 1;
        let is_among_first = self.examples.get(EXAMPLES - 1).is_none_or(|last| n <= last.n);
        if is_among_first {
            self.absorb(Self {
                count: 0,
                examples: vec![example()],
            });
        }
    }

    /// Adds the occurrences of `other`.
    pub fn absorb(&mut self, other: Self) {
        self.count += other.count;
        self.examples.extend(other.examples);
        self.examples.sort();
        self.examples.truncate(EXAMPLES);
    }
}
