//! A problem in a user's text, with its location and remedy. Rendered by the command line and the gateway.

use serde::{Deserialize, Serialize};

/// A range of bytes in a text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Span {
    /// First byte.
    pub start: usize,
    /// One past the last byte.
    pub end: usize,
}

impl Span {
    /// From `start` to `end`, the end excluded.
    pub const fn new(start: usize, end: usize) -> Self {
        Self { start, end }
    }

    /// The smallest span that covers both.
    pub fn join(self, other: Self) -> Self {
        Self {
            start: self.start.min(other.start),
            end: self.end.max(other.end),
        }
    }
}

/// One problem.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Diagnostic {
    /// Stable code, `F0412`.
    pub code: String,
    /// What is wrong, one line: "this divisor is always 0".
    pub message: String,
    /// Its location in the text, if it has one.
    pub span: Option<Span>,
    /// The label under the marked location: "2-2 = 0".
    pub label: Option<String>,
    /// What to do about it.
    pub help: Option<String>,
}

impl Diagnostic {
    /// A problem without a location.
    pub fn new(code: impl Into<String>, message: impl Into<String>) -> Self {
        Self {
            code: code.into(),
            message: message.into(),
            span: None,
            label: None,
            help: None,
        }
    }

    /// Sets the location.
    pub const fn at(mut self, span: Span) -> Self {
        self.span = Some(span);
        self
    }

    /// Sets the label under the location.
    pub fn label(mut self, label: impl Into<String>) -> Self {
        self.label = Some(label.into());
        self
    }

    /// Sets the remedy.
    pub fn help(mut self, help: impl Into<String>) -> Self {
        self.help = Some(help.into());
        self
    }
}

/// The name that `written` is most likely a misspelling of, ignoring case. A third of the characters may differ.
pub fn did_you_mean<'a>(written: &str, names: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let written = written.to_lowercase();
    names
        .into_iter()
        .map(|name| (strsim::damerau_levenshtein(&written, &name.to_lowercase()), name))
        .filter(|(distance, name)| *distance <= 1.max(name.len().max(written.len()) / 3))
        .min_by_key(|(distance, _)| *distance)
        .map(|(_, name)| name)
}

/// The `count` names that are most similar to `written`, best first, even if none is close.
pub fn nearest<'a>(written: &str, names: impl IntoIterator<Item = &'a str>, count: usize) -> Vec<&'a str> {
    // Only the start is compared, which bounds the work for a very long input.
    let written: String = written.chars().take(100).flat_map(char::to_lowercase).collect();
    // Jaro-Winkler rewards a common prefix, and Sorensen-Dice common pairs of letters anywhere in the name.
    let score = |name: &str| strsim::jaro_winkler(&written, name) + strsim::sorensen_dice(&written, name);
    let mut scored: Vec<_> = names.into_iter().map(|name| (score(name), name)).collect();
    scored.sort_by(|(left_score, _), (right_score, _)| right_score.total_cmp(left_score));
    scored.into_iter().take(count).map(|(_, name)| name).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_close_name_is_suggested() {
        let suggest = |written| did_you_mean(written, ["status", "itemCount", "id"]);
        assert_eq!(suggest("statsu"), Some("status"));
        assert_eq!(suggest("ITEM_COUNT"), Some("itemCount"));
        assert_eq!(suggest("idd"), Some("id"));
        assert_eq!(suggest("latency"), None);
    }
}
