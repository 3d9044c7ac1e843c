//! No secret reaches a terminal or a record, however the service repeats it, and masking changes no verdict.

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use tally_history::{FrameDecoder, FrameReader};

use super::mock_server::{MockServer, response};
use super::program::{Done, Sandbox, installed, service_turn};
use super::scenarios;

/// Every encoding of it but base64 contains [`CORE`].
const TOKEN: &str = "a/b+\"sesame42x\"<&>";
const CORE: &str = "sesame42x";
/// Of `TOKEN`, and of `ann:TOKEN`.
const BASE64: [&str; 2] = ["YS9iKyJzZXNhbWU0MngiPCY+", "EvYisic2VzYW1lNDJ4IjwmP"];

/// Repeats the header `X-Token` in five encodings, in its response and its log. `/die` makes it exit.
const ECHO: &str = r#"
import base64, html, http.server, json, os, sys, threading, urllib.parse
log = threading.Lock()
class Echo(http.server.BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        token = self.headers.get("X-Token", "")
        forms = [token, json.dumps(token), urllib.parse.quote(token), html.escape(token)]
        forms += [base64.b64encode(text.encode()).decode() for text in (token, "ann:" + token)]
        body = " ".join(forms)
        with log:
            for letter in body + "\n":
                os.write(1, letter.encode())
            if self.path == "/die":
                os._exit(3)
        self.send_response(200); self.send_header("Content-Length", str(len(body))); self.end_headers()
        self.wfile.write(body.encode())
http.server.ThreadingHTTPServer.request_queue_size = 128
http.server.ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Echo).serve_forever()
"#;

/// The text of a file; histories are decompressed.
pub(crate) fn text_of(file: &Path) -> String {
    if file.extension().is_none_or(|extension| extension != "zst") {
        return String::from_utf8_lossy(&std::fs::read(file).unwrap()).into_owned();
    }
    let (mut frames, mut decoder) = (FrameReader::open(file).unwrap(), FrameDecoder::new().unwrap());
    let mut text = String::new();
    while let Some(frame) = frames.next_frame().unwrap() {
        text.push_str(&String::from_utf8_lossy(decoder.text(&frame, file).unwrap()));
    }
    text
}

/// Fails if one of `secrets` is in a run or in the output of any command so far.
pub(super) fn assert_hidden(sandbox: &Sandbox, secrets: &[&str]) {
    let files = ["runs", "jobs"].map(|folder| sandbox.files(folder)).concat();
    assert!(files.iter().any(|file| file.ends_with("history.jsonl.zst")));
    for file in files.iter().filter(|file| file.is_file()) {
        let text = text_of(file);
        for secret in secrets {
            let line = text.lines().find(|line| line.contains(secret));
            assert!(line.is_none(), "{}: {line:?}", file.display());
        }
    }
}

fn run_with_token(sandbox: &Sandbox, arguments: &[&str]) -> Done {
    sandbox
        .start_with(arguments, &[("TOKEN", Path::new(TOKEN))])
        .wait()
}

#[test]
fn the_value_of_a_variable_is_in_no_record() {
    if !installed(&["python3"]) {
        return;
    }
    let _turn = service_turn();
    for (path, that, flags) in [
        ("/", "body == env.TOKEN", &["--progress", "plain"][..]),
        (
            "/",
            "body contains 'welcome'",
            &["--agents", "2", "--json", "--progress", "json"],
        ),
        ("/die", "status == 200", &[]),
    ] {
        let sandbox = Sandbox::new();
        sandbox.write("echo.py", ECHO);
        let text = format!(
            r#"
version = 1
name = "echo"
phases = {{ warmup = "0s", measure = "1s", drain = "10s" }}
target = {{ command = ["python3", "echo.py", "{{{{ port }}}}"], headers = {{ x-token = "{{{{ env.TOKEN }}}}" }} }}
load = [{{ name = "get", pattern = "constant", rate = "10/s", request = "GET {path}" }}]
check = [{{ name = "greets", that = "{that}" }}]
"#
        );
        let file = sandbox.write("echo.toml", &text);
        let arguments = [&["run", &file, "--junit", "jobs/junit.xml"], flags].concat();
        let done = run_with_token(&sandbox, &arguments).expect_of_run(1);
        assert!(done.out.contains("env.TOKEN"), "{}", done.out);
        sandbox
            .tally(&["report", "latest", "--format", "markdown"])
            .expect(0);
        sandbox.tally(&["check", "latest"]);
        assert_hidden(&sandbox, &[CORE, BASE64[0], BASE64[1]]);
        let log = text_of(&sandbox.path("runs/latest/trials/0001/logs/service.log"));
        assert!(
            log.contains("{{ env.TOKEN }} \"{{ env.TOKEN | escaped }}\""),
            "{log}"
        );
    }
}

