//! Faults of the disk under real programs, in C and in Go.

use std::path::Path;

use rustix::process::Signal;

use super::program::{Sandbox, send, service_turn, skip, until};
use super::service::{are_there, run};

pub(crate) fn can_run(programs: &[&str]) -> bool {
    let mounted = tally_disk::probe().inspect_err(|why| skip(format_args!("no FUSE: {why}")));
    mounted.is_ok() && are_there(programs)
}

/// Redis hands every write to the kernel before it answers, so only a loss of power shows whether it syncs.
#[test]
#[ignore = "long: run with --ignored"]
fn redis_survives_a_loss_of_power_only_if_it_syncs() {
    if !can_run(&["redis-server"]) {
        return;
    }
    let _turn = service_turn();
    let sandbox = Sandbox::new();
    let lossy = run(&sandbox, "redis/power-loss", &[("APPENDFSYNC", Path::new("no"))]).expect(4);
    assert!(lossy.out.contains("before `blackout`"), "{}", lossy.out);
    super::service::redis_kept_all(run(
        &sandbox,
        "redis/power-loss",
        &[("APPENDFSYNC", Path::new("always"))],
    ));
}

/// etcd stops when its disk fails, which is no crash, and has everything when it is started again.
#[test]
#[ignore = "long: run with --ignored"]
fn etcd_keeps_what_it_acknowledged_on_a_failing_disk() {
    if !can_run(&["etcd"]) {
        return;
    }
    let _turn = service_turn();
    let done = run(&Sandbox::new(), "etcd/disk-faults", &[]).expect_of_run(0);
    for proof in ["were delayed", "bytes written", "lack of space", "with an error"] {
        assert!(done.out.contains(proof), "{proof}: {}", done.out);
    }
}

/// An experiment with a server that only reads its folder.
fn reader(sandbox: &Sandbox, kind: &str, seconds: u32) -> String {
    let text = format!(
        "version = 1\nname = \"x\"\nphases = {{ measure = \"{seconds}s\", drain = \"2s\" }}\n[target]\n\
         command = [\"python3\", \"-m\", \"http.server\", \"-b\", \"127.0.0.1\", \"-d\", \"{{{{ folder }}}}\", \"{{{{ port }}}}\"]\n\
         [[load]]\nname = \"a\"\npattern = \"constant\"\nrate = \"20/s\"\nrequest = \"GET /\"\n\
         [[fault]]\nname = \"f\"\nkind = \"{kind}\"\nat = \"0s\"\nfor = \"{seconds}s\"\n"
    );
    sandbox.write("x.toml", &text)
}

#[test]
fn a_disk_that_nobody_wrote_to_proves_nothing() {
    if !can_run(&["python3"]) {
        return;
    }
    let _turn = service_turn();
    let sandbox = Sandbox::new();
    for (kind, reported) in [
        ("disk-fail", "did not sync"),
        ("power-loss", "had written nothing"),
    ] {
        let done = sandbox
            .tally(&["run", "-v", &reader(&sandbox, kind, 1)])
            .expect(3);
        assert!(done.out.contains(reported), "{}", done.out);
    }
}

/// The server syncs a file with each request, and exits by itself at the tenth or at an error.
#[test]
fn only_an_error_of_the_disk_excuses_an_exit() {
    const SERVER: &str = r#"import http.server, os, sys
log = os.open(sys.argv[1] + "/log", os.O_WRONLY | os.O_CREAT | os.O_APPEND)
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        try:
            os.write(log, b"x")
            os.fsync(log)
        except OSError:
            os._exit(8)
        if sys.argv[3] == "disk-slow" and os.fstat(log).st_size == 10:
            os._exit(9)
        self.send_response(200)
        self.end_headers()
http.server.HTTPServer(("127.0.0.1", int(sys.argv[2])), Handler).serve_forever()
"#;
    if !can_run(&["python3"]) {
        return;
    }
    let _turn = service_turn();
    for (kind, delay, is_crash, reported) in [
        (
            "disk-slow",
            "delay = \"5ms\"",
            true,
            "ended by itself: exit code 9",
        ),
        (
            "disk-full",
            "",
            false,
            "exited after an error of its disk (exit code 8)",
        ),
    ] {
        let sandbox = Sandbox::new();
        let server = sandbox.write("server.py", SERVER);
        // The data directory is also the working directory, which is a template like the command.
        let text = format!(
            "version = 1\nname = \"x\"\nphases = {{ warmup = \"0s\", measure = \"4s\", drain = \"2s\" }}\n\
             [[program]]\nname = \"store\"\nworking_dir = \"{{{{ folder }}}}\"\n\
             command = [\"python3\", \"{server}\", \".\", \"{{{{ port }}}}\", \"{kind}\"]\n\
             [[load]]\nname = \"a\"\nrate = \"10/s\"\nrequest = \"GET /\"\n\
             [[fault]]\nname = \"f\"\nkind = \"{kind}\"\nat = \"200ms\"\nfor = \"2s\"\n{delay}\n"
        );
        let done = sandbox.tally(&["run", &sandbox.write("x.toml", &text)]);
        let words = done.out.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(words.contains(reported), "{}", done.out);
        assert_eq!(words.contains("FAIL"), is_crash, "{}", done.out);
    }
}

