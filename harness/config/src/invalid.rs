//! The error of a value or a file that an experiment names, before it has a place in that experiment.

/// What is wrong, and what to do.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{problem}; {help}")]
pub struct Invalid {
    /// What is wrong.
    pub problem: String,
    /// What to write instead.
    pub help: String,
}

impl Invalid {
    /// Takes any kind of text for both.
    pub fn new(problem: impl Into<String>, help: impl Into<String>) -> Self {
        Self {
            problem: problem.into(),
            help: help.into(),
        }
    }
}
