//! The error of an interface whose implementations each fail in their own way.

/// Any error, with its type and its chain of sources kept. A text converts into one too.
pub type Cause = Box<dyn std::error::Error + Send + Sync>;
