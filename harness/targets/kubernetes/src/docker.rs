//! Kills a node of a kind cluster, which is a Docker container. A separate shell script does so, and restarts the node
//! even if Tally itself is killed.

use std::io::{BufRead as _, BufReader};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::time::Duration;

use tally_container_target::{docker, output};
use tally_core::FaultError;

/// Kills the container `$1` and reports when it has stopped. Restarts it when standard input closes, which happens at once if
/// Tally is killed, or after `$2` seconds at the latest. SIGPIPE is ignored, so that a closed output cannot end the script.
const OUTAGE_SCRIPT: &str = r#"
trap '' PIPE
timeout 60 docker kill "$1" >/dev/null && timeout 60 docker wait "$1" >/dev/null && echo gone && timeout "$2" cat >/dev/null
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
        let mut line = String::new();
        // The script prints one line, and only if the kill succeeded.
        if let Some(stdout) = &mut self.stdout
            && stdout.read_line(&mut line).is_ok_and(|bytes| bytes > 0)
        {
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
    pub fn end(mut self) -> Result<(), FaultError> {
        drop(self.script.stdin.take());
        match self.script.wait() {
            Ok(status) if status.success() => Ok(()),
            _ => Err(FaultError(format!(
                "the node was not started again: {}",
                self.error_line()
            ))),
        }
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
pub(crate) fn machine_id(node: &str) -> Result<String, String> {
    output(&mut docker(&["exec", node, "cat", "/etc/machine-id"])).map(|id| id.trim().to_owned())
}

/// Starts a node; one that runs stays as it is.
///
/// # Errors
/// If it is not a container on this host, or cannot be started.
pub(crate) fn start(node: &str) -> Result<(), String> {
    output(&mut docker(&["start", "--", node])).map(drop)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;
    use std::path::{Path, PathBuf};

    use super::*;

    /// A folder in which `docker VERB NAME` is `touch VERB NAME`, so that each call leaves a file.
    fn folder(name: &str) -> PathBuf {
        let folder = std::env::temp_dir().join(format!("tally-docker-{name}-{}", std::process::id()));
        std::fs::create_dir_all(&folder).unwrap();
        let path = std::env::var_os("PATH").unwrap();
        let touch = std::env::split_paths(&path).map(|place| place.join("touch"));
        symlink(
            touch.into_iter().find(|file| file.is_file()).unwrap(),
            folder.join("docker"),
        )
        .unwrap();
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
        let did = |what: &str| folder.join(what).exists();
        assert_eq!((did("kill"), did("wait"), did("start")), (true, true, false));
        outage.end().unwrap();
        assert!(did("start"));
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
        assert!(folder.join("start").exists());
        std::fs::remove_dir_all(&folder).unwrap();
    }

    /// Docker's error is reported verbatim, and the node is still started: it may have been killed before the error.
    #[test]
    fn a_refusal_is_reported() {
        let folder = folder("refused");
        // A dangling link, so that `touch` fails.
        symlink("nowhere/kill", folder.join("kill")).unwrap();
        let mut outage = outage(&folder);
        let FaultError(why) = outage.wait_until_killed().unwrap_err();
        assert!(why.contains("kill") && why.contains("No such file"), "{why}");
        outage.end().unwrap();
        assert!(folder.join("start").exists());
        std::fs::remove_dir_all(&folder).unwrap();
    }
}
