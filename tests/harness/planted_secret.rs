//! The canary test: a made-up secret is planted at every entrance, in each usual spelling, and all output and every file that is
//! left are searched for it. `compose-secrets` and `pods-secrets` in tests/nodes/run do the same for containers, and
//! `random_secrets.rs` for names and places that nobody has listed.

use std::path::Path;

use rustix::process::Signal;

use super::mock_server::{MockServer, response};
use super::program::{Sandbox, installed, send, service_turn, until};
use super::secrets::text_of;

/// Every planted secret begins with this, and ends differently, so that finding one does not mask another. A few have only
/// letters, like the names that masking must spare.
const CORE: &str = "Wombat";

/// Logs its arguments, variables and file, and repeats each request in the response. At each `/refused`, it loses all writes.
const ECHO: &str = r#"
import http.server, os, sys
print(sys.argv, os.environ, open(sys.argv[2] + "/conf").read(), flush=True)
if os.environ.get("CRASHES"): sys.exit(f"bad settings: {sys.argv[3:]}")
items = set()
class Echo(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0))) + f" {self.path} {self.headers}".encode()
        if self.path.startswith("/users"): items.add("/item/" + self.path.split("id=")[1])
        if self.path == "/refused": items.clear()
        is_missing = self.path.startswith(("/item", "/refused")) and self.path.split("?")[0] not in items
        self.send_response(404 if is_missing else 200)
        self.send_header("Content-Length", str(len(body))); self.end_headers(); self.wfile.write(body)
    do_POST = do_GET
    def log_message(self, *_): pass
http.server.ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Echo).serve_forever()
"#;

const EXPERIMENT: &str = r#"
version = 1
name = "planted"
phases = { warmup = "0s", measure = "300ms", drain = "5s" }
[target]
program = "echo"
headers = { authorization = "Bearer SECRET", x-api-key = "SECRET", cookie = "sid=SECRET", x-own = "{{ env.PLANTED }}", x-upstream = "Bearer SECRET", x-assertion = "eyJhbGciOiJub25lIn0.SECRET.c2ln" }
[[program]]
name = "echo"
command = ["python3", "echo.py", "{{ port }}", "{{ folder }}", "--password", "SECRET", "-u", "ann:SECRET", "-H", "Authorization: Bearer SECRET", "--requirepass=SECRET", "pg://ann:SECRET@db/x", "host=db password=SECRET", "--jwt-secret", "SECRET", "--db-password", "Wombatflag"]
environment = { OLD_PASSWORD = "Wombatword", PGPASSWORD = "SECRET", DB_PASS = "SECRET", MYSQL_PWD = "SECRET", CACHE = "redis://:SECRET@cache", SECRET_KEY_BASE = "SECRET", STRIPE_KEY = "SECRET", PAYMENTS = "sk_test_SECRET000000" }
files = { conf = "requirepass SECRET\npassword = SECRET\ndb:\n  password: SECRET\nsecret=SECRET\nport=1", "key.pem" = "-----BEGIN EC PRIVATE KEY-----\nSECRET\n-----END EC PRIVATE KEY-----" }
[[load]]
name = "form"
rate = "10/s"
data = "users.csv"
request = "POST /users?api_key=SECRET&id={{ id }}"
form = { password = "{{ row.password }}", client_secret = "SECRET" }
[[load]]
name = "json"
rate = "10/s"
data = "users.jsonl"
request = "POST /refused"
body = '{"token": "{{ row.token }}", "password": "SECRET"}'
[[load]]
name = "file"
rate = "10/s"
request = "POST /refused"
body_file = "body.json"
[[check]]
name = "kept"
load = "form"
when = "after"
within = "0s"
request = "GET /item/{{ id }}?p={{ row.password }}"
that = "status == 200"
"#;

/// The places that [`EXPERIMENT`] lacks: roles, setup, scenarios, lists of requests, commands of faults, and arms.
const OTHER_PLACES: &str = r#"
version = 1
name = "others"
phases = { warmup = "0s", measure = "1s", drain = "5s" }
target = { program = "echo", ready = "GET /?token=SECRET&own={{ env.PLANTED }}" }
[[program]]
name = "echo"
command = ["python3", "echo.py", "{{ port }}", "{{ folder }}"]
files = { conf = "" }
roles.leader = { request = "GET /?token=SECRET", that = "status == 200" }
setup = [{ command = ["echo", "--password", "SECRET"] }]
[[load]]
name = "user"
rate = "5/s"
login = { request = "POST /login", form = { password = "SECRET" } }
steps = [{ name = "a", set.basic = "SECRET", headers.authorization = "Basic {{ basic }}", request = "GET /?api_key=SECRET", check = "body == 'other'" }]
[[load]]
name = "listed"
rate = "5/s"
requests = [{ request = "GET /a?token=SECRET" }, { request = "GET /b?token=SECRET" }]
[[fault]]
name = "own"
kind = "command"
do = ["sh", "-c", "echo password=SECRET; touch {{ folder }}/flag"]
undo = ["sh", "-c", "echo --token SECRET; rm -f {{ folder }}/flag"]
proof = ["test", "-e", "{{ folder }}/flag"]
at = "0s"
for = "100ms"
[compare.arms]
old.target.headers.x-api-key = "SECRET"
new.target.headers.x-api-key = "SECRET"
"#;

