//! What became of an HTTP request that the platform accepted.
//!
//! The harness's own line has the request and its response. After the load, Tally fetches the request's answer, verifies its
//! certificate and runs the function again. A certificate contains the whole request with its credentials, so only the results
//! of these steps are recorded. The digests in outcomes are salted, and reveal nothing about a response.

use serde::{Deserialize, Serialize};
use tally_model::{Failure, Outcome, RequestId};

/// An HTTP request whose response had a `Tally-Certificate`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HttpCall {
    /// The number of the request.
    pub n: u64,
    /// The id that the platform gave it.
    pub id: RequestId,
    /// The status of the response that the client got.
    pub status: u16,
    /// What the platform had for it after the load.
    pub found: Found,
}

/// The result of looking for the answer to an [`HttpCall`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Found {
    /// An answer that the function decides.
    Answer(Comparison),
    /// The platform gave up on the request.
    Failure(Failure),
    /// No answer, however long Tally waited.
    Nothing,
    /// No answer yet when Tally stopped waiting, while others were still arriving.
    Overdue,
    /// Tally could not find out.
    Unknown(Obstacle),
}

/// The platform's answer beside Tally's own run of the function on the same request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Comparison {
    /// The function's name.
    pub function: String,
    /// The platform's outcome: the status and the digest of its response, or the function's failure.
    pub outcome: Outcome,
    /// The outcome of Tally's run.
    pub computed: Outcome,
    /// Whether the client got the status and the body of Tally's run, or for a failed run the gateway's error.
    pub was_received: bool,
    /// Whether a quorum has signed the outcome.
    pub certificate: CertificateCheck,
}

/// The result of verifying a certificate.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CertificateCheck {
    /// It proves the outcome.
    Valid,
    /// There is none, and the protocol makes none.
    NotIssued,
    /// It proves nothing, or is missing.
    Flawed {
        /// The name of the flaw in the audit.
        name: String,
        /// What is wrong.
        detail: String,
    },
}

/// Why an answer could not be compared. None of these is the platform's fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Obstacle {
    /// The run was stopped.
    Stopped,
    /// The gateway gave no usable reply.
    Unreachable,
    /// The answer's `retention` was over.
    Expired,
    /// The answer was dropped to make room for newer large ones.
    Discarded,
    /// The gateway did not accept the credentials of the request.
    Forbidden,
    /// The function is not the one that the experiment deployed.
    OtherFunction,
    /// Tally's own run of the function lacked time or memory.
    NotComputed,
}

impl Obstacle {
    /// The cause in words, and its remedy.
    pub(crate) const fn describe(self) -> (&'static str, &'static str) {
        match self {
            Self::Stopped => ("the run was stopped", "let the run finish"),
            Self::Unreachable => ("the gateway did not reply", "see the platform's logs"),
            Self::Expired => (
                "their `retention` was over",
                "raise `retention` in [platform] above the length of the trial",
            ),
            Self::Discarded => (
                "the gateway had discarded them for their size",
                "send fewer large requests in one trial",
            ),
            Self::Forbidden => (
                "the gateway did not show their certificates",
                "keep `Authorization` and `Cookie` free of the current time, and the same across redirects",
            ),
            Self::OtherFunction => (
                "they are from a function that the experiment did not deploy",
                "declare it in `functions`, and do not replace it during the run",
            ),
            Self::NotComputed => (
                "Tally's own run of the function ran out of time or memory",
                "raise `task_timeout` in [platform], or close other programs",
            ),
        }
    }
}
