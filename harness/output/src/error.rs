//! Why a command could not do its work, and the exit code that follows from that.

use std::fmt::Display;
use std::path::Path;

use tally_base::{Cause, Diagnostic};

use crate::Exit;

/// Why a command could not do its work. The variant says what is at fault, and so picks the exit code.
///
/// A verdict is no error: a run whose expectation fails returns `Ok(Exit::Fail)`.
#[derive(Debug, thiserror::Error)]
#[must_use]
pub enum CommandError {
    /// A flag, file or name cannot be used.
    #[error(transparent)]
    BadInput(ErrorDetail),
    /// This machine lacks something, such as a tool, a permission or room on a disk.
    #[error(transparent)]
    Environment(ErrorDetail),
    /// The target does not start, or does not respond.
    #[error(transparent)]
    Setup(ErrorDetail),
    /// Something could not be removed or restored.
    #[error(transparent)]
    Cleanup(ErrorDetail),
    /// The data do not support a result.
    #[error(transparent)]
    Inconclusive(ErrorDetail),
    /// The subject did not do what was asked of it.
    #[error(transparent)]
    Failed(ErrorDetail),
    /// Tally itself is at fault.
    #[error(transparent)]
    Bug(ErrorDetail),
    /// The command line cannot be parsed.
    #[error(transparent)]
    Usage(#[from] clap::Error),
    /// An experiment or an expression has mistakes, each at its place.
    #[error("{} problem(s) in {name}", problems.len())]
    Invalid {
        /// What messages call the text.
        name: String,
        /// The text that the places refer to.
        text: String,
        /// The mistakes.
        problems: Vec<Diagnostic>,
    },
    /// Work stopped early. The exit code is given, since a signal or a violation until then may outrank the cause.
    #[error("{message}")]
    Stopped {
        /// The worst of what happened.
        exit: Exit,
        /// What happened.
        message: String,
    },
    /// The reasons have been printed as they arose, by [`Output::report`](crate::Output::report) or in a run's summary.
    #[error("{}", .0.meaning())]
    Reported(Exit),
    /// Errors that were found together, so that the user can mend them together. There is at least one.
    #[error("{}", .0.iter().map(Self::to_string).collect::<Vec<_>>().join("; "))]
    Several(Vec<Self>),
    /// An error with a remark to print after it.
    #[error("{source}")]
    Noted {
        /// The error.
        source: Box<Self>,
        /// The remark, which `--quiet` leaves out.
        note: String,
    },
}

/// The message of an error, with its cause and its remedy.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub struct ErrorDetail {
    message: String,
    #[source]
    cause: Cause,
    help: Option<String>,
}

impl ErrorDetail {
    fn of(cause: impl Into<Cause>) -> Self {
        let cause = cause.into();
        Self {
            message: cause.to_string(),
            cause,
            help: None,
        }
    }
}

/// Matches the variants that hold a [`ErrorDetail`].
macro_rules! any_detail {
    ($problem:ident) => {
        Self::BadInput($problem)
            | Self::Environment($problem)
            | Self::Setup($problem)
            | Self::Cleanup($problem)
            | Self::Inconclusive($problem)
            | Self::Failed($problem)
            | Self::Bug($problem)
    };
}

impl CommandError {
    /// The exit code of a command that ends with this error.
    pub fn exit(&self) -> Exit {
        match self {
            Self::BadInput(_) | Self::Usage(_) | Self::Invalid { .. } => Exit::BadInput,
            Self::Environment(_) => Exit::Environment,
            Self::Setup(_) => Exit::Setup,
            Self::Cleanup(_) => Exit::Cleanup,
            Self::Inconclusive(_) => Exit::Inconclusive,
            Self::Failed(_) => Exit::Fail,
            Self::Bug(_) => Exit::Bug,
            Self::Stopped { exit, .. } | Self::Reported(exit) => *exit,
            Self::Several(errors) => errors
                .iter()
                .map(Self::exit)
                .reduce(Exit::worse)
                .unwrap_or(Exit::Bug),
            Self::Noted { source, .. } => source.exit(),
        }
    }

    /// [`Self::BadInput`] with its remedy.
    pub fn refusal(cause: impl Into<Cause>, help: impl AsRef<str>) -> Self {
        Self::bad_input(cause).with_help(help.as_ref())
    }

    /// [`Self::BadInput`].
    pub fn bad_input(cause: impl Into<Cause>) -> Self {
        Self::BadInput(ErrorDetail::of(cause))
    }

    /// [`Self::Environment`].
    pub fn environment(cause: impl Into<Cause>) -> Self {
        Self::Environment(ErrorDetail::of(cause))
    }

