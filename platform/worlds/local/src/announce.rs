//! The protocol between a parent and a child process: configuration in, address out, one line each.

use std::net::SocketAddr;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tally_process::Error;
use tally_supervisor::child;

/// The line that a child prints once it listens.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Announcement {
    /// Its gRPC server.
    pub grpc: SocketAddr,
    /// The gateway, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub http: Option<SocketAddr>,
}

/// Reads the configuration line. If `parent_of` finds a process id in it, this process is made to end with that one.
pub(crate) fn read_config<T: DeserializeOwned>(parent_of: impl Fn(&T) -> Option<u32>) -> Result<T, Error> {
    let config = child::receive().map_err(|reason| {
        Error::Config(format!(
            "no configuration on standard input ({reason}); `tally serve` is started by `tally up` and `tally run`"
        ))
    })?;
    if let Some(parent_pid) = parent_of(&config) {
        child::die_with_parent(parent_pid).map_err(Error::system("cannot follow the parent"))?;
    }
    Ok(config)
}

/// Prints the addresses on which this process listens.
pub(crate) fn announce(announcement: &Announcement) -> Result<(), Error> {
    child::send(std::io::stdout().lock(), announcement)
        .map_err(Error::system("cannot report the addresses of this process"))
}
