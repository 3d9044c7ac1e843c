//! Drivers that work, die, or print nonsense.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use rustix::process::Signal;
use tally_history::Outcome;

use super::mock_server::{MockServer, response};
use super::overtime::passes_by_rehearsal_and_overtime;
use super::program::{Sandbox, installed, send, service_turn};
use super::protocols::{OK, expect_outcomes, requests, run, says};

const TARGET: &str = "[target]\ndriver = ['python3', 'driver.py']\n";

/// A sandbox with a driver; none without Python.
fn with_driver() -> Option<Sandbox> {
    let sandbox = Sandbox::new();
    let driver = r#"
import json, subprocess, sys
held = []
for line in sys.stdin:
    id, op, args, *_ = json.loads(line).values()
    if op == "exit" and args == ["1"]:
        # The child keeps the driver's output open.
        subprocess.Popen(["sleep", "1000"])
        sys.exit(3)
    held.append(args[0].replace("ID", str(id)) if op == "print" else json.dumps({"id": id, "outcome": "ok", "value": args}))
    while held and (op != "swap" or int(args[0]) % 2):
        print(held.pop(), end="\r\n", flush=True)
"#;
    sandbox.write("driver.py", driver);
    installed(&["python3"]).then_some(sandbox)
}

fn load(request: &str) -> String {
    format!("{TARGET}[[load]]\nname = 'a'\nusers = 1\nthink = '10ms'\nrequest = {request:?}")
}

#[test]
fn the_driver_decides_the_outcome_in_any_order() {
    let Some(sandbox) = with_driver() else { return };
    let cases = [
        (
            "echo {{ row.text }}",
            "json('$[0]') == row.text",
            Outcome::Ok,
            "OK",
        ),
        ("a; b {{ n }}", "json('$[1][1]') == n", Outcome::Ok, "OK"),
        (
            r#"print {"id":ID,"outcome":"fail","code":"full"}"#,
            OK,
            Outcome::Fail,
            "FULL",
        ),
        (
            r#"print {"id":ID,"outcome":"unknown"}"#,
            OK,
            Outcome::Unknown,
            "UNKNOWN",
        ),
    ];
    expect_outcomes(&sandbox, TARGET, &cases);
    expect_outcomes(
        &with_driver().unwrap(),
        &format!("{TARGET}connections = 1"),
        &[("swap {{ n }}", "json('$[0]') == n", Outcome::Ok, "OK")],
    );
}

#[test]
fn a_driver_that_exits_is_started_again_and_fails_the_run_if_it_is_the_service() {
    let Some(sandbox) = with_driver() else { return };
    // The read-back is retried until a new process completes it.
    let check =
        "\n[[check]]\nname = 'c'\nwhen = 'after'\nrequest = 'echo {{ n }}'\nthat = \"json('$[0]') < 2\"";
    let done = run(
        &sandbox,
        &(load("exit {{ n }}").replace("users = 1\nthink = '10ms'", "rate = '2/s'") + check),
    );
    says(&done.expect_of_run(1), "exited 1 time(s), first with exit code 3");
    let open = &requests(&sandbox, 0)[1].done;
    assert_eq!(
        (open.outcome, open.code.as_deref()),
        (Outcome::Unknown, Some("DRIVER_EXITED"))
    );
}

#[test]
fn the_exit_of_a_driver_that_is_a_client_is_only_a_warning() {
    let Some(sandbox) = with_driver() else { return };
    let server = MockServer::on("127.0.0.1:0", |_| response("200 OK", "", b""));
    let url = format!("[target]\nurl = 'kv://{}'", server.address);
    let tables = load("exit {{ n }}").replace("[target]", &url) + "\n[[expect]]\nthat = 'success_rate > 0'";
    says(
        &run(&sandbox, &tables).expect_of_run(0),
        "`client.driver` exited 1 time(s)",
    );
}

