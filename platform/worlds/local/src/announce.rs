//! The protocol between a parent and a child process: configuration in, address out, one line each.

use std::io::{BufRead, Write};
use std::net::SocketAddr;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tally_process::Error;

/// The line that a child prints once it listens.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Announcement {
    /// Its gRPC server.
    pub grpc: SocketAddr,
    /// The gateway, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub http: Option<SocketAddr>,
}

/// Reads the configuration line.
pub(crate) fn read_config<T: DeserializeOwned>() -> Result<T, Error> {
    let mut line = String::new();
    let unusable = |reason: String| {
        Error::Config(format!(
            "no configuration on standard input ({reason}); `tally serve` is started by `tally up` and `tally run`"
        ))
    };
    std::io::stdin()
        .lock()
        .read_line(&mut line)
        .map_err(|error| unusable(error.to_string()))?;
    serde_json::from_str(&line).map_err(|error| unusable(error.to_string()))
}

/// Prints the addresses on which this process listens.
pub(crate) fn announce(announcement: &Announcement) -> Result<(), Error> {
    write(announcement).map_err(Error::system("cannot say where this process listens"))
}

/// Prints a further message to the parent, if it still reads.
pub(crate) fn say(message: &impl Serialize) {
    if let Err(error) = write(message) {
        tracing::warn!(%error, "nobody can be told");
    }
}

fn write(message: &impl Serialize) -> std::io::Result<()> {
    let mut line = serde_json::to_string(message)?;
    line.push('\n');
    let mut out = std::io::stdout().lock();
    out.write_all(line.as_bytes())?;
    out.flush()
}

/// Makes the kernel kill this process when the thread that started it ends.
///
/// The parent starts children from a thread that lives as long as it does, and puts its process id into the configuration.
/// If it died before this call, this process has another parent by now and ends. Asking for the parent's id at the start
/// would be too late, because the parent may have died by then.
pub(crate) fn die_with_parent(parent: u32) -> Result<(), Error> {
    rustix::process::set_parent_process_death_signal(Some(rustix::process::Signal::KILL)).map_err(
        |error| Error::System {
            what: "cannot follow the parent".into(),
            source: error.into(),
        },
    )?;
    if rustix::process::getppid() == rustix::process::Pid::from_raw(parent as i32) {
        Ok(())
    } else {
        Err(Error::Start("the parent process is gone".into()))
    }
}
