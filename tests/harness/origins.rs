//! Steps, redirects and captured URLs that go to another server than the target.

use super::flow::{UNHURRIED, says};
use super::mock_server::{MockServer, response};
use super::program::Sandbox;
use super::scenarios::{line, parts, reply, run, targets};

/// A server that sets the cookie `from`, and responds with its name.
fn named(name: &'static str) -> MockServer {
    MockServer::on("127.0.0.1:0", move |_| {
        response(
            "200 OK",
            &format!("Set-Cookie: from={name}; Path=/\r\n"),
            name.as_bytes(),
        )
    })
}

#[test]
fn another_port_gets_no_header_of_the_target_and_its_cookie_until_it_sets_its_own() {
    for flags in [["--set", "target.connections=1"], ["--agents", "2"]] {
        let (target, other) = (named("target"), named("other"));
        let load = format!(
            "iterations = 2\nheaders.x-load = 'private'\nsteps = [{{ request = 'GET http://{}/a' }}, \
 {{ request = 'POST http://{}/b', headers.x-own = 'yes', capture.who = 'body' }}, {{ request = '/c/{{{{ who }}}}' }}]",
            target.address, other.address
        );
        let flags = [UNHURRIED, &flags, &["--set", "target.headers.x-target=private"]].concat();
        run(&Sandbox::new(), &target, &load, &flags).expect_of_run(0);
        assert_eq!(targets(&target, "/"), ["/", "/a", "/c/other", "/a", "/c/other"]);
        for request in &target.requests()[2..] {
            assert_eq!(
                (line(request, "Cookie: "), request.matches("private").count()),
                ("from=target", 2)
            );
        }
        let seen = other.requests();
        assert_eq!(
            seen.iter()
                .map(|request| line(request, "Cookie: "))
                .collect::<Vec<_>>(),
            ["from=target", "from=other"]
        );
        assert_eq!(
            [line(&seen[1], "Host: "), line(&seen[1], "x-own: ")],
            [&other.address.to_string(), "yes"]
        );
        assert!(!seen.concat().contains("private"));
    }
}

#[test]
fn another_origin_must_be_allowed_like_the_target() {
    let (target, other) = (named("target"), named("other"));
    // To Tally this spelling of 127.0.0.1 is a host name, which may be any machine's.
    let load = format!(
        "iterations = 1\nrequest = 'http://127.1:{}/b'",
        other.address.port()
    );
    says(
        &run(&Sandbox::new(), &target, &load, UNHURRIED).expect(2),
        "`127.1` is not this machine",
    );
    assert!(target.requests().is_empty() && other.requests().is_empty());
    run(
        &Sandbox::new(),
        &target,
        &format!("{load}\n[safety]\nhosts = ['127.1']"),
        UNHURRIED,
    )
    .expect_of_run(0);
    assert_eq!(targets(&other, "/"), ["/b"]);
}

const ALLOWED: &str = "[safety]\nhosts = ['127.0.0.1']";
const SIGNATURE: &str = "5e1f0c9a7b3d42e8";

/// A target that leads to `other`: from `/away` by a redirect, and from `/link` by its body.
fn leading_to(other: &MockServer) -> MockServer {
    let url = format!("http://{}/file?X-Amz-Signature={SIGNATURE}", other.address);
    MockServer::on("127.0.0.1:0", move |request| {
        let headers = format!("Set-Cookie: from=target; Path=/\r\nLocation: {url}\r\n");
        match parts(request).1 {
            "/away" => response("307 Away", &headers, b""),
            _ => response("200 OK", &headers, url.as_bytes()),
        }
    })
}

const LED_AWAY: [&str; 3] = [
    "rate = '2/s'\nrequest = 'PUT /away'\nbody = 'content'\ncheck = \"response.url contains '/file'\"",
    "iterations = 2\nsteps = [{ request = 'PUT /away', body = 'content', check = \"response.url contains '/file'\", headers.x-key = 'private' }]",
    "iterations = 2\nsteps = [{ request = '/link', capture.link = 'body' }, \
     { set.url = '{{ link }}', set.token = 'private', request = 'PUT {{ url }}', body = 'content', \
     headers = { x-api-key = 'private', x-pass = '{{ token }}', x-from = 'private {{ cookie.from }}', x-meta = 'public' } }]",
];

