//! Drops all packets of one address on a node of kind, and lets them pass again whatever becomes of this process.
//!
//! A NetworkPolicy would not do: many networks ignore it, others spare open connections, and none counts what it dropped.

use std::io::{BufRead as _, BufReader, Read as _};
use std::net::IpAddr;
use std::os::unix::process::CommandExt as _;
use std::process::{Child, ChildStdout, Command, Stdio};
use std::time::Duration;

use tally_core::FaultError;

/// Runs on the node. Has `$1` (iptables) drop packets of the address `$2` until standard input closes, as it does when Tally is killed,
/// or for `$3` seconds. Then prints the counters of its rule. The table `mangle` sees every packet of open connections too, and on the
/// way out a Service's address has been replaced by the pod's.
const CUT: &str = r#"
trap '' PIPE HUP
tool="$1 -w -t mangle" chain="TALLY-$$"
$tool -N $chain || exit 1
$tool -A $chain -j DROP && $tool -I PREROUTING -s "$2" -j $chain && $tool -I POSTROUTING -d "$2" -j $chain &&
  echo cut && timeout "$3" cat >/dev/null
$tool -D PREROUTING -s "$2" -j $chain
$tool -D POSTROUTING -d "$2" -j $chain
$tool -L $chain 1 -n -v -x
$tool -F $chain && $tool -X $chain
"#;
/// How much longer than planned a cut may last if this process stands still.
const MARGIN: Duration = Duration::from_secs(5);

/// An address that is cut off until this is ended or dropped.
#[derive(Debug)]
pub(crate) struct Cut {
    script: Child,
    stdout: BufReader<ChildStdout>,
}

impl Cut {
    /// Returns when the rules are in place.
    pub(crate) fn begin(node: &str, address: IpAddr, length: Duration) -> Result<Self, FaultError> {
        let tool = if address.is_ipv4() {
            "iptables"
        } else {
            "ip6tables"
        };
        let started = Command::new("docker")
            .args(["exec", "-i", node, "sh", "-c", CUT, "sh", tool])
            .args([address.to_string(), (length + MARGIN).as_secs().to_string()])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            // Out of reach of Ctrl-C.
            .process_group(0)
            .spawn();
        let mut script = started.map_err(docker)?;
        let mut stdout = BufReader::new(script.stdout.take().ok_or("docker has no output")?);
        let mut line = String::new();
        stdout.read_line(&mut line).map_err(docker)?;
        if line.trim() != "cut" {
            let ended = script.wait_with_output().map_err(docker)?;
            return Err(failed("nothing was cut off", &ended.stderr));
        }
        Ok(Self { script, stdout })
    }

    /// Removes the rules. Returns how many packets they dropped.
    pub(crate) fn end(mut self) -> Result<u64, FaultError> {
        let ended = self.script.wait_with_output().map_err(docker)?;
        if !ended.status.success() {
            return Err(failed("its rules may be left on the node", &ended.stderr));
        }
        let mut counters = String::new();
        self.stdout.read_to_string(&mut counters).map_err(docker)?;
        let packets = counters
            .split_whitespace()
            .next()
            .and_then(|first| first.parse().ok());
        packets.ok_or_else(|| failed("iptables printed no number of packets", counters.as_bytes()))
    }
}

fn docker(error: std::io::Error) -> FaultError {
    FaultError(format!("docker: {error}"))
}

fn failed(what: &str, text: &[u8]) -> FaultError {
    let text = String::from_utf8_lossy(text);
    FaultError(format!("{what}: {}", text.lines().next().unwrap_or_default()))
}