/// The program writes a log in its folder, and reads or writes a file behind the second of two links. Confirmed or not,
/// the outage lasts to the end of the load.
#[test]
fn a_power_loss_proves_nothing_about_writes_behind_a_link() {
    if !can_run(&["python3"]) {
        return;
    }
    let _turn = service_turn();
    for (access, exit) in [("cat", 0), ("echo new >", 3)] {
        let sandbox = Sandbox::new();
        let outside = sandbox.write("outside", "old");
        let script = format!(
            "cd \"$1\"; sleep 0.1; echo started > log; {access} w\nexec python3 -m http.server -b 127.0.0.1 \"$2\"\n"
        );
        let text = r#"version = 1
name = "x"
phases = { measure = "3s", drain = "2s" }
[[program]]
name = "store"
command = ["sh", "SCRIPT", "{{ folder }}", "{{ port }}"]
init = [["ln", "-s", "/dev/null", "{{ folder }}/a"], ["ln", "-s", "OUTSIDE", "{{ folder }}/w"]]
[[load]]
name = "a"
rate = "20/s"
request = "GET /"
[[fault]]
name = "f"
kind = "power-loss"
program = "store"
at = "500ms"
for = "2500ms"
[[expect]]
that = "success_rate < 50%"
"#;
        let text = text
            .replace("SCRIPT", &sandbox.write("store.sh", &script))
            .replace("OUTSIDE", &outside);
        let out = sandbox
            .tally(&["run", &sandbox.write("x.toml", &text)])
            .expect_of_run(exit)
            .out;
        assert_eq!(out.contains("./w links out of the folder"), exit == 3, "{out}");
        assert!(out.contains("held  success_rate"), "{out}");
    }
}

/// Logs each request in its folder, and reads that log at its start. It keeps its keys in the directory `sys.argv[3]`.
const KEY_STORE: &str = r#"
import http.server, os, sys
port, folder, data = sys.argv[1:]
os.chdir(data)
if os.path.exists(folder + "/log"): open(folder + "/log").read()
lines = open("keys", "a+")
lines.seek(0)
keys = set(lines.read().split())
class Handler(http.server.BaseHTTPRequestHandler):
    def log_message(self, *_):
        if self.command == "PUT":
            with open(folder + "/log", "a") as log: print(self.path, file=log, flush=True); os.fsync(log)
    def do_GET(self):
        key = self.path[1:]
        if self.command == "PUT":
            keys.add(key)
            print(key, file=lines, flush=True); os.fsync(lines)
        is_there = not key or key in keys
        self.send_response(200 if is_there else 404); self.end_headers()
        if is_there: self.wfile.write(key.encode())
    do_PUT = do_GET
http.server.HTTPServer.request_queue_size = 256
http.server.HTTPServer(("127.0.0.1", int(port)), Handler).serve_forever()
"#;

#[test]
fn a_log_in_the_folder_does_not_show_that_a_power_loss_reached_the_data() {
    if !can_run(&["python3"]) {
        return;
    }
    let _turn = service_turn();
    for (data, exit) in [("{{ folder }}", 0), ("elsewhere", 3)] {
        let sandbox = Sandbox::new();
        sandbox.write("store.py", KEY_STORE);
        std::fs::create_dir(sandbox.path("elsewhere")).unwrap();
        let text = r#"version = 1
name = "x"
phases = { warmup = "0s", measure = "2s", drain = "5s" }
target.command = ["python3", "store.py", "{{ port }}", "{{ folder }}", "DATA"]
load = [{ name = "put", users = 1, think = "50ms", request = "PUT /{{ id }}" }]
check = [{ name = "kept", when = "after", request = "GET /{{ id }}", that = "body == id" }]
fault = [{ name = "blackout", kind = "power-loss", at = "1s", for = "10ms" }]
expect = [{ that = "lost == 0" }]
"#;
        let file = sandbox.write("x.toml", &text.replace("DATA", data));
        let done = sandbox.tally(&["run", &file]).expect_of_run(exit);
        if exit == 3 {
            super::flow::says(&done, "the service still had the data");
        }
        sandbox.tally(&["check", "latest"]).expect(exit);
    }
}

