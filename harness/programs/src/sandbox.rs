//! Runs a command as another user, or in a network namespace.
//!
//! The supervisor must stay where it is, to mount disks. So it starts this executable once more, which changes its user and
//! namespace and then becomes the command.

use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::Command;

use serde::{Deserialize, Serialize};
use tally_supervisor::CommandLine;

use crate::message::OWN_COMMAND;

/// The environment variable that carries the command to the launcher.
pub(crate) const LAUNCH: &str = "TALLY_LAUNCH";

/// Where and as whom a command runs. By default it has Tally's own user and network.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sandbox {
    /// Another user than Tally's.
    pub user: Option<User>,
    /// The [id](tally_network::Namespace::id) of its network namespace.
    pub namespace: Option<u32>,
    /// Its host name and those of the other nodes, instead of the host's.
    pub names: Option<tally_network::Names>,
}

/// A user account.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct User {
    name: String,
    home: String,
    uid: u32,
    gid: u32,
}

impl User {
    /// The user to switch to; none unless this process runs as root.
    ///
    /// # Errors
    /// If there is no such user.
    pub fn if_root(name: &str) -> io::Result<Option<Self>> {
        if !rustix::process::geteuid().is_root() {
            return Ok(None);
        }
        let unknown = || io::Error::other(format!("this host has no user `{}`", name.escape_debug()));
        let user = nix::unistd::User::from_name(name)?.ok_or_else(unknown)?;
        Ok(Some(Self {
            name: user.name,
            home: user.dir.display().to_string(),
            uid: user.uid.as_raw(),
            gid: user.gid.as_raw(),
        }))
    }

    /// Makes it the owner of `path`.
    ///
    /// # Errors
    /// If that fails, or a directory above `path` is closed to it.
    pub fn take_ownership(&self, path: &Path) -> io::Result<()> {
        for directory in path.ancestors().skip(1) {
            let metadata = directory.metadata()?;
            // Entering a directory takes the execute bit of its owner, its group or the others. Root needs none.
            let execute_bit = if metadata.uid() == self.uid {
                0o100
            } else if metadata.gid() == self.gid {
                0o010
            } else {
                0o001
            };
            if metadata.mode() & execute_bit == 0 && self.uid != 0 {
                return Err(io::Error::other(format!(
                    "the user `{}` may not enter {}: use --runs-dir with a directory that it can reach, such as /var/tmp/runs",
                    self.name,
                    directory.display()
                )));
            }
        }
        std::os::unix::fs::chown(path, Some(self.uid), Some(self.gid))
    }
}

impl Sandbox {
    /// The command that runs `line` in this sandbox.
    pub(crate) fn wrap(&self, mut line: CommandLine) -> CommandLine {
        if *self == Self::default() {
            return line;
        }
        let [executable, arguments @ ..] = OWN_COMMAND;
        CommandLine {
            executable: executable.into(),
            arguments: arguments.map(str::to_owned).into(),
            directory: line.directory.take(),
            environment: vec![(LAUNCH.to_owned(), serde_json::json!((self, line)).to_string())],
        }
    }
}

/// Becomes the command in `launch`, the value of [`LAUNCH`]. Returns only if that fails.
pub(crate) fn launch(launch: &str) -> io::Result<()> {
    let (sandbox, line): (Sandbox, CommandLine) = serde_json::from_str(launch)?;
    if let Some(id) = sandbox.namespace {
        tally_network::enter(id)
            .map_err(|error| io::Error::other(format!("cannot enter the network namespace: {error}")))?;
    }
    if let Some(names) = &sandbox.names {
        names
            .apply()
            .map_err(|error| io::Error::other(format!("cannot give the node its own /etc/hosts: {error}")))?;
    }

    let mut command = Command::new(&line.executable);
    if let Some((name, arguments)) = line.arguments.split_first() {
        command.arg0(name).args(arguments);
    }
    let mut as_user = String::new();
    if let Some(User { name, home, uid, gid }) = &sandbox.user {
        command
            .uid(*uid)
            .gid(*gid)
            .envs([("HOME", home), ("USER", name), ("LOGNAME", name)]);
        as_user = format!(" as the user `{name}`");
    }

    let error = command.env_remove(LAUNCH).envs(line.environment).exec();
    Err(io::Error::other(format!(
        "cannot execute {}{as_user}: {error}",
        line.executable.display()
    )))
}
