//! What becomes of a write that was not acknowledged.

use std::sync::Mutex;

use super::cluster::has_namespaces;
use super::flow::{UNHURRIED, says};
use super::mock_server::MockServer;
use super::program::{Done, Sandbox, service_turn};
use super::scenarios::{parts, reply, run};

type Reply = (u16, &'static str);

const ATOMIC: &str = "atomic = true\nrequest = '/{{ id }}'";
const MISSING: Reply = (404, "");
const NO_ROWS: Reply = (200, "[null, null]");
const ECHO: Reply = (200, r#"["no PATH"]"#);
const HALF: Reply = (200, "[2, null]");
const COMPLETE: Reply = (200, "[2, 2]");

/// Writes items of two rows. The third write gets a 500, and is then read as `interrupted`.
fn read_back(writes: u32, keys: &str, interrupted: Reply, unwritten: Reply, code: i32) -> Done {
    let (sandbox, paths) = (Sandbox::new(), Mutex::new(Vec::new()));
    let server = MockServer::on("127.0.0.1:0", move |request| {
        let ((method, path, _), mut paths) = (parts(request), paths.lock().unwrap());
        paths.extend((method == "PUT").then(|| path.to_owned()));
        // The rehearsal's write comes first.
        let (status, body) = match (method, paths.iter().position(|known| known == path)) {
            ("PUT", Some(3)) => (500, ""),
            (_, Some(3)) => interrupted,
            (_, Some(_)) => COMPLETE,
            (_, None) => unwritten,
        };
        let encoded: String = path
            .chars()
            .rev()
            .flat_map(char::escape_unicode)
            .filter(char::is_ascii_hexdigit)
            .collect();
        reply(status, &body.replace("PATH", path).replace("ENCODED", &encoded))
    });
    let load = format!(
        "iterations = {writes}\nrequest = 'PUT /{{{{ id }}}}'\n[[expect]]\nthat = 'wrong == 0 && success_rate > 50%'\n\
         [[check]]\nname = 'kept'\nwhen = 'after'\nwithin = '0s'\nthat = \"json('$[0]') == 2 && json('$[1]') == 2\"\n{keys}"
    );
    let drain: &[&str] = if code == 3 {
        &["--set", "phases.drain=3s"]
    } else {
        &[]
    };
    run(&sandbox, &server, &load, &[UNHURRIED, drain].concat()).expect_of_run(code)
}

#[test]
fn half_a_write_is_wrong() {
    for (interrupted, unwritten) in [
        (HALF, MISSING),
        (HALF, NO_ROWS),
        ((200, "[null, 2]"), NO_ROWS),
        ((200, "[]"), MISSING),
    ] {
        says(
            &read_back(4, ATOMIC, interrupted, unwritten, 4),
            "must be complete or absent",
        );
    }
}

#[test]
fn a_complete_or_absent_write_passes() {
    for (interrupted, unwritten) in [
        (COMPLETE, MISSING),
        (MISSING, MISSING),
        (NO_ROWS, NO_ROWS),
        (ECHO, ECHO),
    ] {
        says(
            &read_back(4, ATOMIC, interrupted, unwritten, 0),
            "1 interrupted writes read back",
        );
    }
}

#[test]
fn a_reply_that_may_mean_absence_accuses_nobody() {
    says(
        &read_back(4, ATOMIC, (200, r#"["not yet PATH"]"#), ECHO, 3),
        "reports a missing item",
    );
    let encoded = (200, r#"["ENCODED", null]"#);
    says(
        &read_back(4, ATOMIC, encoded, encoded, 3),
        "reports a missing item",
    );
}

#[test]
fn a_reply_that_is_not_json_is_named_as_the_cause() {
    let done = read_back(4, ATOMIC, (200, "[2,"), MISSING, 3);
    says(&done, "JSON");
    assert!(!done.out.contains("the load was stopped"), "{}", done.out);
}

#[test]
fn a_run_without_an_interrupted_write_tests_nothing() {
    says(
        &read_back(2, ATOMIC, HALF, MISSING, 3),
        "while a write is in progress",
    );
}

/// No write is in progress at the kill. The second one is sent while the service is down, and the relay resets it.
#[test]
#[ignore = "long: run with --ignored"]
fn a_write_that_reached_no_process_tests_nothing() {
    if !has_namespaces() {
        return;
    }
    let (_turn, sandbox) = (service_turn(), Sandbox::new());
    sandbox.write("server.py", super::outages::SERVER);
    let text = r#"
version = 1
name = "relay"
phases = { warmup = "0s", measure = "17s" }
target.command = ["python3", "server.py", "{{ port }}", "{{ folder }}", "0", "none"]
target.links = "namespaces"
load = [{ name = "put", pattern = "constant", rate = "15/m", request = "PUT /{{ id }}" }]
check = [{ name = "kept", when = "after", request = "GET /{{ id }}", that = "status == 200", atomic = true }]
fault = [{ name = "crash", kind = "kill", at = "2s", for = "4s" }]
"#;
    let done = sandbox
        .tally(&["run", &sandbox.write("relay.toml", text)])
        .expect(3);
    says(&done, "cannot tell atomicity");
}

#[test]
fn without_the_key_a_pass_counts_what_it_left_out() {
    says(
        &read_back(4, "request = '/{{ id }}'", HALF, MISSING, 0),
        "not checked without `atomic`: 1",
    );
}

#[test]
fn an_item_that_may_predate_the_write_is_refused() {
    let done = read_back(4, &ATOMIC.replace("id", "n"), HALF, MISSING, 2);
    assert!((done.err + &done.out).contains("has `atomic`"));
}