/// Keeps a list in an SQLite database in the directory `sys.argv[1]`, and a log in `sys.argv[2]`.
const LIST_STORE: &str = r#"
import json, sqlite3, sys
db = sqlite3.connect(sys.argv[1] + "/db", isolation_level=None)
db.executescript("PRAGMA journal_mode = TRUNCATE; CREATE TABLE IF NOT EXISTS items (key, value INTEGER)")
log = open(sys.argv[2] + "/log", "a", buffering=1)
STATEMENTS = {
    "add": "INSERT INTO items VALUES (?, ?)",
    "list": "SELECT value FROM items WHERE key = ?",
    "take": "SELECT value FROM items WHERE key = ? ORDER BY rowid LIMIT 1",
    "clear": "DELETE FROM items",
}
for line in sys.stdin:
    call = json.loads(line)
    print(call["op"], file=log)
    value = [row[0] for row in db.execute(STATEMENTS.get(call["op"], "SELECT 1"), call["args"])]
    if call["op"] == "take":
        value = value[0] if value else None
        db.execute("DELETE FROM items WHERE key = ? AND value = ?", [*call["args"], value])
    if call["op"] == "clear": print(db.execute("SELECT changes()").fetchone()[0], file=open("cleared", "w"))
    print(json.dumps({"id": call["id"], "outcome": "ok", "value": value}), flush=True)
"#;

#[test]
#[ignore = "long: run with --ignored"]
fn models_and_scenarios_pass_a_power_loss_only_with_their_data_in_the_folder() {
    const SCENARIO: &str = r#"steps = [{ name = "add", request = "add {{ id }} 7", effect = "write" }]
teardown = [{ name = "clear", request = "clear" }]
[[check]]
name = "kept"
when = "after"
request = "list {{ id }}"
that = "json('$[0]') == 7""#;
    if !can_run(&["python3"]) {
        return;
    }
    let _turn = service_turn();
    for load in [
        "model = 'set'\nadd = 'add {{ key }} {{ value }}'\nread = 'list {{ key }}'",
        "model = 'queue'\nenqueue = 'add {{ key }} {{ value }}'\ndequeue = 'take {{ key }}'",
        SCENARIO,
    ] {
        for (data, exit) in [("{{ folder }}", 0), (".", 3)] {
            let sandbox = Sandbox::new();
            sandbox.write("store.py", LIST_STORE);
            let text = r#"version = 1
name = "x"
phases = { warmup = "0s", measure = "4s", drain = "2s" }
target.driver = ["python3", "store.py", "DATA", "{{ folder }}"]
fault = [{ name = "blackout", kind = "power-loss", at = "2s", for = "10ms" }]
[[load]]
name = "items"
rate = "20/s"
"#;
            let file = sandbox.write("x.toml", &(text.replace("DATA", data) + load));
            let done = sandbox.tally(&["run", &file]).expect_of_run(exit);
            if exit == 3 {
                super::flow::says(&done, "the service still had the data");
            }
            if load == SCENARIO {
                // The teardown meets the data that was tested.
                let cleared = std::fs::read_to_string(sandbox.path("cleared")).unwrap();
                assert_ne!(cleared.trim(), "0");
            }
        }
    }
}

/// Keeps locks in an SQLite database in the directory `sys.argv[1]`, and a log in `sys.argv[2]`.
const LOCK_STORE: &str = r#"
import json, sqlite3, sys
db = sqlite3.connect(sys.argv[1] + "/db", isolation_level=None)
db.executescript("PRAGMA journal_mode = TRUNCATE; CREATE TABLE IF NOT EXISTS locks (key PRIMARY KEY, owner)")
log = open(sys.argv[2] + "/log", "a", buffering=1)
STATEMENTS = {
    "take": "INSERT OR IGNORE INTO locks VALUES (?, ?)",
    "free": "DELETE FROM locks WHERE key = ? AND owner = ?",
}
for line in sys.stdin:
    call = json.loads(line)
    print(call["op"], file=log)
    value = db.execute(STATEMENTS.get(call["op"], "SELECT 1"), call["args"]).rowcount
    print(json.dumps({"id": call["id"], "outcome": "ok", "value": value}), flush=True)
"#;

#[test]
fn a_lock_passes_a_power_loss_only_if_it_is_kept_in_the_folder() {
    if !can_run(&["python3"]) {
        return;
    }
    let _turn = service_turn();
    for (data, exit) in [("{{ folder }}", 0), (".", 3)] {
        let sandbox = Sandbox::new();
        sandbox.write("store.py", LOCK_STORE);
        let text = r#"version = 1
name = "x"
phases = { warmup = "0s", measure = "5s", drain = "2s" }
target.driver = ["python3", "store.py", "DATA", "{{ folder }}"]
fault = [{ name = "blackout", kind = "power-loss", at = "2s", for = "10ms" }]
[[load]]
name = "locks"
users = 4
think = "20ms"
model = "lock"
acquire = { request = "take {{ key }} {{ value }}", applied = "body == 1" }
release = "free {{ key }} {{ value }}"
"#;
        let file = sandbox.write("x.toml", &text.replace("DATA", data));
        let done = sandbox.tally(&["run", &file]).expect_of_run(exit);
        if exit == 3 {
            super::flow::says(&done, "the service still had the data");
        }
    }
}

