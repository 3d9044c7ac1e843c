//! Checks that faults end even if the harness that injected them is killed.

use std::fs::File;
use std::path::Path;
use std::process::{Child, Command};
use std::time::{Duration, Instant};

use tally_local::{LocalStatus, Operator, State};

use super::Figure;
use super::claims::Scale;

/// Set for child processes of this benchmark that act as `tally`.
const PROGRAM: &str = "TALLY_BENCH_IS_PROGRAM";
/// How long a fault may stay after its harness is gone.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(10);
/// Polling interval.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Faults used in rotation, each for three seconds.
const FAULTS: [&str; 3] = [
    "kind = \"pause\"\nrole = \"worker\"",
    "kind = \"kill\"\nrole = \"follower\"",
    "kind = \"disk-slow\"\ndelay = \"50ms\"\nrole = \"control-plane\"",
];

/// True in a process that [`tally`] started.
pub(crate) fn is_program() -> bool {
    std::env::var_os(PROGRAM).is_some()
}

fn tally(folder: &Path, arguments: &[&str]) -> Child {
    let log = File::create(folder.join("log")).unwrap();
    Command::new(std::env::current_exe().unwrap())
        .args(arguments)
        .env(PROGRAM, "yes")
        .env("TALLY_STATE_DIR", folder.join("state"))
        .current_dir(folder)
        .stdout(log.try_clone().unwrap())
        .stderr(log)
        .spawn()
        .unwrap()
}

/// Waits until `condition` holds for the platform's status; false on timeout.
fn wait_until(operator: &mut Operator, condition: impl Fn(&LocalStatus) -> bool) -> bool {
    let end = Instant::now() + RECOVERY_TIMEOUT;
    while Instant::now() < end {
        if operator.status().is_ok_and(|status| condition(&status)) {
            return true;
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    false
}

/// The harness is killed in the middle of a fault, again and again, on one platform.
pub(crate) fn orphans(scale: &Scale) -> Vec<Figure> {
    let folder = scale.runs.path();
    let done = |mut child: Child| child.wait().unwrap().success();
    assert!(
        done(tally(folder, &["up"])),
        "see {}",
        folder.join("log").display()
    );
    let state: State =
        serde_json::from_slice(&std::fs::read(folder.join("state/platform.json")).unwrap()).unwrap();
    let mut operator = Operator::new(state.supervisor).unwrap();
    let rounds = scale.of(50);
    let (mut begun, mut healed) = (0, 0);
    for round in 0..rounds {
        let fault = FAULTS[round as usize % FAULTS.len()];
        let text = format!(
            "version = 1\nname = \"orphan\"\nphases = {{ measure = \"20s\", drain = \"5s\" }}\n[[load]]\nname = \"single\"\n\
             pattern = \"constant\"\nrate = \"50/s\"\nexpr = {{ kind = \"flat\" }}\n[[fault]]\nname = \"on\"\n{fault}\nat = \"500ms\"\n\
             for = \"3s\"\n"
        );
        std::fs::write(folder.join("orphan.toml"), text).unwrap();
        let mut harness = tally(folder, &["run", "orphan.toml", "--attach"]);
        begun += u32::from(wait_until(&mut operator, |status| !status.faults.is_empty()));
        harness.kill().unwrap();
        harness.wait().unwrap();
        let is_healed = wait_until(&mut operator, |status| {
            status.faults.is_empty() && status.pods.iter().all(|pod| pod.exit_reason.is_empty())
        });
        healed += u32::from(is_healed && done(tally(folder, &["calc", "(3+5)*(4/2)"])));
    }
    assert!(
        done(tally(folder, &["down"])),
        "see {}",
        folder.join("log").display()
    );
    let left = std::fs::read_dir(folder.join("state")).map_or(0, |entries| {
        entries
            .flatten()
            .filter(|entry| entry.file_name() == "platform.json")
            .count()
    });
    vec![Figure {
        what: "harness killed in the middle of a fault",
        shown: format!(
            "{begun} of {rounds} times a fault was on, {healed} times all served again within 10 s, {left} platforms left"
        ),
        target: "always healed, nothing left",
        met: begun == rounds && healed == rounds && left == 0,
    }]
}