#[test]
fn typed_credentials_are_not_stored_and_the_run_can_be_repeated() {
    let _turn = service_turn();
    let sandbox = Sandbox::new();
    let server = MockServer::on("127.0.0.1:0", |request| {
        let is_known =
            request.contains("Bearer sesame42x\r\n") && request.contains("?api_key=k3y%2Fk3y%2Fk3y ");
        response(if is_known { "200 OK" } else { "401 Unauthorized" }, "", b"")
    });
    let url = format!("http://{}/?api_key=k3y%2Fk3y%2Fk3y", server.address);
    let header = "Authorization: Bearer sesame42x";
    let done = sandbox.tally(&["load", &url, "--for", "1s", "--rate", "10/s", "-H", header]);
    assert!(
        done.err.contains("set TALLY_AUTHORIZATION and TALLY_API_KEY"),
        "{}",
        done.err
    );
    done.expect_of_run(0);
    assert_hidden(&sandbox, &[CORE, "k3y"]);

    let folder = sandbox.path("runs/latest").canonicalize().unwrap();
    for private in [
        "",
        "trials",
        "experiment.toml",
        "run.json",
        "repro.sh",
        "report.html",
    ] {
        let mode = folder.join(private).metadata().unwrap().permissions().mode();
        assert_eq!(mode & 0o077, 0, "{private}");
    }

    let stored = folder.join("experiment.toml").display().to_string();
    let refused = sandbox.tally(&["run", &stored]).expect(2);
    assert!(refused.err.contains("TALLY_AUTHORIZATION"), "{}", refused.err);
    let variables = [
        ("TALLY_AUTHORIZATION", Path::new(CORE)),
        ("TALLY_API_KEY", Path::new("k3y/k3y/k3y")),
    ];
    sandbox
        .start_with(&["run", &stored], &variables)
        .wait()
        .expect_of_run(0);
    assert_hidden(&sandbox, &[CORE, "k3y"]);
}

#[test]
fn credentials_of_arms_and_of_set_are_not_stored() {
    let _turn = service_turn();
    let sandbox = Sandbox::new();
    let server = MockServer::on("127.0.0.1:0", |_| response("200 OK", "", b""));
    let text = format!(
        r#"
version = 1
name = "keys"
phases = {{ warmup = "0s", measure = "1s", drain = "10s" }}
target = {{ url = "http://{}" }}
load = [{{ name = "get", pattern = "constant", rate = "10/s", request = "GET /" }}]
[compare.arms]
old.target.headers.x-api-key = "old-sesame42x"
new.target.headers.x-api-key = "new-sesame42x"
"#,
        server.address
    );
    let file = sandbox.write("keys.toml", &text);
    let set = "target.headers.x-token=set-sesame42x";
    sandbox
        .tally(&["run", &file, "--trials", "1", "--set", set])
        .expect_of_run(0);
    assert_hidden(&sandbox, &[CORE]);

    let files = sandbox.files("runs/comparisons");
    let script = files.iter().find(|file| file.ends_with("repro.sh")).unwrap();
    let mut again = std::process::Command::new("sh");
    let variables = ["TALLY_X_TOKEN", "TALLY_X_API_KEY", "TALLY_X_API_KEY_2"];
    let again = again
        .arg(script)
        .envs(variables.map(|name| (name, "repeated1")))
        .env_remove("TALLY_RUNS_DIR");
    let again = again.output().unwrap();
    let repeated = |request: &String| request.matches(": repeated1\r\n").count() == 2;
    assert!(server.requests().iter().any(repeated), "{again:?}");
}

