//! Tests functions that are deployed for HTTP on a real platform.

use std::path::Path;

use serde_json::json;
use tally_model::Protocol;

use crate::functions::{state, up};
use crate::gateway_client::{GatewayClient, Reply};
use crate::guest::{CGI_ENVIRONMENT, ECHO, guest};
use crate::program::{Sandbox, in_turns, turn};
use crate::verify::altered;

const MAX_BODY_BYTES: usize = 256 << 10;
/// The data of a guest that begins with [`WRITE_HEAD`].
const HEAD: &str = r"Status: 201\n\n";
const WRITE_HEAD: &str = "(call $write (i32.const 1) (i32.const 13))";
/// Writes eight random bytes and eight of the time.
const WRITE_RANDOM_AND_TIME: &str = "(drop (call $random (i32.const 64) (i32.const 8)))
    (drop (call $time (i32.const 0) (i64.const 0) (i32.const 72)))
    (call $write (i32.const 1) (i32.const 16))";

fn deploy(sandbox: &Sandbox, name: &str, body: &str) {
    std::fs::write(sandbox.path("f.wasm"), guest(HEAD, body)).unwrap();
    sandbox.tally(&["deploy", name, "f.wasm", "--http"]).expect(0);
}

fn send(sandbox: &Sandbox, method: &str, path: &str, headers: &str, body: &str) -> Reply {
    GatewayClient::of(sandbox)
        .send(method, path, headers, body)
        .unwrap()
}

fn certificate(sandbox: &Sandbox, response: &Reply, headers: &str) -> Reply {
    send(
        sandbox,
        "GET",
        response.header("tally-certificate").unwrap(),
        headers,
        "",
    )
}

#[test]
fn every_protocol_certifies_the_largest_request_and_response() {
    let replicated = Protocol::ALL
        .iter()
        .filter(|protocol| **protocol != Protocol::None);
    in_turns(replicated, |protocol| {
        let sandbox = up(&["--protocol", protocol.name()]);
        deploy(&sandbox, "echo", &format!("{WRITE_HEAD} {ECHO}"));
        let longest = "\0".repeat(MAX_BODY_BYTES);
        let response = send(&sandbox, "PATCH", "/fn/echo/a?b", "", &longest);
        assert!(
            response.status == 201 && response.text() == longest,
            "{:.300}",
            response.text()
        );
        sandbox.write("answer.json", &certificate(&sandbox, &response, "").text());
        let verified = sandbox.tally(&["verify", "answer.json"]).expect(0).out;
        assert!(
            verified.contains("PATCH /fn/echo/a?b with 262144 bytes gave 201"),
            "{verified}"
        );

        let answer = certificate(&sandbox, &send(&sandbox, "PUT", "/fn/echo", "", "abc"), "").json();
        let other_request = answer["tasks"][0]["job"]["right"]
            .as_str()
            .unwrap()
            .replace("PUT", "GET");
        for change in [
            ("/response/body", json!("eHl6")),
            ("/response/status", json!(200)),
            ("/response/headers", json!([["location", "/"]])),
            ("/response", json!(null)),
            ("/tasks/0/job/right", json!(other_request)),
            ("/tasks", json!([])),
            ("/id", json!("0".repeat(32))),
        ] {
            sandbox.write("answer.json", &altered(&answer, &[change]));
            sandbox.tally(&["verify", "answer.json"]).expect(1);
        }
    });
}

#[test]
fn time_and_randomness_differ_between_requests_but_not_between_retries() {
    let _turn = turn();
    let sandbox = up(&[]);
    deploy(&sandbox, "dice", &format!("{WRITE_HEAD} {WRITE_RANDOM_AND_TIME}"));
    let throw = |headers: &str| {
        let response = send(&sandbox, "POST", "/fn/dice", headers, "");
        certificate(&sandbox, &response, headers).json()["response"]["body"]
            .as_str()
            .unwrap()
            .to_owned()
    };

    // In Base64, the first ten characters are of the random bytes, and those after the eleventh of the time.
    let (first, second) = (throw(""), throw(""));
    assert!(
        first[..10] != second[..10] && first[11..] != second[11..],
        "{first} {second}"
    );

    let keyed = throw("Idempotency-Key: k\r\nTraceparent: 1\r\n");
    sandbox.tally(&["down"]).expect(0);
    sandbox.tally(&["up", "--wait", "100"]).expect(0);
    assert_eq!(throw("Idempotency-Key: k\r\nTraceparent: 2\r\n"), keyed);
    assert_ne!(throw("Idempotency-Key: k\r\nCookie: user=bob\r\n"), keyed);
    assert_eq!(
        send(&sandbox, "POST", "/fn/dice?other", "Idempotency-Key: k\r\n", "").status,
        409
    );

    // Another API key gets neither the response nor the certificate.
    let [ann, bob] = ["ann", "bob"].map(|key| format!("Idempotency-Key: j\r\nX-Api-Key: {key}\r\n"));
    let response = send(&sandbox, "POST", "/fn/dice", &ann, "");
    assert_eq!(certificate(&sandbox, &response, "").status, 200);
    let (path, _) = response
        .header("tally-certificate")
        .unwrap()
        .split_once('?')
        .unwrap();
    for (headers, status) in [(ann, 201), (bob, 409)] {
        let retry = send(&sandbox, "POST", "/fn/dice", &headers, "");
        let by_id = send(&sandbox, "GET", &format!("{path}?certificate=true"), &headers, "");
        assert_eq!([retry.status, by_id.status], [status, 403], "{headers}");
    }

    // Without any such header, too, the id shows the request only to the platform's owner.
    let token = state(&sandbox).deploy_token.unwrap();
    let owner = format!("Authorization: Bearer {}\r\n", token.expose());
    for headers in ["", "Idempotency-Key: i\r\n"] {
        let responses = [(); 2].map(|()| send(&sandbox, "POST", "/fn/dice?private", headers, ""));
        let [first, second] = responses.each_ref().map(|response| {
            assert_eq!(certificate(&sandbox, response, "").status, 200);
            let url = response.header("tally-certificate").unwrap();
            url.split_once('?').unwrap()
        });
        let status = |query: &str, headers: &str| {
            send(&sandbox, "GET", &format!("{}?{query}", first.0), headers, "").status
        };
        assert_eq!(status("certificate=true", ""), 403);
        assert_eq!(status("certificate=true", &owner), 200);
        // Only a retry has the same access.
        assert_eq!(status(second.1, ""), if headers.is_empty() { 403 } else { 200 });
    }
}

