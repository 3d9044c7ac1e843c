//! The node agent: `tally serve node-agent` in a container that sees the processes of its machine.
//!
//! Tally speaks HTTP/2 with it over its standard streams, so it opens no port. When those close or fall silent, it ends its faults
//! and exits.
//!
//! It is privileged. `NET_ADMIN` in the user's pod would need the same Pod Security level, and an ephemeral container
//! would stay listed in that pod for good.

mod client;
mod holder;
mod image;
mod interceptor;
mod processes;
mod protocol;
mod server;

use std::process::Command;

use crate::error::EngineError;
use crate::owner::{OWNER, OWNER_LABEL};
pub(crate) use client::{Agent, RoundTrips};
pub use holder::POD_VARIABLE;
pub use image::build_image;
pub(crate) use interceptor::{InterceptedLink, InterceptorSpec};
pub use processes::Container;
pub(crate) use processes::memberships_of;
pub(crate) use protocol::{Call, Tunnel};
pub use server::serve;

/// The command that runs an agent in a container of Docker called `name`.
///
/// # Errors
/// If its image cannot be built.
pub fn in_docker(name: &str) -> Result<Command, EngineError> {
    let mut command =
        crate::command::docker(&["run", "--rm", "--interactive", "--read-only", "--log-driver=none"]);
    // A daemon with `userns-remap` allows the host's PID and network namespaces only with `--userns=host`.
    command.args(["--pid=host", "--network=host", "--userns=host", "--cap-drop=ALL"]);
    // The agent enters the network namespaces of containers, changes their traffic, and signals their processes.
    command.args(
        ["SYS_ADMIN", "SYS_PTRACE", "NET_ADMIN", "NET_RAW", "KILL"]
            .map(|capability| format!("--cap-add={capability}")),
    );
    command.args([
        "--security-opt=apparmor=unconfined",
        "--security-opt=label=disable",
    ]);
    command.args([
        format!("--name={name}"),
        format!("--label={OWNER_LABEL}={}", *OWNER),
    ]);
    command.args([&build_image()?, "serve", "node-agent"]);
    Ok(command)
}
