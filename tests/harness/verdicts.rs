//! Verdicts on services over real sockets: a broken service never passes, and a correct one is never unsafe.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU32, Ordering};

use rustix::process::Signal;
use serde_json::Value;

use super::mock_server::{HANG_UP, MockServer, response};
use super::program::{Done, Sandbox, installed, send, service_turn, until};
use super::rehearsal::is_rehearsed;

/// Method, target and body of a request.
fn parts(request: &str) -> (&str, &str, &str) {
    let mut words = request.split(' ');
    let body = request.split_once("\r\n\r\n").unwrap().1;
    (words.next().unwrap(), words.next().unwrap(), body)
}

fn server(answer: impl Fn(&str, &str, &str) -> Vec<u8> + Send + Sync + 'static) -> MockServer {
    MockServer::on("127.0.0.1:0", move |request| {
        let (method, target, body) = parts(request);
        answer(method, target, body)
    })
}

fn status(code: u16) -> Vec<u8> {
    response(&format!("{code} X"), "", b"")
}

/// Twenty writes with a read-back; `check` has the further keys of that check, `rest` further tables.
fn writes(server: &MockServer, check: &str, rest: &str) -> String {
    format!(
        "version = 1\nname = 'writes'\nphases = {{ warmup = '0s', measure = '1s', drain = '2s' }}\n\
         target = {{ url = 'http://{}' }}\n\
         [[load]]\nname = 'write'\npattern = 'constant'\nrate = '20/s'\nrequest = 'PUT /items/{{{{ n }}}}'\nbody = 'v{{{{ n }}}}'\n\
         [[check]]\nname = 'kept'\nwhen = 'after'\nrequest = 'GET /items/{{{{ n }}}}'\n{check}\n\
         [[expect]]\nthat = 'lost == 0 && wrong == 0'\n{rest}",
        server.address
    )
}

fn run(sandbox: &Sandbox, text: &str) -> Done {
    let file = sandbox.write("case.toml", text);
    sandbox.tally(&["run", "-v", &file, "--progress", "plain"])
}

fn stored(sandbox: &Sandbox, file: &str) -> String {
    std::fs::read_to_string(sandbox.path(&format!("runs/latest/{file}"))).unwrap()
}

fn trial(sandbox: &Sandbox) -> Value {
    serde_json::from_str::<Value>(&stored(sandbox, "results.json")).unwrap()["trials"][0].take()
}

/// The result of the only checker.
fn validity(sandbox: &Sandbox) -> String {
    let checkers = trial(sandbox)["correctness"]["checkers"].take();
    checkers[0]["validity"].as_str().unwrap().to_owned()
}

#[test]
fn a_check_does_not_hide_an_error_status_unless_it_names_it() {
    let (sandbox, broken) = (Sandbox::new(), server(|_, _, _| response("500 X", "", b"{}")));
    let url = format!("http://{}/", broken.address);
    let load = |check| sandbox.tally(&["load", &url, "--rate", "20/s", "--for", "1s", "--check", check]);
    for check in ["duration < 600s", "!json('$.error')", "status != 404"] {
        let done = load(check).expect_of_run(1);
        assert!(done.out.contains("errors: status 500: 20"), "{}", done.out);
    }
    load("status == 500").expect_of_run(0);
}

#[test]
fn an_error_comes_with_the_start_of_a_response_and_a_reset_is_no_timeout() {
    let body = format!(
        "<b>postcode</b>\u{1b}[2J is required\nfor sesame-0123456789 {}THE END",
        "x".repeat(300)
    );
    let broken = server(move |_, target, _| {
        if target.ends_with('7') {
            HANG_UP.to_vec()
        } else {
            response("422 X", "", body.as_bytes())
        }
    });
    let (sandbox, url) = (Sandbox::new(), format!("http://{}/{{{{ n }}}}", broken.address));
    let header = "Authorization: Bearer sesame-0123456789";
    let done = sandbox.tally(&[
        "load", &url, "-d", "{}", "-H", header, "--rate", "10/s", "--for", "1s",
    ]);
    let page = stored(&sandbox, "report.html");
    for text in [&done.out, &page, &stored(&sandbox, "results.json")] {
        assert!(text.contains("postcode"), "{text}");
        for hidden in ["sesame", "THE END", "\u{1b}"] {
            assert!(!text.contains(hidden), "{hidden:?} in {text}");
        }
    }
    assert!(!page.contains("<b>postcode"));
    let counts = trial(&sandbox)["summary"]["windows"][0]["counts"].take();
    assert_eq!([&counts["reset"], &counts["timeout"]], [1, 1]);
    assert!(
        done.out.contains("connection reset: 1") && !done.out.contains("timeout"),
        "{}",
        done.out
    );
}

