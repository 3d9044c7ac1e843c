//! Results by endpoint and status, gates, the capacity search, and recovery side by side.

use super::mock_server::{MockServer, response};
use super::program::{Sandbox, installed, service_turn, skip};

const SHOP: &str = r#"
version = 1
name = "shop"
phases = { measure = "3s" }
target.url = "URL"
[[load]]
name = "browse"
rate = "6/s"
requests = [{ request = "GET /ok" }, { request = "GET /old" }, { request = "GET /broken?a=1" }]
[[load]]
name = "shopper"
rate = "2/s"
steps = [{ name = "read", request = "GET /ok" }, { name = "pay", request = "GET /broken" }]
"#;

/// One request per trial: a single late request never makes a trial invalid.
const VERSIONS: &str = r#"
version = 1
name = "versions"
trials = 6
phases = { measure = "100ms" }
target.url = "URL"
load = [{ name = "get", rate = "10/s", request = "GET /ok" }]
expect = [{ that = "success_rate >= 0%" }]
[compare]
fail_if = ["get: success_rate < -1%"]
arms.old = {}
arms.new.target.headers.x-mode = "broken"
arms.same.target.headers.x-mode = "same"
"#;

fn shop() -> (MockServer, String) {
    let server = MockServer::on("127.0.0.1:0", |request| match request {
        _ if request.contains("broken") => response("500 Internal Server Error", "", b""),
        _ if request.contains("/old") => response("302 Found", "Location: /ok\r\n", b""),
        _ => response("200 OK", "", b"fine"),
    });
    let url = format!("http://{}", server.address);
    (server, url)
}

fn latest(sandbox: &Sandbox) -> serde_json::Value {
    serde_json::from_slice(&std::fs::read(sandbox.path("runs/latest/results.json")).unwrap()).unwrap()
}

fn assert_has(text: &str, parts: &[&str]) {
    let words = text.split_whitespace().collect::<Vec<_>>().join(" ");
    for part in parts {
        assert!(words.contains(part), "`{part}` is not in:\n{text}");
    }
}

#[test]
fn an_endpoint_that_fails_is_named_in_every_format() {
    let (_turn, sandbox, (_server, url)) = (service_turn(), Sandbox::new(), shop());
    let expectations = [
        ("load = 'shopper.read'", "success_rate == 100%"),
        ("load = 'shopper.pay'", "success_rate > 0%"),
        ("status = '3xx'", "responses == 6"),
        ("status = '404'", "responses == 0"),
    ];
    let tables = expectations.map(|(key, that)| format!("[[expect]]\n{key}\nthat = '{that}'\n"));
    let done = sandbox.tally(&[
        "run",
        "-v",
        &sandbox.write("shop.toml", &(SHOP.replace("URL", &url) + &tables.concat())),
    ]);
    assert_has(
        &done.out,
        &[
            &url,
            "No request succeeded for `browse`, GET /broken (6 sent, status 500) and `shopper.pay`",
            "REDIRECTED (6)",
            "requests/s",
            "p95",
        ],
    );
    let report = &latest(&sandbox);
    let endpoint = &report["trials"][0]["summary"]["breakdown"]["endpoints"][1];
    assert_eq!(endpoint["request"], "GET /ok");
    assert_eq!(
        endpoint["counts"]["bytes_received"],
        6 * response("200 OK", "", b"fine").len()
    );
    let format = |name| {
        sandbox
            .tally(&["report", "latest", "--format", name])
            .expect(0)
            .out
    };
    assert_has(
        &format("openmetrics"),
        &[
            r#"load="browse",step="",request="GET /broken",status="500"} 6"#,
            r#"load="shopper",step="pay""#,
        ],
    );
    assert_has(
        &format("html"),
        &[
            "Errors per second, by cause",
            "Latency against rate",
            "Latency by load",
            "shopper.pay",
        ],
    );
    if done.code == 3 && report["trials"][0]["generator"]["valid"] == false {
        return skip("expectations by step and status: the generator was late");
    }
    let held: Vec<_> = (0..4)
        .map(|index| report["expectations"][index]["held"].as_bool())
        .collect();
    assert_eq!(
        (done.code, held),
        (1, [true, false, true, true].map(Some).to_vec())
    );
}

#[test]
fn a_redirect_that_is_followed_is_counted_with_its_bytes() {
    let (_turn, sandbox, (server, url)) = (service_turn(), Sandbox::new(), shop());
    let done = sandbox
        .tally(&[
            "load",
            "-v",
            &format!("{url}/old"),
            "-L",
            "--check",
            "body == 'fine'",
            "--rate",
            "5/s",
            "--for",
            "1s",
        ])
        .expect_of_run(0);
    assert_has(&done.out, &["statuses: 200 (5)", "5 followed a redirect"]);
    let of_load = server
        .requests()
        .into_iter()
        .filter(|request| request.starts_with("GET /o"));
    let counts = &latest(&sandbox)["trials"][0]["summary"]["windows"][0]["counts"];
    assert_eq!(
        counts["bytes_sent"],
        of_load.map(|request| request.len()).sum::<usize>()
    );
}

