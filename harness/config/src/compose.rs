//! What an experiment needs to know of a Compose file. A higher layer asks Compose for it.

use std::path::Path;

use crate::Invalid;

/// Lists the services of a Compose file. The error is a message and its remedy.
pub type ComposeReader = fn(&Path) -> Result<Vec<ComposeService>, Invalid>;

/// A service of a Compose file that keeps running.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ComposeService {
    pub name: String,
    /// How many containers it has.
    pub replicas: usize,
}