#[test]
fn a_missing_header_is_a_loss_only_if_the_service_sends_it_for_other_items() {
    for (is_ever_sent, code) in [(false, 3), (true, 4)] {
        let store = server(move |_, target, _| {
            let header = format!("X-Item: {}\r\n", target.rsplit('/').next().unwrap());
            let has_header = is_ever_sent && target != "/items/3";
            response("200 OK", if has_header { &header } else { "" }, b"fine")
        });
        let check = "that = \"header('x-item') == n && body == 'fine'\"\nwithin = '0s'";
        let sandbox = Sandbox::new();
        let done = run(&sandbox, &writes(&store, check, "")).expect(code);
        assert_eq!(
            stored(&sandbox, "results.json").contains("no response has had the header"),
            code == 3,
            "{}",
            done.out
        );
    }
}

#[test]
fn a_store_that_acknowledges_nothing_is_inconclusive() {
    for code in [503, 429, 307] {
        let (sandbox, store) = (
            Sandbox::new(),
            server(move |method, _, _| status(if method == "PUT" { code } else { 404 })),
        );
        let lenient = "[[check]]\nname = 'any'\nthat = 'duration < 600s || status == 429'\n\
                       [[expect]]\nthat = 'success_rate >= 0%'\n";
        let done = run(&sandbox, &writes(&store, "that = 'status == 200'", lenient)).expect(3);
        assert!(done.out.contains("had no write acknowledged"), "{}", done.out);
        assert!(!done.out.contains("clean"), "{}", done.out);
        sandbox.tally(&["check", "latest"]).expect(3);
    }
}

#[test]
fn a_run_without_expectations_in_which_nothing_succeeds_is_no_pass() {
    let (sandbox, broken) = (Sandbox::new(), server(|_, _, _| status(500)));
    let text = writes(&broken, "", "");
    let done = run(&sandbox, text.split("[[check]]").next().unwrap()).expect_of_run(1);
    assert!(done.out.contains("success_rate >= 99%"), "{}", done.out);
}

/// Ten iterations of a scenario with these keys, under an expectation that always holds.
fn scenario(server: &MockServer, keys: &str) -> String {
    format!(
        "version = 1\nname = 'shop'\nphases = {{ measure = '1s' }}\ntarget = {{ url = 'http://{}' }}\n\
         expect = [{{ that = 'success_rate >= 0%' }}]\n[[load]]\nname = 'buyer'\nrate = '10/s'\n{keys}",
        server.address
    )
}

#[test]
fn an_error_response_fails_a_check_about_the_status_and_no_other() {
    let count = AtomicU32::new(0);
    let flaky = server(move |_, target, _| {
        let fails = target == "/pay" && count.fetch_add(1, Ordering::Relaxed) % 2 == 1;
        status(if fails { 500 } else { 200 })
    });
    let sandbox = Sandbox::new();
    let pay = |check| {
        scenario(
            &flaky,
            &format!("steps = [{{ name = 'pay', request = 'POST /pay', check = '{check}' }}]"),
        )
    };
    let done = run(&sandbox, &pay("status == 200")).expect_of_run(1);
    assert!(done.out.contains("5 failed a check"), "{}", done.out);
    sandbox.tally(&["check", "latest"]).expect(1);
    run(&sandbox, &pay("size == 0")).expect_of_run(0);
    let coverage = trial(&sandbox)["correctness"]["checkers"][0]["coverage"][1].take();
    assert_eq!(coverage["situation"], "error responses that no check covers");
    assert_eq!(coverage["count"], 5);
}