#[test]
fn an_expectation_that_selects_nothing_is_refused() {
    let sandbox = Sandbox::new();
    for (keys, message) in [
        (
            "load = 'shopper.raed'\nthat = 'failed == 0'",
            "did you mean `shopper.read`",
        ),
        ("node = 'web-1'\nthat = 'failed == 0'", "no target node `web-1`"),
        ("status = '50x'\nthat = 'responses == 0'", "is not a status"),
        ("status = '500'\nthat = 'offered == 0'", "rate(responses)"),
        (
            "load = 'browse'\nthat = 'max(rss) < 1MiB'",
            "not measured by load",
        ),
    ] {
        let file = sandbox.write(
            "shop.toml",
            &format!("{SHOP}[[expect]]\n{keys}\n").replace("URL", "http://127.0.0.1:1"),
        );
        assert_has(
            &sandbox.tally(&["validate", &file]).expect(2).err,
            &[message, "shop.toml:15:"],
        );
    }
}

#[test]
fn a_gate_fails_the_arm_that_is_worse_and_needs_enough_trials() {
    let (_turn, sandbox, (_server, url)) = (service_turn(), Sandbox::new(), shop());
    let file = sandbox.write("versions.toml", &VERSIONS.replace("URL", &url));
    let found = sandbox
        .tally(&["run", &file, "--json", "--junit", "gate.xml"])
        .expect(1)
        .json();
    let gates = &found["comparisons"][0]["comparison"]["gates"];
    assert_eq!([&gates[0]["passed"], &gates[1]["passed"]], [false, true]);
    assert_has(
        &std::fs::read_to_string(sandbox.path("gate.xml")).unwrap(),
        &[
            "fail if get: success_rate",
            "failures=\"1\"",
            "<failure type=\"FAIL\"",
        ],
    );
    // An arm without a success has no latency, which is no pass.
    for (gate, code) in [
        ("success_rate < -1%", 1),
        ("max > +1h", 3),
        ("got: max > +1h", 2),
        ("max > 1h", 2),
    ] {
        sandbox.tally(&["compare", "--fail-if", gate]).expect(code);
    }
    sandbox
        .tally(&["run", &file, "--against", "old,same", "--fail-if", "max > +1h"])
        .expect(0);
    assert_has(
        &sandbox
            .tally(&["run", &file, "--trials", "2", "--max-trials", "2"])
            .expect(3)
            .out,
        &["2 valid trials, too few for bounds; about 6 valid trials would settle it"],
    );
}

#[test]
fn a_gate_adds_trials_until_it_is_decided() {
    let (_turn, sandbox, (_server, url)) = (service_turn(), Sandbox::new(), shop());
    let file = sandbox.write("versions.toml", &VERSIONS.replace("URL", &url));
    for (flags, code, trials) in [
        (["--trials", "2"], 0, 6),
        (["--trials", "7"], 0, 7),
        (["--trials=2", "--max-trials=4"], 3, 4),
    ] {
        let line = [
            "run",
            &file,
            "--against",
            "old,same",
            "--json",
            "--junit",
            "gate.xml",
        ];
        let found = sandbox.tally(&[&line[..], &flags].concat()).expect(code).json();
        let found = &found["comparisons"][0];
        assert_eq!(found["comparison"]["gates"][0]["trials"], trials);

        // Everything that reports the verdict agrees with the exit code.
        let word = if code == 0 { "PASS" } else { "INCONCLUSIVE" };
        assert_eq!(
            [&found["verdict"], &found["comparison"]["verdict"]["word"]],
            [word; 2]
        );
        let read = |path: &str| std::fs::read_to_string(sandbox.path(path)).unwrap();
        assert_eq!(
            read("gate.xml").contains("<error type=\"INCONCLUSIVE\""),
            code == 3
        );
        assert!(read("runs/comparisons/latest/summary.txt").starts_with(word));
        assert!(read("runs/comparisons/latest/comparison.html").contains(word));
    }
}

#[test]
fn no_gate_passes_an_arm_that_times_out_or_fails() {
    let (_turn, sandbox) = (service_turn(), Sandbox::new());
    let server = MockServer::on("127.0.0.1:0", |request| {
        if request.contains("x-mode: same") && request.starts_with("GET /ok") {
            std::thread::sleep(std::time::Duration::from_secs(2));
        }
        response(
            if request.contains("broken") {
                "500 No"
            } else {
                "200 OK"
            },
            "",
            b"",
        )
    });
    let text = VERSIONS
        .replace("URL", &format!("http://{}", server.address))
        .replace("get: success_rate < -1%", "max > +1h");
    let gate = |text: &str, arms: &str, flags: &[&str]| {
        let line = [
            "run",
            &sandbox.write("versions.toml", text),
            "--against",
            arms,
            "--json",
        ];
        let mut found = sandbox.tally(&[&line[..], flags].concat()).expect(1).json();
        found["comparisons"][0]["comparison"]["gates"][0].take()
    };
    let slow = gate(&text, "old,same", &["--set", "target.timeout=500ms"]);
    assert_has(slow["shown"].as_str().unwrap(), &["+timeout"]);
    let broken = gate(
        &text.replace("success_rate >= 0%", "success_rate > 50%"),
        "old,new",
        &["--trials", "1"],
    );
    assert_eq!(broken["shown"], "the verdict of a trial of this arm is FAIL");
    sandbox
        .tally(&["compare", "--fail-if", "goodput < -1000"])
        .expect(1);
}

