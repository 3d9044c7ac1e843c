//! Reaches members in their pods, through the API server.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader};
use std::net::SocketAddr;
use std::process::{Child, Command, Stdio};

use tally_core::FaultError;
use tally_local::{HarmCount, MemberHarm, inject_into_member};
use tally_model::SetRecord;
use tally_platform_cluster::{Operator, PodSummary, WORKERS_NAMESPACE};

use super::super::member::Members;
use super::super::victims::{Victim, current_sets};
use super::successor::has_address;

/// Where a member serves gRPC in its pod (deploy/base/config).
const GRPC_PORT: u16 = 7_000;
/// Forwards a port until its standard input closes, so that nothing is left if this process is killed. Only the first output line
/// is passed on: kubectl prints another one for each connection.
const PORT_FORWARD_SCRIPT: &str = "{ kubectl \"$@\" & forward=$!; cat >/dev/null; kill $forward; } | \
    { read -r line; echo \"$line\"; exec cat >/dev/null; }";

/// A local port that is forwarded to a pod until this value is dropped.
#[derive(Debug)]
struct Tunnel {
    script: Child,
    address: String,
}

impl Tunnel {
    fn open(context: &str, pod: &PodSummary) -> Result<Self, FaultError> {
        let failed = |reason: String| FaultError(format!("no way to pod {}: {reason}", pod.name));
        let mut script = Command::new("sh")
            .args(["-c", PORT_FORWARD_SCRIPT, "sh", "--context", context])
            .args(["--namespace", &pod.namespace, "port-forward"])
            .arg("--pod-running-timeout=5s")
            .args(["--address", "127.0.0.1", &format!("pod/{}", pod.name)])
            .arg(format!(":{GRPC_PORT}"))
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

/// The members of a platform on a cluster, for faults that they inject themselves.
pub(in crate::fault) struct ClusterMembers<'a> {
    operator: &'a Operator,
    gateway: SocketAddr,
    /// The open tunnels by pod uid.
    tunnels: BTreeMap<String, Tunnel>,
}

impl<'a> ClusterMembers<'a> {
    pub(in crate::fault) const fn new(operator: &'a Operator, gateway: SocketAddr) -> Self {
        Self {
            operator,
            gateway,
            tunnels: BTreeMap::new(),
        }
    }
}

impl Members for ClusterMembers<'_> {
    fn sets(&mut self) -> Result<Vec<SetRecord>, FaultError> {
        current_sets(self.gateway)
    }

    fn apply_faults(
        &mut self,
        victim: &Victim,
        faults: Vec<MemberHarm>,
    ) -> Result<Vec<HarmCount>, FaultError> {
        let pods = self.operator.pods();
        // A Deployment's pod is not named after its place in a set, so the address is matched too.
        let is_match = |pod: &&PodSummary| {
            pod.namespace == WORKERS_NAMESPACE
                && (pod.name == victim.pod || has_address(pod, &victim.address))
        };
        let pod = pods.iter().find(is_match).filter(|pod| !pod.gone);
        let pod = pod.ok_or_else(|| FaultError(format!("there is no pod {} any more", victim.pod)))?;
        if !self.tunnels.contains_key(&pod.uid) {
            let tunnel = Tunnel::open(self.operator.context(), pod)?;
            self.tunnels.insert(pod.uid.clone(), tunnel);
        }
        let address = self.tunnels.get(&pod.uid).map(|tunnel| tunnel.address.as_str());
        let counts = inject_into_member(address.unwrap_or_default(), faults);
        if counts.is_err() {
            // A tunnel dies with its pod, so a retry needs a new one.
            self.tunnels.remove(&pod.uid);
        }
        counts.map_err(|reason| FaultError(format!("{}: {reason}", pod.name)))
    }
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