#[test]
fn a_401_after_the_stated_lifetime_fails_no_check() {
    let count = AtomicU32::new(0);
    let logins = AtomicU32::new(0);
    let expiring = server(move |_, target, _| {
        // The first login lasts for three requests, and the second for ever.
        logins.fetch_add((target == "/login").into(), Ordering::Relaxed);
        let has_expired = target == "/orders"
            && count.fetch_add(1, Ordering::Relaxed) >= 3
            && logins.load(Ordering::Relaxed) == 1;
        status(if has_expired { 401 } else { 200 })
    });
    let keys = "session = '1ms'\nlogin = [{ request = 'POST /login', think = '1ms' }]\nsteps = [{ request = 'GET /orders', check = 'status == 200' }]";
    let done = run(&Sandbox::new(), &scenario(&expiring, keys)).expect_of_run(0);
    assert!(done.out.contains("status 401: 1"), "{}", done.out);
}

#[test]
fn a_scenario_whose_login_never_succeeds_is_no_pass() {
    let denying = server(|method, _, _| status(if method == "POST" { 403 } else { 200 }));
    let keys = "login = [{ request = 'GET /login' }, { name = 'submit', request = 'POST /login' }]\nsteps = [{ request = 'GET /orders' }]";
    let sandbox = Sandbox::new();
    run(&sandbox, &scenario(&denying, keys)).expect(3);
    assert_eq!(validity(&sandbox), "cannot_tell");
    assert!(stored(&sandbox, "check.json").contains("no successes of the step `buyer.submit`"));
}

/// The store shows each item of the load only to the second read.
#[test]
fn a_write_that_appears_late_fails_only_under_read_your_writes() {
    let late = || {
        let reads = Mutex::new(BTreeMap::<String, u32>::new());
        server(move |method, target, _| {
            let mut reads = reads.lock().unwrap();
            if method == "PUT" {
                reads.insert(target.to_owned(), u32::from(is_rehearsed(target)));
                return status(200);
            }
            let Some(count) = reads.get_mut(target) else {
                return status(404);
            };
            *count += 1;
            status(if *count == 1 { 404 } else { 200 })
        })
    };
    let (sandbox, check) = (Sandbox::new(), "that = 'status == 200'\nwithin = '1m'");
    let done = run(&sandbox, &writes(&late(), check, "")).expect_of_run(0);
    assert!(
        done.out.contains("0 lost") && done.out.contains("20 late"),
        "{}",
        done.out
    );
    let strict = format!("{check}\nread_your_writes = true");
    let done = run(&sandbox, &writes(&late(), &strict, "")).expect_of_run(1);
    assert!(done.out.contains("20 not visible at once"), "{}", done.out);
    run(
        &sandbox,
        &writes(&late(), "that = 'status == 200'\nwithin = '0s'", ""),
    )
    .expect(4);
}

#[test]
#[ignore = "long: run with --ignored"]
fn a_read_back_that_shows_nothing_is_cannot_tell() {
    let unreadable = [
        (
            response("301 X", "Location: /elsewhere\r\n", b""),
            "the status is 301",
        ),
        (response("405 X", "", b""), "the status is 405"),
        (
            response("200 X", "Content-Encoding: compress\r\n", b"\x1f\x9d"),
            "compress",
        ),
        (response("200 X", "", b"<html>Sign in</html>"), "not JSON"),
    ];
    for (answer, cause) in unreadable {
        let store = server(move |method, _, _| {
            if method == "PUT" {
                status(201)
            } else {
                answer.clone()
            }
        });
        let sandbox = Sandbox::new();
        let check = "that = \"json('$.n') == n\"\nwithin = '0s'";
        let done = run(&sandbox, &writes(&store, check, "")).expect(3);
        sandbox.tally(&["check", "latest"]).expect(3);
        let words = done.out.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(
            words.contains("never held") && words.contains(cause),
            "{}",
            done.out
        );
    }
}

#[test]
fn a_response_that_tally_cannot_decode_is_not_the_services_failure() {
    let opaque = server(|_, _, _| response("200 X", "Content-Encoding: compress\r\n", b"\x1f\x9d"));
    let (sandbox, url) = (Sandbox::new(), format!("http://{}/", opaque.address));
    let load = |check| sandbox.tally(&["load", &url, "--rate", "20/s", "--for", "1s", "--check", check]);
    let done = load("json('$.ok')").expect(3);
    assert!(done.out.contains("could not be evaluated: 20"), "{}", done.out);
    load("status == 200").expect_of_run(0);
}