#[test]
fn a_value_that_is_sent_as_a_credential_is_masked_under_any_name() {
    let sandbox = Sandbox::new();
    let server = MockServer::on("127.0.0.1:0", |request| {
        response("500 X", "", scenarios::parts(request).2.as_bytes())
    });
    sandbox.write("rows.csv", "who,p\nann,sesame42x-row\n");
    let load = r#"iterations = 1
data = "rows.csv"
on_failure = "continue"
set.basic = "ann:sesame42x-a"
set.mixed = "{{ row.who }}:sesame42x-b"
set.first = "sesame42x-c"
set.second = "{{ first }}"
set.all = [{ who = "visible-1", p = "sesame42x-d" }]
set.one = "{{ all | pick }}"
steps = [
  { request = "/a", headers = { authorization = "Basic {{ basic | base64 }}", cookie = "sid=sesame42x-e; who={{ row.who }}" } },
  { request = "POST /b", headers.authorization = "Basic {{ mixed | base64 }}", form.password = "{{ second }}" },
  { request = "POST /c", body = { user = "{{ one.who }}", password = "{{ one.p }}", token = "{{ row.p }}" } },
  { request = "/d?api_key={{ k }}", each.k = ["sesame42x-f", "sesame42x-g"] },
  { request = "POST /e", multipart = [{ name = "password", value = "sesame42x-h" }] },
]
[[load]]
name = "plain"
iterations = 1
data = "rows.csv"
request = "POST /f"
form.password = "{{ row.p }}""#;
    scenarios::run(&sandbox, &server, load, super::flow::UNHURRIED).expect_of_run(1);
    assert!(server.requests().concat().contains("Basic YW5uOnNlc2FtZTQyeC1h"));
    let stored = "runs/latest/experiment.toml";
    assert!(text_of(&sandbox.path(stored)).contains("visible-1"));
    sandbox.tally(&["validate", stored]).expect(0);
    assert_hidden(&sandbox, &[CORE]);
}

#[test]
fn a_run_refers_to_files_with_credentials_and_can_be_repeated() {
    let (_turn, sandbox) = (service_turn(), Sandbox::new());
    let server = MockServer::on("127.0.0.1:0", |_| response("200 OK", "", b""));
    let address = server.address;
    sandbox.write("users.csv", "user,password\nann,opensesame\n");
    sandbox.write("items.csv", "item\n7\n");
    sandbox.write("body.json", r#"{"client_secret": "body-sesame42x"}"#);
    sandbox.write(
        "listed.txt",
        &format!("GET http://{address}/\nX-Door: q7Zr4Lm9sesame\n"),
    );
    let text = format!(
        "version = 1\nname = 'files'\nphases = {{ measure = '300ms' }}\ntarget.url = 'http://{address}'\nload = [\n\
         {{ name = 'a', rate = '10/s', data = 'users.csv', request = 'POST /', body = '{{{{ row.password }}}}' }},\n\
         {{ name = 'b', rate = '10/s', data = 'items.csv', request = 'POST /{{{{ row.item }}}}', body_file = 'body.json' }},\n\
         {{ name = 'c', rate = '10/s', targets = 'listed.txt' }},\n]"
    );
    sandbox
        .tally(&["run", &sandbox.write("x.toml", &text)])
        .expect_of_run(0);
    assert!(sandbox.path("runs/files/latest/files/items.csv").exists());

    let sent = || {
        server
            .requests()
            .iter()
            .filter(|request| request.ends_with("opensesame"))
            .count()
    };
    let sent_by_first = sent();
    sandbox
        .tally(&["run", "runs/files/latest/experiment.toml"])
        .expect_of_run(0);
    assert!(sent() > sent_by_first);
    assert_hidden(&sandbox, &["sesame"]);
}
