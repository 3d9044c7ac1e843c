//! A load that ends before the deadline for recovery goes on until the outage is decided.

use serde_json::Value;
use tally_history::{Line, Purpose, RunReader, read_history};

use super::flow::says;
use super::program::{Done, Sandbox, installed, service_turn};

/// It stores items in `sys.argv[2]`. `sys.argv[3]` is a Python expression for the status of a write.
const SERVER: &str = r#"
import http.server, os, sys, time
is_restarted, began = bool(os.listdir(sys.argv[2])), time.time()
last_write, was_paused = None, False
class Handler(http.server.BaseHTTPRequestHandler):
    def reply(self, status):
        self.send_response(status)
        self.end_headers()
    def do_GET(self):
        self.reply(200 if os.path.exists(sys.argv[2] + self.path) else 404)
    def do_POST(self):
        self.send_response(200)
        self.send_header("Set-Cookie", f"login={'new' if is_restarted else 'old'}")
        self.end_headers()
    def do_PUT(self):
        global last_write, was_paused
        now = time.time()
        age = now - began
        was_paused |= now - (last_write or now) > 1.5
        last_write = now
        status = eval(sys.argv[3])
        if status == 201:
            open(sys.argv[2] + self.path, "w").close()
        self.reply(status)
http.server.HTTPServer.request_queue_size = 256
http.server.HTTPServer(("127.0.0.1", int(sys.argv[1])), Handler).serve_forever()
"#;

const PUT: &str = "rate = '20/s', request = 'PUT /{{ id }}'";
const CRASH: &str = "{ name = 'crash', kind = 'kill', at = '1s', for = '10ms' }";

fn run(sandbox: &Sandbox, status: &str, load: &str, measure: &str, faults: &str) -> Done {
    sandbox.write("server.py", SERVER);
    let text = format!(
        r#"
version = 1
name = "overtime"
phases = {{ warmup = "0s", measure = "{measure}", drain = "2s" }}
target.command = ["python3", "server.py", "{{{{ port }}}}", "{{{{ folder }}}}", "{status}"]
load = [{{ name = "put", {load} }}]
check = [{{ name = "kept", when = "after", request = "GET /{{{{ id }}}}", that = "status == 200" }}]
fault = [{faults}]
expect = [{{ that = "lost == 0" }}]
"#
    );
    sandbox.tally(&["run", &sandbox.write("overtime.toml", &text)])
}

/// The numbers of the requests of the load, those of the overtime, and the results.
fn record(sandbox: &Sandbox) -> (Vec<u64>, Vec<u64>, Value) {
    let run = RunReader::open(&sandbox.path("runs"), "latest").unwrap();
    let (mut load, mut overtime) = (Vec::new(), Vec::new());
    read_history(&run.trials().unwrap()[0].history_path(), &[], |line| match line {
        Line::Request(record) => load.push(record.op.id),
        Line::Extra(extra) if extra.purpose == Purpose::Recovery => overtime.push(extra.request.op.id),
        _ => {}
    })
    .unwrap();
    (
        load,
        overtime,
        run.document(tally_history::Document::Results).unwrap(),
    )
}

/// Kills a correct service until the end of its load. `write` and `read` are the keys of the load and of its read-back.
pub(super) fn passes_by_rehearsal_and_overtime(
    sandbox: &Sandbox,
    target: &str,
    write: &str,
    read: &str,
    flags: &[&str],
) {
    let text = format!(
        "version = 1\nname = 'late'\nphases = {{ warmup = '0s', measure = '3s', drain = '30s' }}\n{target}\n\
         [[load]]\nname = 'write'\nrate = '10/s'\n{write}\n[[check]]\nname = 'kept'\nwhen = 'after'\n{read}\n\
         [[fault]]\nname = 'crash'\nkind = 'kill'\nat = '2s'\nfor = '1s'\n[[expect]]\nthat = 'lost == 0'\n"
    );
    let (_turn, file) = (service_turn(), sandbox.write("late.toml", &text));
    sandbox
        .tally(&[&["run", file.as_str()][..], flags].concat())
        .expect(0);

    let (load, overtime, _) = record(sandbox);
    assert!(overtime.iter().min() > load.iter().max());
    let table = std::fs::read(sandbox.path("runs/latest/trials/0001/rehearsal.json")).unwrap();
    assert_eq!(
        serde_json::from_slice::<Value>(&table).unwrap()["changes"][0]["change"],
        "write"
    );
}

#[test]
fn a_service_that_recovers_after_the_load_passes_and_no_figure_counts_the_overtime() {
    if !installed(&["python3"]) {
        return;
    }
    let _turn = service_turn();
    let scenario =
        "users = 2, think = '50ms', steps = [{ name = 'put', request = 'PUT /{{ id }}', effect = 'write' }]";
    for load in [PUT, scenario] {
        let sandbox = Sandbox::new();
        let late = "500 if is_restarted and age < 1.5 else 201";
        run(&sandbox, late, load, "2s", CRASH).expect_of_run(0);

        let (load, overtime, results) = record(&sandbox);
        assert!(overtime.iter().min() > load.iter().max());
        let trial = &results["trials"][0];
        let offered = trial["summary"]["windows"][0]["counts"]["offered"].as_u64();
        assert_eq!(offered, Some(load.len() as u64));
        assert!(trial["faults"][0]["recovered"]["at"].as_u64() > Some(2_500_000_000));
        sandbox.tally(&["check", "latest"]).expect(0);
    }
    let sandbox = Sandbox::new();
    run(&sandbox, "201", PUT, "1s", "").expect_of_run(0);
    assert!(record(&sandbox).1.is_empty());
}

