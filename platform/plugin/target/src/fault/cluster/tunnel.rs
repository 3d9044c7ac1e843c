//! Forwards a local port to a pod, through the API server.

use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};

use tally_core::FaultError;
use tally_platform_cluster::PodSummary;

/// Forwards a port until its standard input closes, so that nothing is left if this process is killed. Only the first output line
/// is passed on: kubectl prints another one for each connection.
const PORT_FORWARD_SCRIPT: &str = "{ kubectl \"$@\" & forward=$!; cat >/dev/null; kill $forward; } | \
    { read -r line; echo \"$line\"; exec cat >/dev/null; }";

/// A local port that is forwarded to a pod until this value is dropped.
#[derive(Debug)]
pub(super) struct Tunnel {
    script: Child,
    pub(super) address: String,
}

impl Tunnel {
    pub(super) fn open(context: &str, pod: &PodSummary, port: u16) -> Result<Self, FaultError> {
        let failed = |reason: String| FaultError(format!("no way to pod {}: {reason}", pod.name));
        let mut script = Command::new("sh")
            .args(["-c", PORT_FORWARD_SCRIPT, "sh", "--context", context])
            .args(["--namespace", &pod.namespace, "port-forward"])
            .arg("--pod-running-timeout=5s")
            .args(["--address", "127.0.0.1", &format!("pod/{}", pod.name)])
            .arg(format!(":{port}"))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .map_err(|error| failed(error.to_string()))?;
        let mut line = String::new();
        let output = script.stdout.take().map(BufReader::new);
        let read = output.map(|mut output| output.read_line(&mut line));
        // Built before the check, so that dropping it ends the script after a failure too.
        let tunnel = Self {
            script,
            address: parse_local_address(&line).unwrap_or_default().to_owned(),
        };
        match read {
            Some(Ok(_)) if !tunnel.address.is_empty() => Ok(tunnel),
            _ => Err(failed(format!("`kubectl port-forward` said {line:?}"))),
        }
    }
}

impl Drop for Tunnel {
    fn drop(&mut self) {
        drop(self.script.stdin.take());
        // It ends as soon as its standard input is closed.
        let _ended = self.script.wait();
    }
}

/// Parses the local address from the output of `kubectl port-forward`: `Forwarding from 127.0.0.1:40001 -> 7000`.
fn parse_local_address(line: &str) -> Option<&str> {
    let (address, _) = line.strip_prefix("Forwarding from ")?.split_once(" -> ")?;
    Some(address)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The port is parsed from kubectl's output; other lines yield none.
    #[test]
    fn the_forwarded_port_is_found() {
        let line = "Forwarding from 127.0.0.1:40001 -> 7000\n";
        assert_eq!(parse_local_address(line), Some("127.0.0.1:40001"));
        assert_eq!(parse_local_address("error: pods \"x\" not found\n"), None);
    }
}