/// The check says nothing about the status, and the loss is found all the same.
#[test]
fn a_lost_write_is_shown_with_both_requests_as_sent() {
    let store = server(|method, target, _| match (method, target) {
        ("GET", "/items/7") => response("404 X", "", b"no such item"),
        _ => status(200),
    });
    let sandbox = Sandbox::new();
    let done = run(&sandbox, &writes(&store, "that = 'duration < 600s'", "")).expect(4);
    let evidence = trial(&sandbox)["correctness"]["violations"][0]["evidence"].take();
    let expected = [("PUT /items/7 v7", "200"), ("GET /items/7", "404 no such item")];
    for (step, (request, answer)) in (0..).zip(expected) {
        let step: &Value = &evidence[step];
        assert_eq!(
            (step["request"].as_str(), step["response"].as_str()),
            (Some(request), Some(answer))
        );
        assert!(step["sent"].as_u64().unwrap() < step["done"].as_u64().unwrap());
        assert!(
            done.out.contains(&format!("{request} -> {answer}")),
            "{}",
            done.out
        );
    }
    assert!(stored(&sandbox, "report.html").contains("404 no such item"));
}

#[test]
fn a_read_back_of_items_that_replace_each_other_is_bad_input() {
    let (sandbox, store) = (Sandbox::new(), server(|_, _, _| status(200)));
    let shared = |check| writes(&store, check, "").replace("/items/{{ n }}", "/item");
    let done = run(&sandbox, &shared("that = 'status == 200 && body == n'")).expect(2);
    assert!((done.out + &done.err).contains("for several writes"));
    run(&sandbox, &shared("that = 'status == 200'")).expect(3);
}