#[test]
fn what_cannot_be_served_gets_a_status_and_its_cause() {
    let _turn = turn();
    let sandbox = up(&["--protocol", "vote"]);
    // Its response is whatever it is sent.
    deploy(&sandbox, "raw", ECHO);
    sandbox.tally(&["deploy", "plain", "f.wasm"]).expect(0);

    let too_long = "x".repeat(MAX_BODY_BYTES + 1);
    for (path, headers, body, status, cause) in [
        ("/fn/raw", "", "hello", 502, "line 1 is no header"),
        (
            "/fn/raw",
            "",
            "Status: 200\nA: 1\rSet-Cookie: a=1\n\n",
            502,
            "line 2",
        ),
        (
            "/fn/raw",
            "",
            "Status: 200\nContent-Length: 3\n\nhi",
            502,
            "shorter than",
        ),
        ("/fn/raw", "", too_long.as_str(), 413, "262144 bytes"),
        ("/fn/raw", "Service-Worker: script\r\n", "", 403, "below /fn/raw/"),
        ("/fn/plain/", "", "", 404, "--http"),
        ("/fn/nobody/x", "", "", 404, "no function `nobody`"),
        ("/v1/functions/raw", "", "", 400, "at /fn/raw/"),
    ] {
        let reply = send(&sandbox, "POST", path, headers, body);
        assert!(
            reply.status == status && reply.text().contains(cause),
            "{path}: {}",
            reply.text()
        );
    }

    let failed = send(&sandbox, "POST", "/fn/raw", "", "");
    sandbox.write("answer.json", &certificate(&sandbox, &failed, "").text());
    assert!(
        sandbox
            .tally(&["verify", "answer.json"])
            .expect(0)
            .out
            .contains("error:bad_output")
    );

    let smuggling =
        "Status: 200\nContent-Length: 0\nTransfer-Encoding: chunked\nUpgrade: h2c\n\nHTTP/1.1 200 OK";
    let reply = send(&sandbox, "POST", "/fn/raw", "", smuggling);
    let framing = ["content-length", "transfer-encoding", "upgrade"].map(|name| reply.header(name));
    assert_eq!(framing, [Some("15"), None, None]);

    let empty = send(&sandbox, "POST", "/fn/raw", "", "Status: 204\n\nhi");
    assert_eq!((empty.status, empty.header("content-length")), (204, None));
    assert_eq!(certificate(&sandbox, &empty, "").json()["response"]["body"], "");

    let metrics = send(&sandbox, "GET", "/metrics", "", "").text();
    for line in [
        "tally_function_calls_total{function=\"raw\"} 6\n",
        "tally_function_errors_total{function=\"raw\"} 4\n",
        "tally_function_duration_seconds_count{function=\"raw\"} 6\n",
    ] {
        assert!(metrics.contains(line), "{line}{metrics}");
    }
}

