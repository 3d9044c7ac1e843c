//! A dependency that answers with errors, on each way that programs reach it. `tests/nodes/run` does the same with Compose.

use serde_json::Value;

use super::flow::says;
use super::mock_server::{MockServer, response};
use super::program::{Done, Sandbox, installed, service_turn};

/// nginx on the port of its program. `server` has the rest of its server block, and `http` that of its http block.
fn nginx(name: &str, http: &str, server: &str) -> String {
    format!(
        r#"[[program]]
name = "{name}"
command = ["sh", "-c", """
  echo 'pid {{{{ folder }}}}/pid; master_process off; daemon off; events {{ }}
  http {{
    access_log off; client_body_temp_path {{{{ folder }}}}; proxy_temp_path {{{{ folder }}}};
    fastcgi_temp_path {{{{ folder }}}}; uwsgi_temp_path {{{{ folder }}}}; scgi_temp_path {{{{ folder }}}};
    {http}
    server {{ listen 127.0.0.1:{{{{ port }}}}; {server} }}
  }}' > {{{{ folder }}}}/nginx.conf
  exec nginx -e stderr -c {{{{ folder }}}}/nginx.conf"""]
"#
    )
}

/// It passes requests on to the stock service over connections that it keeps, those for `/tls` with TLS.
fn front(stock_port: &str) -> String {
    let upstream = format!("upstream stock {{ server 127.0.0.1:{stock_port} max_fails=0; keepalive 4; }}");
    let locations = r#"proxy_http_version 1.1; proxy_set_header Connection "";
        location = / { return 200; } location / { proxy_pass http://stock; } location /tls { proxy_pass https://stock; }"#;
    nginx("front", &upstream, locations)
}

fn stock() -> String {
    nginx("stock", "", "return 200;")
}

fn experiment(target: &str, programs: &str, fault: &str, rest: &str) -> String {
    format!(
        "version = 1\nname = 'case'\nphases = {{ warmup = '0s', measure = '3s', drain = '10s' }}\n[target]\n{target}\n{programs}\n\
         [[load]]\nname = 'items'\nrate = '40/s'\nrequest = 'GET /items/{{{{ n }}}}'\n\
         [[fault]]\nname = 'f'\nkind = 'http'\nat = '1s'\nfor = '1s'\n{fault}\n{rest}\n"
    )
}

fn run(sandbox: &Sandbox, text: &str) -> Done {
    sandbox.tally(&["run", "-v", &sandbox.write("case.toml", text)])
}

fn lines(sandbox: &Sandbox, file: &str) -> Vec<Value> {
    let text = super::secrets::text_of(&sandbox.path("runs/latest/trials/0001").join(file));
    text.lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect()
}

#[test]
fn clients_see_exactly_the_errors_that_the_fault_counts() {
    if !installed(&["nginx"]) {
        return;
    }
    let running = MockServer::on("127.0.0.1:0", |_| response("200 OK", "", b""));
    let port = running.address.port().to_string();
    let own = stock() + &front("{{ port.stock }}");
    for (target, programs) in [
        (String::new(), own.clone()),
        ("links = 'namespaces'".to_owned(), own),
        (format!("dependencies.stock = {port}"), front(&port)),
    ] {
        let _turn = service_turn();
        let sandbox = Sandbox::new();
        let fault = "program = 'stock'\nstatus = 503\nshare = '50%'\nmethod = 'get'\npath = '/items/*'";
        let spared = "[[load]]\nname = 'spared'\nrate = '20/s'\n\
            requests = [{ request = 'POST /items/1', body = 'a' }, { request = 'GET /other' }]";
        run(&sandbox, &experiment(&target, &programs, fault, spared)).expect_of_run(0);

        let history = lines(&sandbox, "history.jsonl.zst");
        let failed: Vec<_> = history
            .iter()
            .map(|line| &line["asked"])
            .filter(|asked| asked["status"] == 503)
            .collect();
        assert!(
            !failed.is_empty() && failed.iter().all(|asked| asked["load"] == 0),
            "{target}: {failed:?}"
        );
        let healed = lines(&sandbox, "faults.jsonl")[0]["healed"].to_string();
        assert!(
            healed.contains(&format!("in all {} of ", failed.len())),
            "{target}: {healed}"
        );
    }
}

#[test]
fn a_delay_is_measured_and_may_overlap_with_errors() {
    if !installed(&["nginx"]) {
        return;
    }
    let _turn = service_turn();
    let rest = "[[fault]]\nname = 'g'\nkind = 'http'\nprogram = 'stock'\nstatus = 429\nshare = 0.3\nat = '1s'\nfor = '1s'\n\
        [[expect]]\nthat = 'median(latency) >= 200ms && success_rate < 100%'\nwhen = 'during:f'";
    let programs = stock() + &front("{{ port.stock }}");
    let text = experiment("", &programs, "program = 'stock'\ndelay = '200ms'", rest);
    run(&Sandbox::new(), &text).expect_of_run(0);
}

/// The expectation would fail if it were judged without the fault.
#[test]
#[ignore = "long: run with --ignored"]
fn a_fault_that_cannot_affect_its_requests_decides_nothing() {
    if !installed(&["nginx"]) {
        return;
    }
    let programs = stock() + &front("{{ port.stock }}");
    let expectation = "[[expect]]\nthat = 'success_rate < 90%'\nload = 'items'\nwhen = 'during:f'\n";
    let tls = "[[load]]\nname = 'tls'\nrate = '20/s'\nrequest = 'GET /tls'\ncheck = 'status == 502'";
    for (path, load, reason) in [
        ("/item", "", "one was `GET /items/"),
        ("/tls", tls, "use TLS"),
        ("/items/*", tls, "use TLS"),
    ] {
        let _turn = service_turn();
        let sandbox = Sandbox::new();
        let fault = format!("program = 'stock'\nstatus = 503\npath = '{path}'");
        run(
            &sandbox,
            &experiment("", &programs, &fault, &format!("{expectation}{load}")),
        )
        .expect(3);

        let problem = lines(&sandbox, "faults.jsonl")[0]["problem"].to_string();
        assert!(problem.contains(reason), "{problem}");
    }
}

#[test]
fn what_cannot_work_is_refused_before_anything_starts() {
    let sandbox = Sandbox::new();
    let (alone, both) = (stock(), stock() + &front("{{ port.stock }}"));
    let (alone, both) = (alone.as_str(), both.as_str());
    let read_back =
        "[[check]]\nname = 'kept'\nwhen = 'after'\nrequest = 'GET /items/{{ n }}'\nthat = 'status == 200'";
    let with_hosts = stock().replace("127.0.0.1", "{{ host }}") + &front("{{ port.stock }}");
    for (target, programs, fault, rest, expected) in [
        (
            "url = 'https://127.0.0.1:1'",
            "",
            "status = 503",
            "",
            "not supported for a service at a URL",
        ),
        ("", alone, "status = 503", "", "own clients"),
        ("", both, "status = 503", "", "own clients"),
        (
            "",
            both,
            "program = 'stock'\nfrom = 'clients'\nstatus = 503",
            "",
            "own clients",
        ),
        ("", both, "program = 'stock'", "", "nothing happens"),
        ("", both, "program = 'stock'\nstatus = 200", "", "400"),
        (
            "",
            both,
            "program = 'stock'\nstatus = 503\nshare = 0",
            "",
            "no request would",
        ),
        (
            "",
            both,
            "program = 'stock'\nstatus = 503\npath = '/a?b'",
            "",
            "without the query",
        ),
        (
            "",
            both,
            "program = 'stock'\nstatus = 404",
            read_back,
            "data is gone",
        ),
        (
            "",
            with_hosts.as_str(),
            "program = 'stock'\nstatus = 503",
            "",
            "addresses of their own",
        ),
    ] {
        let file = sandbox.write("case.toml", &experiment(target, programs, fault, rest));
        says(&sandbox.tally(&["validate", &file]).expect(2), expected);
    }

    let redis = experiment("program = 'stock'\nprotocol = 'redis'", both, "status = 503", "");
    let file = sandbox.write("case.toml", &redis);
    says(
        &sandbox.tally(&["validate", &file]).expect(2),
        "needs plain HTTP/1.1",
    );
}