#[test]
#[ignore = "long: run with --ignored"]
fn a_service_that_comes_back_read_only_after_the_load_fails() {
    if !installed(&["python3"]) {
        return;
    }
    let (_turn, sandbox) = (service_turn(), Sandbox::new());
    let slow_restart = "{ name = 'crash', kind = 'kill', at = '1s', for = '1s' }";
    let done = run(&sandbox, "500 if is_restarted else 201", PUT, "2s", slow_restart);
    says(&done.expect_of_run(1), "outage beyond the deadline");
    let listed = sandbox.tally(&["run", "overtime.toml", "--dry-run"]).expect(0);
    says(&listed, "until 5 s past the deadline");
}

#[test]
#[ignore = "long: run with --ignored"]
fn a_refusal_that_a_check_allows_is_no_recovery() {
    if !installed(&["python3"]) {
        return;
    }
    let (_turn, sandbox) = (service_turn(), Sandbox::new());
    let load = format!("{PUT}, check = 'status == 201 || status == 429'");
    let done = run(&sandbox, "429 if is_restarted else 201", &load, "2s", CRASH);
    says(&done.expect(3), "acknowledged no write");
}

#[test]
fn a_load_that_sent_nothing_after_the_fault_goes_on_and_needs_no_new_login() {
    if !installed(&["python3"]) {
        return;
    }
    let _turn = service_turn();
    let load = "users = 1, think = '1m', login = [{ request = 'POST /' }], steps = [{ request = 'PUT /{{ id }}', effect = 'write' }]";
    let sandbox = Sandbox::new();
    run(&sandbox, "201", load, "2s", CRASH).expect_of_run(0);
    assert_eq!(record(&sandbox).1.len(), 1);
}

#[test]
#[ignore = "long: run with --ignored"]
fn a_fault_that_covers_the_run_hides_no_load_that_never_works() {
    if !installed(&["python3"]) {
        return;
    }
    let (_turn, sandbox) = (service_turn(), Sandbox::new());
    sandbox.write("server.py", SERVER);
    let text = r#"
version = 1
name = "covered"
phases = { warmup = "0s", measure = "2s" }
target.command = ["python3", "server.py", "{{ port }}", "{{ folder }}", "500"]
load = [{ name = "works", rate = "10/s", request = "POST /" }, { name = "put", rate = "10/s", request = "PUT /a" }]
fault = [{ name = "lag", kind = "slow", delay = "20ms", at = "0s", for = "2s" }]
"#;
    let done = sandbox.tally(&["run", &sandbox.write("covered.toml", text)]);
    says(&done.expect_of_run(1), "no request shows that `put` works");

    let allowed = format!("{text}expect = [{{ that = 'success_rate >= 0%', load = 'put' }}]");
    sandbox
        .tally(&["run", &sandbox.write("covered.toml", &allowed)])
        .expect_of_run(0);
}

#[test]
fn a_restart_does_not_hide_that_a_pause_wedged_the_service() {
    if !installed(&["python3"]) {
        return;
    }
    let (_turn, sandbox) = (service_turn(), Sandbox::new());
    let faults = "{ name = 'pause', kind = 'pause', at = '500ms', for = '2s' }, \
                  { name = 'crash', kind = 'kill', at = '4s', for = '10ms' }";
    let done = run(
        &sandbox,
        "500 if was_paused and not is_restarted else 201",
        PUT,
        "5s",
        faults,
    );
    says(&done.expect(3), "only after a later restart");
}

#[test]
fn only_the_logins_that_met_an_outage_show_its_end() {
    if !installed(&["python3"]) {
        return;
    }
    let _turn = service_turn();
    let load = "rate = '10/s', login = [{ request = 'POST /' }], steps = [{ request = 'PUT /{{ id }}', effect = 'write' }]";
    for (how_long, exit) in [("age < 1.5", 0), ("True", 1)] {
        let status =
            format!("500 if is_restarted and 'old' in self.headers['cookie'] and {how_long} else 201");
        run(&Sandbox::new(), &status, load, "2s", CRASH).expect_of_run(exit);
    }
}

#[test]
#[ignore = "long: run with --ignored"]
fn denials_that_began_before_the_fault_are_put_down_to_the_credentials() {
    if !installed(&["python3"]) {
        return;
    }
    let _turn = service_turn();
    // Without a step that is served, there would be no outage at all.
    let load =
        "rate = '10/s', steps = [{ request = 'POST /' }, { request = 'PUT /{{ id }}', effect = 'write' }]";
    for (status, exit, remedy) in [
        ("401", 1, "check the credentials"),
        ("401 if is_restarted else 201", 3, "denies access after the fault"),
    ] {
        says(
            &run(&Sandbox::new(), status, load, "2s", CRASH).expect_of_run(exit),
            remedy,
        );
    }
}
