//! Kills a node of a kind cluster, which is a Docker container. A separate shell script does so, and restarts the node
//! even if Tally itself is killed.

use std::io::{BufRead as _, BufReader};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::time::Duration;

use tally_container_target::{EngineError, docker, output};
use tally_core::FaultError;

/// Kills the container `$1` and reports when it has stopped. Restarts it when standard input closes, which happens at once if
/// Tally is killed, or after `$2` seconds at the latest. SIGPIPE is ignored, so that a closed output cannot end the script.
/// A second line reports that something else has started the container meanwhile.
const OUTAGE_SCRIPT: &str = r#"
trap '' PIPE
last_start() { timeout 60 docker inspect --format '{{.State.StartedAt}}' "$1"; }
if before=$(last_start "$1") && timeout 60 docker kill "$1" >/dev/null && timeout 60 docker wait "$1" >/dev/null; then
  echo gone
  timeout "$2" cat >/dev/null
  [ "$(last_start "$1")" = "$before" ] || echo started
fi
tries=0
until timeout 60 docker start "$1" >/dev/null; do
  tries=$((tries + 1))
  [ "$tries" -lt 10 ] || exit 1
  sleep 1
done
"#;
/// How much longer than planned a node may be down if this process hangs.
const DOWNTIME_MARGIN: Duration = Duration::from_mins(1);

/// A node that is down until this is ended or dropped.
#[derive(Debug)]
pub struct Outage {
    script: Child,
    stdout: Option<BufReader<ChildStdout>>,
}

/// How an outage has ended. Either way the node runs again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ending {
    /// The node was down until Tally started it.
    AsPlanned,
    /// Something else started it before.
    Early,
}

impl Ending {
    /// Checks that the fault was the one that the experiment asks for.
    ///
    /// # Errors
    /// If the service was spared a part of the outage, so that surviving it proves nothing.
    pub fn require_as_planned(self) -> Result<(), FaultError> {
        match self {
            Self::AsPlanned => Ok(()),
            Self::Early => Err("it ended early, because something else started the node".into()),
        }
    }
}

/// The script in a session of its own, out of reach of Ctrl-C.
fn script(node: &str, length: Duration) -> Command {
    let max_seconds = (length + DOWNTIME_MARGIN).as_secs().to_string();
    let mut script = Command::new("setsid");
    script
        .args(["sh", "-c", OUTAGE_SCRIPT, "sh", node, &max_seconds])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    script
}

impl Outage {
    /// Begins to kill a node that is to be down for `length`.
    ///
    /// # Errors
    /// If its script cannot be started.
    pub fn begin(node: &str, length: Duration) -> Result<Self, FaultError> {
        Self::spawn(script(node, length))
    }

    fn spawn(mut script: Command) -> Result<Self, FaultError> {
        let started = script.spawn();
        let mut script = started.map_err(|error| FaultError(format!("setsid: {error}")))?;
        Ok(Self {
            stdout: script.stdout.take().map(BufReader::new),
            script,
        })
    }

    /// Waits until Docker says that the node does not run.
    ///
    /// # Errors
    /// Docker's error message.
    pub fn wait_until_killed(&mut self) -> Result<(), FaultError> {
        // The script prints its first line only if the kill succeeded.
        if self.next_line().is_some() {
            return Ok(());
        }
        Err(FaultError(format!(
            "the node was not killed: {}",
            self.error_line()
        )))
    }

    /// Closes the script's input, which makes it restart the node, and waits for the restart.
    ///
    /// # Errors
    /// If Docker does not start it.
    pub fn end(mut self) -> Result<Ending, FaultError> {
        drop(self.script.stdin.take());
        match self.script.wait() {
            Ok(status) if status.success() => {
                let is_early = std::iter::from_fn(|| self.next_line()).any(|line| line == "started");
                Ok(if is_early {
                    Ending::Early
                } else {
                    Ending::AsPlanned
                })
            }
            _ => Err(FaultError(format!(
                "the node was not started again: {}",
                self.error_line()
            ))),
        }
    }

    fn next_line(&mut self) -> Option<String> {
        self.stdout.as_mut()?.lines().next()?.ok()
    }

