//! Flags of `tally serve`.

use std::net::{SocketAddr, ToSocketAddrs};
use std::path::PathBuf;

use clap::{Args, ValueEnum};

#[derive(Debug, Args)]
pub(crate) struct Serve {
    /// Which role.
    #[arg(value_enum)]
    pub(crate) role: Role,
    #[command(flatten)]
    pub(crate) queue: QueueArgs,
}

/// Flags of `tally serve queue`; they have no effect on other roles.
#[derive(Debug, Args)]
#[command(next_help_heading = "Options of the queue")]
pub(crate) struct QueueArgs {
    /// Where the queue server listens; port 0 for any.
    #[arg(
        long,
        env = "TALLY_QUEUE_LISTEN",
        default_value = "127.0.0.1:9324",
        value_name = "HOST:PORT",
        value_parser = address
    )]
    pub(crate) listen: SocketAddr,
    /// Its file, or a directory for it.
    #[arg(
        long,
        env = "TALLY_QUEUE_DATA",
        default_value = "queue.redb",
        value_name = "PATH"
    )]
    pub(crate) data: PathBuf,
    /// A second address for probes and metrics alone.
    #[arg(long, env = "TALLY_HEALTH", value_name = "HOST:PORT", value_parser = address)]
    pub(crate) health: Option<SocketAddr>,
    /// The longest message, and the longest batch, in bytes; Amazon's limit is the default.
    #[arg(long, env = "TALLY_QUEUE_MESSAGE_BYTES", default_value_t = 1 << 20, value_name = "BYTES")]
    pub(crate) message_bytes: usize,
}

/// Resolves `HOST:PORT`, where the host may be a name. Prefers IPv4 if the host has both, since clients always try it.
pub(crate) fn address(text: &str) -> Result<SocketAddr, String> {
    let resolved: Vec<SocketAddr> = match text.to_socket_addrs() {
        Ok(resolved) => resolved.collect(),
        Err(error) => return Err(format!("write HOST:PORT, such as localhost:9324: {error}")),
    };
    let preferred = resolved
        .iter()
        .find(|address| address.is_ipv4())
        .or(resolved.first());
    preferred
        .copied()
        .ok_or_else(|| "no address has this name".to_owned())
}

/// Roles that are processes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Role {
    /// Of the local world.
    Supervisor,
    /// Of the local world: all roles of the control plane.
    ControlPlane,
    /// In a pod.
    Gateway,
    /// In a pod.
    Scheduler,
    /// In a pod.
    Fleet,
    /// In a pod.
    Admin,
    /// In a pod.
    Autoscaler,
    /// In a pod.
    Metrics,
    Worker,
    Replica,
    /// Sends a share of an experiment's load, for `tally run --agents`.
    Agent,
    /// Starts a program of an experiment, and ends it with all its children when Tally ends.
    Keeper,
    /// Reaches the containers of its machine, and injects faults into them.
    NodeAgent,
    /// Passes operations to the `driver` of an experiment.
    Driver,
    /// Compiles the module on standard input, for a gateway.
    Compiler,
    /// Compiles the installed interpreters into the cache, for the pods' image.
    Interpreters,
    /// A durable queue server that speaks the JSON protocol of SQS.
    Queue,
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A host name resolves to its address; a missing port is an error.
    #[test]
    fn host_names_are_resolved() {
        let found = address("localhost:9324").unwrap();
        assert!(found.ip().is_loopback() && found.port() == 9324, "{found}");
        assert_eq!(address("[::1]:5").unwrap().to_string(), "[::1]:5");
        for text in ["localhost", "9324", ":x"] {
            assert!(address(text).unwrap_err().contains("HOST:PORT"), "{text}");
        }
    }
}