/// A driver that prints its settings instead of a completion.
const DRIVER: &str = r#"
version = 1
name = "driver"
phases = { measure = "1s" }
target = { driver = ["sh", "-c", "echo $DB_PASSWORD $1; cat", "--token", "SECRET"], environment.DB_PASSWORD = "SECRET" }
load = [{ name = "get", rate = "5/s", request = "AUTH SECRET" }]
"#;

/// The command lines, with `|` between their words, and their exit codes.
const COMMANDS: &[(&str, i32)] = &[
    ("validate|keys.toml|url.toml|pg.toml|open.toml", 2),
    ("validate|--json|keys.toml|url.toml|pg.toml|open.toml", 2),
    ("validate|x.toml|--json", 0),
    ("explain|x.toml", 0),
    ("import|curl.sh", 0),
    ("load|http://ann:SECRET@SERVER/", 2),
    (
        "load|http://SERVER/?token=SECRET|-H|Authorization: Bearer SECRET|--rate|fast",
        2,
    ),
    ("load|http://SERVER/|redis://:SECRET@SERVER|--json", 2),
    ("run|x.toml|--set|target.password=SECRET", 2),
    (
        "load|http://SERVER/|--targets|listed.txt|--for|200ms|--rate|10/s|-vv",
        0,
    ),
    ("run|x.toml|--dry-run", 0),
    ("run|x.toml|--once|-vv", 1),
    ("run|x.toml|--once|--json", 1),
    ("run|crash.toml|--junit|jobs/crash.xml|-vv", 6),
    ("run|crash.toml|--once|--progress|json", 6),
    ("run|absent.toml|--junit|jobs/absent.xml", 6),
    (
        "load|http://SERVER/?token=SECRET|-H|X-Api-Key: SECRET|--for|200ms|--rate|10/s|-vv",
        0,
    ),
    (
        "run|x.toml|--set|target.headers.x-token=SECRET|--junit|jobs/junit.xml|--json",
        4,
    ),
    ("check|latest", 4),
    ("report|latest", 0),
    ("report|latest|--format|markdown", 0),
    ("report|latest|--out|jobs/page.html|--json", 0),
    ("report|latest|--format|junit", 0),
    ("export|latest", 2),
    ("hpa-replay|latest", 2),
    ("run|others.toml|--trials|1|--dry-run", 0),
    ("run|others.toml|--trials|1|--junit|jobs/arms.xml|-vv", 1),
    ("compare|latest|--out|jobs/compared", 0),
    ("run|crash.toml|--find-rate|--set|phases.measure=2s", 6),
    ("run|x.toml|--agents|2", 4),
    ("run|driver.toml|-vv", 2),
    ("doctor|keys.toml", 2),
    ("down|keys.toml", 2),
    ("up|keys.toml", 2),
    ("sim|keys.toml", 2),
    ("hunt|keys.toml", 2),
    ("hunt|crash.toml", 6),
    ("hunt|x.toml|--for|0s|--shrink-for|0s", 4),
];

/// Replaces each `SECRET` with another secret, except at the start of a name.
fn plant(text: &str, number: &mut u32) -> String {
    let mut parts = text.split("SECRET");
    let first = parts.next().unwrap().to_owned();
    parts.fold(first, |text, part| {
        if part.starts_with('_') {
            return format!("{text}SECRET{part}");
        }
        *number += 1;
        format!("{text}{CORE}x{number}{part}")
    })
}

