//! The answer of a readiness probe that says no.

/// Why a service or a node is not ready yet. Its callers only try again, and show the last one when they give up.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Unready(pub String);

impl From<&str> for Unready {
    fn from(why: &str) -> Self {
        Self(why.to_owned())
    }
}