/// Each write takes effect, its connection breaks, and its retry gets 409.
#[test]
fn a_refused_retry_does_not_undo_its_first_attempt() {
    let seen = Mutex::new(std::collections::BTreeSet::new());
    let store = server(move |_, target, _| {
        if seen.lock().unwrap().insert(target.to_owned()) {
            HANG_UP.to_vec()
        } else {
            status(409)
        }
    });
    let sandbox = Sandbox::new();
    let text =
        scenario(&store, "request = 'PUT /{{ n }}'").replace("' }\nexpect", "', attempts = 3 }\nexpect");
    run(&sandbox, &text);
    let history = std::fs::read(sandbox.path("runs/latest/trials/0001/history.jsonl.zst")).unwrap();
    let history = String::from_utf8(zstd::decode_all(&history[..]).unwrap()).unwrap();
    let refused: Vec<_> = history
        .lines()
        .filter(|line| line.contains(r#""status":409"#))
        .collect();
    assert!(!refused.is_empty(), "{history}");
    assert!(
        refused.iter().all(|line| line.contains(r#""fate":"info""#)),
        "{history}"
    );
}

#[test]
fn every_failure_has_a_counted_cause_in_the_terminal_the_page_and_the_json() {
    let broken = server(|_, target, _| match target[1..].parse::<u32>().map(|n| n % 4) {
        Ok(0) => Vec::new(),
        Ok(1) => status(503),
        Ok(2) => response("200 X", "", b"no"),
        _ => response("200 X", "", b"yes"),
    });
    let (sandbox, url) = (Sandbox::new(), format!("http://{}/{{{{ n }}}}", broken.address));
    let flags = [
        "--rate",
        "20/s",
        "--for",
        "1s",
        "--timeout",
        "4s",
        "--check",
        "body == 'yes'",
        "--progress",
        "plain",
    ];
    let done = sandbox
        .tally(&[&["load", url.as_str()][..], &flags].concat())
        .expect_of_run(1);
    let failures = trial(&sandbox)["summary"]["windows"][0]["failures"].take();
    let counted = |failure: &Value| {
        (
            failure["cause"].as_str().unwrap().to_owned(),
            failure["count"].as_u64().unwrap(),
        )
    };
    let counts: BTreeMap<_, _> = failures.as_array().unwrap().iter().map(counted).collect();
    assert_eq!(
        counts,
        ["check", "status", "timeout"]
            .map(|cause| (cause.to_owned(), 5))
            .into()
    );
    let page = stored(&sandbox, "report.html");
    for cause in ["timeout", "status 503", "failed check"] {
        assert!(
            done.out.contains(cause) && page.contains(cause),
            "{cause}: {}",
            done.out
        );
    }
    assert!(!page.contains("outside faults") && !page.contains("before the faults"));
}

#[test]
fn a_stopped_run_does_not_count_the_requests_that_never_came_due() {
    let (sandbox, store) = (Sandbox::new(), server(|_, _, _| status(200)));
    let text = writes(&store, "that = 'status == 200'", "").replace("measure = '1s'", "measure = '10m'");
    let job = sandbox.start(&["run", "-v", &sandbox.write("long.toml", &text)]);
    until("some requests", || (store.requests().len() > 10).then_some(()));
    send(job.process(), Signal::TERM);
    job.wait().expect(143);
    let counts = trial(&sandbox)["summary"]["windows"][0]["counts"].take();
    assert_eq!(counts["offered"], counts["answered"]);
}

/// Loses every write of the load. With a second argument, it fails for two seconds after the node on that port has gone, but only after five
/// more responses.
const FORGETFUL: &str = r#"
import socket, sys, time
from http.server import BaseHTTPRequestHandler, HTTPServer
since, until, kept = 0, None, set()
class Handler(BaseHTTPRequestHandler):
    def do_PUT(self):
        global since, until
        if int(self.path[1:]) > 2e9: kept.add(self.path)
        if len(sys.argv) > 2 and not since:
            try: socket.create_connection(("127.0.0.1", int(sys.argv[2]))).close()
            except OSError: since = 1
        elif since:
            since += 1
        if since == 6: until = time.monotonic() + 2
        self.send_response(503 if until and time.monotonic() < until else 200); self.end_headers()
    def do_GET(self): self.send_response(200 if self.path in kept else 404); self.end_headers()
    def log_message(self, *_): pass
HTTPServer.request_queue_size = 128
HTTPServer(("127.0.0.1", int(sys.argv[1])), Handler).serve_forever()
"#;

const PUTS: &str =
    "[[load]]\nname = 'write'\npattern = 'constant'\nrate = '20/s'\nrequest = 'PUT /{{ n }}'\n";

#[test]
fn a_loss_in_the_history_of_a_killed_run_is_unsafe() {
    if !installed(&["python3"]) {
        return;
    }
    let (_turn, sandbox) = (service_turn(), Sandbox::new());
    sandbox.write("store.py", FORGETFUL);
    let text = format!(
        "version = 1\nname = 'killed'\nphases = {{ warmup = '0s', measure = '10m' }}\n\
         target = {{ command = ['python3', 'store.py', '{{{{ port }}}}'] }}\n{PUTS}\
         [[check]]\nname = 'kept'\nwhen = 'after'\nrequest = 'GET /{{{{ n }}}}'\nthat = 'status == 200'\nwithin = '1s'\n\
         [[fault]]\nname = 'crash'\nkind = 'kill'\nat = '1s'\nfor = '200ms'\n"
    );
    let job = sandbox.start(&["run", "-v", &sandbox.write("killed.toml", &text)]);
    until("a proven loss", || {
        (sandbox.tally(&["check", "latest"]).code == 4).then_some(())
    });
    send(job.process(), Signal::KILL);
    drop(job);
    let done = sandbox.tally(&["check", "latest"]).expect(4);
    assert!(done.out.contains("lost: request "), "{}", done.out);
}

#[test]
fn recovery_is_the_end_of_the_outage_and_not_the_first_response() {
    if !installed(&["python3"]) {
        return;
    }
    let (_turn, sandbox) = (service_turn(), Sandbox::new());
    sandbox.write("store.py", FORGETFUL);
    let text = format!(
        "version = 1\nname = 'election'\nphases = {{ warmup = '0s', measure = '8s' }}\n\
         target = {{ command = ['python3', 'store.py', '{{{{ port }}}}', '{{{{ port.node }}}}'] }}\n\
         [[program]]\nname = 'node'\ncommand = ['python3', 'store.py', '{{{{ port }}}}']\n{PUTS}\
         [[fault]]\nname = 'crash'\nkind = 'kill'\nprogram = 'node'\nat = '1s'\nfor = '6s'\n"
    );
    run(&sandbox, &text).expect_of_run(0);
    // A lower bound, which no busy machine can break.
    let recovery = trial(&sandbox)["summary"]["faults"][0]["time_to_recover"].take();
    assert!(recovery.as_u64().unwrap() >= 2_000_000_000, "{recovery}");
}

/// A server that is ready after its restart, but fails every write for so many seconds.
fn restarts_broken(sandbox: &Sandbox, seconds: u32, rest: &str) -> Done {
    const SERVER: &str = r#"
import http.server, os, sys, time
until = time.time() + int(sys.argv[3]) * bool(os.listdir(sys.argv[2]))
class Handler(http.server.BaseHTTPRequestHandler):
    def do_PUT(self):
        open(sys.argv[2] + self.path, "w").close()
        self.do_GET()
    def do_GET(self):
        is_down = time.time() < until and self.path != "/"
        self.send_response(503 if is_down else 200 if os.path.exists(sys.argv[2] + self.path) else 404)
        self.end_headers()
http.server.HTTPServer.request_queue_size = 256
http.server.HTTPServer(("127.0.0.1", int(sys.argv[1])), Handler).serve_forever()
"#;
    sandbox.write("server.py", SERVER);
    let text = format!(
        "version = 1\nname = 'restart'\nphases = {{ measure = '3s', drain = '200ms' }}\n\
         target.command = ['python3', 'server.py', '{{{{ port }}}}', '{{{{ folder }}}}', '{seconds}']\n\
         load = [{{ name = 'put', rate = '20/s', request = 'PUT /{{{{ n }}}}' }}]\n\
         fault = [{{ name = 'crash', kind = 'kill', at = '1s', for = '10ms' }}]\n{rest}"
    );
    run(sandbox, &text)
}

#[test]
#[ignore = "long: run with --ignored"]
fn a_service_that_never_serves_again_fails_and_a_slow_one_is_awaited() {
    if !installed(&["python3"]) {
        return;
    }
    let (_turn, sandbox) = (service_turn(), Sandbox::new());
    let kept = "check = [{ name = 'kept', when = 'after', request = 'GET /{{ n }}', that = 'status == 200' }]\n\
                expect = [{ that = 'lost == 0' }]";
    let done = restarts_broken(&sandbox, 3_600, kept).expect_of_run(1);
    assert!(done.out.contains("1 outage beyond the deadline"), "{}", done.out);
    sandbox.tally(&["check", "latest"]).expect(1);
    restarts_broken(&sandbox, 4, kept).expect_of_run(0);
}

#[test]
fn a_dry_run_refuses_what_the_run_would() {
    let (sandbox, store) = (Sandbox::new(), server(|_, _, _| status(200)));
    sandbox.write("rows.csv", "key\n1\n");
    for (keys, reason) in [
        ("data = 'rows.csv'\nrequest = 'GET /{{ row.typo }}'", "typo"),
        (
            "model = 'set'\nread = 'GET /{{ key }}'\nadd = 'PUT /{{ key }}/{{ value }}'",
            "agents cannot",
        ),
    ] {
        let file = sandbox.write("case.toml", &scenario(&store, keys));
        let done = sandbox
            .tally(&["run", "-v", &file, "--dry-run", "--agents", "2"])
            .expect(2);
        assert!(done.err.contains(reason), "{}", done.err);
    }
}

#[test]
fn a_listing_does_not_take_one_id_for_another() {
    for dropped in ["/items/none", "/items/1"] {
        let all = Mutex::new(String::new());
        let store = server(move |_, target, body| {
            let mut all = all.lock().unwrap();
            all.extend((target != dropped).then_some(body));
            response("200 OK", "", all.as_bytes())
        });
        let text = writes(&store, "that = 'body contains id'", "")
            .replace("v{{ n }}", "{{ id }},")
            .replace("GET /items/{{ n }}", "GET /items");
        let (sandbox, lost) = (Sandbox::new(), i32::from(dropped == "/items/1"));
        run(&sandbox, &text).expect_of_run(4 * lost);
        assert_eq!(trial(&sandbox)["correctness"]["lost"], lost);
    }
}

#[test]
fn another_status_of_success_is_no_wrong_value() {
    let store = server(|_, _, _| response("207 Multi-Status", "", b"<found/>"));
    let done = run(&Sandbox::new(), &writes(&store, "that = 'status == 200'", "")).expect(3);
    assert!(done.out.contains("207"), "{}", done.out);
}

#[test]
fn a_read_back_of_the_body_of_a_head_request_is_bad_input() {
    let store = server(|_, _, _| status(200));
    let text = writes(&store, "that = 'body contains id'", "").replace("GET ", "HEAD ");
    let done = run(&Sandbox::new(), &text).expect(2);
    assert!((done.out + &done.err).contains("read back with GET"));
}
