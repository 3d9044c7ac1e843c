//! A service that stops serving some time after its restart does not pass, whatever else happens.

use std::sync::atomic::{AtomicU32, Ordering};

use tally_checkers::{Options, Registry};
use tally_history::RunReader;

use super::flow::says;
use super::mock_server::{MockServer, response};
use super::program::{Done, Sandbox, installed, service_turn, until};

/// From `sys.argv[3]` seconds after its restart, it fails the methods in `sys.argv[4]`: with 404 if that says so, else with 500.
pub(super) const SERVER: &str = r#"
import http.server, math, os, sys, time
broken_from = time.time() + float(sys.argv[3]) if os.listdir(sys.argv[2]) else math.inf
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        file = sys.argv[2] + self.path
        is_broken = time.time() >= broken_from and self.command in sys.argv[4] and self.path != "/"
        if self.command == "PUT" and not is_broken:
            open(file, "w").close()
        error = 404 if "404" in sys.argv[4] else 500
        self.send_response(error if is_broken else 200 if os.path.exists(file) else 404)
        self.end_headers()
    do_PUT = do_GET
http.server.HTTPServer.request_queue_size = 256
http.server.HTTPServer(("127.0.0.1", int(sys.argv[1])), Handler).serve_forever()
"#;

fn run(
    sandbox: &Sandbox,
    measure: &str,
    healthy_seconds: u32,
    broken_methods: &str,
    later_fault: &str,
) -> Done {
    sandbox.write("server.py", SERVER);
    let text = format!(
        r#"
version = 1
name = "outage"
phases = {{ measure = "{measure}", drain = "2s" }}
target.command = ["python3", "server.py", "{{{{ port }}}}", "{{{{ folder }}}}", "{healthy_seconds}", "{broken_methods}"]
load = [{{ name = "put", rate = "10/s", request = "PUT /{{{{ n }}}}" }}]
check = [{{ name = "kept", when = "after", request = "GET /{{{{ n }}}}", that = "status == 200" }}]
fault = [{{ name = "crash", kind = "kill", at = "1s", for = "10ms" }}, {later_fault}]
expect = [{{ that = "lost == 0" }}]
"#
    );
    sandbox.tally(&["run", &sandbox.write("outage.toml", &text)])
}

#[test]
#[ignore = "long: run with --ignored"]
fn writes_that_fail_for_good_long_after_a_restart_are_no_pass() {
    if !installed(&["python3"]) {
        return;
    }
    let _turn = service_turn();
    says(
        &run(&Sandbox::new(), "20s", 7, "PUT", "").expect_of_run(1),
        "beyond the deadline",
    );
    run(&Sandbox::new(), "6s", 0, "none", "").expect_of_run(0);
}

#[test]
#[ignore = "long: run with --ignored"]
fn a_later_fault_without_effect_hides_no_outage() {
    if !installed(&["python3"]) {
        return;
    }
    let _turn = service_turn();
    let generous = "{ name = 'limit', kind = 'memory', limit = '8GiB', at = '5s', for = '100ms' }";
    let sandbox = Sandbox::new();
    let done = run(&sandbox, "6s", 0, "PUT GET", generous).expect_of_run(1);
    says(&done, "outage beyond the deadline");

    // The errors come promptly, so not even a busy machine could explain them.
    let stored = RunReader::open(&sandbox.path("runs"), "outage/latest").unwrap();
    let check = Registry::default().check(&stored.trials().unwrap()[0], &Options::default());
    assert_eq!(check.unwrap().stall_overrun, None);
}

#[test]
#[ignore = "long: run with --ignored"]
fn an_outage_of_client_errors_gets_advice_that_can_help() {
    if !installed(&["python3"]) {
        return;
    }
    let _turn = service_turn();
    let done = run(&Sandbox::new(), "6s", 0, "PUT 404", "").expect(3);
    says(&done, "rejects the requests as invalid");
}

/// A run of one user against a server that hangs for good after `requests`. Tally does not start that server, so other processes
/// on the machine cannot excuse the wait.
fn run_until_deadlock(requests: u32) -> Done {
    let served = AtomicU32::new(0);
    let server = MockServer::on("127.0.0.1:0", move |_| {
        if served.fetch_add(1, Ordering::Relaxed) > requests {
            loop {
                std::thread::park();
            }
        }
        response("200 OK", "", b"")
    });
    let text = format!(
        r#"
version = 1
name = "deadlock"
phases = {{ warmup = "0s", measure = "4s", drain = "2s" }}
target = {{ url = "http://{}", timeout = "1m" }}
load = [{{ name = "get", users = 1, think = "5ms", request = "GET /" }}]
expect = [{{ that = "success_rate >= 90%" }}]
"#,
        server.address
    );
    let sandbox = Sandbox::new();
    sandbox.tally(&["run", &sandbox.write("deadlock.toml", &text), "--json"])
}

#[test]
#[ignore = "long: run with --ignored"]
fn users_who_wait_for_a_deadlocked_service_are_no_pass() {
    let _turn = service_turn();
    for (requests, code, state) in [(20, 1, "violated"), (u32::MAX, 0, "held")] {
        // Steal time or a late generator can still explain a wait, and the verdict must be seen.
        let done = until("a run that the machine does not disturb", || {
            Some(run_until_deadlock(requests)).filter(|done| !done.is_only_late())
        });
        let report = done.expect(code).json()["experiments"][0]["report"].take();
        assert_eq!(report["claims"][0]["subject"], "expectation", "{report:#}");
        assert_eq!(report["claims"][0]["state"], state, "{report:#}");
    }
}