#[test]
fn no_mount_is_left_when_the_harness_is_killed() {
    if !can_run(&["python3"]) {
        return;
    }
    let _turn = service_turn();
    let sandbox = Sandbox::new();
    let folder = sandbox.path("runs").display().to_string();
    let is_mounted = || {
        std::fs::read_to_string("/proc/self/mounts")
            .unwrap()
            .contains(&folder)
    };
    let mut job = sandbox.start(&["run", "-v", &reader(&sandbox, "disk-full", 50)]);
    job.says("load ");
    assert!(is_mounted());
    send(job.process(), Signal::KILL);
    until("the end of the mount", || (!is_mounted()).then_some(()));
}

#[test]
#[ignore = "long: run with --ignored"]
fn a_full_disk_is_tested_only_by_a_restart() {
    const STORE: &str = r#"
import json, pathlib, sys
folder = pathlib.Path(sys.argv[1])
cache = {file.name: file.read_text() for file in folder.iterdir()}
for line in sys.stdin:
    call, outcome = json.loads(line), "ok"
    key = "".join(call["args"])
    if call["op"] == "put":
        cache[key] = key
        try:
            (folder / key).write_text(key)
        except OSError:
            outcome = sys.argv[2]
    print(json.dumps({"id": call["id"], "outcome": outcome, "value": cache.get(key)}), flush=True)
"#;
    const EXPERIMENT: &str = r#"version = 1
name = "x"
phases = { measure = "3s", drain = "5s" }
target.driver = ["python3", "-S", "store.py", "{{ folder }}", "ON_ERROR"]
load = [{ name = "a", rate = "20/s", request = "put {{ id }}" }]
check = [{ name = "kept", when = "after", request = "get {{ id }}", that = "body == id", within = "0s" }]
expect = [{ that = "lost == 0" }]
fault = [{ name = "full", kind = "disk-full", at = "200ms", for = "400ms" }, RESTART]"#;
    const KILL: &str = "{ name = 'crash', kind = 'kill', at = '900ms', for = '50ms' }";

    if !can_run(&["python3"]) {
        return;
    }
    let _turn = service_turn();
    let store = |on_error, restart| {
        let sandbox = Sandbox::new();
        sandbox.write("store.py", STORE);
        let text = EXPERIMENT
            .replace("ON_ERROR", on_error)
            .replace("RESTART", restart);
        sandbox.tally(&["run", &sandbox.write("x.toml", &text)])
    };

    super::flow::says(&store("ok", "").expect(3), "may have come from memory");
    store("ok", KILL).expect(4);
    store("fail", KILL).expect_of_run(0);
}

/// PostgreSQL can take five seconds to give up after a disk error.
#[test]
#[ignore = "long: run with --ignored"]
fn a_slow_exit_after_a_disk_error_is_no_crash() {
    const SERVER: &str = r#"
import http.server, os, pathlib, sys, time
port, folder, defect = sys.argv[1:]
assert defect == "none" or not os.listdir(folder)
pathlib.Path(folder, "data").touch()
class Handler(http.server.SimpleHTTPRequestHandler):
    def do_PUT(self):
        try:
            pathlib.Path(folder, "data").write_text("x")
        except OSError:
            self.server.server_close()
            time.sleep(4)
            os._exit(1)
        self.send_response(204)
        self.end_headers()
http.server.HTTPServer.request_queue_size = 256
http.server.HTTPServer(("127.0.0.1", int(port)), Handler).serve_forever()
"#;
    const EXPERIMENT: &str = r#"version = 1
name = "x"
phases.measure = "12s"
target.command = ["python3", "server.py", "{{ port }}", "{{ folder }}", "DEFECT"]
load = [{ name = "a", rate = "20/s", request = "PUT /" }]
fault = [{ name = "full", kind = "disk-full", at = "1s", for = "2s" }]"#;

    if !can_run(&["python3"]) {
        return;
    }
    let _turn = service_turn();
    let server = |defect| {
        let sandbox = Sandbox::new();
        sandbox.write("server.py", SERVER);
        sandbox.tally(&[
            "run",
            &sandbox.write("x.toml", &EXPERIMENT.replace("DEFECT", defect)),
        ])
    };

    server("none").expect_of_run(0);
    super::flow::says(&server("never-restarts").expect_of_run(1), "did not come back");
}