#[test]
fn a_response_leads_to_an_allowed_origin_without_the_credentials() {
    for (index, keys) in LED_AWAY.into_iter().enumerate() {
        let other = named("other");
        let target = leading_to(&other);
        let load = format!("{keys}\nheaders.authorization = 'Bearer private'\n{ALLOWED}");
        let flags = ["--set", "target.headers.x-target=private"];
        run(&Sandbox::new(), &target, &load, &flags).expect_of_run(0);

        let seen = other.requests();
        let cookies: Vec<&str> = seen.iter().map(|request| line(request, "Cookie: ")).collect();
        assert_eq!(
            cookies,
            ["", if index == 0 { "" } else { "from=other" }],
            "{keys}"
        );
        for request in &seen {
            assert_eq!(
                parts(request),
                ("PUT", &*format!("/file?X-Amz-Signature={SIGNATURE}"), "content")
            );
            assert_eq!(line(request, "Host: "), other.address.to_string());
            assert!(!request.contains("private"), "{request}");
            assert_eq!(request.contains("public"), index == 2);
        }
        says(
            &run(&Sandbox::new(), &target, &load, &["--dry-run"]).expect(0),
            "any port of 127.0.0.1",
        );
    }
}

#[test]
fn a_response_leads_to_no_origin_that_the_file_does_not_name() {
    for keys in LED_AWAY {
        let (sandbox, other) = (Sandbox::new(), named("other"));
        let done = run(&sandbox, &leading_to(&other), keys, &[]).expect(3);
        says(&done, "--allow-host 127.0.0.1");
        assert!(other.requests().is_empty());

        let history = sandbox.path("runs/latest/trials/0001/history.jsonl.zst");
        tally_history::read_history(&history, &[], |line| {
            assert!(!format!("{line:?}").contains(SIGNATURE), "{line:?}");
        })
        .unwrap();
    }
}

#[test]
fn a_login_goes_through_another_origin_and_back() {
    let provider = MockServer::on("127.0.0.1:0", |request| {
        match (parts(request), line(request, "Cookie: ")) {
            (("GET", target, _), "") => {
                let cookie = format!(
                    "Set-Cookie: back={}; Path=/\r\n",
                    target.split_once('=').unwrap().1
                );
                response("200 OK", &cookie, b"<form action=\"/submit\">")
            }
            (("POST", "/submit", "ann"), cookie) if cookie.starts_with("back=") => response(
                "303 See",
                &format!("Location: http://{}/callback\r\n", &cookie[5..]),
                b"",
            ),
            _ => reply(500, ""),
        }
    });
    let address = provider.address;
    let target = MockServer::on("127.0.0.1:0", move |request| {
        // The provider is on the same host, so its cookie comes along.
        let mut cookies = line(request, "Cookie: ").split("; ");
        let state = cookies.find(|cookie| cookie.starts_with("state="));
        match (parts(request).1, state.unwrap_or_default()) {
            ("/start", _) => {
                let location = format!(
                    "Location: http://{address}/authorize?back={}",
                    line(request, "Host: ")
                );
                response(
                    "302 Found",
                    &format!("Set-Cookie: state=1\r\n{location}\r\n"),
                    b"",
                )
            }
            ("/callback", "state=1") if line(request, "x-gate: ") == "g" => {
                response("200 OK", "Set-Cookie: state=2\r\n", b"")
            }
            ("/account", "state=2") => reply(200, ""),
            _ => reply(500, ""),
        }
    });

    let load = format!(
        "users = 2\niterations_per_user = 2\nconnect = 'per-user'\nrequest = '/account'\n\
         login = [{{ request = '/start', capture.form = \"regex('action=.([a-z/]+)')\" }}, {{ request = 'POST {{{{ form }}}}', body = 'ann' }}]\n{ALLOWED}"
    );
    for agents in [&[][..], &["--agents", "2"]] {
        let flags = [UNHURRIED, agents, &["--set", "target.headers.x-gate=g"]].concat();
        says(
            &run(&Sandbox::new(), &target, &load, &flags).expect_of_run(0),
            "2 connections",
        );
    }
    assert!(!provider.requests().concat().contains("x-gate"));
}
