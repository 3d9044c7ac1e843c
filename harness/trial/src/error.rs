//! Why a trial could not run: bad input, the environment, or a bug in Tally.

use tally_clients::LoadError;
use tally_history::{Doubt, HistoryError};
use tally_output::CommandError;

/// Why a trial could not run.
#[derive(Debug, thiserror::Error)]
pub enum TrialError {
    /// The experiment, or a file that it names, cannot be used.
    #[error("{what}: {help}")]
    Input {
        /// What is wrong.
        what: String,
        /// What to do.
        help: String,
    },
    /// The experiment's settings do not fit the system that it is to run on.
    #[error("{0}")]
    Refused(String),
    /// The system under test did not come up.
    #[error("{0}")]
    Setup(String),
    /// A check did not work in its rehearsal, so the trial could show nothing.
    #[error("{}; {}", .0.cause, .0.remedy)]
    Rehearsal(Doubt),
    /// This machine lacks something that is needed.
    #[error("{0}")]
    Environment(String),
    /// The generator did not run.
    #[error(transparent)]
    Load(#[from] LoadError),
    /// The record could not be written.
    #[error("the trial could not be recorded: {0}")]
    Record(#[from] HistoryError),
    /// One of Tally's threads panicked.
    #[error("{0} panicked, which is a bug in Tally; please report it with the output above")]
    Panicked(&'static str),
}

impl TrialError {
    /// What is wrong with an input, and what to do.
    pub fn input(what: impl Into<String>, help: impl Into<String>) -> Self {
        Self::Input {
            what: what.into(),
            help: help.into(),
        }
    }

    /// The system under test did not come up, for this reason.
    pub fn setup(cause: impl std::fmt::Display) -> Self {
        Self::Setup(cause.to_string())
    }

    /// This machine lacks something, as `cause` says.
    pub fn environment(cause: impl std::fmt::Display) -> Self {
        Self::Environment(cause.to_string())
    }

    /// As the error of a command: bad input with its remedy, or else what `otherwise` makes of it.
    pub fn refusal_or(self, otherwise: impl FnOnce(Self) -> CommandError) -> CommandError {
        match self {
            Self::Input { what, help } => CommandError::refusal(what, help),
            other => otherwise(other),
        }
    }
}