#[test]
fn a_driver_gets_no_operation_from_a_connection_without_the_key() {
    let Some(sandbox) = with_driver() else { return };
    let driver = "driver = ['sh', '-c', 'echo $TALLY_DRIVER_PORT > port; exec python3 driver.py']";
    let tables = load("a").replace("driver = ['python3', 'driver.py']", driver);
    let text = format!("version = 1\nname = 'x'\nphases.measure = '10m'\n{tables}");
    let mut job = sandbox.start(&["run", &sandbox.write("x.toml", &text)]);
    job.says("the service is ready");
    let port = std::fs::read_to_string(sandbox.path("port")).unwrap();
    let mut stream = TcpStream::connect(format!("127.0.0.1:{}", port.trim())).unwrap();
    stream
        .write_all(b"1 \"op\":\"echo\",\"args\":[\"from somebody else\"]}\n")
        .unwrap();
    assert!(!matches!(stream.read(&mut [0]), Ok(1)));
    send(job.process(), Signal::INT);
    job.wait().expect(130);
}

#[test]
fn nonsense_from_a_driver_is_an_error_and_no_violation() {
    let Some(sandbox) = with_driver() else { return };
    for (line, message) in [
        ("connected!", "not JSON"),
        (r#"{"id":ID,"outcome":"fine"}"#, "unknown variant `fine`"),
        (r#"{"id":ID,"outcome":"ok","vaule":1}"#, "unknown field `vaule`"),
        (r#"{"id":1,"outcome":"ok"}"#, "no open operation has the id 1"),
    ] {
        says(&run(&sandbox, &load(&format!("print {line}"))).expect(2), message);
    }
    says(
        &run(&sandbox, &load("a").replace("python3", "./absent")).expect(2),
        "`./absent` cannot be started",
    );
}

/// `tests/service/run` runs the files of the other templates.
#[test]
fn the_driver_template_runs() {
    let Some(sandbox) = with_driver() else { return };
    let _turn = service_turn();
    sandbox.tally(&["init", "new", "--template", "driver"]).expect(0);
    says(
        &sandbox.tally(&["run", "new/driver.toml"]).expect_of_run(0),
        "held durability",
    );
}

#[test]
fn a_driver_that_keeps_exiting_is_not_awaited() {
    let tables = load("a").replace("['python3', 'driver.py']", "['false']\nready_timeout = '10m'");
    says(&run(&Sandbox::new(), &tables).expect(6), "DRIVER_EXITED");
}

/// The driver fails for good once it has seen the file `down`, which the fault creates.
#[test]
#[ignore = "long: run with --ignored"]
fn a_service_is_blamed_only_if_a_new_driver_cannot_reach_it_either() {
    let Some(sandbox) = with_driver() else { return };
    let driver = r#"
import json, os, sys
is_stuck = False
for line in sys.stdin:
    is_stuck |= os.path.exists("down")
    if is_stuck and sys.argv[1] == "recovers" and os.path.exists("down"):
        os.remove("down")
    print(json.dumps({"id": json.loads(line)["id"], "outcome": "fail" if is_stuck else "ok"}), flush=True)
"#;
    sandbox.write("driver.py", driver);
    for (service, code, text) in [
        ("recovers", 3, "the driver did not reconnect"),
        ("stays-down", 1, "did not come back"),
    ] {
        let file = format!(
            r#"
version = 1
name = "x"
phases = {{ measure = "3s", drain = "1s" }}
target = {{ program = "store", driver = ["python3", "driver.py", "{service}"] }}
load = [{{ name = "a", rate = "10/s", request = "a" }}]
fault = [{{ name = "crash", kind = "kill", at = "1s", for = "100ms" }}]
[[program]]
name = "store"
command = ["sh", "-c", "mkdir $0/started || touch down; sleep 999", "{{{{ folder }}}}", "{{{{ port }}}}"]
"#
        );
        let file = sandbox.write("x.toml", &file);
        let done = super::program::with_short_ready_timeout(
            |timeout| {
                sandbox.tally(&[
                    "run",
                    "-v",
                    &file,
                    "--set",
                    &format!("target.ready_timeout={timeout}"),
                ])
            },
            |done| done.code == tally::Exit::Setup as i32,
        );
        says(&done.expect(code), text);
    }
}

#[test]
fn a_driver_has_a_rehearsal_and_an_overtime() {
    let Some(sandbox) = with_driver() else { return };
    sandbox.write(
        "driver.py",
        include_str!("../../examples/drivers/sqlite_driver.py"),
    );
    let target = "[target]\ndriver = ['python3', 'driver.py', '{{ folder }}/items.db', 'OFF']";
    let read = "request = 'get {{ id }}'\nthat = 'body == n'";
    passes_by_rehearsal_and_overtime(&sandbox, target, "request = 'put {{ id }} {{ n }}'", read, &[]);
}