    /// The first line of the script's error output.
    fn error_line(&mut self) -> String {
        let mut line = String::new();
        if let Some(stderr) = self.script.stderr.take()
            && BufReader::new(stderr)
                .read_line(&mut line)
                .is_ok_and(|bytes| bytes > 0)
        {
            return line.trim().to_owned();
        }
        "Docker does not say why".to_owned()
    }
}

/// The machine id of a running node, which is unique to it (`man 5 machine-id`).
///
/// # Errors
/// If it is not a container on this host, or does not run.
pub(crate) fn machine_id(node: &str) -> Result<String, EngineError> {
    output(&mut docker(&["exec", node, "cat", "/etc/machine-id"])).map(|id| id.trim().to_owned())
}

/// Starts a node; one that runs stays as it is.
///
/// # Errors
/// If it is not a container on this host, or cannot be started.
pub(crate) fn start(node: &str) -> Result<(), EngineError> {
    output(&mut docker(&["start", "--", node])).map(drop)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;
    use std::path::{Path, PathBuf};

    use super::*;

    /// A folder in which `docker VERB` is `sh VERB`. Each call leaves the file `VERB.done`.
    fn folder(name: &str) -> PathBuf {
        let folder = std::env::temp_dir().join(format!("tally-docker-{name}-{}", std::process::id()));
        std::fs::create_dir_all(&folder).unwrap();
        symlink("/bin/sh", folder.join("docker")).unwrap();
        for verb in ["kill", "wait", "start"] {
            std::fs::write(folder.join(verb), format!("touch {verb}.done")).unwrap();
        }
        std::fs::write(folder.join("inspect"), "echo 10:00").unwrap();
        folder
    }

    fn outage(folder: &Path) -> Outage {
        let path = std::env::var_os("PATH").unwrap();
        let places = std::iter::once(folder.to_owned()).chain(std::env::split_paths(&path));
        let mut script = script("worker", Duration::from_secs(1));
        script.env("PATH", std::env::join_paths(places).unwrap());
        script.current_dir(folder);
        Outage::spawn(script).unwrap()
    }

    /// A node that is killed is started when its time is over, not before.
    #[test]
    fn a_node_is_down_until_its_outage_ends() {
        let folder = folder("ends");
        let mut outage = outage(&folder);
        outage.wait_until_killed().unwrap();
        let did = |what: &str| folder.join(format!("{what}.done")).exists();
        assert_eq!((did("kill"), did("wait"), did("start")), (true, true, false));
        assert_eq!(outage.end().unwrap(), Ending::AsPlanned);
        assert!(did("start"));
        std::fs::remove_dir_all(&folder).unwrap();
    }

    #[test]
    fn an_outage_that_something_else_ended_is_not_as_planned() {
        let folder = folder("early");
        let mut outage = outage(&folder);
        outage.wait_until_killed().unwrap();
        std::fs::write(folder.join("inspect"), "echo 10:01").unwrap();
        assert!(outage.end().unwrap().require_as_planned().is_err());
        std::fs::remove_dir_all(&folder).unwrap();
    }

    /// The script is connected to Tally only by its pipes, which close when Tally is killed.
    #[test]
    fn a_node_is_restarted_if_tally_is_killed() {
        let folder = folder("left");
        let mut outage = outage(&folder);
        outage.wait_until_killed().unwrap();
        drop((
            outage.stdout.take(),
            outage.script.stderr.take(),
            outage.script.stdin.take(),
        ));
        assert!(outage.script.wait().unwrap().success());
        assert!(folder.join("start.done").exists());
        std::fs::remove_dir_all(&folder).unwrap();
    }

    /// Docker's error is reported verbatim, and the node is still started: it may have been killed before the error.
    #[test]
    fn a_refusal_is_reported() {
        let folder = folder("refused");
        std::fs::write(folder.join("kill"), "echo No such container >&2; exit 1").unwrap();
        let mut outage = outage(&folder);
        let FaultError(why) = outage.wait_until_killed().unwrap_err();
        assert_eq!(why, "the node was not killed: No such container");
        outage.end().unwrap();
        assert!(folder.join("start.done").exists());
        std::fs::remove_dir_all(&folder).unwrap();
    }
}
