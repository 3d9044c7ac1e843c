//! Why Docker, or another engine, did not do what it was asked.

use std::io;

use tally_base::Cause;

/// Why Docker, or another engine, did not do what it was asked.
#[derive(Debug, thiserror::Error)]
pub enum EngineError {
    /// A command cannot be started, or was killed because it took too long.
    #[error("`{program}`: {source}")]
    NotRun {
        /// Such as `docker`.
        program: String,
        /// The cause.
        source: io::Error,
    },
    /// A command has failed.
    #[error("{last_lines}")]
    Failed {
        /// The end of its standard error, with secrets masked.
        last_lines: String,
    },
    /// A helper process or a pipe has failed.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// The node agent's image cannot be packed or imported.
    #[error("the image of the node agent cannot be built: {0}")]
    Image(#[source] io::Error),
    /// The guard has exited, so a fault could outlive Tally.
    #[error("the process that would undo it is gone: {0}")]
    GuardGone(#[source] io::Error),
    /// Docker's events cannot be followed.
    #[error("`docker events` has no output")]
    NoEvents,
    /// Docker's events have ended.
    #[error("the connection to Docker broke")]
    Disconnected,
    /// A service has another number of replicas than the experiment expects.
    #[error("`{service}` has {found} container(s), and its file says {declared}")]
    ContainerCount {
        /// Its name.
        service: String,
        /// How many it has.
        found: usize,
        /// How many it should have.
        declared: usize,
    },
    /// `docker pause` has had no effect.
    #[error("Docker does not list it as paused")]
    NotPaused,
    /// The trial's own project was not removed.
    #[error("parts of the project {project} are left: {source}")]
    Left {
        /// Its name.
        project: String,
        /// The cause.
        source: Box<Self>,
    },
    /// Only a cluster can run load agents.
    #[error("the containers are not on a cluster")]
    NotOnCluster,
    /// Only a cluster can delete and replace a node.
    #[error("only pods can be deleted")]
    NotAPod,
    /// An engine of another crate has failed, with an error of its own.
    #[error(transparent)]
    Other(Cause),
}

impl EngineError {
    /// [`Self::Other`].
    pub fn other(cause: impl Into<Cause>) -> Self {
        Self::Other(cause.into())
    }
}
