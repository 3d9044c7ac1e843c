//! The service's own metrics are stored, drawn and judged. A scrape that fails is a gap.

use std::sync::atomic::{AtomicU32, Ordering};

use super::mock_server::{MockServer, response};
use super::program::{Done, Sandbox, service_turn};
use super::service::are_there;

/// Counts its requests, and has 7 and 5 jobs waiting.
const SERVER: &str = r#"
import http.server, sys
served = 0
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        global served
        served += self.path == "/work"
        text = f'# TYPE served_total counter\nserved_total {served}\nwaiting{{queue="mail"}} 7\nwaiting{{queue="sms"}} 5\n'
        self.send_response(200)
        self.send_header("content-length", len(text))
        self.end_headers()
        self.wfile.write(text.encode())
http.server.HTTPServer(("127.0.0.1", int(sys.argv[1])), Handler).serve_forever()
"#;

fn run(sandbox: &Sandbox, target: &str, scrape: &str, rest: &str) -> Done {
    let text = format!(
        "version = 1\nname = 'shop'\nphases = {{ warmup = '0s', measure = '3s' }}\n[target]\n{target}\n\
         [[load]]\nname = 'work'\nrate = '20/s'\nrequest = 'GET /work'\n[[scrape]]\nevery = '200ms'\n{scrape}\n{rest}"
    );
    sandbox.tally(&["run", &sandbox.write("shop.toml", &text)])
}

fn expect(conditions: &[&str]) -> String {
    let tables = conditions
        .iter()
        .map(|that| format!("[[expect]]\nthat = '{that}'\n"));
    tables.collect::<Vec<_>>().concat()
}

fn words(done: &Done) -> String {
    done.out.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
fn a_kill_leaves_a_gap_and_no_zero() {
    let (_turn, sandbox) = (service_turn(), Sandbox::new());
    if !are_there(&["python3"]) {
        return;
    }
    sandbox.write("server.py", SERVER);
    let done = run(
        &sandbox,
        "command = ['python3', 'server.py', '{{ port }}']",
        "url = 'http://127.0.0.1:{{ port }}/metrics'\nmetric.all = 'waiting'\nmetric.mail = 'waiting{queue=\"mail\"}'\n\
         metric.served = 'rate(served_total)'",
        &(expect(&[
            "min(metric.all) == 12",
            "max(metric.mail) == 7",
            "min(metric.served) >= 0",
        ]) + "[[fault]]\nname = 'crash'\nkind = 'kill'\nat = '0.7s'\nfor = '1.3s'"),
    );
    done.expect_of_run(0);

    let scrapes =
        std::fs::read_to_string(sandbox.path("runs/shop/latest/trials/0001/scrapes.jsonl")).unwrap();
    assert!(
        scrapes.contains(r#""all":null"#) && scrapes.contains(r#""all":12.0"#),
        "{scrapes}"
    );
    let page = std::fs::read_to_string(sandbox.path("runs/shop/latest/report.html")).unwrap();
    assert!(page.contains("metric.served"));
}

/// A server whose every scrape from number `fails_from` on fails.
fn failing(fails_from: u32) -> MockServer {
    let scrapes = AtomicU32::new(0);
    MockServer::on("127.0.0.1:0", move |request| {
        if request.starts_with("GET /metrics") && scrapes.fetch_add(1, Ordering::Relaxed) >= fails_from {
            return response("503 Service Unavailable", "", b"");
        }
        response("200 OK", "", b"waiting 7\n")
    })
}

#[test]
fn a_pass_needs_the_values() {
    let _turn = service_turn();
    for (fails_from, series, that, code, text) in [
        (
            u32::MAX,
            "waiting",
            "max(metric.jobs) < 10",
            0,
            "max(metric.jobs) = 7",
        ),
        (
            u32::MAX,
            "waiting",
            "max(metric.jobs) < 5",
            1,
            "max(metric.jobs) = 7",
        ),
        (
            u32::MAX,
            "wating",
            "max(metric.jobs) < 10",
            3,
            "showed no series `wating`",
        ),
        (
            4,
            "waiting",
            "max(metric.jobs) < 10",
            3,
            "scrapes gave no value, with no fault to excuse it",
        ),
        (
            4,
            "waiting",
            "max(metric.jobs) < 5",
            1,
            "scrapes gave no value, with no fault to excuse it",
        ),
    ] {
        let target = format!("url = 'http://{}'", failing(fails_from).address);
        let scrape = format!("url = '/metrics'\nmetric.jobs = '{series}'");
        let done = run(&Sandbox::new(), &target, &scrape, &expect(&[that]));
        let said = words(&done);
        done.expect_of_run(code);
        assert!(said.contains(text), "{said}");
    }
}

#[test]
fn a_wrong_endpoint_is_reported_before_the_load() {
    for (url, text) in [
        ("/metrics", "cannot be scraped: it responds with status 503"),
        ("http://metrics.invalid/metrics", "is not this machine"),
    ] {
        let server = failing(0);
        let target = format!("url = 'http://{}'\nready_timeout = '200ms'", server.address);
        let done = run(
            &Sandbox::new(),
            &target,
            &format!("url = '{url}'\nmetric.jobs = 'waiting'"),
            "",
        );
        let said = format!("{} {}", words(&done), done.err);
        assert!(said.contains(text), "{said}");
        assert!(server.requests().iter().all(|request| !request.contains("/work")));
    }
}

#[test]
fn another_server_gets_none_of_the_targets_headers() {
    let (_turn, service, exporter) = (service_turn(), failing(0), failing(u32::MAX));
    let target = format!("url = 'http://{}'\nheaders.x-tenant = 'ours'", service.address);
    let scrape = format!(
        "url = 'http://{}/metrics'\nheaders.x-own = '1'\nmetric.jobs = 'waiting'",
        exporter.address
    );
    run(&Sandbox::new(), &target, &scrape, "").expect_of_run(0);
    let scrapes = exporter.requests();
    assert!(
        scrapes.len() > 1
            && scrapes
                .iter()
                .all(|sent| sent.contains("x-own") && !sent.contains("x-tenant"))
    );
}