/// The server refuses the first five requests of each run.
#[test]
#[ignore = "long: run with --ignored"]
fn a_cold_start_is_not_the_capacity() {
    let (_turn, sandbox) = (service_turn(), Sandbox::new());
    let server = MockServer::on("127.0.0.1:0", |request| {
        let n: u32 = request.split(['/', ' ']).nth(2).unwrap().parse().unwrap_or(5);
        response(if n < 5 { "503 Starting" } else { "200 OK" }, "", b"")
    });
    let line = format!(
        "load http://{}/{{{{n}}}} --find-rate --rate 20/s --max-rate 20/s --for 2s --json",
        server.address
    );
    let done = sandbox.tally(&line.split(' ').collect::<Vec<_>>());
    if done.err.contains("cannot tell") || done.err.contains("backlog") {
        return skip("the capacity search: the machine was busy");
    }
    assert_has(&done.err, &["503", "the warm-up is raised"]);
    assert_eq!(done.expect(3).json()["capacity"]["holds_at"], 20);
}

/// The server accepts 20 requests per run, so 6/s holds for two seconds, but only 5/s for four.
#[test]
#[ignore = "long: run with --ignored"]
fn the_rate_that_is_found_is_confirmed_by_a_longer_run() {
    let (_turn, sandbox) = (service_turn(), Sandbox::new());
    let server = MockServer::on("127.0.0.1:0", |request| {
        let n: u32 = request.split(['/', ' ']).nth(2).unwrap().parse().unwrap_or(0);
        response(if n <= 20 { "200 OK" } else { "503 Busy" }, "", b"")
    });
    let url = format!("http://{}/{{{{ n }}}}/{{{{ uuid }}}}", server.address);
    let done = sandbox.tally(&[
        "load",
        &url,
        "--find-rate",
        "--rate",
        "5/s",
        "--max-rate",
        "6/s",
        "--for",
        "2s",
        "--json",
    ]);
    let sent: Vec<String> = server
        .requests()
        .into_iter()
        .filter(|request| !request.contains(" / "))
        .collect();
    assert_eq!(
        sent.iter().collect::<std::collections::BTreeSet<_>>().len(),
        sent.len(),
        "runs repeat their UUIDs"
    );
    if done.err.contains("cannot tell") || done.err.contains("backlog") {
        return skip("the capacity search: the machine was busy");
    }
    let found = done.expect(0).json();
    assert_eq!(
        [&found["capacity"]["holds_at"], &found["capacity"]["fails_at"]],
        [5, 6]
    );
    let page = sandbox
        .path(found["directory"].as_str().unwrap())
        .join("capacity.html");
    assert_has(
        &std::fs::read_to_string(page).unwrap(),
        &["capacity: 5 to 6", "Latency against rate"],
    );
}

#[test]
fn recovery_is_compared_across_different_experiments() {
    if !installed(&["python3"]) {
        return;
    }
    let (_turn, sandbox) = (service_turn(), Sandbox::new());
    for (name, rate) in [("one", 5), ("two", 8)] {
        let text = format!(
            "version = 1\nname = '{name}'\ntitle = 'timeouts of {name}'\nphases.measure = '2s'\n\
             target.command = ['python3', '-m', 'http.server', '-b', '127.0.0.1', '{{{{ port }}}}']\n\
             load = [{{ name = 'get', rate = '{rate}/s', request = 'GET /' }}]\n\
             fault = [{{ name = 'freeze', kind = 'pause', at = '500ms', for = '500ms' }}]\n"
        );
        sandbox
            .tally(&["run", &sandbox.write("a.toml", &text)])
            .expect_of_run(0);
        assert!(latest(&sandbox)["trials"][0]["summary"]["programs"][0]["rss"][0].as_u64() > Some(1 << 20));
    }
    assert_has(
        &sandbox.tally(&["compare", "a=one", "b=two"]).expect(3).err,
        &["--recovery"],
    );
    let done = sandbox
        .tally(&["compare", "--recovery", "a=one", "b=two"])
        .expect(0);
    assert_has(
        &done.out,
        &[
            "Recovery of a and b",
            "b timeouts of two",
            "fault: freeze",
            "six valid trials",
        ],
    );
}
