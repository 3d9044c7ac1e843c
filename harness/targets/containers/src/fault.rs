//! The faults of containers.

pub(crate) mod cluster;
pub(crate) mod interface;
pub(crate) mod links;
pub(crate) mod process;
pub(crate) mod requests;
pub(crate) mod safety;

use std::time::Duration;

/// How long after its time an agent ends a fault that Tally has not ended.
const EXPIRY_MARGIN: Duration = Duration::from_secs(2);