#[test]
fn a_function_has_every_path_of_its_own_host() {
    let _turn = turn();
    let sandbox = up(&["--protocol", "direct"]);
    std::fs::write(sandbox.path("f.wasm"), guest(HEAD, CGI_ENVIRONMENT)).unwrap();
    let deployed = sandbox.tally(&["deploy", "show", "f.wasm", "--http"]).expect(0);
    let host = format!("show.fn.localhost:{}", state(&sandbox).http.port());
    assert!(
        deployed.err.contains(&format!("http://{host}/")),
        "{}",
        deployed.err
    );

    let client = GatewayClient::of(&sandbox);
    for (method, path) in [
        ("GET", "/"),
        ("POST", "/metrics"),
        ("PUT", "/v1/functions/show"),
        ("GET", "/fn/show/a"),
    ] {
        let reply = client.send_to(&host, method, path, "", "").unwrap();
        let text = reply.text();
        assert_eq!(reply.header("allow"), None);
        assert!(
            text.contains("SCRIPT_NAME=\0") && text.contains(&format!("PATH_INFO={path}\0")),
            "{text}"
        );
        sandbox.write("answer.json", &certificate(&sandbox, &reply, "").text());
        sandbox.tally(&["verify", "answer.json"]).expect(0);
    }

    // A browser would send the host of `Show` in lower case, and so reach `show`.
    let twin = sandbox
        .tally(&["deploy", "Show", "f.wasm", "--http", "--env", "WHO=twin"])
        .expect(0);
    assert!(!twin.err.contains(".fn.localhost"), "{}", twin.err);
    let by_path = client.send_to("localhost", "GET", "/fn/Show/", "", "").unwrap();
    assert!(by_path.text().contains("WHO=twin"));
    for spelling in [
        "Show.fn.localhost",
        "SHOW.FN.LOCALHOST:80",
        "show.fn.localhost.:80",
    ] {
        let text = client.send_to(spelling, "GET", "/a", "", "").unwrap().text();
        assert!(
            text.contains("PATH_INFO=/a\0") && !text.contains("WHO=twin"),
            "{spelling}: {text}"
        );
    }

    let other = client
        .send_to("nobody.fn.localhost", "GET", "/fn/show/", "", "")
        .unwrap();
    assert!(other.status == 404 && other.text().contains("no function `nobody`"));
    assert_eq!(
        client
            .send_to("show.localhost", "GET", "/healthz", "", "")
            .unwrap()
            .status,
        200
    );
}

#[test]
fn variables_reach_their_function_and_nobody_else() {
    const SECRET: &str = "hunter2 %41=\u{e9}\nend";
    let _turn = turn();
    let sandbox = Sandbox::new();
    let environment = [
        ("TALLY_DEPLOY_TOKEN", Path::new("open-sesame")),
        ("KEY", Path::new(SECRET)),
    ];
    let as_operator = |arguments: &[&str]| sandbox.start_with(arguments, &environment).wait();
    as_operator(&["up", "--protocol", "direct", "--wait", "100"]).expect(0);
    std::fs::write(sandbox.path("f.wasm"), guest(HEAD, CGI_ENVIRONMENT)).unwrap();
    let refused = as_operator(&["deploy", "f", "f.wasm", "--env", "hunter2"]).expect(2);
    let deployed = as_operator(&[
        "deploy", "f", "f.wasm", "--http", "--env", "KEY", "--env", "N=1", "--json",
    ])
    .expect(0);

    let headers = "Authorization: Bearer open-sesame\r\nProxy: x\r\nX_User: x\r\n\
        Connection: X-Hop\r\nX-Hop: 1\r\nCookie: user=ann\r\n";
    let response = send(&sandbox, "GET", "/fn/f", headers, "");
    let seen = response.text();
    assert!(
        seen.contains(&format!("\0KEY={SECRET}\0N=1\0")) && seen.contains("REMOTE_ADDR=127.0.0.1"),
        "{seen}"
    );
    assert!(
        !["open-sesame", "PROXY", "X_USER", "X_HOP"]
            .iter()
            .any(|withheld| seen.contains(withheld)),
        "{seen}"
    );
    let forbidden = certificate(&sandbox, &response, "Cookie: user=bob\r\n");
    assert_eq!(forbidden.status, 403);
    sandbox.write("answer.json", &forbidden.text());
    let problem = sandbox.tally(&["verify", "answer.json"]).expect(2).err;
    assert!(problem.contains("refusal by the gateway"), "{problem}");
    let answer = certificate(&sandbox, &response, "Cookie: user=ann\r\n").json();

    sandbox.tally(&["functions", "--log", "f"]).expect(2);
    let from_page = "Authorization: Bearer open-sesame\r\nOrigin: null\r\n";
    assert_eq!(
        send(&sandbox, "POST", "/v1/functions/f/log", from_page, "").status,
        403
    );
    assert_eq!(send(&sandbox, "GET", "/v1/functions/f/log", "", "").status, 405);
    let log = as_operator(&["functions", "--log", "f"]).expect(0).out;
    assert!(log.contains("KEY=***"), "{log}");

    let listed = sandbox.tally(&["functions"]).expect(0).out;
    assert!(listed.ends_with("/fn/f/  with KEY, N\n"), "{listed}");
    // `answer` also has the response, in which this function itself gives its variables away.
    let mut shown = vec![
        refused.err,
        deployed.out,
        deployed.err,
        log,
        listed,
        answer["tasks"].to_string(),
    ];
    for folder in ["state/data/logs", "state/data/events"] {
        let files = std::fs::read_dir(sandbox.path(folder)).unwrap();
        shown.extend(files.map(|file| std::fs::read_to_string(file.unwrap().path()).unwrap()));
    }
    for text in shown {
        assert!(!text.contains("hunter2"), "{text}");
    }
}