#[test]
fn no_command_repeats_a_secret_of_a_command_line_that_it_refuses() {
    let sandbox = Sandbox::new();
    sandbox.tally(&["manual", "pages"]).expect(0);
    let pages = sandbox.files("pages");
    let commands: Vec<&str> = pages
        .iter()
        .filter_map(|page| page.file_stem()?.to_str()?.strip_prefix("tally-"))
        .collect();
    assert!(commands.contains(&"hunt"), "{commands:?}");

    let (url, flag) = (
        format!("redis://:{CORE}x1@127.0.0.1"),
        format!("--jwt-secret={CORE}x2"),
    );
    for command in commands {
        let done = sandbox.tally(&[command, &url, &flag]).expect(2);
        let printed = done.out + &done.err;
        assert!(!printed.contains(CORE), "{command}: {printed}");
    }
}

#[test]
#[ignore = "long: run with --ignored"]
fn a_planted_secret_is_in_no_output() {
    if !installed(&["python3"]) {
        return;
    }
    let (_turn, sandbox, mut number) = (service_turn(), Sandbox::new(), 100);
    let server = MockServer::on("127.0.0.1:0", |_| response("200 OK", "", b""));
    let address = server.address.to_string();
    // Every line is wrong, or beside a wrong one, so that diagnostics quote it.
    let unknown_keys = EXPERIMENT.lines().fold(String::new(), |text, line| {
        format!("{text}{line}\nunknown{} = 1\n", text.len())
    });
    let target = |keys| format!("version = 1\nname = 'x'\n[target]\n{keys}\nunknown = 1");
    for (name, text) in [
        ("echo.py", ECHO),
        ("users.csv", "name,password\nann,SECRET\nbob,SECRET\n"),
        ("users.jsonl", r#"{"token": "SECRET"}"#),
        ("body.json", r#"{"password": "SECRET"}"#),
        ("x.toml", EXPERIMENT),
        ("others.toml", OTHER_PLACES),
        ("driver.toml", DRIVER),
        (
            "listed.txt",
            "GET http://SERVER/?token=SECRET\nX-Api-Key: SECRET\n",
        ),
        ("keys.toml", &unknown_keys),
        (
            "crash.toml",
            &EXPERIMENT.replace("environment = {", "environment = { CRASHES = '1',"),
        ),
        ("absent.toml", &EXPERIMENT.replace("\"python3\"", "\"./absent\"")),
        ("url.toml", &target("url = 'http://ann:SECRET@SERVER'")),
        (
            "pg.toml",
            &target("url = 'postgres://ann:a/SECRET@SERVER/x?password=SECRET'"),
        ),
        ("open.toml", &target("password = \"SECRET")),
        (
            "curl.sh",
            "curl -u ann:SECRET -H 'X-Api-Key: SECRET' http://SERVER/?token=SECRET\n",
        ),
    ] {
        sandbox.write(name, &plant(text, &mut number).replace("SERVER", &address));
    }
    let variable = format!("{CORE}1env");
    let environment = [("PLANTED", Path::new(&variable))];
    for &(command, code) in COMMANDS {
        let command = plant(command, &mut number).replace("SERVER", &address);
        let words: Vec<&str> = command.split('|').collect();
        let done = sandbox.start_with(&words, &environment).wait();
        if words[0] == "load" && code == 0 {
            done.expect_of_run(code);
        } else {
            done.expect(code);
        }
    }
    let log = text_of(&sandbox.path("runs/planted/latest/trials/0001/logs/echo.log"));
    assert!(log.contains("requirepass {{ env.TALLY_"), "{log}");

    // An interrupted run still reads back, and its lost writes outrank the signal.
    for (signal, code) in [(Signal::TERM, 4), (Signal::KILL, 137)] {
        let mut job = sandbox.start_with(&["run", "x.toml", "--set", "phases.measure=60s"], &environment);
        job.says("  sent ");
        send(job.process(), signal);
        job.wait().expect(code);
        until("the end of the programs", || {
            sandbox.members().is_empty().then_some(())
        });
        sandbox.tally(&["report", "latest"]).expect(0);
        sandbox.tally(&["check", "latest"]);
    }

    let mut outputs = ["runs", "jobs", "temporary"]
        .map(|folder| sandbox.files(folder))
        .concat();
    outputs.push(sandbox.path("x-shrunk.toml"));
    // The data of programs is private, and stays as it is.
    let is_data = |file: &Path| file.iter().any(|part| part == "data-0001");
    let mut leaks = Vec::new();
    for file in outputs.iter().filter(|file| file.is_file() && !is_data(file)) {
        let text = text_of(file);
        let lines = text.lines().filter(|line| line.contains(CORE));
        leaks.extend(
            lines
                .take(3)
                .map(|line| format!("{}: {line:.400}", file.display())),
        );
    }
    assert!(leaks.is_empty(), "{leaks:#?}");
    sandbox.tally(&["validate", "x-shrunk.toml"]).expect(0);
}