    /// [`Self::Environment`], for a file or folder that cannot be written.
    pub fn unwritable(path: &Path, cause: std::io::Error) -> Self {
        Self::environment(cause).context(format_args!("{} cannot be written", path.display()))
    }

    /// [`Self::Setup`].
    pub fn setup(cause: impl Into<Cause>) -> Self {
        Self::Setup(ErrorDetail::of(cause))
    }

    /// [`Self::Cleanup`].
    pub fn cleanup(cause: impl Into<Cause>) -> Self {
        Self::Cleanup(ErrorDetail::of(cause))
    }

    /// [`Self::Inconclusive`].
    pub fn inconclusive(cause: impl Into<Cause>) -> Self {
        Self::Inconclusive(ErrorDetail::of(cause))
    }

    /// [`Self::Failed`].
    pub fn failed(cause: impl Into<Cause>) -> Self {
        Self::Failed(ErrorDetail::of(cause))
    }

    /// [`Self::Bug`].
    pub fn bug(cause: impl Into<Cause>) -> Self {
        Self::Bug(ErrorDetail::of(cause))
    }

    /// [`Self::Invalid`].
    pub fn invalid(name: &str, text: &str, problems: Vec<Diagnostic>) -> Self {
        let (name, text) = (name.to_owned(), text.to_owned());
        Self::Invalid { name, text, problems }
    }

    /// Gathers `errors` into one.
    ///
    /// # Errors
    /// [`Self::Several`], unless there are none.
    pub fn if_any(errors: impl IntoIterator<Item = Self>) -> Result<(), Self> {
        let errors = Vec::from_iter(errors);
        if errors.is_empty() {
            Ok(())
        } else {
            Err(Self::Several(errors))
        }
    }

    /// The remedy, if this is a single problem and has one.
    pub fn help(&self) -> Option<&str> {
        match self {
            any_detail!(problem) => problem.help.as_deref(),
            _ => None,
        }
    }

    /// Sets the remedy of a single problem.
    pub fn with_help<'a>(self, help: impl Into<Option<&'a str>>) -> Self {
        self.edit(|problem| problem.help = help.into().map(str::to_owned))
    }

    /// Puts `context: ` before the message of a single problem.
    pub fn context(self, context: impl Display) -> Self {
        self.edit(|problem| problem.message = format!("{context}: {}", problem.message))
    }

    /// Puts `; consequence` after the message of a single problem.
    pub fn followed_by(self, consequence: impl Display) -> Self {
        self.edit(|problem| problem.message = format!("{}; {consequence}", problem.message))
    }

    /// [`Self::Noted`].
    pub fn with_note(self, note: impl Into<String>) -> Self {
        Self::Noted {
            source: Box::new(self),
            note: note.into(),
        }
    }

    fn edit(mut self, edit: impl FnOnce(&mut ErrorDetail)) -> Self {
        if let any_detail!(problem) = &mut self {
            edit(problem);
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use std::error::Error as _;
    use std::io;

    use super::*;

    #[test]
    fn what_is_at_fault_picks_the_exit_code() {
        for (error, code) in [
            (CommandError::failed("x"), 1),
            (CommandError::refusal("x", "y"), 2),
            (CommandError::invalid("x", "y", Vec::new()), 2),
            (CommandError::inconclusive("x"), 3),
            (CommandError::Reported(Exit::Unsafe), 4),
            (CommandError::environment("x"), 5),
            (CommandError::setup("x"), 6),
            (CommandError::cleanup("x").with_note("y"), 7),
            (CommandError::bug("x"), 70),
        ] {
            assert_eq!(error.exit().code(), code, "{error:?}");
        }
    }

    #[test]
    fn several_errors_exit_as_the_worst_and_never_pass() {
        let errors = [
            CommandError::cleanup("a"),
            CommandError::bad_input("b"),
            CommandError::setup("c"),
        ];
        assert_eq!(CommandError::if_any(errors).unwrap_err().exit(), Exit::BadInput);
        assert!(CommandError::if_any([]).is_ok());
        assert_eq!(CommandError::Several(Vec::new()).exit(), Exit::Bug);
    }

    #[test]
    fn a_reworded_error_keeps_its_cause_and_its_help() {
        let full = io::Error::new(io::ErrorKind::StorageFull, "no room");
        let error = CommandError::unwritable(Path::new("a.xml"), full)
            .with_help("make room")
            .followed_by("it stays empty");
        assert_eq!(
            error.to_string(),
            "a.xml cannot be written: no room; it stays empty"
        );
        assert_eq!(
            (error.exit(), error.help()),
            (Exit::Environment, Some("make room"))
        );
        let cause = error.source().and_then(|cause| cause.downcast_ref::<io::Error>());
        assert_eq!(cause.map(io::Error::kind), Some(io::ErrorKind::StorageFull));
    }
}
