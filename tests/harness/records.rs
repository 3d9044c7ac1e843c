//! What is recorded survives a hangup and a disk that is full for a while, and output that is lost is an error.

use std::fs::File;
use std::process::{Command, Stdio};

use rustix::process::Signal;

use super::mock_server::{MockServer, response};
use super::program::{Sandbox, installed, send, service_turn, skip, until};
use super::rehearsal::is_rehearsed;

const TALLY: &str = env!("CARGO_BIN_EXE_tally");

/// It has every item but that of the negative control.
fn server() -> (MockServer, String) {
    let server = MockServer::on("127.0.0.1:0", |request| {
        response(
            if request.contains("-2147483647-") {
                "404 Not Found"
            } else {
                "200 OK"
            },
            "",
            b"",
        )
    });
    let url = format!("http://{}/", server.address);
    (server, url)
}

/// `program`, with the folders of `sandbox`.
fn command(sandbox: &Sandbox, program: &str) -> Command {
    let mut command = Command::new(program);
    command
        .current_dir(sandbox.path(""))
        .env_remove("TALLY_RUNS_DIR")
        .env("TALLY_STATE_DIR", sandbox.path("state"))
        .stdin(Stdio::null());
    command
}

/// A closing terminal sends more than one.
#[test]
fn hangups_end_a_run_with_a_report() {
    let _turn = service_turn();
    let sandbox = Sandbox::new();
    let (server, url) = server();
    // Python restores the default action, in case these tests run under `nohup`.
    if !installed(&["python3"]) {
        return;
    }
    let restore = "import os, signal, sys; signal.signal(signal.SIGHUP, signal.SIG_DFL); os.execv(sys.argv[1], sys.argv[1:])";
    let mut run = command(&sandbox, "python3");
    run.args([
        "-c", restore, TALLY, "-q", "load", &url, "--rate", "20/s", "--for", "10m",
    ]);
    let mut run = run.stdout(Stdio::null()).spawn().unwrap();
    until("the load", || (server.requests().len() > 3).then_some(()));
    let ended = until("its end", || {
        send(run.id(), Signal::HUP);
        run.try_wait().unwrap()
    });
    assert_eq!(ended.code(), Some(143));
    let report = sandbox.tally(&["report", "latest"]).expect(0);
    assert!(report.out.contains("INTERRUPTED"), "{}", report.out);
}

#[test]
fn a_run_under_nohup_ignores_a_hangup() {
    if !installed(&["nohup"]) {
        return;
    }
    let _turn = service_turn();
    let sandbox = Sandbox::new();
    let (server, url) = server();
    let mut run = command(&sandbox, "nohup");
    run.args([TALLY, "-q", "load", &url, "--rate", "20/s", "--for", "10m"]);
    let mut run = run.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    until("the load", || (server.requests().len() > 3).then_some(()));
    send(run.id(), Signal::HUP);
    let before = server.requests().len();
    until("more load", || {
        assert!(run.try_wait().unwrap().is_none(), "the hangup ended it");
        (server.requests().len() > before + 30).then_some(())
    });
    send(run.id(), Signal::TERM);
    assert_eq!(run.wait().unwrap().code(), Some(143));
}

#[test]
fn output_that_cannot_be_written_is_an_error() {
    let sandbox = Sandbox::new();
    for arguments in [
        &["schema"][..],
        &["--help"],
        &["explain"],
        &["--json", "validate", "smoke"],
        &["completions", "bash"],
    ] {
        let full = File::options().write(true).open("/dev/full").unwrap();
        let done = command(&sandbox, TALLY)
            .args(arguments)
            .stdout(full)
            .output()
            .unwrap();
        let message = String::from_utf8_lossy(&done.stderr);
        assert_eq!(done.status.code(), Some(5), "{arguments:?}: {message}");
        assert!(message.contains("cannot write to standard output"), "{message}");
    }
    // As after `| head`.
    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    assert!(
        command(&sandbox, TALLY)
            .arg("schema")
            .stdout(writer)
            .status()
            .unwrap()
            .success()
    );
}

/// The runs are on a small file system of their own, which a fault fills for three seconds.
#[test]
fn a_disk_that_is_full_for_a_while_costs_no_record() {
    let sandbox = Sandbox::new();
    let in_own_mounts = |script: &str| {
        let script = format!("mkdir -p runs && mount -t tmpfs -o size=2m tmpfs runs && {script}");
        let mut shell = command(&sandbox, "unshare");
        shell
            .args(["--map-root-user", "--mount", "sh", "-c", &script, TALLY])
            .output()
    };
    if !in_own_mounts("true").is_ok_and(|done| done.status.success()) {
        return skip("this user cannot mount a file system in a namespace of its own");
    }
    let _turn = service_turn();
    let (server, url) = server();
    let text = format!(
        r#"
version = 1
name = "full"
phases = {{ warmup = "0s", measure = "5s", drain = "10s" }}
target = {{ url = "{url}" }}
load = [{{ name = "put", pattern = "constant", rate = "150/s", request = "PUT /{{{{ id }}}}" }}]
check = [{{ name = "kept", when = "after", request = "GET /{{{{ id }}}}", that = "status == 200" }}]

[[fault]]
name = "full"
kind = "command"
do = ["sh", "-c", "cat /dev/zero > runs/filler; true"]
undo = ["rm", "-f", "runs/filler"]
proof = ["test", "-e", "runs/filler"]
at = "1s"
for = "3s"
"#
    );
    sandbox.write("full.toml", &text);
    let done =
        in_own_mounts("\"$0\" run -q full.toml >&2; \"$0\" check latest && cp runs/latest/check.json .")
            .unwrap();
    assert!(done.status.success(), "{done:?}");
    let check: serde_json::Value =
        serde_json::from_slice(&std::fs::read(sandbox.path("check.json")).unwrap()).unwrap();
    let received = server
        .requests()
        .iter()
        .filter(|request| request.starts_with("PUT") && !is_rehearsed(request))
        .count();
    assert!(
        received > 0 && check[0]["accepted"] == received,
        "{received}: {check:#}"
    );
}
