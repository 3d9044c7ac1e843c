//! Builds the automaton that searches for many texts in one pass.

use aho_corasick::{AhoCorasick, MatchKind};

#[allow(
    clippy::expect_used,
    reason = "it fails only beyond two billion states, and inputs are far smaller"
)]
pub(crate) fn automaton(patterns: impl Iterator<Item = impl AsRef<[u8]>>) -> AhoCorasick {
    let mut builder = AhoCorasick::builder();
    builder
        .match_kind(MatchKind::LeftmostLongest)
        .build(patterns)
        .expect("the secrets fit in an automaton")
}
