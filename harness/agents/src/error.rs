//! Why the agents of a trial cannot begin.

use std::io;

/// Why the agents of a trial cannot begin.
#[derive(Debug, thiserror::Error)]
pub enum GroupError {
    /// The executable that child processes would run is unknown.
    #[error("cannot find this program: {0}")]
    NoProgram(#[source] io::Error),
    /// An agent's command cannot be run.
    #[error("{agent} cannot be started: {source}")]
    NotStarted {
        /// Its name.
        agent: String,
        /// The cause.
        source: io::Error,
    },
    /// An agent has failed, or does not follow its instructions.
    #[error("{agent}: {reason}")]
    Lost {
        /// Its name.
        agent: String,
        /// What it has reported or done, with the end of its standard error.
        reason: String,
    },
    /// An agent would send other requests than the harness expects.
    #[error(
        "{agent} derived a different plan from the same seed, so it runs another build of Tally: deploy this one (`tally up`, deploy/image.sh)"
    )]
    OtherPlan {
        /// Its name.
        agent: String,
    },
    /// An agent would start early or late.
    #[error(
        "{agent}: its clock differs from the harness's by at least {min_offset_ms:.1} ms: synchronise the clocks (chrony, NTP)"
    )]
    Clock {
        /// Its name.
        agent: String,
        /// The offset, less the error of its measurement.
        min_offset_ms: f64,
    },
}

/// Why an agent cannot follow its harness.
#[derive(Debug, thiserror::Error)]
pub enum AgentError {
    /// The harness has closed the pipe.
    #[error("the harness is gone")]
    Disconnected,
    /// The harness began with another instruction.
    #[error("the first instruction is not an assignment")]
    NotAssigned,
    /// The harness gave it two assignments.
    #[error("a second assignment")]
    AssignedTwice,
    /// The assignment names a part of the plan that does not exist.
    #[error("there is no agent {index} of {of}")]
    NoSuchShare {
        index: u32,
        /// The number of agents.
        of: u32,
    },
    /// The instruction to start came too late.
    #[error("the start time had passed when it arrived")]
    StartedLate,
    /// The load has a bug.
    #[error("a sending thread panicked")]
    Panicked,
}
