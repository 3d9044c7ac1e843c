//! The verdicts that reports tell apart.

use crate::table::Tone;

/// The verdict of a run, which results store as a word.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    Pass,
    Fail,
    Unsafe,
    Bug,
    /// Inconclusive, interrupted, or any other end without a finding.
    Undecided,
}

impl Verdict {
    pub(crate) fn from_word(word: &str) -> Self {
        match word {
            "PASS" => Self::Pass,
            "FAIL" => Self::Fail,
            "UNSAFE" => Self::Unsafe,
            "BUG" => Self::Bug,
            _ => Self::Undecided,
        }
    }

    pub(crate) const fn tone(self) -> Tone {
        match self {
            Self::Pass => Tone::Good,
            Self::Fail | Self::Unsafe | Self::Bug => Tone::Bad,
            Self::Undecided => Tone::Doubtful,
        }
    }
}
